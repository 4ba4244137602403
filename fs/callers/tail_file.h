/* tail_file.h - marks an open file as followed by a tail. */
#ifndef WALRUSFS_TAIL_FILE_H
#define WALRUSFS_TAIL_FILE_H

#include "fs/state/tail_state.h"

struct handover;
struct handover_record;

/* `count` has the number of followed files. */
void tail_start(struct tail_state *tail, atomic_uint *count, pid_t thread_id, enum tail_events events);
void tail_end(struct tail_state *tail, atomic_uint *count);

/* False if the thread is certainly not a tail that waits for events. Takes no lock. */
bool tail_may_wait_for_events(pid_t thread_id);

/* For a restart. */
void tail_save(const struct tail_state *tail, struct handover *state);
void tail_restore(struct tail_state *tail, atomic_uint *count, const struct handover_record *record);

#endif
