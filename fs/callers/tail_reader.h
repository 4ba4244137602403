/*
 * tail_reader.h - makes `tail -f` work on control files, which have no size and often no end.
 *
 * Every tail first reads to the end of the file, and prints only the last lines of that. Then they differ:
 *
 *   GNU      reads as much as the size has grown, and takes a size below its position for a truncation
 *   busybox  reads to the end once a second
 *   uutils   reads to the end after an inotify event on the file's directory
 *
 * So the daemon knows a tail that follows by its command line, and treats it unlike other readers of the same file:
 *
 *  - Its reads never wait. They find the end of the file instead.
 *  - Its first read of a consuming file finds the end and takes nothing, so that it prints every entry that it takes.
 *  - It is told its position as the size, and more if something may be there.
 *  - If it waits for events, tail_events.h raises them. That holds for a topic too.
 */
#ifndef WALRUSFS_TAIL_READER_H
#define WALRUSFS_TAIL_READER_H

#include <stdbool.h>
#include <sys/stat.h>

struct node;
struct open_file;
struct request;

/* Finds out whether the caller is a tail that follows this file. It reads /proc. */
void tail_reader_check(struct request *request, struct open_file *file);

/* Call it for each open(2). It checks a caller that may be a tail which has opened this name before. */
void tail_reader_open(struct request *request, const struct node *node, struct open_file *file, unsigned caller_kinds);

/*
 * Call it for each read(2). It checks the first reader of a control file, and one that has just called stat(2).
 * True: answer with the end of the file.
 */
bool tail_reader_note_read(struct request *request, struct open_file *file);

/* Sets the size for a tail's fstat(2) of a control file, and leaves it for others. False: it would have to wait. */
bool tail_reader_tell_size(struct request *request, const struct node *node, struct stat *st, bool may_wait);

#endif
