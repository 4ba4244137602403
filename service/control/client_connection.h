/* client_connection.h - one request and its reply at a time over the control socket of a daemon; for remote*.c. */
#ifndef WALRUS_TOOLS_CLIENT_CONNECTION_H
#define WALRUS_TOOLS_CLIENT_CONNECTION_H

#include <sys/types.h>
#include <sys/uio.h>

#include "service/control/control_message.h"
#include "service/core/service.h"

struct connection {
    int fd;
    char *directory;               /* of the log */
    uint64_t call_end;             /* the daemon knows the calls below this one */
    bool broken;                   /* the daemon ended it, or said what makes no sense */
    struct control_writer request; /* of the call at hand, without its payload */
    struct control_reader reply;   /* what came back; points into body */
    uint8_t *body;
    size_t body_capacity;
};

/*
 * Connects to the daemon that serves the log in data_dir[/key]. WALRUS_E_NOT_FOUND: there is none. Ended by
 * connection_close().
 */
enum walrus_code connection_open(const struct walrus_options *options, struct connection **connection,
                                 struct walrus_error *error);
void connection_close(struct connection *connection);

/* A second connection to the same log. */
enum walrus_code connection_open_another(const struct connection *first, struct connection **connection,
                                         struct walrus_error *error);

/* False if the daemon is too old for the call. connection_call() then fails with WALRUS_E_VERSION and sends nothing. */
bool connection_knows(const struct connection *connection, enum control_call call);

/* The process that serves the log in the directory; 0: none does, or it cannot be asked. */
pid_t connection_find_daemon(const char *directory);

/* Where the arguments of the next call go. */
struct control_writer *connection_begin(struct connection *connection);

/*
 * Sends the arguments, then the payload, and waits for the reply, all parts of it. What the daemon reports as a failure
 * is one of this call. On success connection->reply is for the caller to read.
 */
enum walrus_code connection_call(struct connection *connection, enum control_call call, const struct iovec *payload,
                                 size_t payload_count, struct walrus_error *error);

/* WALRUS_OK when the reply was read to its end and made sense. */
enum walrus_code connection_end(struct connection *connection, struct walrus_error *error);

/* connection_call() without payload, for a reply that starts with a number (`number` may be NULL) or a struct. */
enum walrus_code connection_ask_number(struct connection *connection, enum control_call call, uint64_t *number,
                                       struct walrus_error *error);
enum walrus_code connection_ask_struct(struct connection *connection, enum control_call call,
                                       const struct control_table *table, void *answer, struct walrus_error *error);

/* Reads the next number of the reply. `number` may be NULL. */
enum walrus_code connection_get_number(struct connection *connection, uint64_t *number, struct walrus_error *error);

/* For a call whose reply is an endless series of empty parts: sends it and waits for the first; waits for the next. */
enum walrus_code connection_subscribe(struct connection *connection, enum control_call call,
                                      struct walrus_error *error);
enum walrus_code connection_next_signal(struct connection *connection, struct walrus_error *error);

/* Returns the memory of the reply, which the caller frees, and a reader of it. Further calls leave both alone. */
uint8_t *connection_take_reply(struct connection *connection, struct control_reader *reply);

/* Reads the entries of the reply, and takes its memory over. */
enum walrus_code connection_take_entries(struct connection *connection, struct walrus_entries *entries,
                                         struct walrus_error *error);

#endif
