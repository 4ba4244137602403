/*
 * reconciler_strays.c - settles a name that the shard holds, and that the directory has assigned to another shard.
 *
 * Only a recovery from a lagging copy causes that. restored_names.c does the same for a log that is not running.
 */
#include "network/cluster/shards/reconciler.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/machine/rename.h"
#include "service/core/rows.h"
#include "network/cluster/shards/directory.h"

#define NAME_BYTES (WALRUS_NAME_MAX + 1)
#define STEM_BYTES_MAX ((int)WALRUS_NAME_COMPONENT_MAX - 16) /* leaves room for the suffix and a number */
#define SUFFIXES_MAX 1000

struct stray {
    struct cluster_node *node;
    struct replica *replica;
    char top[NAME_BYTES]; /* its new top-level name */
    uint64_t ticket;      /* of that name */
    struct walrus_error *error;
};

/* Assigns an unused top-level name to the shard, with a ticket that the shard accepts. */
static enum walrus_code choose_top(struct stray *stray, const char *unit)
{
    const size_t top_bytes = strcspn(unit, "/");
    const int stem_bytes = top_bytes < STEM_BYTES_MAX ? (int)top_bytes : STEM_BYTES_MAX;
    for (unsigned number = 1; number <= SUFFIXES_MAX; number++) {
        struct assignment assignment = {0};
        struct assignment_wish wish = {stray->top, stray->replica->id};
        int length = snprintf(stray->top, NAME_BYTES, "%.*s.recovered", stem_bytes, unit);
        if (number > 1)
            (void)snprintf(stray->top + length, NAME_BYTES - (size_t)length, "-%u", number);
        enum walrus_code code = directory_settle(stray->node, &wish, &assignment, stray->error);
        if (code == WALRUS_OK && assignment.shard != wish.shard)
            continue;
        /* The ticket stays the same only if the name is in use. */
        wish.old_ticket = assignment.ticket;
        if (code == WALRUS_OK)
            code = directory_settle(stray->node, &wish, &assignment, stray->error);
        stray->ticket = assignment.ticket;
        if (code != WALRUS_OK || (assignment.shard == wish.shard && assignment.ticket != wish.old_ticket))
            return code;
    }
    return service_fail(stray->error, WALRUS_E_EXISTS, EEXIST, "no name is free for the second '%s'", unit);
}

static enum walrus_code rename_at_once(const struct stray *stray, const struct renaming *renaming)
{
    struct buffer body = {0};
    rename_encode(renaming, &body);
    enum walrus_code code = body.failed ? service_fail_memory(stray->error, "rename a topic")
                                        : replicated_command(stray->replica->service, COMMAND_RENAME, body.bytes,
                                                             body.length, stray->error);
    buffer_free(&body);
    return code;
}

static enum walrus_code move_topic(const struct stray *stray, const char *name, uint64_t id)
{
    char new_name[NAME_BYTES];
    /* Otherwise the shard would refuse to restore the topic. */
    INVARIANT(stray->ticket != 0);
    if ((size_t)snprintf(new_name, sizeof new_name, "%s%s", stray->top, name + strcspn(name, "/")) >= NAME_BYTES)
        (void)snprintf(new_name, sizeof new_name, "%.*s/%" PRIu64, (int)WALRUS_NAME_COMPONENT_MAX, stray->top, id);
    say(SAY_WARN, "'%s' is on two shards after a recovery; this shard's topic %" PRIu64 " is set aside as '%s'", name,
        id, new_name);
    return rename_at_once(stray, &(struct renaming){id, stray->ticket, name, new_name});
}

static int put_child(const struct walrus_node *node, void *names)
{
    row_put_text(names, node->name);
    return 0;
}

static enum walrus_code move(const struct stray *stray, const char *name)
{
    struct service *service = stray->replica->service;
    struct buffer children = {0};
    struct walrus_node node;
    enum walrus_code code = service_lookup(service, name, &node, stray->error);
    if (code != WALRUS_OK || node.kind != WALRUS_NODE_NAMESPACE)
        return code == WALRUS_OK ? move_topic(stray, name, node.id) : code;
    code = service_list(service, name, put_child, &children, stray->error);
    if (code == WALRUS_OK && children.failed)
        code = service_fail_memory(stray->error, "list a namespace");
    for (struct wire_reader from = {children.bytes, children.length}; code == WALRUS_OK && from.left > 0;) {
        char child[NAME_BYTES];
        (void)snprintf(child, sizeof child, "%s/%s", name, row_get_text(&from));
        code = move(stray, child);
    }
    buffer_free(&children);
    return code == WALRUS_OK ? service_namespace_remove(service, name, stray->error) : code;
}

enum walrus_code reconciler_set_aside(struct cluster_node *node, struct replica *replica, const char *unit,
                                      struct walrus_error *error)
{
    struct stray stray = {node, replica, .error = error};
    enum walrus_code code = choose_top(&stray, unit);
    return code == WALRUS_OK ? move(&stray, unit) : code;
}
