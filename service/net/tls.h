/* tls.h - the TLS part of a link. Without OpenSSL no key can be loaded, so nothing else is called. */
#ifndef WALRUS_SERVICE_TLS_H
#define WALRUS_SERVICE_TLS_H

#include <stdbool.h>
#include <stddef.h>

#include <walrus/walrus.h>

struct link_key;
struct ssl_st;

enum tls_step { TLS_HANDSHAKE, TLS_READ, TLS_WRITE };

enum walrus_code tls_key_create(const void *secret, size_t size, struct link_key **key, struct walrus_error *error);
void tls_key_free(struct link_key *key);

/* NULL without memory. */
struct ssl_st *tls_begin(const struct link_key *key, int fd, bool is_server);
void tls_end(struct ssl_st *tls);

/* Tries one step without blocking. Returns 0, EPIPE, EPROTO, or EAGAIN with the poll(2) events to wait for. */
int tls_try(struct ssl_st *tls, enum tls_step step, void *buffer, size_t size, size_t *done, short *events);

#endif
