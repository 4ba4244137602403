#include "store/pack/pack_round.h"

#include <errno.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "store/files/must.h"
#include "store/files/sabotage.h"
#include "store/pack/pack_damage.h"
#include "store/topic/directory_space.h"
#include "store/topic/sync.h"

#define ROUND_BYTES ((uint64_t)64 << 20)
#define BRIEF_ROUND_BYTES ((uint64_t)4 << 20)
#define ROUND_BLOCKS 1024U
/* The small blocks of quiet topics make poorer packs, and at their size a higher level costs little. */
#define SMALL_BLOCK_BYTES ((uint64_t)192 << 10)
#define SMALL_BLOCK_LEVEL 9
/* With less free space than this, each pack frees its block before the next one is written. */
#define SHORT_OF_SPACE_BYTES ((uint64_t)256 << 20)

/* Holds a reference to the topic and to the plain block, and owns the pack until the topic has it. */
struct pack_switch {
    struct walrus_topic *topic;
    struct block *plain;
    struct block *pack;
    uint8_t header[BLOCK_HEADER_MAX];
};

enum walrus_code pack_round_check_log(struct walrus_log *log, struct walrus_error *error)
{
    if (atomic_load(&log->syncs.any_failed))
        return error_set(error, WALRUS_E_REFUSED, 0, "%s", sync_figures_refusal(&log->syncs));
    if (atomic_load(&log->segments.cannot_punch))
        return error_set(error, WALRUS_E_IO, EOPNOTSUPP,
                         "the file system cannot punch holes, so packing would free no space");
    return WALRUS_OK;
}

enum walrus_code pack_round_prepare(struct pack_round *round, const struct block *block, struct walrus_error *error)
{
    struct walrus_log *log = round->log;
    if (round->is_prepared)
        return WALRUS_OK;
    segment_set_try_punching(&log->segments, block->segment);
    enum walrus_code code = pack_round_check_log(log, error);
    if (code == WALRUS_OK && !catalog_has(&log->catalog, FORMAT_PACKS)) /* a repair may have dropped the feature */
        code = catalog_require(&log->catalog, FORMAT_PACKS, error);
    round->is_prepared = code == WALRUS_OK;
    return code;
}

bool pack_round_is_full(const struct pack_round *round)
{
    uint64_t bytes_max = round->is_brief ? BRIEF_ROUND_BYTES : ROUND_BYTES;
    return round->done_bytes >= bytes_max || round->count >= ROUND_BLOCKS ||
           (round->is_short_of_space && round->count > 0);
}

static uint64_t free_bytes_of(const struct walrus_log *log)
{
    uint64_t free_bytes = 0;
    return log->io->ops->free_bytes(log->io, &free_bytes) == 0 ? free_bytes : UINT64_MAX;
}

static bool is_short_of_space(const struct walrus_log *log)
{
    uint64_t free_bytes = free_bytes_of(log);
    return free_bytes - min_u64(free_bytes, log->options.free_bytes_min) < SHORT_OF_SPACE_BYTES;
}

bool pack_round_disk_is_full(const struct walrus_log *log)
{
    return free_bytes_of(log) < log->options.block_bytes_max;
}

/* A pack frees more than it takes, so free_bytes_min does not apply to it. */
bool pack_round_has_room(struct walrus_log *log, const struct block *block)
{
    uint64_t most = min_u64(block->disk_bytes, atomic_load(&block->end_place) + 2 * (uint64_t)BLOCK_ALIGNMENT);
    return free_bytes_of(log) >= most - min_u64(most, ballast_offers(&log->room.ballast, BALLAST_FOR_PACK));
}

/* Lets room_make() see that the packer holds a block of a topic that was deleted or trimmed meanwhile. */
static void note_held(struct walrus_log *log, struct walrus_topic *topic, uint64_t end_sequence)
{
    pthread_mutex_lock(&log->room.packing_lock);
    log->room.packing_topic = topic;
    log->room.packing_end_sequence = end_sequence;
    pthread_mutex_unlock(&log->room.packing_lock);
}

/* ---- steps 1 and 2 ---- */

/* A pack proves its entries durable, and a batch in it complete in every topic. */
static enum walrus_code make_durable(struct walrus_topic *topic, uint64_t end_sequence, struct walrus_error *error)
{
    pthread_mutex_lock(&topic->lock);
    bool is_durable = topic_durable_sequence_locked(topic) >= end_sequence;
    pthread_mutex_unlock(&topic->lock);
    return is_durable || SABOTAGED(pack_before_data) ? WALRUS_OK : topic_sync_all(topic, error);
}

