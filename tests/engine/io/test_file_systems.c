/*
 * test_file_systems.c - what some file systems do not allow: files as large as a segment, and to reserve space, punch
 * holes or find them. Here the process's limit and a filter of system calls say so.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include "io/io.h"
#include "store/check/which_log.h"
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
    int rc = deny_syscall(SYS_fallocate, EOPNOTSUPP); /* for ever: only tests like this one may follow */
    if (rc < 0)
        SKIP("no seccomp filter: %s", strerror(-rc));
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp_log_open(temp);
    for (unsigned round = 0; round < 3; round++) {
        struct walrus_topic *topic = line_topic(temp, "t");
        assert_true(fill(topic) > DISK_BYTES / ENTRY_BYTES / 2);
        assert_in_range(fill(topic), 0, 8); /* the ballast had grown for the refused block, and has shrunk again */
        for (unsigned i = 0; i < 20; i++) /* nor does what is refused take any */
            assert_int_equal(fill(topic), 0);
        walrus_topic_close(topic);
        OK(walrus_topic_delete(temp->log, "t", &failure));
        EVENTUALLY(used_bytes(temp) < DISK_BYTES / 8);
    }
    temp_log_close(temp);
}

/* tmpfs has it since Linux 6.6. */
static bool has_direct_io(const struct temp_log *temp)
{
    int fd = open(temp->dir, O_TMPFILE | O_RDWR | O_DIRECT | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0;
}

/* NFS before 4.2 accepts writes for which it has no room, so space must be taken before an append relies on it. */
static void without_fallocate_space_is_reserved_by_writing(void **state)
{
    enum { KEPT_BYTES = 8192, OLD_BYTES = 1 << 20, WANTED_BYTES = 3 << 20 };
    static uint8_t wanted[WANTED_BYTES], got[WANTED_BYTES];
    struct temp_log *temp = *state;
    struct io *io;
    struct io_file *file;
    uint64_t size;
    temp_limit_disk(temp, DISK_BYTES);
    if (deny_syscall(SYS_fallocate, EOPNOTSUPP) < 0)
        SKIP("no seccomp filter");
    if (!has_direct_io(temp))
        SKIP("tmpfs has no O_DIRECT before Linux 6.6");
    assert_int_equal(io_fd_open(temp->dir, NULL, true, false, &io), 0);
    assert_int_equal(io->ops->open(io, "file", IO_CREATE, &file), 0);
    memset(wanted, 'x', KEPT_BYTES);
    assert_int_equal(io_full_write_bytes(file, wanted, KEPT_BYTES, 0), 0);
    assert_int_equal(file->ops->truncate(file, OLD_BYTES), 0);

    assert_int_equal(file->ops->allocate(file, 4096, WANTED_BYTES - 4096), 0);
    assert_true(used_bytes(temp) >= WANTED_BYTES);
    assert_int_equal(file->ops->allocate(file, WANTED_BYTES, DISK_BYTES), -ENOSPC);
    assert_int_equal(file->ops->size(file, &size), 0);
    assert_int_equal(size, WANTED_BYTES);
    assert_int_equal(io_full_read(file, got, sizeof(got), 0), 0);
    assert_memory_equal(got, wanted, sizeof(got));
    file->ops->close(file);
    io->ops->destroy(io);
}

/* Each reserved byte is written there, so a block must not reserve for those to come. */
static void without_fallocate_a_small_append_writes_little(void **state)
{
    struct temp_log *temp = *state;
    if (deny_syscall(SYS_fallocate, EOPNOTSUPP) < 0)
        SKIP("no seccomp filter");
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    temp->options.sync.mode = WALRUS_SYNC_EACH; /* so the topics share a file */
    for (unsigned i = 0; i < 3; i++) {
        char name[] = {(char)('a' + i), '\0'};
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, name);
        uint64_t before = i > 0 ? file_size(temp, "segment-0000000000000001") : 0;
        append_keyed(topic, i == 0 ? DISK_BYTES : 1, 1);
        assert_int_equal(log_info_of(temp).reserved_bytes, 0);
        if (i > 0)
            assert_in_range(file_size(temp, "segment-0000000000000001") - before, 1, 65536);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
}

/* The filter stays, so this runs in a child. */
static void search_without_seek_data(const char *dir)
{
    static const char name[] = "segment-0000000000000001";
    struct io *io = NULL;
    struct io_file *file = NULL;
    uint64_t data = 0;
    REQUIRE(io_fd_open(dir, NULL, true, false, &io) == 0 && io->ops->open(io, name, IO_CREATE, &file) == 0);
    REQUIRE(file->ops->truncate(file, DISK_BYTES) == 0);
    if (deny_syscall(SYS_lseek, EINVAL) < 0)
        _exit(77);
    REQUIRE(file->ops->next_data(file, DISK_BYTES - 1, &data) == 0 && data == DISK_BYTES - 1);
    REQUIRE(file->ops->next_data(file, DISK_BYTES, &data) == -ENXIO);
    REQUIRE(which_log_has_packs(io, name, 1) == 0);
    _exit(0);
}

static void without_seek_data_a_search_ends_with_the_file(void **state)
{
    const struct temp_log *temp = *state;
    int status = 0;
    const pid_t child = fork();
    if (child == 0)
        search_without_seek_data(temp->dir);
    assert_int_equal(waitpid(child, &status, 0), child);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 77)
        SKIP("no seccomp filter");
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(files_grow_as_far_as_they_may),
        LOG_TEST(without_seek_data_a_search_ends_with_the_file),
        LOG_TEST(without_holes_deleting_makes_room),
        LOG_TEST(without_fallocate_space_is_reserved_by_writing),
        LOG_TEST(without_fallocate_a_small_append_writes_little),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
