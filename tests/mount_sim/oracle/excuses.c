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

/* A silent wrong result under default options is none of these. It is a bug, and gets no row. */
enum kind {
    ERROR = 1,    /* the caller gets one */
    LOCAL_DISK,   /* it gives the same if a call, or the truncation of an open, comes later */
    OPTION,       /* that the user chose: linger, a buffered volume, fallback or an older level */
    BEYOND_REACH, /* an item of LIST_HEADING in LIST_PAGE */
};

static const char LIST_PAGE[] = "posix.md", LIST_HEADING[] = "## Beyond the daemon's reach";

static const struct excuse {
    const char *name;
    enum kind kind;
    const char *page, *sentence;
} excuses[] = {
    /* ---- Errors ---- */
    {"read-times-out", ERROR, "consistency.md",
     "The node has no quorum, or the read waited for a rewrite that did not end"},
    {"change-times-out", ERROR, "consistency.md",
     "No result arrived in time, so the change may or may not take effect."},
    {"change-not-sent", ERROR, "consistency.md",
     "Nothing was changed. The node could not send the change to a leader"},
    {"refused-after-doubt", ERROR, "consistency.md",
     "They also do for a moment after a change has timed out because full disks refused"},
    {"restart-after-stop", OPTION, "nodes.md",
     "If the next daemon restarts in place before it has found a leader, the gap counts as time "
     "without a quorum."},
    {"region-in-use", ERROR, "locks.md", "On the other nodes such an open fails with EAGAIN"},
    {"line-stands", ERROR, "consistency.md",
     "It fails if the calls ahead of it make no progress for 4 s plus twice `-o timeout`."},
    {"restoring-fails", ERROR, "consistency.md",
     "A write gives it for any error if it has landed on [another rewrite's value]"},
    {"disks-full", ERROR, "consistency.md", "Nothing was changed, because [the disks are full]"},
    {"killed", ERROR, "consistency.md", "| EINTR | The calling process was killed."},
    {"path-changed", ERROR, "consistency.md", "its path has changed since the kernel looked it up"},

    /* ---- Files ---- */
    {"change-in-doubt", ERROR, "consistency.md", "the change may or may not take effect"},
    {"deferred-truncation", LOCAL_DISK, "posix.md",
     "A truncation by open(2) takes effect at some moment before the last close(2) returns."},
    {"unseen-open-empties", LOCAL_DISK, "posix.md",
     "If the daemon cannot see the caller at all, as in another PID namespace, open(2) itself "
     "empties the file."},
    {"deadline-starts-over", LOCAL_DISK, "consistency.md",
     "It is repeated once if the daemon was not running when it ended."},
    {"deadline-is-put-off", LOCAL_DISK, "consistency.md",
     "or while the first write or an earlier read waits for another node or a rewrite."},
    {"truncation-refused", LOCAL_DISK, "posix.md",
     "If that commit is refused, as on full disks, the change goes ahead"},
    {"rewrite-restores", LOCAL_DISK, "posix.md",
     "Two rewrites of one file do not mix: the file ends up with the value of the program that "
     "wrote last."},
    {"stop-ends-rewrites", LOCAL_DISK, "consistency.md",
     "The writer's node is stopped, and its mount ends."},
    {"range-is-no-value", LOCAL_DISK, "posix.md",
     "A rewrite whose first write is not at offset 0 counts as writing a part of the file."},
    {"sharer-foresees", LOCAL_DISK, "posix.md",
     "A process with a rewrite's descriptor can also see the size 0 of another's deferred "
     "truncation"},
    {"deferred-beside-a-value", LOCAL_DISK, "posix.md",
     "An open with O_RDWR|O_TRUNC defers its truncation too if its process has written to another "
     "rewrite of the file"},
    {"deferred-beside-a-late-value", LOCAL_DISK, "posix.md",
     "It does so beside another process's rewrite on its node that had lost its turn, and takes it "
     "again by a write during the open."},
    {"deferred-beside-a-creator", LOCAL_DISK, "posix.md",
     "So it does if it was to create the file, and another node has just done so and is rewriting "
     "it."},
    {"creator-killed", LOCAL_DISK, "posix.md",
     "If a program is killed during such a creation, other rewrites and readers of that file can "
     "wait"},
    {"truncation-meets-parts", ERROR, "posix.md",
     "If the file has got an append or a part since the open, that is kept, and the descriptor "
     "gives ESTALE."},
    {"level-8", OPTION, "posix.md",
     "Until the cluster has feature level 9, a truncation or a rewrite can still erase them"},
    {"truncation-hidden", ERROR, "posix.md",
     "If its commit has timed out, and a snapshot has then changed the file"},
    {"version-in-doubt", ERROR, "consistency.md",
     "So can one whose node has installed a snapshot during the reader's own transaction"},
    {"copy-refused", ERROR, "posix.md",
     "can fail with EINVAL if its source has changed since it was opened, or the daemon has "
     "crashed"},
    {"paused-write-is-blind", OPTION, "posix.md",
     "A write fails with ESTALE if its rewrite has paused across a [planned stop]"},
    {"opener-closes-first", LOCAL_DISK, "posix.md",
     "The opener's close(2) or exit can count as the last close, although a child still has the "
     "descriptor."},
    {"removed-in-snapshot", ERROR, "posix.md",
     "If one snapshot has both the creation and the deletion of a file, the node keeps nothing, "
     "and the descriptor gives ESTALE."},
    {"made-and-removed", ERROR, "posix.md",
     "If the call that makes the name is still waiting then, it fails with ETIMEDOUT."},
    {"private-copy", BEYOND_REACH, "posix.md",
     "Programs on that node can read and change the copy as on a local disk, but other nodes do "
     "not see those changes."},

    /* ---- Locks and fences ---- */
    {"lock-is-held", ERROR, "locks.md",
     "A non-blocking call fails only if it conflicts with a holder, or with a waiting process "
     "whose turn has already come."},
    {"deadlock", ERROR, "locks.md", "a deadlock among fcntl(2) locks gives EDEADLK"},
    {"doubt-outlasts-local-lock", BEYOND_REACH, "posix.md",
     "A change that has timed out under such a lock can still take effect under the next holder."},
    {"two-unlocks", LOCAL_DISK, "locks.md",
     "If two threads or processes release the same lock at once, it may be held until both calls "
     "have returned."},
    {"move-meets-old-lock", ERROR, "locks.md",
     "That unlock gives ENOLCK if the previous holder's unlock has not reached the cluster yet. "
     "It can also do so just after a lapse has given another node's waiter its turn."},
    {"dead-lock-forgotten", BEYOND_REACH, "posix.md",
     "After a mount has ended, a later receiver can escape if the next daemon has seen no holder"},
    {"receiver-is-opening", BEYOND_REACH, "posix.md",
     "Any receiver may write while another of its threads is opening that file."},
    {"beside-a-foreign-holder", ERROR, "locks.md",
     "While one of them has a lost descriptor, the changes and locks of all of them fail with "
     "EIO."},
    {"lock-without-a-process", ERROR, "locks.md",
     "An fcntl(2) lock of such a process is also lost if a fenced process has its descriptor."},
    {"orphan-named-later", LOCAL_DISK, "locks.md",
     "A descendant that becomes an orphan may be named only after that one."},
    {"holder-goes-ahead", LOCAL_DISK, "locks.md", "goes ahead of the processes waiting for it"},
    {"crash-ends-the-doubt", OPTION, "locks.md",
     "After a crash of the daemon, a change that follows the close of the lock may not count."},
    {"waiter-overtakes", LOCAL_DISK, "locks.md",
     "If the queue has not moved for 5 s, waiting processes that conflict with no holder go "
     "ahead."},
    {"fenced", ERROR, "locks.md",
     "every change that the process or its descendants make fails with EIO"},
    {"ancestor-exits", LOCAL_DISK, "locks.md",
     "Nor may one whose ancestor exits during that unlock."},
    {"check-fails", ERROR, "locks.md",
     "The call fails with EIO if the lock is lost or the daemon is stopping."},
    {"lookalike", ERROR, "locks.md",
     "Another descriptor of the same file, opened in the same mode, may also count as lost."},
    {"waiting-in-session", ERROR, "locks.md",
     "If a holder has closed or released a taken lock during the silence, or has died, they fail "
     "in its session"},
    {"waiting-below-opener", ERROR, "locks.md",
     "The same goes for a process that has opened the locked file and left it to another one"},
    {"waiting-beside-untraced-lock", ERROR, "locks.md",
     "They may fail in a lock's session if the daemon cannot tell who has its descriptor"},
    {"waiting-beside-an-exit", ERROR, "locks.md",
     "they may also fail in the session of any process whose exit is blocked for 250 ms, or takes "
     "over 2 s. After a crash, it is enough that the opener has left the descriptor to another "
     "process."},
    {"waiting-unseen", ERROR, "locks.md",
     "They may fail for a process that the daemon [cannot see]"},

    {"search-waits", LOCAL_DISK, "locks.md",
     "A process that blocks this search adds a few seconds"},
    {"deferred-abandoned", ERROR, "locks.md",
     "So may one whose opener has exited and whose last descriptor is being closed"},
    {"deferred-across-restart", ERROR, "locks.md",
     "A deferred truncation from before the loss may fail if the daemon is restarted "
     "in place before its commit."},
    {"check-times-out", ERROR, "locks.md", "It fails with ETIMEDOUT if the node has no quorum"},
    {"listing-at-stop", OPTION, "nodes.md", "`raftfsctl locks` fails too."},
    {"second-thread-waits", LOCAL_DISK, "locks.md", "the second may get it only after those 5 s"},
    {"waiting-at-stop", ERROR, "locks.md",
     "They fail for all processes if the daemon is stopping."},
    {"shared-memory-at-restart", ERROR, "locks.md",
     "An open of such a file that overlaps a crash or a restart of the daemon can fail with "
     "ESTALE."},
    {"shared-memory-at-close", ERROR, "locks.md",
     "So can one after a loss, if another process closes the file at that moment."},
    {"search-blocked", ERROR, "locks.md", "its changes and those of its descendants fail with EIO"},

    /* ---- Buffered volumes ---- */
    {"writer-unreachable", OPTION, "buffered.md",
     "Another node's request in the volume waits until the writer has committed its changes."},
    {"writer-silent", OPTION, "buffered.md",
     "if another node wants the volume, and a leader with a quorum has not heard from the writer"},
    {"queue-ended", OPTION, "buffered.md", "at any other crash, and at a power cut;"},
    {"no-longer-exists", OPTION, "buffered.md",
     "was open at a loss and no longer exists belongs to no"},
    {"queue-at-stop", OPTION, "nodes.md",
     "A change that waits for a [buffered volume](buffered.md#what-waits) can"},
    {"stop-waits-for-the-kernel", OPTION, "nodes.md",
     "Other calls fail only if the daemon has to wait for the kernel"},
    {"victim", OPTION, "buffered.md", "It made a lost change, or had a file there open or mapped"},
    {"stale-at-loss", OPTION, "buffered.md",
     "gives ESTALE since an earlier crash need not count as open"},
    {"survey-repeated", OPTION, "buffered.md",
     "a new file of another volume can count as one of this"},
    {"victim-loses-locks", OPTION, "buffered.md", "It also loses its locks."},
    {"old-descriptor", OPTION, "buffered.md",
     "Such a descriptor also gives EIO to a process that inherits"},
    {"job", OPTION, "buffered.md",
     "It belongs to a [job](#jobs) in a session that made a lost change."},
    {"bystander", OPTION, "buffered.md",
     "| Any other that was running. | its next fsync in the volume |"},
    {"unreported-loss", OPTION, "buffered.md", "| Any, if no process has got the error yet. |"},
    {"status-after-loss", OPTION, "buffered.md",
     "An fsync of `.status` fails with EIO if any volume"},
    {"lock-ended-with-loss", OPTION, "buffered.md",
     "An unlock outside the volume fails with EIO if the lock has ended with the loss"},
    {"unlock-overlaps-loss", OPTION, "buffered.md",
     "An unlock that is under way at a loss can also fail"},
    {"creation-lost", OPTION, "buffered.md", "One of a file whose creation is lost gives ESTALE"},
    {"name-lost", OPTION, "buffered.md",
     "A change that names a lost file can give ENOENT instead."},
    {"quota", ERROR, "consistency.md",
     "Nothing was changed, because the change would exceed the [quota"},
    {"quota-of-deleted-files", ERROR, "limits.md", "Writes to those files fail with EDQUOT."},

    /* ---- Restarts, stops and crashes ---- */
    {"mount-ended", ERROR, "nodes.md",
     "Waiting calls then fail with ECONNABORTED, and later ones with ENOTCONN."},
    {"no-keeper", OPTION, "nodes.md", "If both die at once, the mount ends."},
    {"mount-given-up", OPTION, "nodes.md",
     "The next daemon gives the mount up, says why, and mounts afresh"},
    {"crash-before-init", OPTION, "nodes.md",
     "The daemon that made the mount crashed before it had answered any call."},
    {"write-before-leader-is-missed", OPTION, "nodes.md",
     "So can a write that arrived before the node had noticed the loss of its leader."},
    {"transaction-at-stop", OPTION, "nodes.md",
     "A transaction that only reads counts as a change if it waits for a rewrite."},
    {"queue-damaged", OPTION, "buffered.md", "their copy in the keeper's memory is damaged"},
    {"daemon-stuck", OPTION, "nodes.md",
     "After a second, the keeper fails the requests that may be in its way"},
    {"write-at-stop", ERROR, "nodes.md", "A write that was in flight may have taken effect."},
    {"linger-over", OPTION, "nodes.md", "The mount also ends if no daemon comes in time."},
    {"change-at-crash", OPTION, "nodes.md",
     "It fails with ETIMEDOUT. It may have taken effect, but never twice."},
    {"read-at-two-crashes", OPTION, "nodes.md",
     "If it is in flight at a second crash too, it fails with ETIMEDOUT or EINTR."},
    {"value-at-crash", OPTION, "nodes.md",
     "Its descriptor gives ESTALE. The file keeps what was written so far"},
    {"removed-at-crash", OPTION, "nodes.md", "| a removed file, a special file, or a [truncation"},
    {"version-at-crash", OPTION, "nodes.md", "If the file has changed, reading on gives ESTALE."},
    {"store-behind", OPTION, "nodes.md",
     "descriptors from before the crash give ESTALE on reads until the node has caught up"},
    {"fallback-after-crash", OPTION, "consistency.md",
     "After a crash or a power cut, the replica may lack the last changes that the node showed "
     "before."},
    {"stop-counts-as-crash", OPTION, "nodes.md",
     "Requests are still in progress after twice `-o timeout` and 20 seconds"},
    {"restart-refused", ERROR, "consistency.md", "it is refused if calls still wait after 30 s"},
    {"stop-drops-queue", OPTION, "buffered.md",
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

/* The page's lines are joined. The list ends at the next heading. */
static bool is_in_list(const struct excuse *excuse, const char *page)
{
    const char *list = strcmp(excuse->page, LIST_PAGE) == 0 ? strstr(page, LIST_HEADING) : nullptr;
    if (!list)
        return false;
    const char *sentence = strstr(list, excuse->sentence), *end = strstr(list, " ##");
    return sentence && (!end || sentence < end);
}

/* nullptr: it has none. */
static const char *find_fault(const struct excuse *excuse, const char *page)
{
    if (excuse->kind < ERROR || excuse->kind > BEYOND_REACH)
        return "has no kind";
    if (!strstr(page, excuse->sentence))
        return "quotes what its page does not say";
    if (is_in_list(excuse, page) != (excuse->kind == BEYOND_REACH))
        return "must be BEYOND_REACH if and only if it quotes that list";
    return nullptr;
}

static bool check(const struct excuse *excuse, const char *directory)
{
    struct array path = {0}, page = {0};
    text_append(&path, "%s/%s", directory, excuse->page);
    const int fd = open(path.data, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || text_read(&page, fd, MOST_PAGE_BYTES) < 0)
        fail("%s cannot be read", path.data);
    close(fd);
    join_lines(page.data);
    const char *fault = find_fault(excuse, page.data);
    if (fault)
        printf("FAILED: the excuse %s %s: %s: %s\n", excuse->name, fault, excuse->page,
               excuse->sentence);
    array_free(&path);
    array_free(&page);
    return !fault;
}

bool excuses_check(const char *reference_directory)
{
    int count = 0, sound[BEYOND_REACH + 1] = {};
    for (const struct excuse *excuse = excuses; excuse->name; excuse++, count++)
        if (check(excuse, reference_directory))
            sound[excuse->kind]++;
    printf("of %d excuses, %d are errors, %d as on a local disk, %d options, and %d beyond reach\n",
           count, sound[ERROR], sound[LOCAL_DISK], sound[OPTION], sound[BEYOND_REACH]);
    return sound[ERROR] + sound[LOCAL_DISK] + sound[OPTION] + sound[BEYOND_REACH] == count;
}
