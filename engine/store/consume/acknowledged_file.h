/*
 * acknowledged_file.h - the acknowledgements out of order that version 0.2.0 wrote when it closed a log.
 *
 * An open reads the file and removes it before anything can change what it says. Its content goes to the queue file
 * with the cursor's next acknowledgement out of order, or when a handle or the log is closed.
 */
#ifndef WALRUS_STORE_ACKNOWLEDGED_FILE_H
#define WALRUS_STORE_ACKNOWLEDGED_FILE_H

#include <walrus/walrus.h>

#include "store/files/file_names.h"

/* For recovery, when all topics have their cursors. */
enum walrus_code acknowledged_file_load(struct walrus_log *log, struct walrus_error *error);

/* For who only looks: fails where an open could not take away what has the file's name, a directory. */
struct io;
enum walrus_code acknowledged_file_check(struct io *io, struct walrus_error *error);

#endif
