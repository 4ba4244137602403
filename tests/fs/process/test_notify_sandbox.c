/*
 * A confined notifying process can still set an mtime, and cannot read, create or start anything but a thread. The
 * probe can only look at files.
 */
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/helpers/notify_sandbox.h"

static bool is_refused(long result)
{
    return result < 0 && errno == EPERM;
}

static void *check_confined(void *is_confined)
{
    *(bool *)is_confined = is_refused(open("/", O_RDONLY));
    return NULL;
}

/* 0, or the number of the first check that failed. */
static int try_confined(const char *directory)
{
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = 1}};
    char *const arguments[] = {"missing", NULL};
    if (notify_sandbox_enter() != 0) {
        return 1;
    }
    int fd = open(directory, NOTIFY_OPEN_FLAGS);
    if (fd < 0 || utimensat(fd, ".", times, AT_SYMLINK_NOFOLLOW) != 0) {
        return 2;
    }
    if (!is_refused(openat(fd, ".", O_RDONLY)) || !is_refused(openat(fd, "new", O_WRONLY | O_CREAT, 0600)) ||
        !is_refused(mkdirat(fd, "new", 0700)) || !is_refused(chmod(directory, 0700))) {
        return 3;
    }
    pthread_t thread;
    bool is_confined = false;
    if (!is_refused(fork()) || pthread_create(&thread, NULL, check_confined, &is_confined) != 0 ||
        pthread_join(thread, NULL) != 0 || !is_confined) {
        return 5;
    }
    return is_refused(socket(AF_UNIX, SOCK_STREAM, 0)) && is_refused(recvmsg(STDIN_FILENO, &(struct msghdr){0}, 0)) &&
                   is_refused(execveat(fd, "missing", arguments, arguments + 1, 0))
               ? 0
               : 4;
}

static void test_only_times_can_be_set(void **state)
{
    (void)state;
#ifndef WALRUSFS_SECCOMP
    skip();
#endif
    char directory[] = "/tmp/walrus-notify-test.XXXXXX";
    struct stat st;
    int status = -1;
    assert_non_null(mkdtemp(directory));
    pid_t child = fork();
    if (child == 0) {
        _exit(try_confined(directory));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(stat(directory, &st), 0);
    assert_int_equal(rmdir(directory), 0);
    assert_int_equal(status, 0);
    assert_int_equal(st.st_mtime, 1);
}

static int try_probing(void)
{
    struct statx st;
    char target[64];
    if (probe_sandbox_enter() != 0 || statx(AT_FDCWD, "/", AT_STATX_DONT_SYNC, STATX_TYPE, &st) != 0) {
        return 1;
    }
    if (!is_refused(open("/", NOTIFY_OPEN_FLAGS)) || !is_refused(readlink("/proc/self/exe", target, sizeof target))) {
        return 2;
    }
    return is_refused(utimensat(AT_FDCWD, "/missing", NULL, 0)) && is_refused(ptrace(PTRACE_CONT, getpid(), 0, 0)) ? 0
                                                                                                                   : 3;
}

static void test_the_probe_can_only_look(void **state)
{
    (void)state;
#ifndef WALRUSFS_SECCOMP
    skip();
#endif
    int status = -1;
    pid_t child = fork();
    if (child == 0) {
        _exit(try_probing());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_times_can_be_set),
                                       cmocka_unit_test(test_the_probe_can_only_look)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
