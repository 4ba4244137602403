/*
 * inspection.h - one walk of walrus_inspect(), shared by inspect.c (files, topics), inspect_blocks.c,
 * inspect_meta.c (catalogue, cursors) and inspect_mark.c (the clean mark).
 */
#ifndef WALRUS_STORE_INSPECTION_H
#define WALRUS_STORE_INSPECTION_H

#include <walrus/walrus_inspect.h>

#include "store/check/block_map.h"
#include "store/consume/group_table.h"
#include "store/log/log.h"
#include "store/log/recovery.h"

struct inspection {
    struct io *io;
    struct walrus_log *log; /* only the parts that recovery's steps use */
    struct recovery recovery;
    int (*visit)(const struct walrus_item *item, void *context);
    void *context;
    struct walrus_inspect_summary summary;
    bool stopped;
    bool unlocked;
    uint64_t catalog_end;     /* behind its last valid record */
    uint64_t catalog_number;  /* of the record that would come next */
    uint64_t catalog_durable; /* up to here what is no record is damage, since the clean mark says that records stood
                                 there; 0: nothing says so */
    bool cursors_told;        /* something is wrong with one of them */
    bool cursors_older;       /* with none by itself, and yet they are not those that the log was closed with */
    bool mark_clean;          /* the clean mark, if one holds, says that nothing was written after it */
    struct scan_window window;
    struct block_map map; /* of the block whose items are being shown */
    uint8_t *payload;
    size_t payload_capacity;
};

/* One block with what its topic says about it. */
struct placed_block {
    const struct found_block *block;
    struct found_node *node;
    uint64_t limit; /* sequence at which the topic's next block goes on */
    bool first;
    bool is_twin; /* another twin counts instead */
    uint64_t end; /* entries from here on are not part of the topic */
};

/* The directory's lock, waited for a second. It goes with the io. */
enum walrus_code inspection_lock(struct io *io, struct walrus_error *error);

/* inspection_end() is to follow, also when it fails. */
enum walrus_code inspection_begin(struct inspection *inspection, struct io *io, struct walrus_error *error);
void inspection_end(struct inspection *inspection);

/* Into recovery.journal. Of a live log all is in its places, and nothing is read. */
enum walrus_code inspection_read_journal(struct inspection *inspection, struct walrus_error *error);

/* Catalogue, blocks, clean mark, cursors: all that topics are walked by. */
enum walrus_code inspection_gather(struct inspection *inspection, struct walrus_error *error);

/* Walks the topics: where each begins and ends. */
enum walrus_code inspection_find_ends(struct inspection *inspection, struct walrus_error *error);

/* Where a walked topic goes on. Unlike recovery_end(), it is never before the end of a pack. */
uint64_t inspection_end_sequence(const struct found_node *node);

/* The block that counts instead of this twin, and its topic. NULL: there is none. */
const struct found_block *inspection_counted_twin(const struct inspection *inspection, const struct found_block *twin,
                                                  struct found_node **owner);

/* Shows a block and what is in it. */
enum walrus_code inspect_block(struct inspection *inspection, const struct placed_block *placed, const char *file,
                               struct walrus_error *error);

/* Counts the item and hands it to the visitor, unless he has stopped the walk. */
void inspection_show(struct inspection *inspection, const struct walrus_item *item);

/* Whether the journal is gone, though the log was not closed: it may have held what is nowhere else. */
bool inspection_misses_journal(const struct inspection *inspection);

/* A file that is on record and not there. */
void inspection_show_missing(struct inspection *inspection, const char *file, uint64_t segment);

__attribute__((format(printf, 2, 3))) void inspection_note(struct walrus_item *item, const char *format, ...);

/* Shows every record, and gathers what recovery gathers from it. Sets the log's id. */
enum walrus_code inspect_catalog(struct inspection *inspection, struct walrus_error *error);

/* Whether the cursor file's slots are no longer as the log was closed with. `bytes`: the file, as
 * inspection_read_file() gives it. */
bool inspection_cursors_changed(const struct inspection *inspection, const uint8_t *bytes, uint64_t size);

/* Shows every cursor, and keeps each one's position with its topic. The topics must be known. */
enum walrus_code inspect_cursors(struct inspection *inspection, struct walrus_error *error);

/*
 * Loads the clean mark as a witness of what was durable: what is broken before a topic's end in it is damage. No walk
 * begins there, and no block is believed for it. Call it when the blocks are found.
 */
enum walrus_code inspection_load_witness(struct inspection *inspection, struct walrus_error *error);

/*
 * Shows what does not hold in the clean mark, and where it contradicts the log. The topics must be walked.
 */
enum walrus_code inspect_mark(struct inspection *inspection, struct walrus_error *error);

/* Reads a small file whole, with zeros up to `bytes_least`, and to the end of the next cursor slot. *bytes is the
 * caller's; NULL and WALRUS_OK when there is no such file. *size: the file's. */
enum walrus_code inspection_read_file(struct inspection *inspection, const char *name, uint64_t bytes_least,
                                      uint8_t **bytes, uint64_t *size, struct walrus_error *error);

#endif