static int level_for(const struct block *block, bool hurries)
{
    if (hurries)
        return PACK_LEVEL_FAST;
    return block->bytes <= SMALL_BLOCK_BYTES ? SMALL_BLOCK_LEVEL : PACK_LEVEL;
}

static bool exceeds_budget(struct walrus_topic *topic)
{
    pthread_mutex_lock(&topic->lock);
    const enum space_level level = directory_space_level_locked(topic);
    pthread_mutex_unlock(&topic->lock);
    return level != SPACE_WITHIN;
}

static int encode(struct pack_round *round, struct walrus_topic *topic, const struct block *block,
                  uint64_t end_sequence)
{
    struct packer *packer = &round->log->packer;
    bool hurries = pack_round_is_in_background(round) && packer->is_far_behind;
    bool may_rest = pack_round_is_in_background(round) && !round->is_short_of_space && !exceeds_budget(topic);
    const struct pack_source source = {.file = block->segment->file,
                                       .segment_offset = block->segment_offset,
                                       .seed = block->seed,
                                       .end_sequence = end_sequence,
                                       .used_bytes = atomic_load(&block->end_place),
                                       .level = level_for(block, hurries),
                                       .stores_steps = catalog_has(&round->log->catalog, FORMAT_LOGGED_TIMES),
                                       .stops = pack_round_is_in_background(round) ? &packer->stops : NULL,
                                       .after_frame = may_rest ? pack_pace_after_frame : NULL,
                                       .context = round->pace};
    if (round->pace && !may_rest) /* work without rests leaves no debt */
        pack_pace_begin(round->pace, round->log);
    if (!packer->builder)
        packer->builder = pack_builder_create();
    return packer->builder ? pack_builder_encode(packer->builder, &source) : -ENOMEM;
}

/* The pack of `plain`, without its place. */
static struct block describe_pack(const struct block *plain, const struct block_header *header)
{
    return (struct block){.bytes = header->pack.plain_bytes,
                          .disk_bytes = header->block_bytes,
                          .index = plain->index,
                          .previous_index = plain->previous_index,
                          .first_sequence = plain->first_sequence,
                          .first_offset = plain->first_offset,
                          .created_ns = plain->created_ns,
                          .first_place = plain->first_place,
                          .seed = plain->seed,
                          .references = 1,
                          .end_place = min_u64(atomic_load(&plain->end_place), header->pack.plain_bytes),
                          .closed = true};
}

/* Gives up a pack that no topic has. Its plain block takes no more entries, so a crash may safely bring it back. */
static void withdraw(struct walrus_topic *topic, struct block *pack)
{
    pack->is_twin = true;
    topic_block_release(topic, pack);
}

static enum walrus_code write_body(struct pack_round *round, struct pack_switch *made, struct walrus_error *error)
{
    struct walrus_log *log = round->log;
    struct pack_builder *builder = log->packer.builder;
    struct block fields = describe_pack(made->plain, pack_builder_header(builder));
    struct ballast_draw draw = {&log->room.ballast, BALLAST_FOR_PACK, fields.disk_bytes, 0};
    enum walrus_code code;
    do
        code = segment_set_allocate(&log->segments, SEGMENT_LANE_PACKS, fields.disk_bytes, 0, true, &fields.segment,
                                    &fields.segment_offset, error);
    while (ballast_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code != WALRUS_OK)
        return code;
    made->pack = block_create_pack(&fields, &log->frames, log->log_id);
    if (!made->pack) {
        (void)segment_set_release(&log->segments, fields.segment, fields.segment_offset, fields.disk_bytes);
        return error_system(error, -ENOMEM, "write a pack");
    }
    /* On btrfs a second write to a page needs space again, although the page was reserved. */
    int rc;
    do
        rc = pack_builder_write(builder, fields.segment->file, fields.segment->id, fields.segment_offset);
    while (ballast_retry(&draw, io_lacks_room(rc)));
    sync_point_note_write(&fields.segment->sync);
    if (rc < 0) {
        withdraw(made->topic, made->pack);
        return error_system(error, rc, "write a pack");
    }
    (void)block_header_encode(pack_builder_header(builder), made->header);
    return WALRUS_OK;
}

