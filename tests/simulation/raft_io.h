/*
 * raft_io.h - the disk and the network of one libraft, in place of its libuv back end.
 *
 * libraft's own fixture cannot do this job. It cannot restart a server, has eight at most, and its disk does not
 * survive a truncation after a snapshot.
 */
#ifndef WALRUS_SIMULATION_RAFT_IO_H
#define WALRUS_SIMULATION_RAFT_IO_H

#include "tests/simulation/kernel.h"

#define RAFT_STREAMS_MAX 64

/* Parts of libraft that only its static library shows. */
void LegacyFireCompletedRequests(struct raft *raft);                     /* NOLINT(readability-identifier-naming) */
const struct raft_entry *logGet(struct raft_log *log, raft_index index); /* NOLINT(readability-identifier-naming) */

/* ---- raft_disk.c ---- */

/* Sets own->disk, and the functions of `io` that use it. */
void raft_disk_open(struct sim_replica *own, struct raft_io *io, const char *path);

/* When the next request is complete, or SIM_NEVER. */
uint64_t raft_disk_due_ns(const struct raft_disk *disk);

/* Completes one request if it is due, or else returns false. With `cancels`, any is due and has no effect. */
bool raft_disk_work(struct raft_disk *disk, bool cancels);

/* libraft has a new term in memory while it still waits for the sync. */
raft_term raft_disk_stored_term(const struct raft_disk *disk);
raft_id raft_disk_stored_vote(const struct raft_disk *disk);
raft_index raft_disk_stored_index(const struct raft_disk *disk);

/* The members of the stored snapshot, or NULL. */
const struct raft_buffer *raft_disk_snapshot_members(const struct raft_disk *disk);

/* Damages the files of a node that is down: they lose the given share of what was written last. */
void raft_disk_lose_tail(const char *path, unsigned percent);
raft_index raft_disk_last_index(const char *path);

/* ---- raft_links.c ---- */

/* Sets own->links, and the functions of `io` that use them. */
void raft_links_open(struct sim_replica *own, struct raft_io *io, struct raft_uv_transport *transport);
void raft_links_start(struct raft_links *links, raft_io_recv_cb receive);
void raft_links_close(struct raft_links *links, raft_uv_transport_close_cb closed);

/* Lists the descriptors on which messages arrive, and returns their number. */
size_t raft_links_list(const struct raft_links *links, struct pollfd fds[RAFT_STREAMS_MAX]);
uint64_t raft_links_due_ns(const struct raft_links *links);

/* Makes one call into libraft, or else returns false. */
bool raft_links_work(struct raft_links *links);

/* ---- loop.c ---- */

struct sim_replica *sim_replica_of(const struct raft_io *io);

#endif
