/* verification.h - checks every record of a point. */
#ifndef WALRUS_STORE_VERIFICATION_H
#define WALRUS_STORE_VERIFICATION_H

#include "store/backup/transfer.h"

struct verification {
    const struct transfer *transfer; /* its wanted point is checked, and its progress function can stop the check */
    const struct walrus_point_source *source;
    const struct walrus_options *options; /* of WALRUS_READ_ONLY */
    const char *subject;                  /* for messages: what `source` reads */
    const char *consequence;              /* for messages: what follows from damage */
    struct walrus_error *warning;         /* receives damage that costs no entry; NULL: that is a failure too */
};

/* WALRUS_E_DAMAGED names the first damage. On success *entries is the number of entries. */
enum walrus_code verification_run(const struct verification *verification, uint64_t *entries,
                                  struct walrus_error *error);

#endif
