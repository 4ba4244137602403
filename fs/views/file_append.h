/*
 * file_append.h - a topic that is open for writing (file_kind_append).
 */
#ifndef WALRUSFS_FILE_APPEND_H
#define WALRUSFS_FILE_APPEND_H

#include <stdbool.h>
#include <stdint.h>

struct open_file;

/* True if the file, of any kind, was opened without O_APPEND by the topic's creator and has written up to `size`. */
bool file_append_ends_at(const struct open_file *file, uint64_t size);

#endif
