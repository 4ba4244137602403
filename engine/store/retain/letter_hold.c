#include "store/retain/letter_hold.h"

#include "base/bytes.h"
#include "format/file_header.h"
#include "store/consume/group_cursor.h"
#include "store/read/read.h"
#include "store/read/seek.h"
#include "store/state/log_state.h"

#define READ_BYTES (256U << 10)
/* Other topics wait for retention meanwhile. */
#define SEARCH_BYTES_MAX (UINT64_C(256) << 20)

struct search {
    struct walrus_position position; /* of the next entry to read, or of the letter */
    uint64_t end;
    uint64_t bytes;
    bool is_found;
};

/* That cursor holds back the letters that wait. */
static bool has_default_cursor_locked(const struct walrus_topic *topic)
{
    for (const struct group_cursor *cursor = topic->cursors; cursor; cursor = cursor->next) {
        if (cursor->group->id == DEFAULT_GROUP_ID)
            return group_cursor_is_there(cursor);
    }
    return false;
}

/* No entry from this sequence on is a letter. */
static uint64_t end_of_letters(const struct walrus_topic *topic)
{
    if (!catalog_has(&topic->log->catalog, FORMAT_METADATA))
        return 0;
    return atomic_load(&topic->letters.was_appended) ? UINT64_MAX : topic->recovered_sequence;
}

uint64_t letter_hold_locked(const struct walrus_topic *topic)
{
    const struct topic_letters *letters = &topic->letters;
    if (!letters->is_found || letters->checked_end < topic->first.sequence || has_default_cursor_locked(topic))
        return UINT64_MAX;
    return letters->checked_end;
}

uint64_t letter_hold_checked_end_locked(const struct walrus_topic *topic)
{
    uint64_t checked_end = max_u64(topic->letters.checked_end, topic->first.sequence);
    return checked_end >= end_of_letters(topic) || has_default_cursor_locked(topic) ? UINT64_MAX : checked_end;
}

static enum walrus_code read_on(struct walrus_topic *topic, struct search *search, struct walrus_entries *entries)
{
    const uint64_t left = search->end - search->position.sequence;
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES,
                                              .max_entries = (size_t)min_u64(left, WALRUS_BATCH_ENTRIES_MAX)};
    struct walrus_error error;
    uint64_t skipped = 0;
    enum walrus_code code = topic_read_entries(topic, &search->position, &limits, entries, &error);
    search->bytes += READ_BYTES;
    /* A damaged letter cannot be redriven. But a replica gets a sound copy from another one. */
    if (code == WALRUS_E_DAMAGED && !topic->log->is_replica)
        return topic_skip_damage(topic, &search->position, &skipped, &error);
    for (size_t i = 0; code == WALRUS_OK && !search->is_found && i < entries->count; i++) {
        search->is_found = metadata_is_dead_letter(metadata_before(entries->items[i].data));
        if (search->is_found)
            search->position = (struct walrus_position){.sequence = entries->items[i].sequence};
    }
    return code;
}

bool letter_hold_search_locked(struct walrus_topic *topic, uint64_t end)
{
    struct topic_letters *letters = &topic->letters;
    const uint64_t first = max_u64(letters->checked_end, topic->first.sequence);
    struct search search = {.position.sequence = first, .end = min_u64(end, end_of_letters(topic))};
    struct walrus_entries entries = {0};
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_unlock(&topic->lock);
    while (code == WALRUS_OK && !search.is_found && search.position.sequence < search.end &&
           search.bytes < SEARCH_BYTES_MAX)
        code = read_on(topic, &search, &entries);
    walrus_entries_free(&entries);
    pthread_mutex_lock(&topic->lock);
    /* Another thread may have come further. */
    if (search.position.sequence > letters->checked_end)
        letters->is_found = false;
    if (search.position.sequence >= letters->checked_end) {
        letters->checked_end = search.position.sequence;
        letters->is_found |= search.is_found;
    }
    return search.position.sequence > first;
}
