/* What is remembered of who used a topic. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/state/topic_uses.h"

static void test_uses(void **state)
{
    (void)state;
    const pid_t running = getpid();
    struct topic_uses uses;
    topic_uses_init(&uses);
    assert_false(topic_uses_has(&uses, 7, 100, running, TOPIC_READ));
    topic_uses_add(&uses, 7, 100, running, TOPIC_READ);
    assert_true(topic_uses_has(&uses, 7, 100, running, TOPIC_READ));
    assert_false(topic_uses_has(&uses, 7, 200, running, TOPIC_READ)); /* a new topic with the id, after a restore */
    assert_false(topic_uses_has(&uses, 7, 100, running, TOPIC_MADE));
    assert_false(topic_uses_has(&uses, 8, 100, running, TOPIC_READ));
    for (uint64_t topic = 100; topic < 60000; topic++) {
        topic_uses_add(&uses, topic, 100, running, TOPIC_READ);
    }
    assert_true(topic_uses_has(&uses, 7, 100, running, TOPIC_READ));
    /* However many there are, memory is bounded: the oldest go. */
    for (uint64_t topic = 100000; topic < 160000; topic++) {
        topic_uses_add(&uses, topic, 100, running, TOPIC_READ);
    }
    assert_false(topic_uses_has(&uses, 7, 100, running, TOPIC_READ));
    assert_true(topic_uses_has(&uses, 159999, 100, running, TOPIC_READ));
    topic_uses_fini(&uses);
}

static pid_t start_waiting(void)
{
    pid_t child = fork();
    if (child == 0) {
        pause();
        _exit(0);
    }
    assert_true(child > 0);
    return child;
}

static void end(pid_t child)
{
    kill(child, SIGKILL);
    assert_int_equal(waitpid(child, NULL, 0), child);
}

/* A consumer that opens its topic again and again does not make the mount forget what an editor made. */
static void test_repeated_use(void **state)
{
    (void)state;
    struct topic_uses uses;
    topic_uses_init(&uses);
    topic_uses_add(&uses, 7, 100, getpid(), TOPIC_MADE);
    for (unsigned i = 0; i < 100000; i++) {
        topic_uses_add(&uses, 8, 100, getpid(), TOPIC_READ);
    }
    assert_true(topic_uses_has(&uses, 7, 100, getpid(), TOPIC_MADE));
    assert_int_equal(topic_uses_count(&uses), 2);
    topic_uses_fini(&uses);
}

/* Nor does a loop of `cat`, each another process. */
static void test_ended_processes(void **state)
{
    (void)state;
    enum { ABOVE_ALL_NUMBERS = 1 << 23 }; /* PID_MAX_LIMIT is 1 << 22 */
    struct topic_uses uses;
    topic_uses_init(&uses);
    topic_uses_add(&uses, 7, 100, getpid(), TOPIC_MADE);
    pid_t child = start_waiting();
    topic_uses_add(&uses, 7, 100, child, TOPIC_READ);
    for (pid_t i = 0; i < 100000; i++) {
        topic_uses_add(&uses, 8, 100, ABOVE_ALL_NUMBERS + i, TOPIC_READ);
        if (i % 10000 == 0) {
            topic_uses_forget_ended(&uses);
        }
    }
    assert_true(topic_uses_has(&uses, 7, 100, child, TOPIC_READ));
    end(child);
    topic_uses_forget_ended(&uses);
    assert_true(topic_uses_has(&uses, 7, 100, getpid(), TOPIC_MADE));
    assert_int_equal(topic_uses_count(&uses), 1);
    topic_uses_forget_topic(&uses, 7, getpid());
    assert_int_equal(topic_uses_count(&uses), 0);
    topic_uses_fini(&uses);
}

/* What a process did that had the number before is not the caller's. The next numbers are known, near enough. */
static void test_reused_number(void **state)
{
    (void)state;
    enum { NEXT = 1000 };
    struct topic_uses uses;
    pid_t before;
    pid_t child;
    topic_uses_init(&uses);
    do {
        before = start_waiting();
        end(before);
        for (pid_t number = before + 1; number <= before + NEXT; number++) {
            topic_uses_add(&uses, 7, 100, number, TOPIC_READ);
        }
        usleep(50000); /* the kernel tells when a process began to the hundredth of a second */
        child = start_waiting();
        if (child <= before || child > before + NEXT) {
            end(child);
        }
    } while (child <= before || child > before + NEXT);
    assert_false(topic_uses_has(&uses, 7, 100, child, TOPIC_READ));
    topic_uses_add(&uses, 7, 100, child, TOPIC_READ);
    assert_true(topic_uses_has(&uses, 7, 100, child, TOPIC_READ));
    end(child);
    assert_false(topic_uses_has(&uses, 7, 100, child, TOPIC_READ));
    topic_uses_fini(&uses);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_uses), cmocka_unit_test(test_repeated_use),
                                       cmocka_unit_test(test_ended_processes), cmocka_unit_test(test_reused_number)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
