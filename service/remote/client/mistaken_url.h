/* mistaken_url.h - finds a server's address that was given where a directory would be created. */
#ifndef WALRUS_SERVICE_MISTAKEN_URL_H
#define WALRUS_SERVICE_MISTAKEN_URL_H

#include <walrus/walrus.h>

/* WALRUS_E_INVALID if `path` does not exist and reads like HOST:PORT or a URL. The message has the right forms. */
enum walrus_code mistaken_url_check(const char *path, struct walrus_error *error);

#endif
