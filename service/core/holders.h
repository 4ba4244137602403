/* holders.h - the open cursor handles of a log, by holder id. Thread-safe. */
#ifndef WALRUS_SERVICE_HOLDERS_H
#define WALRUS_SERVICE_HOLDERS_H

#include "service/core/backend.h"

/* NULL without memory. */
struct holder_table *holders_create(void);

/* Closes the handles that are still open. NULL is allowed. */
void holders_destroy(struct holder_table *table);

/*
 * Executes MUTATION_CURSOR_OPEN on `topic`, and gives the engine's handle. WALRUS_E_EXISTS if the id is in use. The
 * handle gets an id for walrus_consumers_export() that is the same on every replica.
 */
enum walrus_code holders_open(struct holder_table *table, const struct mutation *open, struct walrus_topic *topic,
                              struct walrus_cursor **cursor, struct walrus_error *error);

/* Closes a handle. An unknown id is no failure: its session has ended, which closed it. */
enum walrus_code holders_close(struct holder_table *table, struct holder_id id, struct walrus_error *error);

/*
 * Gives each of two handles the other's id, with all that it holds. Both must be of one group and topic, and neither
 * may have a service_cursor.engine that points to it. WALRUS_E_DELETED if one is closed.
 */
enum walrus_code holders_exchange(struct holder_table *table, struct holder_id one, struct holder_id other,
                                  struct walrus_error *error);

/* Closes all handles of a session (0: of every session), oldest first, and counts them. Returns the first failure. */
enum walrus_code holders_end_session(struct holder_table *table, uint64_t session, uint64_t *closed,
                                     struct walrus_error *error);

/* Closes the handles on a topic, or of a group, that has just been deleted. The other one is 0 or NULL. */
void holders_close_deleted(struct holder_table *table, uint64_t topic_id, const char *group);

/* True for a topic that can be opened by its id, as an unlinked one can while it is read under a former name. */
bool holders_may_stay(struct walrus_log *log, uint64_t topic_id);

/* Closes the handles of all other topics. */
void holders_close_purged(struct holder_table *table, struct walrus_log *log);

/*
 * Notes that the handles on a topic, of a group, or with both are in the way of a change. 0 and NULL match any. The
 * note is this process's own, and no part of the log's state.
 */
void holders_note_obstacles(struct holder_table *table, uint64_t topic_id, const char *group);

/* Appends the session of each noted handle as a number, and forgets the notes. */
void holders_take_obstacles(struct holder_table *table, struct buffer *sessions);

/*
 * Asks for each handle whether its session is out of reach, so that reports leave its worker out. The handle stays
 * open, because the worker may only be cut off.
 */
void holders_mark_away(struct holder_table *table, bool (*is_away)(void *context, uint64_t session), void *context);

struct holder_view {
    struct walrus_cursor *cursor;
    struct walrus_topic *topic; /* kept open by `cursor` */
    uint64_t topic_id;
    const char *group;
};

/*
 * Finds a handle, and keeps all handles from being opened or closed until holders_leave(). WALRUS_E_DELETED, with
 * nothing to leave, if there is none.
 */
enum walrus_code holders_enter(struct holder_table *table, struct holder_id id, struct holder_view *view,
                               struct walrus_error *error);
void holders_leave(struct holder_table *table);

/*
 * For snapshots. Calls `visit` for each open handle, oldest first, with the MUTATION_CURSOR_OPEN that opens it again
 * and with the engine's handle. `visit` must not open or close one. Returns the first non-zero result, which ends the
 * walk.
 */
int holders_list(struct holder_table *table,
                 int (*visit)(const struct mutation *open, struct walrus_cursor *cursor, void *context), void *context);

#endif
