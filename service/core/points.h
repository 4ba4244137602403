/*
 * points.h - the points of a service's log that backups and peers are copying.
 *
 * A replica replaces its log when it catches up from a peer. That ends every hold. So a copy asks, after it has read
 * the last byte, whether its point is still held. Thread-safe.
 */
#ifndef WALRUS_SERVICE_POINTS_H
#define WALRUS_SERVICE_POINTS_H

#include <walrus/walrus_backup.h>

struct points;
struct held_point;

/* NULL without memory. All held points must be released before points_destroy(). */
struct points *points_create(void);
void points_destroy(struct points *points);

/* The log is not replaced between these calls. They nest. */
void points_use_log(struct points *points);
void points_leave_log(struct points *points);

/* Waits for the log's users, and keeps them out until points_leave_log(). */
void points_replace_log(struct points *points);

/* For the thread that is replacing the log, before it closes it. */
void points_end_holds(struct points *points);

/*
 * Captures a point of a log that nobody is changing. The caller must keep the log from being
 * replaced.
 */
enum walrus_code points_hold(struct points *points, struct walrus_log *log, struct held_point **held,
                             struct walrus_error *error);

/* The same with walrus_point_create_source(). */
enum walrus_code points_hold_with_source(struct points *points, struct walrus_log *log, struct held_point **held,
                                         struct walrus_error *error);

/* NULL unless the point is held and has a source. Valid while the log is not replaced. */
const struct walrus_point_source *held_point_source(const struct held_point *held);

/* Valid while the log is not replaced. */
struct walrus_slice held_point_manifest(const struct held_point *held);

/* WALRUS_E_DELETED if the hold has ended early. */
enum walrus_code held_point_check(struct held_point *held, struct walrus_error *error);

/* NULL is allowed. Not for the thread that is replacing the log. */
void held_point_release(struct held_point *held);

#endif
