/*
 * raft_members.h - derives the members from the Raft log, and corrects libraft's idea of them.
 *
 * The members at an index are those of the last change up to that index. libraft remembers only one committed and one
 * uncommitted change, and loses track when a follower holds more. So the node keeps the last applied change and all
 * later ones. An int result is 0 or one of libraft's errors.
 */
#ifndef WALRUS_RAFT_RAFT_MEMBERS_H
#define WALRUS_RAFT_RAFT_MEMBERS_H

#include <raft.h>
#include <stdbool.h>

struct members_change;

struct raft_members {
    struct members_change *changes; /* the oldest first; that one is committed */
    size_t count;
    bool needs_correction; /* the list has changed since libraft was last corrected */
};

/* Whether the entry is no change of members, or one that can be decoded. */
bool raft_members_entry_is_valid(const struct raft_entry *entry);

/* The log now begins with this snapshot. */
int raft_members_restore(struct raft_members *members, const struct raft_snapshot *snapshot);

/* The log has these new entries, from `index` on. */
int raft_members_append(struct raft_members *members, raft_index index, const struct raft_entry entries[],
                        size_t count);

/* The log has lost its entries from `index` on. */
void raft_members_truncate(struct raft_members *members, raft_index index);

/* The index of the last change in the log, or 0. */
raft_index raft_members_last_index(const struct raft_members *members);

/* Gives libraft the members of its log. Call it after the log has changed, and before libraft applies entries. */
int raft_members_correct(struct raft_members *members, struct raft *raft);

/* Copies the members at `index`, which must not be before the last applied entry. The caller closes the copy. */
int raft_members_at(const struct raft_members *members, raft_index index, struct raft_configuration *copy,
                    raft_index *change_index);

void raft_members_free(struct raft_members *members);

#endif
