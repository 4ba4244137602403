/*
 * apply.c - executes a mutation on the engine. No other code of the front ends or the service changes a log.
 *
 * A mutation passes the gate, finds its topic or cursor handle, and makes one engine call under its stamp. After a
 * success the listeners are told. A refusal changes nothing. Entries that went to a dead-letter topic or were missed
 * are reported also after a failure. A commit and an expiry also report the groups that they create or delete.
 * Replicas of different versions must agree, so the effect of a kind never changes.
 */
#include "service/core/local.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_lines.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_nonblock.h>

#include "service/base/clock.h"
#include "service/base/gate.h"
#include "service/core/apply_cursor.h"
#include "service/core/copy.h"
#include "service/core/holders.h"
#include "service/core/job_rules.h"
#include "service/core/lines.h"
#include "service/core/refusals.h"

#define STACK_BATCH_ENTRIES 128 /* a larger batch over several topics allocates its list */

static const struct walrus_attributes *attributes_of(const struct mutation *mutation)
{
    return mutation->has_settings ? &mutation->settings.attributes : NULL;
}

static const struct walrus_consistency *consistency_of(const struct mutation *mutation)
{
    return mutation->has_consistency ? &mutation->consistency : NULL;
}

/* Below a level, a replica must give the same result as the versions that lack that level. */
static bool is_below_level(const struct mutation *mutation, unsigned level)
{
    return mutation->cluster_level != 0 && mutation->cluster_level < level;
}

/* ---- topics ------------------------------------------------------------------------------------------------------ */

/* Gives the engine's handle, which release_topic() ends. */
static enum walrus_code find_topic(struct service *service, const struct mutation *mutation,
                                   const struct service_topic *topic, struct walrus_topic **engine)
{
    if (topic->engine != NULL) {
        assert(topic->service == service); /* the change would go to another log */
        *engine = topic->engine;
        return WALRUS_OK;
    }
    if (is_below_level(mutation, LEVEL_5))
        return local_find_topic_by_name(service->log, topic, engine, mutation->result.error);
    return local_find_topic(service->log, topic, engine, mutation->result.error);
}

static void release_topic(const struct service_topic *topic, struct walrus_topic *engine)
{
    if (topic->engine == NULL)
        walrus_topic_close(engine);
}

/* The owner of a group can pause it and choose where its dead letters go, so it must serve no other user's topic. */
static enum walrus_code check_group_serves(struct walrus_log *log, const struct mutation *mutation,
                                           struct walrus_topic *topic)
{
    struct walrus_group_settings group = {0};
    struct walrus_topic_info info;
    (void)walrus_group_find(log, mutation->name, NULL, &group, NULL);
    if (group.owner == 0 || group.owner == GROUP_OWNER_CLIENTS ||
        (walrus_topic_info(topic, &info, NULL) == WALRUS_OK && info.settings.attributes.uid == group.owner))
        return WALRUS_OK;
    /* To a replica, WALRUS_E_PERMISSION would mean that it cannot write its own files. */
    return service_fail(mutation->result.error, WALRUS_E_INVALID, EACCES,
                        "group '%.100s' belongs to user %u, who does not own the topic '%.160s'; use another group",
                        mutation->name, (unsigned)group.owner, walrus_topic_name(topic));
}

static enum walrus_code open_cursor(struct service *service, struct mutation *mutation, struct walrus_topic *topic)
{
    struct walrus_cursor *cursor = NULL;
    enum walrus_code code = check_group_serves(service->log, mutation, topic);
    if (code == WALRUS_OK)
        code = holders_open(service->holders, mutation, topic, &cursor, mutation->result.error);
    if (code == WALRUS_OK && mutation->cursor != NULL && service->backend->applies_inline)
        mutation->cursor->engine = cursor;
    return code;
}

