/* digest.h - a checksum of a log's logical state. It is the same on all replicas, however their blocks lie. */
#ifndef WALRUS_MACHINE_DIGEST_H
#define WALRUS_MACHINE_DIGEST_H

#include <walrus/walrus.h>

/*
 * Covers the names, settings and bounds of the topics, the groups, and the cursors. It reads no entry. What it covers
 * may change only with a new cluster level. It adds 1 to `progress` for each topic, unless that is NULL.
 */
enum walrus_code digest_log(struct walrus_log *log, _Atomic uint64_t *progress, uint64_t *digest,
                            struct walrus_error *error);

/*
 * Covers the times of splits, which decide the ids of Kafka topics. Use it only from level 4 on. Version 0.2.3 can
 * found a cluster on a log that has such times, and its nodes then drop them at different moments.
 */
enum walrus_code digest_splits(struct walrus_log *log, uint64_t *digest, struct walrus_error *error);

/* Continues a digest with numbers. */
uint64_t digest_numbers(uint64_t digest, const uint64_t *numbers, size_t count);

#define DIGEST_OF(digest, ...)                                                                                         \
    digest_numbers(digest, (const uint64_t[]){__VA_ARGS__}, sizeof((const uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t))

#endif
