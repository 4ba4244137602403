#include "fs/callers/programs/intent.h"

#include <fcntl.h>
#include <string.h>

#include "fs/state/caller_kind.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/base/crc.h"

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

static struct walrus_node key_of_name(const char *name)
{
    return (struct walrus_node){.id = crc64_sum(0, name, strlen(name))};
}

void intent_note_rename(const struct request *request, const struct walrus_node *node, const char *name)
{
    if (has_used(request, node, TOPIC_READ) && !has_used(request, node, TOPIC_MADE)) {
        topic_uses_add(&request->fs->uses, key_of_name(name).id, 0, fuse_req_ctx(request->req)->pid, TOPIC_NAME_LEFT);
    }
}

bool intent_is_to_save_as(const struct request *request, const struct walrus_node *copy, const char *name)
{
    const struct walrus_node key = key_of_name(name);
    return has_used(request, copy, TOPIC_MADE) && has_used(request, &key, TOPIC_NAME_LEFT);
}

/* `copytruncate` opens the live log with the same flags. It must fail at once, or it would copy all of it each day. */
bool intent_is_to_archive(const struct request *request, const struct walrus_topic_info *info)
{
    if ((request->file_info.flags & (O_ACCMODE | O_NOFOLLOW | O_APPEND | O_TRUNC)) != (O_RDWR | O_NOFOLLOW)) {
        return false;
    }
    const struct node *opened = node_table_find(&request->fs->nodes, request->node_id);
    struct walrus_node node;
    if (opened == nullptr || service_lookup(request->fs->log, opened->name, &node, nullptr) != WALRUS_OK) {
        return false;
    }
    return node.changed_ns > node.created_ns || info->settings.framing == WALRUS_FRAMING_WRITE ||
           has_used(request, &node, TOPIC_MADE);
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