static enum walrus_code append_once(const struct mutation *mutation, struct walrus_topic *topic)
{
    const struct service_producer *producer = &mutation->producer;
    struct walrus_numbered_batch batch = {.producer = {producer->id, producer->epoch, producer->first_number},
                                          .entries = mutation->slices,
                                          .metadata = mutation->metadata,
                                          .entry_count = mutation->count};
    if ((mutation->flags & WALRUS_KEEP_REPEATS) != 0 && is_below_level(mutation, LEVEL_5))
        return service_fail(mutation->result.error, WALRUS_E_INVALID, EINVAL, "unknown flags");
    enum walrus_code code = walrus_append_once(topic, &batch, mutation->flags, mutation->pending,
                                               mutation->result.receipts, mutation->result.error);
    if (mutation->result.number != NULL)
        *mutation->result.number = batch.is_repeat;
    return code;
}

static enum walrus_code append(const struct mutation *mutation, struct walrus_topic *topic)
{
    struct walrus_error *error = mutation->result.error;
    if (mutation->has_producer)
        return append_once(mutation, topic);
    if (mutation->count == 1 && mutation->slices != NULL && mutation->pending == NULL && !mutation->has_metadata &&
        (mutation->flags & WALRUS_LINES) == 0)
        return walrus_append(topic, mutation->slices->data, mutation->slices->length, mutation->flags,
                             mutation->result.receipts, error);
    return walrus_append_with_metadata(topic, mutation->slices, mutation->metadata, mutation->count, mutation->flags,
                                       mutation->pending, mutation->result.receipts, error);
}

static bool is_unique(struct walrus_topic *topic)
{
    uint32_t time_ms = 0;
    return walrus_topic_get_unique(topic, &time_ms, NULL) == WALRUS_OK && time_ms != 0;
}

/* The receipt of a batch with repeats does not say what was stored. */
__attribute__((noinline)) static enum walrus_code append_and_locate(const struct mutation *mutation,
                                                                    struct walrus_topic *topic)
{
    const struct dead_letters *notes = mutation->result.dead_letters;
    struct walrus_topic_info before = {0};
    struct walrus_topic_info after = {0};
    (void)walrus_topic_info(topic, &before, NULL);
    enum walrus_code code = append(mutation, topic);
    if (code == WALRUS_OK && mutation->result.receipts->sequence == WALRUS_REPEATED &&
        walrus_topic_info(topic, &after, NULL) == WALRUS_OK && after.next_sequence > before.next_sequence)
        notes->note(notes->context, after.id, before.next_sequence, after.next_sequence - before.next_sequence);
    return code;
}

/* Not inlined, so that an append needs no stack for the extras. */
__attribute__((noinline)) static enum walrus_code configure_topic(const struct mutation *mutation,
                                                                  struct walrus_topic *topic)
{
    struct walrus_topic_extras extras;
    struct walrus_topic_settings settings = mutation->settings;
    settings.extras = mutation_get_extras(mutation, &extras);
    if (mutation->kind == MUTATION_TOPIC_SET_QUEUE) {
        struct walrus_job_rules rules;
        const unsigned of_queue = job_rules_get_change(mutation, &rules);
        return walrus_topic_configure_queue(topic, &settings, mutation->flags, &rules, of_queue,
                                            mutation->result.error);
    }
    return walrus_topic_configure(topic, mutation->has_settings ? &settings : NULL, mutation->flags,
                                  mutation->result.error);
}

__attribute__((noinline)) static enum walrus_code note_reader(struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_nonblock_reader reader = {.pid = (uint32_t)mutation->id,
                                            .time_ns =
                                                mutation->stamp.time_ns != 0 ? mutation->stamp.time_ns : realtime_ns(),
                                            .first_sequence = mutation->sequence};
    (void)snprintf(reader.program, sizeof reader.program, "%s", mutation->has_detail ? mutation->detail : "");
    walrus_nonblock_note(log, mutation->topic->id, mutation->name, &reader);
    return WALRUS_OK;
}

