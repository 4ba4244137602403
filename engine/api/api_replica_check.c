/* api_replica_check.c - finds damage in an open replica: against the point that it was opened from, and by a scrub. */
#include <walrus/walrus_replica.h>

#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/error.h"
#include "format/block_header.h"
#include "io/io_mirror.h"
#include "store/backup/merge_state.h"
#include "store/backup/pack_reader.h"
#include "store/files/rollback.h"
#include "store/log/log.h"
#include "store/topic/topic_table.h"

/* ---- against a point ---- */

struct comparison {
    struct manifest manifest;
    size_t topic_count;
};

static enum walrus_code compare_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct comparison *comparison = context;
    const struct manifest_topic *wanted = manifest_find_topic(&comparison->manifest, topic->id);
    struct topic_view view;
    topic_view(topic, &view);
    comparison->topic_count++;
    if (wanted && wanted->next_sequence == view.end_sequence)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_DAMAGED, 0, "'%s' ends at entry %" PRIu64 ", but should end at %" PRIu64,
                     topic->name, view.end_sequence, wanted ? wanted->next_sequence : 0);
}

enum walrus_code walrus_point_check(struct walrus_log *log, struct walrus_slice manifest, struct walrus_error *error)
{
    struct comparison comparison = {0};
    struct walrus_log_info info;
    log_fill_info(log, &info);
    enum walrus_code code = rollback_decode(manifest, &comparison.manifest, error);
    if (code == WALRUS_OK)
        code = topic_table_each(&log->names, compare_topic, &comparison, error);
    if (code == WALRUS_OK && (comparison.topic_count != comparison.manifest.topic_count || log->catalog_damaged ||
                              info.damaged_cursors > 0 || info.recovered_adopted > 0))
        code = error_set(error, WALRUS_E_DAMAGED, 0, "the catalog or the cursors are damaged%s%s",
                         info.recovery_note[0] ? ": " : "", info.recovery_note);
    manifest_free(&comparison.manifest);
    return code;
}

/* ---- the scrub ---- */

/* A pack counts as at least this fraction of its plain size, so that a step does not decode without bound. */
#define PLAIN_BYTES_PER_STEP_BYTE 32U

struct scrubbing {
    struct walrus_log *log;
    struct walrus_scrub *scrub;
    struct array topics; /* struct walrus_topic *, each with a reference */
    struct scan_window window;
    struct pack_reader pack;
    uint64_t step_bytes; /* the work of this step so far */
    struct walrus_error *error;
    enum walrus_code code;
};

static bool check_segment(struct segment *segment, void *context)
{
    struct scrubbing *scrubbing = context;
    struct io *io = scrubbing->log->io;
    struct io_file *file = NULL;
    struct file_header header;
    uint8_t bytes[FILE_HEADER_BYTES];
    char name[SEGMENT_NAME_BYTES];
    if (segment->removing || segment->off_record)
        return true;
    segment_name(segment->id, name);
    int rc = io->ops->open(io, name, IO_READ_ONLY, &file);
    bool sound = rc != -ENOENT;
    if (rc == 0) {
        sound = io_full_read(file, bytes, sizeof(bytes), 0) == 0 &&
                file_header_decode(bytes, FILE_SEGMENT, &header) == FILE_HEADER_OK;
        file->ops->close(file);
    }
    if (!sound) {
        scrubbing->code =
            error_set(scrubbing->error, WALRUS_E_DAMAGED, 0, "%s is missing or has no valid header", name);
        error_place(scrubbing->error, segment->id, 0, WALRUS_NOWHERE);
    }
    return sound;
}

static enum walrus_code check_files(struct scrubbing *scrubbing)
{
    struct walrus_log *log = scrubbing->log;
    for (const char *const *name = rollback_small_files; log->small_io != log->io && *name; name++) {
        if (!io_mirror_matches(log->small_io, *name))
            return error_set(scrubbing->error, WALRUS_E_DAMAGED, 0, "the file '%s' is damaged", *name);
    }
    (void)segment_set_each(&log->segments, check_segment, scrubbing);
    return scrubbing->code;
}

static bool has_entries(struct scrubbing *scrubbing, const struct walrus_topic *topic, const struct block *block,
                        struct entry_walk *walk)
{
    struct io_file *file = block->pack ? pack_reader_open(&scrubbing->pack, &block->pack->place) : block->segment->file;
    scan_window_forget(&scrubbing->window);
    block_scan_init(&walk->scan, file, block->segment_offset, atomic_load(&block->end_place), block->seed,
                    &scrubbing->window);
    walk->scan.delimiter_bytes = topic->delimiter_bytes;
    entry_walk_begin(walk, block->first_place);
    return entry_walk_verify(walk);
}

