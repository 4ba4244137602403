/* api_names.c - topics and namespaces by name. */
#include <walrus/walrus.h>
#include <walrus/walrus_undo.h>
#include <walrus/walrus_broker.h>
#include <walrus/walrus_names.h>
#include <walrus/walrus_replica.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/api_check.h"
#include "api/api_queue.h"
#include "api/api_room.h"
#include "base/error.h"
#include "base/stamp.h"
#include "store/consume/kafka_brokers.h"
#include "store/retain/head.h"
#include "store/log/log.h"
#include "store/topic/directory_settings.h"
#include "store/topic/eras.h"
#include "store/topic/linger.h"
#include "store/topic/retention_notes.h"
#include "store/topic/sync.h"
#include "store/topic/former_names.h"
#include "store/topic/topic_faults.h"

bool walrus_name_is_valid(const char *name)
{
    return name && name_check(name) == NAME_OK;
}

enum walrus_code walrus_lookup(struct walrus_log *log, const char *name, struct walrus_node *node,
                               struct walrus_error *error)
{
    if (!name || !node)
        return error_set(error, WALRUS_E_INVALID, 0, "the name, or the pointer for the result, is NULL");
    return names_lookup(log, name, node, error);
}

enum walrus_code walrus_list(struct walrus_log *log, const char *name_space,
                             int (*visit)(const struct walrus_node *node, void *context), void *context,
                             struct walrus_error *error)
{
    if (!name_space || !visit)
        return error_set(error, WALRUS_E_INVALID, 0, "the namespace or the visit function is NULL");
    return names_list(log, name_space, visit, context, error);
}

enum walrus_code walrus_list_topics(struct walrus_log *log, int (*visit)(const struct walrus_node *node, void *context),
                                    void *context, struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "the visit function is NULL");
    return names_list(log, NULL, visit, context, error);
}

static enum walrus_code create_namespace(struct walrus_log *log, const char *name,
                                         const struct walrus_attributes *attributes, uint32_t partitions,
                                         struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK && attributes)
        code = api_check_attributes(attributes, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;
    struct room_wanted wanted = {0};
    struct walrus_error own;
    do
        code = names_create_namespace(log, name, attributes, partitions, &own);
    while (api_retry(log, &wanted, &code, &own));
    return error_pass(error, code, &own);
}

enum walrus_code walrus_namespace_create(struct walrus_log *log, const char *name,
                                         const struct walrus_attributes *attributes, struct walrus_error *error)
{
    return create_namespace(log, name, attributes, 0, error);
}

static enum walrus_code check_partitions(uint32_t partitions, struct walrus_error *error)
{
    if (partitions == 0 || partitions > WALRUS_PARTITIONS_MAX)
        return error_set(error, WALRUS_E_INVALID, 0, "the number of partitions must be from 1 to %u, not %u",
                         WALRUS_PARTITIONS_MAX, partitions);
    return WALRUS_OK;
}

enum walrus_code walrus_partitions_create(struct walrus_log *log, const char *name,
                                          const struct walrus_attributes *attributes, uint32_t partitions,
                                          struct walrus_error *error)
{
    enum walrus_code code = check_partitions(partitions, error);
    return code == WALRUS_OK ? create_namespace(log, name, attributes, partitions, error) : code;
}

