/*
 * file_work.h - a log on real files from nothing to its close, while something fails (an allocation, a system call, a
 * completion), and the look at it afterwards: what was acknowledged is there, what failed is not.
 */
#ifndef WALRUS_TESTS_FILE_WORK_H
#define WALRUS_TESTS_FILE_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define FILE_WORK_ENTRIES_MAX 128u

struct file_work {
    char directory[200];
    char data_dir[220];
    struct walrus_options options;
    const char *way;
    char fault[100];           /* what fails, for messages */
    bool (*was_hit)(void);     /* a call may fail only after this is true */
    bool failed_may_appear;    /* nothing could be written any more when a sync failed */
    unsigned failures;         /* calls that failed */
    struct walrus_error error; /* of the last that did */
    size_t tried;
    size_t batch_of[FILE_WORK_ENTRIES_MAX]; /* of each entry that was tried, its batch; by itself: its own number */
    bool acknowledged[FILE_WORK_ENTRIES_MAX];
};

enum { FILE_WORK_FD, FILE_WORK_NO_URING, FILE_WORK_MMAP, FILE_WORK_WAYS };

void file_work_begin(struct file_work *work);
void file_work_choose(struct file_work *work, unsigned way);
void file_work_end(struct file_work *work);

/* Removes the log that is there. */
void file_work_forget(struct file_work *work);

/* Opens, appends, reads, consumes, closes, checks; goes on after whatever fails, as far as it can. */
void file_work_run(struct file_work *work);

/* Without faults any more: opens, compares, closes. */
void file_work_compare(struct file_work *work);

#endif
