/*
 * unlinked.h - topics that have lost their name but can be restored. log/names.c unlinks and restores them.
 *
 * Such a topic stays in memory with its blocks and cursors, in a list of the topic table. It is marked deleted, so its
 * open handles behave as after a deletion. For recovery and the clean mark it is an ordinary topic. Purging it writes
 * the usual record of a deletion.
 */
#ifndef WALRUS_STORE_UNLINKED_H
#define WALRUS_STORE_UNLINKED_H

#include <walrus/walrus_undo.h>

#include "store/state/log_state.h"

/* Which unlinked topics a call means. */
struct unlinked_match {
    const char *name;    /* NULL: any */
    uint64_t id;         /* 0: any */
    uint64_t horizon_ns; /* this and the next are for undo_is_due(); UINT64_MAX: any */
    bool takes_too_large;
};

/* Adds a topic whose undo.deleted_ns and undo.parent are set, and takes over a reference. Needs the names lock. */
void unlinked_add_locked(struct walrus_topic *topic, bool held);

/* Takes the topic off the list. Its reference passes to the caller. Needs the names lock. */
void unlinked_remove_locked(struct walrus_topic *topic);

/* Orders the list by the time of unlinking. For recovery, which adds topics by id. */
void unlinked_sort(struct topic_table *table);

/* The topic that walrus_topic_restore() takes, or NULL. Needs the names lock. */
struct walrus_topic *unlinked_find_locked(struct topic_table *table, const struct unlinked_match *match);

/* Deletes the matching topics durably. `purged` receives their number, also on failure. */
enum walrus_code unlinked_purge(struct walrus_log *log, const struct unlinked_match *match, uint64_t *purged,
                                struct walrus_error *error);

/* walrus_deleted_list() */
enum walrus_code unlinked_list(struct walrus_log *log,
                               int (*visit)(const struct walrus_deleted_topic *details, void *context), void *context,
                               struct walrus_error *error);

#endif
