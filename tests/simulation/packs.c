#include "tests/simulation/packs.h"

#include <inttypes.h>

#include "format/manifest.h"
#include "format/pack_frame.h"
#include "format/record_header.h"
#include "network/cluster/replica/saver.h"
#include "store/pack/pack_builder.h"
#include "store/state/log_state.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define TOPIC "packed"
#define IDLE_MS 25000 /* until the last change has had its digest and its image */
#define IMAGE_WAIT_MS 15000
#define LOST_BLOCKS_MAX 256

void packs_choose_config(struct cluster_config *config)
{
    config->compresses_new_log = sim_percent(80);
    config->compression.has_delay = true;
    config->compression.delay_ms = sim_percent(30) ? 0 : 20 + sim_below(200);
}

/* ---- making and reading packs ---- */

static const void *encoding_fiber; /* it decodes each frame again, which is no read */

REPLACE(int, pack_builder_encode, struct pack_builder *builder, const struct pack_source *source)
{
    struct pack_source quick = *source;
    quick.level = PACK_LEVEL_FAST;
    encoding_fiber = fiber_self();
    int outcome = REAL(pack_builder_encode)(builder, &quick);
    encoding_fiber = NULL;
    return outcome;
}

REPLACE(int, frame_decode, struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
        uint8_t *stored, uint8_t *plain, size_t *wrong_byte)
{
    if (encoding_fiber != fiber_self())
        sim_count("frames decoded");
    return REAL(frame_decode)(coder, origin, frame, stored, plain, wrong_byte);
}

REPLACE(int, pack_builder_write, struct pack_builder *builder, struct io_file *file, uint64_t segment_id,
        uint64_t segment_offset)
{
    sim_count("packs written");
    return REAL(pack_builder_write)(builder, file, segment_id, segment_offset);
}

/* ---- the blocks of the stored image ---- */

static const struct replica *replica_with(const struct segment_set *set)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct walrus_log *log = own->replica->service->log;
        if (log != NULL && &log->segments == set)
            return own->replica;
    }
    return NULL;
}

/* The identities of the blocks whose header a fault has destroyed. An open takes their place for free space. */
static uint64_t lost_blocks[LOST_BLOCKS_MAX];
static size_t lost_block_count;

void packs_note_zeroed_page(const uint8_t *page, size_t size)
{
    struct block_header header;
    if (lost_block_count == LOST_BLOCKS_MAX || !block_header_decode(page, size, &header))
        return;
    const uint32_t seed = record_seed(header.salt);
    if (block_header_is_pack(&header))
        lost_blocks[lost_block_count++] = manifest_pack_identity(header.created_ns, seed, header.block_bytes);
    else
        lost_blocks[lost_block_count++] = manifest_block_identity(header.created_ns, seed);
}

static bool is_lost(const struct manifest_range *range)
{
    for (size_t i = 0; i < lost_block_count; i++) {
        if (lost_blocks[i] == range->block)
            return true;
    }
    return false;
}

static bool names_bytes(struct walrus_slice encoded, uint64_t segment, uint64_t offset, uint64_t bytes)
{
    struct manifest manifest = {0};
    size_t count = 0;
    bool is_named = false;
    SIM_CHECK(manifest_decode(encoded.data, encoded.length, &manifest) == 0, "the stored image has no manifest");
    const struct manifest_range *ranges = manifest_ranges_of(&manifest, segment, &count);
    for (size_t i = 0; i < count; i++) {
        if (!is_lost(&ranges[i]))
            is_named |= ranges[i].offset < offset + bytes && offset < ranges[i].offset + ranges[i].length;
    }
    manifest_free(&manifest);
    return is_named;
}

/* Only a crash before the next image would show the loss. */
REPLACE(bool, segment_set_release_run, struct segment_set *set, struct segment *segment, uint64_t offset,
        uint64_t bytes, uint64_t block_count)
{
    const struct replica *replica = set->keeps_blocks ? NULL : replica_with(set);
    struct buffer file = {0};
    struct image *stored = NULL;
    if (replica != NULL && node_files_read_image(&replica->files, &file, NULL) == WALRUS_OK &&
        image_wrap(&file, &stored, NULL) == WALRUS_OK) {
        SIM_CHECK(!names_bytes(stored->manifest, segment->id, offset, bytes),
                  "the block at %" PRIu64 " of segment %" PRIu64 " is freed, but the stored image names it", offset,
                  segment->id);
        sim_count("runs of blocks freed");
    }
    image_release(stored);
    buffer_free(&file);
    return REAL(segment_set_release_run)(set, segment, offset, bytes, block_count);
}

void check_log_keeps_blocks(const struct service *service)
{
    const struct walrus_log *log = service->log;
    SIM_CHECK(log == NULL || log->read_only_errno != 0 || log->segments.keeps_blocks,
              "no point holds the blocks of the stored image, and the log may free them");
}

/* ---- an idle node ---- */

static void stop_packing(struct sim_node *node, void *argument)
{
    (void)argument;
    walrus_compression_set_delay(drill_replica(node)->service->log, SIM_LONG_MS);
}

static void pack_and_await_image(struct sim_node *node, void *argument)
{
    struct replica *replica = drill_replica(node);
    const uint64_t before = saver_packed_state(replica).in_log;
    (void)argument;
    walrus_compression_set_delay(replica->service->log, 0);
    DRILL_AWAIT(saver_packed_state(replica).in_log > before, IMAGE_WAIT_MS, "an idle node packs nothing");
    DRILL_AWAIT(saver_packed_state(replica).in_image > before, IMAGE_WAIT_MS, "an idle node keeps its plain blocks");
    sim_count("images of an idle node with new packs");
}

void packs_drill(void)
{
    if (!sim.settings.config.compresses_new_log || !sim_percent(2))
        return;
    drill_begin();
    struct sim_node *node = drill_leader();
    /* A founder that was killed has found its log, and has left it uncompressed. */
    if (node->config.log.block_bytes_max == BLOCK_ALIGNMENT ||
        !packer_is_on(&drill_replica(node)->service->log->packer))
        return;
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
    SIM_CHECK(node_run(node, stop_packing, NULL), "a node has ended");
    for (unsigned i = 0; i < 8; i++)
        (void)drill_append(node, TOPIC, "this entry is packed");
    sim_sleep_ms(IDLE_MS);
    SIM_CHECK(node_run(node, pack_and_await_image, NULL), "a node has ended");
}
