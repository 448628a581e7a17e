/* SPDX-License-Identifier: MIT */
/*
 * entropy.c - gives GnuTLS before 3.8 its random numbers straight from the kernel.
 *
 * Those versions allocate a generator for each thread, and free none before the process exits. Each
 * connection has its own thread, so every HTTPS connection would leak one. GnuTLS has no setting
 * for that, but it calls gnutls_rnd() through the dynamic linker, which prefers this definition.
 */
#include <errno.h>
#include <gnutls/crypto.h>
#include <sys/random.h>

#if GNUTLS_VERSION_NUMBER < 0x030800
int gnutls_rnd(gnutls_rnd_level_t level, void *data, size_t len)
{
    (void)level; /* the kernel's numbers are good for keys, which is the highest */
    for (size_t done = 0; done < len;) {
        ssize_t bytes = getrandom((char *)data + done, len - done, 0);
        if (bytes < 0 && errno != EINTR)
            return GNUTLS_E_RANDOM_FAILED;
        done += bytes < 0 ? 0 : (size_t)bytes;
    }
    return 0;
}
#endif
