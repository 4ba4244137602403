/*
 * file_batch.h - .batch (file_kind_batch).
 */
#ifndef WALRUSFS_FILE_BATCH_H
#define WALRUSFS_FILE_BATCH_H

#include <stdbool.h>

struct open_file;

/*
 * After a crash: fails the current batch, which may lack a part or may have been committed, until the next ABORT.
 * `is_told`: the writer is about to get EIO anyway.
 */
void file_batch_lose(struct open_file *file, bool is_told);

#endif
