/* control_session.h - one client of the control socket, and the topics and cursors that it has open. */
#ifndef WALRUS_SERVICE_CONTROL_SESSION_H
#define WALRUS_SERVICE_CONTROL_SESSION_H

#include "service/consumer/consumer.h"
#include "service/control/control_message.h"
#include "service/control/control_state.h"
#include "service/core/request.h"

/* A topic or cursor that the client has open: number i + 1 is handles[i]. Free while both pointers are NULL. */
struct control_handle {
    struct service_topic *topic;
    struct consumer *consumer;
    struct walrus_position position;        /* of the topic's last seek or read of entries */
    struct walrus_position stream_position; /* of its last read of bytes */
};

struct control_session {
    struct control_server *server;
    int fd;                       /* -1: the client has no socket, so it cannot wait and gets no reply in parts */
    unsigned rights;              /* enum right; a server that is read-only grants only RIGHT_READ of them */
    struct control_session *next; /* in a list of sessions that no thread serves */
    bool greeted;
    bool leaves;         /* a restart has cut the current wait short */
    uint32_t unanswered; /* the call of that wait, whose fields are in `body`; otherwise 0 */
    struct control_handle *handles;
    size_t handle_count;
    size_t first_free;            /* no handle before this one is free */
    struct buffer body;           /* of the current request */
    size_t body_reserved;         /* its share of server->large_bytes */
    struct service_caller caller; /* what named requests hold for this client */
    struct buffer reply;
    struct walrus_entries entries; /* of the current read */
    struct walrus_slice payload;   /* follows the reply; points into `entries` */
};

/* A session with all rights. NULL without memory. */
struct control_session *control_session_create(struct control_server *server, int fd);

/* Serves until the connection ends, and returns false. Returns true if it stopped for control_server_hand_over(). */
bool control_session_serve(struct control_session *session);

/* Closes what the client had open, and frees the session. Leaves the socket open. */
void control_session_end(struct control_session *session);

/* Executes the call whose fields are in session->body, and puts its results into session->reply. */
enum walrus_code control_execute(struct control_session *session, uint32_t call, struct walrus_error *error);

/* The same in two steps, for an operation. free(request->storage) must follow, also after a failure. */
enum walrus_code control_decode(struct control_session *session, uint32_t call, struct operation_request *request,
                                struct walrus_error *error);
enum walrus_code control_operate(struct control_session *session, struct operation_request *request,
                                 struct walrus_error *error);

/* These two return false if the client is gone. The second sends session->reply as a part, and empties it. */
bool control_send_error(int fd, const struct walrus_error *error);
bool control_session_send_part(struct control_session *session);

/* The handle with this number, free or not; NULL if the session has no room for it yet. Valid until the next two. */
struct control_handle *control_handle_find(struct control_session *session, uint64_t number);

/* The first free handle, or NULL with an error. */
struct control_handle *control_handle_new(struct control_session *session, uint64_t *number,
                                          struct walrus_error *error);

/* The handle with this number, if it is free; otherwise NULL. */
struct control_handle *control_handle_at(struct control_session *session, uint64_t number);

/* Closes what the handle holds. */
enum walrus_code control_handle_close(struct control_session *session, struct control_handle *handle,
                                      struct walrus_error *error);

#endif
