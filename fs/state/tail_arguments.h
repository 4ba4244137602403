/* tail_arguments.h - reads the command line of a tail of GNU, busybox or uutils. */
#ifndef WALRUSFS_TAIL_ARGUMENTS_H
#define WALRUSFS_TAIL_ARGUMENTS_H

#include <stdbool.h>
#include <stdio.h>

/* True if the words ask for following. Each ends with a null byte, as in /proc/PID/cmdline. */
bool tail_arguments_follow(FILE *words);

enum tail_follows { TAIL_FOLLOWS_NOTHING, TAIL_FOLLOWS_FILE, TAIL_FOLLOWS_NAME };

/* The same, with what it follows. -F and --follow=name win over -f. */
enum tail_follows tail_arguments_read(FILE *words);

#endif
