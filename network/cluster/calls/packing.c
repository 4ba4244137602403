#include "network/cluster/calls/packing.h"

#include "service/base/clock.h"
#include "network/cluster/replica/applier.h"
#include "network/cluster/replica/saver.h"
#include "network/cluster/replica/space.h"

#define LOOK_INTERVAL_MS 10

/* The packer may go on meanwhile, so any image that has all earlier packs ends the wait. */
static void await_image(struct replica *replica)
{
    const uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    const struct packed_state first = saver_packed_state(replica);
    struct packed_state now = first;
    if (first.in_log != first.in_image)
        applier_save(replica->applier, 0);
    while (now.in_log != now.in_image && (now.in_image == first.in_image || now.in_image < first.in_log) &&
           !replica->is_full && monotonic_ms() < deadline_ms && replica_wait(replica, LOOK_INTERVAL_MS))
        now = saver_packed_state(replica);
}

static enum walrus_code on_step(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    struct replica *replica = context;
    struct space_draw draw = {.replica = replica};
    enum walrus_code code;
    do
        code = compress_answer(replica->service, compress_step_here, argument, reply, error);
    while (space_retry(&draw, code == WALRUS_E_NO_SPACE));
    if (code == WALRUS_OK)
        await_image(replica);
    return code;
}

enum walrus_code replica_offer_packing(struct replica *replica, struct walrus_error *error)
{
    const struct service_offer offer = {COMPRESS_STEP_REQUEST, .changes = true, .handle = on_step, .context = replica};
    return service_offer(replica->service, &offer, error);
}
