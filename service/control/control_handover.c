#include "service/control/control_handover.h"

#include <stdlib.h>
#include <string.h>

#define HANDLE_RECORD "control.handle"
#define HELD_RECORD "control.held"

/* ---- saving ------------------------------------------------------------------------------------------------------ */

static void save_run(struct handover *state, uint64_t first, uint64_t count)
{
    if (count > 0) {
        handover_begin(state, HELD_RECORD);
        handover_put_number(state, "first", first);
        handover_put_number(state, "count", count);
    }
}

/* The session does not follow every acknowledgement. It asks the log which entries the handle still holds. */
static void save_held(struct service *service, const struct control_handle *handle, struct handover *state)
{
    struct service_cursor_report report;
    struct service_topic *topic = NULL;
    bool is_known = service_topic_open(service, handle->topic_name, 0, NULL, &topic, NULL) == WALRUS_OK &&
                    service_cursor_find(topic, handle->group, &report, NULL) == WALRUS_OK;
    service_topic_close(topic);
    if (!is_known)
        return;
    uint64_t sequence = report.cursor.durable_sequence;
    uint64_t run = 0;
    for (uint64_t left = report.cursor.taken_entries; left > 0 && sequence < handle->taken_end; sequence++) {
        uint32_t deliveries;
        if (service_cursor_deliveries(handle->cursor, sequence, &deliveries, NULL) == WALRUS_OK) {
            run++;
            left--;
        } else {
            save_run(state, sequence - run, run);
            run = 0;
        }
    }
    save_run(state, sequence - run, run);
}

static uint32_t lease_of(struct service *service, const struct control_handle *handle)
{
    struct walrus_queue_settings queue;
    if (handle->lease_is_groups && service_group_get_queue(service, handle->group, &queue, NULL) == WALRUS_OK)
        return queue.job_timeout_ms;
    return handle->lease_ms;
}

static void save_cursor(struct service *service, const struct control_handle *handle, struct handover *state)
{
    handover_put_text(state, "topic", handle->topic_name);
    handover_put_number(state, "topic_id", handle->topic_id);
    handover_put_text(state, "group", handle->group);
    handover_put_number(state, "has_consistency", handle->has_consistency);
    handover_put_number(state, "consistency_mode", handle->consistency.mode);
    handover_put_number(state, "consistency_entries", handle->consistency.interval_entries);
    handover_put_number(state, "taken_end", handle->taken_end);
    handover_put_number(state, "lease_ms", lease_of(service, handle));
    if (handle->taken_count > 0)
        handover_put_bytes(state, "unacknowledged", handle->taken, handle->taken_count * sizeof *handle->taken);
    save_held(service, handle, state);
}

void control_session_save(struct control_session *session, struct handover *state)
{
    handover_begin(state, CONTROL_SESSION_RECORD);
    handover_put_fd(state, "socket", session->fd);
    handover_put_number(state, "greeted", session->greeted);
    handover_put_number(state, "call", session->unanswered.kind);
    if (session->unanswered.kind != 0)
        handover_put_bytes(state, "body", session->body, session->unanswered.body_bytes);
    for (size_t i = 0; i < session->handle_count; i++) {
        const struct control_handle *handle = &session->handles[i];
        if (handle->topic == NULL && handle->cursor == NULL)
            continue;
        handover_begin(state, HANDLE_RECORD);
        handover_put_number(state, "number", i + 1);
        if (handle->cursor != NULL) {
            save_cursor(session->server->service, handle, state);
        } else {
            handover_put_text(state, "topic", service_topic_name(handle->topic));
            handover_put_number(state, "topic_id", service_topic_id(handle->topic));
        }
    }
}

/* ---- restoring --------------------------------------------------------------------------------------------------- */

static bool restore_cursor(struct control_session *session, struct control_handle *handle, struct service_topic *topic,
                           const struct handover_record *record)
{
    const struct walrus_consistency consistency = {
        .mode = (enum walrus_consistency_mode)handover_number(record, "consistency_mode"),
        .interval_entries = (uint32_t)handover_number(record, "consistency_entries")};
    size_t bytes = 0;
    const void *unacknowledged = handover_bytes(record, "unacknowledged", &bytes);
    if (control_open_cursor(session, handle, topic, handover_text(record, "group"),
                            handover_number(record, "has_consistency") != 0 ? &consistency : NULL, NULL) != WALRUS_OK)
        return false;
    handle->taken_end = handover_number(record, "taken_end");
    handle->lease_ms = (uint32_t)handover_number(record, "lease_ms");
    if (unacknowledged == NULL)
        return true;
    if (handle->taken == NULL || bytes > WALRUS_BATCH_ENTRIES_MAX * sizeof *handle->taken)
        return false;
    memcpy(handle->taken, unacknowledged, bytes);
    handle->taken_count = bytes / sizeof *handle->taken;
    return true;
}

/* NULL on failure. */
static struct control_handle *restore_handle(struct control_session *session, const struct handover_record *record)
{
    struct control_handle *handle = control_handle_at(session, handover_number(record, "number"));
    struct service_topic *topic = NULL;
    bool restored = handle != NULL &&
                    service_topic_open(session->server->service, handover_text(record, "topic"), 0, NULL, &topic,
                                       NULL) == WALRUS_OK &&
                    service_topic_id(topic) == handover_number(record, "topic_id");
    if (restored && handover_text(record, "group") == NULL) {
        handle->topic = topic;
        return handle;
    }
    restored = restored && restore_cursor(session, handle, topic, record);
    service_topic_close(topic);
    return restored ? handle : NULL;
}

static bool restore_request(struct control_session *session, const struct handover_record *record)
{
    size_t length = 0;
    const void *body = handover_bytes(record, "body", &length);
    if (body == NULL || length == 0)
        return true;
    session->body = malloc(length);
    if (session->body == NULL)
        return false;
    memcpy(session->body, body, length);
    session->body_capacity = length;
    session->unanswered =
        (struct control_header){.kind = (uint32_t)handover_number(record, "call"), .body_bytes = (uint32_t)length};
    return true;
}

bool control_session_restore(struct control_session *session, const struct handover_record *record)
{
    const struct handover_record *next;
    session->greeted = handover_number(record, "greeted") != 0;
    if (!restore_request(session, record))
        return false;
    while ((next = handover_following(record, HANDLE_RECORD)) != NULL) {
        const struct control_handle *handle = restore_handle(session, next);
        if (handle == NULL)
            return false;
        /* If a claim fails, the client learns it when its acknowledgement is refused. A lease starts again. */
        for (record = next; handle->cursor != NULL && (next = handover_following(record, HELD_RECORD)) != NULL;
             record = next)
            (void)service_cursor_claim(handle->cursor, handover_number(next, "first"), handover_number(next, "count"),
                                       handle->lease_ms, NULL);
    }
    return true;
}
