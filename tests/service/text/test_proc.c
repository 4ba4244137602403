/* test_proc.c - the fields of /proc/PID/stat are found whatever the name of the process is. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/host/proc.h"

static void test_own_process(void **state)
{
    char name[4];
    (void)state;
    assert_int_equal(prctl(PR_SET_NAME, "a) Z 1 (b"), 0);
    assert_int_equal(proc_field(getpid(), PROC_STATE, 0), 'R');
    assert_int_equal(proc_field(getpid(), PROC_PARENT, 0), getppid());
    assert_int_equal(proc_field(getpid(), PROC_SESSION, 0), getsid(0));
    assert_true(proc_read(getpid(), "comm", name, sizeof name));
    assert_string_equal(name, "a) ");
}

static void test_what_is_missing(void **state)
{
    const pid_t nobody = 1 << 23; /* above PID_MAX_LIMIT */
    char text[8] = "old";
    (void)state;
    assert_int_equal(proc_field_in("7 (x) S 1\n", PROC_SESSION, 99), 99);
    assert_int_equal(proc_field(nobody, PROC_PARENT, 99), 99);
    assert_false(proc_read(nobody, "comm", text, sizeof text));
    assert_string_equal(text, "");
    assert_null(proc_fopen(nobody, "status"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_own_process), cmocka_unit_test(test_what_is_missing)};
    return cmocka_run_group_tests_name("proc", tests, NULL, NULL);
}