enum walrus_code walrus_partitions_grow(struct walrus_log *log, const char *name, uint32_t partitions,
                                        struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = check_partitions(partitions, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? names_grow_partitions(log, name, partitions, error) : code;
}

struct letter_search {
    struct walrus_log *log;
    const char *topic;
    char group[WALRUS_NAME_COMPONENT_MAX + 1]; /* "": none was found */
};

static int note_if_dead_letter(const struct walrus_group_info *group, void *context)
{
    struct letter_search *search = context;
    struct walrus_queue_settings queue;
    if (walrus_group_get_queue(search->log, group->name, &queue, NULL) != WALRUS_OK ||
        strcmp(queue.dead_letter, search->topic) != 0)
        return 0;
    (void)snprintf(search->group, sizeof(search->group), "%s", group->name);
    return 1;
}

/* Looks for a group that sends its dead letters to the topic. */
static enum walrus_code find_letter_group(struct letter_search *search, struct walrus_error *error)
{
    struct walrus_node node;
    if (walrus_lookup(search->log, search->topic, &node, NULL) != WALRUS_OK || node.kind != WALRUS_NODE_TOPIC)
        return WALRUS_OK;
    return walrus_group_list(search->log, note_if_dead_letter, search, error);
}

static bool is_partition(struct walrus_log *log, const char *name)
{
    const char *slash = strrchr(name, '/');
    char parent[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    if (slash == NULL)
        return false;
    (void)snprintf(parent, sizeof(parent), "%.*s", (int)(slash - name), name);
    return walrus_lookup(log, parent, &node, NULL) == WALRUS_OK && node.partitions != 0;
}

/* A namespace takes no dead letters, so all queues of the group would stop at their next failed job. */
static enum walrus_code check_no_dead_letters(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    struct letter_search search = {.log = log, .topic = name};
    enum walrus_code code = find_letter_group(&search, error);
    if (code != WALRUS_OK || search.group[0] == '\0')
        return code;
    return error_set(error, WALRUS_E_INVALID, 0,
                     "cannot add partitions to the dead-letter topic of group '%s'; first change that setting "
                     "to '%s/0'",
                     search.group, name);
}

enum walrus_code walrus_topic_split(struct walrus_log *log, const char *name, uint32_t partitions,
                                    struct walrus_error *error)
{
    return walrus_topic_split_with(log, name, partitions, 0, error);
}

enum walrus_code walrus_topic_split_with(struct walrus_log *log, const char *name, uint32_t partitions, unsigned flags,
                                         struct walrus_error *error)
{
    if ((flags & ~WALRUS_SPLIT_UNDATED) != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "unknown flags 0x%x", flags);
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = check_partitions(partitions, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    /* The split refuses a partition, whatever the groups' settings are. */
    if (code == WALRUS_OK && !is_partition(log, name))
        code = check_no_dead_letters(log, name, error);
    if (code == WALRUS_OK)
        code = api_check_no_queues_letters(log, name, error);
    bool is_dated = (flags & WALRUS_SPLIT_UNDATED) == 0;
    return code == WALRUS_OK ? names_split_topic(log, name, partitions, is_dated, error) : code;
}

enum walrus_code walrus_namespace_remove(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? names_remove_namespace(log, name, error) : code;
}

enum walrus_code walrus_set_attributes(struct walrus_log *log, const char *name,
                                       const struct walrus_attributes *attributes, unsigned which,
                                       struct walrus_error *error)
{
    if (!name || !attributes)
        return error_set(error, WALRUS_E_INVALID, 0, "the name or the attributes are NULL");
    enum walrus_code code = api_check_flags(which, WALRUS_SET_ALL_ATTRIBUTES, error);
    if (code == WALRUS_OK && (which & WALRUS_SET_MODE))
        code = api_check_attributes(attributes, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? names_set_attributes(log, name, attributes, which, error) : code;
}

#define ALL_SETTINGS ((unsigned)(WALRUS_SET_SYNC | WALRUS_SET_RETENTION | WALRUS_SET_FRAMING))

static enum walrus_code check_settings(const struct walrus_topic_settings *settings, unsigned which,
                                       struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    if ((which & WALRUS_SET_FRAMING) && settings->framing > WALRUS_FRAMING_NUL)
        code = error_set(error, WALRUS_E_INVALID, 0, "invalid framing (see enum walrus_framing)");
    if (code == WALRUS_OK && (which & WALRUS_SET_SYNC))
        code = api_check_sync(&settings->sync, true, error);
    if (code == WALRUS_OK && (which & WALRUS_SET_RETENTION) && settings->retention.mode == WALRUS_RETAIN_DEFAULT)
        code = error_set(error, WALRUS_E_INVALID, 0, "only a log can have the retention 'default'; use 'inherit'");
    if (code == WALRUS_OK && (which & WALRUS_SET_RETENTION))
        code = api_check_retention(&settings->retention, true, error);
    return code;
}

static const struct walrus_topic_extras no_extras;

static enum walrus_code check_extras(const struct walrus_topic_settings *settings,
                                     const struct walrus_topic_extras *extras, unsigned which,
                                     struct walrus_error *error)
{
    bool has_age_limit = settings && settings->retention.mode == WALRUS_RETAIN_AGE;
    if ((which & WALRUS_SET_RETENTION) && extras->retention_bytes != 0 && !has_age_limit)
        return error_set(error, WALRUS_E_INVALID, 0, "retention_bytes needs the retention WALRUS_RETAIN_AGE");
    if ((which & WALRUS_SET_ANNOTATION) && !memchr(extras->annotation, '\0', sizeof(extras->annotation)))
        return error_set(error, WALRUS_E_INVALID, 0, "an annotation has at most %d bytes", WALRUS_ANNOTATION_MAX);
    return WALRUS_OK;
}

enum walrus_code walrus_directory_configure(struct walrus_log *log, const char *name,
                                            const struct walrus_directory_settings *settings, unsigned which,
                                            struct walrus_error *error)
{
    const struct walrus_topic_settings policies = {.sync = settings->sync, .retention = settings->retention};
    const struct walrus_topic_extras extras = {.retention_bytes = settings->retention_bytes};
    enum walrus_code code = api_check_flags(which, WALRUS_SET_SYNC | WALRUS_SET_RETENTION, error);
    if (code == WALRUS_OK)
        code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = check_settings(&policies, which, error);
    if (code == WALRUS_OK)
        code = check_extras(&policies, &extras, which, error);
    if (code == WALRUS_OK && (which & WALRUS_SET_RETENTION))
        code = api_check_total(&settings->retention, settings->total_bytes, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? directory_configure(log, name, settings, which, error) : code;
}

enum walrus_code walrus_directory_find(struct walrus_log *log, const char *name,
                                       struct walrus_directory_settings *settings, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        *settings = directory_in_force(log, name);
    return code;
}

void walrus_topic_settings_init(struct walrus_topic_settings *settings)
{
    *settings = (struct walrus_topic_settings){.attributes = stamp_attributes(0644)};
}

enum walrus_code walrus_topic_open(struct walrus_log *log, const char *name, unsigned flags,
                                   const struct walrus_topic_settings *settings, struct walrus_topic **topic,
                                   struct walrus_error *error)
{
    const struct walrus_topic_extras *extras = settings ? settings->extras : NULL;
    const unsigned known = (unsigned)WALRUS_CREATE | WALRUS_EXCLUSIVE | WALRUS_CREATE_PARENTS |
                           (log_has_level(log, 9) ? WALRUS_CREATE_QUEUE : 0);
    enum walrus_code code = api_check_flags(flags, known, error);
    if (code == WALRUS_OK)
        code = api_check_name(name, error);
    if (code == WALRUS_OK && settings)
        code = check_settings(settings, ALL_SETTINGS, error);
    if (code == WALRUS_OK && settings)
        code = api_check_attributes(&settings->attributes, error);
    if (code == WALRUS_OK && extras)
        code = check_extras(settings, extras, WALRUS_SET_RETENTION | WALRUS_SET_ANNOTATION, error);
    if (code == WALRUS_OK && !topic)
        code = error_set(error, WALRUS_E_INVALID, 0, "the pointer for the topic is NULL");
    if (code == WALRUS_OK && (flags & WALRUS_CREATE_QUEUE))
        code = api_prepare_queue(log, name, extras ? extras->annotation : "", error);
    if (code != WALRUS_OK)
        return code;
    struct room_wanted wanted = {0};
    struct walrus_error own;
    do
        code = names_open_topic(log, name, flags, settings, extras ? extras : &no_extras, topic, &own);
    while (api_retry(log, &wanted, &code, &own));
    return error_pass(error, code, &own);
}

enum walrus_code walrus_topic_open_by_id(struct walrus_log *log, uint64_t id, struct walrus_topic **topic,
                                         struct walrus_error *error)
{
    if (!topic)
        return error_set(error, WALRUS_E_INVALID, 0, "the pointer for the topic is NULL");
    return names_open_topic_by_id(log, id, topic, error);
}

static enum walrus_code check_change(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                     unsigned which, struct walrus_error *error)
{
    const struct walrus_topic_extras *extras = settings ? settings->extras : NULL;
    const unsigned unfinished = WALRUS_SET_UNFINISHED_APPEND | WALRUS_SET_UNFINISHED_DROP;
    const unsigned known = ALL_SETTINGS | unfinished | (extras ? WALRUS_SET_ANNOTATION : 0) |
                           (log_has_level(topic->log, 8) ? WALRUS_FRAMING_IS_GUESSED : 0);
    if (!settings || (which & ~known) != 0)
        return error_set(error, WALRUS_E_INVALID, 0, "the settings are NULL, or 'which' has unknown bits");
    if ((which & unfinished) == unfinished)
        return error_set(error, WALRUS_E_INVALID, 0, "'which' asks both to append and to drop an unfinished line");
    enum walrus_code code = check_settings(settings, which, error);
    if (code == WALRUS_OK && extras)
        code = check_extras(settings, extras, which, error);
    return code == WALRUS_OK ? log_check_writable(topic->log, error) : code;
}

enum walrus_code walrus_topic_configure(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                        unsigned which, struct walrus_error *error)
{
    const enum walrus_code code = check_change(topic, settings, which, error);
    if (code != WALRUS_OK || which == 0)
        return code;
    return topic_configure(topic, settings, settings->extras ? settings->extras : &no_extras, which, nullptr, error);
}

enum walrus_code walrus_topic_configure_queue(struct walrus_topic *topic, const struct walrus_topic_settings *settings,
                                              unsigned which, const struct walrus_job_rules *rules, unsigned of_queue,
                                              struct walrus_error *error)
{
    const enum walrus_code code = check_change(topic, settings, which, error);
    if (code != WALRUS_OK)
        return code;
    return api_change_queue(topic, settings, settings->extras ? settings->extras : &no_extras, which,
                            &(struct queue_change){rules, of_queue}, error);
}

enum walrus_code walrus_topic_get_extras(struct walrus_topic *topic, struct walrus_topic_extras *extras,
                                         struct walrus_error *error)
{
    if (!extras)
        return error_set(error, WALRUS_E_INVALID, 0, "the pointer for the extras is NULL");
    topic_get_extras(topic, extras);
    return WALRUS_OK;
}

void walrus_topic_close(struct walrus_topic *topic)
{
    if (topic)
        topic_release(topic);
}

enum walrus_code walrus_topic_delete(struct walrus_log *log, const char *name, struct walrus_error *error)
{
    enum walrus_code code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? names_delete_topic(log, name, error) : code;
}

static bool is_in_transit(const char *name)
{
    size_t size = strlen(WALRUS_TRANSIT_NAMESPACE);
    return strcspn(name, "/") == size && strncmp(name, WALRUS_TRANSIT_NAMESPACE, size) == 0;
}

/* Dead letters find their topics by name. After a rename they would go to a new topic, or never arrive. */
static enum walrus_code check_letters_stay(struct walrus_log *log, const char *name, const char *new_name,
                                           struct walrus_error *error)
{
    if (is_in_transit(name) || is_in_transit(new_name))
        return error_set(error, WALRUS_E_INVALID, EPERM,
                         "'" WALRUS_TRANSIT_NAMESPACE "' is reserved for dead letters on their way to another shard");
    struct letter_search search = {.log = log, .topic = name};
    enum walrus_code code = find_letter_group(&search, error);
    if (code != WALRUS_OK || search.group[0] == '\0')
        return code;
    return error_set(error, WALRUS_E_INVALID, EPERM,
                     "it is the dead-letter topic of group '%s'; first change that setting to the new name",
                     search.group);
}

struct member_check {
    struct walrus_topic *topic;
    bool rotates;
    struct walrus_error *error;
    enum walrus_code code;
};

/* A Kafka client knows only offsets under a name, so it cannot finish a rotated topic. */
static int refuse_if_behind(const struct walrus_group_info *group, struct member_check *check)
{
    struct walrus_cursor_info cursor;
    if (!brokers_group_is_kafkas(check->topic->log, group) ||
        walrus_cursor_find(check->topic, group->name, &cursor, nullptr, nullptr) != WALRUS_OK || cursor.lag_entries == 0)
        return 0;
    check->code = error_set(check->error, WALRUS_E_BUSY, 0,
                            "the Kafka group '%s' would miss %" PRIu64 " of its entries; let it finish, or skip them "
                            "with 'walrus cursor set -g GROUP TOPIC end'",
                            group->name, cursor.lag_entries);
    return 1;
}

static int refuse_if_reserved(const struct walrus_group_info *group, void *context)
{
    struct member_check *check = context;
    if (check->rotates && refuse_if_behind(group, check))
        return 1;
    if (brokers_check_group_free(check->topic->log, group->name, NULL) == WALRUS_OK ||
        walrus_cursor_find(check->topic, group->name, NULL, NULL, NULL) == WALRUS_E_NOT_FOUND)
        return 0;
    check->code = error_set(check->error, WALRUS_E_BUSY, 0,
                            "the Kafka group '%s' is consuming '%s'; stop its consumers first", group->name,
                            walrus_topic_name(check->topic));
    return 1;
}

/* Kafka consumers commit by name, so their offsets would land on the next topic with the old name. */
static enum walrus_code check_no_members(struct walrus_log *log, const char *name, bool rotates,
                                         struct walrus_error *error)
{
    struct member_check check = {.rotates = rotates, .error = error};
    if (walrus_topic_open(log, name, 0, NULL, &check.topic, NULL) != WALRUS_OK)
        return WALRUS_OK;
    enum walrus_code code = walrus_group_list(log, refuse_if_reserved, &check, error);
    walrus_topic_close(check.topic);
    return code == WALRUS_OK ? check.code : code;
}

static enum walrus_code rename_with_room(struct walrus_log *log, const char *name, const char *new_name,
                                         enum rename_mode mode, bool *kept, struct walrus_error *error)
{
    struct room_wanted wanted = {0};
    struct walrus_error own;
    enum walrus_code code;
    do
        code = names_rename_topic(log, name, new_name, mode, kept, &own);
    while (api_retry(log, &wanted, &code, &own));
    /* As in walrus_partition_unlink(), a full disk makes the deletion final. */
    if (code == WALRUS_E_NO_SPACE && *kept && !log->is_replica)
        code = names_rename_topic(log, name, new_name, RENAME_DELETES, kept, &own);
    return error_pass(error, code, &own);
}

enum walrus_code walrus_topic_rename(struct walrus_log *log, const char *name, const char *new_name, unsigned flags,
                                     bool *restorable, struct walrus_error *error)
{
    const enum rename_mode mode = flags & WALRUS_REPLACE ? RENAME_UNLINKS : RENAME_REFUSES;
    bool kept = false;
    enum walrus_code code = api_check_flags(flags, WALRUS_REPLACE, error);
    if (code == WALRUS_OK)
        code = api_check_name(name, error);
    if (code == WALRUS_OK)
        code = api_check_name(new_name, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code != WALRUS_OK)
        return code;
    code = check_letters_stay(log, name, new_name, error);
    if (code == WALRUS_OK)
        code = api_check_queue_may_move(log, name, new_name, error);
    if (code == WALRUS_OK)
        code = check_no_members(log, name, former_names_would_rotate(log, name, new_name), error);
    if (code == WALRUS_OK && mode != RENAME_REFUSES)
        code = check_no_members(log, new_name, false, error);
    if (code == WALRUS_OK && mode != RENAME_REFUSES && strcmp(name, new_name) != 0)
        code = api_check_no_workers(log, new_name, error);
    if (code == WALRUS_OK)
        code = rename_with_room(log, name, new_name, mode, &kept, error);
    if (code == WALRUS_OK && restorable)
        *restorable = kept;
    return error_prefix(error, code, "rename '%s' to '%s'", name, new_name);
}

enum walrus_code walrus_topic_info(struct walrus_topic *topic, struct walrus_topic_info *info,
                                   struct walrus_error *error)
{
    (void)error;
    *info = (struct walrus_topic_info){
        .id = topic->id,
        .deleted = atomic_load(&topic->deleted),
        .refuses_appends = atomic_load(&topic->refuses) || atomic_load(&topic->log->syncs.broken),
        .created_ns = topic->created_ns,
    };
    info->settings.sync = topic_sync_policy(topic);
    info->sync_inherited = topic_own_sync(topic).mode == WALRUS_SYNC_INHERIT;
    pthread_mutex_lock(&topic->log->names.lock);
    info->settings.framing = topic->framing;
    info->drops_unfinished = topic->drops_unfinished;
    info->unique_ms = atomic_load(&topic->unique.time_ms);
    info->is_unique = info->unique_ms != 0;
    info->is_queue = topic_is_queue(topic);
    info->unique.ids = atomic_load(&topic->unique.id_count);
    info->unique.repeats = atomic_load(&topic->unique.repeat_count);
    info->retention_bytes = retention_second_limit_locked(topic);
    info->has_size_limit = info->retention_bytes != 0;
    info->has_total = retention_has_total_locked(topic);
    info->has_annotation = topic->annotation != NULL;
    info->settings.attributes = topic->attributes;
    info->settings.retention = retention_in_force_locked(topic);
    info->retention_inherited = topic->retention.mode == WALRUS_RETAIN_INHERIT;
    info->retention_directory = info->retention_inherited ? topic->inherited.retention_directory : 0;
    info->sync_directory = info->sync_inherited ? topic->inherited.sync_directory : 0;
    pthread_mutex_unlock(&topic->log->names.lock);
    pthread_mutex_lock(&topic->lock);
    info->first_sequence = topic->first.sequence;
    info->first_offset = topic->first.offset;
    info->next_sequence = topic->visible.sequence;
    info->next_offset = topic->visible.offset;
    info->durable_sequence = topic_durable_sequence_locked(topic);
    info->appended_ns = eras_to_clock_locked(topic, topic->visible.time_ns);
    info->block_count = topic->blocks.count;
    info->block_bytes = topic->blocks.bytes;
    info->space =
        (struct walrus_space){.disk_bytes = topic->blocks.bytes,
                              .packed_bytes = topic->packing.packed_bytes,
                              .plain_bytes = topic->packing.plain_bytes,
                              .waiting_bytes = packer_is_on(&topic->log->packer) ? topic->packing.waiting_bytes : 0};
    topic_faults_fill_locked(topic, info);
    info->gone_entries = gaps_entries_between(&topic->gaps, info->first_sequence, info->next_sequence);
    info->gone_bytes = gaps_bytes_between(&topic->gaps, info->first_offset, info->next_offset);
    pthread_mutex_unlock(&topic->lock);
    info->has_logged_times = atomic_load(&topic->has_logged_times); /* last, so that it holds for all those entries */
    if (info->durable_sequence > info->next_sequence)
        info->durable_sequence = info->next_sequence;
    return WALRUS_OK;
}

const char *walrus_topic_name(const struct walrus_topic *topic)
{
    return topic->name;
}

static enum walrus_code trim(struct walrus_topic *topic, uint64_t sequence, bool is_trim, struct walrus_error *error)
{
    struct walrus_error own;
    enum walrus_code code = log_check_writable(topic->log, error);
    return code == WALRUS_OK ? topic_note_fault(topic, topic_trim(topic, sequence, is_trim, &own), &own, error) : code;
}

enum walrus_code walrus_topic_trim(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    return trim(topic, sequence, true, error);
}

enum walrus_code walrus_topic_expire(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    return trim(topic, sequence, false, error);
}

void walrus_topic_linger(struct walrus_topic *topic, enum walrus_linger from, enum walrus_linger to)
{
    linger_change_holder(topic, from, to);
}

enum walrus_code walrus_topic_sync(struct walrus_topic *topic, struct walrus_error *error)
{
    struct walrus_error own;
    return topic_note_fault(topic, topic_sync_all(topic, &own), &own, error);
}
