/*
 * raft_files.h - cleans up after crashes that libraft 0.22.1 does not recover from. Only the names of its files matter:
 * a closed segment is FIRST-LAST, and a snapshot is snapshot-TERM-INDEX-TIME. An int result is 0 or an errno.
 */
#ifndef WALRUS_RAFT_LOG_RAFT_FILES_H
#define WALRUS_RAFT_LOG_RAFT_FILES_H

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>

struct raft_listing {
    struct dirent **entries; /* the segments of each kind are in order */
    int count;               /* -1: none to free */
};

int raft_files_list(const char *path, struct raft_listing *listing);
void raft_files_free_listing(struct raft_listing *listing);
bool raft_files_is_closed(const char *name, uint64_t *first, uint64_t *last);

/* 0 for a file that is not part of a snapshot. */
uint64_t raft_files_snapshot_index(const char *name);

/* Durably removes the closed segments that end at `index` or earlier, the oldest first. */
int raft_files_remove_until(const char *path, uint64_t index);
int raft_files_remove_all(const char *path);

/* Durably removes the closed segments that end at `index` or later, the newest first. */
int raft_files_remove_from(const char *path, uint64_t index);

/*
 * For the moment after the first write that follows a truncation at `index`. EEXIST if replaced entries remain: a
 * closed segment ends at `index` or later, or a second open one has been written.
 */
int raft_files_check_truncated(const char *path, uint64_t index);

/*
 * To truncate its log at `index`, libraft writes a shorter copy of one segment, and then removes the original and the
 * later segments, the oldest first. A crash between these steps leaves an overlap or a gap. This completes the
 * truncation if there is one at exactly that index, and otherwise changes nothing.
 */
int raft_files_finish_truncation(const char *path, uint64_t index);

#endif
