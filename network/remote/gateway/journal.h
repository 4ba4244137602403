/* journal.h - keeps the sessions of a server without a cluster across its restarts. Thread-safe. */
#ifndef WALRUS_GATEWAY_JOURNAL_H
#define WALRUS_GATEWAY_JOURNAL_H

#include "network/remote/protocol/sessions.h"

#define JOURNAL_NAME ".sessions" /* in the directory of the log */

struct journal;

/*
 * Loads the file if there is one, and the log's revocations. It opens the sessions' cursor handles again.
 * `directory_fd` stays the caller's.
 */
enum walrus_code journal_open(struct service *service, int directory_fd, struct journal **journal,
                              struct walrus_error *error);

/* For a log that gets no server: copies the revocations that versions before 0.2.5 kept only in the file to the log. */
enum walrus_code journal_pass_revocations(int directory_fd, struct walrus_log *log, struct walrus_error *error);

/* NULL is allowed. */
void journal_close(struct journal *journal);

struct client_sessions *journal_sessions(struct journal *journal);

/* As sessions_command() and sessions_change(). A revocation is durable in the log on return. */
enum walrus_code journal_command(struct journal *journal, const struct session_command *command,
                                 struct walrus_error *error);
enum walrus_code journal_change(struct journal *journal, struct mutation *change, struct walrus_error *error);

#endif
