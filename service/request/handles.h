/* handles.h - the topics and cursors that one caller has open, by their numbers. Not thread-safe. */
#ifndef WALRUS_REQUEST_HANDLES_H
#define WALRUS_REQUEST_HANDLES_H

#include "service/consumer/consumer.h"
#include "service/core/handover.h"

#define HANDLES_MAX 4096U

/* Where the last reads of a topic ended, so that reading on needs no seek. Starts zeroed. */
struct read_positions {
    struct walrus_position entries;
    struct walrus_position stream;
};

/* Free while both pointers are NULL. */
struct handle {
    struct service_topic *topic;
    struct consumer *consumer;
    struct read_positions positions;
};

/* Starts zeroed. Number i + 1 is items[i]. */
struct handle_table {
    struct handle *items;
    size_t count;
    size_t first_free; /* no handle before this one is free */
};

/* The handle with this number, free or not; NULL if the table has no room for it yet. Valid until the next two. */
struct handle *handles_find(const struct handle_table *handles, uint64_t number);

/* The first free handle, or NULL with an error. */
struct handle *handles_add(struct handle_table *handles, uint64_t *number, struct walrus_error *error);

/* The handle with this number, if it is free; otherwise NULL. */
struct handle *handles_add_at(struct handle_table *handles, uint64_t number);

/* For struct operation_source, with the table as the context. */
struct service_topic *handles_topic(void *handles, uint64_t number);
struct service_cursor *handles_cursor(void *handles, uint64_t number);

/* Closes what the handle holds. A cursor gives its entries back. */
enum walrus_code handles_close(struct handle_table *handles, struct handle *handle, struct walrus_error *error);

/* Closes all handles, and frees the table. */
void handles_end(struct handle_table *handles);

/* For a restart: adds a record for each handle, with the entries that it holds. */
void handles_save(const struct handle_table *handles, struct handover *state);

/* Opens the handles whose records follow `record`. False if a topic or group is gone, or memory ran out. */
bool handles_restore(struct handle_table *handles, struct service *service, const struct handover_record *record);

#endif
