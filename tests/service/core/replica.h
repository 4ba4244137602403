/* replica.h - a log that changes only through encoded mutations, and that describes its results and state as text. */
#ifndef WALRUS_TESTS_REPLICA_H
#define WALRUS_TESTS_REPLICA_H

#include "service/core/backend.h"

struct replica {
    struct walrus_options options;
    int64_t clock_skew_s; /* of its wall clock */
    uint8_t level;        /* 4 or later */
    struct service *service;
    char directory[200];
};

/* Makes the directory and opens the log; closes it and removes the directory. Set `options` and the skew first. */
void replica_start(struct replica *replica);
void replica_stop(struct replica *replica);

/* Switches the open log to level 5. */
void replica_raise_level(struct replica *replica);

/* Closes and opens the log. Open cursor handles come back as they would from a snapshot. */
void replica_restart(struct replica *replica);

/*
 * Decodes and applies a mutation. Returns its code and, if `has_submitter`, its results, as text to free. `entries`
 * then holds what it consumed or took.
 */
char *replica_apply(struct replica *replica, const void *bytes, size_t length, bool has_submitter,
                    struct walrus_entries *entries, enum walrus_code *code);

/* Names, settings, entries, groups, cursors and restorable topics, as sorted lines to free. */
char *replica_describe(struct replica *replica);

#endif
