/* SPDX-License-Identifier: MIT */
#include "daemon/signals.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/report.h"
#include "base/spare_blocks.h"
#include "disk/keep_free.h"
#include "host/misconfig.h"
#include "host/service.h"
#include "raft/net/keyring.h"

/* ---- Settings ---- */

int signals_check_keys(const struct node_options *options, char why[NODE_WHY_BYTES])
{
    if (!options->connect || !keyring_left_open(options->keyring))
        return 0;
    snprintf(why, NODE_WHY_BYTES,
             "%s has the word none, but a client needs a key: make one with raftfsctl client add",
             keyring_path(options->keyring));
    return -EINVAL;
}

static void check_settings(const struct node_options *options)
{
    char why[KEYRING_WHY_BYTES], text[MISCONFIG_BYTES] = "";
    int status = keyring_check(options->keyring, why);
    if (status == -ESTALE) /* a client from fstab has no unit to reload */
        snprintf(text, sizeof(text), "%s: send SIGHUP%s", why,
                 options->connect ? "" : " (systemctl reload)");
    else if (status < 0)
        snprintf(text, sizeof(text), "%s. The old keys stay in use, but the next start will fail",
                 why);
    if (misconfig_set(MISCONFIG_KEY_FILE, text) && status < 0)
        report_warn("%s", text);
    if (options->check_conf_file)
        options->check_conf_file();
}

static bool reload_keys(const struct node_options *options)
{
    char why[NODE_WHY_BYTES];
    bool reloaded =
        keyring_reread(options->keyring, why) == 0 && signals_check_keys(options, why) == 0;
    check_settings(options);
    if (!reloaded)
        report_error("keys not reloaded on SIGHUP: %s", why);
    return reloaded;
}

/* ---- Signals ---- */

static sigset_t stop_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    return signals;
}

static sigset_t all_signals(void)
{
    sigset_t signals = stop_signals();
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    sigaddset(&signals, SIGRTMIN);
    return signals;
}

void signals_block(void)
{
    sigset_t signals = all_signals();
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    signal(SIGPIPE, SIG_IGN);
}

enum signals_event signals_next(const struct node_options *options)
{
    sigset_t signals = all_signals();
    service_resend();
    spare_blocks_age();
    keep_free_measure();
    int number = sigtimedwait(&signals, NULL, &(struct timespec){.tv_sec = 1});
    if (number == SIGRTMIN) /* not a constant */
        return SIGNALS_REREAD;
    switch (number) {
    case SIGTERM:
    case SIGINT:
        return SIGNALS_STOP;
    case SIGUSR2:
        return SIGNALS_RESTART;
    case SIGHUP:
        return reload_keys(options) ? SIGNALS_KEYS_RELOADED : SIGNALS_NONE;
    case SIGUSR1:
        report_set_debug(!report_debugging());
        report_info("debug logging is %s", report_debugging() ? "on" : "off");
        return SIGNALS_NONE;
    default:
        check_settings(options);
        return SIGNALS_NONE;
    }
}

bool signals_await_stop(unsigned ms)
{
    sigset_t signals = stop_signals();
    const struct timespec limit = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000L};
    return sigtimedwait(&signals, NULL, &limit) > 0;
}

void signals_request_stop(void *unused)
{
    (void)unused;
    kill(getpid(), SIGTERM);
}
