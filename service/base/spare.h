/*
 * spare.h - keeps one large block of malloc() for the next request with many entries or frames. Thread-safe.
 *
 * The daemon has large blocks go back to the kernel when they are freed. Faulting in such a list anew for each request
 * would then take longer than filling it.
 */
#ifndef WALRUS_SERVICE_SPARE_H
#define WALRUS_SERVICE_SPARE_H

#include <stddef.h>

/* As malloc(). */
void *spare_allocate(size_t bytes);

/* As free(), for any block of malloc(). */
void spare_free(void *block);

/* Frees the block that is kept. */
void spare_release(void);

#endif
