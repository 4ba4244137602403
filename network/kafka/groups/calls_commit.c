/* calls_commit.c - OffsetCommit and OffsetDelete. Both name partitions by topic, and get an error for each. */
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/core/broker.h"
#include "network/kafka/groups/calls.h"
#include "network/kafka/groups/offset_text.h"
#include "network/kafka/wire/topics.h"
#include "network/remote/router/router.h"

#define COUNT_EVERY_MS 60000

struct partition {
    struct walrus_slice topic;
    int32_t index;
    int64_t offset;
    struct walrus_slice text;
    enum kafka_error error;
    struct service_topic *opened;
};

struct partition_list {
    struct buffer memory;
    struct partition *items;
    size_t count;
};

static struct partition get_partition(struct kafka_request *request, struct walrus_slice topic)
{
    struct kafka_reader *in = &request->in;
    struct partition partition = {.topic = topic, .index = kafka_get_i32(in)};
    if (request->key == KAFKA_OFFSET_DELETE)
        return partition;
    partition.offset = kafka_get_i64(in);
    if (request->version >= 6)
        (void)kafka_get_i32(in); /* the leader's epoch */
    if (request->version == 1)
        (void)kafka_get_i64(in); /* the time of the commit */
    partition.text = not_null(kafka_get_string(in));
    kafka_get_tags(in);
    return partition;
}

/* Reads the rest of the request. Free list->memory whatever the result. */
static bool get_partitions(struct kafka_request *request, struct partition_list *list)
{
    struct kafka_reader *in = &request->in;
    for (int32_t topics = get_count(in); topics > 0; topics--) {
        struct walrus_slice topic = not_null(kafka_get_string(in));
        for (int32_t count = get_count(in); count > 0 && !in->wire.failed; count--) {
            struct partition partition = get_partition(request, topic);
            buffer_append(&list->memory, &partition, sizeof partition);
            if (++list->count > KAFKA_ARRAY_MAX || list->memory.failed)
                in->wire.failed = true;
        }
        kafka_get_tags(in);
    }
    list->items = (struct partition *)(void *)list->memory.bytes;
    return kafka_end_request(request);
}

static bool starts_topic(const struct partition_list *list, size_t i)
{
    return i == 0 || !slices_equal(list->items[i].topic, list->items[i - 1].topic);
}

/* `error` stands for every partition's, unless it is none. */
static void put_partitions(struct kafka_request *request, const struct partition_list *list, enum kafka_error error)
{
    struct kafka_writer *out = &request->out;
    int32_t topics = 0;
    for (size_t i = 0; i < list->count; i++)
        topics += starts_topic(list, i);
    kafka_put_array(out, topics);
    for (size_t i = 0, end = 0; i < list->count;) {
        for (end = i + 1; end < list->count && !starts_topic(list, end);)
            end++;
        kafka_put_string(out, list->items[i].topic);
        kafka_put_array(out, (int32_t)(end - i));
        for (; i < end; i++) {
            kafka_put_i32(out, list->items[i].index);
            put_error(request, error != KAFKA_E_NONE ? error : list->items[i].error);
            kafka_put_tags(out);
        }
        kafka_put_tags(out);
    }
}

static enum kafka_error for_commit(enum kafka_error error)
{
    return kafka_error_for(KAFKA_OFFSET_COMMIT, error);
}

/* Opens each partition that has no error yet and on which the login may do `operation`. */
static void open_partitions(const struct kafka_request *request, struct partition_list *list, unsigned operation)
{
    struct kafka_topic topic = {0};
    bool is_current = false;
    for (size_t i = 0; i < list->count; i++) {
        struct partition *partition = &list->items[i];
        if (starts_topic(list, i)) {
            (void)kafka_topic_find_with(request, partition->topic, &topic, READ_STALE);
            is_current = false;
        }
        /* Only a miss in this node's copy is worth a barrier, because a commit may name hundreds of topics. */
        if (!is_current && (topic.error != KAFKA_E_NONE || (uint32_t)partition->index >= topic.partition_count)) {
            (void)kafka_topic_find(request, partition->topic, &topic);
            is_current = true;
        }
        if (partition->error == KAFKA_E_NONE)
            partition->error = for_commit(kafka_partition_open(request, &topic, partition->index, &partition->opened));
        if (partition->error == KAFKA_E_NONE &&
            !kafka_may(request, operation, &(struct mutation){.topic = partition->opened}))
            partition->error = KAFKA_E_TOPIC_AUTHORIZATION_FAILED;
    }
}

static void free_partitions(struct partition_list *list)
{
    for (size_t i = 0; i < list->memory.length / sizeof *list->items; i++) {
        if (list->items[i].opened != NULL)
            service_topic_close(list->items[i].opened);
    }
    buffer_free(&list->memory);
}

