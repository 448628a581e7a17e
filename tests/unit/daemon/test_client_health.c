/* SPDX-License-Identifier: MIT */
/* A client's `health:` names what its mount's stuck requests wait for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/build.h"
#include "client/client_state.h"

const char build_text[] = "test";

static struct mount_stuck stuck;

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's name */
struct mount_stuck __wrap_mount_stuck(struct mount *mount, uint64_t now_us);

struct mount_stuck __wrap_mount_stuck(struct mount *mount, uint64_t now_us)
{
    (void)mount, (void)now_us;
    return stuck;
}
/* NOLINTEND(bugprone-reserved-identifier) */

static void expect(struct mount_stuck found, const char *line)
{
    static const struct node_options options = {.data_dir = "/d"};
    static struct client client = {.options = &options, .uplink.state = UPLINK_CONFIRMED};
    struct health health;
    client.mount = (struct mount *)&stuck; /* only passed on */
    stuck = found;
    client_health(&client, &health);
    assert_string_equal(health.line, line);
    assert_string_equal(health_name(health.condition),
                        found.requests ? "requests_stuck" : "invalidation_stuck");
}

static void a_cause_is_named_instead_of_the_disk(void **state)
{
    (void)state;
    expect((struct mount_stuck){.requests = 1, .cause = "They wait for the kernel"},
           "requests stuck. They wait for the kernel");
    expect(
        (struct mount_stuck){.requests = 1, .operation = "read", .step = "query", .cause = "Why"},
        "requests stuck. Why. The oldest (read) is at the step \"query\"");
}

static void the_disk_is_named_with_its_directory(void **state)
{
    (void)state;
    expect((struct mount_stuck){.requests = 1},
           "requests stuck. Check the disk of /d; if it responds, restart this client");
}

static void an_invalidation_does_not_blame_the_disk(void **state)
{
    (void)state;
    expect((struct mount_stuck){.notifier_ms = 1},
           "cache invalidation stuck. Look for processes in state D on this mount; if it lasts, "
           "restart this client");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cause_is_named_instead_of_the_disk),
        cmocka_unit_test(the_disk_is_named_with_its_directory),
        cmocka_unit_test(an_invalidation_does_not_blame_the_disk),
    };
    return cmocka_run_group_tests_name("client health", tests, NULL, NULL);
}
