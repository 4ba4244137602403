#include "network/kafka/groups/member_ids.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define ID_PREFIX_BYTES_MAX 48

/* Assignors sort the members by id, so the id starts with the client's name, which lasts across restarts. */
static void write_id(uint64_t salt, uint64_t number, const struct member_profile *profile, char id[MEMBER_ID_SIZE])
{
    struct walrus_slice name = profile->instance_id.length > 0 ? profile->instance_id : profile->client_id;
    size_t length = name.length < ID_PREFIX_BYTES_MAX ? name.length : ID_PREFIX_BYTES_MAX;
    for (size_t i = 0; i < length; i++) {
        char letter = ((const char *)name.data)[i];
        id[i] = (char)(letter > ' ' && letter <= '~' ? letter : '_');
    }
    (void)snprintf(id + length, MEMBER_ID_SIZE - length, "-%016" PRIx64 "-%08" PRIx64, salt, number);
}

/* Returns whether the number was on offer before. */
static bool set_offered(struct member_ids *ids, uint64_t number, bool is_offered)
{
    uint8_t *byte = &ids->offered[number % MEMBER_OFFERS_MAX / 8];
    unsigned bit = 1U << number % 8;
    bool was_offered = (*byte & bit) != 0;
    *byte = (uint8_t)(is_offered ? *byte | bit : *byte & ~bit);
    return was_offered;
}

void member_id_issue(struct member_ids *ids, const struct member_profile *profile, char id[MEMBER_ID_SIZE])
{
    write_id(ids->salt, ++ids->issued, profile, id);
    (void)set_offered(ids, ids->issued, false);
}

void member_id_offer(struct member_ids *ids, const struct member_profile *profile, char id[MEMBER_ID_SIZE])
{
    member_id_issue(ids, profile, id);
    (void)set_offered(ids, ids->issued, true);
}

bool member_id_accept(struct member_ids *ids, const struct member_profile *profile, struct walrus_slice id)
{
    char text[MEMBER_ID_SIZE] = "";
    if (id.length == 0 || id.length >= sizeof text || profile->instance_id.length > 0)
        return false;
    memcpy(text, id.data, id.length);
    const char *dash = strrchr(text, '-');
    uint64_t number = dash != NULL ? strtoull(dash + 1, NULL, 16) : 0;
    if (number == 0 || number > ids->issued || ids->issued - number >= MEMBER_OFFERS_MAX)
        return false;
    write_id(ids->salt, number, profile, text);
    return slices_equal(id, slice_of_text(text)) && set_offered(ids, number, false);
}
