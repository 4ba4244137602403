/*
 * tls.c - TLS 1.3 with an external pre-shared key: the SHA-256 of the cluster key, under the identity "walrus". There
 * are no certificates and no session tickets. A handshake counts only if it used that key, so each side knows that the
 * other has it. Another key, or a peer that does not speak TLS, gives EPROTO.
 *
 * A server that admits credentials also takes their identities, and derives the secret from each.
 *
 * Kafka clients know no pre-shared keys, so the key of the Kafka port is a certificate instead.
 */
#include "service/net/tls.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>

#include "service/base/say.h"
#include "service/core/service.h"

struct link_key {
    SSL_CTX *context;
    bool is_certificate;
    char identity[TLS_IDENTITY_MAX + 1];
    unsigned char secret[TLS_SECRET_BYTES];
};

static unsigned give_secret(SSL *tls, unsigned char *secret, unsigned size)
{
    const struct link_key *key = SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls));
    if (size < sizeof key->secret)
        return 0;
    memcpy(secret, key->secret, sizeof key->secret);
    return sizeof key->secret;
}

static unsigned as_client(SSL *tls, const char *hint, char *name, unsigned name_size, unsigned char *secret,
                          unsigned size)
{
    const struct link_key *key = SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls));
    (void)hint;
    if (name_size <= strlen(key->identity))
        return 0;
    memcpy(name, key->identity, strlen(key->identity) + 1);
    return give_secret(tls, secret, size);
}

bool tls_derive_secret(const struct link_key *key, const char *identity, uint8_t *secret)
{
    return HMAC(EVP_sha256(), key->secret, sizeof key->secret, (const uint8_t *)identity, strlen(identity), secret,
                NULL) != NULL;
}

/* A client may offer several identities. Only the first known one gets a secret, so it is the one that is proved. */
static unsigned as_server(SSL *tls, const char *name, unsigned char *secret, unsigned size)
{
    char *admitted = SSL_get_app_data(tls);
    if (name == NULL || strlen(name) > TLS_IDENTITY_MAX || size < TLS_SECRET_BYTES)
        return 0;
    bool is_cluster = strcmp(name, TLS_CLUSTER_IDENTITY) == 0;
    if (admitted == NULL)
        return is_cluster ? give_secret(tls, secret, size) : 0;
    if ((!is_cluster && strncmp(name, TLS_CREDENTIAL_PREFIX, strlen(TLS_CREDENTIAL_PREFIX)) != 0) ||
        (admitted[0] != '\0' && strcmp(admitted, name) != 0))
        return 0;
    memcpy(admitted, name, strlen(name) + 1);
    if (is_cluster)
        return give_secret(tls, secret, size);
    return tls_derive_secret(SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls)), name, secret) ? TLS_SECRET_BYTES : 0;
}

bool tls_admit_credentials(struct ssl_st *tls)
{
    char *admitted = calloc(1, TLS_IDENTITY_MAX + 1);
    if (admitted != NULL && SSL_set_app_data(tls, admitted) == 1)
        return true;
    free(admitted);
    return false;
}

const char *tls_peer_identity(struct ssl_st *tls)
{
    return SSL_get_app_data(tls);
}

bool tls_key_is_credential(const struct link_key *key)
{
    return strcmp(key->identity, TLS_CLUSTER_IDENTITY) != 0;
}

enum walrus_code tls_key_create(const void *secret, size_t size, struct link_key **key, struct walrus_error *error)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256(secret, size, digest);
    enum walrus_code code = tls_key_create_client(TLS_CLUSTER_IDENTITY, digest, key, error);
    OPENSSL_cleanse(digest, sizeof digest);
    return code;
}

enum walrus_code tls_key_create_client(const char *identity, const uint8_t *secret, struct link_key **key,
                                       struct walrus_error *error)
{
    struct link_key *made = calloc(1, sizeof *made);
    SSL_CTX *context = made != NULL ? SSL_CTX_new(TLS_method()) : NULL;
    if (context == NULL || SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256") != 1) {
        SSL_CTX_free(context);
        free(made);
        return service_fail(error, WALRUS_E_IO, EPROTO, "cannot set up TLS 1.3 with this OpenSSL");
    }
    made->context = context;
    (void)snprintf(made->identity, sizeof made->identity, "%s", identity);
    memcpy(made->secret, secret, sizeof made->secret);
    SSL_CTX_set_app_data(context, made);
    SSL_CTX_set_psk_client_callback(context, as_client);
    SSL_CTX_set_psk_server_callback(context, as_server);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_read_buffer_len(context, 8 * TLS_RECORD_BYTES);
    SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_options(context, SSL_OP_IGNORE_UNEXPECTED_EOF);
    *key = made;
    return WALRUS_OK;
}

