/* entry_window.h - single entries of a topic by their sequence, out of the last larger read. */
#ifndef WALRUS_STORE_ENTRY_WINDOW_H
#define WALRUS_STORE_ENTRY_WINDOW_H

#include <walrus/walrus.h>

/* Zero-initialize it. */
struct entry_window {
    struct walrus_entries entries;
    struct walrus_position after;
};

/*
 * Sets *entry, which is valid until the next call. It is NULL at the end of the topic, and a later entry if a repair
 * has given this one up. Reads about `read_bytes` if the window does not have it.
 */
enum walrus_code entry_window_get(struct entry_window *window, struct walrus_topic *topic, uint64_t sequence,
                                  size_t read_bytes, const struct walrus_entry **entry, struct walrus_error *error);

/* Leaves the window empty and usable. */
void entry_window_free(struct entry_window *window);

#endif
