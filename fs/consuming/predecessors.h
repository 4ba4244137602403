/*
 * predecessors.h - gives a reader of .drain, .consume or .work what its group has left in the topics that had the name
 * before a rotation. See docs/internals/names.md.
 *
 * The file keeps its topic, that topic's consumer and its list of waiters. While a predecessor comes first, only
 * consuming->consumer is another one. consuming->predecessors is NULL once all are finished, so a read then costs no
 * more.
 *
 * The file is locked for each call, or has no other user. The calls that take `fs` or a request may wait.
 */
#ifndef WALRUSFS_PREDECESSORS_H
#define WALRUSFS_PREDECESSORS_H

#include <stdbool.h>

#include "service/core/service.h"

struct fs;
struct handover;
struct handover_record;
struct node;
struct open_file;
struct predecessors;
struct request;

/*
 * Finds the unfinished predecessors that the opener may consume, or NULL. Call it before the file gets its consumer.
 * With `found` NULL, it only leaves a note about them. 0 or an errno.
 */
int predecessors_find(struct request *request, struct open_file *file, const struct node *node,
                      struct predecessors **found);
void predecessors_free(struct predecessors *list);

/* Turns the file to the topic that comes first now, which may be its own. It stays while it holds a job. */
enum walrus_code predecessors_advance(struct fs *fs, struct open_file *file, bool *has_moved,
                                      struct walrus_error *error);

/* Turns the file back to its own topic. The next advance opens the predecessor anew, as it must after a deletion. */
void predecessors_leave(struct fs *fs, struct open_file *file);

/* Leaves, and forgets them all. */
void predecessors_close(struct fs *fs, struct open_file *file);

/* The topic of consuming->consumer. */
struct service_topic *predecessors_topic(const struct open_file *file);
struct topic_identity predecessors_identity(const struct open_file *file);

/* For a restart. Save before the consumer, and restore after the file has its own one. 0 or an errno. */
void predecessors_save(const struct open_file *file, struct handover *state);
int predecessors_restore(struct fs *fs, struct open_file *file, const struct node *node,
                         const struct handover_record *record);

/* True if the consumer in a saved record is that of a predecessor. */
bool predecessors_have_consumer(const struct handover_record *record);

#endif
