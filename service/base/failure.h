/* failure.h - fills a struct walrus_error, as the engine does. */
#ifndef WALRUS_SERVICE_FAILURE_H
#define WALRUS_SERVICE_FAILURE_H

#include <walrus/walrus_error.h>

/* Fills `error`, which may be NULL, and returns `code`. */
__attribute__((format(printf, 4, 5))) enum walrus_code service_fail(struct walrus_error *error, enum walrus_code code,
                                                                    int system_errno, const char *format, ...);

/* service_fail() for a failed allocation. `action` completes "cannot ...". */
enum walrus_code service_fail_memory(struct walrus_error *error, const char *action);

#endif
