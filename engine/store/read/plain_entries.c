#include "store/read/plain_entries.h"

#include "format/not_before.h"
#include "store/read/read.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"

#define PLAIN_BYTES_MAX ((uint64_t)32 << 20) /* bounds the time that a close takes */
#define READ_BYTES ((size_t)256 << 10)

static bool is_plain(const struct walrus_entry *entry)
{
    struct walrus_slice rest = metadata_before(entry->data);
    struct walrus_field field;
    while (metadata_next(&rest, &field)) {
        if (field.kind == WALRUS_FIELD_KEY)
            return false;
    }
    return entry_is_plain_job(entry);
}

/* Fails at the first entry that is not plain. */
static enum walrus_code check_topic(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_entries *entries = context;
    /* A read from 0 fails if entries were freed. That is intended, because undo may bring them back. */
    struct walrus_position position = {0};
    do {
        enum walrus_code code = topic_read_entries(topic, &position, &limits, entries, error);
        if (code != WALRUS_OK)
            return code;
        for (size_t i = 0; i < entries->count; i++) {
            if (!is_plain(&entries->items[i]))
                return WALRUS_E_INVALID;
        }
    } while (entries->count > 0);
    return WALRUS_OK;
}

bool packed_log_has_only_plain_entries(struct walrus_log *log)
{
    const uint64_t plain_bytes = atomic_load(&log->packed_plain_bytes);
    if (plain_bytes == 0 || plain_bytes > PLAIN_BYTES_MAX || atomic_load(&log->waiting_bytes) > 0)
        return false;
    struct walrus_entries entries = {0};
    enum walrus_code code = topic_table_each(&log->names, check_topic, &entries, NULL);
    walrus_entries_free(&entries);
    return code == WALRUS_OK;
}
