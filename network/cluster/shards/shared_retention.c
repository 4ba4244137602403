#include "network/cluster/shards/shared_retention.h"

#include <search.h>
#include <stdlib.h>

#include <utlist.h>
#include <walrus/walrus_shard.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "network/cluster/monitor/upkeep.h"
#include "service/partitions/partitions.h"
#include "service/core/points.h"
#include "service/core/rows.h"
#include "network/remote/router/router.h"

/* No argument. The reply has the names of the groups that are no longer new, as texts. */
#define USED_GROUPS_REQUEST "shard.used-groups"

static bool may_work(const struct shared_retention *retention)
{
    return !retention->must_end && !retention->node->stopping && replica_leads(retention->replica);
}

/* ---- groups that were used on another shard ---- */

struct group_list {
    struct walrus_log *log;
    bool wants_used;
    struct buffer bytes; /* the name of each group, and for an unused one its id */
};

static int put_group(const struct walrus_group_info *group, void *context)
{
    struct group_list *list = context;
    if (walrus_group_is_unused(list->log, group->id) == list->wants_used)
        return 0;
    row_put_text(&list->bytes, group->name);
    if (!list->wants_used)
        wire_put_number(&list->bytes, group->id);
    return 0;
}

/* A list that lacks groups only delays retention. */
static struct buffer list_groups(struct service *service, bool wants_used)
{
    points_use_log(service->points);
    struct group_list list = {.log = service->log, .wants_used = wants_used};
    if (list.log != NULL)
        (void)walrus_group_list(list.log, put_group, &list, NULL);
    points_leave_log(service->points);
    if (list.bytes.failed)
        buffer_free(&list.bytes);
    return list.bytes;
}

/* A stale copy could still have a deleted group, whose name now belongs to a new one. */
static enum walrus_code on_used_groups(const struct walrus_slice *argument, struct service_reply *reply, void *replica,
                                       struct walrus_error *error)
{
    struct service *service = ((struct replica *)replica)->service;
    struct walrus_node root;
    (void)argument;
    enum walrus_code code = service_lookup_current(service, "", &root, error);
    if (code != WALRUS_OK)
        return code;
    struct buffer names = list_groups(service, true);
    reply->data = (void *)names.bytes;
    reply->length = names.length;
    return WALRUS_OK;
}

enum walrus_code shared_retention_offer(struct replica *replica, struct walrus_error *error)
{
    const struct service_offer offer = {USED_GROUPS_REQUEST, .handle = on_used_groups, .context = replica};
    if (service_find_offer(replica->service, offer.name) != NULL)
        return WALRUS_OK;
    return service_offer(replica->service, &offer, error);
}

static bool has_name(const struct service_reply *names, const char *name)
{
    struct wire_reader from = {.at = (const void *)names->data, .left = names->length};
    while (from.left > 0 && !from.failed) {
        if (strcmp(row_get_text(&from), name) == 0)
            return !from.failed;
    }
    return false;
}

/* Returns true if some group is still unused. It goes by id, so a group that was created again stays new. */
static bool note_used(struct service *service, const struct buffer *unused, const struct service_reply *used)
{
    bool is_any_left = false;
    points_use_log(service->points);
    for (struct wire_reader from = {unused->bytes, unused->length}; service->log != NULL && from.left > 0;) {
        const char *name = row_get_text(&from);
        uint64_t id = wire_number(&from);
        if (has_name(used, name))
            walrus_replica_note_group_used(service->log, id);
        is_any_left |= walrus_group_is_unused(service->log, id);
    }
    points_leave_log(service->points);
    return is_any_left;
}

struct block_search {
    struct walrus_log *log;
    bool is_found;
};

static int find_blocks_to_free(const struct walrus_node *node, void *context)
{
    struct block_search *search = context;
    struct walrus_topic_info info;
    search->is_found = upkeep_keeps_until_consumed(search->log, node->name, &info) && info.block_count > 1;
    return search->is_found;
}

