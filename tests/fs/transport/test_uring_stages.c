/* The queues of FUSE-over-io_uring go through their stages with real rings. /dev/null stands for the device. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/transport/uring_entry.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
enum uring_stage __real_uring_group_next_stage(struct uring_group *group, enum uring_stage stage, int status);
enum uring_stage __wrap_uring_group_next_stage(struct uring_group *group, enum uring_stage stage, int status);

/* Every registration succeeds. The queue's thread then gets no CPU while the mount is served. */
enum uring_stage __wrap_uring_group_next_stage(struct uring_group *group, enum uring_stage stage, int status)
{
    (void)__real_uring_group_next_stage(group, stage, stage == URING_REGISTER ? 0 : status);
    pthread_mutex_lock(&group->mutex);
    while ((stage = atomic_load(&group->stage)) == URING_SERVE)
        pthread_cond_wait(&group->changed, &group->mutex);
    pthread_mutex_unlock(&group->mutex);
    return stage;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void a_queue_that_has_never_served_reports_the_drain(void **state)
{
    struct uring_group *group = *state;
    int device_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    assert_true(device_fd >= 0);
    assert_int_equal(uring_group_serve(group, "/", device_fd, 4096), 0);
    uring_group_drain(group);
    assert_int_equal(group->reported_count, group->queue_count);
    uring_group_stop(group);
    close(device_fd);
}

int main(void)
{
    static const struct request_host host;
    static struct uring_group group;
    int status = uring_group_start(&group, &host);
    if (status != 0) {
        printf("skipped: no FUSE-over-io_uring here: %s\n", strerror(status));
        return 77;
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_prestate(a_queue_that_has_never_served_reports_the_drain, &group),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
