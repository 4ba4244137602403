#include "store/topic/remains.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/error.h"
#include "store/block/block_scan.h"
#include "store/files/must.h"

struct erasure {
    struct walrus_topic *topic;
    uint64_t need;
    uint64_t want;
    struct block *successor; /* the durable block that supersedes the remains; NULL until some are found */
    struct scan_window window;
};

static enum walrus_code sync_segment(struct segment *segment, struct walrus_error *error)
{
    const int rc = sync_point_wait(&segment->sync, sync_point_note_write(&segment->sync));
    return rc < 0 ? error_system(error, rc, "sync segment %" PRIu64, segment->id) : WALRUS_OK;
}

/* Only a shortage fails the append, because a later one can then finish the work. */
static enum walrus_code fail_if_short(int rc, const struct block *block, struct walrus_error *error)
{
    const bool is_short = rc == -ENOMEM || io_lacks_room(rc);
    return is_short ? error_system(error, rc, "segment %" PRIu64, block->segment->id) : WALRUS_OK;
}

/* Step 1, unless it is done. */
static enum walrus_code supersede(struct erasure *erasure, struct walrus_error *error)
{
    struct walrus_topic *topic = erasure->topic;
    struct block *block = topic->writer.tail;
    enum walrus_code code = WALRUS_OK;
    if (erasure->successor) {
        return WALRUS_OK;
    }
    if (topic->writer.must_not_wait) {
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "it would wait for a sync");
    }
    if (!block) {
        code = topic_block_create(topic, erasure->need, erasure->want, NULL, topic->writer.next_sequence,
                                  topic->writer.next_offset, NULL, &block, error);
    }
    if (code != WALRUS_OK) {
        return code;
    }
    MUST(block->first_sequence == topic->writer.next_sequence);
    code = sync_segment(block->segment, error);
    if (code == WALRUS_OK) {
        erasure->successor = block;
    } else if (block != topic->writer.tail) {
        topic_block_withdraw(topic, block);
    }
    return code;
}

/* Moves *place past the next superseded record. 1: that is at *found; 0: none is left; below 0: negated errno. */
static int find_superseded(struct block_scan *scan, uint64_t limit_index, uint64_t *place, uint64_t *found)
{
    struct record_header header;
    int rc = 0;
    while ((rc = block_scan_search(scan, *place, 0, found, &header)) > 0) {
        *place = *found + record_total_bytes(&header);
        /* A mark with the limit's own index belongs to the entries before it. */
        if (header.index > limit_index || (header.index == limit_index && header.kind == RECORD_ENTRY)) {
            break;
        }
    }
    return rc;
}

/* Any of the records could count again, because a walk searches on after an invalid one. */
static enum walrus_code erase_records(struct erasure *erasure, const struct block *block, struct walrus_error *error)
{
    static const uint8_t no_crc[sizeof(uint32_t)];
    struct io_file *file = block->segment->file;
    const uint64_t limit_index = erasure->topic->writer.next_sequence - block->first_sequence;
    const uint64_t end_place = atomic_load(&block->end_place);
    /* Recovery knows where the entries end only in the topic's last block. It gives the others their whole size. */
    uint64_t place = end_place < block->bytes ? end_place : block->first_place;
    uint64_t found = 0;
    bool has_written = false;
    int rc = 0;
    struct block_scan scan;
    block_scan_init(&scan, file, block->segment_offset, block->bytes, block->seed, &erasure->window);
    while (rc == 0 && (rc = find_superseded(&scan, limit_index, &place, &found)) > 0) {
        const enum walrus_code code = supersede(erasure, error);
        if (code != WALRUS_OK) {
            return code;
        }
        MUST(found >= block->first_place && block->index < erasure->successor->index);
        rc = io_full_write_bytes(file, no_crc, sizeof(no_crc), block->segment_offset + found + RECORD_AT_CRC);
        has_written |= rc == 0;
    }
    const enum walrus_code code = has_written ? sync_segment(block->segment, error) : WALRUS_OK;
    return code == WALRUS_OK ? fail_if_short(rc, block, error) : code;
}

