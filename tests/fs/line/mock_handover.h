/*
 * mock_handover.h - the records of one open file in memory. The real state is a file, which is too slow for a search
 * through millions of restarts. Write and read this one with the calls of handover.h.
 */
#ifndef WALRUS_TESTS_MOCK_HANDOVER_H
#define WALRUS_TESTS_MOCK_HANDOVER_H

#include "service/core/handover.h"

/* It is never freed. */
struct handover *mock_handover_create(void);

/* Empties the state, and begins the record "file". */
void mock_handover_reset(struct handover *state, bool is_brief);

const struct handover_record *mock_handover_file(const struct handover *state);

/* Visits each field. The value of a field of bytes is their number. */
void mock_handover_visit(const struct handover *state, void (*visit)(const char *name, uint64_t value));

#endif
