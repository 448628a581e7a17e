/* SPDX-License-Identifier: MIT */
/* excuses.c - the table of excuses. */
#include "oracle/excuses.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "schedule/outcome.h"

enum { MOST_PAGE_BYTES = 1 << 20 };

static const struct excuse {
    const char *name, *page, *sentence;
} excuses[] = {
    /* ---- Errors ---- */
    {"read-times-out", "consistency.md",
     "The node has no quorum, or the read waited for a rewrite that did not end"},
    {"change-times-out", "consistency.md",
     "No result arrived in time, so the change may or may not take effect."},
    {"change-not-sent", "consistency.md",
     "Nothing was changed. The node could not send the change to a leader"},
    {"refused-after-doubt", "consistency.md",
     "They also do for a moment after a change has timed out because full disks refused"},
    {"restart-after-stop", "nodes.md",
     "If the next daemon restarts in place before it has found a leader, the gap counts as time "
     "without a quorum."},
    {"line-stands", "consistency.md",
     "It fails if the calls ahead of it make no progress for 4 s plus twice `-o timeout`."},
    {"restoring-fails", "consistency.md",
     "A write gives it for any error if it has landed on [another rewrite's value]"},
    {"disks-full", "consistency.md", "Nothing was changed, because [the disks are full]"},
    {"killed", "consistency.md", "| EINTR | The calling process was killed."},
    {"path-changed", "consistency.md", "its path has changed since the kernel looked it up"},

    /* ---- Files ---- */
    {"change-in-doubt", "consistency.md", "the change may or may not take effect"},
    {"deferred-truncation", "posix.md",
     "A truncation by open(2) takes effect at some moment before the last close(2) returns."},
    {"deferred-creation", "posix.md",
     "A new file becomes visible on other nodes with its first write, with its last close, or "
     "after a [short delay]"},
    {"deadline-starts-over", "consistency.md",
     "It is repeated once if the daemon was not running when it ended."},
    {"deadline-is-put-off", "consistency.md",
     "or while the first write or an earlier read waits for another node or a rewrite."},
    {"truncation-refused", "posix.md",
     "If that commit is refused, as on full disks, the change goes ahead"},
    {"rewrite-restores", "posix.md",
     "Two rewrites of one file do not mix: the file ends up with the value of the program that "
     "wrote last."},
    {"stop-ends-rewrites", "consistency.md", "The writer's node is stopped, and its mount ends."},
    {"range-is-no-value", "posix.md",
     "A rewrite whose first write is not at offset 0 counts as writing a part of the file."},
    {"refused-part-counts", "posix.md",
     "So can one whose node has tried to change a part of the file before that write"},
    {"sharer-foresees", "posix.md",
     "A process with a rewrite's descriptor can also see the size 0 of another's deferred "
     "truncation"},
    {"deferred-beside-a-value", "posix.md",
     "An open with O_RDWR|O_TRUNC defers its truncation too if its process has written to another "
     "rewrite of the file"},
    {"deferred-beside-a-late-value", "posix.md",
     "It does so beside another process's rewrite on its node that had lost its turn, and takes it "
     "again by a write during the open."},
    {"deferred-beside-a-creator", "posix.md",
     "So it does if it was to create the file, and another node has just done so and is rewriting "
     "it."},
    {"creator-killed", "posix.md",
     "If a program is killed during such a creation, other rewrites and readers of that file can "
     "wait"},
    {"first-write-erases", "posix.md",
     "Otherwise one program's first write can erase what the others have written."},
    {"blind-write-erases", "posix.md",
     "If other nodes' data reaches the node only while such a write is in flight, and has not "
     "overwritten the write's own, the write can erase it"},
    {"truncation-hidden", "posix.md",
     "If its commit has timed out, and a snapshot has then changed the file"},
    {"creation-hidden", "posix.md",
     "if that has O_TRUNC, its commit has timed out, and another node has made the name"},
    {"version-in-doubt", "consistency.md",
     "So can one whose node has installed a snapshot during the reader's own transaction"},
    {"copy-refused", "posix.md",
     "can fail with EINVAL if its source has changed since it was opened, or the daemon has "
     "crashed"},
    {"first-write-is-blind", "posix.md",
     "A first write fails with ESTALE if it finds that the file was written to since, and its node "
     "cannot tell how"},
    {"paused-write-is-blind", "posix.md",
     "The same goes for the next write of a rewrite that has paused across a [planned stop]"},
    {"opener-closes-first", "posix.md",
     "The opener's close(2) or exit can count as the last close, although a child still has the "
     "descriptor."},
    {"directory-changed", "posix.md",
     "If another node removes or write-protects the directory before then, the write or the close "
     "fails."},
    {"name-was-taken", "posix.md",
     "If another node creates the same name before then, the open(2) acts on that file."},
    {"found-in-doubt", "posix.md",
     "If a first write has failed, and that file then loses the name, the next write goes to "
     "the file that has it now"},
    {"creation-in-doubt", "posix.md",
     "If its commit has timed out, they need a quorum, and can fail with ESTALE when it is "
     "repeated."},
    {"removed-in-snapshot", "posix.md",
     "If one snapshot has both the creation and the deletion of a file, the node keeps nothing, "
     "and the descriptor gives ESTALE."},
    {"creation-in-snapshot", "posix.md",
     "If its commit has timed out, the file is missing after a snapshot, and its directory has "
     "changed, its descriptor gives ESTALE."},
    {"made-and-removed", "posix.md",
     "If the call that makes the name is still waiting then, it fails with ETIMEDOUT."},
    {"private-copy", "posix.md",
     "Programs on that node can read and change the copy as on a local disk, but other nodes do "
     "not see those changes."},

    /* ---- Locks and fences ---- */
    {"lock-is-held", "locks.md",
     "A non-blocking call fails only if it conflicts with a holder, or with a waiting process "
     "whose turn has already come."},
    {"deadlock", "locks.md", "a deadlock among fcntl(2) locks gives EDEADLK"},
    {"doubt-outlasts-local-lock", "posix.md",
     "A change that has timed out under such a lock can still take effect under the next holder."},
    {"two-unlocks", "locks.md",
     "If two threads or processes release the same lock at once, it may be held until both calls "
     "have returned."},
    {"move-meets-old-lock", "locks.md",
     "That unlock gives ENOLCK if the previous holder's unlock has not reached the cluster yet. "
     "It can also do so just after a lapse has given another node's waiter its turn."},
    {"dead-lock-forgotten", "posix.md",
     "After a mount has ended, a later receiver can escape if the next daemon has seen no holder"},
    {"receiver-is-opening", "posix.md",
     "Any receiver may write while another of its threads is opening that file."},
    {"beside-a-foreign-holder", "locks.md",
     "While one of them has a lost descriptor, the changes and locks of all of them fail with "
     "EIO."},
    {"lock-without-a-process", "locks.md",
     "An fcntl(2) lock of such a process is also lost if a fenced process has its descriptor."},
    {"orphan-named-later", "locks.md",
     "A descendant that becomes an orphan may be named only after that one."},
    {"holder-goes-ahead", "locks.md", "goes ahead of the processes waiting for it"},
    {"crash-ends-the-doubt", "locks.md",
     "After a crash of the daemon, a change that follows the close of the lock may not count."},
    {"waiter-overtakes", "locks.md",
     "If the queue has not moved for 5 s, waiting processes that conflict with no holder go "
     "ahead."},
    {"fenced", "locks.md", "every change that the process or its descendants make fails with EIO"},
    {"ancestor-exits", "locks.md", "Nor may one whose ancestor exits during that unlock."},
    {"check-fails", "locks.md",
     "The call fails with EIO if the lock is lost or the daemon is stopping."},
    {"lookalike", "locks.md",
     "Another descriptor of the same file, opened in the same mode, may also count as lost."},
    {"waiting-in-session", "locks.md",
     "If a holder has closed or released a taken lock during the silence, or has died, they fail "
     "in its session"},
    {"waiting-below-opener", "locks.md",
     "The same goes for a process that has opened the locked file and left it to another one"},
    {"waiting-beside-untraced-lock", "locks.md",
     "They may fail in a lock's session if the daemon cannot tell who has its descriptor"},
    {"waiting-beside-an-exit", "locks.md",
     "they may also fail in the session of any process whose exit takes over 250 ms. After a "
     "crash, it is enough that the opener has left the descriptor to another process."},
    {"waiting-unseen", "locks.md", "They may fail for a process that the daemon [cannot see]"},

    {"search-waits", "locks.md", "A process that blocks this search adds a few seconds"},
    {"deferred-abandoned", "locks.md",
     "So may one whose opener has exited and whose last descriptor is being closed"},
    {"deferred-across-restart", "locks.md",
     "A deferred truncation or creation from before the loss may fail if the daemon is restarted "
     "in place before its commit."},
    {"check-times-out", "locks.md", "It fails with ETIMEDOUT if the node has no quorum"},
    {"listing-at-stop", "nodes.md", "`raftfsctl locks` fails too."},
    {"second-thread-waits", "locks.md", "the second may get it only after those 5 s"},
    {"waiting-at-stop", "locks.md", "They fail for all processes if the daemon is stopping."},
    {"shared-memory-at-restart", "locks.md",
     "An open of such a file that overlaps a crash or a restart of the daemon can fail with "
     "ESTALE."},
    {"shared-memory-at-close", "locks.md",
     "So can one after a loss, if another process closes the file at that moment."},
    {"search-blocked", "locks.md", "its changes and those of its descendants fail with EIO"},

    /* ---- Buffered volumes ---- */
    {"writer-unreachable", "buffered.md",
     "Another node's request in the volume waits until the writer has committed its changes."},
    {"writer-silent", "buffered.md",
     "if another node wants the volume, and a leader with a quorum has not heard from the writer"},
    {"queue-ended", "buffered.md", "at any other crash, and at a power cut;"},
    {"no-longer-exists", "buffered.md", "was open at a loss and no longer exists belongs to no"},
    {"queue-at-stop", "nodes.md",
     "A change that waits for a [buffered volume](buffered.md#what-waits) can"},
    {"stop-waits-for-the-kernel", "nodes.md",
     "Other calls fail only if the daemon has to wait for the kernel"},
    {"victim", "buffered.md", "It made a lost change, or had a file there open or mapped"},
    {"stale-at-loss", "buffered.md", "gives ESTALE since an earlier crash need not count as open"},
    {"survey-repeated", "buffered.md", "a new file of another volume can count as one of this"},
    {"victim-loses-locks", "buffered.md", "It also loses its locks."},
    {"old-descriptor", "buffered.md",
     "Such a descriptor also gives EIO to a process that inherits"},
    {"job", "buffered.md", "It belongs to a [job](#jobs) in a session that made a lost change."},
    {"bystander", "buffered.md", "| Any other that was running. | its next fsync in the volume |"},
    {"unreported-loss", "buffered.md", "| Any, if no process has got the error yet. |"},
    {"status-after-loss", "buffered.md", "An fsync of `.status` fails with EIO if any volume"},
    {"lock-ended-with-loss", "buffered.md",
     "An unlock outside the volume fails with EIO if the lock has ended with the loss"},
    {"unlock-overlaps-loss", "buffered.md", "An unlock that is under way at a loss can also fail"},
    {"creation-lost", "buffered.md", "One of a file whose creation is lost gives ESTALE"},
    {"name-lost", "buffered.md", "A change that names a lost file can give ENOENT instead."},
    {"quota", "consistency.md", "Nothing was changed, because the change would exceed the [quota"},
    {"quota-of-deleted-files", "limits.md", "Writes to those files fail with EDQUOT."},

    /* ---- Restarts, stops and crashes ---- */
    {"mount-ended", "nodes.md",
     "Waiting calls then fail with ECONNABORTED, and later ones with ENOTCONN."},
    {"no-keeper", "nodes.md", "If both die at once, the mount ends."},
    {"mount-given-up", "nodes.md",
     "The next daemon gives the mount up, says why, and mounts afresh"},
    {"crash-before-init", "nodes.md",
     "The daemon that made the mount crashed before it had answered any call."},
    {"write-before-leader-is-missed", "nodes.md",
     "So can a write that arrived before the node had noticed the loss of its leader."},
    {"transaction-at-stop", "nodes.md",
     "A transaction that only reads counts as a change if it waits for a rewrite."},
    {"queue-damaged", "buffered.md", "their copy in the keeper's memory is damaged"},
    {"daemon-stuck", "nodes.md",
     "After a second, the keeper fails the requests that may be in its way"},
    {"write-at-stop", "nodes.md", "A write that was in flight may have taken effect."},
    {"linger-over", "nodes.md", "The mount also ends if no daemon comes in time."},
    {"change-at-crash", "nodes.md",
     "It fails with ETIMEDOUT. It may have taken effect, but never twice."},
    {"read-at-two-crashes", "nodes.md",
     "If it is in flight at a second crash too, it fails with ETIMEDOUT or EINTR."},
    {"value-at-crash", "nodes.md",
     "Its descriptor gives ESTALE. The file keeps what was written so far"},
    {"removed-at-crash", "nodes.md", "| a removed file, a special file, or a [truncation"},
    {"version-at-crash", "nodes.md", "If the file has changed, reading on gives ESTALE."},
    {"store-behind", "nodes.md",
     "descriptors from before the crash give ESTALE on reads until the node has caught up"},
    {"fallback-after-crash", "consistency.md",
     "After a crash or a power cut, the replica may lack the last changes that the node showed "
     "before."},
    {"stop-counts-as-crash", "nodes.md",
     "Requests are still in progress after twice `-o timeout` and 20 seconds"},
    {"restart-refused", "consistency.md", "it is refused if calls still wait after 30 s"},
    {"stop-drops-queue", "buffered.md",
     "if the node stops without a quorum and without `stop=linger`, and then it exits with the "
     "status 1"},

    {0},
};

