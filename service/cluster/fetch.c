#include "service/cluster/fetch.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/say.h"

#define CALL_TIMEOUT_MS 30000
#define IMAGE_TIMEOUT_MS 120000
#define PROGRESS_INTERVAL_MS 2000

struct fetch {
    struct shard *shard;
    struct peer *peer;
    uint64_t reported_ms;
};

static enum walrus_code ask(struct fetch *fetch, const struct peer_call *call, void *result, size_t size,
                            struct walrus_error *error)
{
    struct walrus_slice got = {0};
    enum walrus_code code = peer_call(fetch->peer, call, CALL_TIMEOUT_MS, &got, error);
    if (code == WALRUS_OK && got.length != size)
        return service_fail(error, WALRUS_E_IO, EPROTO, "%s sent a reply of the wrong size", fetch->peer->address);
    if (code == WALRUS_OK && size > 0)
        memcpy(result, got.data, size);
    return code;
}

static enum walrus_code read_range(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                   struct walrus_error *error)
{
    return ask(context, &(struct peer_call){CALL_READ, {segment, offset, size}}, buffer, size, error);
}

static enum walrus_code checksum_range(void *context, uint64_t segment, uint64_t offset, uint64_t size, uint32_t *crc,
                                       struct walrus_error *error)
{
    uint8_t number[8] = {0};
    enum walrus_code code =
        ask(context, &(struct peer_call){CALL_CHECKSUM, {segment, offset, size}}, number, sizeof number, error);
    *crc = (uint32_t)wire_load64(number);
    return code;
}

static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    struct fetch *fetch = context;
    struct shard *shard = fetch->shard;
    const struct cluster_config *config = &shard->config;
    if (shard->stopping || (config->is_cancelled != NULL && config->is_cancelled(config->context)))
        return service_fail(error, WALRUS_E_TIMED_OUT, EINTR, "the copy was interrupted");
    shard->fetch_done_bytes = progress->done_bytes;
    shard->fetch_total_bytes = progress->total_bytes;
    if ((progress->complete && progress->total_bytes > 0) ||
        monotonic_ms() >= fetch->reported_ms + PROGRESS_INTERVAL_MS) {
        fetch->reported_ms = monotonic_ms();
        say(SAY_INFO, "catching up from %s: %" PRIu64 " of %" PRIu64 " KiB, of which %" PRIu64 " were fetched",
            fetch->peer->address, progress->done_bytes >> 10, progress->total_bytes >> 10,
            progress->copied_bytes >> 10);
    }
    return progress->complete ? ask(fetch, &(struct peer_call){.operation = CALL_CONFIRM}, NULL, 0, error) : WALRUS_OK;
}

enum walrus_code fetch_image(struct shard *shard, struct peer *peer, const struct image *present, struct image **image,
                             struct walrus_error *error)
{
    struct fetch fetch = {.shard = shard, .peer = peer, .reported_ms = monotonic_ms()};
    struct walrus_slice got = {0};
    struct buffer bytes = {0};
    struct image *fetched = NULL;
    enum walrus_code code =
        peer_call(peer, &(struct peer_call){.operation = CALL_IMAGE}, IMAGE_TIMEOUT_MS, &got, error);
    if (code != WALRUS_OK)
        return code;
    buffer_append(&bytes, got.data, got.length);
    buffer_free(&peer->reply);
    code = image_wrap(&bytes, &fetched, error);
    if (code != WALRUS_OK)
        return code;
    const struct walrus_copy copy = {.manifest = fetched->manifest,
                                     .source = {.read = read_range, .checksum = checksum_range, .context = &fetch},
                                     .destination = shard->config.log.data_dir,
                                     .progress = on_progress,
                                     .context = &fetch};
    code = walrus_point_stage(&copy, present != NULL ? present->manifest : (struct walrus_slice){0}, error);
    shard->fetch_total_bytes = 0;
    if (code == WALRUS_OK)
        *image = fetched;
    else
        image_release(fetched);
    return code;
}