/* ---- OffsetCommit ------------------------------------------------------------------------------------------------ */

/* Returns the room for all texts. */
static size_t check_texts(const struct kafka_request *request, struct partition_list *list)
{
    size_t bytes = 0;
    for (size_t i = 0; i < list->count; i++) {
        size_t length = offset_text_length(list->items[i].text);
        if (length > SERVICE_COMMIT_TEXT_MAX) {
            list->items[i].error = KAFKA_E_OFFSET_METADATA_TOO_LARGE;
            kafka_log_refusal(request, "the metadata of an offset may have at most %u bytes, or fewer with a NUL",
                              SERVICE_COMMIT_TEXT_MAX);
        } else {
            bytes += length + 1;
        }
    }
    return bytes;
}

static int count_group(const struct walrus_group_info *group, void *context)
{
    (void)group;
    ++*(size_t *)context;
    return 0;
}

/* Listing all groups is slow, so it is done only now and then, and before a refusal. */
static size_t count_other_groups(struct kafka_groups *groups)
{
    uint64_t now_ms = monotonic_ms();
    pthread_mutex_lock(&groups->mutex);
    if (groups->stored_count == 0 || groups->stored_count >= STORED_GROUPS_MAX ||
        now_ms - groups->counted_ms >= COUNT_EVERY_MS) {
        size_t listed = 0;
        pthread_mutex_unlock(&groups->mutex);
        (void)service_group_list_with(groups->site->service, count_group, &listed, READ_STALE, NULL);
        pthread_mutex_lock(&groups->mutex);
        groups->stored_count = listed;
        groups->counted_ms = now_ms;
    }
    size_t count = groups->stored_count++;
    pthread_mutex_unlock(&groups->mutex);
    return count;
}

/* A stale answer does no harm here, so the check waits for no other node. */
static enum kafka_error check_room(const struct visit *visit)
{
    struct walrus_group_info info;
    size_t count = 0;
    if (service_group_find_with(visit->groups->site->service, visit->entry->name, &info, READ_STALE, NULL) ==
        WALRUS_E_NOT_FOUND)
        count = count_other_groups(visit->groups);
    if (count < STORED_GROUPS_MAX)
        return KAFKA_E_NONE;
    kafka_log_refusal(visit->request, "cannot create the group '%s': the log has %zu groups; delete some",
                      visit->entry->name, count);
    return KAFKA_E_INVALID_COMMIT_OFFSET_SIZE;
}

static enum kafka_error error_of_commit(struct visit *visit, enum walrus_code code)
{
    if (code == SERVICE_E_FENCED)
        return visit_error(visit, code, NULL);
    /* The mount's consumers count as the members of the group, and the caller is not one of them. */
    return code == WALRUS_E_BUSY ? KAFKA_E_UNKNOWN_MEMBER_ID : for_commit(kafka_error_of(code));
}

static bool is_on_shard(const struct partition *partition, uint64_t shard)
{
    return partition->error == KAFKA_E_NONE && service_topic_shard(partition->opened) == shard;
}

/* `commits` and `texts` have room for the whole list. */
static void store_on_shard(struct visit *visit, struct partition_list *list, uint64_t shard,
                           struct service_commit *commits, char *texts)
{
    struct walrus_error failure;
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct partition *partition = &list->items[i];
        if (!is_on_shard(partition, shard))
            continue;
        commits[count++] = (struct service_commit){partition->opened, partition->offset,
                                                   .text = offset_text_write(&texts, partition->text)};
    }
    if (service_offsets_commit(visit->groups->site->service, visit->entry->name, visit->epoch, commits, count,
                               &failure) != WALRUS_OK)
        kafka_log_refusal(visit->request, "group '%s': %s", visit->entry->name, failure.message);
    for (size_t i = 0, next = 0; i < list->count; i++) {
        if (is_on_shard(&list->items[i], shard))
            list->items[i].error = error_of_commit(visit, commits[next++].code);
    }
}

/* A mutation cannot span shards, so each shard gets one. */
static enum kafka_error store(struct visit *visit, struct partition_list *list, size_t text_bytes)
{
    bool is_done[SHARDS_MAX + 1] = {0};
    struct service_commit *commits = malloc(list->count * sizeof *commits + text_bytes + 1);
    if (commits == NULL)
        return KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i].error != KAFKA_E_NONE)
            continue;
        uint64_t shard = service_topic_shard(list->items[i].opened);
        if (!is_done[shard])
            store_on_shard(visit, list, shard, commits, (char *)(commits + list->count));
        is_done[shard] = true;
    }
    free(commits);
    return KAFKA_E_NONE;
}

