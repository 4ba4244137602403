#include "network/kafka/groups/handover.h"

#include <sys/param.h>

#include <walrus/walrus_broker.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/core/broker.h"

#define HANDOVER_VERSION 1
#define NS_PER_MS 1000000
#define HEAD_BYTES (2 * sizeof(uint64_t))

static int add_to_sum(const struct service_offset *offset, void *sum)
{
    uint64_t hash = (uint64_t)offset->offset + 1;
    for (const char *at = offset->topic; *at != '\0'; at++)
        hash = (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15) + (uint8_t)*at;
    *(uint64_t *)sum += (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return 0;
}

bool handover_sum_offsets(struct service *service, const char *name, uint64_t *sum)
{
    *sum = 0;
    return service_offsets_list(service, name, NULL, add_to_sum, sum, NULL) == WALRUS_OK;
}

/* ---- leaving ---- */

static void put_slice(struct buffer *to, struct walrus_slice slice)
{
    wire_put_block(to, slice.data, slice.length);
}

static void put_member(struct buffer *to, const struct group_member *member)
{
    const struct member_profile *profile = member->profile;
    put_slice(to, slice_of_text(member->id));
    put_slice(to, member->assignment);
    put_slice(to, profile->instance_id);
    put_slice(to, profile->client_id);
    put_slice(to, profile->client_host);
    put_slice(to, profile->protocol_type);
    wire_put_number(to, (uint64_t)profile->session_timeout_ms);
    wire_put_number(to, (uint64_t)profile->rebalance_timeout_ms);
    wire_put_number(to, profile->protocol_count);
    for (size_t i = 0; i < profile->protocol_count; i++) {
        put_slice(to, profile->protocols[i].name);
        put_slice(to, profile->protocols[i].metadata);
    }
}

void handover_add(struct handover *handover, const struct handover_label *label, const struct group *group)
{
    struct buffer *to = &handover->bytes;
    if (to->length == 0) {
        wire_put_number(to, HANDOVER_VERSION);
        wire_put_number(to, realtime_ns() / NS_PER_MS);
    }
    size_t start = to->length;
    put_slice(to, slice_of_text(label->name));
    wire_put_number(to, label->uid);
    wire_put_number(to, label->offsets_sum);
    wire_put_number(to, (uint64_t)group->generation);
    put_slice(to, group_protocol(group));
    put_slice(to, slice_of_text(group->state == GROUP_STABLE && !group->may_lack_topics ? group->leader->id : ""));
    wire_put_number(to, HASH_COUNT(group->members));
    for (const struct group_member *member = group->members; member != NULL; member = member->hh.next)
        put_member(to, member);
    if (to->length <= WALRUS_MEMBERS_BYTES_MAX) {
        handover->kept++;
    } else {
        handover->left_out++;
        to->length = start;
    }
}

void handover_leave(struct handover *handover, struct service *service, uint64_t epoch)
{
    struct buffer *bytes = &handover->bytes;
    struct walrus_error error;
    enum walrus_code code = bytes->failed ? service_fail_memory(&error, "store them") : WALRUS_OK;
    if (code == WALRUS_OK && handover->kept > 0)
        code = service_members_store(service, epoch, (struct walrus_slice){bytes->bytes, bytes->length}, &error);
    if (code != WALRUS_OK)
        say(SAY_WARN, "the members of the Kafka groups must join again: %s", error.message);
    else if (handover->left_out > 0)
        say(SAY_WARN, "the members of %zu Kafka groups must join again, because only 4 MiB are stored",
            handover->left_out);
    buffer_free(bytes);
}

/* ---- taking ---- */

static bool is_usable(struct wire_reader from, uint64_t age_ms_max)
{
    uint64_t version = wire_number(&from);
    uint64_t left_ms = wire_number(&from);
    uint64_t now_ms = realtime_ns() / NS_PER_MS;
    return !from.failed && version == HANDOVER_VERSION && MAX(now_ms, left_ms) - MIN(now_ms, left_ms) <= age_ms_max;
}

enum walrus_code handover_take(struct service *service, uint64_t epoch, uint64_t age_ms_max, struct buffer *bytes,
                               struct walrus_error *error)
{
    size_t size = 0;
    void *place = buffer_reserve(bytes, WALRUS_MEMBERS_BYTES_MAX);
    if (place == NULL)
        return service_fail_memory(error, "load the members of the Kafka groups");
    enum walrus_code code = service_members_load(service, place, &size, error);
    if (code != WALRUS_OK || size == 0)
        return code;
    bool is_used = is_usable((struct wire_reader){.at = place, .left = size}, age_ms_max);
    code = service_members_store(service, epoch, (struct walrus_slice){0}, error);
    if (!is_used) /* such bytes may stay, as they must in a cluster below level 3 */
        return WALRUS_OK;
    if (code == WALRUS_OK)
        bytes->length = size;
    return code;
}

static bool adopt_member(struct wire_reader *from, struct group *group, uint64_t now_ms)
{
    struct member_protocol protocols[MEMBER_PROTOCOLS_MAX];
    struct member_profile profile = {.protocols = protocols};
    struct walrus_slice id = wire_block(from);
    struct walrus_slice assignment = wire_block(from);
    profile.instance_id = wire_block(from);
    profile.client_id = wire_block(from);
    profile.client_host = wire_block(from);
    profile.protocol_type = wire_block(from);
    profile.session_timeout_ms = (int32_t)wire_number(from);
    profile.rebalance_timeout_ms = (int32_t)wire_number(from);
    profile.protocol_count = (size_t)wire_number(from);
    if (profile.protocol_count > MEMBER_PROTOCOLS_MAX)
        return false;
    for (size_t i = 0; i < profile.protocol_count; i++) {
        protocols[i].name = wire_block(from);
        protocols[i].metadata = wire_block(from);
    }
    return !from->failed && group_adopt(group, id, &profile, assignment, now_ms);
}

struct wire_reader handover_open(const struct buffer *bytes)
{
    struct wire_reader from = {.at = bytes->bytes, .left = bytes->length};
    (void)wire_take(&from, HEAD_BYTES);
    return from;
}

bool handover_get_label(struct wire_reader *from, struct handover_label *label)
{
    wire_text(from, label->name, sizeof label->name);
    label->uid = (uint32_t)wire_number(from);
    label->offsets_sum = wire_number(from);
    return !from->failed && walrus_name_is_valid(label->name);
}

/* A group comes whole or not at all, or some partitions would have no owner. */
bool handover_get_group(struct wire_reader *from, struct group *group, uint64_t now_ms)
{
    int32_t generation = (int32_t)wire_number(from);
    struct walrus_slice protocol = wire_block(from);
    struct walrus_slice leader_id = wire_block(from);
    uint64_t count = wire_number(from);
    while (count > 0 && adopt_member(from, group, now_ms))
        count--;
    if (count == 0)
        group_resume(group, generation, protocol, leader_id, now_ms);
    else
        group_clear(group, KAFKA_E_UNKNOWN_MEMBER_ID);
    return count == 0;
}
