/* A connection attempt ends only with its result or at its time limit. */
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "service/base/clock.h"
#include "service/net/address.h"

#define PATIENCE_MS 60000
#define LIMIT_MS 200

/* The kernel interrupts a call in the same way after a thread has closed an io_uring, but at a time that is unknown. */
static void test_a_stop_does_not_end_the_attempt(void **state)
{
    char address[ADDRESS_MAX];
    bool is_loopback;
    int listener;
    int fd;
    int status;
    (void)state;
    assert_int_equal(address_listen("127.0.0.1:0", &listener, &is_loopback, NULL), WALRUS_OK);
    address_of(listener, false, address);
    assert_int_equal(listen(listener, 0), 0);
    assert_int_equal(address_connect(address, PATIENCE_MS, &fd, NULL), WALRUS_OK); /* fills the backlog */
    assert_int_equal(poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, PATIENCE_MS), 1);

    const pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        struct walrus_error error;
        _exit(address_connect(address, LIMIT_MS, &fd, &error) == WALRUS_OK ? 0 : error.system_errno);
    }
    for (;;) {
        sleep_ms(5);
        assert_int_equal(kill(child, SIGSTOP), 0);
        assert_int_equal(waitpid(child, &status, WUNTRACED), child);
        if (!WIFSTOPPED(status))
            break;
        assert_int_equal(kill(child, SIGCONT), 0);
    }
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), ETIMEDOUT);
    close(fd);
    close(listener);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_stop_does_not_end_the_attempt)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
