/* control_session.h - one client of the control socket, and the topics and cursors that it has open. */
#ifndef WALRUS_SERVICE_CONTROL_SESSION_H
#define WALRUS_SERVICE_CONTROL_SESSION_H

#include "service/control/control_message.h"
#include "service/control/control_state.h"
#include "service/core/request.h"
#include "service/request/handles.h"

struct control_session {
    struct control_server *server;
    int fd;                       /* -1: the client has no socket, so it cannot wait and gets no reply in parts */
    struct control_session *next; /* in a list of sessions that no thread serves */
    bool greeted;
    bool is_consumer;    /* it has asked for a cursor */
    bool leaves;         /* a restart has cut the current wait short */
    uint32_t unanswered; /* the call of that wait, whose fields are in `body`; otherwise 0 */
    struct handle_table handles;
    struct buffer body;           /* of the current request */
    size_t body_reserved;         /* its share of server->large_bytes */
    struct service_caller caller; /* what named requests hold for this client */
    struct buffer reply;
    struct walrus_entries entries; /* of the current read */
    struct walrus_slice payload;   /* follows the reply; points into `entries` */
    uint64_t keeps_until_ms;       /* large buffers stay until then; 0: there are none */
};

/* NULL without memory. */
struct control_session *control_session_create(struct control_server *server, int fd);

/* Serves until the connection ends, and returns false. Returns true if it stopped for control_server_hand_over(). */
bool control_session_serve(struct control_session *session);

/* Closes what the client had open, and frees the session. Leaves the socket open. */
void control_session_end(struct control_session *session);

/* Executes the call whose fields are in session->body, and puts its results into session->reply. */
enum walrus_code control_execute(struct control_session *session, uint32_t call, struct walrus_error *error);

/* These two return false if the client is gone. The second sends session->reply as a part, and empties it. */
bool control_send_error(int fd, const struct walrus_error *error);
bool control_session_send_part(struct control_session *session);

#endif
