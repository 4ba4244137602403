/* witnesses.c - a start trusts the witness only if it is whole, and the very file that the last run has written. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "network/cluster/replica/witness.h"
#include "tests/cluster/watch/watch.h"

#define FILE_BYTES_MAX 256

static const struct raft_position position = {1, 2, 3, 4, 5, 6, 7, .landmarks = {{8, 9}, {10, 11}}};

static void run_node(bool is_current)
{
    struct witness witness = {.fd = -1, .is_current = is_current};
    struct walrus_error error;
    assert_int_equal(witness_create(&witness, &rig.replica.files, &error), WALRUS_OK);
    witness_note(&witness, position);
    witness_close(&witness);
}

static enum witness_state read_state(void)
{
    struct raft_position stored;
    return witness_read(&rig.replica.files, &stored);
}

static int open_file(const char *name, int flags)
{
    int fd = openat(rig.replica.files.shard_fd, name, O_RDWR | O_CLOEXEC | flags, 0600);
    assert_true(fd >= 0);
    return fd;
}

static void test_a_witness_keeps_the_position_and_is_final_only_after_a_run(void **state)
{
    struct raft_position expected = position;
    struct raft_position stored;
    (void)state;
    for (; expected.is_final <= 1; expected.is_final++) {
        run_node(expected.is_final);
        assert_int_equal(witness_read(&rig.replica.files, &stored), WITNESS_SOUND);
        assert_memory_equal(&stored, &expected, sizeof stored);
    }
}

static void test_any_changed_byte_loses_the_witness(void **state)
{
    uint8_t byte = 0;
    (void)state;
    run_node(true);
    int fd = open_file("witness", 0);
    for (off_t at = 0; pread(fd, &byte, 1, at) == 1; at++) {
        assert_int_equal(pwrite(fd, &(uint8_t){byte ^ 1}, 1, at), 1);
        assert_int_equal(read_state(), WITNESS_LOST);
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    close(fd);
    assert_int_equal(read_state(), WITNESS_SOUND);
}

/* As `cp -a` does, it gives the file an old time. */
static void copy_witness_to(const char *name)
{
    const struct timespec times[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    uint8_t bytes[FILE_BYTES_MAX];
    int fd = open_file("witness", 0);
    const ssize_t size = read(fd, bytes, sizeof bytes);
    close(fd);
    fd = open_file(name, O_CREAT | O_TRUNC);
    assert_int_equal(write(fd, bytes, (size_t)size), size);
    assert_int_equal(futimens(fd, times), 0);
    close(fd);
}

static void test_a_copy_of_the_witness_shows(void **state)
{
    const int folder_fd = rig.replica.files.shard_fd;
    (void)state;
    run_node(true);
    copy_witness_to("witness");
    assert_int_equal(read_state(), WITNESS_COPIED);

    /* This copy even has the reserved space, if the file system offers that. */
    run_node(true);
    copy_witness_to("link");
    int fd = open_file("link", 0);
    (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 1 << 18);
    close(fd);
    assert_int_equal(renameat(folder_fd, "link", folder_fd, "witness"), 0);
    assert_int_equal(read_state(), WITNESS_COPIED);
}

static void test_a_hard_link_to_the_witness_does_not_outlast_the_next_start(void **state)
{
    const int folder_fd = rig.replica.files.shard_fd;
    (void)state;
    run_node(true);
    assert_int_equal(linkat(folder_fd, "witness", folder_fd, "link", 0), 0);
    run_node(true);
    assert_int_equal(read_state(), WITNESS_SOUND);
    assert_int_equal(renameat(folder_fd, "link", folder_fd, "witness"), 0);
    assert_int_equal(read_state(), WITNESS_LOST);
}

int run_witnesses(void)
{
    const struct CMUnitTest tests[] = {
        WATCH_TEST(test_a_witness_keeps_the_position_and_is_final_only_after_a_run),
        WATCH_TEST(test_any_changed_byte_loses_the_witness),
        WATCH_TEST(test_a_copy_of_the_witness_shows),
        WATCH_TEST(test_a_hard_link_to_the_witness_does_not_outlast_the_next_start),
    };
    return cmocka_run_group_tests_name("witnesses", tests, NULL, NULL);
}
