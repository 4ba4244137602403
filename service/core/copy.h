/*
 * copy.h - the calls of walrus_copy.h for every back end.
 *
 * A MUTATION_COPY has one slice. With COPY_MOVES it is the text of a place. Otherwise it has two varints, the number of
 * entries and the size of their *columns*, and then the columns, which are one zstd frame with COPY_IS_PACKED. The
 * first two columns are blocks (wire.h) of varints, and the third takes the rest:
 *
 *  1. each entry's time less that of the one before, modulo 2^64;
 *  2. twice its payload's length, plus 1 if the length of its metadata follows;
 *  3. its metadata and its payload.
 *
 * With COPY_HAS_LOGGED_TIMES, a length of 0 stands for metadata that has only a producer's time. A step
 * (walrus_logged.h) then follows the entry's time in the first column. It counts from the last such entry's, or from 0.
 * A move with that flag announces such entries.
 */
#ifndef WALRUS_SERVICE_COPY_H
#define WALRUS_SERVICE_COPY_H

#include <walrus/walrus_copy.h>

#include "service/base/buffer.h"
#include "service/core/mutation.h"

#define COPY_ENTRIES_MAX 65536U /* of one request */

enum copy_flags { COPY_MOVES = 1 << 0, COPY_IS_PACKED = 1 << 1, COPY_HAS_LOGGED_TIMES = 1 << 2 };

/* Collects the entries of one request. Zero-initialize it, and end it with copy_load_free(). */
struct copy_load {
    size_t count;
    uint64_t last_ns;
    bool has_logged_times; /* set it after copy_load_clear(), if the target's place says that it takes them */
    uint64_t logged_ns;    /* where the last step has led */
    unsigned flags;        /* of the request in `slice` */
    struct buffer times, lengths, bytes;
    struct buffer columns, slice;
    struct ZSTD_CCtx_s *packer;
};

void copy_load_clear(struct copy_load *load);
void copy_load_add(struct copy_load *load, const struct walrus_entry *entry, struct walrus_slice metadata);

/* The same for an entry whose only metadata is its logged time. */
void copy_load_add_logged(struct copy_load *load, const struct walrus_entry *entry, uint64_t logged_ns);

/* Turns the entries into a request. `packs` is for a log on another machine. */
enum walrus_code copy_load_seal(struct copy_load *load, bool packs, struct walrus_error *error);
void copy_load_free(struct copy_load *load);

enum walrus_code service_copy_find(struct service_topic *topic, struct walrus_copy_place *place,
                                   struct walrus_error *error);
enum walrus_code service_copy_move(struct service_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                   struct walrus_error *error);

/* The same before a load that has logged times. It spares the first such load a sync. */
enum walrus_code service_copy_move_logged(struct service_topic *topic, uint64_t version, uint64_t copied,
                                          const char *text, struct walrus_error *error);

/* The load must be sealed. */
enum walrus_code service_copy_append(struct service_topic *topic, uint64_t version, uint64_t copied,
                                     const struct copy_load *load, struct walrus_error *error);

/* ---- how a copy is ---- */

/* A copy commits this as the text of its cursors in the source, and again before COPIER_STATE_NS have passed. */
enum copier_state : uint8_t {
    COPIER_RUNS,
    COPIER_FAILS,
    COPIER_CONFLICT,
    COPIER_UNREACHABLE,
    COPIER_STOPPED,
    COPIER_STATE_COUNT
};

constexpr size_t COPIER_STATE_TEXT_BYTES = sizeof "unreachable 18446744073709551615";
constexpr uint64_t COPIER_STATE_NS = 45'000'000'000;

/* Returns `text`, which has the present time. */
const char *copier_state_write(enum copier_state state, char text[COPIER_STATE_TEXT_BYTES]);

/* When the text was written, or 0. */
uint64_t copier_state_time_ns(const char *text);

/* An old text means that the copy has stopped. */
enum copier_state copier_state_read(const char *text);

/*
 * A target has a topic for each source, to which the copy appends every ten seconds: DIRECTORY/copy:NAME.record. If
 * several copies share it, each also appends to a part of its own, DIRECTORY/copy:NAME+ARGUMENT.record.
 */
#define COPY_RECORD_PREFIX "copy:"
#define COPY_RECORD_SUFFIX ".record"

constexpr char COPY_RECORD_PART = '+';

bool copy_is_record(const char *name);

/* Both are names of records. */
bool copy_record_is_part_of(const char *part, const char *whole);

/* ---- for the log ---- */

/* True for a record whose last entry is empty. A single run appends such a one, and promises no other. */
bool copy_ends_with_single_run(struct walrus_topic *topic, const struct walrus_topic_info *info);

/* How many entries and bytes the mutation would store, at most. */
void copy_measure(const struct mutation *copy, uint64_t *entry_count, uint64_t *bytes);

/* For mutation_apply(). Listeners hear of the entries as a MUTATION_APPEND. */
enum walrus_code copy_apply(struct service *service, const struct mutation *copy, struct walrus_topic *topic);

#endif
