#include "network/cluster/replica/fetch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"

#define CALL_TIMEOUT_MS 30000
#define PROGRESS_INTERVAL_MS 2000

struct fetch {
    struct replica *replica;
    const struct fetch_order *order;
    struct peer peer;
    uint64_t reported_ms;
    uint64_t bytes_per_s; /* 0: no limit */
    uint64_t free_at_ns;  /* when the limit allows the next read */
};

static enum walrus_code ask(struct fetch *fetch, const struct peer_call *call, void *result, size_t size,
                            struct walrus_error *error)
{
    struct walrus_slice got = {0};
    enum walrus_code code = peer_call(&fetch->peer, call, CALL_TIMEOUT_MS, &got, error);
    if (code == WALRUS_OK && got.length != size)
        return service_fail(error, WALRUS_E_IO, EPROTO, "%s sent a reply of the wrong size", fetch->peer.address);
    if (code == WALRUS_OK && size > 0)
        memcpy(result, got.data, size);
    return code;
}

static enum walrus_code read_range(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                   struct walrus_error *error)
{
    struct fetch *fetch = context;
    uint64_t now_ns = monotonic_ns();
    for (; now_ns < fetch->free_at_ns && replica_wait(fetch->replica, (fetch->free_at_ns - now_ns) / 1000000 + 1);)
        now_ns = monotonic_ns();
    if (fetch->bytes_per_s != 0)
        fetch->free_at_ns = now_ns + size * 1000000000 / fetch->bytes_per_s;
    return ask(fetch, &(struct peer_call){CALL_READ, {segment, offset, size}}, buffer, size, error);
}

static enum walrus_code on_progress(void *context, const struct walrus_copy_progress *progress,
                                    struct walrus_error *error)
{
    struct fetch *fetch = context;
    struct replica *replica = fetch->replica;
    if (replica_is_stopping(replica))
        return service_fail(error, WALRUS_E_TIMED_OUT, EINTR, "the copy was interrupted");
    if (progress->copied_bytes == 0)
        return WALRUS_OK;
    replica->fetch_done_bytes = progress->done_bytes;
    replica->fetch_total_bytes = progress->total_bytes;
    if (progress->complete || monotonic_ms() >= fetch->reported_ms + PROGRESS_INTERVAL_MS) {
        fetch->reported_ms = monotonic_ms();
        /* The last count can exceed the others, because it includes what was read only to find entries. */
        say(SAY_INFO,
            "catching up from %s: %" PRIu64 " of %" PRIu64 " KiB are in place; %" PRIu64 " KiB came over the network",
            fetch->peer.address, progress->done_bytes >> 10, progress->total_bytes >> 10, progress->copied_bytes >> 10);
    }
    return WALRUS_OK;
}

static bool distrusts(void *context, uint64_t segment)
{
    return suspects_include(&((struct fetch *)context)->order->suspects, segment);
}

static bool gives_up(void *context)
{
    const struct fetch_order *order = ((struct fetch *)context)->order;
    return order->gives_up != NULL && order->gives_up(order->context);
}

static enum walrus_code get_image(struct fetch *fetch, struct image **image, struct walrus_error *error)
{
    const struct fetch_order *order = fetch->order;
    struct walrus_slice got = {0};
    struct buffer bytes = {0};
    enum walrus_code code = peer_dial(fetch->replica, order->address, 0, PURPOSE_CALLS, &fetch->peer, error);
    if (code == WALRUS_OK)
        code = peer_call(&fetch->peer, &(struct peer_call){CALL_IMAGE, {order->least_index}}, CALL_TIMEOUT_MS, &got,
                         error);
    if (code != WALRUS_OK)
        return code;
    buffer_append(&bytes, got.data, got.length);
    buffer_free(&fetch->peer.reply);
    code = image_wrap(&bytes, image, error);
    /* A node of level 1 sends the image that it has. */
    if (code == WALRUS_OK && (*image)->index < order->least_index)
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "its snapshot is too old");
    return code;
}

enum walrus_code fetch_image(struct replica *replica, const struct fetch_order *order, struct image **image,
                             struct walrus_error *error)
{
    struct fetch fetch = {.replica = replica, .order = order, .peer.link.fd = -1, .reported_ms = monotonic_ms()};
    struct image *theirs = NULL;
    void *manifest = NULL;
    size_t size = 0;
    INVARIANT(order->address != NULL || order->state != NULL);
    /* A repair keeps this node's state. It is not for a state that was outvoted, and must not give one up. */
    INVARIANT(order->state == NULL || (!order->keeps_nothing && order->gives_up == NULL));
    pthread_mutex_lock(&replica->mutex);
    if (replica->config.order.is_placed && !replica->identity.joined)
        fetch.bytes_per_s = replica->config.move_bytes_per_s;
    pthread_mutex_unlock(&replica->mutex);
    enum walrus_code code = order->address != NULL ? get_image(&fetch, &theirs, error) : WALRUS_OK;
    const struct image *state = order->state != NULL ? order->state : theirs;
    if (code == WALRUS_OK && state != NULL) {
        const struct walrus_merge merge = {
            .state = state->manifest,
            .copy = {.manifest = theirs != NULL ? theirs->manifest : (struct walrus_slice){0},
                     .source = {.read = read_range, .context = &fetch},
                     .destination = replica->config.log.data_dir,
                     .progress = on_progress,
                     .context = &fetch},
            .keeps_nothing = order->keeps_nothing,
            .distrusts = distrusts,
            .gives_up = gives_up};
        code = walrus_point_merge(&merge, &manifest, &size, error);
        if (code == WALRUS_E_DAMAGED && theirs != NULL)
            (void)ask(&fetch, &(struct peer_call){CALL_SUSPECT, {error->segment}}, NULL, 0, NULL);
        if (code == WALRUS_OK)
            code = image_with_manifest(state, (struct walrus_slice){manifest, size}, image, error);
    }
    /* Raft does not send the entries up to this index again. */
    INVARIANT(code != WALRUS_OK || (*image)->index >= order->least_index);
    replica->fetch_total_bytes = 0;
    free(manifest);
    image_release(theirs);
    peer_close(&fetch.peer);
    return code;
}
