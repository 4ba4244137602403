/*
 * handover.h - the state that a daemon passes to its successor in a restart.
 *
 * The state is a list of records. A record has a type and named fields. The successor may be another version, so a
 * field is found by its name: a missing one reads as zero or NULL, and an unknown one is ignored. Never save a struct
 * as bytes, and never give an old name a new meaning. Raise HANDOVER_VERSION if an older daemon could misread the
 * state.
 *
 * If a record has two fields of one name, the first counts. Nothing here is thread-safe.
 */
#ifndef WALRUS_SERVICE_HANDOVER_H
#define WALRUS_SERVICE_HANDOVER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HANDOVER_VERSION 1

struct handover;
struct handover_record;

/* An empty state, for writing. NULL with errno. */
struct handover *handover_create(void);

/* Frees the state and closes its descriptors. NULL is allowed. */
void handover_free(struct handover *state);

/* ---- writing: a failure is remembered, and handover_seal() returns it ---- */

/* Starts a record. The fields that follow belong to it. */
void handover_begin(struct handover *state, const char *type);
void handover_put_number(struct handover *state, const char *name, uint64_t value);
void handover_put_bytes(struct handover *state, const char *name, const void *bytes, size_t length);

/* A NULL text is left out. */
void handover_put_text(struct handover *state, const char *name, const char *text);

/* Saves a duplicate of `fd`. A negative descriptor is left out. */
void handover_put_fd(struct handover *state, const char *name, int fd);

/* Makes handover_seal() fail with this errno. */
void handover_fail(struct handover *state, int status);

/* Ends the writing and allows reading and sending. Returns 0 or the first errno. */
int handover_seal(struct handover *state);

/* ---- drafts: records in memory, in the brief form that -o revive stores after each change ---- */

/* The brief form leaves out what is longer than this or costly to find, and says that it was lost. */
#define HANDOVER_BRIEF_BYTES ((size_t)64 << 10)

/* A draft takes no descriptors and is never sealed. NULL without memory. */
struct handover *handover_draft_create(void);

/* Empties the draft and forgets its failure. It fails if it grows beyond `limit` bytes. */
void handover_draft_reset(struct handover *draft, size_t limit);

/* NULL after a failure. */
const void *handover_draft_bytes(const struct handover *draft, size_t *length);

bool handover_is_brief(const struct handover *state);

/* Adds the bytes of a draft. */
void handover_put_draft(struct handover *state, const void *bytes, size_t length);

/* ---- reading: all pointers are valid until handover_free() ---- */

/* The records of one type, in the order in which they were written. NULL at the end. */
const struct handover_record *handover_first(const struct handover *state, const char *type);
const struct handover_record *handover_next(const struct handover_record *record);

/* The record that was written directly after this one, if it has the given type; else NULL. For nested lists. */
const struct handover_record *handover_following(const struct handover_record *record, const char *type);

/* These four accept a NULL record, which has no fields. Bytes are not aligned. */
uint64_t handover_number(const struct handover_record *record, const char *name);
const void *handover_bytes(const struct handover_record *record, const char *name, size_t *length);
const char *handover_text(const struct handover_record *record, const char *name);

/* A new close-on-exec descriptor that the caller owns, or -1. */
int handover_fd(const struct handover_record *record, const char *name);

/* ---- between processes, over a Unix stream socket; both return 0 or an errno ---- */

int handover_send(const struct handover *state, int socket_fd);

/* EPIPE: the peer has closed the socket. EBADMSG: the state is malformed. */
int handover_receive(int socket_fd, struct handover **state);

#endif
