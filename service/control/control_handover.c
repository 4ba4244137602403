/*
 * control_handover.c - passes a session to the next daemon in a restart.
 *
 * The saved form has the socket, a wait that was cut short, and the handles. If a name now stands for another topic or
 * for none, the session is not restored. Other versions read the names of the record and its fields: never change one.
 */
#include "service/control/control_handover.h"

void control_session_save(struct control_session *session, struct handover *state)
{
    handover_begin(state, CONTROL_SESSION_RECORD);
    handover_put_fd(state, "socket", session->fd);
    handover_put_number(state, "greeted", session->greeted);
    handover_put_number(state, "is_consumer", session->is_consumer);
    handover_put_number(state, "call", session->unanswered);
    if (session->unanswered != 0)
        handover_put_bytes(state, "body", session->body.bytes, session->body.length);
    handles_save(&session->handles, state);
}

bool control_session_restore(struct control_session *session, const struct handover_record *record)
{
    size_t length = 0;
    const void *body = handover_bytes(record, "body", &length);
    session->greeted = handover_number(record, "greeted") != 0;
    session->is_consumer = handover_number(record, "is_consumer") != 0;
    session->server->consumers += session->is_consumer;
    session->unanswered = (uint32_t)handover_number(record, "call");
    if (body != NULL && length > 0)
        buffer_append(&session->body, body, length);
    return handles_restore(&session->handles, session->server->service, record) && !session->body.failed;
}