static int give_no_password(char *password, int size, int is_writing, void *context)
{
    (void)password, (void)size, (void)is_writing, (void)context;
    return 0;
}

static enum walrus_code refuse_file(const char *what, const char *path, struct walrus_error *error)
{
    unsigned long first = ERR_peek_error();
    int number = ERR_GET_LIB(first) == ERR_LIB_SYS ? ERR_GET_REASON(first) : 0;
    bool is_mismatch = ERR_GET_LIB(first) == ERR_LIB_X509 || ERR_GET_REASON(first) == SSL_R_NO_CERTIFICATE_ASSIGNED;
    ERR_clear_error();
    if (number != 0)
        return service_fail(error, number == ENOENT ? WALRUS_E_NOT_FOUND : WALRUS_E_PERMISSION, number,
                            "cannot read the %s '%s': %s", what, path, strerror(number));
    return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot use the %s '%s': %s", what, path,
                        is_mismatch ? "it does not belong to the certificate"
                                    : "it must be in PEM format, without a password, and strong enough for OpenSSL");
}

/* The server starts all the same, since its other ports work and a client may not check. */
static void warn_of_dates(const X509 *certificate, const char *path)
{
    if (X509_cmp_current_time(X509_get0_notAfter(certificate)) < 0)
        say(SAY_WARN, "the certificate '%s' has expired, so clients will refuse it; renew it", path);
    else if (X509_cmp_current_time(X509_get0_notBefore(certificate)) > 0)
        say(SAY_WARN, "the certificate '%s' is not valid yet, so clients will refuse it; check the clock", path);
}

enum walrus_code tls_key_load_certificate(const char *chain_path, const char *key_path, struct link_key **key,
                                          struct walrus_error *error)
{
    struct link_key *made = calloc(1, sizeof *made);
    SSL_CTX *context = made != NULL ? SSL_CTX_new(TLS_server_method()) : NULL;
    struct stat status;
    enum walrus_code code = WALRUS_OK;
    if (context == NULL) {
        free(made);
        return service_fail_memory(error, "set up TLS");
    }
    *made = (struct link_key){.context = context, .is_certificate = true};
    SSL_CTX_set_app_data(context, made);
    SSL_CTX_set_default_passwd_cb(context, give_no_password);
    SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(context,
                     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER | SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_options(context, SSL_OP_IGNORE_UNEXPECTED_EOF | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
    ERR_clear_error();
    if (SSL_CTX_use_certificate_chain_file(context, chain_path) != 1)
        code = refuse_file("certificate", chain_path, error);
    else if (SSL_CTX_use_PrivateKey_file(context, key_path, SSL_FILETYPE_PEM) != 1 ||
             SSL_CTX_check_private_key(context) != 1)
        code = refuse_file("private key", key_path, error);
    else if (stat(key_path, &status) == 0 && (status.st_mode & S_IRWXO) != 0)
        code = service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "every user has access to the private key '%s'; run chmod 600 on it", key_path);
    if (code == WALRUS_OK)
        warn_of_dates(SSL_CTX_get0_certificate(context), chain_path);
    if (code == WALRUS_OK)
        *key = made;
    else
        tls_key_free(made);
    return code;
}

void tls_key_free(struct link_key *key)
{
    SSL_CTX_free(key->context);
    OPENSSL_cleanse(key, sizeof *key);
    free(key);
}

struct ssl_st *tls_begin(const struct link_key *key, int fd, bool is_server)
{
    SSL *tls = SSL_new(key->context);
    if (tls == NULL || SSL_set_fd(tls, fd) != 1) {
        SSL_free(tls);
        return NULL;
    }
    if (is_server)
        SSL_set_accept_state(tls);
    else
        SSL_set_connect_state(tls);
    return tls;
}

void tls_end(struct ssl_st *tls)
{
    free(SSL_get_app_data(tls));
    SSL_free(tls);
}

int tls_try(struct ssl_st *tls, enum tls_step step, void *buffer, size_t size, size_t *done, short *events)
{
    ERR_clear_error();
    int result = step == TLS_HANDSHAKE ? SSL_do_handshake(tls)
                 : step == TLS_READ    ? SSL_read_ex(tls, buffer, size, done)
                                       : SSL_write_ex(tls, buffer, size, done);
    /* A server could finish the handshake with a certificate instead. Only "reused" proves that it has the key. */
    if (result == 1 && step == TLS_HANDSHAKE) {
        const struct link_key *key = SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls));
        return key->is_certificate || SSL_session_reused(tls) == 1 ? 0 : EPROTO;
    }
    if (result == 1)
        return 0;
    int reason = SSL_get_error(tls, result);
    *events = reason == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT;
    if (reason == SSL_ERROR_WANT_READ || reason == SSL_ERROR_WANT_WRITE)
        return EAGAIN;
    return reason == SSL_ERROR_SSL ? EPROTO : EPIPE;
}
