/* session_file.h - keeps the sessions of a server without a cluster across its restarts. Thread-safe. */
#ifndef WALRUS_GATEWAY_SESSION_FILE_H
#define WALRUS_GATEWAY_SESSION_FILE_H

#include "network/remote/protocol/sessions.h"

#define SESSION_FILE_NAME ".sessions" /* in the directory of the log */

struct session_file;

/*
 * Loads the file if there is one, and the log's revocations. It opens the sessions' cursor handles again.
 * `directory_fd` stays the caller's.
 */
enum walrus_code session_file_open(struct service *service, int directory_fd, struct session_file **stored,
                                   struct walrus_error *error);

/* For a log that gets no server: copies the revocations that versions before 0.2.5 kept only in the file to the log. */
enum walrus_code session_file_pass_revocations(int directory_fd, struct walrus_log *log, struct walrus_error *error);

/* NULL is allowed. */
void session_file_close(struct session_file *stored);

struct client_sessions *session_file_sessions(struct session_file *stored);

/* As sessions_command() and sessions_change(). A revocation is durable in the log on return. */
enum walrus_code session_file_command(struct session_file *stored, const struct session_command *command,
                                      struct walrus_error *error);
enum walrus_code session_file_change(struct session_file *stored, struct mutation *change, struct walrus_error *error);

#endif