/* Counts from the end of the list, which changes only under append_lock. NULL: there are no more blocks. */
static struct block *acquire_from_end(struct walrus_topic *topic, size_t count)
{
    pthread_mutex_lock(&topic->lock);
    struct block *block = count < topic->blocks.count ? topic->blocks.items[topic->blocks.count - 1 - count] : NULL;
    if (block) {
        atomic_fetch_add(&block->references, 1);
    }
    pthread_mutex_unlock(&topic->lock);
    return block;
}

/* In the block of the last entry, and in those after it. */
static enum walrus_code erase_in_last_blocks(struct erasure *erasure, struct walrus_error *error)
{
    struct walrus_topic *topic = erasure->topic;
    struct block *block = NULL;
    enum walrus_code code = WALRUS_OK;
    bool has_entries = false;
    for (size_t i = 0; code == WALRUS_OK && !has_entries && (block = acquire_from_end(topic, i)); i++) {
        has_entries = block->first_sequence < topic->writer.next_sequence;
        /* A pack has only records that count, and a file whose sync failed is not written any more. */
        if (block != topic->writer.tail && !block->pack && !sync_point_failed(&block->segment->sync)) {
            code = erase_records(erasure, block, error);
        }
        topic_block_release(topic, block);
    }
    return code;
}

/* A topic that has lost its end may go on after a dropped block, which is then not superseded. */
static bool may_free(const struct walrus_topic *topic, const struct block *block)
{
    return block->first_sequence >= topic->writer.next_sequence && !sync_point_failed(&block->segment->sync);
}

static enum walrus_code punch_block(struct erasure *erasure, const struct block *block, struct walrus_error *error)
{
    struct io_file *file = block->segment->file;
    const enum walrus_code code = supersede(erasure, error);
    if (!erasure->successor) {
        return code;
    }
    MUST(block->index < erasure->successor->index && block->first_sequence >= erasure->successor->first_sequence);
    return fail_if_short(file->ops->punch(file, block->segment_offset, block->bytes), block, error);
}

static enum walrus_code free_dropped_blocks(struct erasure *erasure, struct walrus_error *error)
{
    struct walrus_topic *topic = erasure->topic;
    const struct segment *synced = NULL;
    enum walrus_code code = WALRUS_OK;
    for (const struct block *block = topic->writer.dropped; code == WALRUS_OK && block; block = block->next_gone) {
        code = may_free(topic, block) ? punch_block(erasure, block, error) : WALRUS_OK;
    }
    for (const struct block *block = topic->writer.dropped; code == WALRUS_OK && block; block = block->next_gone) {
        if (block->segment != synced && may_free(topic, block)) {
            synced = block->segment;
            code = sync_segment(block->segment, error);
        }
    }
    while (code == WALRUS_OK && topic->writer.dropped) {
        struct block *block = topic->writer.dropped;
        topic->writer.dropped = block->next_gone;
        if (may_free(topic, block)) {
            topic_block_discard(topic, block);
        } else {
            free(block);
        }
    }
    return code;
}

enum walrus_code topic_erase_remains(struct walrus_topic *topic, uint64_t need, uint64_t want,
                                     struct walrus_error *error)
{
    struct erasure erasure = {.topic = topic, .need = need, .want = want};
    enum walrus_code code = topic_reserve(topic, 1, 0, error);
    if (code == WALRUS_OK) {
        code = erase_in_last_blocks(&erasure, error);
    }
    if (code == WALRUS_OK) {
        code = free_dropped_blocks(&erasure, error);
    }
    free(erasure.window.bytes);
    /* The block stays even if the append fails, because it has replaced what the erased records proved. */
    if (erasure.successor && !topic->writer.tail) {
        (void)topic_block_attach(topic, erasure.successor, NULL); /* has room: topic_reserve() */
        topic->writer.tail = erasure.successor;
        topic->writer.tail_place = erasure.successor->first_place;
    }
    topic->writer.may_have_remains = code != WALRUS_OK;
    return error_prefix(error, code, "erase an unfinished write");
}
