/*
 * credential.h - what a client shows to the client port in place of the cluster key.
 *
 * The identity states the name, rights, user, expiry and directory. The secret is the HMAC of the identity under the
 * cluster key, and both together are a TLS pre-shared key. So a server stores no credential, and a client can change
 * none.
 */
#ifndef WALRUS_SERVICE_CREDENTIAL_H
#define WALRUS_SERVICE_CREDENTIAL_H

#include <sys/types.h>

#include "service/net/link.h"

#define CREDENTIAL_NAME_MAX 64
#define CREDENTIAL_INTO_MAX 120 /* bytes of the directory, as the identity has it */
#define CREDENTIAL_NO_ID UINT32_MAX
#define CREDENTIAL_PASSWORD_BYTES 65 /* with the NUL */

struct credential {
    char name[CREDENTIAL_NAME_MAX + 1];
    unsigned rights;                    /* enum right */
    uint32_t uid;                       /* CREDENTIAL_NO_ID: the client's machine is trusted for user ids */
    uint32_t gid;                       /* CREDENTIAL_NO_ID: a member of no group */
    uint64_t expires_s;                 /* since 1970; 0: never */
    char into[CREDENTIAL_INTO_MAX + 1]; /* the only directory in which it may change anything; "": all of the log */
    /* Only a local user (local_user.h) has supplementary groups. Its credential has no name. */
    const gid_t *groups;
    size_t group_count;
};

/* Letters, digits, '.', '_' and '-', starting with a letter or digit. */
bool credential_name_is_valid(const char *name);

/* False if this is no directory's name, or too long for an identity. Slashes at its end are dropped. */
[[nodiscard]] bool credential_set_into(struct credential *credential, const char *directory);

/* Parses a list such as "read,write". False for an empty list or an unknown word. */
bool credential_parse_rights(const char *text, unsigned *rights);
void credential_add_rights(struct buffer *text, unsigned rights);

/* Appends the text of a credential file. */
enum walrus_code credential_issue(const struct credential *credential, const struct link_key *cluster_key,
                                  struct buffer *text, struct walrus_error *error);

/*
 * Reads a credential file. `key` is for link_connect(); end it with link_key_free(). Either result may be NULL.
 * WALRUS_E_PERMISSION if every user can read the file, WALRUS_E_INVALID if it holds no credential.
 */
enum walrus_code credential_load(const char *path, struct credential *credential, struct link_key **key,
                                 struct walrus_error *error);

/* For a login with a password: parses an identity, and gives its secret in hexadecimal. False if it is malformed. */
bool credential_password(const struct link_key *cluster_key, const char *identity, struct credential *credential,
                         char password[CREDENTIAL_PASSWORD_BYTES]);

/* What the client of a server's TLS link has proved. The cluster key itself has all rights and an empty name. */
bool credential_of_link(const struct link *link, struct credential *credential);

#endif
