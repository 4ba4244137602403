/*
 * rollback.h - gives the files of a closed log the state that a manifest describes.
 *
 * The manifest is first stored as the file `.rollback`. Renaming it into place is the one step that decides. Every
 * later step can be repeated, and the file is renamed last. Any open that finds the file completes the work.
 */
#ifndef WALRUS_STORE_ROLLBACK_H
#define WALRUS_STORE_ROLLBACK_H

#include <walrus/walrus.h>

#include "format/manifest.h"
#include "io/io.h"

/* These names start with a dot, so no instance key can be one of them. */
#define ROLLBACK_NAME ".rollback"
#define ROLLBACK_NEW_NAME ".rollback.new"
#define ROLLBACK_DONE_NAME ".point" /* the manifest of the last completed rollback */
#define HISTORY_NAME ".history"     /* log/history.h */
#define HISTORY_NEW_NAME ".history.new"
#define INCOMING_PREFIX ".incoming-"
#define INCOMING_NAME_BYTES 48U

/* The files that a manifest contains whole, in the order in which they must be captured. NULL ends the list. */
extern const char *const rollback_small_files[];

/* The name under which a segment file waits for the rollback to its point. */
void rollback_incoming_name(uint64_t point_id, uint64_t segment, char name[INCOMING_NAME_BYTES]);

/* manifest_decode() with an error for users. */
enum walrus_code rollback_decode(struct walrus_slice bytes, struct manifest *manifest, struct walrus_error *error);

/* Reads a whole file into memory from malloc(). Returns 0 or a negated errno. */
int rollback_read_file(struct io *io, const char *name, uint8_t **bytes, uint64_t *size);

/* Writes the file `new_name` and renames it to `name`, durably. Returns 0 or a negated errno. */
[[nodiscard]] int rollback_replace_file(struct io *io, const char *name, const char *new_name,
                                        struct walrus_slice bytes);

/* Stores the manifest durably, in place of any earlier one. The caller holds the directory's lock. */
enum walrus_code rollback_decide(struct io *io, struct walrus_slice manifest, struct walrus_error *error);

/*
 * Stores the manifest durably, without deciding. The file is one of the point's incoming files, so whatever removes
 * those in any version removes it too. The caller holds the directory's lock.
 */
enum walrus_code rollback_prepare(struct io *io, uint64_t point_id, struct walrus_slice manifest,
                                  struct walrus_error *error);

/*
 * Decides for a prepared point, unless that has happened. WALRUS_E_NOT_FOUND if the point was discarded. The caller
 * holds the directory's lock.
 */
enum walrus_code rollback_decide_prepared(struct io *io, uint64_t point_id, struct walrus_error *error);

/* The point id of the manifest in this file, or 0. */
uint64_t rollback_point_id(struct io *io, const char *name);

/* Carries out a stored rollback, if there is one. The caller holds the directory's lock. */
enum walrus_code rollback_finish(struct io *io, struct walrus_error *error);

/* Gets the space that a rollback frees on a nearly full disk; see walrus_replica_restore(). `take` may be NULL. */
struct rollback_heir {
    uint64_t (*take)(void *context, uint64_t bytes);
    void *context;
    uint64_t untaken_bytes; /* 0 at first */
};

/* Decides and finishes, also on a full disk. The caller holds the directory's lock, and no log is open. */
enum walrus_code rollback_run(struct io *io, struct walrus_slice manifest, struct rollback_heir heir,
                              struct walrus_error *error);

/* Removes the files that were staged for any other point. Returns 0 or a negated errno. */
int rollback_remove_incoming(struct io *io, uint64_t kept_point_id);

#endif
