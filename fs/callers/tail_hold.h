/*
 * tail_hold.h - lets `tail -f` of a topic see an append at once.
 *
 * GNU tail uses no inotify on FUSE. It calls fstat(2), and sleeps for a second if nothing has changed. So at the end of
 * the topic, that call is parked until an append comes.
 *
 * A terminal gets each line without a flush, so there every call can wait. Tail flushes other outputs only just before
 * it sleeps, and nothing that a file system answers can skip that sleep. So there only the call after a sleep waits.
 * Tail cannot notice meanwhile that its pipe has no reader, so pipe_watch.h ends the wait. A tail that writes to a
 * socket, or has several files or --pid, never waits, because it has other things to watch. Nor does `tail -F`
 * of a path that may be a link.
 */
#ifndef WALRUSFS_TAIL_HOLD_H
#define WALRUSFS_TAIL_HOLD_H

#include <stdbool.h>
#include <sys/stat.h>

#include "fs/callers/stat_verdict.h"

struct fs;
struct handover;
struct handover_record;
struct open_file;
struct request;

/* Call it when a program named tail opens a topic. It reads /proc. */
void tail_hold_open(const struct request *request, struct open_file *file);
void tail_hold_close(struct open_file *file);

/* Call it for each GETATTR, with the attributes that it has found. */
enum callers_stat tail_hold_stat(struct request *request, const struct stat *st, bool may_wait);

/* Call it every few seconds while it returns true, and after each request. It ends the waits that are too long. */
bool tail_hold_tick(struct fs *fs);

/* For a restart. */
void tail_hold_save(const struct open_file *file, struct handover *state);
void tail_hold_restore(struct open_file *file, const struct handover_record *record);

#endif
