/*
 * conformance.h - the tests that every back end of the service must pass.
 *
 * To test another back end, link with `conformance` (meson.build) and call conformance_run() from main().
 */
#ifndef WALRUS_TESTS_CONFORMANCE_H
#define WALRUS_TESTS_CONFORMANCE_H

#include "service/core/service.h"

struct conformance_backend {
    const char *name;
    /* Opens a service on the log in options->data_dir, which is empty at first and is opened again after close(). */
    struct service *(*open)(const struct walrus_options *options);
    void (*close)(struct service *service);
    /* The service in the process that holds the log, for notes, offers and listeners. NULL: the same one. */
    struct service *(*holder)(void);
};

/* Returns the number of tests that failed. */
int conformance_run(const struct conformance_backend *backend);

#endif
