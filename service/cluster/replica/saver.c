#include "service/cluster/replica/saver.h"

#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/health.h"
#include "service/cluster/replica/space.h"

#define RETRY_MS 500

enum walrus_code saver_write(struct replica *replica, const struct image *image, struct walrus_error *error)
{
    enum walrus_code code = node_files_write_image(&replica->files, &image->bytes, error);
    if (code == WALRUS_E_NO_SPACE && space_release_ballast(replica))
        code = node_files_write_image(&replica->files, &image->bytes, error);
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

void saver_work(struct saver *saver)
{
    struct walrus_error error;
    if (saver->is_running && saver->has_ended)
        saver_await(saver);
    if (!saver->is_owed || saver->is_running || monotonic_ms() < saver->retry_at_ms)
        return;
    saver->is_owed = false;
    saver->has_ended = false;
    saver->is_running = machine_save(&saver->replica->machine, saver->owed_index, &saver->image, &error) == WALRUS_OK &&
                        replica_start_thread(&saver->thread, "walrus-snapshot", store, saver, &error) == WALRUS_OK;
    if (!saver->is_running) {
        note_failure(saver->replica, &error);
        fail(saver);
    }
}
