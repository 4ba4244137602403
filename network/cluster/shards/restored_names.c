#include "network/cluster/shards/restored_names.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "service/base/say.h"
#include "service/core/local.h"
#include "network/cluster/shards/directory.h"

#define NAME_BYTES (WALRUS_NAME_MAX + 1)
#define SUFFIX ".restored"
#define STEM_BYTES_MAX ((int)WALRUS_NAME_COMPONENT_MAX - 16) /* leaves room for the suffix and a number */
#define SUFFIXES_MAX 1000
#define CLAIM_ATTEMPTS_MAX 8
/* A topic is renamed by an unlink and a restore. This time of deletion marks it, in case a crash comes in between. */
#define RENAMING_NS 1

struct settlement {
    struct cluster_node *node;
    uint64_t shard;
    struct walrus_log *log;
    uint64_t last_id;
    struct walrus_error *error;
};

/* ---- listings ---- */

typedef enum walrus_code name_visitor(const struct settlement *settlement, const char *name,
                                      const struct walrus_node *node, const void *context);

struct walk {
    const struct settlement *settlement;
    const char *parent;
    name_visitor *visit;
    const void *context;
    enum walrus_code code;
};

static int visit_child(const struct walrus_node *node, void *context)
{
    struct walk *walk = context;
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof name, "%s%s%s", walk->parent, walk->parent[0] != '\0' ? "/" : "", node->name);
    walk->code = walk->visit(walk->settlement, name, node, walk->context);
    return walk->code != WALRUS_OK;
}

/* The engine lists a snapshot, so the visitor may change the log. */
static enum walrus_code for_each_child(const struct settlement *settlement, const char *parent, name_visitor *visit,
                                       const void *context)
{
    struct walk walk = {settlement, parent, visit, context, WALRUS_OK};
    enum walrus_code code = walrus_list(settlement->log, parent, visit_child, &walk, settlement->error);
    return code != WALRUS_OK ? code : walk.code;
}

static void copy_top(const char *name, char top[NAME_BYTES])
{
    (void)snprintf(top, NAME_BYTES, "%.*s", (int)strcspn(name, "/"), name);
}

/* ---- the rest of the cluster ---- */

/* Gives the unit's shard, or 0. With `claims`, a unit without a shard is assigned to this one. */
static enum walrus_code find_owner(const struct settlement *settlement, const char *unit, bool claims, uint64_t *owner)
{
    struct service *directory = settlement->node->directory->service;
    struct assignment assignment = {0};
    /* This node's copy was current when the shard had stopped, so it is right about the shard's own units. */
    (void)directory_get(directory, unit, &assignment, READ_STALE, NULL);
    *owner = assignment.shard;
    if (assignment.shard == settlement->shard)
        return WALRUS_OK;
    for (unsigned attempt = 0; attempt < CLAIM_ATTEMPTS_MAX; attempt++) {
        enum walrus_code code = directory_get(directory, unit, &assignment, READ_FRESH, settlement->error);
        *owner = code == WALRUS_OK ? assignment.shard : 0;
        if (code != WALRUS_E_NOT_FOUND)
            return code;
        if (!claims)
            return WALRUS_OK;
        *owner = settlement->shard;
        code = directory_put(directory, unit, settlement->shard, 0, settlement->error);
        if (code != WALRUS_E_EXISTS)
            return code;
    }
    return service_fail(settlement->error, WALRUS_E_TIMED_OUT, EAGAIN, "the shard of '%s' keeps changing", unit);
}

static bool is_missing(const struct settlement *settlement, uint64_t shard)
{
    struct layout_shard place;
    return node_place(settlement->node, shard, &place) && place.awaits_restore;
}

