#include "service/remote/client/mistaken_url.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "service/core/service.h"
#include "service/net/address.h"

/* A name that ends with a time of day, such as log-12:30, has too short a port. */
static bool is_address(const char *text)
{
    char first[ADDRESS_MAX];
    (void)snprintf(first, sizeof first, "%.*s", (int)strcspn(text, ",/ \r"), text);
    const char *port = strrchr(first, ':');
    return port != NULL && strlen(port + 1) > 2 && address_check_reachable(first, NULL) == WALRUS_OK;
}

/* The addresses in a text that is meant for a server, or NULL. */
static const char *find_addresses(const char *path)
{
    const char *text = path + strspn(path, " \"'");
    const char *colon = text + strcspn(text, ":/");
    bool has_scheme = strncmp(colon, "://", 3) == 0 || strncasecmp(text, "walrus:/", strlen("walrus:/")) == 0;
    if (has_scheme || (strncasecmp(text, "walrus:", strlen("walrus:")) == 0 && is_address(colon + 1)))
        return colon + 1 + strspn(colon + 1, "/");
    return is_address(text) ? text : NULL;
}

enum walrus_code mistaken_url_check(const char *path, struct walrus_error *error)
{
    const char *addresses = find_addresses(path);
    if (addresses == NULL || access(path, F_OK) == 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "'%.60s' looks like an address; write walrus://%.*s for a server, or ./%.60s for a directory",
                        path, (int)strcspn(addresses, "/\"'\r"), addresses, path);
}
