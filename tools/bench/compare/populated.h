/*
 * populated.h - the bare loop that the mmap backend is judged against. It copies checksummed entries into a shared
 * mapping, whose pages a second thread populates ahead of it. One writer.
 */
#ifndef WALRUS_BENCH_POPULATED_H
#define WALRUS_BENCH_POPULATED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct populated;

/* Whether the kernel has MADV_POPULATE_WRITE (Linux 5.14). */
bool populated_works(void);

/* Reserves and maps `bytes` of the empty file. Returns 0 or an errno; ENOSYS unless populated_works(). */
int populated_open(int fd, size_t bytes, struct populated **made);

/* Returns false when the file is full. */
bool populated_append(struct populated *mapping, uint64_t number, uint8_t *payload, size_t length);

/* NULL is allowed. The descriptor stays open. */
void populated_close(struct populated *mapping);

#endif
