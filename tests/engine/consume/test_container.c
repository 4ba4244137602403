/* test_container.c - LXC and systemd-nspawn give a container a new boot id at each start, without any power cut. */
#include "scheduling.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>

#include "io/cache_id.h"

#define BOOT_ID "/proc/sys/kernel/random/boot_id"
#define READS 100U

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
}

static void a_kill_and_a_restart_of_the_container_skip_no_entry(void **state)
{
    struct temp_log *temp = *state;
    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL) != 0)
        SKIP("needs root for a mount namespace");
    int fd = open("/dev/shm", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_int_not_equal(cache_id_of(fd), 0);

    start_container(temp, 1);
    in_child(temp, read_fast, NULL);
    assert_int_equal(umount(BOOT_ID), 0);
    start_container(temp, 2);
    struct jobs jobs = open_jobs(temp, 0);
    assert_int_equal(state_of(jobs.topic).sequence, READS);
    close_jobs(temp, jobs);

    /* A container may also keep its id through a power cut. */
    assert_int_equal(cache_id_of(fd), 0);
    assert_int_equal(umount(BOOT_ID), 0);
    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_kill_and_a_restart_of_the_container_skip_no_entry)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
