/*
 * signals.h - sends a signal to one process, or to one process group.
 *
 * kill() takes an id of 0 or less for a whole group, or for every process. But 0 and -1 are also what an unknown
 * process and a failed fork() look like, so the programs send signals only through these calls. Both return as kill()
 * does, and may be called in a signal handler.
 */
#ifndef WALRUS_SERVICE_SIGNALS_H
#define WALRUS_SERVICE_SIGNALS_H

#include <errno.h>
#include <signal.h>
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

#endif
