/* scram.c - the server can derive each password, so it stores no verifier and draws a new salt for each login. */
#include "network/kafka/server/scram.h"

#include <stdio.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include "service/net/tls.h"

#define ITERATIONS 4096 /* the least that clients accept; the passwords are random */
#define OWN_NONCE_BYTES 16

static void add_base64(struct buffer *to, const void *bytes, size_t size)
{
    uint8_t *place = buffer_reserve(to, size / 3 * 4 + 5);
    if (place != NULL)
        to->length += (size_t)EVP_EncodeBlock(place, bytes, (int)size);
}

static bool unescape_user(const char *from, const char *end, char *user, size_t size)
{
    size_t length = 0;
    for (; from < end && length + 1 < size; from++) {
        bool is_comma = strncmp(from, "=2C", 3) == 0;
        user[length++] = is_comma ? ',' : *from;
        from += is_comma || strncmp(from, "=3D", 3) == 0 ? 2 : 0;
    }
    user[length] = '\0';
    return from == end;
}

/* `from` to `end` is the user that the client wants to act for. Nobody may act for another. */
static bool acts_for_itself(const char *from, const char *end, const char *user)
{
    char other[TLS_IDENTITY_MAX + 1];
    return from == end || (strncmp(from, "a=", 2) == 0 && unescape_user(from + 2, end, other, sizeof other) &&
                           strcmp(other, user) == 0);
}

/* kafka-python does not escape the commas of a name, so the name ends at ",r=". */
bool scram_start(struct scram *scram, const char *message, char *user, size_t user_size, struct buffer *reply)
{
    uint8_t own[OWN_NONCE_BYTES];
    bool is_unbound = (message[0] == 'n' || message[0] == 'y') && message[1] == ',';
    const char *bare = is_unbound ? strstr(message + 2, ",n=") : NULL;
    const char *nonce = bare != NULL ? strstr(bare, ",r=") : NULL;
    if (nonce == NULL || !unescape_user(bare + 3, nonce, user, user_size) || !acts_for_itself(message + 2, bare, user))
        return false;
    bare++;
    nonce += 3;
    size_t length = strcspn(nonce, ",");
    if (length == 0 || length + 2 * sizeof own >= sizeof scram->nonce || RAND_bytes(own, sizeof own) != 1 ||
        RAND_bytes(scram->salt, sizeof scram->salt) != 1)
        return false;
    memcpy(scram->nonce, nonce, length);
    for (size_t i = 0; i < sizeof own; i++)
        (void)snprintf(scram->nonce + length + 2 * i, 3, "%02x", own[i]);
    buffer_printf(&scram->binding, "c=");
    add_base64(&scram->binding, message, (size_t)(bare - message));
    buffer_printf(&scram->binding, ",r=");
    size_t start = reply->length;
    buffer_printf(reply, "r=%s,s=", scram->nonce);
    add_base64(reply, scram->salt, sizeof scram->salt);
    buffer_printf(reply, ",i=%d", ITERATIONS);
    if (reply->failed)
        return false;
    buffer_printf(&scram->transcript, "%s,%.*s,", bare, (int)(reply->length - start), reply->chars + start);
    return !scram->binding.failed;
}

/* librdkafka before 2.6.1 repeats its own part in front of the nonce. */
static bool has_nonce(const struct scram *scram, const char *message)
{
    if (strncmp(message, scram->binding.chars, scram->binding.length) != 0)
        return false;
    const char *nonce = message + scram->binding.length;
    size_t length = strcspn(nonce, ",");
    size_t expected = strlen(scram->nonce);
    return length >= expected && memcmp(nonce + length - expected, scram->nonce, expected) == 0;
}

struct scram_keys {
    uint8_t salted[EVP_MAX_MD_SIZE];
    uint8_t client[EVP_MAX_MD_SIZE];
    uint8_t stored[EVP_MAX_MD_SIZE];
    uint8_t server[EVP_MAX_MD_SIZE];
    uint8_t client_proof[EVP_MAX_MD_SIZE];
    uint8_t server_proof[EVP_MAX_MD_SIZE];
};

static bool compute_proofs(const struct scram *scram, const EVP_MD *hash, const char *password, struct scram_keys *keys)
{
    const struct buffer *text = &scram->transcript;
    int size = EVP_MD_size(hash);
    if (text->failed ||
        PKCS5_PBKDF2_HMAC(password, -1, scram->salt, sizeof scram->salt, ITERATIONS, hash, size, keys->salted) != 1 ||
        HMAC(hash, keys->salted, size, (const uint8_t *)"Client Key", strlen("Client Key"), keys->client, NULL) ==
            NULL ||
        HMAC(hash, keys->salted, size, (const uint8_t *)"Server Key", strlen("Server Key"), keys->server, NULL) ==
            NULL ||
        EVP_Digest(keys->client, (size_t)size, keys->stored, NULL, hash, NULL) != 1 ||
        HMAC(hash, keys->stored, size, text->bytes, text->length, keys->client_proof, NULL) == NULL ||
        HMAC(hash, keys->server, size, text->bytes, text->length, keys->server_proof, NULL) == NULL)
        return false;
    for (int i = 0; i < size; i++)
        keys->client_proof[i] ^= keys->client[i];
    return true;
}

bool scram_finish(struct scram *scram, const char *message, const char *password, struct buffer *reply)
{
    const EVP_MD *hash = scram->is_sha512 ? EVP_sha512() : EVP_sha256();
    const char *proof = strstr(message, ",p=");
    uint8_t expected[2 * EVP_MAX_MD_SIZE];
    struct scram_keys keys;
    if (proof == NULL || !has_nonce(scram, message))
        return false;
    buffer_append(&scram->transcript, message, (size_t)(proof - message));
    proof += 3;
    bool is_proved = compute_proofs(scram, hash, password, &keys);
    size_t length = is_proved ? (size_t)EVP_EncodeBlock(expected, keys.client_proof, EVP_MD_size(hash)) : 0;
    is_proved = is_proved && strlen(proof) == length && CRYPTO_memcmp(proof, expected, length) == 0;
    if (is_proved) {
        buffer_printf(reply, "v=");
        add_base64(reply, keys.server_proof, (size_t)EVP_MD_size(hash));
    }
    OPENSSL_cleanse(&keys, sizeof keys);
    return is_proved;
}

void scram_end(struct scram *scram)
{
    buffer_free(&scram->binding);
    buffer_free(&scram->transcript);
}
