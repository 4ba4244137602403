/*
 * api_point.c - captures a point of an open log.
 *
 * The hold is a reference to every topic and block, as a reader has. The caller keeps all changes away, but the log's
 * own threads go on. They can move a head or a cursor, which is harmless once the blocks are held. They can also remove
 * a topic or a segment file. That adds a catalog record, and the capture then starts again.
 */
#include <walrus/walrus_backup.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/random.h"
#include "io/io_overlay.h"
#include "store/consume/cursor_table.h"
#include "store/files/rollback.h"
#include "store/log/log.h"
#include "store/pack/packer.h"
#include "store/retain/head.h"
#include "store/write/derived.h"

#define CAPTURE_ATTEMPTS 20
#define CHECKSUM_PIECE_BYTES ((size_t)32 << 10)

struct held_block {
    struct walrus_topic *topic;
    struct block *block; /* NULL: the reference to the topic itself */
};

struct walrus_point {
    struct held_block *held;
    size_t held_count;
    uint8_t *manifest;
    size_t manifest_bytes;
    bool differs_from_files;   /* a read-only open has recovered some of its bytes in memory */
    struct segment *last_read; /* by its source, or NULL */
};

struct capture {
    struct walrus_log *log;
    struct walrus_point *point;
    struct manifest manifest;
    size_t held_room, range_room, topic_room, segment_room;
    int rc;
};

static bool make_room(struct capture *capture, size_t blocks)
{
    struct walrus_point *point = capture->point;
    struct manifest *manifest = &capture->manifest;
    /* The spare range keeps `ranges` from staying NULL when the topics have no blocks. */
    return ARRAY_RESERVE(&point->held, &capture->held_room, point->held_count + blocks + 1) &&
           ARRAY_RESERVE(&manifest->ranges, &capture->range_room, manifest->range_count + blocks + 1) &&
           ARRAY_RESERVE(&manifest->topics, &capture->topic_room, manifest->topic_count + 1);
}

static uint64_t plain_identity(const struct block *block)
{
    return manifest_block_identity(block->created_ns, block->seed);
}

static uint64_t identity(const struct block *block)
{
    if (block->pack)
        return manifest_pack_identity(block->created_ns, block->seed, block->disk_bytes);
    return plain_identity(block);
}

static void add_blocks_locked(struct capture *capture, struct walrus_topic *topic)
{
    size_t count = topic->blocks.count;
    /* After a failed write the last blocks may have no entry that counts. */
    while (!topic->writer.tail && count > 0 &&
           topic->blocks.items[count - 1]->first_sequence >= topic->writer.next_sequence)
        count--;
    for (size_t i = 0; i < count; i++) {
        struct block *block = topic->blocks.items[i];
        bool last = i + 1 == count;
        uint64_t end = last && topic->writer.tail ? topic->writer.tail_place : atomic_load(&block->end_place);
        atomic_fetch_add(&block->references, 1);
        capture->point->held[capture->point->held_count++] = (struct held_block){topic, block};
        /*
         * An open frees the blocks before the head, so a log that is restored from the point could not keep them. They
         * are held all the same, because a replica's stored point may name them.
         */
        if (!last && topic->blocks.items[i + 1]->first_sequence <= topic->first.sequence)
            continue;
        capture->manifest.ranges[capture->manifest.range_count++] = (struct manifest_range){
            .segment = block->segment->id,
            .offset = block->segment_offset,
            .length = last && !block->pack ? max_u64(end, block->first_place) : block->disk_bytes,
            .block = identity(block),
            .successor = last ? 0 : plain_identity(topic->blocks.items[i + 1]),
        };
        capture->point->differs_from_files |=
            io_overlay_hides(block->segment->file, block->segment_offset,
                             capture->manifest.ranges[capture->manifest.range_count - 1].length);
    }
}

static enum walrus_code add_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct capture *capture = context;
    pthread_mutex_lock(&topic->append_lock);
    pthread_mutex_lock(&topic->lock);
    bool room = make_room(capture, topic->blocks.count);
    if (room) {
        add_blocks_locked(capture, topic);
        topic_acquire(topic);
        capture->point->held[capture->point->held_count++] = (struct held_block){topic, NULL};
        capture->manifest.topics[capture->manifest.topic_count++] =
            (struct manifest_topic){.id = topic->id, .next_sequence = topic->writer.next_sequence};
    }
    pthread_mutex_unlock(&topic->lock);
    pthread_mutex_unlock(&topic->append_lock);
    return room ? WALRUS_OK : error_system(error, -ENOMEM, "capture a point");
}

static bool holds_pack_in(const struct walrus_point *point, const struct segment *segment)
{
    for (size_t i = 0; i < point->held_count; i++) {
        const struct block *block = point->held[i].block;
        if (block && block->pack && block->segment == segment)
            return true;
    }
    return false;
}

