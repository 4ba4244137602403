/* child.h - a command of the user's with a pipe to or from it: batch -- COMMAND. Not thread-safe. */
#ifndef WALRUS_TOOLS_CHILD_H
#define WALRUS_TOOLS_CHILD_H

#include <stdbool.h>
#include <sys/types.h>

/*
 * Starts argv[0], found as the shell would find it, with one end of a pipe in place of its descriptor `child_fd`; the
 * other end is *ours, for the caller to close. Signals are as usual there. Returns 0 or an errno.
 */
int child_start(char *const argv[], int child_fd, pid_t *child, int *ours);

/* Waits for its end; a signal that asks us to stop is passed on. The status as of waitpid(). */
int child_wait(pid_t child);

bool child_succeeded(int wait_status);

/* "exited with code 1", "was killed by signal 9". */
#define CHILD_END_MAX 40
const char *child_end_text(int wait_status, char text[CHILD_END_MAX]);

#endif
