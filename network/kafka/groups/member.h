/* member.h - what a member of a Kafka group has told the coordinator, and the memory that this takes. */
#ifndef WALRUS_KAFKA_MEMBER_H
#define WALRUS_KAFKA_MEMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <walrus/walrus.h>

#define MEMBER_PROTOCOLS_MAX 16
#define MEMBER_NAME_BYTES_MAX 255          /* of an instance id, a protocol or a protocol type */
#define MEMBER_BYTES_MAX ((size_t)4 << 20) /* of a profile, and of an assignment */

/* A way to assign partitions, such as "range", with the member's subscription. */
struct member_protocol {
    struct walrus_slice name;
    struct walrus_slice metadata;
};

struct member_profile {
    struct walrus_slice instance_id; /* empty unless the member is static */
    struct walrus_slice client_id;
    struct walrus_slice client_host;
    struct walrus_slice protocol_type;
    const struct member_protocol *protocols; /* the preferred one first */
    size_t protocol_count;
    int32_t session_timeout_ms;
    int32_t rebalance_timeout_ms;
};

static inline bool slices_equal(struct walrus_slice a, struct walrus_slice b)
{
    return a.length == b.length && (a.length == 0 || memcmp(a.data, b.data, a.length) == 0);
}

static inline struct walrus_slice slice_of_text(const char *text)
{
    return (struct walrus_slice){text, strlen(text)};
}

/* Copies `bytes` to *end, advances *end, and returns the copy. Its data is never NULL. */
struct walrus_slice slice_copy_to(char **end, struct walrus_slice bytes);

/* The size of a copy. */
size_t profile_bytes(const struct member_profile *profile);

/* A deep copy in one block from malloc(), or NULL. */
struct member_profile *profile_copy(const struct member_profile *profile);

/* NULL if the member does not support that protocol. */
const struct member_protocol *profile_protocol(const struct member_profile *profile, struct walrus_slice name);

/* The same protocols in the same order, with the same metadata. */
bool profiles_have_same_protocols(const struct member_profile *a, const struct member_profile *b);

/*
 * True if both support `protocol` and subscribe to the same topics with it. The rest of a consumer's metadata, such as
 * the partitions that it owns, changes at each restart and is ignored.
 */
bool profiles_have_same_topics(const struct member_profile *a, const struct member_profile *b,
                               struct walrus_slice protocol);

/* True if the member is a consumer, and its subscription can be read. */
bool profile_has_subscription(const struct member_profile *profile);

/* True if the member is a consumer whose subscription names the topic. */
bool profile_subscribes_to(const struct member_profile *profile, struct walrus_slice topic);

#endif
