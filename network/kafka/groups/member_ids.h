/*
 * member_ids.h - the ids of members. No id is issued twice.
 *
 * An id can be offered to a client before it joins, so that a repeated join does not add a second member. An offer is
 * one bit, belongs to no group, and lasts until MEMBER_OFFERS_MAX more ids have been issued.
 */
#ifndef WALRUS_KAFKA_MEMBER_IDS_H
#define WALRUS_KAFKA_MEMBER_IDS_H

#include "network/kafka/groups/member.h"

#define MEMBER_ID_SIZE 88 /* with its NUL */
#define MEMBER_OFFERS_MAX 65536U

/* Zero it and set `salt`. */
struct member_ids {
    uint64_t salt; /* random, so that no other run issues the same id */
    uint64_t issued;
    uint8_t offered[MEMBER_OFFERS_MAX / 8];
};

void member_id_issue(struct member_ids *ids, const struct member_profile *profile, char id[MEMBER_ID_SIZE]);
void member_id_offer(struct member_ids *ids, const struct member_profile *profile, char id[MEMBER_ID_SIZE]);

/* Ends the offer. False unless `id` is on offer to that client. A static member gets no offer. */
bool member_id_accept(struct member_ids *ids, const struct member_profile *profile, struct walrus_slice id);

#endif
