/*
 * credential.c - the text of a credential. The identity is "walrus1:NAME:RIGHTS:UID:GID:EXPIRY", with "-" for what is
 * absent, and then ":DIRECTORY" if there is one. A file has the lines "identity=..." and "secret=..." in hexadecimal,
 * which generic TLS clients and the shell take as they are. So a directory's other bytes are written as %XX.
 *
 * An identity is parsed only in the form in which it is written, so each credential has one. That also makes a version
 * refuse a limit that it does not know, as 0.4.0 does with a directory.
 */
#include "service/net/credential.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/base/escape.h"
#include "service/core/operation.h"
#include "service/net/tls.h"
#include "service/parse/config_file.h"
#include "service/parse/words.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define SECRET_DIGITS ((size_t)2 * TLS_SECRET_BYTES)

static_assert(CREDENTIAL_INTO_MAX == 120 && TLS_IDENTITY_MAX == 255, "the formats for sscanf() have these widths");

static const char *const right_names[] = {"read", "write", "admin"};
_Static_assert(RIGHT_READ == 1 && RIGHT_WRITE == 2 && RIGHT_ADMIN == 4, "right_names has the order of the bits");

bool credential_name_is_valid(const char *name)
{
    size_t length = strlen(name);
    return isalnum((unsigned char)name[0]) && length <= CREDENTIAL_NAME_MAX && strspn(name, NAME_CHARACTERS) == length;
}

static bool needs_escape(char byte)
{
    return strchr(NAME_CHARACTERS "/", byte) == nullptr;
}

bool credential_set_into(struct credential *credential, const char *directory)
{
    size_t length = strlen(directory);
    size_t written_bytes = 0;
    while (length > 0 && directory[length - 1] == '/')
        length--;
    for (size_t i = 0; i < length; i++)
        written_bytes += needs_escape(directory[i]) ? strlen("%XX") : 1;
    if (written_bytes > CREDENTIAL_INTO_MAX)
        return false;
    (void)snprintf(credential->into, sizeof credential->into, "%.*s", (int)length, directory);
    return walrus_name_is_valid(credential->into);
}

bool credential_parse_rights(const char *text, unsigned *rights)
{
    for (*rights = 0;; text++) {
        size_t length = strcspn(text, ",");
        unsigned found = 0;
        for (unsigned i = 0; i < 3; i++)
            found |= word_is(text, length, right_names[i]) ? 1U << i : 0;
        *rights |= found;
        text += length;
        if (found == 0 || *text == '\0')
            return found != 0;
    }
}

void credential_add_rights(struct buffer *text, unsigned rights)
{
    for (unsigned i = 0; i < 3; i++) {
        if ((rights >> i & 1) != 0)
            buffer_printf(text, "%s%s", (rights & ((1U << i) - 1)) != 0 ? "," : "", right_names[i]);
    }
}

static void add_number(struct buffer *text, uint64_t number, uint64_t absent)
{
    if (number == absent)
        buffer_printf(text, ":-");
    else
        buffer_printf(text, ":%" PRIu64, number);
}

/* With a NUL. */
static void add_identity(struct buffer *text, const struct credential *credential)
{
    buffer_printf(text, TLS_CREDENTIAL_PREFIX "%s:", credential->name);
    credential_add_rights(text, credential->rights);
    add_number(text, credential->uid, CREDENTIAL_NO_ID);
    add_number(text, credential->gid, CREDENTIAL_NO_ID);
    add_number(text, credential->expires_s, 0);
    if (credential->into[0] != '\0')
        buffer_printf(text, ":");
    for (const char *at = credential->into; *at != '\0'; at++)
        buffer_printf(text, needs_escape(*at) ? "%%%02X" : "%c", (unsigned char)*at);
    buffer_append(text, "", 1);
}

static uint64_t number_or(const char *text, uint64_t absent)
{
    return text[0] == '-' ? absent : strtoull(text, NULL, 10);
}

static bool parse_identity(const char *identity, struct credential *credential)
{
    char rights[24];
    char numbers[3][24];
    char directory[CREDENTIAL_INTO_MAX + 1] = "";
    struct buffer again = {0};
    *credential = (struct credential){0};
    if (sscanf(identity, TLS_CREDENTIAL_PREFIX "%64[^:]:%23[^:]:%23[^:]:%23[^:]:%23[^:]:%120s", credential->name,
               rights, numbers[0], numbers[1], numbers[2], directory) < 5 ||
        !credential_name_is_valid(credential->name) || !credential_parse_rights(rights, &credential->rights))
        return false;
    unescape_percent(directory);
    if (directory[0] != '\0' && !credential_set_into(credential, directory))
        return false;
    credential->uid = (uint32_t)number_or(numbers[0], CREDENTIAL_NO_ID);
    credential->gid = (uint32_t)number_or(numbers[1], CREDENTIAL_NO_ID);
    credential->expires_s = number_or(numbers[2], 0);
    add_identity(&again, credential);
    bool is_same = !again.failed && strcmp(again.chars, identity) == 0;
    buffer_free(&again);
    return is_same;
}