static bool add_segment(struct segment *segment, void *context)
{
    struct capture *capture = context;
    struct manifest *manifest = &capture->manifest;
    capture->rc = -ENOMEM;
    if (!ARRAY_RESERVE(&manifest->segments, &capture->segment_room, manifest->segment_count + 1))
        return false;
    struct manifest_segment *added = &manifest->segments[manifest->segment_count++];
    *added = (struct manifest_segment){.id = segment->id, .size = max_u64(segment->used_end, BLOCK_ALIGNMENT)};
    capture->rc = io_read_padded(segment->file, added->header, FILE_HEADER_BYTES, 0);
    if (capture->log->is_replica && !manifest_header_is_valid(added, manifest->log_id))
        manifest_make_header(added, manifest->log_id, holds_pack_in(capture->point, segment), clock_realtime_ns());
    return capture->rc == 0;
}

static int copy_small_file(struct walrus_log *log, const char *name, uint8_t **bytes, uint64_t *size)
{
    if (strcmp(name, NOTES_NAME) == 0)
        return notes_copy(&log->notes, bytes, size);
    if (strcmp(name, QUEUE_FILE_NAME) == 0)
        return queue_file_copy(&log_groups(log)->queue, bytes, size);
    return rollback_read_file(log->small_io, name, bytes, size);
}

static int add_small_file(struct capture *capture, const char *name)
{
    struct manifest *manifest = &capture->manifest;
    struct manifest_file *file = &manifest->files[manifest->file_count];
    uint8_t *bytes = NULL;
    int rc = copy_small_file(capture->log, name, &bytes, &file->size);
    if (rc < 0)
        return rc == -ENOENT ? 0 : rc;
    (void)snprintf(file->name, sizeof(file->name), "%s", name);
    file->bytes = bytes;
    manifest->file_count++;
    if (strcmp(name, CURSOR_FILE_NAME) == 0)
        rc = position_file_correct_all(&capture->log->positions, bytes, file->size);
    return rc < 0 ? rc : 0;
}

static void add_trimmed_times(const struct walrus_point *point, const struct manifest_file *cursors)
{
    for (size_t i = 0; i < point->held_count; i++) {
        if (!point->held[i].block)
            head_add_trimmed_time(point->held[i].topic, (uint8_t *)cursors->bytes, cursors->size);
    }
}

static int add_consumer_files(struct capture *capture)
{
    struct queue_file *queue = &log_groups(capture->log)->queue;
    queue_file_hold(queue);
    int rc = add_small_file(capture, CURSOR_FILE_NAME);
    if (rc == 0)
        rc = add_small_file(capture, QUEUE_FILE_NAME);
    queue_file_release(queue);
    return rc;
}

static int add_small_files(struct capture *capture)
{
    int rc = 0;
    for (const char *const *name = rollback_small_files; rc == 0 && *name; name++) {
        if (strcmp(*name, CURSOR_FILE_NAME) == 0)
            rc = add_consumer_files(capture);
        else if (strcmp(*name, QUEUE_FILE_NAME) != 0)
            rc = add_small_file(capture, *name);
    }
    for (size_t i = 0; capture->log->is_replica && i < capture->manifest.file_count; i++) {
        if (strcmp(capture->manifest.files[i].name, CURSOR_FILE_NAME) == 0)
            add_trimmed_times(capture->point, &capture->manifest.files[i]);
    }
    return rc;
}

/* Changes with every record and with every rewrite of the catalog. */
static uint64_t catalog_state(struct walrus_log *log)
{
    pthread_mutex_lock(&log->catalog.lock);
    uint64_t state = log->catalog.next_number + log->catalog.created_ns;
    pthread_mutex_unlock(&log->catalog.lock);
    return state;
}

static enum walrus_code capture_once(struct walrus_log *log, struct walrus_point *point, struct walrus_error *error)
{
    struct capture capture = {.log = log, .point = point};
    capture.manifest.log_id = log->log_id;
    capture.manifest.point_id = random_id();
    pthread_mutex_lock(&log->names.lock);
    capture.manifest.next_id = log->names.next_id;
    pthread_mutex_unlock(&log->names.lock);
    enum walrus_code code = topic_table_each(&log->names, add_topic, &capture, error);
    if (code == WALRUS_OK && segment_set_each(&log->segments, add_segment, &capture))
        capture.rc = add_small_files(&capture);
    if (code == WALRUS_OK && capture.rc == 0) {
        point->manifest = manifest_encode(&capture.manifest, &point->manifest_bytes);
        capture.rc = point->manifest ? 0 : -ENOMEM;
    }
    for (size_t i = 0; i < capture.manifest.file_count; i++)
        free((void *)capture.manifest.files[i].bytes);
    manifest_free(&capture.manifest);
    return capture.rc < 0 ? error_system(error, capture.rc, "capture a point") : code;
}

