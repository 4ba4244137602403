/*
 * lazy_openssl.c - loads OpenSSL when `walrus` first calls it.
 *
 * Relocating that library takes a third of a short command, and only commands that use the network need it. This file
 * defines the functions that service/net/tls.c calls, so the linker leaves the library out. If one is missing here,
 * the program still works, but starts more slowly.
 */
#include <dlfcn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>

#include "tools/cli/cli.h"

static void *find(void *_Atomic *known, const char *name)
{
    if (*known != NULL)
        return *known;
    void *library = dlopen("libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION), RTLD_LAZY);
    void *function = library != NULL ? dlsym(library, name) : NULL;
    if (function == NULL) {
        (void)fprintf(stderr, "walrus: this command needs OpenSSL: %s\n", dlerror());
        _exit(CLI_UNAVAILABLE);
    }
    *known = function;
    return function;
}

/* Hidden, so that OpenSSL's calls of its own functions do not come here. */
/* NOLINTBEGIN(bugprone-macro-parentheses,readability-inconsistent-declaration-parameter-name) */
#define LAZY(type, name, parameters, ...)                                                                              \
    __attribute__((visibility("hidden"))) type name parameters                                                         \
    {                                                                                                                  \
        static void *_Atomic known;                                                                                    \
        return ((__typeof__(name) *)find(&known, #name))(__VA_ARGS__);                                                 \
    }

/* clang-format off */
LAZY(void, ERR_clear_error, (void))
LAZY(unsigned long, ERR_peek_error, (void))
LAZY(const EVP_MD *, EVP_sha256, (void))
LAZY(unsigned char *, HMAC, (const EVP_MD *a, const void *b, int c, const unsigned char *d, size_t e, unsigned char *f,
                             unsigned *g), a, b, c, d, e, f, g)
LAZY(void, OPENSSL_cleanse, (void *a, size_t b), a, b)
LAZY(unsigned char *, SHA256, (const unsigned char *a, size_t b, unsigned char *c), a, b, c)
LAZY(int, SSL_CTX_check_private_key, (const SSL_CTX *a), a)
LAZY(long, SSL_CTX_ctrl, (SSL_CTX *a, int b, long c, void *d), a, b, c, d)
LAZY(void, SSL_CTX_free, (SSL_CTX *a), a)
LAZY(X509 *, SSL_CTX_get0_certificate, (const SSL_CTX *a), a)
LAZY(void *, SSL_CTX_get_ex_data, (const SSL_CTX *a, int b), a, b)
LAZY(SSL_CTX *, SSL_CTX_new, (const SSL_METHOD *a), a)
LAZY(int, SSL_CTX_set_ciphersuites, (SSL_CTX *a, const char *b), a, b)
LAZY(void, SSL_CTX_set_default_passwd_cb, (SSL_CTX *a, pem_password_cb *b), a, b)
LAZY(void, SSL_CTX_set_default_read_buffer_len, (SSL_CTX *a, size_t b), a, b)
LAZY(int, SSL_CTX_set_ex_data, (SSL_CTX *a, int b, void *c), a, b, c)
LAZY(int, SSL_CTX_set_num_tickets, (SSL_CTX *a, size_t b), a, b)
LAZY(uint64_t, SSL_CTX_set_options, (SSL_CTX *a, uint64_t b), a, b)
LAZY(void, SSL_CTX_set_psk_client_callback, (SSL_CTX *a, SSL_psk_client_cb_func b), a, b)
LAZY(void, SSL_CTX_set_psk_server_callback, (SSL_CTX *a, SSL_psk_server_cb_func b), a, b)
LAZY(int, SSL_CTX_use_PrivateKey_file, (SSL_CTX *a, const char *b, int c), a, b, c)
LAZY(int, SSL_CTX_use_certificate_chain_file, (SSL_CTX *a, const char *b), a, b)
LAZY(int, SSL_do_handshake, (SSL *a), a)
LAZY(void, SSL_free, (SSL *a), a)
LAZY(SSL_CTX *, SSL_get_SSL_CTX, (const SSL *a), a)
LAZY(int, SSL_get_error, (const SSL *a, int b), a, b)
LAZY(void *, SSL_get_ex_data, (const SSL *a, int b), a, b)
LAZY(SSL *, SSL_new, (SSL_CTX *a), a)
LAZY(int, SSL_read_ex, (SSL *a, void *b, size_t c, size_t *d), a, b, c, d)
LAZY(int, SSL_session_reused, (const SSL *a), a)
LAZY(void, SSL_set_accept_state, (SSL *a), a)
LAZY(void, SSL_set_connect_state, (SSL *a), a)
LAZY(int, SSL_set_ex_data, (SSL *a, int b, void *c), a, b, c)
LAZY(int, SSL_set_fd, (SSL *a, int b), a, b)
LAZY(int, SSL_write_ex, (SSL *a, const void *b, size_t c, size_t *d), a, b, c, d)
LAZY(const SSL_METHOD *, TLS_method, (void))
LAZY(const SSL_METHOD *, TLS_server_method, (void))
LAZY(int, X509_cmp_current_time, (const ASN1_TIME *a), a)
LAZY(const ASN1_TIME *, X509_get0_notAfter, (const X509 *a), a)
LAZY(const ASN1_TIME *, X509_get0_notBefore, (const X509 *a), a)
/* clang-format on */
/* NOLINTEND(bugprone-macro-parentheses,readability-inconsistent-declaration-parameter-name) */
