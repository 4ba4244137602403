/*
 * topics.h - Kafka's topics and partitions in the log's names. A file is a topic with one partition. A partitioned
 * directory is a topic whose partitions are its files.
 */
#ifndef WALRUS_KAFKA_TOPICS_H
#define WALRUS_KAFKA_TOPICS_H

#include "network/kafka/wire/request.h"

struct kafka_topic {
    enum kafka_error error;               /* of the search; the rest, except a valid name, is set only without one */
    uint8_t uuid[KAFKA_UUID_BYTES];       /* of a directory: valid only after kafka_topic_identify() */
    uint8_t other_uuid[KAFKA_UUID_BYTES]; /* likewise; one that clients may still know it by, or zero */
    uint64_t id;                          /* of its file or directory */
    uint32_t partition_count;
    bool is_directory;
    bool is_copy; /* the shard of its directory is unavailable: the uuid is zero, and the count may be old */
    char name[WALRUS_NAME_MAX + 1];
};

/* True if a lookup now fails with an error that may pass. A topic that does not exist is not unavailable. */
bool kafka_topic_is_unavailable(const struct kafka_site *site, const char *name);

/* Looks a topic up. In a cluster, the answer is never stale. Returns topic->error. */
enum kafka_error kafka_topic_find(const struct kafka_request *request, struct walrus_slice name,
                                  struct kafka_topic *topic);
enum kafka_error kafka_topic_find_with(const struct kafka_request *request, struct walrus_slice name,
                                       struct kafka_topic *topic, enum read_mode mode);

/*
 * Completes the uuids of a topic that a search has found; call it once. The uuid may become zero if the shard of its
 * directory stops answering. A topic that is created again gets another uuid.
 */
void kafka_topic_identify(const struct kafka_site *site, struct kafka_topic *topic);

/* Whether `uuid` stands for that topic. */
bool kafka_topic_is_known_as(const struct kafka_topic *topic, const uint8_t *uuid);

/* The name of a partition's file. Fails with topic->error, or if there is no such partition. */
enum kafka_error kafka_partition_name(const struct kafka_topic *topic, int32_t partition,
                                      char name[WALRUS_NAME_MAX + 1]);

/* Opens a partition's file, and checks no rights. Close it with service_topic_close(). */
enum kafka_error kafka_partition_open(const struct kafka_request *request, const struct kafka_topic *topic,
                                      int32_t partition, struct service_topic **opened);

/* The reverse: the file `name` is partition `*partition` of the topic that its first `*length` bytes name. */
enum kafka_error kafka_partition_of(struct service *service, const char *name, size_t *length, int32_t *partition,
                                    enum read_mode mode);

typedef void kafka_topic_visitor(const struct kafka_topic *topic, void *context);

/*
 * Calls `visit` for each topic whose name is UTF-8, in no order. `visit` must not wait for other nodes. A topic on a
 * shard that is unavailable comes with an error. The uuids cost a lookup for each directory, and need `wants_uuids`.
 */
enum kafka_error kafka_topics_list(const struct kafka_site *site, bool wants_uuids, kafka_topic_visitor *visit,
                                   void *context);

/* False if a topic of that list could have any uuid. */
bool kafka_topic_has_uuid(const struct kafka_topic *topic);

/* Searches that list, if the client may see it. Returns topic->error. */
enum kafka_error kafka_topic_find_uuid(const struct kafka_request *request, const uint8_t *uuid,
                                       struct kafka_topic *topic);

#endif
