/* mistaken_url.h - finds a server's address that was given where a directory would be created. */
#ifndef WALRUS_SERVICE_MISTAKEN_URL_H
#define WALRUS_SERVICE_MISTAKEN_URL_H

#include <stdbool.h>

#include <walrus/walrus.h>

/* What else speaks for a server. Each level also suspects what the ones before it do. */
enum url_suspicion {
    SUSPECT_BACKUP,          /* a URL, and HOST:PORT with a telling host or port: not backup-2026-01-31:1200 */
    SUSPECT_LOG,             /* an IP address or localhost without a port */
    SUSPECT_SET_CREDENTIAL,  /* any NAME:PORT, since the environment or a configuration file names a credential */
    SUSPECT_TYPED_CREDENTIAL /* any name without a slash, since the command line does */
};

/* WALRUS_E_INVALID if `path` reads like an address and its first part does not exist. The message has both forms. */
enum walrus_code mistaken_url_check(const char *path, enum url_suspicion suspicion, struct walrus_error *error);

/* Whether a server was probably meant, although `path` has passed that check. It keeps working, with this warning. */
bool mistaken_url_is_likely(const char *path, enum url_suspicion suspicion);
#define MISTAKEN_URL_WARNING "ignoring the credential: '%s' is a local directory; a server is walrus://HOST:PORT"

#endif
