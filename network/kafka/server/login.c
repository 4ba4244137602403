/* login.c - a connection gets one attempt, and ends after a failure. */
#include "network/kafka/server/login.h"

#include <errno.h>
#include <stdlib.h>

#include <openssl/crypto.h>

#include "network/kafka/server/scram.h"
#include "service/net/tls.h"

#define TOKEN_MAX 2048

/* PLAIN is last, because it is offered only with TLS. */
enum mechanism { SCRAM_SHA_256, SCRAM_SHA_512, PLAIN, MECHANISM_COUNT };
static const char *const mechanism_names[MECHANISM_COUNT] = {"SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"};

struct login {
    enum mechanism mechanism;
    bool has_challenged;
    struct scram scram;
    char identity[TLS_IDENTITY_MAX + 1];
};

void kafka_login_end(struct kafka_client *client)
{
    if (client->login != NULL)
        scram_end(&client->login->scram);
    free(client->login);
    client->login = NULL;
}

static bool turn_away(const struct kafka_client *client, const struct walrus_error *error)
{
    kafka_log_refusal(&(struct kafka_request){.key = KAFKA_API_KEY_END, .host = client->host}, "%s", error->message);
    return false;
}

bool kafka_login_is_valid(struct kafka_client *client)
{
    struct walrus_error error;
    return client->login_state != LOGIN_DONE ||
           gateway_check(client->shared->config.gateway, &client->credential, &error) == WALRUS_OK ||
           turn_away(client, &error);
}

bool kafka_login_admits_request(struct kafka_client *client)
{
    struct walrus_error error;
    return client->login_state != LOGIN_DONE ||
           gateway_admit(client->shared->config.gateway, &client->credential, false, &error) == WALRUS_OK ||
           turn_away(client, &error);
}

void kafka_sasl_handshake(struct kafka_client *client, struct kafka_request *request)
{
    int offered = client->shared->config.cluster_key == NULL ? 0 : client->link.tls != NULL ? MECHANISM_COUNT : PLAIN;
    struct walrus_slice name = kafka_get_string(&request->in);
    int mechanism = 0;
    if (client->is_trial)
        return;
    while (mechanism < offered && !kafka_string_is(name, mechanism_names[mechanism]))
        mechanism++;
    enum kafka_error error = client->login_state != LOGIN_NONE ? KAFKA_E_ILLEGAL_SASL_STATE
                             : mechanism == offered            ? KAFKA_E_UNSUPPORTED_SASL_MECHANISM
                                                               : KAFKA_E_NONE;
    if (error == KAFKA_E_NONE && (client->login = calloc(1, sizeof *client->login)) == NULL)
        error = KAFKA_E_UNKNOWN_SERVER_ERROR;
    if (error == KAFKA_E_NONE) {
        client->login->mechanism = (enum mechanism)mechanism;
        client->login->scram.is_sha512 = mechanism == SCRAM_SHA_512;
        client->login_state = request->version == 0 ? LOGIN_IN_BARE_TOKENS : LOGIN_IN_REQUESTS;
    } else if (error == KAFKA_E_UNSUPPORTED_SASL_MECHANISM) {
        kafka_log_refusal(request, offered == 0 ? "this server has no --cluster-key, so it admits no credential"
                                                : "use SCRAM-SHA-256, SCRAM-SHA-512, or PLAIN with TLS");
    }
    client->must_end |= error != KAFKA_E_NONE;
    kafka_put_i16(&request->out, error);
    kafka_put_array(&request->out, offered);
    for (int i = 0; i < offered; i++)
        kafka_put_text(&request->out, mechanism_names[i]);
}

/* The token is three strings: a user to act for, the user, and the password. */
static bool check_plain(const struct link_key *key, const char *token, size_t length, struct credential *credential)
{
    char expected[CREDENTIAL_PASSWORD_BYTES];
    const char *end = token + length;
    const char *user = token + strlen(token) + 1;
    const char *password = user < end ? user + strlen(user) + 1 : end;
    bool is_proved =
        end - password == CREDENTIAL_PASSWORD_BYTES - 1 && (token[0] == '\0' || strcmp(token, user) == 0) &&
        credential_password(key, user, credential, expected) && CRYPTO_memcmp(password, expected, sizeof expected) == 0;
    OPENSSL_cleanse(expected, sizeof expected);
    return is_proved;
}

