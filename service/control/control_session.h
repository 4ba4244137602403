/*
 * control_session.h - one client of the control socket: receives a request, calls the service, replies; one at a time.
 *
 * control_session.c receives and sends, control_calls.c and control_calls_read.c have a function for each call. What a
 * client holds open ends with its connection, however that ends.
 */
#ifndef WALRUSFS_CONTROL_SESSION_H
#define WALRUSFS_CONTROL_SESSION_H

#include <sys/uio.h>

#include "service/control/control_request.h"
#include "service/control/control_state.h"
#include "service/core/backend.h"

struct consumer;

/* A topic or cursor that the client has open: number i + 1 is handles[i]. Free while both pointers are NULL. */
struct control_handle {
    struct service_topic *topic;
    struct service_cursor *cursor;
    struct consumer *consumer;              /* cursors: that the mount's readers of the group share; NULL: no mount */
    struct walrus_position position;        /* topics: where READ_ENTRIES got to, with what makes the next one cheap */
    struct walrus_position stream_position; /* topics: the same of READ_STREAM */
    uint32_t at_least_once; /* cursors: CURSOR_READ takes up to so many, and acknowledges with the next call; 0: no */
    uint64_t *taken;        /* cursors: sequences taken by CURSOR_READ and not acknowledged yet */
    size_t taken_count;
    /* cursors: what a restarted daemon needs to open it again */
    char *topic_name;
    uint64_t topic_id;
    char *group;
    bool has_consistency;
    struct walrus_consistency consistency;
    uint64_t taken_end;   /* it holds no entry from this sequence on */
    uint32_t lease_ms;    /* of its last take */
    bool lease_is_groups; /* that take used the group's job timeout instead */
};

struct control_session {
    struct control_server *server;
    int fd;
    struct control_session *next; /* guarded by the server's mutex */
    bool greeted;
    struct control_header unanswered; /* a wait that a restart cut short, with its arguments in `body`; kind 0: none */
    struct control_handle *handles;
    size_t handle_count;
    size_t first_free;       /* no handle before this one is free */
    struct consumer *locked; /* by the call at hand, or NULL */
    uint8_t *body;
    size_t body_capacity;
    size_t body_reserved; /* of the memory for large messages */
    struct service_caller caller; /* what named requests hold for this client */
    struct control_writer reply;
    struct walrus_entries entries; /* of the read at hand */
    struct iovec payload;          /* goes behind the reply; points into `entries` */
};

/*
 * Serves until the client goes or control_server_stop() shuts its socket down; then returns false. Returns true if it
 * stopped between two requests for control_server_hand_over().
 */
bool control_session_serve(struct control_session *session);

/* Closes what the client had open, and frees all but the session and its socket. */
void control_session_end(struct control_session *session);

/* Sends a failure. False when the client is gone. */
bool control_send_error(int fd, const struct walrus_error *error);

/* Sends what is in session->reply as a part of the reply, and empties it. False when the client is gone. */
bool control_session_send_part(struct control_session *session);

/* A call: does what the request says, with handles that control_session_has() has found open, and puts its results into
 * session->reply. */
typedef enum walrus_code control_function(struct control_session *session, const struct control_request *request,
                                          struct walrus_error *error);

/* control_calls.c, control_calls_read.c; NULL for a number that is no call. */
control_function *control_call_function(uint32_t call);

/* True for a call that changes the log whatever its arguments are. */
bool control_call_changes(uint32_t call);

/* The failure of what would change a log that is served read-only. */
enum walrus_code control_fail_read_only(struct walrus_error *error);
enum walrus_code control_fail_memory(struct walrus_error *error);

/* Adds an item to a reply that may go out in parts. Non-zero: the client is gone, or memory ran out. */
int control_list_item(struct control_session *session, const struct control_table *table, const void *item);

/* Adds session->entries, which the cursor has consumed or taken, to the reply as its last part. */
void control_reply_consumed(struct control_session *session, struct control_handle *cursor);

/* Opens a cursor in a free handle. On failure the handle must be closed. */
enum walrus_code control_open_cursor(struct control_session *session, struct control_handle *handle,
                                     struct service_topic *topic, const char *group,
                                     const struct walrus_consistency *consistency, struct walrus_error *error);

/* Acknowledges the entries that CURSOR_READ sent last: the client has them, since it goes on. */
enum walrus_code control_acknowledge_taken(struct control_handle *cursor, struct walrus_error *error);

/* The client has given these of them back, so they are not to be acknowledged. */
void control_forget_taken(struct control_handle *cursor, uint64_t sequence, uint64_t count);

control_function control_call_full_reports;
control_function control_call_mutate;
control_function control_call_query;
control_function control_call_request;
control_function control_call_topic_list;
control_function control_call_group_list;
control_function control_call_cursor_list;
control_function control_call_topic_reports;
control_function control_call_read_entries;
control_function control_call_read_stream;
control_function control_call_skip_damage;
control_function control_call_cursor_open;
control_function control_call_cursor_close;
control_function control_call_cursor_read;
control_function control_call_cursor_take;
control_function control_call_cursor_get;
control_function control_call_cursor_set;
control_function control_call_cursor_skip_damage;
control_function control_call_cursor_acknowledge;
control_function control_call_cursor_give_back;

/* False: the request names a topic or cursor that the client does not have open. */
bool control_session_has(const struct control_session *session, const struct control_request *request);

/* The topic, or cursor, that the request names. Until the call is over the mount's readers leave the cursor alone, and
 * what they were sent before has arrived. */
struct control_handle *control_topic_of(struct control_session *session, const struct control_request *request);
struct control_handle *control_cursor_of(struct control_session *session, const struct control_request *request);

/* The first free handle, or NULL with an error. Valid until the next call of this. */
struct control_handle *control_handle_new(struct control_session *session, uint64_t *number,
                                          struct walrus_error *error);

/* The handle with this number, which must be free; else NULL. Valid as above. */
struct control_handle *control_handle_at(struct control_session *session, uint64_t number);

/* Closes what the handle holds. */
enum walrus_code control_handle_close(struct control_session *session, struct control_handle *handle,
                                      struct walrus_error *error);

#endif