/* Leaves `*found` zero if the other shard lacks the name. */
static enum walrus_code look_up_on(const struct settlement *settlement, uint64_t shard, const char *name,
                                   struct walrus_node *found)
{
    struct walrus_error cause;
    enum walrus_code code = directory_look_on(settlement->node, shard, name, found, READ_FRESH, &cause);
    if (code != WALRUS_OK)
        *found = (struct walrus_node){0};
    if (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_NAMESPACE)
        return WALRUS_OK;
    return service_fail(settlement->error, code, cause.system_errno,
                        "cannot ask shard %" PRIu64 " about the partitions of '%s': %s", shard, name, cause.message);
}

/* ---- setting aside ---- */

static enum walrus_code unlink_at(const struct settlement *settlement, const char *name, uint64_t time_ns)
{
    const struct walrus_stamp stamp = {.time_ns = time_ns, .uid = geteuid(), .gid = getegid()};
    const struct walrus_undo_settings on = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    struct walrus_undo_info undo;
    enum walrus_code code = walrus_undo_info(settlement->log, &undo, settlement->error);
    /* Without undo, the unlink would delete the topic. restored_names_settle() turns it off again. */
    if (code == WALRUS_OK && (undo.settings.time_ms == 0 || undo.settings.bytes == 0))
        code = walrus_undo_configure(settlement->log, &on, settlement->error);
    if (code != WALRUS_OK)
        return code;
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    code = walrus_topic_unlink(settlement->log, name, NULL, settlement->error);
    (void)walrus_stamp_use(before);
    return code;
}

/* Restores a deleted topic under a top-level name that is free in the whole cluster. */
static enum walrus_code restore_aside(const struct settlement *settlement, const char *name, uint64_t id,
                                      char new_name[NAME_BYTES])
{
    const char *rest = name + strcspn(name, "/");
    const int stem_bytes = rest - name < STEM_BYTES_MAX ? (int)(rest - name) : STEM_BYTES_MAX;
    for (unsigned number = 1; number <= SUFFIXES_MAX; number++) {
        struct walrus_node existing;
        uint64_t owner = 0;
        int length = snprintf(new_name, NAME_BYTES, "%.*s" SUFFIX, stem_bytes, name);
        if (number > 1)
            length += snprintf(new_name + length, NAME_BYTES - (size_t)length, "-%u", number);
        /* Topics of one namespace stay together, but never enter a namespace that a user has made. */
        if (walrus_lookup(settlement->log, new_name, &existing, NULL) == WALRUS_OK &&
            (existing.id <= settlement->last_id || existing.partitions != 0))
            continue;
        enum walrus_code code = find_owner(settlement, new_name, true, &owner);
        if (code != WALRUS_OK)
            return code;
        if (owner != settlement->shard)
            continue;
        const size_t room = NAME_BYTES - (size_t)length;
        if ((size_t)snprintf(new_name + length, room, "%s", rest) >= room)
            (void)snprintf(new_name + length, room, "/%" PRIu64, id);
        code = walrus_topic_restore(settlement->log, NULL, id, new_name, settlement->error);
        if (code != WALRUS_E_EXISTS && code != WALRUS_E_NOT_NAMESPACE)
            return code;
    }
    return service_fail(settlement->error, WALRUS_E_EXISTS, EEXIST, "no name is free for the old topic '%s'", name);
}

static void report_topic(const char *name, const char *new_name)
{
    say(SAY_WARN, "'%s' was replaced after the backup; the backup's topic is set aside as '%s'", name, new_name);
}

static enum walrus_code set_aside(const struct settlement *settlement, const char *name, const struct walrus_node *node,
                                  const void *unused)
{
    char new_name[NAME_BYTES];
    if (node->kind == WALRUS_NODE_NAMESPACE) {
        enum walrus_code code = for_each_child(settlement, name, set_aside, unused);
        return code == WALRUS_OK ? walrus_namespace_remove(settlement->log, name, settlement->error) : code;
    }
    enum walrus_code code = unlink_at(settlement, name, RENAMING_NS);
    if (code == WALRUS_OK)
        code = restore_aside(settlement, name, node->id, new_name);
    if (code == WALRUS_OK)
        report_topic(name, new_name);
    return code;
}

