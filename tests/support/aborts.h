/* aborts.h - tests that an invariant stops the process. */
#ifndef WALRUS_TESTS_ABORTS_H
#define WALRUS_TESTS_ABORTS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* Runs `act` in a child, which must log `expected` and abort. Returns its messages, valid until the next call. */
static inline const char *assert_aborts(void (*act)(void), const char *expected)
{
    static char messages[16384];
    size_t length = 0;
    int ends[2];
    int status = 0;
    assert_int_equal(pipe(ends), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        (void)prctl(PR_SET_DUMPABLE, 0);
        (void)signal(SIGABRT, SIG_DFL);
        (void)dup2(ends[1], STDERR_FILENO);
        act();
        _exit(0);
    }
    close(ends[1]);
    for (ssize_t count; (count = read(ends[0], messages + length, sizeof messages - 1 - length)) > 0;)
        length += (size_t)count;
    messages[length] = '\0';
    close(ends[0]);
    assert_int_equal(waitpid(child, &status, 0), child);
    if (!WIFSIGNALED(status) || WTERMSIG(status) != SIGABRT || strstr(messages, expected) == NULL)
        fail_msg("expected an abort with \"%s\"; got status %#x and: %s", expected, (unsigned)status, messages);
    return messages;
}

#endif
