/* tls_missing.c - takes the place of tls.c in a build without OpenSSL. */
#include "service/net/tls.h"

#include <errno.h>

#include "service/core/service.h"

enum walrus_code tls_key_create(const void *secret, size_t size, struct link_key **key, struct walrus_error *error)
{
    (void)secret, (void)size, (void)key;
    return service_fail(error, WALRUS_E_INVALID, ENOSYS, "cannot use a cluster key: walrus was built without OpenSSL");
}

void tls_key_free(struct link_key *key)
{
    (void)key;
}

enum walrus_code tls_key_create_client(const char *identity, const uint8_t *secret, struct link_key **key,
                                       struct walrus_error *error)
{
    (void)identity, (void)secret, (void)key;
    return service_fail(error, WALRUS_E_INVALID, ENOSYS, "cannot use a credential: walrus was built without OpenSSL");
}

bool tls_derive_secret(const struct link_key *key, const char *identity, uint8_t *secret)
{
    (void)key, (void)identity, (void)secret;
    return false;
}

bool tls_admit_credentials(struct ssl_st *tls)
{
    (void)tls;
    return false;
}

const char *tls_peer_identity(struct ssl_st *tls)
{
    (void)tls;
    return NULL;
}

bool tls_key_is_credential(const struct link_key *key)
{
    (void)key;
    return false;
}

struct ssl_st *tls_begin(const struct link_key *key, int fd, bool is_server)
{
    (void)key, (void)fd, (void)is_server;
    return NULL;
}

void tls_end(struct ssl_st *tls)
{
    (void)tls;
}

int tls_try(struct ssl_st *tls, enum tls_step step, void *buffer, size_t size, size_t *done, short *events)
{
    (void)tls, (void)step, (void)buffer, (void)size;
    *done = 0;
    *events = 0;
    return EPROTO;
}
