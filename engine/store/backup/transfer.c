#include "store/backup/transfer.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "store/backup/pack_reader.h"
#include "store/files/rollback.h"
#include "store/files/segment_set.h"

#define WRITE_BACK_BYTES ((uint64_t)8 << 20)

/* The work for one segment. */
struct plan {
    const struct manifest_segment *segment;
    const struct manifest_range *ranges;
    size_t count;
    uint64_t *had_bytes; /* for each range: so much of its beginning is in `old` */
    bool collides;       /* the segment cannot be updated without changing a present range */
    bool lacks;          /* some bytes must come from the source */
    struct io_file *old; /* NULL: the directory has no such segment */
    uint64_t old_bytes;
    bool is_staged; /* `old` is an incoming file, so any of it may be overwritten */
    struct io_file *target;
    uint64_t written_back;
    char name[INCOMING_NAME_BYTES];
};

static enum walrus_code report(struct transfer *transfer)
{
    const struct walrus_copy *copy = transfer->copy;
    if (!copy->progress || (!transfer->progress.complete &&
                            transfer->progress.done_bytes - transfer->reported_bytes < TRANSFER_PIECE_BYTES))
        return WALRUS_OK;
    transfer->reported_bytes = transfer->progress.done_bytes;
    return copy->progress(copy->context, &transfer->progress, transfer->error);
}

/*
 * Two copies of a block may have been filled differently, for example by two replicas. They are certainly equal if the
 * same block follows both, because its random identity was chosen after this one was complete.
 */
static enum walrus_code same_beginning(struct transfer *transfer, struct plan *plan, const struct manifest_range *range,
                                       const struct manifest_range *old, bool *same)
{
    const struct walrus_point_source *source = &transfer->copy->source;
    uint64_t length = min_u64(range->length, old->length);
    uint32_t ours = 0, theirs = 0;
    uint64_t end;
    *same = old->offset == range->offset && old->block == range->block && !ckd_add(&end, range->offset, length) &&
            end <= plan->old_bytes;
    if (!*same || (!transfer->distrusts && old->successor != 0 && old->successor == range->successor))
        return WALRUS_OK;
    for (uint64_t done = 0; *same && done < length; done += TRANSFER_PIECE_BYTES) {
        size_t size = min_u64(length - done, TRANSFER_PIECE_BYTES);
        *same = io_full_read(plan->old, transfer->piece, size, range->offset + done) == 0;
        ours = crc32c(ours, transfer->piece, size);
    }
    enum walrus_code code =
        source->checksum(source->context, range->segment, range->offset, length, &theirs, transfer->error);
    *same = *same && ours == theirs;
    return code;
}

static enum walrus_code compare(struct transfer *transfer, struct plan *plan, const struct manifest *had)
{
    size_t old_count = 0, first = 0;
    const struct manifest_range *old = manifest_ranges_of(had, plan->segment->id, &old_count);
    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_range *range = &plan->ranges[i];
        while (first < old_count && old[first].offset + old[first].length <= range->offset)
            first++;
        for (size_t j = first; j < old_count && old[j].offset < range->offset + range->length; j++) {
            bool same = false;
            enum walrus_code code = same_beginning(transfer, plan, range, &old[j], &same);
            if (code != WALRUS_OK)
                return code;
            if (same)
                plan->had_bytes[i] = min_u64(range->length, old[j].length);
            else if (!plan->is_staged && old[j].block == range->block)
                transfer->repaired_bytes += min_u64(range->length, old[j].length);
            plan->collides |= !same;
            /* The copy goes on in a block that the source lacks. Equal bytes may mean that the source lost a write. */
            if (!plan->is_staged && old[j].successor != 0 && old[j].successor != range->successor)
                transfer->replaces = true;
        }
        plan->lacks |= plan->had_bytes[i] < range->length;
    }
    return WALRUS_OK;
}

static enum walrus_code copy_bytes(struct transfer *transfer, struct plan *plan, uint64_t from, uint64_t to, bool had)
{
    const struct walrus_point_source *source = &transfer->copy->source;
    enum walrus_code code = WALRUS_OK;
    for (uint64_t at = from; code == WALRUS_OK && at < to; at += TRANSFER_PIECE_BYTES) {
        size_t size = min_u64(to - at, TRANSFER_PIECE_BYTES);
        int rc = had ? io_full_read(plan->old, transfer->piece, size, at) : 0;
        if (!had)
            code = source->read(source->context, plan->segment->id, at, transfer->piece, size, transfer->error);
        if (code != WALRUS_OK)
            return code;
        if (rc == 0)
            rc = io_full_write_bytes(plan->target, transfer->piece, size, at);
        if (rc < 0)
            return error_system(transfer->error, rc, "write %s", plan->name);
        if (at - plan->written_back >= WRITE_BACK_BYTES && plan->target->ops->write_back) {
            plan->target->ops->write_back(plan->target, plan->written_back, at - plan->written_back);
            plan->written_back = at;
        }
        transfer->progress.done_bytes += size;
        transfer->progress.copied_bytes += had ? 0 : size;
        code = report(transfer);
    }
    return code;
}

