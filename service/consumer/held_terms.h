/*
 * held_terms.h - the timeout and the delivery limit under which a consumer holds each entry, for a restart.
 *
 * Only takes and extensions are noted, so the table says nothing about which entries are still held. Not thread-safe.
 */
#ifndef WALRUS_SERVICE_HELD_TERMS_H
#define WALRUS_SERVICE_HELD_TERMS_H

#include "service/consumer/sequence_runs.h"
#include "service/core/service.h"

/* All zero: no timeout and no limit. */
struct held_terms {
    uint64_t deadline_ms; /* on the monotonic clock */
    uint32_t lease_ms;    /* of a client, in place of a deadline; a restart starts it again */
    uint32_t max_deliveries;
};

struct terms_row;

/* Zero-initialize it. */
struct terms_table {
    union {
        struct terms_row *rows; /* sorted, without overlaps */
        uint8_t *memory;
    };
    size_t count;
    size_t pruned_count; /* of rows after the last pruning */
    size_t capacity_bytes;
    struct budget_share *share; /* pays for the memory; NULL: no limit */
};

/*
 * The deadline to note for a timeout that begins at `now_ms`; 0 for none. It is up to 1/32 of the timeout late, so that
 * jobs which were taken one after the other share a row, and a restart claims them together.
 */
uint64_t held_deadline_ms(uint64_t now_ms, uint32_t timeout_ms);

/* Call it before a take. False: the share has no room for the terms of more entries. */
bool terms_table_make_room(struct terms_table *table, struct service_cursor *cursor);

/* The log has made the change already, so this may exceed the share. Without any memory, the table stays as it is. */
void terms_table_set(struct terms_table *table, struct sequence_run run, struct held_terms terms);

/* Gives the terms of the first entry of `run`. Returns the start of `run` that has those terms. */
struct sequence_run terms_table_find(const struct terms_table *table, struct sequence_run run,
                                     struct held_terms *terms);

/* If the table has grown much, asks the log which entries the handle holds, and forgets the others. */
void terms_table_prune(struct terms_table *table, struct service_cursor *cursor);

void terms_table_free(struct terms_table *table);

#endif
