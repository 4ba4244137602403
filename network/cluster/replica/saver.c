#include "network/cluster/replica/saver.h"

#include <inttypes.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/cluster/replica/health.h"
#include "network/cluster/replica/space.h"
#include "service/core/points.h"

#define RETRY_MS 500
#define LOOK_INTERVAL_MS 1000
#define PACKS_WAIT_MS 10000
#define MUCH_BYTES ((uint64_t)1 << 20)

enum walrus_code saver_write(struct replica *replica, const struct image *image, struct walrus_error *error)
{
    struct space_draw draw = {.replica = replica};
    enum walrus_code code;
    do
        code = node_files_write_image(&replica->files, &image->bytes, error);
    while (space_retry(&draw, code == WALRUS_E_NO_SPACE));
    return code;
}

static void note_failure(struct replica *replica, const struct walrus_error *error)
{
    if (error->code == WALRUS_E_NO_SPACE) {
        health_set_full(replica, true);
    } else if (error->code == WALRUS_E_IO || error->code == WALRUS_E_REFUSED) {
        /* Either image may be the stored one now, so the blocks of both must stay. */
        walrus_point_preserve(replica->service->log);
        health_report_damage(replica, error);
    } else {
        replica_complain(replica, "cannot store a snapshot, and will try again: %s", error->message);
    }
}

static void *store(void *argument)
{
    struct saver *saver = argument;
    struct replica *replica = saver->replica;
    struct walrus_error error;
    /*
     * A replica does not sync its appends. An image only names the blocks of the entries, and lets Raft drop its own
     * copy of them. So the blocks must be durable before the image is.
     */
    if (walrus_sync(replica->service->log, &error) == WALRUS_OK &&
        saver_write(replica, saver->image, &error) == WALRUS_OK) {
        say(SAY_DEBUG, "stored a snapshot at index %" PRIu64, saver->image->index);
        health_set_full(replica, false);
        replica_set_image(replica, saver->image);
        saver->image = NULL;
    } else {
        note_failure(replica, &error);
    }
    saver->has_ended = true;
    return NULL;
}

static void fail(struct saver *saver)
{
    image_release(saver->image);
    saver->image = NULL;
    saver->is_owed = true;
    saver->unsaved_bytes += saver->saving_bytes;
    saver->retry_at_ms = monotonic_ms() + RETRY_MS;
}

void saver_await(struct saver *saver)
{
    if (saver->is_running)
        pthread_join(saver->thread, NULL);
    saver->is_running = false;
    if (saver->image != NULL)
        fail(saver);
}

void saver_owe(struct saver *saver, uint64_t index)
{
    saver->is_owed = true;
    saver->owed_index = index > saver->owed_index ? index : saver->owed_index;
}

struct packed_state saver_packed_state(struct replica *replica)
{
    struct service *service = replica->service;
    struct packed_state state = {0};
    points_use_log(service->points);
    const bool has_log = service->log != NULL;
    const uint64_t in_log = has_log ? image_packed_bytes(service->log) : 0;
    points_leave_log(service->points);
    pthread_mutex_lock(&replica->mutex);
    if (has_log && replica->image != NULL)
        state = (struct packed_state){.in_log = in_log, .in_image = replica->image->packed_bytes};
    pthread_mutex_unlock(&replica->mutex);
    return state;
}

static uint64_t block_bytes_of(struct service *service)
{
    struct walrus_compression_info info = {0};
    points_use_log(service->points);
    if (service->log != NULL)
        walrus_compression_info(service->log, &info);
    points_leave_log(service->points);
    return info.space.disk_bytes;
}

/*
 * The stored image also holds trimmed blocks and deleted topics. Raft's snapshots replace it, but they need space that
 * may be lacking, and an idle cluster takes none. The log counts the blocks of a deleted topic for as long as the image
 * holds them.
 */
static void look_for_trims(struct saver *saver)
{
    struct replica *replica = saver->replica;
    const uint64_t bytes = block_bytes_of(replica->service);
    const bool holds_more = bytes < saver->peak_bytes || replica->machine.removals != saver->removals;
    if (holds_more && !replica->keeps_files && (space_lacks_segment(replica) || space_is_low(replica)))
        saver_owe(saver, 0);
    saver->peak_bytes = MAX(saver->peak_bytes, bytes);
}

/*
 * The stored image holds the plain blocks of later packs, so only the next image frees them. A busy replica takes that
 * one anyway, so the saver waits as long for it, unless the blocks are more than the room that is left.
 */
static void look_for_packs(struct saver *saver, uint64_t now_ms)
{
    struct replica *replica = saver->replica;
    const struct packed_state packed = saver_packed_state(replica);
    if (packed.in_log == packed.in_image) {
        saver->packs_seen_ms = 0;
        return;
    }
    if (saver->packs_seen_ms == 0)
        saver->packs_seen_ms = now_ms;
    const bool needs_room = packed.in_log > packed.in_image + replica->space.own_room_bytes;
    if (needs_room || now_ms >= saver->packs_seen_ms + PACKS_WAIT_MS)
        saver_owe(saver, 0);
}

static void look_for_held_blocks(struct saver *saver)
{
    const uint64_t now_ms = monotonic_ms();
    if (saver->is_owed || saver->is_running || now_ms < saver->looked_ms + LOOK_INTERVAL_MS)
        return;
    saver->looked_ms = now_ms;
    look_for_trims(saver);
    look_for_packs(saver, now_ms);
    if (saver->unsaved_bytes >= MUCH_BYTES && space_lacks_segment(saver->replica))
        saver_owe(saver, 0);
}

static void begin_save(struct saver *saver)
{
    struct walrus_error error;
    saver->is_owed = false;
    saver->saving_bytes = saver->unsaved_bytes;
    saver->unsaved_bytes = 0;
    saver->has_ended = false;
    saver->packs_seen_ms = 0;
    saver->peak_bytes = block_bytes_of(saver->replica->service);
    saver->removals = saver->replica->machine.removals;
    saver->is_running = machine_save(&saver->replica->machine, saver->owed_index, &saver->image, &error) == WALRUS_OK &&
                        replica_start_thread(&saver->thread, "walrus-snapshot", store, saver, &error) == WALRUS_OK;
    if (!saver->is_running) {
        note_failure(saver->replica, &error);
        fail(saver);
    }
}

void saver_work(struct saver *saver)
{
    if (saver->is_running && saver->has_ended)
        saver_await(saver);
    look_for_held_blocks(saver);
    if (saver->is_owed && !saver->is_running && monotonic_ms() >= saver->retry_at_ms)
        begin_save(saver);
}

void saver_finish(struct saver *saver)
{
    saver_await(saver);
    if (saver->unsaved_bytes < MUCH_BYTES)
        return;
    begin_save(saver);
    saver_await(saver);
}
