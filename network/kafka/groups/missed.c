/*
 * missed.c - the topics that a group's leader may have left out of its assignment, because their shard was unavailable.
 *
 * librdkafka 2.14 assigns no partition of such a topic, and does not join again when the topic is back. So the
 * coordinator starts that rebalance.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "network/kafka/groups/coordinator.h"
#include "network/kafka/groups/groups.h"
#include "network/kafka/wire/topics.h"

#define CHECK_EVERY_MS 1000

struct missed_topic {
    UT_hash_handle hh;
    char name[];
};

struct lookup {
    struct wait_scope waits; /* first, so that gives_up() finds the rest */
    struct kafka_groups *groups;
};

static bool subscribes(const struct group *group, const char *name)
{
    for (const struct group_member *member = group->members; member != NULL; member = member->hh.next) {
        if (profile_subscribes_to(member->profile, slice_of_text(name)))
            return true;
    }
    return false;
}

static bool is_awaited_locked(const struct kafka_groups *groups, const char *name)
{
    for (const struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        if (entry->group.may_lack_topics && subscribes(&entry->group, name))
            return true;
    }
    return false;
}

static void rebalance_locked(struct kafka_groups *groups, const char *name)
{
    for (struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        if (entry->group.may_lack_topics && subscribes(&entry->group, name))
            group_rebalance(&entry->group, monotonic_ms());
    }
    pthread_cond_signal(&groups->timer.wake);
}

/* Without memory, the groups try again at once. */
static void remember_locked(struct kafka_groups *groups, const char *name)
{
    struct missed_topic *topic = NULL;
    HASH_FIND_STR(groups->missed, name, topic);
    if (topic != NULL)
        return;
    size_t size = strlen(name) + 1;
    topic = calloc(1, sizeof *topic + size);
    if (topic != NULL) {
        memcpy(topic->name, name, size);
        HASH_ADD_STR(groups->missed, name, topic);
    }
    if (topic == NULL || topic->hh.tbl == NULL) {
        free(topic);
        rebalance_locked(groups, name);
    }
}

static struct missed_topic *take_oldest(struct kafka_groups *groups)
{
    struct missed_topic *topic = groups->missed;
    assert(topic != NULL && topic->hh.prev == NULL);
    HASH_DELETE(hh, groups->missed, topic);
    return topic;
}

/* A leader asks for the metadata between its join and its sync. Another client's request only costs a rebalance. */
void kafka_groups_note_missed(struct kafka_groups *groups, const char *name)
{
    bool is_awaited = false;
    if (!groups->site->is_cluster)
        return;
    pthread_mutex_lock(&groups->mutex);
    for (struct group_entry *entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        if (entry->group.state == GROUP_SYNCING && subscribes(&entry->group, name))
            entry->group.may_lack_topics = is_awaited = true;
    }
    if (is_awaited)
        remember_locked(groups, name);
    pthread_mutex_unlock(&groups->mutex);
}

/* A stop must not wait for a shard that is down. */
static int gives_up(struct wait_scope *waits, uint64_t silent_ms)
{
    struct kafka_groups *groups = ((struct lookup *)waits)->groups;
    (void)silent_ms;
    pthread_mutex_lock(&groups->mutex);
    bool is_stopping = groups->is_stopping;
    pthread_mutex_unlock(&groups->mutex);
    return is_stopping ? EINTR : 0;
}

static void check_topic_locked(struct kafka_groups *groups, const char *name)
{
    struct lookup lookup = {{.began_ms = monotonic_ms(), .gives_up = gives_up}, groups};
    pthread_mutex_unlock(&groups->mutex);
    struct wait_scope *outer = wait_scope_enter(&lookup.waits);
    bool is_unavailable = kafka_topic_is_unavailable(groups->site, name);
    (void)wait_scope_enter(outer);
    pthread_mutex_lock(&groups->mutex);
    if (is_unavailable)
        remember_locked(groups, name);
    else
        rebalance_locked(groups, name);
}

static void check_all_locked(struct kafka_groups *groups)
{
    for (size_t left = HASH_COUNT(groups->missed); left > 0 && !groups->is_stopping; left--) {
        struct missed_topic *topic = take_oldest(groups);
        if (is_awaited_locked(groups, topic->name))
            check_topic_locked(groups, topic->name);
        free(topic);
    }
}

/* A lookup may wait for its shard, so this is no job for the thread that renews the reservations. */
void *missed_topics_watch(void *context)
{
    struct kafka_groups *groups = context;
    pthread_mutex_lock(&groups->mutex);
    while (!groups->is_stopping) {
        wait_ms(&groups->watcher.wake, &groups->mutex, CHECK_EVERY_MS);
        check_all_locked(groups);
    }
    while (groups->missed != NULL)
        free(take_oldest(groups));
    pthread_mutex_unlock(&groups->mutex);
    return NULL;
}