/* A shard that could free nothing does not ask, so a small cluster stays idle. */
static bool could_free(struct service *service)
{
    points_use_log(service->points);
    struct block_search search = {.log = service->log};
    if (search.log != NULL)
        (void)walrus_list_topics(search.log, find_blocks_to_free, &search, NULL);
    points_leave_log(service->points);
    return search.is_found;
}

static void learn_used_groups(struct shared_retention *retention)
{
    struct service *router = retention->node->router;
    struct service *own = retention->replica->service;
    struct buffer unused = list_groups(own, false);
    bool asks = unused.length > 0 && could_free(own);
    for (uint64_t id = FIRST_SHARD; asks && id <= SHARDS_MAX && may_work(retention); id++) {
        struct layout_shard place;
        struct service *other = NULL;
        struct service_reply used = {0};
        struct walrus_error error;
        if (id == retention->replica->id || !node_place(retention->node, id, &place) || place.group_id == 0 ||
            router_enter(router, id, &other, &error) != WALRUS_OK)
            continue;
        enum walrus_code code = service_request(other, USED_GROUPS_REQUEST, NULL, &used, &error);
        router_leave(router, id, other);
        if (code == WALRUS_OK) {
            asks = note_used(own, &unused, &used);
            free(used.data);
        }
    }
    buffer_free(&unused);
}

/* ---- partitions ---- */

/* A partitioned topic of which this shard could trim some partitions. */
struct due_topic {
    struct due_topic *next;
    uint64_t trims[PARTITIONS_MAX]; /* the sequence for each partition; 0: none */
    bool is_checked;                /* check_topic() has dropped the trims that must wait */
    char name[];
};

/* Finds the topic of a partition. With `adds` it adds a missing one, if there is memory. */
static struct due_topic *find_due(struct due_topic **topics, const char *partition, bool adds, uint32_t *index)
{
    size_t length = 0;
    if (!partitions_parse_name(partition, &length, index))
        return NULL;
    struct due_topic *topic = *topics;
    while (topic != NULL && (strlen(topic->name) != length || memcmp(topic->name, partition, length) != 0))
        topic = topic->next;
    if (topic == NULL && adds && (topic = calloc(1, sizeof *topic + length + 1)) != NULL) {
        memcpy(topic->name, partition, length);
        LL_PREPEND(*topics, topic);
    }
    return topic;
}

static uint64_t note_due(const char *partition, uint64_t sequence, void *topics)
{
    uint32_t index = 0;
    struct due_topic *topic = find_due(topics, partition, true, &index);
    if (topic != NULL)
        topic->trims[index] = sequence;
    return 0;
}

/* The check covers only what was consumed before it began. */
static uint64_t allow_checked(const char *partition, uint64_t sequence, void *topics)
{
    uint32_t index = 0;
    const struct due_topic *topic = find_due(topics, partition, false, &index);
    if (topic == NULL)
        return 0;
    /* An unchecked trim could free entries of a group that so far has cursors only on other shards. */
    INVARIANT(topic->is_checked);
    return topic->trims[index] < sequence ? topic->trims[index] : sequence;
}

/* The groups that have a cursor in some partition of a topic. */
struct users {
    void *names; /* a tree of copies */
    size_t count;
    size_t counts[PARTITIONS_MAX]; /* of the cursors in each partition */
    uint32_t index;                /* of the partition that is being read */
    bool lacks_memory;
    bool is_current[SHARDS_MAX + 1];
};

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

static int add_user(const struct walrus_cursor_info *cursor, void *context)
{
    struct users *users = context;
    users->counts[users->index]++;
    if (tfind(cursor->group, &users->names, compare_names) != NULL)
        return 0;
    char *name = strdup(cursor->group);
    if (name == NULL || tsearch(name, &users->names, compare_names) == NULL) {
        free(name);
        users->lacks_memory = true;
    }
    users->count++;
    return 0;
}