/* Until its first point, nothing holds the blocks of the point that a replica was opened from. */
static void begin_freeing(struct walrus_log *log, const struct walrus_point *first)
{
    packer_start(&log->packer);
    for (size_t i = 0; i < first->held_count; i++) {
        if (!first->held[i].block)
            janitor_note_topic(&log->janitor, first->held[i].topic);
    }
}

static enum walrus_code capture_locked(struct walrus_log *log, struct walrus_point **point, struct walrus_error *error)
{
    enum walrus_code code = log->is_replica ? derived_save(log, false, error) : WALRUS_OK;
    cursors_save_finished(log);
    for (int attempt = 0; code == WALRUS_OK && attempt < CAPTURE_ATTEMPTS; attempt++) {
        struct walrus_point *made = calloc(1, sizeof(*made));
        if (!made)
            return error_system(error, -ENOMEM, "capture a point");
        uint64_t before = catalog_state(log);
        code = capture_once(log, made, error);
        if (code == WALRUS_OK && catalog_state(log) == before) {
            *point = made;
            if (log->is_replica && log->read_only_errno == 0 && !atomic_exchange(&log->has_had_point, true))
                begin_freeing(log, made);
            return WALRUS_OK;
        }
        walrus_point_release(made);
    }
    return code != WALRUS_OK ? code
                             : error_set(error, WALRUS_E_BUSY, 0, "cannot capture a point: the catalog keeps changing");
}

/* The caller has stopped its own threads, but cannot stop the log's moves of overdue jobs. */
static enum walrus_code capture_point(struct walrus_log *log, struct walrus_point **point, struct walrus_error *error)
{
    pthread_mutex_lock(&log->timer.move_lock);
    enum walrus_code code = capture_locked(log, point, error);
    pthread_mutex_unlock(&log->timer.move_lock);
    return code;
}

enum walrus_code walrus_point_create(struct walrus_log *log, struct walrus_point **point, struct walrus_error *error)
{
    struct walrus_point *made = NULL;
    if (!log || !point)
        return error_set(error, WALRUS_E_INVALID, 0, "the log or the place for the point is NULL");
    enum walrus_code code = capture_point(log, &made, error);
    if (made && made->differs_from_files) {
        walrus_point_release(made);
        return error_set(error, WALRUS_E_READ_ONLY, EROFS,
                         "the log was opened read-only and recovered in memory, so its files cannot be copied");
    }
    if (made)
        *point = made;
    return code;
}

static enum walrus_code read_held(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                  struct walrus_error *error)
{
    struct walrus_point *point = context;
    if (point->last_read && point->last_read->id != segment)
        point->last_read = NULL;
    for (size_t i = 0; !point->last_read && i < point->held_count; i++) {
        if (point->held[i].block && point->held[i].block->segment->id == segment)
            point->last_read = point->held[i].block->segment;
    }
    int rc = point->last_read ? io_full_read(point->last_read->file, buffer, size, offset) : -ENOENT;
    return rc < 0 ? error_system(error, rc, "read segment %" PRIu64, segment) : WALRUS_OK;
}

static enum walrus_code checksum_held(void *context, uint64_t segment, uint64_t offset, uint64_t size, uint32_t *crc,
                                      struct walrus_error *error)
{
    uint8_t piece[CHECKSUM_PIECE_BYTES];
    *crc = 0;
    for (uint64_t done = 0; done < size; done += sizeof(piece)) {
        size_t length = min_u64(size - done, sizeof(piece));
        enum walrus_code code = read_held(context, segment, offset + done, piece, length, error);
        if (code != WALRUS_OK)
            return code;
        *crc = crc32c(*crc, piece, length);
    }
    return WALRUS_OK;
}

enum walrus_code walrus_point_create_source(struct walrus_log *log, struct walrus_point **point,
                                            struct walrus_point_source *source, struct walrus_error *error)
{
    if (!log || !point || !source)
        return error_set(error, WALRUS_E_INVALID, 0, "the log, or the place for the point or its source is NULL");
    enum walrus_code code = capture_point(log, point, error);
    if (code == WALRUS_OK)
        *source = (struct walrus_point_source){.read = read_held, .checksum = checksum_held, .context = *point};
    return code;
}

struct walrus_slice walrus_point_manifest(const struct walrus_point *point)
{
    return (struct walrus_slice){point->manifest, point->manifest_bytes};
}

void walrus_point_release(struct walrus_point *point)
{
    if (!point)
        return;
    /* A topic stands after its blocks. */
    for (size_t i = 0; i < point->held_count; i++) {
        if (point->held[i].block)
            topic_block_release(point->held[i].topic, point->held[i].block);
        else
            topic_release(point->held[i].topic);
    }
    free(point->held);
    free(point->manifest);
    free(point);
}

void walrus_point_preserve(struct walrus_log *log)
{
    atomic_store(&log->segments.keeps_blocks, true);
}
