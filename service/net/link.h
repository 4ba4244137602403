/*
 * link.h - one TCP connection, plain or with TLS 1.3 and a pre-shared key.
 *
 * Every call blocks until its deadline, a time of monotonic_ms(), and returns 0 or an errno: ETIMEDOUT, EPIPE when the
 * peer has closed the connection, or that of the system. One thread uses a link at a time. Another thread may call
 * shutdown() on its descriptor. The process must ignore SIGPIPE.
 */
#ifndef WALRUS_SERVICE_LINK_H
#define WALRUS_SERVICE_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "service/base/wire.h"

#define LINK_NEVER UINT64_MAX
#define LINK_SECRET_FILE_BYTES 4096

struct link_key;

struct link {
    int fd;
    struct ssl_st *tls; /* NULL: plain */
    const int *stop_fd; /* a wait ends with ECANCELED once this descriptor is readable; or NULL */
};

/* Reads a key file. WALRUS_E_PERMISSION if other users can read it, WALRUS_E_INVALID if the key is too short. */
enum walrus_code link_key_load(const char *path, struct link_key **key, struct walrus_error *error);

/* Reads up to LINK_SECRET_FILE_BYTES of a file that other users must not read. `what` names it in messages. */
enum walrus_code link_read_secret_file(const char *path, const char *what, char *bytes, size_t *length,
                                       struct walrus_error *error);

/* NULL is allowed. */
void link_key_free(struct link_key *key);

/* Makes a link of a connected socket, and does the TLS handshake if there is a key. EKEYREJECTED: that failed. */
int link_begin(struct link *link, int fd, const struct link_key *key, bool is_server, uint64_t deadline_ms);

/* As link_begin() for a server whose clients have the cluster key or a credential (credential.h). */
int link_admit(struct link *link, int fd, const struct link_key *key, uint64_t deadline_ms);

/* Connects to "HOST:PORT". WALRUS_E_PERMISSION if the handshake fails. End the link with link_close(). */
enum walrus_code link_connect(struct link *link, const char *address, const struct link_key *key, uint32_t timeout_ms,
                              struct walrus_error *error);

/* As link_connect(), and sets the link's `stop_fd`, which also ends this call. Only resolving a name cannot be ended.
 */
enum walrus_code link_connect_unless(struct link *link, const char *address, const struct link_key *key,
                                     uint32_t timeout_ms, const int *stop_fd, struct walrus_error *error);

/* link_end() leaves the descriptor open. Both accept a link that has ended. */
void link_end(struct link *link);
void link_close(struct link *link);

/* Reads at least one byte. */
int link_read_some(struct link *link, void *buffer, size_t size, size_t *got, uint64_t deadline_ms);
int link_read(struct link *link, void *buffer, size_t size, uint64_t deadline_ms);
int link_write(struct link *link, const void *bytes, size_t size, uint64_t deadline_ms);

/* Writes at least one byte. After ETIMEDOUT, the next write must start with the same bytes and have no fewer. */
int link_write_some(struct link *link, const void *bytes, size_t size, size_t *done, uint64_t deadline_ms);

/* A frame is a little-endian u32 length and that many bytes. `frame` is replaced. EMSGSIZE above `size_max`. */
int link_read_frame(struct link *link, struct buffer *frame, size_t size_max, uint64_t deadline_ms);
int link_write_frame(struct link *link, const void *bytes, size_t size, uint64_t deadline_ms);

#endif
