/* tail_arguments.h - reads the command line of a tail of GNU, busybox or uutils. */
#ifndef WALRUSFS_TAIL_ARGUMENTS_H
#define WALRUSFS_TAIL_ARGUMENTS_H

#include <limits.h>
#include <stdio.h>
#include <sys/types.h>

enum tail_follows { TAIL_FOLLOWS_NOTHING, TAIL_FOLLOWS_FILE, TAIL_FOLLOWS_NAME };

/*
 * Each word ends with a null byte, as in /proc/PID/cmdline. -F and --follow=name win over -f. If `only_file` is
 * not NULL, the answer is TAIL_FOLLOWS_NOTHING unless that tail certainly has one file, and nothing else to watch. It
 * receives that file's path.
 */
enum tail_follows tail_arguments_read(FILE *words, char only_file[PATH_MAX]);

/* The same for the command line of a thread. */
enum tail_follows tail_arguments_of(pid_t thread_id);
enum tail_follows tail_arguments_of_only_file(pid_t thread_id, char only_file[PATH_MAX]);

#endif
