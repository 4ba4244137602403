#include "network/kafka/groups/member.h"

#include <stdlib.h>

struct walrus_slice slice_copy_to(char **end, struct walrus_slice bytes)
{
    struct walrus_slice copy = {*end, bytes.length};
    if (bytes.length > 0)
        memcpy(*end, bytes.data, bytes.length);
    *end += bytes.length;
    return copy;
}

size_t profile_bytes(const struct member_profile *profile)
{
    size_t bytes = sizeof *profile + profile->instance_id.length + profile->client_id.length +
                   profile->client_host.length + profile->protocol_type.length;
    for (size_t i = 0; i < profile->protocol_count; i++)
        bytes +=
            sizeof profile->protocols[i] + profile->protocols[i].name.length + profile->protocols[i].metadata.length;
    return bytes;
}

struct member_profile *profile_copy(const struct member_profile *profile)
{
    struct member_profile *copy = malloc(profile_bytes(profile));
    if (copy == NULL)
        return NULL;
    struct member_protocol *protocols = (struct member_protocol *)(copy + 1);
    char *end = (char *)(protocols + profile->protocol_count);
    *copy = *profile;
    copy->instance_id = slice_copy_to(&end, profile->instance_id);
    copy->client_id = slice_copy_to(&end, profile->client_id);
    copy->client_host = slice_copy_to(&end, profile->client_host);
    copy->protocol_type = slice_copy_to(&end, profile->protocol_type);
    copy->protocols = protocols;
    for (size_t i = 0; i < profile->protocol_count; i++) {
        protocols[i].name = slice_copy_to(&end, profile->protocols[i].name);
        protocols[i].metadata = slice_copy_to(&end, profile->protocols[i].metadata);
    }
    return copy;
}

const struct member_protocol *profile_protocol(const struct member_profile *profile, struct walrus_slice name)
{
    for (size_t i = 0; i < profile->protocol_count; i++) {
        if (slices_equal(profile->protocols[i].name, name))
            return &profile->protocols[i];
    }
    return NULL;
}

bool profiles_have_same_protocols(const struct member_profile *a, const struct member_profile *b)
{
    if (a->protocol_count != b->protocol_count)
        return false;
    for (size_t i = 0; i < a->protocol_count; i++) {
        if (!slices_equal(a->protocols[i].name, b->protocols[i].name) ||
            !slices_equal(a->protocols[i].metadata, b->protocols[i].metadata))
            return false;
    }
    return true;
}

/*
 * A consumer's metadata starts with a 16-bit version, a 32-bit count, and that many topics with a 16-bit length each.
 * Returns the topics, or all of `metadata` if it has another form.
 */
static struct walrus_slice topics_of(struct walrus_slice metadata)
{
    const uint8_t *bytes = metadata.data;
    size_t end = 6;
    if (metadata.length < end)
        return metadata;
    uint32_t count = (uint32_t)bytes[2] << 24 | (uint32_t)bytes[3] << 16 | (uint32_t)bytes[4] << 8 | bytes[5];
    for (; count > 0 && end + 2 <= metadata.length; count--)
        end += 2 + ((size_t)bytes[end] << 8 | bytes[end + 1]);
    return count == 0 && end <= metadata.length ? (struct walrus_slice){bytes + 2, end - 2} : metadata;
}

bool profiles_have_same_topics(const struct member_profile *a, const struct member_profile *b,
                               struct walrus_slice protocol)
{
    const struct member_protocol *of_a = profile_protocol(a, protocol);
    const struct member_protocol *of_b = profile_protocol(b, protocol);
    if (of_a == NULL || of_b == NULL || !slices_equal(a->protocol_type, b->protocol_type))
        return false;
    if (!slices_equal(a->protocol_type, slice_of_text("consumer")))
        return slices_equal(of_a->metadata, of_b->metadata);
    return slices_equal(topics_of(of_a->metadata), topics_of(of_b->metadata));
}

bool profile_has_subscription(const struct member_profile *profile)
{
    return profile->protocol_count > 0 && slices_equal(profile->protocol_type, slice_of_text("consumer")) &&
           topics_of(profile->protocols[0].metadata).length < profile->protocols[0].metadata.length;
}

bool profile_subscribes_to(const struct member_profile *profile, struct walrus_slice topic)
{
    if (!profile_has_subscription(profile))
        return false;
    struct walrus_slice topics = topics_of(profile->protocols[0].metadata);
    const uint8_t *bytes = topics.data;
    for (size_t at = 4, length = 0; at + 2 <= topics.length; at += 2 + length) {
        length = (size_t)bytes[at] << 8 | bytes[at + 1];
        if (at + 2 + length <= topics.length && slices_equal((struct walrus_slice){bytes + at + 2, length}, topic))
            return true;
    }
    return false;
}
