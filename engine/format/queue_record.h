/* queue_record.h - one record of the queue file. See docs/internals/format-queue.md. */
#ifndef WALRUS_FORMAT_QUEUE_RECORD_H
#define WALRUS_FORMAT_QUEUE_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#define QUEUE_RECORD_BYTES 64u

enum queue_record_kind {
    QUEUE_DONE = 1,   /* `range` is acknowledged */
    QUEUE_DELIVERIES, /* each entry of `range` was delivered `deliveries` times, and waits until `due_ns` */
    QUEUE_TOTALS,     /* `totals` replaces the earlier ones */
    QUEUE_MOVING,     /* `move` is about to be appended; the next record is reserved for its outcome */
    QUEUE_MOVED,      /* like QUEUE_DONE, and counts one dead letter */
    QUEUE_RESERVED,   /* entries of `range` may be delivered once while only the page cache `cache_id` has that count */
};

/* Whose record it is. A record counts only while the cursor's slot has the same epoch. */
struct queue_key {
    uint64_t topic_id;
    uint64_t group_id;
    uint64_t epoch; /* 1 .. UINT32_MAX */
};

struct queue_totals {
    uint64_t redeliveries;
    uint64_t dead_letters;
    uint64_t missed;      /* entries that no consumer was told about yet */
    uint64_t counted_end; /* every entry before it is finished or was counted as missed; 0: unknown */
};

/* Identifies the copy of entry `sequence` in the dead-letter topic, or the first result of the jobs up to `end`. */
struct queue_move {
    uint64_t sequence;
    uint64_t target_id;
    uint64_t target_sequence;
    uint64_t target_time_ns;
    uint32_t payload_crc;
    uint64_t end; /* 0 for a copy. Results need no time and no checksum */
};

static inline uint64_t queue_move_end(const struct queue_move *move)
{
    return move->end != 0 ? move->end : move->sequence + 1;
}

struct queue_record {
    struct queue_key key;
    enum queue_record_kind kind;
    union {
        struct {
            uint64_t first, end;
            uint32_t deliveries;
            uint64_t due_ns; /* since the epoch; 0: not delayed */
            union {
                uint64_t written_ns; /* of a delay: the time of the record */
                uint64_t cache_id;   /* of QUEUE_RESERVED (io/cache_id.h); 0: that cache is known to be lost */
            };
            bool is_rescheduled; /* of QUEUE_DELIVERIES: the entries' own due times no longer count */
            bool is_last; /* without a delay: their last delivery has begun, bound for the group's dead-letter topic */
        } range;
        struct queue_totals totals;
        struct queue_move move;
    };
};

void queue_record_encode(const struct queue_record *record, uint64_t log_id, uint8_t bytes[QUEUE_RECORD_BYTES]);

/* False: the bytes are not a valid record of this log. */
bool queue_record_decode(const uint8_t bytes[QUEUE_RECORD_BYTES], uint64_t log_id, struct queue_record *record);

#endif