static enum walrus_code change_topic(struct service *service, struct mutation *mutation, struct walrus_topic *topic)
{
    struct walrus_error *error = mutation->result.error;
    switch (mutation->kind) {
    case MUTATION_FENCE:
        return walrus_coordinator_fence(service->log, mutation->sequence, error);
    case MUTATION_APPEND:
        if (mutation->result.dead_letters != NULL && is_unique(topic) && mutation_entry_count(mutation) > 1)
            return append_and_locate(mutation, topic);
        return append(mutation, topic);
    case MUTATION_COPY:
        return copy_apply(service, mutation, topic);
    case MUTATION_TOPIC_SET_RULE:
        return topic_rule_set(topic, mutation->id, mutation->sequence, error);
    case MUTATION_TOPIC_CONFIGURE:
    case MUTATION_TOPIC_SET_QUEUE:
        return configure_topic(mutation, topic);
    case MUTATION_TOPIC_SYNC:
        return walrus_topic_sync(topic, error);
    case MUTATION_TOPIC_TRIM:
        return (mutation->is_expiry ? walrus_topic_expire : walrus_topic_trim)(topic, mutation->sequence, error);
    case MUTATION_CURSOR_OPEN:
        return open_cursor(service, mutation, topic);
    case MUTATION_CURSOR_DELETE:
        return walrus_cursor_delete(topic, mutation->name, error);
    case MUTATION_NOTE_READER:
        return note_reader(service->log, mutation);
    default:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s on a topic", mutation_name(mutation->kind));
    }
}

static enum walrus_code apply_to_topic(struct service *service, struct mutation *mutation)
{
    struct walrus_topic *topic = NULL;
    enum walrus_code code = find_topic(service, mutation, mutation->topic, &topic);
    if (code != WALRUS_OK)
        return code;
    code = change_topic(service, mutation, topic);
    release_topic(mutation->topic, topic);
    return code;
}

static bool starts_run(const struct service_batch_entry *batch, size_t i)
{
    return i == 0 || batch[i].topic != batch[i - 1].topic;
}

static enum walrus_code append_to_topics(struct service *service, const struct mutation *mutation)
{
    const struct service_batch_entry *batch = mutation->batch;
    struct walrus_error *error = mutation->result.error;
    struct walrus_batch_entry few[STACK_BATCH_ENTRIES];
    struct walrus_topic *topic = NULL;
    size_t count = mutation->count;
    size_t found = 0;
    if (batch == NULL || count == 0)
        return walrus_append_batch_topics(service->log, NULL, count, mutation->flags, NULL, error);
    struct walrus_batch_entry *entries =
        count <= STACK_BATCH_ENTRIES ? few : reallocarray(NULL, count, sizeof *entries);
    if (entries == NULL)
        return service_fail_memory(error, "append a batch");
    enum walrus_code code = WALRUS_OK;
    for (; found < count; found++) {
        if (starts_run(batch, found))
            code = find_topic(service, mutation, batch[found].topic, &topic);
        if (code != WALRUS_OK)
            break;
        entries[found] =
            (struct walrus_batch_entry){.topic = topic, .data = batch[found].data, .length = batch[found].length};
        if (mutation->metadata != NULL)
            entries[found].metadata = mutation->metadata[found];
    }
    const unsigned flags = mutation->flags | (mutation->metadata != NULL ? WALRUS_WITH_METADATA : 0);
    if (code == WALRUS_OK)
        code = walrus_append_batch_topics(service->log, entries, count, flags, mutation->result.receipts, error);
    for (size_t i = 0; i < found; i++) {
        if (starts_run(batch, i))
            release_topic(batch[i].topic, entries[i].topic);
    }
    if (entries != few)
        free(entries);
    return code;
}

static enum walrus_code find_commit(struct service *service, const struct mutation *mutation,
                                    const struct service_batch_entry *entry, struct walrus_commit *commit)
{
    struct walrus_error *error = mutation->result.error;
    const uint8_t *bytes = entry->data;
    if (entry->length < COMMIT_OFFSET_BYTES)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot commit offsets: an entry has no offset");
    commit->offset = (int64_t)wire_load64(bytes);
    commit->text = (struct walrus_slice){bytes + COMMIT_OFFSET_BYTES, entry->length - COMMIT_OFFSET_BYTES};
    enum walrus_code code = find_topic(service, mutation, entry->topic, &commit->topic);
    return code == WALRUS_OK ? check_group_serves(service->log, mutation, commit->topic) : code;
}

