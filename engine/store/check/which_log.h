/* which_log.h - which log a directory's files are of, for a check or a repair that the catalogue does not tell. */
#ifndef WALRUS_STORE_WHICH_LOG_H
#define WALRUS_STORE_WHICH_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "format/block_header.h"
#include "format/file_header.h"
#include "io/io.h"

#define WHICH_LOG_FILES_MAX 256u /* so many are asked */

/* What the file's header says, whatever kind it is of; *known: whether it has one. Or a negated errno. */
int which_log_header(struct io *io, const char *name, struct file_header *header, bool *known);

/*
 * Finds the next page from *at to `end` that begins a block or ends a pack, by a header that names that place, and
 * moves *at past that page. Holes are not read. Returns 1, 0 if there is none, or a negated errno.
 */
int which_log_next_block(struct io_file *file, uint64_t *at, uint64_t end, struct block_header *header);

/* Whether a segment file has packs, judged by its first block of this log: 1, 0 or a negated errno. */
int which_log_has_packs(struct io *io, const char *name, uint64_t log_id);

/* The id that most have; 0: there is none. */
uint64_t which_log_of_most(const uint64_t *ids, size_t count);

/* What the headers of most segment files say, and that of the cursors; 0: none says anything. */
uint64_t which_log_by_files(struct io *io);

#endif