static enum kafka_error commit(struct visit *visit, const struct group_caller *caller, struct partition_list *list)
{
    size_t text_bytes = check_texts(visit->request, list);
    enum kafka_error error = check_room(visit);
    if (error != KAFKA_E_NONE)
        return error;
    pthread_rwlock_rdlock(&visit->entry->turn);
    error = visit_lock(visit);
    if (error == KAFKA_E_NONE)
        error = group_check_commit(&visit->entry->group, caller, monotonic_ms());
    visit_unlock(visit);
    if (error == KAFKA_E_NONE) {
        open_partitions(visit->request, list, MUTATION_CURSOR_SET);
        /* A client that has given up on this connection may have committed a later offset on another. */
        bool has_gone = kafka_wait(visit->request->waiter, 0) == KAFKA_CANCELLED;
        error = has_gone ? KAFKA_E_COORDINATOR_NOT_AVAILABLE : store(visit, list, text_bytes);
    }
    pthread_rwlock_unlock(&visit->entry->turn);
    return error;
}

void handle_offset_commit(struct kafka_groups *groups, struct kafka_request *request)
{
    struct visit visit;
    struct partition_list list = {0};
    struct walrus_slice name = kafka_get_string(&request->in);
    struct group_caller caller =
        request->version >= 1 ? get_caller(request, 7) : (struct group_caller){.generation = -1};
    if (request->version >= 2 && request->version <= 4)
        (void)kafka_get_i64(&request->in); /* how long to keep the offsets */
    if (get_partitions(request, &list)) {
        enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_WRITE);
        if (error == KAFKA_E_NONE) {
            error = commit(&visit, &caller, &list);
            visit_end(&visit);
        }
        put_throttle_time(request, 3);
        put_partitions(request, &list, error);
        kafka_put_tags(&request->out);
    }
    free_partitions(&list);
}

/* ---- OffsetDelete ------------------------------------------------------------------------------------------------ */

/* As in Kafka, only consumers can show that they do not read a topic. */
static enum kafka_error check_members(struct visit *visit, bool *has_members)
{
    const struct group *group = &visit->entry->group;
    enum kafka_error error = visit_lock(visit);
    *has_members = group->members != NULL;
    for (const struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (error == KAFKA_E_NONE && !profile_has_subscription(member->profile))
            error = KAFKA_E_NON_EMPTY_GROUP;
    }
    visit_unlock(visit);
    return error;
}

static enum kafka_error check_unsubscribed(struct visit *visit, struct walrus_slice topic)
{
    enum kafka_error error = visit_lock(visit);
    for (const struct group_member *member = visit->entry->group.members; member != NULL; member = member->hh.next) {
        if (error == KAFKA_E_NONE && profile_subscribes_to(member->profile, topic))
            error = KAFKA_E_GROUP_SUBSCRIBED_TO_TOPIC;
    }
    visit_unlock(visit);
    return error;
}

/* A join needs the turn, so no member subscribes between the checks and the deletion. */
static enum kafka_error delete_in_turn(struct visit *visit, struct partition_list *list)
{
    struct walrus_error failure;
    struct walrus_group_info info;
    bool has_members = false;
    enum kafka_error error = check_members(visit, &has_members);
    if (error != KAFKA_E_NONE)
        return error;
    enum walrus_code code = service_group_find(visit->groups->site->service, visit->entry->name, &info, &failure);
    if (code == WALRUS_E_NOT_FOUND && !has_members)
        return KAFKA_E_GROUP_ID_NOT_FOUND;
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
        return visit_error(visit, code, &failure);
    open_partitions(visit->request, list, MUTATION_CURSOR_DELETE);
    for (size_t i = 0; i < list->count; i++) {
        struct partition *partition = &list->items[i];
        if (partition->error == KAFKA_E_NONE)
            partition->error = check_unsubscribed(visit, partition->topic);
        if (partition->error != KAFKA_E_NONE)
            continue;
        code = service_cursor_delete(partition->opened, visit->entry->name, NULL);
        if (code != WALRUS_E_NOT_FOUND)
            partition->error =
                code == WALRUS_E_BUSY ? KAFKA_E_GROUP_SUBSCRIBED_TO_TOPIC : for_commit(kafka_error_of(code));
    }
    return KAFKA_E_NONE;
}

void handle_offset_delete(struct kafka_groups *groups, struct kafka_request *request)
{
    struct visit visit;
    struct partition_list list = {0};
    struct walrus_slice name = kafka_get_string(&request->in);
    if (get_partitions(request, &list)) {
        enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_ADMIN);
        if (error == KAFKA_E_NONE) {
            pthread_rwlock_wrlock(&visit.entry->turn);
            error = delete_in_turn(&visit, &list);
            pthread_rwlock_unlock(&visit.entry->turn);
            visit_end(&visit);
        }
        put_error(request, error);
        put_throttle_time(request, 0);
        put_partitions(request, &list, error);
    }
    free_partitions(&list);
}
