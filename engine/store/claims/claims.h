/*
 * claims.h - which entries of a topic a group has finished, and how that translates to and from queue records.
 *
 * Entries from `position` on were never handed out. Entries below it are finished unless they are outstanding.
 * The struct has no lock and does no I/O.
 */
#ifndef WALRUS_STORE_CLAIMS_H
#define WALRUS_STORE_CLAIMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "format/queue_record.h"
#include "store/block/gaps.h"
#include "store/claims/outstanding.h"

struct claims {
    struct walrus_position position;
    struct outstanding outstanding;
    bool stores_last; /* records mark the last deliveries, because these go to the group's dead-letter topic */
};

/* Records that are being collected, without their keys. Zero-initialize it. */
struct queue_records {
    struct queue_record *items;
    size_t count, capacity;
    bool failed; /* out of memory: some are missing */
};

void queue_records_add(struct queue_records *records, const struct queue_record *record);
void queue_records_add_range(struct queue_records *records, enum queue_record_kind kind, uint64_t first, uint64_t end,
                             uint32_t deliveries);
void queue_records_free(struct queue_records *records);

/*
 * Extends `record` by `next` if both delay adjacent jobs that were never delivered, and keeps the earlier time. Their
 * headers still hold these jobs back, so this costs only the exactness of the figures. False: nothing has changed.
 */
bool queue_record_join_delays(struct queue_record *record, const struct queue_record *next);
/* The same for all neighbors. */
void queue_records_join_delays(struct queue_records *records);

/* Moves the position up to `end`. The entries that it passes wait to be handed out. False when out of memory. */
bool claims_extend(struct claims *claims, uint64_t end);

/* Forgets outstanding entries that a repair has given up. False when out of memory. */
bool claims_drop_gaps(struct claims *claims, const struct gap_list *gaps);

/* Gives up the unfinished entries before `begin`, and returns their number. Held ones stay, and delayed ones may. */
uint64_t claims_overtake(struct claims *claims, struct walrus_position begin, bool forgets_delayed);

/* How many entries in first .. end - 1 are unfinished. */
uint64_t claims_count_unfinished(const struct claims *claims, const struct gap_list *gaps, uint64_t first,
                                 uint64_t end);

/*
 * Applies a record with a range, to claims whose times count from the epoch. A last delivery is orphaned, but never
 * overdue. False when out of memory.
 */
bool claims_apply(struct claims *claims, const struct queue_record *record);

/* Adds a QUEUE_DONE for each finished run in first .. end - 1. */
void claims_list_done(const struct claims *claims, uint64_t first, uint64_t end, struct queue_records *records);

/* Turns the times of the claims into times since the epoch. */
struct claims_clock {
    uint64_t offset_ns;
    uint64_t jump_ns;  /* the part of the offset that the due times of later and rescheduled jobs have not followed */
    uint64_t slept_ns; /* likewise for all other delays */
};

/*
 * Adds a QUEUE_DELIVERIES for each outstanding run in first .. end - 1 whose delay or count, plus `change`, has to be
 * stored.
 */
void claims_list_deliveries(const struct claims *claims, uint64_t first, uint64_t end, int change,
                            struct claims_clock clock, struct queue_records *records);

/* The same without a change, and without the delays of later jobs that are as the open has loaded them. */
void claims_list_new_deliveries(const struct claims *claims, uint64_t first, uint64_t end, struct claims_clock clock,
                                struct queue_records *records);

#endif
