/* queued_backend.h - a back end that works like a replica: it encodes mutations and applies them on one thread. */
#ifndef WALRUS_TESTS_QUEUED_BACKEND_H
#define WALRUS_TESTS_QUEUED_BACKEND_H

#include "service/core/service.h"

/* Aborts on failure. service_close() ends it. */
struct service *queued_backend_open(const struct walrus_options *options);

#endif
