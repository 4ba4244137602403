#include "fs/views/line_stamp.h"

#include <pthread.h>
#include <string.h>

#include "service/base/buffer.h"
#include "service/base/invariant.h"
#include "service/base/random_id.h"
#include "service/core/broker.h"
#include "service/core/lines.h"

/* An epoch has 31 bits, and a file needs one for each of its lines. */
static constexpr uint32_t FIRST_EPOCH_MAX = 1 << 30;

static struct {
    pthread_mutex_t mutex;
    struct buffer stamps; /* a stack, so that few producers serve most lines */
} spare = {.mutex = PTHREAD_MUTEX_INITIALIZER};

struct line_stamp line_stamp_take(void)
{
    struct line_stamp stamp = {};
    pthread_mutex_lock(&spare.mutex);
    if (spare.stamps.length > 0) {
        spare.stamps.length -= sizeof stamp;
        memcpy(&stamp, spare.stamps.bytes + spare.stamps.length, sizeof stamp);
    }
    pthread_mutex_unlock(&spare.mutex);
    return stamp.producer != 0 ? stamp : (struct line_stamp){.producer = random_id() >> 1 | 1};
}

struct line_stamp line_stamp_next(struct line_stamp stamp)
{
    return (struct line_stamp){.producer = stamp.producer, .epoch = stamp.epoch + 1};
}

void line_stamp_give_back(struct line_stamp stamp)
{
    const struct line_stamp next = line_stamp_next(stamp);
    if (stamp.producer != 0 && next.epoch <= FIRST_EPOCH_MAX) {
        pthread_mutex_lock(&spare.mutex);
        buffer_append(&spare.stamps, &next, sizeof next);
        pthread_mutex_unlock(&spare.mutex);
    }
}

enum walrus_code line_stamp_append(struct line_stamp stamp, struct service_topic *topic, struct walrus_slice line,
                                   unsigned flags, struct walrus_error *error)
{
    INVARIANT(stamp.producer != 0);
    struct service_batch batch = {.topic = topic,
                                  .entries = &line,
                                  .count = 1,
                                  .flags = flags,
                                  .has_producer = true,
                                  .producer = {.id = stamp.producer, .epoch = stamp.epoch}};
    const enum walrus_code code = service_batch_append(&batch, error);
    if (code == SERVICE_E_FENCED) {
        return (flags & WALRUS_DURABLE) != 0 ? service_topic_sync(topic, error) : WALRUS_OK;
    }
    return code;
}
