/*
 * file_append.h - a topic that is open for writing (file_kind_append).
 */
#ifndef WALRUSFS_FILE_APPEND_H
#define WALRUSFS_FILE_APPEND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct open_file;

/* True if the file, of any kind, was opened without O_APPEND and has written up to `size`. */
bool file_append_ends_at(const struct open_file *file, uint64_t size);

/* True if the file, of any kind, has an unfinished line. No other thread may use the file. */
bool file_append_holds_line(const struct open_file *file);

struct lost_write {
    uint64_t lock_owner;
    pid_t thread;
    const void *data;
    size_t size;
    uint64_t offset;
    bool is_included; /* the file's state is that after the write */
    bool was_busy;    /* the dead daemon was changing the file */
};

/*
 * After a crash: this write fails, though its lines may have been appended. The lines that it continues or begins are
 * dropped. A line that another writer has left stays, unless the dead daemon may have appended it.
 */
void file_append_lose_write(struct open_file *file, const struct lost_write *write);

/* Likewise if the bytes of the write are unknown. The next write fails too, since it may continue a dropped line. */
void file_append_lose_unknown_write(struct open_file *file, uint64_t lock_owner, pid_t thread);

/* After a crash: drops the unfinished line, which a close or an fsync may have appended. */
void file_append_lose_line(struct open_file *file);

/*
 * After a crash: this close fails. Its line is dropped, or the last close would append it after later lines. A writer
 * that `is_gone` has not heard of the failure, so its line stays.
 */
void file_append_fail_close(struct open_file *file, uint64_t lock_owner, bool is_gone);

#endif
