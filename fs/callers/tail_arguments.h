/* tail_arguments.h - reads the command line of a tail of GNU, busybox or uutils. */
#ifndef WALRUSFS_TAIL_ARGUMENTS_H
#define WALRUSFS_TAIL_ARGUMENTS_H

#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

enum tail_follows { TAIL_FOLLOWS_NOTHING, TAIL_FOLLOWS_FILE, TAIL_FOLLOWS_NAME };

/*
 * Each word ends with a null byte, as in /proc/PID/cmdline. -F and --follow=name win over -f. With `needs_only_file`,
 * the answer is TAIL_FOLLOWS_NOTHING unless that tail certainly has one file, and nothing else to watch.
 */
enum tail_follows tail_arguments_read(FILE *words, bool needs_only_file);

/* The same for the command line of a thread. */
enum tail_follows tail_arguments_of(pid_t thread_id);
enum tail_follows tail_arguments_of_only_file(pid_t thread_id);

#endif