/* ---- deleted topics ---- */

/* A deleted topic is found through the assignment of its top-level name, or of its partition. */
static enum walrus_code owns_deleted(const struct settlement *settlement, const char *name, bool *owns)
{
    char top[NAME_BYTES];
    uint64_t owner = 0;
    copy_top(name, top);
    enum walrus_code code = find_owner(settlement, top, true, &owner);
    const char *slash = strchr(name, '/');
    if (code == WALRUS_OK && owner != settlement->shard && slash != NULL && strchr(slash + 1, '/') == NULL)
        code = find_owner(settlement, name, false, &owner);
    *owns = owner == settlement->shard;
    return code;
}

static enum walrus_code settle_deleted(const struct settlement *settlement, const struct walrus_deleted_topic *topic)
{
    char new_name[NAME_BYTES];
    bool was_live = topic->deleted_ns == RENAMING_NS;
    bool stays = name_is_transit(topic->name);
    enum walrus_code code = stays || was_live ? WALRUS_OK : owns_deleted(settlement, topic->name, &stays);
    if (code != WALRUS_OK || stays || (code = restore_aside(settlement, topic->name, topic->id, new_name)) != WALRUS_OK)
        return code;
    if (was_live) {
        report_topic(topic->name, new_name);
        return WALRUS_OK;
    }
    say(SAY_INFO, "the backup's deleted topic '%s' is now called '%s'", topic->name, new_name);
    code = unlink_at(settlement, new_name, topic->deleted_ns);
    for (char *slash; code == WALRUS_OK && (slash = strrchr(new_name, '/')) != NULL;) {
        *slash = '\0';
        (void)walrus_namespace_remove(settlement->log, new_name, NULL); /* unless it has other topics */
    }
    return code;
}

static int visit_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    struct walk *walk = context;
    walk->code = settle_deleted(walk->settlement, topic);
    return walk->code != WALRUS_OK;
}

/* ---- partitioned topics ---- */

static uint64_t partition_number(const char *name)
{
    return strtoull(strchr(name, '/') + 1, NULL, 10);
}

/* Gives the home the count of a copy on another shard, in place of whatever else had the name in the backup. */
static enum walrus_code rebuild_home(const struct settlement *settlement, const char *top,
                                     const struct walrus_node *copy)
{
    struct walrus_node own;
    enum walrus_code code = walrus_lookup(settlement->log, top, &own, settlement->error);
    if (code == WALRUS_OK && own.kind == WALRUS_NODE_NAMESPACE) {
        if (own.partitions >= copy->partitions)
            return WALRUS_OK;
        code = walrus_partitions_grow(settlement->log, top, copy->partitions, settlement->error);
        if (code != WALRUS_E_NOT_EMPTY)
            return code;
        code = WALRUS_OK;
    }
    if (code == WALRUS_OK)
        code = set_aside(settlement, top, &own, NULL);
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
        return code;
    return walrus_partitions_create(settlement->log, top, &copy->attributes, copy->partitions, settlement->error);
}

/* A partition on another shard needs its topic's namespace at home. */
static enum walrus_code keep_home(const struct settlement *settlement, const char *partition, uint64_t shard)
{
    char top[NAME_BYTES];
    struct walrus_node found;
    uint64_t home = 0;
    copy_top(partition, top);
    if (walrus_lookup(settlement->log, top, &found, NULL) == WALRUS_OK &&
        found.partitions > partition_number(partition))
        return WALRUS_OK;
    enum walrus_code code = find_owner(settlement, top, false, &home);
    if (code != WALRUS_OK || home != settlement->shard || is_missing(settlement, shard))
        return code;
    code = look_up_on(settlement, shard, partition, &found);
    if (code == WALRUS_OK && found.id != 0)
        code = look_up_on(settlement, shard, top, &found);
    return code == WALRUS_OK && found.partitions != 0 ? rebuild_home(settlement, top, &found) : code;
}