static enum walrus_code add(struct pack_round *round, struct walrus_topic *topic, struct block *block,
                            uint64_t end_sequence, struct walrus_error *error)
{
    MUST(!block->pack && catalog_has(&round->log->catalog, FORMAT_PACKS));
    round->is_short_of_space = is_short_of_space(round->log);
    /*
     * The list and the caller have a reference each. So does a replica's image, which is replaced after packing. Any
     * other may be a point's, which would keep the space in use.
     */
    uint32_t own_references = round->log->is_replica ? 3 : 2;
    bool is_held = atomic_load(&block->references) > own_references || atomic_load(&round->log->segments.keeps_blocks);
    if (round->is_short_of_space && pack_round_is_in_background(round) && is_held)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "a reader or a backup holds the block");
    if (!ARRAY_RESERVE(&round->switches, &round->capacity, round->count + 1))
        return error_system(error, -ENOMEM, "pack a block");
    enum walrus_code code = make_durable(topic, end_sequence, error);
    if (code != WALRUS_OK)
        return code;
    int outcome = encode(round, topic, block, end_sequence);
    if (outcome == -ECANCELED)
        return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "the round was cut short");
    if (outcome == -ENOMEM)
        return error_system(error, outcome, "pack a block");
    if (outcome == PACK_UNSOUND || outcome < 0)
        pack_damage_report(topic, block, round->log->packer.builder);
    if (outcome != PACK_READY) {
        topic_leave_plain(topic, block, outcome > 0);
        round->done_bytes += block->disk_bytes;
        return WALRUS_OK;
    }
    struct pack_switch *made = &round->switches[round->count];
    made->topic = topic;
    made->plain = block;
    code = write_body(round, made, error);
    if (code != WALRUS_OK)
        return code;
    topic_acquire(topic);
    atomic_fetch_add(&block->references, 1);
    round->count++;
    round->done_bytes += block->disk_bytes;
    return WALRUS_OK;
}

enum walrus_code pack_round_add(struct pack_round *round, struct walrus_topic *topic, struct block *block,
                                uint64_t end_sequence, struct walrus_error *error)
{
    size_t count = round->count;
    note_held(round->log, topic, end_sequence);
    enum walrus_code code = add(round, topic, block, end_sequence, error);
    if (round->count == count)
        note_held(round->log, NULL, 0);
    return code;
}

/* ---- steps 3 to 5 ---- */

static int sync_packs(const struct pack_round *round)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < round->count; i++)
        rc = sync_point_wait_all(&round->switches[i].pack->segment->sync);
    return rc;
}

static int write_headers(const struct pack_round *round)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < round->count; i++) {
        const struct block *pack = round->switches[i].pack;
        struct ballast_draw draw = {&round->log->room.ballast, BALLAST_FOR_PACK, pack->first_place, 0};
        do
            rc = io_full_write_bytes(pack->segment->file, round->switches[i].header, pack->first_place,
                                     pack->segment_offset);
        while (ballast_retry(&draw, io_lacks_room(rc)));
        sync_point_note_write(&pack->segment->sync);
    }
    return rc;
}

static int commit(const struct pack_round *round)
{
    /* The record of a new segment file must be durable too, or its loss would go unnoticed. */
    int rc = round->count > 0 ? sync_point_wait_all(&round->log->catalog.sync) : 0;
    if (rc == 0 && !SABOTAGED(pack_header_early))
        rc = sync_packs(round);
    if (rc == 0)
        rc = write_headers(round);
    if (rc == 0 && !SABOTAGED(pack_unsynced))
        rc = sync_packs(round);
    return rc;
}

enum walrus_code pack_round_finish(struct pack_round *round, struct walrus_error *error)
{
    int rc = commit(round);
    note_held(round->log, NULL, 0);
    for (size_t i = 0; i < round->count; i++) {
        struct pack_switch *made = &round->switches[i];
        uint64_t saved_bytes = made->plain->disk_bytes - made->pack->disk_bytes;
        if (rc == 0 && topic_replace_block(made->topic, made->plain, made->pack))
            round->saved_bytes += saved_bytes;
        else
            withdraw(made->topic, made->pack);
        topic_block_release(made->topic, made->plain);
        topic_release(made->topic);
    }
    free(round->switches);
    round->switches = NULL;
    round->count = round->capacity = 0;
    return rc < 0 ? error_system(error, rc, "write a pack") : WALRUS_OK;
}