static bool check_scram(const struct link_key *key, struct login *login, const char *token,
                        struct credential *credential, struct buffer *reply)
{
    char password[CREDENTIAL_PASSWORD_BYTES];
    bool is_proved = credential_password(key, login->identity, credential, password) &&
                     scram_finish(&login->scram, token, password, reply);
    OPENSSL_cleanse(password, sizeof password);
    return is_proved;
}

/* Each credential has a budget of its own. */
static enum walrus_code admit(struct kafka_client *client, const struct credential *credential,
                              struct walrus_error *error)
{
    struct budget_share share;
    uid_t user = 1;
    for (const char *at = credential->name; *at != '\0'; at++)
        user = user * 31 + (uint8_t)*at;
    enum walrus_code code = gateway_admit(client->shared->config.gateway, credential, true, error);
    if (code != WALRUS_OK)
        return code;
    if (!budget_join(&client->shared->budget, user, &share))
        return service_fail_memory(error, "log in");
    budget_leave(&client->share);
    client->share = share;
    client->counted_bytes = 0;
    client->credential = *credential;
    client->login_state = LOGIN_DONE;
    kafka_login_end(client);
    return WALRUS_OK;
}

static enum walrus_code take_token(struct kafka_client *client, struct walrus_slice bytes, struct buffer *reply,
                                   struct walrus_error *error)
{
    const struct link_key *key = client->shared->config.cluster_key;
    struct login *login = client->login;
    struct credential credential;
    char token[TOKEN_MAX] = "";
    if (bytes.length == 0 || bytes.length >= sizeof token)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the SASL token is empty or too long");
    memcpy(token, bytes.data, bytes.length);
    if (login->mechanism != PLAIN && !login->has_challenged) {
        login->has_challenged = true;
        return scram_start(&login->scram, token, login->identity, sizeof login->identity, reply)
                   ? WALRUS_OK
                   : service_fail(error, WALRUS_E_INVALID, EINVAL,
                                  "the first SCRAM message is malformed, or asks to act for another user");
    }
    bool is_proved = login->mechanism == PLAIN ? check_plain(key, token, bytes.length, &credential)
                                               : check_scram(key, login, token, &credential, reply);
    OPENSSL_cleanse(token, sizeof token);
    return is_proved ? admit(client, &credential, error)
                     : service_fail(error, WALRUS_E_PERMISSION, EACCES,
                                    "wrong user name or password; use the identity and the secret of a credential");
}

bool kafka_login_take_bare(struct kafka_client *client, struct walrus_slice token)
{
    struct walrus_error error;
    if (take_token(client, token, &client->out, &error) == WALRUS_OK)
        return true;
    kafka_log_refusal(&(struct kafka_request){.key = KAFKA_SASL_AUTHENTICATE, .host = client->host}, "%s",
                      error.message);
    return false;
}

void kafka_sasl_authenticate(struct kafka_client *client, struct kafka_request *request)
{
    struct walrus_error failure = {.message = "SaslHandshake must come first, and only once"};
    struct buffer reply = {0};
    struct walrus_slice token = kafka_get_bytes(&request->in);
    if (!kafka_end_request(request) || client->is_trial)
        return;
    enum kafka_error error = KAFKA_E_ILLEGAL_SASL_STATE;
    if (client->login_state == LOGIN_IN_REQUESTS) {
        enum walrus_code code = take_token(client, token, &reply, &failure);
        error = code == WALRUS_OK ? KAFKA_E_NONE : KAFKA_E_SASL_AUTHENTICATION_FAILED;
        /* Clients give up after a refusal, but try again after a lost connection. So only a verdict gets a reply. */
        client->is_silent = code != WALRUS_OK && code != WALRUS_E_PERMISSION && code != WALRUS_E_INVALID;
    }
    if (error != KAFKA_E_NONE)
        kafka_log_refusal(request, "%s", failure.message);
    client->must_end |= error != KAFKA_E_NONE;
    bool has_token = error == KAFKA_E_NONE && reply.length > 0;
    kafka_put_i16(&request->out, error);
    kafka_put_text(&request->out, error != KAFKA_E_NONE ? failure.message : NULL);
    kafka_put_bytes(&request->out, (struct walrus_slice){has_token ? reply.chars : "", has_token ? reply.length : 0});
    if (request->version >= 1)
        kafka_put_i64(&request->out, 0); /* the client need not log in again */
    kafka_put_tags(&request->out);
    buffer_free(&reply);
}
