/*
 * test_file_systems.c - what some file systems do not allow: files as large as a segment, and to reserve space or punch
 * holes. Here the process's limit and a filter of system calls say so.
 */
#include <signal.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include "support/deny_syscall.h"
#include "temp_log.h"

#define DISK_BYTES (UINT64_C(4) << 20)
#define ENTRY_BYTES 20000u

/* Where no file may have more than 3 MiB, those of a log have less, though it would make them larger. */
static void files_grow_as_far_as_they_may(void **state)
{
    struct temp_log *temp = *state;
    struct rlimit before, limit;
    struct walrus_topic *topic;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    limit = (struct rlimit){.rlim_cur = 3 << 20, .rlim_max = before.rlim_max};
    signal(SIGXFSZ, SIG_IGN);
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    topic = line_topic(temp, "t");
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    append_keyed(topic, ENTRY_BYTES, 500);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_keyed(topic, 0, 500);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static size_t fill(struct walrus_topic *topic)
{
    static const uint8_t data[ENTRY_BYTES];
    size_t count = 0;
    while (walrus_append(topic, data, sizeof(data), 0, NULL, &failure) == WALRUS_OK)
        count++;
    assert_int_equal(failure.code, WALRUS_E_NO_SPACE);
    return count;
}

/* Unlike a sum over the directory, this includes a file that is unlinked and still open. */
static uint64_t used_bytes(const struct temp_log *temp)
{
    struct statvfs space;
    assert_int_equal(statvfs(temp->dir, &space), 0);
    return (uint64_t)(space.f_blocks - space.f_bfree) * space.f_frsize;
}

/* NFS before 4.2, FAT: only a whole file gives its space back. */
static void without_holes_deleting_makes_room(void **state)
{
    struct temp_log *temp = *state;
    temp_limit_disk(temp, DISK_BYTES);
    int rc = deny_syscall(SYS_fallocate, EOPNOTSUPP); /* for ever: this test is the last */
    if (rc < 0) {
        print_message("no seccomp filter: %s\n", strerror(-rc));
        skip();
    }
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    for (unsigned round = 0; round < 3; round++) {
        struct walrus_topic *topic = line_topic(temp, "t");
        assert_true(fill(topic) > DISK_BYTES / ENTRY_BYTES / 2);
        for (unsigned i = 0; i < 20; i++) /* nor does what is refused take any */
            assert_int_equal(fill(topic), 0);
        walrus_topic_close(topic);
        OK(walrus_topic_delete(temp->log, "t", &failure));
        EVENTUALLY(used_bytes(temp) < DISK_BYTES / 8);
    }
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(files_grow_as_far_as_they_may),
        LOG_TEST(without_holes_deleting_makes_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
