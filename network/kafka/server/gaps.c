#include "network/kafka/server/gaps.h"

#include "service/base/clock.h"

#define EXCUSE_MS 30000
#define NUMBERS (UINT32_C(1) << 31) /* 0 follows the last one */
#define HASH_PRIME UINT64_C(0x100000001b3)

/* No shorter than the life of an unused slot, so that a producer which has left and comes back gets a new wait. */
static constexpr uint64_t GAP_WAIT_MS = 10000;

/* The client needs only a moment to queue its first batch again. */
static constexpr uint64_t STRANGER_WAIT_MS = 1000;

static bool may_pass(enum kafka_error error)
{
    return error == KAFKA_E_REQUEST_TIMED_OUT || error == KAFKA_E_STORAGE_ERROR ||
           error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_E_CORRUPT_MESSAGE ||
           error == KAFKA_E_NOT_ENOUGH_REPLICAS;
}

struct kafka_stream_place kafka_gaps_place(struct walrus_slice topic, int32_t partition, struct walrus_slice records)
{
    struct kafka_stream_place place = {0};
    uint64_t hash = 0;
    if (!kafka_batch_peek_producer(records, &hash, &place.number))
        return place;
    hash = (hash * HASH_PRIME ^ (uint32_t)partition) * HASH_PRIME;
    for (size_t i = 0; i < topic.length; i++)
        hash = (hash ^ ((const uint8_t *)topic.data)[i]) * HASH_PRIME;
    place.stream = hash != 0 ? hash : 1;
    return place;
}

static struct kafka_stream_place *find(struct kafka_gaps *gaps, uint64_t stream)
{
    for (size_t i = 0; i < gaps->count; i++) {
        if (gaps->refused[i].stream == stream)
            return &gaps->refused[i];
    }
    return NULL;
}

static bool is_after(uint32_t number, uint32_t other)
{
    uint32_t distance = (number - other) % NUMBERS;
    return distance > 0 && distance < NUMBERS / 2;
}

bool kafka_gaps_is_early(struct kafka_gaps *gaps, struct kafka_stream_place place)
{
    struct kafka_stream_place *refused = find(gaps, place.stream);
    if (refused == NULL)
        return false;
    if (is_after(place.number, refused->number))
        return true;
    *refused = gaps->refused[--gaps->count];
    return false;
}

bool kafka_gaps_note(struct kafka_gaps *gaps, struct kafka_stream_place place)
{
    struct kafka_stream_place *refused = find(gaps, place.stream);
    if (place.stream == 0 || (refused != NULL && !is_after(place.number, refused->number)))
        return true;
    if (refused == NULL && gaps->count == KAFKA_GAPS_MAX)
        return false;
    *(refused != NULL ? refused : &gaps->refused[gaps->count++]) = place;
    return true;
}

enum kafka_error kafka_make_error_retriable(struct kafka_gaps *gaps, enum kafka_error error)
{
    if (may_pass(error))
        gaps->excuse_end_ms = monotonic_ms() + EXCUSE_MS;
    bool follows_gap = error == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER && monotonic_ms() < gaps->excuse_end_ms;
    return follows_gap ? KAFKA_E_NOT_ENOUGH_REPLICAS : error;
}

bool kafka_gaps_may_close(uint64_t *wait_end_ms, enum kafka_error error)
{
    if (error != KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER) {
        *wait_end_ms = 0;
        return false;
    }
    uint64_t now_ms = monotonic_ms();
    if (*wait_end_ms == 0)
        *wait_end_ms = now_ms + GAP_WAIT_MS;
    return now_ms < *wait_end_ms;
}

bool kafka_gaps_delays_stranger(struct kafka_stranger *stranger, struct kafka_stream_place place)
{
    const uint64_t now_ms = monotonic_ms();
    if (stranger->oldest.stream != place.stream)
        *stranger = (struct kafka_stranger){place, now_ms + STRANGER_WAIT_MS};
    if (is_after(place.number, stranger->oldest.number))
        return true;
    stranger->oldest = place;
    return now_ms < stranger->wait_end_ms;
}
