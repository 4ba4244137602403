/* log_url.h - tells the address of a remote log from a directory, also if the address is mistyped. */
#ifndef WALRUS_SERVICE_LOG_URL_H
#define WALRUS_SERVICE_LOG_URL_H

#include <stdbool.h>

#include <walrus/walrus.h>

#define CLIENT_SCHEME "walrus://"

/* The reason that a build with -Dnetwork=false gives for each refusal. */
#define NETWORK_MISSING "walrus was built without network support; build it with -Dnetwork=true"

bool client_is_url(const char *text);

/* What else speaks for a server. Each level also suspects what the ones before it do. */
enum url_suspicion {
    SUSPECT_BACKUP,          /* a URL, and HOST:PORT with a telling host or port: not backup-2026-01-31:1200 */
    SUSPECT_LOG,             /* an IP address or localhost without a port */
    SUSPECT_SET_CREDENTIAL,  /* any NAME:PORT, since the environment or a configuration file names a credential */
    SUSPECT_TYPED_CREDENTIAL /* any directory, since the command line does */
};

/*
 * WALRUS_E_INVALID if `path` reads like an address. Without a credential, it passes if its first part exists. The
 * message has both forms.
 */
enum walrus_code mistaken_url_check(const char *path, enum url_suspicion suspicion, struct walrus_error *error);

#endif