bool excused(const char *name)
{
    const struct excuse *excuse = excuses;
    while (excuse->name && strcmp(excuse->name, name) != 0)
        excuse++;
    if (!excuse->name)
        fail("simulator: there is no excuse %s", name);
    tally("excuse", name);
    return true;
}

static void join_lines(char *text)
{
    char *to = text;
    for (const char *from = text; *from; from++) {
        if (!isspace((unsigned char)*from))
            *to++ = *from;
        else if (to > text && to[-1] != ' ')
            *to++ = ' ';
    }
    *to = '\0';
}

static bool is_in_page(const struct excuse *excuse, const char *directory)
{
    struct array path = {0}, page = {0};
    text_append(&path, "%s/%s", directory, excuse->page);
    const int fd = open(path.data, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || text_read(&page, fd, MOST_PAGE_BYTES) < 0)
        fail("%s cannot be read", path.data);
    close(fd);
    join_lines(page.data);
    const bool is_there = strstr(page.data, excuse->sentence) != NULL;
    array_free(&path);
    array_free(&page);
    return is_there;
}

bool excuses_check(const char *reference_directory)
{
    int count = 0, missing = 0;
    for (const struct excuse *excuse = excuses; excuse->name; excuse++, count++) {
        if (is_in_page(excuse, reference_directory))
            continue;
        printf("FAILED: the excuse %s quotes what %s does not say: %s\n", excuse->name,
               excuse->page, excuse->sentence);
        missing++;
    }
    printf("%d of %d excuses are in their pages\n", count - missing, count);
    return !missing;
}
