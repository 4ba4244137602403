/*
 * gaps.h - an idempotent producer sends several batches at a time. If one fails for a passing reason, those after it
 * must get an error that is retried too.
 */
#ifndef WALRUS_KAFKA_GAPS_H
#define WALRUS_KAFKA_GAPS_H

#include "network/kafka/wire/records.h"

#define KAFKA_GAPS_MAX 32

struct kafka_stream_place {
    uint64_t stream; /* a hash of the producer and the partition; 0 without idempotence */
    uint32_t number;
};

/* Of one connection. Starts zeroed. */
struct kafka_gaps {
    uint64_t excuse_end_ms;
    size_t count;
    struct kafka_stream_place refused[KAFKA_GAPS_MAX]; /* for each stream with a gap, the last batch that failed */
};

/* A producer that a partition does not know, and that has not begun with the number 0. Starts zeroed. */
struct kafka_stranger {
    struct kafka_stream_place oldest; /* of the batches that it has sent */
    uint64_t wait_end_ms;
};

struct kafka_stream_place kafka_gaps_place(struct walrus_slice topic, int32_t partition, struct walrus_slice records);

/*
 * True if the batch follows a gap. The log would accept it, because an unknown producer may start at any number, and
 * would then refuse the missing batch for good. The gap ends when the producer goes back: it then sends its oldest
 * batch that has no answer.
 */
bool kafka_gaps_is_early(struct kafka_gaps *gaps, struct kafka_stream_place place);

/* Notes that a batch failed, and that the log may not know its producer. False without room: end the connection. */
bool kafka_gaps_note(struct kafka_gaps *gaps, struct kafka_stream_place place);

/*
 * Gives the code to send for a batch. Soon after a passing failure, "out of order" becomes a code that is retried,
 * because librdkafka 2.0 takes it for lost data and stops for good.
 */
enum kafka_error kafka_make_error_retriable(struct kafka_gaps *gaps, enum kafka_error error);

/*
 * For a cluster, where the batch before this one may have failed at another node. True if `error` is "out of order",
 * and the producer still has time to send the missing batch. `wait_end_ms` belongs to one partition of one connection,
 * and starts as 0. Pass every outcome of that partition, because any other one ends the wait.
 */
bool kafka_gaps_may_close(uint64_t *wait_end_ms, enum kafka_error error);

/*
 * For a cluster, where the producer's first batch may have failed at another node. The log would store this one, and
 * the client would then count the first as stored too. True while this batch must be refused: for a second, and
 * afterwards unless it is the oldest one. A producer that the log has forgotten then goes on.
 */
bool kafka_gaps_delays_stranger(struct kafka_stranger *stranger, struct kafka_stream_place place);

#endif
