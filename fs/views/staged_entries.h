/* staged_entries.h - what .batch and the results of a worker share: limits, permissions, and the state for a restart.
 */
#ifndef WALRUSFS_STAGED_ENTRIES_H
#define WALRUSFS_STAGED_ENTRIES_H

#include "service/parse/batch_parser.h"

struct caller;
struct fs;
struct handover;
struct handover_record;
struct service_topic;

struct batch_limits staged_entries_limits(uint64_t total_bytes);

/*
 * Opens the topic for appending on behalf of the caller. With `create` a missing one is created. Without it, *topic is
 * then NULL, once it is clear that the caller may create it. A new topic is no more readable than `source`,
 * unless that is NULL. Returns 0 or an errno.
 */
int staged_entries_open_topic(struct fs *fs, const struct caller *caller, const char *name, bool create,
                              struct service_topic *source, struct service_topic **topic);

/* Adds fields to the current record, and a record for each entry. */
void staged_entries_save(const struct batch_parser *parser, struct handover *state);

/* Returns 0 or an errno. */
int staged_entries_restore(struct batch_parser *parser, const struct handover_record *record);

#endif
