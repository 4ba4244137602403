/* revocations.h - the names of revoked credentials, each as one note. */
#ifndef WALRUS_STORE_REVOCATIONS_H
#define WALRUS_STORE_REVOCATIONS_H

#include <walrus/walrus.h>

/* walrus_revocation_add(), with a name that was checked. */
enum walrus_code revocations_add(struct walrus_log *log, const char *name, struct walrus_error *error);

/* walrus_revocation_list() */
enum walrus_code revocations_list(struct walrus_log *log, int (*visit)(const char *name, void *context), void *context,
                                  struct walrus_error *error);

#endif