static enum walrus_code commit_offsets(struct service *service, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_commit *commits = calloc(mutation->count + 1, sizeof *commits);
    struct walrus_group_info group;
    unsigned flags = is_below_level(mutation, LEVEL_4) ? 0 : WALRUS_COMMIT_NEGATIVE_STAYS;
    bool keeps_more = false;
    if (commits == NULL)
        return service_fail_memory(error, "commit offsets");
    bool is_new = walrus_group_find(service->log, mutation->name, &group, NULL, NULL) != WALRUS_OK;
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < mutation->count; i++)
        code = find_commit(service, mutation, &mutation->batch[i], &commits[i]);
    if (code == WALRUS_OK)
        code = walrus_offsets_commit_with(service->log, mutation->name, mutation->sequence, commits, mutation->count,
                                          flags, &keeps_more, error);
    for (size_t i = 0; i < mutation->count && commits[i].topic != NULL; i++)
        release_topic(mutation->batch[i].topic, commits[i].topic);
    free(commits);
    if (mutation->result.number != NULL)
        *mutation->result.number = keeps_more;
    if (is_new && walrus_group_find(service->log, mutation->name, &group, NULL, NULL) == WALRUS_OK)
        service_tell_applied(service, &(struct mutation){.kind = MUTATION_GROUP_CREATE, .name = mutation->name});
    return code;
}

__attribute__((noinline)) static enum walrus_code create_topic(struct service *service, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_topic *topic;
    struct walrus_topic_extras extras;
    const unsigned flags = is_below_level(mutation, LEVEL_5) ? mutation->flags : mutation->flags & ~CREATE_FOR_TAGS;
    struct walrus_topic_settings settings = mutation->settings;
    if (!mutation->has_settings)
        walrus_topic_settings_init(&settings);
    settings.extras = mutation_get_extras(mutation, &extras);
    const bool is_plain = !mutation->has_settings && settings.extras == NULL;
    enum walrus_code code =
        walrus_topic_open(service->log, mutation->name, flags, is_plain ? NULL : &settings, &topic, error);
    if (code != WALRUS_OK)
        return code;
    if (mutation->result.topic != NULL)
        return local_wrap_topic(service, topic, mutation->result.topic, error);
    walrus_topic_close(topic);
    return WALRUS_OK;
}

static enum walrus_code create_partitioned(struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_stamp stamp = mutation->stamp;
    if (stamp.time_ns == 0)
        stamp = (struct walrus_stamp){.uid = geteuid(), .gid = getegid()};
    if (mutation->namespace_ns != 0)
        stamp.time_ns = mutation->namespace_ns;
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    enum walrus_code code = walrus_partitions_create(log, mutation->name, attributes_of(mutation), mutation->partitions,
                                                     mutation->result.error);
    (void)walrus_stamp_use(before);
    return code;
}

static enum walrus_code unlink_topic(struct walrus_log *log, const struct mutation *mutation)
{
    bool restorable = false;
    enum walrus_code code =
        walrus_partition_unlink(log, mutation->name, mutation->namespace_ns, &restorable, mutation->result.error);
    if (code == WALRUS_OK && mutation->result.number != NULL)
        *mutation->result.number = restorable;
    return code;
}

/* The engine would create missing namespaces, with an owner whom no check of permissions has seen. */
__attribute__((noinline)) static enum walrus_code rename_topic(struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    const char *slash = strrchr(mutation->other_name, '/');
    char parent[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    if (slash != NULL && walrus_name_is_valid(mutation->other_name)) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - mutation->other_name), mutation->other_name);
        if (walrus_lookup(log, parent, &node, NULL) == WALRUS_E_NOT_FOUND)
            return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "no namespace '%s'", parent);
    }
    if (mutation->kind == MUTATION_TOPIC_RENAME)
        return walrus_topic_rename(log, mutation->name, mutation->other_name, 0, NULL, error);
    bool restorable = false;
    enum walrus_code code =
        walrus_topic_rename(log, mutation->name, mutation->other_name, WALRUS_REPLACE, &restorable, error);
    if (code == WALRUS_OK && mutation->result.number != NULL)
        *mutation->result.number = restorable;
    return code;
}

/* ---- the log ----------------------------------------------------------------------------------------------------- */

static enum walrus_code configure_log(struct walrus_log *log, const struct mutation *mutation)
{
    const struct walrus_topic_settings *settings = &mutation->settings;
    return walrus_log_configure_with_total(log, (mutation->flags & WALRUS_SET_SYNC) != 0 ? &settings->sync : NULL,
                                           (mutation->flags & WALRUS_SET_RETENTION) != 0 ? &settings->retention : NULL,
                                           mutation_get_total(mutation), mutation->result.error);
}

