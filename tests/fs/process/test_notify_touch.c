/* A touch that waits holds up no other, is repeated if it was asked for again, and has its refusal reported. */
#include <errno.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "fs/helpers/notify_sandbox.h"
#include "fs/helpers/notify_touch.h"

static sem_t has_begun;
static sem_t may_end;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's name */
__typeof__(utimensat) __wrap_utimensat;

int __wrap_utimensat(int parent, const char *name, const struct timespec times[2], int flags)
{
    (void)parent;
    (void)times;
    (void)flags;
    sem_post(&has_begun);
    if (strcmp(name, "busy") != 0) {
        return 0;
    }
    sem_wait(&may_end);
    errno = EPERM;
    return -1;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int touch(const char *name)
{
    return notify_touch(open(".", NOTIFY_OPEN_FLAGS), name);
}

static void test_a_touch_that_waits(void **state)
{
    (void)state;
    sem_init(&has_begun, 0, 0);
    sem_init(&may_end, 0, 0);
    assert_int_equal(touch("busy"), EINPROGRESS);
    sem_wait(&has_begun);
    assert_int_equal(touch("busy"), EINPROGRESS);
    assert_int_not_equal(touch("idle"), EPERM);
    sem_wait(&has_begun);
    assert_int_equal(sem_trywait(&has_begun), -1);

    sem_post(&may_end);
    sem_wait(&has_begun);
    assert_int_equal(touch("busy"), EPERM);
    assert_int_equal(touch("busy"), EINPROGRESS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_touch_that_waits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
