/*
 * corrupt_sample.h - logs for corruptions.c to damage: small, with everything in them, and what each entry must be.
 *
 * Every byte of a payload follows from the sample's seed, its topic and its sequence, so whatever is read can be judged
 * by itself.
 */
#ifndef WALRUS_TESTS_CORRUPT_SAMPLE_H
#define WALRUS_TESTS_CORRUPT_SAMPLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "sample_standing.h"
#include "support/memory_disk.h"

struct sample_topic {
    char name[32];
    uint64_t first; /* first retained entry */
    uint64_t next;
    uint64_t offsets[SAMPLE_ENTRIES_MAX]; /* stream offset of each entry */
    uint8_t *payloads[SAMPLE_ENTRIES_MAX];
    size_t lengths[SAMPLE_ENTRIES_MAX];
};

struct sample {
    uint64_t seed;
    bool has_packs;
    bool has_mark; /* the log was closed, and its clean mark is there */
    struct memory_disk *disk;
    struct memory_disk *older; /* the same log at a moment before */
    struct standing standing;  /* in the end */
    struct standing closed;    /* of one that was killed: when it was closed last; all zero: nothing tells */
    struct sample_topic topics[SAMPLE_TOPICS];
};

/* Small blocks and files, nothing in the background. */
struct walrus_options sample_options(void);

/* Opens what is on the disk, changes and all. */
enum walrus_code sample_open(struct memory_disk *disk, struct walrus_log **log, struct walrus_error *error);

/* has_settings: with four groups, retention of topics' own, and a standing. Without, it is the log that the kept inputs
 * of the fuzzers change, and has to stay what it is. */
void sample_make(struct sample *sample, uint64_t seed, bool has_settings);
/* One with settings, whose blocks are packed now and then. A crash may leave it in the middle of packing. */
void sample_make_packed(struct sample *sample, uint64_t seed);
void sample_free(struct sample *sample);

#define SAMPLE_PAYLOAD_MAX 9000u

/* standing_read() of a log that was made from the sample. */
void sample_read_standing(const struct sample *sample, struct walrus_log *log, struct standing *standing);

/* SAMPLE_TOPICS: none of them has this name. */
size_t sample_find(const struct sample *sample, const char *name);

#endif
