/* test_raft_full_disk.c - real libraft shortens its log on a small tmpfs that is nearly full. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft/raft_receive.h"
#include "tests/cluster/scripted_peers.h"
#include "tests/cluster/scripted_pool.h"

#define MIB ((size_t)1 << 20)
#define SEGMENT_BYTES (4 * MIB)
#define MESSAGE_ENTRIES 128U
#define MESSAGES 600U /* they take 3.5 MiB of the segment */

/* The jobs end in the order in which they began, so the next segment gets its space before the truncation does. */
static void run_jobs(void)
{
    (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
    while (pool_jobs() > 0) {
        pool_advance(0);
        (void)uv_run(&script.node.loop, UV_RUN_NOWAIT);
    }
}

static int set_up(void **state)
{
    if (script_set_up(state) != 0)
        return -1;
    if (mount("walrus-test", script.path, "tmpfs", 0, "mode=0700,size=64m") != 0) {
        print_message("skipped: needs root, for a small tmpfs\n");
        (void)rmdir(script.path);
        exit(77);
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    return umount2(script.path, MNT_DETACH) == 0 ? rmdir(script.path) : -1;
}

static void nearly_fill_a_segment(void)
{
    char entries[2 * MESSAGE_ENTRIES];
    for (size_t i = 0; i < sizeof entries; i++)
        entries[i] = i % 2 == 0 ? '-' : ' ';
    entries[sizeof entries - 1] = '\0';
    APPEND(.term = 1, .commit = 1, .entries = "123");
    for (unsigned i = 0; i < MESSAGES; i++) {
        run_jobs();
        APPEND(.term = 1, .after = raft_last_index(raft), .after_term = 1, .commit = 1, .entries = entries);
    }
    run_jobs();
    assert_int_equal(raft->last_stored, 1 + MESSAGES * MESSAGE_ENTRIES);
}

/* Returns a file without a name, which holds the rest of the space until it is closed. */
static int leave_free(size_t bytes)
{
    struct statvfs disk;
    int filler = open(script.path, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    assert_int_equal(fstatvfs(filler, &disk), 0);
    assert_int_equal(fallocate(filler, 0, 0, (off_t)(disk.f_bavail * disk.f_frsize - bytes)), 0);
    return filler;
}

static void replace_entry(raft_index index)
{
    APPEND(.term = 2, .after = index - 1, .after_term = 1, .commit = 1, .entries = "-");
    run_jobs();
}

/* The free space is enough for the next segment or for the shorter copy of this one, but not for both. */
static void a_nearly_full_node_outlasts_a_truncation(void **state)
{
    (void)state;
    script.skips_settling = true;
    script_prepare();
    script.replica.files.data_fd = open(script.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    script_set_segment_bytes(SEGMENT_BYTES);
    assert_int_equal(raft_start(raft), 0);
    nearly_fill_a_segment();
    raft_index last = raft_last_index(raft);

    int filler = leave_free(SEGMENT_BYTES + MIB + MIB / 8);
    replace_entry(last);
    if (replica_has_failed(&script.replica))
        fail_msg("the node has stopped instead of waiting for space");
    close(filler);
    replace_entry(last);
    assert_int_equal(raft_term_at(raft, last), 2);
    assert_int_equal(raft->last_stored, last);

    script_close(NULL);
    run_jobs();
    script_stop();
    close(script.replica.files.data_fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_nearly_full_node_outlasts_a_truncation, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
