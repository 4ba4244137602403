/* health.h - what is wrong with this node's copy. Any thread reports it, and the applier's thread heals it (heal.h). */
#ifndef WALRUS_REPLICA_HEALTH_H
#define WALRUS_REPLICA_HEALTH_H

#include "network/cluster/replica/replica.h"

/* Entries or files of the log are damaged. The state in memory is still right. */
void health_report_damage(struct replica *replica, const struct walrus_error *error);

/* For replicated_config.report_damage. */
bool health_await_repair(void *shard, const struct walrus_error *error, bool waits);

/* The state machine is unusable until it has loaded a peer's image with at least this index. `why` may be NULL. */
void health_lose_state(struct replica *replica, uint64_t index, const char *why);

/* The state differs from the majority's, so nothing of it may be served or kept. */
void health_report_divergence(struct replica *replica, uint64_t index);

/* Whether entries differ from the other voters', and no majority shows which are right. True if that has changed. */
bool health_set_disputed_entries(struct replica *replica, bool are_disputed);

/* Counts damage that the caller has repaired by itself. */
void health_count_repair(struct replica *replica, const char *what);

void health_set_full(struct replica *replica, bool is_full);

/* The monitor calls it in each round, because the peers' reports decide whether a stalled node gives way. */
void health_set_stalled(struct replica *replica, bool is_stalled);

/* Whether the disk has completed no write for long. It takes no lock. */
bool health_is_stalled(const struct replica *replica);

/* Whether it is stalled and the other voters can go on without it, so that its clients should leave. No lock. */
bool health_gives_way(const struct replica *replica);

/* A Raft loop that waits for the disk misses elections. This takes the leader from the peers' reports then. */
void health_correct_leader(struct replica *replica, struct replica_view *view);

/* Whether another node should lead: this one is not applying, gives way, or has a wrong clock. */
bool health_is_unfit(struct replica *replica);

#endif
