/* SPDX-License-Identifier: MIT */
#include "http/setting_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/report.h"
#include "base/text.h"

constexpr size_t MOST_BYTES = 1024 * 1024;

bool setting_file_try(const char *path, bool is_secret, struct array *text, struct array *why)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &st) < 0) {
        text_append(why, "cannot open %s: %s", path, strerror(errno));
        if (fd >= 0)
            close(fd);
        return false;
    }
    size_t before = text->bytes;
    int status = S_ISREG(st.st_mode) ? text_read(text, fd, MOST_BYTES + 1) : 0;
    close(fd);
    if (!S_ISREG(st.st_mode) || status < 0 || text->bytes > MOST_BYTES) {
        text_append(why, "cannot read %s: %s", path,
                    status < 0 ? strerror(-status) : "not a regular file of at most 1 MiB");
        text->bytes = before;
        return false;
    }
    if (is_secret && (st.st_mode & (S_IROTH | S_IWOTH))) {
        text_append(why,
                    "every user can %s %s: run chmod o= on it, and give it to the user or group "
                    "that runs raftfs-http",
                    st.st_mode & S_IROTH ? "read" : "write", path);
        return false;
    }
    return true;
}

bool setting_file_read(const char *path, bool is_secret, struct array *text)
{
    struct array why = {};
    bool is_read = setting_file_try(path, is_secret, text, &why);
    if (!is_read)
        report_error("%s", why.data);
    array_free(&why);
    return is_read;
}
