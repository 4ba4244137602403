/*
 * succession.h - decides whether a point may replace the log in a directory.
 *
 * The log must be an earlier state of the point's history, so that it holds no entry that the source never had. It must
 * not have an intact entry that a repair of the source has given up either.
 */
#ifndef WALRUS_STORE_SUCCESSION_H
#define WALRUS_STORE_SUCCESSION_H

#include <walrus/walrus_backup.h>

#include "format/manifest.h"

struct succession {
    const struct walrus_copy *copy;
    const struct manifest *wanted;
    struct walrus_log *log;          /* the destination, open read-only; NULL if it is too damaged for that */
    const struct manifest *present;  /* the state of the destination */
    const struct manifest *received; /* the point that it received last; `present` if that is unknown */
};

/* WALRUS_E_EXISTS if the point may not replace the log. */
enum walrus_code succession_check(const struct succession *succession, struct walrus_error *error);

#endif