static enum walrus_code configure_directory(struct walrus_log *log, const struct mutation *mutation)
{
    const struct walrus_directory_settings settings = {.sync = mutation->settings.sync,
                                                       .retention = mutation->settings.retention,
                                                       .retention_bytes = mutation->sequence,
                                                       .total_bytes = mutation_get_total(mutation)};
    return walrus_directory_configure(log, mutation->name, &settings, mutation->flags, mutation->result.error);
}

static enum walrus_code create_group(struct walrus_log *log, const struct mutation *mutation)
{
    const bool has_owner = mutation->has_settings && !is_below_level(mutation, LEVEL_7);
    return walrus_group_create_owned(log, mutation->name, consistency_of(mutation),
                                     has_owner ? mutation->settings.attributes.uid : 0, mutation->result.error);
}

static enum walrus_code set_consistency(struct walrus_log *log, const struct mutation *mutation)
{
    const struct walrus_consistency *own = consistency_of(mutation);
    struct walrus_group_settings settings = {.consistency_inherited = own == NULL};
    if (own != NULL)
        settings.consistency = *own;
    return walrus_group_configure(log, mutation->name, &settings, WALRUS_SET_CONSISTENCY, mutation->result.error);
}

/* With an id, the name must still stand for that node. */
static enum walrus_code change_node(struct walrus_log *log, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_node node;
    if (mutation->id != 0) {
        enum walrus_code code = walrus_lookup(log, mutation->name, &node, error);
        if (code != WALRUS_OK)
            return code;
        if (node.id != mutation->id)
            return service_fail(error, WALRUS_E_DELETED, ESTALE, "cannot %s: '%s' was deleted",
                                mutation_name(mutation->kind), mutation->name);
    }
    if (mutation->kind == MUTATION_NAMESPACE_REMOVE)
        return walrus_namespace_remove(log, mutation->name, error);
    return walrus_set_attributes(log, mutation->name, attributes_of(mutation), mutation->flags, error);
}

static void forget_deleted(struct service *service, uint64_t topic_id, const char *group)
{
    /* A replica that restarts cannot open these handles again, so no replica keeps them. */
    if (!service->backend->applies_inline)
        holders_close_deleted(service->holders, topic_id, group);
    else if (topic_id != 0) /* they keep its blocks on the disk */
        holders_note_obstacles(service->holders, topic_id, NULL);
}

__attribute__((noinline)) static enum walrus_code delete_topic(struct service *service, const struct mutation *mutation)
{
    struct walrus_node node = {0};
    enum walrus_code code;
    (void)walrus_lookup(service->log, mutation_deleted_name(mutation), &node, NULL);
    if (mutation->kind == MUTATION_TOPIC_REPLACE)
        code = rename_topic(service->log, mutation);
    else if (mutation->kind == MUTATION_TOPIC_UNLINK)
        code = unlink_topic(service->log, mutation);
    else
        code = walrus_topic_delete(service->log, mutation->name, mutation->result.error);
    if (code == WALRUS_OK && node.id != 0 && !holders_may_stay(service->log, node.id))
        forget_deleted(service, node.id, NULL);
    return code;
}

static enum walrus_code purge_topics(struct service *service, const struct mutation *mutation)
{
    enum walrus_code code =
        walrus_topic_purge(service->log, mutation->name, mutation->id, mutation->result.number, mutation->result.error);
    if (!service->backend->applies_inline)
        holders_close_purged(service->holders, service->log);
    return code;
}

struct expiry {
    struct service *service;
    uint64_t count;
};

static void tell_expired(const char *group, void *context)
{
    struct expiry *expiry = context;
    expiry->count++;
    forget_deleted(expiry->service, 0, group);
    service_tell_applied(expiry->service, &(struct mutation){.kind = MUTATION_GROUP_DELETE, .name = group});
}

static enum walrus_code expire_groups(struct service *service, const struct mutation *mutation)
{
    struct expiry expiry = {.service = service};
    enum walrus_code code =
        walrus_groups_expire(service->log, mutation->lease_ms, tell_expired, &expiry, mutation->result.error);
    if (mutation->result.number != NULL)
        *mutation->result.number = expiry.count;
    return code;
}

