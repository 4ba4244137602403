/*
 * handles.c - after a restart, the next daemon opens the topics again, and a consumer takes its entries back.
 * Other versions read the names of the records and their fields: never change one.
 */
#include "service/request/handles.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/core/request.h"

#define HANDLE_RECORD "control.handle"

static bool is_free(const struct handle *handle)
{
    return handle->topic == NULL && handle->consumer == NULL;
}

struct handle *handles_find(const struct handle_table *handles, uint64_t number)
{
    return number > 0 && number <= handles->count ? &handles->items[number - 1] : NULL;
}

struct handle *handles_add_at(struct handle_table *handles, uint64_t number)
{
    if (number > handles->count && number <= HANDLES_MAX) {
        size_t count = MIN(2 * (size_t)number, HANDLES_MAX);
        struct handle *items = reallocarray(handles->items, count, sizeof *items);
        if (items == NULL)
            return NULL;
        memset(items + handles->count, 0, (count - handles->count) * sizeof *items);
        handles->items = items;
        handles->count = count;
    }
    struct handle *handle = handles_find(handles, number);
    return handle != NULL && is_free(handle) ? handle : NULL;
}

struct handle *handles_add(struct handle_table *handles, uint64_t *number, struct walrus_error *error)
{
    while (handles->first_free < handles->count && !is_free(&handles->items[handles->first_free]))
        handles->first_free++;
    *number = handles->first_free + 1;
    struct handle *handle = handles_add_at(handles, *number);
    if (*number > HANDLES_MAX)
        (void)service_fail(error, WALRUS_E_TOO_MANY, EMFILE,
                           "too many topics and cursors are open; the daemon allows %u for each connection",
                           HANDLES_MAX);
    else if (handle == NULL)
        (void)request_fail_memory(error);
    return handle;
}

struct service_topic *handles_topic(void *handles, uint64_t number)
{
    const struct handle *handle = handles_find(handles, number);
    return handle != NULL ? handle->topic : NULL;
}

struct service_cursor *handles_cursor(void *handles, uint64_t number)
{
    const struct handle *handle = handles_find(handles, number);
    return handle != NULL && handle->consumer != NULL ? consumer_cursor(handle->consumer) : NULL;
}

enum walrus_code handles_close(struct handle_table *handles, struct handle *handle, struct walrus_error *error)
{
    handles->first_free = MIN(handles->first_free, (size_t)(handle - handles->items));
    enum walrus_code code = consumer_close(handle->consumer, error);
    service_topic_close(handle->topic);
    *handle = (struct handle){0};
    return code;
}

void handles_end(struct handle_table *handles)
{
    for (size_t i = 0; i < handles->count; i++)
        (void)handles_close(handles, &handles->items[i], NULL);
    free(handles->items);
    *handles = (struct handle_table){0};
}

/* ---- restarts ---- */

void handles_save(const struct handle_table *handles, struct handover *state)
{
    for (size_t i = 0; i < handles->count; i++) {
        const struct handle *handle = &handles->items[i];
        if (is_free(handle))
            continue;
        handover_begin(state, HANDLE_RECORD);
        handover_put_number(state, "number", i + 1);
        if (handle->consumer != NULL) {
            consumer_save(handle->consumer, state);
        } else {
            handover_put_text(state, "topic", service_topic_name(handle->topic));
            handover_put_number(state, "topic_id", service_topic_id(handle->topic));
        }
    }
}

/* Moves `record` to the last one that belongs to the handle. */
static bool restore_handle(struct handle_table *handles, struct service *service, const struct handover_record **record)
{
    struct handle *handle = handles_add_at(handles, handover_number(*record, "number"));
    struct consumer_config config = {.service = service, .style = CONSUMER_REMOTE};
    const struct topic_identity wanted = {handover_number(*record, "topic_id"),
                                          .name = handover_text(*record, "topic")};
    bool restored =
        handle != NULL && service_topic_reopen(service, &wanted, &config.topic, READ_FRESH, NULL) == WALRUS_OK;
    if (restored && handover_text(*record, "group") == NULL) {
        handle->topic = config.topic;
        return true;
    }
    restored = restored && consumer_restore(&config, record, &handle->consumer, NULL) == WALRUS_OK;
    service_topic_close(config.topic);
    return restored;
}

bool handles_restore(struct handle_table *handles, struct service *service, const struct handover_record *record)
{
    while ((record = handover_following(record, HANDLE_RECORD)) != NULL) {
        if (!restore_handle(handles, service, &record))
            return false;
    }
    return true;
}
