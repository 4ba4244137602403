/*
 * raft_files.h - cleans up after crashes that libraft 0.22.1 does not recover from. Only the names of its files matter:
 * a closed segment is FIRST-LAST, and a snapshot is snapshot-TERM-INDEX-TIME. Each call returns 0 or an errno.
 */
#ifndef WALRUS_CLUSTER_RAFT_FILES_H
#define WALRUS_CLUSTER_RAFT_FILES_H

#include <stdint.h>

/* Durably removes the closed segments that end at `index` or later, the newest first. */
int raft_files_remove_from(const char *path, uint64_t index);

/*
 * To truncate its log at `index`, libraft writes a shorter copy of one segment, and then removes the original and the
 * later segments, the oldest first. A crash between these steps leaves an overlap or a gap. This completes the
 * truncation if there is one at exactly that index, and otherwise changes nothing.
 */
int raft_files_finish_truncation(const char *path, uint64_t index);

#endif