static enum walrus_code fill(struct transfer *transfer, struct plan *plan)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < plan->count; i++) {
        const struct manifest_range *range = &plan->ranges[i];
        uint64_t split = range->offset + plan->had_bytes[i];
        if (plan->target == plan->old)
            transfer->progress.done_bytes += plan->had_bytes[i];
        else
            code = copy_bytes(transfer, plan, range->offset, split, true);
        if (code == WALRUS_OK)
            code = copy_bytes(transfer, plan, split, range->offset + range->length, false);
    }
    int rc =
        code == WALRUS_OK && (plan->lacks || plan->target != plan->old) ? plan->target->ops->sync(plan->target) : 0;
    return rc < 0 ? error_system(transfer->error, rc, "sync %s", plan->name) : code;
}

/* Whether `present` may have entries of the block or pack with this header. */
static bool has_entries_of(const struct manifest *present, const struct block_header *header)
{
    const struct manifest_topic *topic = manifest_find_topic(present, header->topic_id);
    return topic && header->first_sequence < topic->next_sequence;
}

/*
 * A new range can take the place of blocks that are the only intact copy of its entries. That is usual for a pack,
 * which is therefore checked here. A plain block does so only if the copy has other blocks than the source.
 */
static bool endangers_present(const struct transfer *transfer, const struct plan *plan)
{
    struct file_header segment;
    if (transfer->present->range_count == 0)
        return false;
    bool may_have_packs = file_header_decode(plan->segment->header, FILE_SEGMENT, &segment) != FILE_HEADER_OK ||
                          (segment.incompatible & FORMAT_PACKS) != 0;
    for (size_t i = 0; i < plan->count; i++) {
        const struct manifest_range *range = &plan->ranges[i];
        struct block_header header;
        if (plan->had_bytes[i] > 0)
            continue;
        if (!pack_read_header(plan->target, range->offset, &header)) {
            if (may_have_packs || transfer_drops_blocks(transfer->wanted, transfer->present))
                return true;
        } else if (has_entries_of(transfer->present, &header) &&
                   (!block_header_is_pack(&header) ||
                    pack_check(plan->target, range->offset, &header) != PACK_INTACT)) {
            return true;
        }
    }
    return false;
}

static enum walrus_code choose_target(struct transfer *transfer, struct plan *plan)
{
    struct io *io = transfer->io;
    /*
     * The present point must survive a copy that fails. So a segment file is written in place only if none of its
     * present ranges changes. Otherwise the bytes go to an incoming file, which replaces it at the rollback.
     */
    if (plan->is_staged || (plan->old && !plan->collides && (transfer->in_place || !plan->lacks))) {
        plan->target = plan->old;
        return WALRUS_OK;
    }
    rollback_incoming_name(transfer->wanted->point_id, plan->segment->id, plan->name);
    int rc = io->ops->open(io, plan->name, IO_CREATE, &plan->target);
    return rc < 0 ? error_system(transfer->error, rc, "create %s", plan->name) : WALRUS_OK;
}

/* Opens plan->name as plan->old, if `had` describes the same segment. */
static bool open_old(struct transfer *transfer, struct plan *plan, const struct manifest *had, unsigned flags)
{
    const struct manifest_segment *old = manifest_find_segment(had, plan->segment->id);
    if (!old || memcmp(old->header, plan->segment->header, FILE_HEADER_BYTES) != 0 ||
        transfer->io->ops->open(transfer->io, plan->name, flags, &plan->old) != 0)
        return false;
    if (plan->old->ops->size(plan->old, &plan->old_bytes) < 0)
        plan->old_bytes = 0;
    if (transfer->distrusts) /* the disk counts, not the page cache */
        (void)plan->old->ops->drop_cache(plan->old, 0, 0);
    return true;
}

static bool adopt_staged(struct transfer *transfer, struct plan *plan)
{
    char earlier[INCOMING_NAME_BYTES];
    struct io *io = transfer->io;
    if (!manifest_find_segment(transfer->staged, plan->segment->id))
        return false;
    rollback_incoming_name(transfer->staged->point_id, plan->segment->id, earlier);
    rollback_incoming_name(transfer->wanted->point_id, plan->segment->id, plan->name);
    if (io->ops->rename(io, earlier, plan->name) != 0)
        return false;
    plan->is_staged = open_old(transfer, plan, transfer->staged, 0);
    if (!plan->is_staged)
        (void)io->ops->unlink(io, plan->name);
    return plan->is_staged;
}

