/* SPDX-License-Identifier: MIT */
#include "http/consul/blocking.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "access/fd_wait.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/thread.h"
#include "http/mount.h"
#include "http/server.h"

enum { RETRY_US = 200 * 1000, SILENCE_MS = 2000 };

/* Its last member frees it. */
struct round {
    struct list_link link; /* in `rounds` until it ends */
    unsigned members;
    uint64_t affected; /* the tracker's mark, which their reads have covered */
    int ended;         /* an eventfd */
    pthread_mutex_t reading;
    struct answer answer; /* status 0 until a member has read */
    struct query query;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* before the tracker's */
static struct list rounds = {{&rounds.head, &rounds.head}};
static int tracker_stop =
    -1; /* an eventfd, while the thread `tracker` runs: look whether it is needed */
static _Atomic unsigned blocked;

/* ---- Ending rounds ---- */

static bool is_outdated(const struct round *round)
{
    return tracker_marks(&round->query.scope).affected != round->affected;
}

/* Under the lock. */
static void end_round(struct round *round)
{
    list_remove(&round->link);
    eventfd_write(round->ended, 1);
    if (list_is_empty(&rounds) && tracker_stop >= 0)
        eventfd_write(tracker_stop, 1);
}

static bool is_any(const struct round *round)
{
    return round != NULL;
}

static bool needs_quorum(const struct round *round)
{
    return !round->query.stale;
}

/* Returns whether any is left. */
static bool end_rounds(bool (*is_due)(const struct round *round))
{
    pthread_mutex_lock(&lock);
    list_for_each (link, &rounds) {
        struct round *round = list_entry(link, struct round, link);
        if (is_due(round))
            end_round(round);
    }
    bool any = !list_is_empty(&rounds);
    pthread_mutex_unlock(&lock);
    return any;
}

void blocking_note_outage(void)
{
    end_rounds(needs_quorum);
}

/* ---- The thread `tracker` ---- */

/* A node that is cut from its leader, or cannot apply, is as silent as an idle cluster. */
static void check_silence(void)
{
    struct reply refusal = tracker_sync(false, &(uint64_t){0});
    if (refusal.status)
        end_rounds(needs_quorum);
    reply_free(&refusal);
}

/* 0 when no round is left, or after a silence, in which the log may have been replaced; -errno. */
static int follow_events(void)
{
    struct events events;
    int root = mount_open_root();
    if (root < 0)
        return root;
    int status = tracker_open(&events, root);
    close(root);
    if (status < 0)
        return status;
    while ((status = tracker_read(&events)) == 0 && end_rounds(is_outdated)) {
        struct pollfd fds[] = {{.fd = events.fd, .events = POLLIN},
                               {.fd = tracker_stop, .events = POLLIN}};
        if (fd_wait(fds, 2, SILENCE_MS) == 0) {
            check_silence();
            break;
        }
        eventfd_read(tracker_stop, &(eventfd_t){0});
    }
    events_close(&events);
    return status;
}

static void *run_tracker(void *unused)
{
    for (bool needed = true; needed;) {
        if (follow_events() < 0) {
            end_rounds(is_any); /* their reads will say what is wrong */
            usleep(RETRY_US);
        }
        pthread_mutex_lock(&lock);
        needed = !list_is_empty(&rounds);
        if (!needed) {
            close(tracker_stop);
            tracker_stop = -1;
        }
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

/* Under the lock. 0 or an errno. */
static int start_tracker(void)
{
    if (tracker_stop >= 0)
        return 0;
    tracker_stop = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (tracker_stop < 0)
        return errno;
    int error = thread_try_detached("tracker", run_tracker, NULL);
    if (error) {
        close(tracker_stop);
        tracker_stop = -1;
    }
    return error;
}

/* ---- Members ---- */

/* Under the lock. */
static struct round *find(const struct query *query, uint64_t affected)
{
    list_for_each_entry (struct round, round, &rounds, link)
        if (round->affected == affected && query_equals(&round->query, query))
            return round;
    return NULL;
}

/* Under the lock. NULL with errno. */
static struct round *begin(const struct query *query, uint64_t affected)
{
    int error = start_tracker();
    int ended = error ? -1 : eventfd(0, EFD_CLOEXEC);
    if (ended < 0) {
        errno = error ? error : errno;
        return NULL;
    }
    struct round *round = memory_alloc(sizeof(*round));
    *round = (struct round){.affected = affected,
                            .ended = ended,
                            .reading = PTHREAD_MUTEX_INITIALIZER,
                            .query = *query};
    list_push_back(&rounds, &round->link);
    return round;
}

/* NULL, with a refusal, if it cannot wait. */
static struct round *join(const struct query *query, uint64_t affected, struct reply *refusal)
{
    pthread_mutex_lock(&lock);
    struct round *round = find(query, affected);
    if (!round) {
        pthread_mutex_unlock(&lock);
        *refusal = tracker_check_visible(&query->scope);
        if (refusal->status)
            return NULL;
        pthread_mutex_lock(&lock);
        round = find(query, affected);
    }
    if (!round)
        round = begin(query, affected);
    if (!round) {
        *refusal = reply_line(503, "raftfs-http cannot wait: %s", strerror(errno));
    } else {
        round->members++;
        if (is_outdated(round)) /* the event came during the read */
            end_round(round);
    }
    pthread_mutex_unlock(&lock);
    return round;
}

static void leave(struct round *round)
{
    pthread_mutex_lock(&lock);
    bool last = --round->members == 0;
    if (last && list_is_linked(&round->link))
        end_round(round);
    pthread_mutex_unlock(&lock);
    if (!last)
        return;
    close(round->ended);
    pthread_mutex_destroy(&round->reading);
    reply_free(&round->answer.reply);
    memory_free(round);
}

static struct answer share_read(struct round *round)
{
    pthread_mutex_lock(&round->reading);
    if (!round->answer.reply.status)
        round->answer = query_read(&round->query);
    pthread_mutex_unlock(&round->reading);
    return query_clone(&round->answer);
}

/* Replaces the answer with a later one. False: the time is up, or the client has left. */
static bool sleep_and_read(const struct query *query, struct answer *answer, uint64_t until_us,
                           int socket)
{
    reply_free(&answer->reply);
    struct round *round = join(query, answer->marks.affected, &answer->reply);
    if (!round)
        return false;
    struct pollfd fds[] = {{.fd = round->ended, .events = POLLIN},
                           {.fd = socket, .events = POLLRDHUP}};
    pthread_setname_np(pthread_self(), "blocked"); /* so that ps -T shows the queries */
    for (uint64_t now_us; (now_us = clock_mono_us()) < until_us;)
        if (poll(fds, 2, (int)((until_us - now_us + 999) / 1000)) > 0)
            break;
    pthread_setname_np(pthread_self(), "connection");
    bool ended = fds[0].revents != 0;
    if (ended)
        *answer = share_read(round);
    leave(round);
    if (!ended)
        *answer = query_read(query);
    return ended && !fds[1].revents;
}

/* ---- What is news ---- */

struct baseline {
    uint64_t index;   /* the client's */
    uint64_t version; /* when the query began */
};

static bool is_absent_key(const struct query *query, const struct answer *answer)
{
    return query->scope.kind == SCOPE_KEY && answer->reply.status == 404;
}

/* Changes with the content. Unlike the index, it stays while a key is absent. */
static uint64_t version_of(const struct query *query, const struct answer *answer)
{
    if (query->scope.kind != SCOPE_KEY)
        return answer->marks.changed;
    return is_absent_key(query, answer) ? 0 : answer->reply.consul.index;
}

/* As after a restore, or from a node that is ahead of this one. */
static bool is_from_the_future(const struct answer *answer, uint64_t index)
{
    return index / QUERY_LINES > answer->log_index;
}

/* An index from the future is outdated by the first change during the wait. */
static bool is_news(const struct query *query, const struct answer *answer, struct baseline known)
{
    uint64_t version = version_of(query, answer);
    if (!answer->reply.consul.present)
        return answer->reply.status != 0;
    if (query->scope.kind != SCOPE_KEY)
        return is_from_the_future(answer, known.index)
                   ? version != known.version
                   : answer->reply.consul.index / QUERY_LINES > known.index / QUERY_LINES;
    /* A rename can give a key a lower revision than the client has, so the tracker is asked too. */
    return version != known.version ||
           (version != known.index &&
            (version > known.index || answer->marks.changed * QUERY_LINES > known.index));
}

/* Whether the client's index also names this answer, which is no news. */
static bool keeps_index(const struct query *query, const struct answer *answer, uint64_t index)
{
    if (is_from_the_future(answer, index))
        return false;
    return query->scope.kind != SCOPE_KEY ||
           (is_absent_key(query, answer) && index % QUERY_LINES == QUERY_ABSENT_LINE);
}

/* A prefix that has not changed since the index is not read: the status is then 0. */
static struct answer first_answer(const struct query *query, uint64_t index)
{
    struct answer answer = {0};
    if (query->scope.kind == SCOPE_KEY)
        return query_read(query);
    answer.reply = tracker_sync(query->stale, &answer.log_index);
    answer.marks = tracker_marks(&query->scope);
    if (!answer.reply.status && answer.marks.changed > index / QUERY_LINES)
        return query_read(query);
    return answer;
}

struct reply blocking_query(const struct query *query, uint64_t index, uint64_t wait_ms, int socket)
{
    uint64_t until_us = clock_mono_us() + wait_ms * 1000;
    struct answer answer = first_answer(query, index);
    struct baseline known = {index, version_of(query, &answer)};
    if (is_news(query, &answer, known))
        return answer.reply;
    if (++blocked > server_blocking_limit()) {
        reply_free(&answer.reply);
        answer.reply = reply_line(429, "%u queries are blocked already: try again later",
                                  server_blocking_limit());
    }
    while (!is_news(query, &answer, known) && sleep_and_read(query, &answer, until_us, socket))
        continue;
    blocked--;
    if (!is_news(query, &answer, known) && keeps_index(query, &answer, index))
        answer.reply.consul.index = index;
    return answer.reply;
}
