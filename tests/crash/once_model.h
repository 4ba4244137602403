/*
 * once_model.h - unique topics, and a queue whose jobs have results. Each entry is a number.
 *
 * The model test and the crash explorer make the same random calls with it, on a simulated disk. After any crash an id
 * is kept exactly if its entry is, and a job is finished exactly if its results and its answer are stored.
 * A cancelled job never counts as a success. Time passes in whole hours
 * by a stamp, and ids expire at half past.
 */
#ifndef WALRUS_TESTS_ONCE_MODEL_H
#define WALRUS_TESTS_ONCE_MODEL_H

#include <walrus/walrus_replica.h>

#include "../support/memory_disk.h"
#include "../support/random.h"

#define ONCE_TOPICS 4U /* the first has the jobs */
#define ONCE_ENTRIES_MAX 4000U

struct once_topic {
    struct walrus_topic *handle;
    bool is_unique;
    size_t ids_from; /* the first entry since the setting was turned on */
    size_t first;
    size_t count; /* with those of the call in flight */
    size_t durable_count;
    /* the call in flight */
    bool changes_setting;
    size_t trims_to;
    size_t count_before;
    size_t needed_count; /* so many entries hold all that it has offered, repeats too */
    struct {
        uint16_t number, hour;
    } entries[ONCE_ENTRIES_MAX];
};

enum once_job { ONCE_WAITING, ONCE_HELD, ONCE_FINISHING, ONCE_FINISHED };

struct once_model {
    struct random_source random;
    struct walrus_stamp stamp;
    uint16_t hour;
    uint64_t journal_bytes;
    struct walrus_log *log;
    struct walrus_cursor *cursor;
    const char *call;
    uint64_t repeats, results;
    char difference[200]; /* the first one; empty: none */
    struct once_topic topics[ONCE_TOPICS];
    uint8_t jobs[ONCE_ENTRIES_MAX]; /* enum once_job */
    struct {
        bool has_answer, is_cancelled;
    } ends[ONCE_ENTRIES_MAX]; /* of each job, if it is finished */
};

/* Makes a log on an empty disk. */
void once_model_begin(struct once_model *model, struct memory_disk *disk, uint64_t seed);

/* One random call, compared with the model. */
void once_model_call(struct once_model *model);

/* Opens what a close, a kill or a power cut has left, compares it with the model, and goes on from there. */
void once_model_recover(struct once_model *model, struct memory_disk *disk);

/* Offers each topic all its numbers again, durably. That shows which ids it knows. */
void once_model_probe(struct once_model *model);

/* Also gives the thread its clock back. */
void once_model_close(struct once_model *model);

#endif