static int visit_assignment(const char *unit, const struct assignment *assignment, void *context)
{
    struct walk *walk = context;
    if (assignment->is_partition && assignment->shard != walk->settlement->shard)
        walk->code = keep_home(walk->settlement, unit, assignment->shard);
    return walk->code != WALRUS_OK;
}

struct home {
    bool is_here;
    uint64_t partitions;
};

static enum walrus_code settle_partition(const struct settlement *settlement, const char *name,
                                         const struct walrus_node *node, const void *context)
{
    const struct home *home = context;
    uint64_t owner = 0;
    enum walrus_code code = find_owner(settlement, name, home->is_here, &owner);
    bool stays = owner == settlement->shard && partition_number(name) < home->partitions;
    /* A partition's assignment can outlast its topic. The home may then have that partition. */
    if (code == WALRUS_OK && home->is_here && owner != settlement->shard && !is_missing(settlement, owner)) {
        struct walrus_node other;
        code = look_up_on(settlement, owner, name, &other);
        stays = other.id == 0;
    }
    return code != WALRUS_OK || stays ? code : set_aside(settlement, name, node, NULL);
}

static int note_child(const struct walrus_node *node, void *has_children)
{
    (void)node;
    *(bool *)has_children = true;
    return 1;
}

/* The namespace may be the home, or a copy of one on another shard. An empty copy claims nothing. */
static enum walrus_code settle_partitioned(const struct settlement *settlement, const char *top)
{
    struct walrus_node original = {.partitions = WALRUS_PARTITIONS_MAX};
    bool has_children = false;
    uint64_t owner = 0;
    enum walrus_code code = walrus_list(settlement->log, top, note_child, &has_children, settlement->error);
    if (code == WALRUS_OK)
        code = find_owner(settlement, top, has_children, &owner);
    bool is_here = owner == settlement->shard;
    if (code == WALRUS_OK && has_children && !is_here && !is_missing(settlement, owner))
        code = look_up_on(settlement, owner, top, &original);
    if (code == WALRUS_OK)
        code = for_each_child(settlement, top, settle_partition, &(struct home){is_here, original.partitions});
    if (code == WALRUS_OK && !is_here)
        code = walrus_namespace_remove(settlement->log, top, settlement->error);
    return code == WALRUS_E_NOT_EMPTY ? WALRUS_OK : code;
}

/* ---- all names ---- */

static enum walrus_code settle_top(const struct settlement *settlement, const char *top, const struct walrus_node *node,
                                   const void *unused)
{
    uint64_t owner = 0;
    if (name_is_transit(top))
        return WALRUS_OK;
    if (node->partitions != 0)
        return settle_partitioned(settlement, top);
    enum walrus_code code = find_owner(settlement, top, true, &owner);
    return code != WALRUS_OK || owner == settlement->shard ? code : set_aside(settlement, top, node, unused);
}

enum walrus_code restored_names_settle(struct cluster_node *node, uint64_t shard, struct walrus_log *log,
                                       uint64_t last_id, struct walrus_error *error)
{
    const struct settlement settlement = {node, shard, log, last_id, error};
    struct walk walk = {&settlement};
    struct walrus_undo_info before;
    struct walrus_undo_info after;
    enum walrus_code code = walrus_undo_info(log, &before, error);
    if (code == WALRUS_OK)
        code = walrus_deleted_list(log, visit_deleted, &walk, error);
    if (code == WALRUS_OK && walk.code == WALRUS_OK)
        code = directory_walk(node->directory->service, visit_assignment, &walk, READ_FRESH, error);
    if (code != WALRUS_OK || walk.code != WALRUS_OK)
        return code != WALRUS_OK ? code : walk.code;
    code = for_each_child(&settlement, "", settle_top, NULL);
    if (code == WALRUS_OK)
        code = walrus_undo_info(log, &after, error);
    if (code == WALRUS_OK && memcmp(&before.settings, &after.settings, sizeof before.settings) != 0)
        code = walrus_undo_configure(log, &before.settings, error);
    return code;
}
