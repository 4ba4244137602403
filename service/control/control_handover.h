/* control_handover.h - saves a client's session for a restarted daemon, and restores it there. */
#ifndef WALRUS_SERVICE_CONTROL_HANDOVER_H
#define WALRUS_SERVICE_CONTROL_HANDOVER_H

#include "service/control/control_session.h"
#include "service/core/handover.h"

#define CONTROL_SESSION_RECORD "control.session"

/* Saves a session that has stopped between two requests: its socket, its handles, and the entries that it holds. */
void control_session_save(struct control_session *session, struct handover *state);

/*
 * Fills a new session from a CONTROL_SESSION_RECORD, except its socket. False if a topic or group that it had open is
 * gone, or memory ran out; end the session then.
 */
bool control_session_restore(struct control_session *session, const struct handover_record *record);

#endif
