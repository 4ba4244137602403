/*
 * file_append.h - a topic that is open for writing (file_kind_append).
 */
#ifndef WALRUSFS_FILE_APPEND_H
#define WALRUSFS_FILE_APPEND_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/line/line.h"

struct fs;
struct open_file;
struct request;

/* True if the file, of any kind, was opened without O_APPEND and has written up to `size`. */
bool file_append_ends_at(const struct open_file *file, uint64_t size);

/* True if the file, of any kind, has an unfinished line. It needs no lock. */
bool file_append_holds_line(const struct open_file *file);

/* The process that has written that line and closed the file, or 0. It needs no lock. */
pid_t file_append_closed_writer(const struct open_file *file);

/* For a file that holds a line and has no other user: when its writer closed it. 0 if it has not, or nobody knows. */
uint64_t file_append_closed_ns(const struct open_file *file);

/* Gives the ledger's new generation what the file's block has no room for. No other thread may use the file. */
void file_append_keep_line(struct open_file *file);

/* True if a close by this process concerns a line of the file, which is of any kind. It needs no lock. */
bool file_append_awaits_close(const struct open_file *file, uint64_t lock_owner);

/* For a RELEASE of any file, while a revival can still find it: ends its last line. False: it would have to wait. */
[[nodiscard]] bool file_append_release(struct request *request, bool may_wait);

/* For a revival: one of the LINE_CRASHED events. No other thread may use the file. */
void file_append_note_crash(struct fs *fs, struct open_file *file, const struct line_event *event);

/* The write at `offset` has failed, so the kernel's position is there again. */
void file_append_rewind(struct open_file *file, uint64_t offset);

#endif
