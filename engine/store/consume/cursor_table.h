/* cursor_table.h - the cursors of a topic: opening, finding, restoring and deleting them. */
#ifndef WALRUS_STORE_CURSOR_TABLE_H
#define WALRUS_STORE_CURSOR_TABLE_H

#include "store/consume/group_cursor.h"

/* Opens and ends a handle; the caller has a reference to the topic. */
enum walrus_code group_cursor_open(struct walrus_topic *topic, const char *group,
                                   const struct walrus_consistency *consistency, struct walrus_cursor **cursor,
                                   struct walrus_error *error);
void group_cursor_close(struct walrus_cursor *cursor);

/* The same for a commit: the handle does not count as one of the group's consumers. */
enum walrus_code group_cursor_enter(struct walrus_topic *topic, struct group *group, struct walrus_cursor **cursor,
                                    struct walrus_error *error);
void group_cursor_leave(struct walrus_cursor *cursor);

/* For recovery: adds the cursor that a slot describes. `lost`: the slot is damaged. */
enum walrus_code group_cursor_restore(struct walrus_topic *topic, struct group *group, uint64_t slot,
                                      const struct cursor_record *stored, bool lost, struct walrus_error *error);

/* A reference to the group's cursor on the topic, or NULL. */
struct group_cursor *cursors_find(struct walrus_topic *topic, const struct group *group);

/* The cursors that exist, each with a reference, in an array for free(). NULL when out of memory. */
struct group_cursor **cursors_snapshot(struct walrus_topic *topic, size_t *count);

/* walrus_cursor_delete(), walrus_group_delete() and walrus_cursors_forget_damaged(), arguments checked. */
enum walrus_code cursors_delete(struct walrus_topic *topic, const char *group, struct walrus_error *error);
enum walrus_code cursors_delete_group(struct walrus_log *log, const char *group, struct walrus_error *error);
enum walrus_code cursors_forget_damaged(struct walrus_log *log, uint64_t *forgotten, struct walrus_error *error);

/* Ends all cursors of a topic that nobody refers to any more; the slots of a deleted topic become free. */
void group_cursors_destroy(struct walrus_topic *topic);

/* The topic is about to be deleted, and its cursors with it: group_note_stood(). */
void cursors_note_stood(struct walrus_topic *topic);

/* Persists every cursor of a topic that has moved. For the end of a log, when no handle is open. */
[[nodiscard]] enum walrus_code cursors_persist(struct walrus_topic *topic, struct walrus_error *error);

/*
 * Writes the acknowledgements that are only in memory, so that a copy of the files repeats no job. A failing disk must
 * not prevent a backup, so a failure only leaves them out.
 */
void cursors_save_finished(struct walrus_log *log);

/*
 * For a call that has found no room: stores each cursor whose slot holds back blocks that its consumers have finished.
 * The caller must hold no lock.
 */
void cursors_store_progress(struct walrus_log *log);

/* Applies the group's changed limits to its cursors. */
enum walrus_code cursors_follow_limits(struct walrus_log *log, struct group *group, bool had_rate,
                                       struct walrus_error *error);

#endif
