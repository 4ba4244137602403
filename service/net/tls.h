/* tls.h - the TLS part of a link. Without OpenSSL no key can be loaded, so nothing else is called. */
#ifndef WALRUS_SERVICE_TLS_H
#define WALRUS_SERVICE_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#define TLS_SECRET_BYTES 32
#define TLS_IDENTITY_MAX 255 /* OpenSSL allows no more */
#define TLS_CLUSTER_IDENTITY "walrus"
#define TLS_CREDENTIAL_PREFIX "walrus1:"

struct link_key;
struct ssl_st;

constexpr size_t TLS_RECORD_BYTES = 16384; /* the most that one step writes or reads */

enum tls_step { TLS_HANDSHAKE, TLS_READ, TLS_WRITE };

enum walrus_code tls_key_create(const void *secret, size_t size, struct link_key **key, struct walrus_error *error);
void tls_key_free(struct link_key *key);

/* The key of a client with a credential. */
enum walrus_code tls_key_create_client(const char *identity, const uint8_t *secret, struct link_key **key,
                                       struct walrus_error *error);

/* The key of a server that shows a certificate, and admits any client. Both files are in PEM format. */
enum walrus_code tls_key_load_certificate(const char *chain_path, const char *key_path, struct link_key **key,
                                          struct walrus_error *error);

/* Computes the secret of a credential. False without memory. */
bool tls_derive_secret(const struct link_key *key, const char *identity, uint8_t *secret);

/* Before the handshake: lets this server's client use a credential. False without memory. */
bool tls_admit_credentials(struct ssl_st *tls);

/* After such a handshake: the identity whose secret the client has. Otherwise NULL. */
const char *tls_peer_identity(struct ssl_st *tls);

/* True if the key is a credential, not the cluster key. */
bool tls_key_is_credential(const struct link_key *key);

/* NULL without memory. */
struct ssl_st *tls_begin(const struct link_key *key, int fd, bool is_server);
void tls_end(struct ssl_st *tls);

/* Tries one step without blocking. Returns 0, EPIPE, EPROTO, or EAGAIN with the poll(2) events to wait for. */
int tls_try(struct ssl_st *tls, enum tls_step step, void *buffer, size_t size, size_t *done, short *events);

#endif
