/* tail_arguments.h - reads the command line of a tail of GNU, busybox or uutils. */
#ifndef WALRUSFS_TAIL_ARGUMENTS_H
#define WALRUSFS_TAIL_ARGUMENTS_H

#include <stdbool.h>
#include <stdio.h>

/* True if the words ask for following. Each ends with a null byte, as in /proc/PID/cmdline. */
bool tail_arguments_follow(FILE *words);

#endif
