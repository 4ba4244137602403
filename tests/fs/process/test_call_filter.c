/* test_call_filter.c - what the daemon refuses itself, seen by calls that would fail in another way without. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/process/call_filter.h"
#include "in_child.h"

#define NOBODY 0x7ffffff0 /* more than there are processes */

static int exec_nothing(void)
{
    char *const arguments[] = {NULL};
    return errno_of(execve("/nonexistent/program", arguments, arguments));
}

static int open_socket(int family)
{
    int fd = socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int status = errno_of(fd);
    if (fd >= 0) {
        close(fd);
    }
    return status;
}

static void give_up_and_try(void)
{
    REQUIRE(exec_nothing() == ENOENT);
    REQUIRE(errno_of(ptrace(PTRACE_DETACH, NOBODY, NULL, NULL)) == ESRCH);
    REQUIRE(open_socket(AF_NETLINK) == 0);
    REQUIRE(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    int status = call_filter_start(false);
    if (status == ENOPKG) {
        _exit(77);
    }
    REQUIRE(status == 0);
#ifndef __SANITIZE_ADDRESS__
    REQUIRE(errno_of(ptrace(PTRACE_DETACH, NOBODY, NULL, NULL)) == EPERM);
#endif
    REQUIRE(open_socket(AF_NETLINK) == EPERM);
    REQUIRE(open_socket(AF_UNIX) == 0);
    REQUIRE(exec_nothing() == EPERM);
    REQUIRE(errno_of(mount(NULL, "/nonexistent/place", "tmpfs", 0, NULL)) == EPERM);
    REQUIRE(errno_of(umount2("/nonexistent/place", MNT_DETACH)) == EPERM);
    _exit(0);
}

static void keep_the_network_and_try(void)
{
    REQUIRE(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
    int status = call_filter_start(true);
    if (status == ENOPKG) {
        _exit(77);
    }
    REQUIRE(status == 0);
    REQUIRE(open_socket(AF_INET) == 0);
    REQUIRE(open_socket(AF_NETLINK) == EPERM);
    REQUIRE(open_socket(AF_X25) == EPERM);
    REQUIRE(open_socket(AF_ALG) == EPERM);
    REQUIRE(exec_nothing() == EPERM);
    _exit(0);
}

static void run_in_child(void (*attempt)(void))
{
    int status = 0;
    fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        attempt();
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 77) {
        print_message("built without libseccomp\n");
        skip();
    }
    assert_int_equal(status, 0);
}

static void what_is_not_needed_is_refused(void **state)
{
    (void)state;
    run_in_child(give_up_and_try);
}

static void the_network_can_be_kept(void **state)
{
    (void)state;
    run_in_child(keep_the_network_and_try);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_is_not_needed_is_refused),
                                       cmocka_unit_test(the_network_can_be_kept)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
