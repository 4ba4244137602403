#include "network/cluster/raft/raft_members.h"

#include <stdlib.h>
#include <string.h>

#include "service/base/invariant.h"

/* libraft's decoder reads the version, the count and the first id without a check. */
#define CHANGE_BYTES_MIN 17

struct members_change {
    raft_index index;
    struct raft_configuration configuration;
};

static int copy_configuration(const struct raft_configuration *from, struct raft_configuration *to)
{
    int status = 0;
    raft_configuration_init(to);
    for (unsigned i = 0; status == 0 && i < from->n; i++)
        status = raft_configuration_add(to, from->servers[i].id, from->servers[i].address, from->servers[i].role);
    if (status != 0) {
        raft_configuration_close(to);
        raft_configuration_init(to);
    }
    return status;
}

static int replace_configuration(const struct raft_configuration *from, struct raft_configuration *to)
{
    struct raft_configuration copy;
    int status = copy_configuration(from, &copy);
    if (status != 0)
        return status;
    raft_configuration_close(to);
    *to = copy;
    return 0;
}

static int decode(const struct raft_entry *entry, struct raft_configuration *configuration)
{
    if (entry->buf.len < CHANGE_BYTES_MIN)
        return RAFT_MALFORMED;
    return raft_configuration_decode(&entry->buf, configuration);
}

/* Takes the configuration over. */
static int add_change(struct raft_members *members, raft_index index, struct raft_configuration *configuration)
{
    INVARIANT(members->count == 0 || index > raft_members_last_index(members));
    struct members_change *changes = reallocarray(members->changes, members->count + 1, sizeof *changes);
    if (changes == NULL) {
        raft_configuration_close(configuration);
        return RAFT_NOMEM;
    }
    changes[members->count++] = (struct members_change){index, *configuration};
    members->changes = changes;
    return 0;
}

bool raft_members_entry_is_valid(const struct raft_entry *entry)
{
    struct raft_configuration configuration;
    if (entry->type != RAFT_CHANGE)
        return true;
    if (decode(entry, &configuration) != 0)
        return false;
    raft_configuration_close(&configuration);
    return true;
}

int raft_members_restore(struct raft_members *members, const struct raft_snapshot *snapshot)
{
    struct raft_configuration configuration;
    /* A snapshot of version 0.2.2 can name a change after its own index. The log after it has the last word. */
    raft_index index = snapshot->configuration_index;
    if (index > snapshot->index)
        index = snapshot->index;
    int status = copy_configuration(&snapshot->configuration, &configuration);
    if (status != 0)
        return status;
    raft_members_free(members);
    return add_change(members, index, &configuration);
}

int raft_members_append(struct raft_members *members, raft_index index, const struct raft_entry entries[], size_t count)
{
    int status = 0;
    for (size_t i = 0; status == 0 && i < count; i++) {
        struct raft_configuration configuration;
        /* A loaded log can begin before its snapshot. */
        bool is_known = members->count > 0 && index + i <= members->changes[members->count - 1].index;
        if (entries[i].type != RAFT_CHANGE || is_known)
            continue;
        members->needs_correction = true;
        status = decode(&entries[i], &configuration);
        if (status == 0)
            status = add_change(members, index + i, &configuration);
    }
    return status;
}

void raft_members_truncate(struct raft_members *members, raft_index index)
{
    while (members->count > 1 && members->changes[members->count - 1].index >= index) {
        raft_configuration_close(&members->changes[--members->count].configuration);
        members->needs_correction = true;
    }
}

raft_index raft_members_last_index(const struct raft_members *members)
{
    return members->count > 0 ? members->changes[members->count - 1].index : 0;
}

/* Applied entries are never dropped, so no change before the last applied one can count again. */
static void forget_replaced(struct raft_members *members, raft_index applied_index)
{
    while (members->count > 1 && members->changes[1].index <= applied_index) {
        raft_configuration_close(&members->changes[0].configuration);
        memmove(members->changes, members->changes + 1, --members->count * sizeof *members->changes);
    }
}

int raft_members_correct(struct raft_members *members, struct raft *raft)
{
    if (!members->needs_correction || members->count == 0)
        return 0;
    members->needs_correction = false;
    forget_replaced(members, raft_last_applied(raft));
    /* A leader begins a change only after the previous one is committed. */
    const struct members_change *last = &members->changes[members->count - 1];
    const struct members_change *committed = members->count > 1 ? last - 1 : last;
    /* Otherwise libraft could go back to the members before a change that this node has applied. */
    INVARIANT(last == committed || last->index > raft_last_applied(raft));
    raft->configuration_committed_index = committed->index;
    raft->configuration_uncommitted_index = last != committed ? last->index : 0;
    int status = replace_configuration(&committed->configuration, &raft->configuration_committed);
    /* A leader has the last change already, and the messages that it is about to send point into its copy. */
    if (status == 0 && raft_state(raft) == RAFT_FOLLOWER)
        status = replace_configuration(&last->configuration, &raft->configuration);
    return status;
}

int raft_members_at(const struct raft_members *members, raft_index index, struct raft_configuration *copy,
                    raft_index *change_index)
{
    for (size_t i = members->count; i > 0; i--) {
        const struct members_change *change = &members->changes[i - 1];
        if (change->index <= index) {
            *change_index = change->index;
            return copy_configuration(&change->configuration, copy);
        }
    }
    return RAFT_NOTFOUND;
}

void raft_members_free(struct raft_members *members)
{
    for (size_t i = 0; i < members->count; i++)
        raft_configuration_close(&members->changes[i].configuration);
    free(members->changes);
    *members = (struct raft_members){0};
}
