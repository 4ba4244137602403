/*
 * letter_readers.h - keeps a dead letter from getting more readers than its source has.
 *
 * A letter for another log carries what this needs in an envelope, which is its last header. See
 * docs/internals/format.md, "Metadata".
 */
#ifndef WALRUS_STORE_LETTER_READERS_H
#define WALRUS_STORE_LETTER_READERS_H

#include <walrus/walrus_replica.h>

/* Narrows the source's attributes, so that a new topic `name` with them passes dead_letter_check_readers(). */
void dead_letter_restrict(struct walrus_topic *source, const char *name, struct walrus_attributes *attributes);

/* Whether the owner of `queue` may create the topic `name`. Of that user's groups, only the queue's is known. */
bool dead_letter_owner_may_create(struct walrus_log *log, const struct walrus_attributes *queue, const char *name);

/*
 * WALRUS_E_INVALID (EACCES) if some user might read `target` but not `source`, by the attributes of both topics and
 * their namespaces. The check does not know who is in which group, so it assumes the worst.
 */
enum walrus_code dead_letter_check_readers(struct walrus_topic *source, struct walrus_topic *target,
                                           struct walrus_error *error);

/* Adds the envelope after `*length` bytes of a buffer of WALRUS_METADATA_BUFFER_BYTES. False if it does not fit. */
bool dead_letter_wrap(struct walrus_topic *source, const char *target, uint8_t *buffer, size_t *length);

/* The same for a letter on its way back, whose target may have any readers. */
bool dead_letter_wrap_redriven(const char *target, uint8_t *buffer, size_t *length);

/* The same for a list of results. It needs room for RESULTS_ENVELOPE_BYTES only. */
bool dead_letter_wrap_results(const char *target, uint8_t *buffer, size_t *length);
#define RESULTS_ENVELOPE_BYTES (WALRUS_NAME_MAX + 64)

/* As walrus_letter_read() and walrus_letter_admit(). */
bool dead_letter_unwrap(struct walrus_slice metadata, struct walrus_letter *letter);
enum walrus_code dead_letter_admit(const struct walrus_letter *letter, const struct walrus_attributes *path,
                                   size_t depth, bool is_new, struct walrus_attributes *target,
                                   struct walrus_error *error);

#endif
