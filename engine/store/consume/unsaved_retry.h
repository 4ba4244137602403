/*
 * unsaved_retry.h - stores what unsaved.h has noted. The janitor checks every second whether the ballast can grow, and
 * writes only after that. So an idle log on a full disk does not use its ballast up.
 */
#ifndef WALRUS_STORE_UNSAVED_RETRY_H
#define WALRUS_STORE_UNSAVED_RETRY_H

#include <stdint.h>

struct walrus_log;

/* The caller must hold no lock. `now_ns` is by the monotonic clock. */
void unsaved_store_if_due(struct walrus_log *log, uint64_t now_ns);

#endif