static enum walrus_code execute(struct service *service, struct mutation *mutation, uint64_t *affected)
{
    struct walrus_error *error = mutation->result.error;
    struct walrus_log *log = service->log;
    unsigned fields = operation_of(mutation->kind)->fields;
    if ((fields & FIELD_TOPIC) != 0)
        return apply_to_topic(service, mutation);
    if ((fields & FIELD_CURSOR) != 0 && mutation->kind != MUTATION_CURSOR_CLOSE)
        return apply_to_cursor(service, mutation, affected);
    switch (mutation->kind) {
    case MUTATION_GROUP_SET_QUEUE:
        return apply_group_queue(log, mutation);
    case MUTATION_GROUP_SET_BACKOFF:
        return group_rule_set(log, mutation->name, GROUP_BACKOFF, mutation->delay_ms, error);
    case MUTATION_GROUP_SET_ORDERED:
        return group_rule_set(log, mutation->name, GROUP_ORDERED, mutation->flags != 0, error);
    case MUTATION_GROUP_SET_RULE:
        return group_rule_set(log, mutation->name, mutation->id, mutation->sequence, error);
    case MUTATION_EXPIRE:
        return apply_expire(service, mutation);
    case MUTATION_APPEND_TOPICS:
        return append_to_topics(service, mutation);
    case MUTATION_OFFSETS_COMMIT:
        return commit_offsets(service, mutation);
    case MUTATION_GROUP_RESERVE:
        return walrus_group_reserve(log, mutation->name, mutation->sequence, mutation->lease_ms, error);
    case MUTATION_GROUPS_EXPIRE:
        return expire_groups(service, mutation);
    case MUTATION_BROKER_ANNOUNCE:
        return walrus_broker_announce(log, mutation->id, mutation->name, mutation->lease_ms, mutation->result.number,
                                      error);
    case MUTATION_MEMBERS_STORE:
        return walrus_members_store(log, mutation->sequence,
                                    mutation->count > 0 ? mutation->slices[0] : (struct walrus_slice){0}, error);
    case MUTATION_SYNC:
        return walrus_sync(log, error);
    case MUTATION_LOG_CONFIGURE:
        return configure_log(log, mutation);
    case MUTATION_DIRECTORY_CONFIGURE:
        return configure_directory(log, mutation);
    case MUTATION_NAMESPACE_CREATE:
        return mutation->partitions == 0 ? walrus_namespace_create(log, mutation->name, attributes_of(mutation), error)
                                         : create_partitioned(log, mutation);
    case MUTATION_PARTITIONS_GROW:
        return walrus_partitions_grow(log, mutation->name, mutation->partitions, error);
    case MUTATION_TOPIC_SPLIT:
        return walrus_topic_split_with(log, mutation->name, mutation->partitions,
                                       is_below_level(mutation, LEVEL_4) ? WALRUS_SPLIT_UNDATED : 0, error);
    case MUTATION_NAMESPACE_REMOVE:
    case MUTATION_SET_ATTRIBUTES:
        return change_node(log, mutation);
    case MUTATION_RETIRE:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "this log is not a shard");
    case MUTATION_TOPIC_CREATE:
        return create_topic(service, mutation);
    case MUTATION_TOPIC_DELETE:
    case MUTATION_TOPIC_UNLINK:
    case MUTATION_TOPIC_REPLACE:
        return delete_topic(service, mutation);
    case MUTATION_UNDO_CONFIGURE:
        return walrus_undo_configure(log, &mutation->undo, error);
    case MUTATION_COMPRESSION_SET:
        return walrus_compression_set(log, mutation->flags != 0, error);
    case MUTATION_TOPIC_RENAME:
        return rename_topic(log, mutation);
    case MUTATION_TOPIC_RESTORE:
        return walrus_topic_restore(log, mutation->name, mutation->id, mutation->other_name, error);
    case MUTATION_TOPIC_PURGE:
        return purge_topics(service, mutation);
    case MUTATION_GROUP_CREATE:
        return create_group(log, mutation);
    case MUTATION_GROUP_CONFIGURE:
        return set_consistency(log, mutation);
    case MUTATION_GROUP_DELETE:
        return walrus_group_delete(log, mutation->name, error);
    case MUTATION_CURSOR_CLOSE:
        return holders_close(service->holders, mutation->holder, error);
    case MUTATION_FORGET_DAMAGED:
        return walrus_cursors_forget_damaged(log, mutation->result.number, error);
    case MUTATION_END_SESSION:
        return holders_end_session(service->holders, mutation->holder.session, mutation->result.number, error);
    case MUTATION_RELOADED:
        return WALRUS_OK;
    default:
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot %s: no kind given", mutation_name(mutation->kind));
    }
}

