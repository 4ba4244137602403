/* point_files.h - shows a point as the files that a copy of it would have, without making the copy. */
#ifndef WALRUS_STORE_POINT_FILES_H
#define WALRUS_STORE_POINT_FILES_H

#include <walrus/walrus_backup.h>

#include "format/manifest.h"
#include "io/io.h"

/*
 * The result can only be read, so it belongs below an overlay. The manifest and the source must outlive it. If the
 * source fails, the read returns -EIO and `source_error` receives the reason. NULL: out of memory.
 */
struct io *point_files_open(const struct manifest *manifest, const struct walrus_point_source *source,
                            struct walrus_error *source_error);

/* Opens the point as a log on such files, with options of WALRUS_READ_ONLY. Close it with log_close(). */
enum walrus_code point_log_open(const struct manifest *manifest, const struct walrus_point_source *source,
                                struct walrus_error *source_error, const struct walrus_options *options,
                                struct walrus_log **log, struct walrus_error *error);

#endif