static bool is_sound_in_file(struct scrubbing *scrubbing, const struct walrus_topic *topic, const struct block *block,
                             struct entry_walk *walk)
{
    struct io_file *file = block->segment->file;
    struct block_header header;
    if (!pack_read_header(file, block->segment_offset, &header) || header.block_index != block->index ||
        record_seed(header.salt) != block->seed)
        return false;
    if (!block->pack)
        return has_entries(scrubbing, topic, block, walk);
    enum pack_state state = pack_check(file, block->segment_offset, &header);
    /* The records of an intact pack were verified when it was made. */
    if (state == PACK_INTACT && header.first_sequence + header.pack.entry_count >= walk->until)
        return true;
    return state != PACK_FLAWED && has_entries(scrubbing, topic, block, walk);
}

/* The scrub reads the disk and not the cache, and leaves the cache to the readers of new entries. */
static bool is_sound(struct scrubbing *scrubbing, const struct walrus_topic *topic, const struct block *block,
                     bool is_last, struct entry_walk *walk)
{
    struct io_file *file = block->segment->file;
    bool drops_cache = !is_last || block->pack;
    if (drops_cache)
        (void)file->ops->drop_cache(file, block->segment_offset, block->disk_bytes);
    bool sound = is_sound_in_file(scrubbing, topic, block, walk);
    if (drops_cache)
        (void)file->ops->drop_cache(file, block->segment_offset, block->disk_bytes);
    return sound;
}

/* Checks the next block of the topic, or moves on to the next topic. */
static enum walrus_code check_block(struct scrubbing *scrubbing, struct walrus_topic *topic)
{
    struct walrus_scrub *scrub = scrubbing->scrub;
    struct topic_view view;
    struct block *block = NULL;
    uint64_t block_end = UINT64_MAX;
    topic_view(topic, &view);
    uint64_t from = max_u64(scrub->topic_id == topic->id ? scrub->sequence : 0, view.first_sequence);
    (void)gaps_pass(&topic->gaps, &from, &view.first_offset);
    bool found = topic_find_block(topic, from, &block, &block_end);
    struct entry_walk walk = {
        .gaps = &topic->gaps, .from = from, .until = min_u64(block_end, view.end_sequence), .sequence = from};
    bool sound = from >= view.end_sequence || from < atomic_load(&topic->first.sequence);
    uint64_t segment = found ? block->segment->id : WALRUS_NOWHERE;
    scrub->topic_id = topic->id + (block_end == UINT64_MAX);
    scrub->sequence = block_end == UINT64_MAX ? 0 : block_end;
    uint64_t disk_bytes = found ? block->disk_bytes : BLOCK_ALIGNMENT;
    scrub->done_bytes += disk_bytes;
    scrubbing->step_bytes += max_u64(disk_bytes, found ? block->bytes / PLAIN_BYTES_PER_STEP_BYTE : 0);
    if (found) {
        walk.first_sequence = block->first_sequence;
        walk.first_offset = block->first_offset;
        sound = is_sound(scrubbing, topic, block, block_end == UINT64_MAX, &walk);
        topic_block_release(topic, block);
    }
    if (sound)
        return WALRUS_OK;
    enum walrus_code code = error_set(scrubbing->error, WALRUS_E_DAMAGED, 0, "'%s' is damaged at entry %" PRIu64,
                                      topic->name, walk.sequence);
    error_place(scrubbing->error, segment, WALRUS_NOWHERE, walk.sequence);
    return code;
}

static enum walrus_code collect(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct scrubbing *scrubbing = context;
    if (topic->id < scrubbing->scrub->topic_id)
        return WALRUS_OK;
    struct walrus_topic **added = array_add(&scrubbing->topics, sizeof(struct walrus_topic *));
    if (!added)
        return error_system(error, -ENOMEM, "scrub the log");
    topic_acquire(topic);
    *added = topic;
    return WALRUS_OK;
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = (*(struct walrus_topic *const *)a)->id, y = (*(struct walrus_topic *const *)b)->id;
    return (x > y) - (x < y);
}

enum walrus_code walrus_scrub_step(struct walrus_log *log, struct walrus_scrub *scrub, uint64_t bytes,
                                   struct walrus_error *error)
{
    struct scrubbing scrubbing = {.log = log, .scrub = scrub, .error = error};
    if (scrub->topic_id == 0) {
        scrub->topic_id = ROOT_NODE_ID;
        return check_files(&scrubbing);
    }
    enum walrus_code code = topic_table_each(&log->names, collect, &scrubbing, error);
    struct walrus_topic **topics = scrubbing.topics.items;
    size_t count = scrubbing.topics.count, at = 0;
    if (count > 0)
        qsort((void *)topics, count, sizeof(struct walrus_topic *), by_id);
    while (code == WALRUS_OK && at < count && scrubbing.step_bytes < bytes) {
        code = check_block(&scrubbing, topics[at]);
        at += scrub->topic_id > topics[at]->id;
    }
    scrub->complete = code == WALRUS_OK && at == count;
    for (size_t i = 0; i < count; i++)
        topic_release(topics[i]);
    free((void *)topics);
    free(scrubbing.window.bytes);
    pack_reader_close(&scrubbing.pack);
    return code;
}