static enum walrus_code execute_and_tidy(struct service *service, struct mutation *mutation, uint64_t *affected)
{
    enum walrus_code code = execute(service, mutation, affected);
    if (code == WALRUS_E_BUSY && mutation->kind == MUTATION_CURSOR_DELETE)
        holders_note_obstacles(service->holders, mutation->topic->id, mutation->name);
    if (code == WALRUS_E_BUSY &&
        (mutation->kind == MUTATION_GROUP_RESERVE || mutation->kind == MUTATION_OFFSETS_COMMIT))
        holders_note_obstacles(service->holders, 0, mutation->name);
    if (code != WALRUS_OK)
        return code;
    if (mutation->kind == MUTATION_GROUP_DELETE)
        forget_deleted(service, 0, mutation->name);
    return WALRUS_OK;
}

static enum walrus_code execute_stamped(struct service *service, struct mutation *mutation, uint64_t *affected)
{
    if (mutation->stamp.time_ns == 0)
        return execute_and_tidy(service, mutation, affected);
    const struct walrus_stamp *before = walrus_stamp_use(&mutation->stamp);
    enum walrus_code code = execute_and_tidy(service, mutation, affected);
    (void)walrus_stamp_use(before);
    return code;
}

static bool may_wait(const struct mutation *mutation)
{
    bool starts_ack = mutation->pending != NULL && mutation->cursor != NULL;
    return mutation_haste_flags(mutation) == 0 && !starts_ack;
}

static enum walrus_code execute_unless_paused(struct service *service, struct mutation *mutation, uint64_t *affected)
{
    if (!gate_enter(service->gate, false) && !gate_enter(service->gate, may_wait(mutation))) {
        if (mutation->result.entries != NULL)
            mutation->result.entries->count = 0;
        return service_fail(mutation->result.error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                            "cannot %s without waiting: changes are paused", mutation_name(mutation->kind));
    }
    enum walrus_code code = execute_stamped(service, mutation, affected);
    gate_leave(service->gate);
    return code;
}

/* Flattened: with the kernel's defenses against speculation, each frame that spans a system call costs about 30 ns. */
__attribute__((flatten)) enum walrus_code mutation_apply(struct service *service, struct mutation *mutation)
{
    uint64_t affected = 0;
    enum walrus_code code = execute_unless_paused(service, mutation, &affected);
    mutation->result.code = code;
    if (service->backend->applies_inline) /* on a replica, the submitter notes it */
        refusals_note(mutation, code, mutation->result.error);
    if (affected > 0)
        tell_affected(service, mutation, affected);
    /* The second step tells of a mutation that is still pending. */
    bool is_pending = code == WALRUS_OK && mutation->pending != NULL && mutation->pending->waits;
    if (code == WALRUS_OK && !is_pending && mutation->kind != MUTATION_TAKE_MISSED)
        service_tell_applied(service, mutation);
    return code;
}

enum walrus_code mutation_complete(struct service *service, const struct mutation *mutation, struct walrus_error *error)
{
    struct walrus_cursor *cursor = mutation->cursor->engine;
    const bool has_results = mutation->kind == MUTATION_FINISH;
    (void)gate_enter(service->gate, true);
    enum walrus_code code = has_results ? walrus_cursor_finish_complete(cursor, error)
                                        : walrus_cursor_acknowledge(cursor, mutation->sequence, mutation->count, error);
    gate_leave(service->gate);
    if (code == WALRUS_OK && has_results)
        tell_affected(service, mutation, 0);
    if (code == WALRUS_OK)
        service_tell_applied(service, mutation);
    return code;
}
