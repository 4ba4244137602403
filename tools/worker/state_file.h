/*
 * state_file.h - the file that a command finds in WALRUS_STATE.
 *
 * Each run gets a new directory in TMPDIR, so the command can replace the file, and no process of an earlier run can
 * change it. The worker locks the directory, and so a later worker knows which ones a kill has left. Not thread-safe.
 */
#ifndef WALRUS_TOOLS_STATE_FILE_H
#define WALRUS_TOOLS_STATE_FILE_H

#include <walrus/walrus.h>

#include "service/base/buffer.h"

#define STATE_BYTES_MAX ((size_t)64 << 20)

/* Removes the directories of killed workers. */
void state_file_sweep(void);

/* Replaces the file of this process, and sets the variable. Returns 0 or an errno. */
int state_file_create(struct walrus_slice content);

/* Replaces `content`. Returns 0 or an errno, which is EFBIG beyond the limit. */
int state_file_read(struct buffer *content);

/* True if the disk is full, so that the command may have been unable to write the whole file. */
bool state_file_lacks_space(void);

/* Does nothing if there is no file. */
void state_file_remove(void);

#endif
