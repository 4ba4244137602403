/* entry_sums.h - checksums of a topic's entries. They are the same on all replicas, however their blocks lie. */
#ifndef WALRUS_REPLICA_ENTRY_SUMS_H
#define WALRUS_REPLICA_ENTRY_SUMS_H

#include "network/cluster/replica/peer_message.h"
#include "network/cluster/replica/replica.h"

struct listed_topic {
    uint64_t id;
    char *name; /* NULL: the topic is deleted, and can be restored */
};

/* The topics of a replica, sorted by id. The engine opens a topic only by its name. Zero it before its first use. */
struct topic_list {
    struct listed_topic *items;
    size_t count;
    size_t capacity;
    uint64_t renew_at_ms; /* it is not made again before this time, because a log can have very many topics */
};

enum walrus_code topic_list_renew(struct topic_list *list, struct replica *replica, struct walrus_error *error);
void topic_list_free(struct topic_list *list);

/* The entries of a topic from the sequence `from` up to, but without, `until`. */
struct entry_range {
    uint64_t topic_id;
    uint64_t from;
    uint64_t until;
};

struct entry_sum {
    struct entry_range range; /* the part of the wanted range that the sum covers; it can be empty */
    uint64_t next_sequence;   /* of the topic */
    uint64_t sum;
};

/*
 * Sums the first entries of the range that the replica has, and stops after about `most_bytes`. Damage and failed
 * reads are reported to the healer. WALRUS_E_DELETED if the topic can be restored, and WALRUS_E_NOT_FOUND if it is gone
 * for good.
 */
enum walrus_code entry_sums_read(struct replica *replica, struct topic_list *topics, struct entry_range range,
                                 uint64_t most_bytes, struct entry_sum *result, struct walrus_error *error);

/* Answers CALL_SUM. It fails unless the replica has the whole range. */
enum walrus_code entry_sums_answer(struct replica *replica, struct topic_list *topics, const struct peer_call *call,
                                   struct buffer *reply, struct walrus_error *error);

#endif
