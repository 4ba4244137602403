/* test_container.c - LXC and systemd-nspawn give a container a new boot id at each start, without any power cut. */
#include "scheduling.h"

#include <sched.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/statvfs.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "io/cache_id.h"
#include "store/consume/checkpoint.h"
#include "store/files/position_file.h"

#define BOOT_ID "/proc/sys/kernel/random/boot_id"
#define READS 100U
#define AT_CACHE_TAG 4U /* these two are offsets in a position record */
#define AT_CACHE_ID 8U

/* Only this process and its children see the new id. */
static void start_container(const struct temp_log *temp, unsigned number)
{
    char path[300];
    (void)snprintf(path, sizeof(path), "%s/boot-id-%u", temp->dir, number);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fprintf(file, "%08u-0000-4000-8000-000000000000\n", number) > 0);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(mount(path, BOOT_ID, "none", MS_BIND, NULL), 0);
}

static void read_fast(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_entries entries = {0};
    struct jobs jobs = open_jobs(temp, 4 * (size_t)READS);
    OK(walrus_topic_sync(jobs.topic, &failure));
    pthread_mutex_lock(&jobs.cursor->shared->lock);
    jobs.cursor->shared->reservation.pace = (struct pace){.tick_ns = UINT64_MAX}; /* all reads count as recent */
    pthread_mutex_unlock(&jobs.cursor->shared->lock);
    for (unsigned i = 0; i < READS; i++)
        OK(walrus_cursor_read(jobs.cursor, &one, WALRUS_RESERVE, &entries, &failure));
    pthread_mutex_lock(&jobs.cursor->shared->lock);
    checkpoint_await_locked(jobs.cursor->shared); /* so that a reservation has entries left */
    pthread_mutex_unlock(&jobs.cursor->shared->lock);
}

static bool enter_mount_namespace(void)
{
    return unshare(CLONE_NEWNS) == 0 && mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) == 0;
}

static uint64_t cursor_after_open(struct temp_log *temp)
{
    struct jobs jobs = open_jobs(temp, 0);
    const uint64_t sequence = state_of(jobs.topic).sequence;
    close_jobs(temp, jobs);
    return sequence;
}

static void a_kill_and_a_restart_of_the_container_skip_no_entry(void **state)
{
    struct temp_log *temp = *state;
    if (!enter_mount_namespace())
        SKIP("needs root for a mount namespace");
    int fd = memfd_create("on-tmpfs", MFD_CLOEXEC);
    assert_int_not_equal(cache_id_of(fd), 0);

    start_container(temp, 1);
    in_child(temp, read_fast, NULL);
    assert_int_equal(umount(BOOT_ID), 0);
    start_container(temp, 2);
    assert_int_equal(cursor_after_open(temp), READS);

    /* A container may also keep its id through a power cut. */
    assert_int_equal(cache_id_of(fd), 0);
    assert_int_equal(umount(BOOT_ID), 0);
    close(fd);
}

static void a_kill_in_the_container_and_an_open_on_the_host_skip_no_entry(void **state)
{
    struct temp_log *temp = *state;
    if (!enter_mount_namespace())
        SKIP("needs root for a mount namespace");
    start_container(temp, 1);
    in_child(temp, read_fast, NULL);
    assert_int_equal(umount(BOOT_ID), 0);
    assert_int_equal(cursor_after_open(temp), READS);
}

static bool kernel_has_boot_tag(void)
{
    struct statvfs system;
    int fd = memfd_create("on-tmpfs", MFD_CLOEXEC);
    assert_int_equal(fstatvfs(fd, &system), 0);
    close(fd);
    return system.f_fsid != 0;
}

/* Flips a bit at `offset` in the position record of the only cursor. */
static void change_record(const struct temp_log *temp, size_t offset)
{
    char path[300];
    uint8_t bytes[POSITION_RECORD_BYTES];
    uint8_t difference[POSITION_RECORD_BYTES] = {0};
    const uint8_t zeros[POSITION_RECORD_BYTES] = {0};
    (void)snprintf(path, sizeof(path), "%s/" POSITION_FILE_NAME, temp->data_dir);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(read(fd, bytes, sizeof(bytes)), sizeof(bytes));
    difference[offset] = 1;
    /* A CRC is linear, so this needs neither the log's id nor the slot's number. */
    store_le32(difference, crc32c(0, difference, sizeof(difference)) ^ crc32c(0, zeros, sizeof(zeros)));
    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] ^= difference[i];
    assert_int_equal(pwrite(fd, bytes, sizeof(bytes), 0), sizeof(bytes));
    close(fd);
}

static uint64_t cursor_in_container(struct temp_log *temp)
{
    start_container(temp, 1);
    const uint64_t sequence = cursor_after_open(temp);
    assert_int_equal(umount(BOOT_ID), 0);
    return sequence;
}

static void require_reserving(const struct temp_log *temp)
{
    if (!enter_mount_namespace())
        SKIP("needs root for a mount namespace");
    if (!kernel_has_boot_tag())
        SKIP("needs Linux 5.13");
    int fd = open(temp->dir, O_RDONLY | O_CLOEXEC);
    const bool has_id = cache_id_of(fd) != 0;
    close(fd);
    if (!has_id)
        SKIP("needs a file system with a cache id");
}

static void a_kill_on_the_host_and_an_open_in_the_container_skip_no_entry(void **state)
{
    require_reserving(*state);
    in_child(*state, read_fast, NULL);
    assert_int_equal(cursor_in_container(*state), READS);
}

/* The position may be older than the last read, so it would repeat entries. */
static void the_container_ignores_a_position_from_another_boot(void **state)
{
    require_reserving(*state);
    in_child(*state, read_fast, NULL);
    change_record(*state, AT_CACHE_TAG);
    assert_true(cursor_in_container(*state) > READS);
}

static void the_host_goes_only_by_the_cache_id(void **state)
{
    require_reserving(*state);
    in_child(*state, read_fast, NULL);
    change_record(*state, AT_CACHE_TAG); /* version 0.2.4 stores no tag */
    assert_int_equal(cursor_after_open(*state), READS);
}

static void the_host_ignores_a_position_with_another_cache_id(void **state)
{
    require_reserving(*state);
    in_child(*state, read_fast, NULL);
    change_record(*state, AT_CACHE_ID);
    assert_true(cursor_after_open(*state) > READS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_kill_and_a_restart_of_the_container_skip_no_entry),
        LOG_TEST(a_kill_in_the_container_and_an_open_on_the_host_skip_no_entry),
        LOG_TEST(a_kill_on_the_host_and_an_open_in_the_container_skip_no_entry),
        LOG_TEST(the_container_ignores_a_position_from_another_boot),
        LOG_TEST(the_host_goes_only_by_the_cache_id),
        LOG_TEST(the_host_ignores_a_position_with_another_cache_id),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
