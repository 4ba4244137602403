/* tail_file.h - marks an open file as followed by a tail, and keeps the name that the tail watches. */
#ifndef WALRUSFS_TAIL_FILE_H
#define WALRUSFS_TAIL_FILE_H

#include "fs/state/tail_state.h"

struct handover;
struct handover_record;

/* `count` has the number of followed files. */
void tail_start(struct tail_state *tail, atomic_uint *count, pid_t thread_id, enum tail_events events);
void tail_end(struct tail_state *tail, atomic_uint *count);

/* The tail has closed the file. tail_end() may come much later. */
void tail_stop_events(struct tail_state *tail);

/* False if the thread is certainly not a tail that waits for events. Takes no lock. */
bool tail_may_wait_for_events(pid_t thread_id);

/* Without memory, the tail keeps its former name. The second call returns NULL if there is none. */
void tail_watch_name(struct tail_state *tail, const char *name);
const char *tail_watched_name(const struct tail_state *tail);

/* For a restart. */
void tail_save(const struct tail_state *tail, struct handover *state);
void tail_restore(struct tail_state *tail, atomic_uint *count, const struct handover_record *record);

#endif
