#include "service/core/entry_ids.h"

#include <errno.h>

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>

bool entry_ids_are_given(const struct walrus_slice *metadata, size_t count)
{
    struct walrus_field id;
    for (size_t i = 0; metadata != NULL && i < count; i++) {
        if (metadata[i].length > 0 && walrus_metadata_find(metadata[i], WALRUS_FIELD_HEADER, WALRUS_ID, &id) &&
            id.value.length > 0)
            return true;
    }
    return false;
}

enum walrus_code entry_ids_check_topic(struct service_topic *topic, const char *name, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = WALRUS_OK;
    /* Only a refusal waits for the changes of other nodes. */
    if (topic != NULL && (service_topic_info_with(topic, &info, READ_NO_WAIT, NULL) != WALRUS_OK || !info.is_unique))
        code = service_topic_info_with(topic, &info, READ_FRESH, error);
    if (code != WALRUS_OK || info.is_unique)
        return code;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "'%.100s' stores repeats, so an id would not prevent them; give it a setting such as "
                        "unique=24h with `walrus topic config`, or leave the id out",
                        name);
}

enum walrus_code entry_ids_check_batch(const struct service_batch_entry *entries, const struct walrus_slice *metadata,
                                       size_t count, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        /* A check can cost a round trip, so each topic gets one. */
        bool needs_check = entry_ids_are_given(&metadata[i], 1);
        for (size_t earlier = i; needs_check && earlier-- > 0;)
            needs_check = entries[earlier].topic != entries[i].topic || !entry_ids_are_given(&metadata[earlier], 1);
        if (needs_check)
            code = entry_ids_check_topic(entries[i].topic, service_topic_name(entries[i].topic), error);
    }
    return code;
}
