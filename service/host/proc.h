/*
 * proc.h - reads the files of /proc/PID. A PID may also be that of a thread.
 *
 * Only proc_fopen() allocates memory, so a thread that must not wait for the lock of malloc() can call the others.
 */
#ifndef WALRUS_HOST_PROC_H
#define WALRUS_HOST_PROC_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

/* These open the file `name` for reading. They return -1 or NULL, with errno. */
int proc_open(pid_t pid, const char *name);
FILE *proc_fopen(pid_t pid, const char *name);

/* Reads the start of the file and adds a NUL. Returns false, with an empty text, if it has read nothing. */
bool proc_read(pid_t pid, const char *name, char *text, size_t size);

/* The fields of /proc/PID/stat, numbered as in proc(5). */
enum proc_field {
    PROC_STATE = 3, /* a letter */
    PROC_PARENT = 4,
    PROC_SESSION = 6,
    PROC_FLAGS = 9,
    PROC_THREADS = 20,
    PROC_START_TICKS = 22,
    PROC_LAST_CPU = 39,
    PROC_EXIT_CODE = 52,
};

#define PROC_STAT_BYTES 1024

/* Finds a field in the text of that file, without a system call. Returns `otherwise` if the text lacks the field. */
uint64_t proc_field_in(const char *stat, enum proc_field field, uint64_t otherwise);

/* Reads the file for one field. The read waits while the process is in an exec. */
uint64_t proc_field(pid_t pid, enum proc_field field, uint64_t otherwise);

#endif
