/*
 * handover.h - a coordinator that stops leaves its members in the log, and the next one continues with them.
 * docs/internals/kafka-groups.md has the format.
 */
#ifndef WALRUS_KAFKA_HANDOVER_H
#define WALRUS_KAFKA_HANDOVER_H

#include "service/base/wire.h"
#include "service/core/service.h"
#include "network/kafka/groups/group.h"

/* Zero it, add the groups that have members, and end it with handover_leave(). */
struct handover {
    struct buffer bytes;
    size_t kept;
    size_t left_out; /* for lack of room */
};

/* What the coordinator knows of a group beside its members. */
struct handover_label {
    char name[WALRUS_NAME_COMPONENT_MAX + 1];
    uint32_t uid;
    uint64_t offsets_sum; /* 0 in a cluster */
};

/* A checksum of the group's offsets. False if they cannot be read. */
bool handover_sum_offsets(struct service *service, const char *name, uint64_t *sum);

void handover_add(struct handover *handover, const struct handover_label *label, const struct group *group);

/* Stores the groups. After a failure, which it logs, their members join again. */
void handover_leave(struct handover *handover, struct service *service, uint64_t epoch);

/*
 * Removes the members from the log, because they are outdated once this coordinator has answered a request. `*bytes`
 * has them only after a success, and not if they are too old or of another version. Free it in any case.
 */
enum walrus_code handover_take(struct service *service, uint64_t epoch, uint64_t age_ms_max, struct buffer *bytes,
                               struct walrus_error *error);

/* A reader of the groups in those bytes. */
struct wire_reader handover_open(const struct buffer *bytes);

/* Call these two in turn until one fails. `group` must be empty, and stays so after a failure. */
bool handover_get_label(struct wire_reader *from, struct handover_label *label);
bool handover_get_group(struct wire_reader *from, struct group *group, uint64_t now_ms);

#endif
