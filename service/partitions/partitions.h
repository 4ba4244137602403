/*
 * partitions.h - partitioned topics: a namespace that stores a count N and holds the ordinary topics 0 to N - 1.
 *
 * The directory and each partition may be on different shards, so no step here is atomic across them. Each call may be
 * interrupted, and repeating it finishes the work. The directory and its count come first and go last. A partition
 * that is missing has therefore no entries yet, unless undo keeps it. The calls are as thread-safe as the service.
 * `error` may not be NULL.
 */
#ifndef WALRUS_SERVICE_PARTITIONS_H
#define WALRUS_SERVICE_PARTITIONS_H

#include "service/core/service.h"

#define PARTITIONS_MAX 1024U

/* What a name stands for. A plain topic counts as its own partition 0. Holds nothing that must be freed. */
struct partitions {
    struct service *service;
    const char *name; /* borrowed */
    uint32_t count;
    bool is_directory; /* false: a plain topic */
};

/* WALRUS_E_NOT_FOUND if the name is missing, WALRUS_E_NOT_TOPIC for an ordinary namespace. Call it again to see growth.
 */
enum walrus_code partitions_find(struct service *service, const char *name, struct partitions *found,
                                 struct walrus_error *error);

/* Returns `buffer`, which gets the name of the topic that holds partition `index`. */
const char *partitions_name(const struct partitions *partitions, uint32_t index, char buffer[WALRUS_NAME_MAX + 1]);

/*
 * True if `name` has the form DIRECTORY/INDEX. It then gives the length of DIRECTORY and the index. Asks no service, so
 * the directory may be an ordinary namespace.
 */
bool partitions_parse_name(const char *name, size_t *directory_length, uint32_t *index);

/*
 * Opens one partition; WALRUS_E_RANGE if there is no such index. A missing partition is WALRUS_E_NOT_FOUND, which a
 * reader treats as empty. With WALRUS_CREATE in `flags` it is created with the settings of partition 0. While a
 * deletion or a restore may be under way, the result is WALRUS_E_DELETED.
 */
enum walrus_code partitions_open(const struct partitions *partitions, uint32_t index, unsigned flags,
                                 struct service_topic **topic, struct walrus_error *error);

/*
 * Creates the missing namespaces above `name`, the directory, and `count` partitions from `template`. The result is a
 * directory even if `count` is 1. WALRUS_E_EXISTS if the name is taken, unless by an unfinished topic of that count.
 * A cluster whose level refuses the settings keeps no directory.
 */
enum walrus_code partitions_create_from(struct service *service, const char *name, uint32_t count,
                                        const struct topic_template *template, struct walrus_error *error);

/*
 * Raises the count, and creates the missing partitions with the settings of partition 0. A plain topic becomes
 * partition 0, in one atomic step with the count. WALRUS_E_INVALID for a lower count. The present count finishes an
 * interrupted call: each partition also gets the settings outside TOPIC_RULES_AT_CREATION for which it has the default.
 */
enum walrus_code partitions_grow(struct service *service, const char *name, uint32_t count, struct walrus_error *error);

/* service_topic_delete() and service_topic_unlink() for a plain or partitioned topic. `restorable`: all of it is. */
enum walrus_code partitions_delete(struct service *service, const char *name, struct walrus_error *error);
enum walrus_code partitions_unlink(struct service *service, const char *name, bool *restorable,
                                   struct walrus_error *error);

/*
 * Restores the plain or partitioned topic of this name that was unlinked last, under `new_name` if that is not NULL.
 * It prefers one that has had entries, but of several partitioned topics it considers only the last.
 * Partitions that undo no longer keeps come back empty, and `lost` gets their number.
 */
enum walrus_code partitions_restore(struct service *service, const char *name, const char *new_name, uint32_t *lost,
                                    struct walrus_error *error);

/* service_topic_purge() for every plain or partitioned topic of this name. `purged` counts each partition. */
enum walrus_code partitions_purge(struct service *service, const char *name, uint64_t *purged,
                                  struct walrus_error *error);

/* The partition that Kafka's Java client chooses for a key: its murmur2 hash, without the sign bit, modulo `count`. */
uint32_t partitions_of_key(const void *key, size_t length, uint32_t count);

/*
 * Finds the partition of an entry with a key. In a unique topic any other entry goes by its id, so that its repeats
 * meet it. False if the entry may go anywhere.
 */
bool partitions_of_entry(struct walrus_slice payload, struct walrus_slice metadata, bool is_unique, uint32_t count,
                         uint32_t *index);

#endif
