/*
 * positions.h - where a connection's last reads of bytes have ended.
 *
 * Without a position, a read searches its block from the start, which can cost several times as much as the read.
 */
#ifndef WALRUS_GATEWAY_POSITIONS_H
#define WALRUS_GATEWAY_POSITIONS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define POSITIONS_KEPT 32U /* more than a connection has reading threads */

struct kept_position {
    uint64_t topic_id;
    uint64_t end; /* the offset at which the read ends */
    bool is_reading;
    struct walrus_position position;
};

/* Thread-safe. Starts as POSITIONS_INITIALIZER. */
struct positions {
    pthread_mutex_t mutex;
    pthread_cond_t ended;
    unsigned next;
    struct kept_position kept[POSITIONS_KEPT];
};

#define POSITIONS_INITIALIZER                                                                                          \
    {                                                                                                                  \
        .mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER                                          \
    }

/*
 * Announces a read, and gives the position of the read that ends at `start`, or a zeroed one. It waits if that read is
 * still running. positions_end() must follow with the result.
 */
struct kept_position *positions_begin(struct positions *positions, uint64_t topic_id, uint64_t start, uint64_t count,
                                      struct walrus_position *position);

/* `position` is NULL if the read has failed or was short. */
void positions_end(struct positions *positions, struct kept_position *own, const struct walrus_position *position);

#endif
