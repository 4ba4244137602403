/*
 * signals.h - sends a signal to one process or one process group, and catches the signals that end a program.
 *
 * kill() takes an id of 0 or less for a whole group, or for every process. But 0 and -1 are also what an unknown
 * process and a failed fork() look like, so the programs send signals only through these calls. They return as kill()
 * does, and may be called in a signal handler.
 */
#ifndef WALRUS_SERVICE_SIGNALS_H
#define WALRUS_SERVICE_SIGNALS_H

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <sys/types.h>

static inline int signal_process(pid_t pid, int signal_number)
{
    if (pid > 0)
        return kill(pid, signal_number);
    errno = ESRCH;
    return -1;
}

/* The group of process 1 cannot be named, because -1 stands for every process. */
static inline int signal_group(pid_t leader, int signal_number)
{
    if (leader > 1)
        return kill(-leader, signal_number);
    errno = ESRCH;
    return -1;
}

/* As sigaction(), but a signal that the program's caller has ignored stays so, which is how nohup protects it. */
static inline void signal_set_unless_ignored(int signal_number, const struct sigaction *action)
{
    struct sigaction before;

    if (sigaction(signal_number, NULL, &before) == 0 && before.sa_handler != SIG_IGN)
        (void)sigaction(signal_number, action, NULL);
}

#endif
