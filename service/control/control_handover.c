/*
 * control_handover.c - passes a session to the next daemon in a restart.
 *
 * The saved form has the socket, a wait that was cut short, and each handle under its number. The next daemon opens the
 * topics again by name, and a consumer takes its entries back. If a name now stands for another topic or for none, the
 * session is not restored. Other versions read the names of these records and fields: never change one.
 */
#include "service/control/control_handover.h"

#define HANDLE_RECORD "control.handle"

void control_session_save(struct control_session *session, struct handover *state)
{
    handover_begin(state, CONTROL_SESSION_RECORD);
    handover_put_fd(state, "socket", session->fd);
    handover_put_number(state, "greeted", session->greeted);
    handover_put_number(state, "call", session->unanswered);
    if (session->unanswered != 0)
        handover_put_bytes(state, "body", session->body.bytes, session->body.length);
    for (size_t i = 0; i < session->handle_count; i++) {
        const struct control_handle *handle = &session->handles[i];
        if (handle->topic == NULL && handle->consumer == NULL)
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
static bool restore_handle(struct control_session *session, const struct handover_record **record)
{
    struct control_handle *handle = control_handle_at(session, handover_number(*record, "number"));
    struct consumer_config config = {.service = session->server->service, .style = CONSUMER_REMOTE};
    bool restored = handle != NULL &&
                    service_topic_open(config.service, handover_text(*record, "topic"), 0, NULL, &config.topic, NULL) ==
                        WALRUS_OK &&
                    service_topic_id(config.topic) == handover_number(*record, "topic_id");
    if (restored && handover_text(*record, "group") == NULL) {
        handle->topic = config.topic;
        return true;
    }
    restored = restored && consumer_restore(&config, record, &handle->consumer, NULL) == WALRUS_OK;
    service_topic_close(config.topic);
    return restored;
}

bool control_session_restore(struct control_session *session, const struct handover_record *record)
{
    size_t length = 0;
    const void *body = handover_bytes(record, "body", &length);
    session->greeted = handover_number(record, "greeted") != 0;
    if (body != NULL && length > 0) {
        buffer_append(&session->body, body, length);
        session->unanswered = (uint32_t)handover_number(record, "call");
    }
    while ((record = handover_following(record, HANDLE_RECORD)) != NULL) {
        if (!restore_handle(session, &record))
            return false;
    }
    return !session->body.failed;
}