static enum walrus_code transfer_segment(struct transfer *transfer, const struct manifest_segment *segment)
{
    struct plan plan = {.segment = segment};
    plan.ranges = manifest_ranges_of(transfer->wanted, segment->id, &plan.count);
    if (plan.count == 0)
        return WALRUS_OK;
    plan.had_bytes = calloc(plan.count, sizeof(*plan.had_bytes));
    if (!plan.had_bytes)
        return error_system(transfer->error, -ENOMEM, "copy the log");
    const struct manifest *had = adopt_staged(transfer, &plan) ? transfer->staged : transfer->present;
    if (!plan.is_staged)
        segment_name(segment->id, plan.name);
    enum walrus_code code =
        plan.is_staged || open_old(transfer, &plan, had, 0) ? compare(transfer, &plan, had) : WALRUS_OK;
    if (!plan.is_staged && manifest_find_segment(had, segment->id) && (!plan.old || plan.collides))
        transfer->replaces = true;
    if (code == WALRUS_OK)
        code = choose_target(transfer, &plan);
    if (code == WALRUS_OK && plan.target)
        code = fill(transfer, &plan);
    if (code == WALRUS_OK && plan.target && !transfer->replaces)
        transfer->replaces = endangers_present(transfer, &plan);
    if (code != WALRUS_OK && (plan.is_staged || (plan.target && plan.target != plan.old)))
        (void)transfer->io->ops->unlink(transfer->io, plan.name);
    if (plan.target && plan.target != plan.old)
        plan.target->ops->close(plan.target);
    if (plan.old)
        plan.old->ops->close(plan.old);
    free(plan.had_bytes);
    return code;
}

enum walrus_code transfer_fetch(struct transfer *transfer, struct walrus_error *error)
{
    const struct manifest *wanted = transfer->wanted;
    transfer->error = error;
    transfer->progress.total_bytes = transfer->progress.done_bytes = transfer->reported_bytes = 0;
    for (size_t i = 0; i < wanted->range_count; i++)
        transfer->progress.total_bytes += wanted->ranges[i].length;
    transfer->piece = malloc(TRANSFER_PIECE_BYTES);
    int rc = transfer->piece ? rollback_remove_incoming(transfer->io, transfer->staged->point_id) : -ENOMEM;
    enum walrus_code code = rc < 0 ? error_system(error, rc, "prepare the copy") : WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < wanted->segment_count; i++)
        code = transfer_segment(transfer, &wanted->segments[i]);
    free(transfer->piece);
    rc = code == WALRUS_OK ? transfer->io->ops->sync_directory(transfer->io) : 0;
    return rc < 0 ? error_system(error, rc, "sync the directory") : code;
}

enum walrus_code transfer_end(struct transfer *transfer, enum walrus_code code, struct walrus_error *error)
{
    transfer->error = error;
    transfer->progress.complete = true;
    transfer->progress.copied_bytes = min_u64(transfer->progress.copied_bytes, transfer->progress.done_bytes);
    if (code == WALRUS_OK)
        code = report(transfer);
    /* Without `present` nothing was fetched, and the incoming files belong to a rollback that is still to finish. */
    if (code != WALRUS_OK && transfer->present)
        (void)rollback_remove_incoming(transfer->io, 0);
    return code;
}

enum walrus_code transfer_point(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                const struct manifest *present, bool in_place, struct walrus_error *error)
{
    const struct manifest none = {0};
    struct transfer transfer = {
        .io = io, .copy = copy, .wanted = wanted, .present = present, .staged = &none, .in_place = in_place};
    return transfer_end(&transfer, transfer_fetch(&transfer, error), error);
}

static int by_offset(const void *key, const void *item)
{
    const struct manifest_range *a = key, *b = item;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

bool transfer_drops_blocks(const struct manifest *wanted, const struct manifest *present)
{
    for (size_t i = 0; i < present->range_count; i++) {
        const struct manifest_range *old = &present->ranges[i];
        size_t count = 0;
        const struct manifest_range *ranges = manifest_ranges_of(wanted, old->segment, &count);
        if (count == 0 || !bsearch(old, ranges, count, sizeof(*old), by_offset))
            return true;
    }
    return false;
}

static enum walrus_code continues_range(struct transfer *transfer, const struct manifest_range *old, bool *continues)
{
    struct plan plan = {.segment = manifest_find_segment(transfer->wanted, old->segment)};
    plan.ranges = manifest_ranges_of(transfer->wanted, old->segment, &plan.count);
    const struct manifest_range *range =
        plan.count > 0 ? bsearch(old, plan.ranges, plan.count, sizeof(*old), by_offset) : NULL;
    segment_name(old->segment, plan.name);
    *continues = range && range->length >= old->length && open_old(transfer, &plan, transfer->present, IO_READ_ONLY);
    if (!*continues)
        return WALRUS_OK;
    enum walrus_code code = same_beginning(transfer, &plan, range, old, continues);
    plan.old->ops->close(plan.old);
    return code;
}

enum walrus_code transfer_continues(struct io *io, const struct walrus_copy *copy, const struct manifest *wanted,
                                    const struct manifest *present, bool *continues, struct walrus_error *error)
{
    struct transfer transfer = {.io = io,
                                .copy = copy,
                                .wanted = wanted,
                                .present = present,
                                .piece = malloc(TRANSFER_PIECE_BYTES),
                                .error = error};
    enum walrus_code code = transfer.piece ? WALRUS_OK : error_system(error, -ENOMEM, "compare the logs");
    *continues = true;
    for (size_t i = 0; code == WALRUS_OK && *continues && i < present->range_count; i++) {
        if (present->ranges[i].successor == 0)
            code = continues_range(&transfer, &present->ranges[i], continues);
    }
    free(transfer.piece);
    return code;
}