/* WALRUS_E_NOT_FOUND only if current reads of the directory and of the partition's shard confirm that. */
static enum walrus_code open_partition(const struct partitions *partitions, struct users *users,
                                       struct service_topic **topic, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    enum walrus_code code = partitions_open(partitions, users->index, 0, topic, error);
    if (code != WALRUS_E_NOT_FOUND)
        return code;

    if (!users->is_current[DIRECTORY_SHARD]) {
        code = service_lookup_current(partitions->service, "", &node, error);
        if (code != WALRUS_OK)
            return code;
        users->is_current[DIRECTORY_SHARD] = true;
    }

    code = service_lookup_current(partitions->service, partitions_name(partitions, users->index, name), &node, error);
    return code == WALRUS_OK ? partitions_open(partitions, users->index, 0, topic, error) : code;
}

/* A node without a majority would answer from a copy that may lack a cursor, so each shard gets a current read. */
static enum walrus_code read_users(const struct partitions *partitions, struct users *users, struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    enum walrus_code code = open_partition(partitions, users, &topic, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    if (!users->is_current[service_topic_shard(topic)])
        code = service_topic_info_current(topic, &info, error);
    users->is_current[service_topic_shard(topic)] = true;
    if (code == WALRUS_OK)
        code = service_cursor_list(topic, add_user, users, error);
    service_topic_close(topic);
    return users->lacks_memory ? service_fail_memory(error, "list the groups of a topic") : code;
}

/*
 * Drops the trim of each partition in which some group of the topic has no cursor yet. That group has not read the
 * partition's entries, although all cursors there have passed them. A partition that cannot be read may have such a
 * group, so all trims are dropped then.
 */
static void check_topic(struct shared_retention *retention, struct due_topic *topic)
{
    struct partitions partitions;
    struct users users = {0};
    struct walrus_node current;
    struct walrus_error error;
    enum walrus_code code = partitions_find(retention->node->router, topic->name, &partitions, &error);
    for (; code == WALRUS_OK && users.index < partitions.count && may_work(retention); users.index++)
        code = read_users(&partitions, &users, &error);
    /* A stale count would hide a group whose only cursor is in a new partition. */
    if (code == WALRUS_OK)
        code = service_lookup_current(retention->node->router, topic->name, &current, &error);
    bool is_complete = code == WALRUS_OK && partitions.is_directory && users.index == current.partitions;
    if (code != WALRUS_OK && may_work(retention))
        replica_complain(retention->replica, "cannot free the consumed entries of '%s' yet: %s", topic->name,
                         error.message);
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++) {
        if (!is_complete || users.counts[i] != users.count)
            topic->trims[i] = 0;
    }
    topic->is_checked = true;
    tdestroy(users.names, free);
}

/* The trims are computed again after the check. Any cursor that was opened meanwhile would cancel the first ones. */
static void trim_partitions(struct shared_retention *retention)
{
    struct due_topic *topics = NULL;
    upkeep_trim_partitions(retention->replica, note_due, &topics);
    for (struct due_topic *topic = topics; topic != NULL; topic = topic->next)
        check_topic(retention, topic);
    if (topics != NULL && may_work(retention))
        upkeep_trim_partitions(retention->replica, allow_checked, &topics);
    while (topics != NULL) {
        struct due_topic *next = topics->next;
        free(topics);
        topics = next;
    }
}

/* ---- the rounds ---- */

static void *run(void *argument)
{
    struct shared_retention *retention = argument;
    learn_used_groups(retention);
    trim_partitions(retention);
    retention->has_ended = true;
    return NULL;
}

void shared_retention_tend(struct cluster_node *node, struct replica *replica, struct shared_retention *retention)
{
    struct walrus_error error;
    if ((retention->has_thread && !retention->has_ended) ||
        !upkeep_is_retention_due(replica, retention->began_ms, monotonic_ms()))
        return;
    shared_retention_end(retention);
    *retention = (struct shared_retention){.node = node, .replica = replica, .began_ms = monotonic_ms()};
    if (replica_start_thread(&retention->thread, "walrus-retain", run, retention, &error) == WALRUS_OK)
        retention->has_thread = true;
    else
        replica_complain(replica, "cannot free consumed entries: %s", error.message);
}

void shared_retention_end(struct shared_retention *retention)
{
    if (!retention->has_thread)
        return;
    retention->must_end = true;
    pthread_join(retention->thread, NULL);
    retention->has_thread = false;
}
