#include "store/read/entry_window.h"

#include "store/read/read.h"

enum walrus_code entry_window_get(struct entry_window *window, struct walrus_topic *topic, uint64_t sequence,
                                  size_t read_bytes, const struct walrus_entry **entry, struct walrus_error *error)
{
    struct walrus_entries *entries = &window->entries;
    if (entries->count > 0 && sequence - entries->items[0].sequence < entries->count) {
        *entry = &entries->items[sequence - entries->items[0].sequence];
        return WALRUS_OK;
    }
    if (window->after.sequence != sequence)
        window->after = (struct walrus_position){.sequence = sequence};
    const struct walrus_read_limits limits = {.max_bytes = read_bytes, .max_entries = read_bytes / RECORD_HEADER_BYTES};
    enum walrus_code code =
        entries_outcome(entries, topic_read_entries(topic, &window->after, &limits, entries, error));
    *entry = entries->count > 0 ? entries->items : NULL;
    return code;
}

void entry_window_free(struct entry_window *window)
{
    walrus_entries_free(&window->entries);
    *window = (struct entry_window){0};
}
