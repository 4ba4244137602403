#include "fs/callers/programs/intent.h"

#include <string.h>

#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"

static bool is_of_kind(const struct request *request, enum caller_kind kind)
{
    return (caller_kinds_of(request->req) & kind) != 0;
}

static bool has_used(const struct request *request, const struct walrus_node *node, enum topic_use_kind use)
{
    return topic_uses_has(&request->fs->uses, node->id, node->created_ns, fuse_req_ctx(request->req)->pid, use);
}

bool intent_is_not_to_hang(const struct request *request)
{
    return is_of_kind(request, CALLER_NEVER_HANGS);
}

/* A program that moves a topic away has read it, and an editor may clear up what it has created itself. */
enum removal_intent intent_of_removal(const struct request *request, const struct walrus_node *node)
{
    const unsigned kinds = caller_kinds_of(request->req);
    if ((kinds & CALLER_REPLACES) == 0 || has_used(request, node, TOPIC_MADE)) {
        return INTENT_DELETES;
    }
    if ((kinds & CALLER_MOVES) == 0) {
        return INTENT_REPLACES;
    }
    return has_used(request, node, TOPIC_READ) ? INTENT_DELETES : INTENT_MOVES_IF_EMPTY;
}

/* An editor that is not known by its name shows by the name of its backup. Only mv means a rename as such. */
bool intent_is_to_edit(const struct request *request, const struct walrus_node *node)
{
    const unsigned kinds = caller_kinds_of(request->req);
    const bool is_backup = request->new_name[strlen(request->new_name) - 1] == '~';
    return (is_backup || (kinds & (CALLER_REPLACES | CALLER_OPENS_SOURCE)) == CALLER_REPLACES) &&
           !has_used(request, node, TOPIC_MADE);
}

bool intent_is_to_save(const struct request *request, const struct walrus_node *copy,
                       const struct walrus_node *original)
{
    return has_used(request, copy, TOPIC_MADE) && has_used(request, original, TOPIC_READ) &&
           !has_used(request, original, TOPIC_MADE);
}

bool intent_is_to_copy(const struct request *request)
{
    return is_of_kind(request, CALLER_COPIES);
}

bool intent_needs_path(const struct request *request)
{
    return is_of_kind(request, CALLER_NEEDS_PATH);
}

bool intent_of_opener_needs_path(unsigned caller_kinds)
{
    return (caller_kinds & CALLER_NEEDS_PATH) != 0;
}

bool intent_of_opener_is_to_map(unsigned caller_kinds)
{
    return (caller_kinds & CALLER_MAPS_FIRST) != 0;
}

void intent_note_listing(const struct request *request, const char *directory)
{
    struct walrus_node node;
    if (service_lookup(request->fs->log, directory, &node, NULL) == WALRUS_OK && node.partitions > 0) {
        topic_uses_add(&request->fs->uses, node.id, node.created_ns, fuse_req_ctx(request->req)->pid, TOPIC_READ);
    }
}
