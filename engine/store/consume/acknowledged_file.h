/*
 * acknowledged_file.h - what was acknowledged out of turn, over a restart in good order.
 *
 * A cursor is durable at the first entry that is not done with, and one unfinished job would have all that were done
 * behind it done again. So a log that is closed writes down what lies between; the next open takes it, and the file is
 * gone before anything can change what it says. After a crash there is none: then entries come again.
 */
#ifndef WALRUS_STORE_ACKNOWLEDGED_FILE_H
#define WALRUS_STORE_ACKNOWLEDGED_FILE_H

#include "store/log/log.h"

#define ACKNOWLEDGED_NAME "acknowledged"

struct recovery;

/* For the end of a log, when no handle is open and the cursors are durable. Whatever fails, entries come again. */
void acknowledged_file_write(struct walrus_log *log);

/* Step 4 of recovery, when all topics have their cursors. */
enum walrus_code acknowledged_file_take(struct recovery *recovery, struct walrus_error *error);

/* For who only looks: fails where an open could not take away what has the file's name, a directory. */
struct io;
enum walrus_code acknowledged_file_check(struct io *io, struct walrus_error *error);

#endif