enum walrus_code credential_issue(const struct credential *credential, const struct link_key *cluster_key,
                                  struct buffer *text, struct walrus_error *error)
{
    uint8_t secret[TLS_SECRET_BYTES];
    struct buffer identity = {0};
    add_identity(&identity, credential);
    bool is_made = !identity.failed && tls_derive_secret(cluster_key, identity.chars, secret);
    if (is_made) {
        buffer_printf(text, "identity=%s\nsecret=", identity.chars);
        for (size_t i = 0; i < sizeof secret; i++)
            buffer_printf(text, "%02x", secret[i]);
        buffer_printf(text, "\n");
    }
    explicit_bzero(secret, sizeof secret);
    buffer_free(&identity);
    return is_made && !text->failed ? WALRUS_OK : service_fail_memory(error, "create a credential");
}

/* Returns NULL, or what is wrong. The message never quotes the file, which holds a secret. */
static const char *read_fields(const char *file, size_t length, char identity[TLS_IDENTITY_MAX + 1],
                               char digits[SECRET_DIGITS + 2])
{
    struct config_reader reader;
    bool is_mixed = false;
    /* Both fields may also stand on one line, as `echo $(cat FILE)` leaves them. */
    if (sscanf(file, " identity=%255[^\"' \t\r\n] secret=%65[0-9a-fA-F]", identity, digits) == 2)
        length = 0;
    else
        identity[0] = digits[0] = '\0';
    config_begin(&reader, file, length);
    while (config_next(&reader)) {
        bool is_identity = strcmp(reader.key, "identity") == 0;
        if (reader.value == NULL || (!is_identity && strcmp(reader.key, "secret") != 0))
            continue;
        char *field = is_identity ? identity : digits;
        is_mixed |= field[0] != '\0' && strcmp(field, reader.value) != 0;
        (void)snprintf(field, is_identity ? TLS_IDENTITY_MAX + 1 : SECRET_DIGITS + 2, "%s", reader.value);
    }
    explicit_bzero(reader.buffer, sizeof reader.buffer);
    if (reader.problem != NULL)
        return reader.problem;
    if (is_mixed)
        return "it has several identities or secrets";
    if (identity[0] == '\0')
        return "it has no line identity=...";
    if (strlen(digits) != SECRET_DIGITS || strspn(digits, "0123456789abcdefABCDEF") != SECRET_DIGITS)
        return "it has no line secret=... with 64 hexadecimal digits";
    return NULL;
}

enum walrus_code credential_load(const char *path, struct credential *credential, struct link_key **key,
                                 struct walrus_error *error)
{
    char file[LINK_SECRET_FILE_BYTES + 1] = "";
    char identity[TLS_IDENTITY_MAX + 1];
    char digits[SECRET_DIGITS + 2] = "";
    uint8_t secret[TLS_SECRET_BYTES];
    struct credential parsed;
    size_t length = 0;
    enum walrus_code code = link_read_secret_file(path, "credential", file, &length, error);
    const char *problem = read_fields(file, length, identity, digits);
    if (problem == NULL && !parse_identity(identity, &parsed))
        problem = "its identity was changed";
    if (code == WALRUS_OK && problem != NULL)
        code = service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "'%s' is not a credential: %s; create one with 'walrus credential create'", path, problem);
    for (size_t i = 0; code == WALRUS_OK && i < sizeof secret; i++)
        secret[i] = (uint8_t)strtoul((char[]){digits[2 * i], digits[2 * i + 1], '\0'}, NULL, 16);
    if (code == WALRUS_OK && credential != NULL)
        *credential = parsed;
    if (code == WALRUS_OK && key != NULL)
        code = tls_key_create_client(identity, secret, key, error);
    explicit_bzero(file, sizeof file);
    explicit_bzero(digits, sizeof digits);
    explicit_bzero(secret, sizeof secret);
    return code;
}

bool credential_password(const struct link_key *cluster_key, const char *identity, struct credential *credential,
                         char password[CREDENTIAL_PASSWORD_BYTES])
{
    _Static_assert(CREDENTIAL_PASSWORD_BYTES == SECRET_DIGITS + 1, "a password is the secret");
    uint8_t secret[TLS_SECRET_BYTES];
    if (!parse_identity(identity, credential) || !tls_derive_secret(cluster_key, identity, secret))
        return false;
    for (size_t i = 0; i < sizeof secret; i++)
        (void)snprintf(password + 2 * i, 3, "%02x", secret[i]);
    explicit_bzero(secret, sizeof secret);
    return true;
}

bool credential_of_link(const struct link *link, struct credential *credential)
{
    const char *identity = link->tls != NULL ? tls_peer_identity(link->tls) : NULL;
    *credential = (struct credential){.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
    return identity != NULL && (strcmp(identity, TLS_CLUSTER_IDENTITY) == 0 || parse_identity(identity, credential));
}
