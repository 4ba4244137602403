/*
 * consumer_life.c - opens, locks and closes consumers.
 *
 * An open finds the group's share in an index of the process, so no front end can forget to use it. The first consumer
 * of the style CONSUMER_SHARES opens the shared cursor handle, and the last one closes it. Only these consumers send
 * replies that arrive later. While there are none, the others hold just the gate, and their calls run in parallel.
 *
 * Opening and closing a handle wait for the disk or for other nodes. They hold the locks of their own share only, so
 * other topics and groups go on. If a close fails, the cursor is not durable, and entries may be delivered again.
 */
#include "service/base/crc.h"
#include "service/consumer/consumer_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "service/base/wait_scope.h"

static pthread_mutex_t index_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct group_share *share_index;

/* ---- locking ----------------------------------------------------------------------------------------------------- */

void share_lock(struct group_share *shared)
{
    int status = pthread_mutex_lock(&shared->mutex);
    assert(status == 0);
}

void share_unlock(struct group_share *shared)
{
    int status = pthread_mutex_unlock(&shared->mutex);
    assert(status == 0);
}

static enum walrus_code judge_wait(int status, struct walrus_error *error)
{
    if (status == 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_TIMED_OUT, status, "another consumer of the group still waits for a node");
}

enum walrus_code share_await(pthread_mutex_t *mutex, struct walrus_error *error)
{
    return judge_wait(wait_scope_lock(mutex), error);
}

enum walrus_code consumer_await_to_look(struct consumer *consumer, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    bool needs_gate = consumer->style != CONSUMER_SHARES;
    enum walrus_code code = needs_gate ? judge_wait(wait_scope_lock_to_read(&shared->gate), error) : WALRUS_OK;
    if (code != WALRUS_OK || shared->cursor == NULL)
        return code;
    code = share_await(&shared->mutex, error);
    if (code != WALRUS_OK && needs_gate)
        pthread_rwlock_unlock(&shared->gate);
    return code;
}

enum walrus_code consumer_await(struct consumer *consumer, struct walrus_error *error)
{
    enum walrus_code code = consumer_await_to_look(consumer, error);
    if (code == WALRUS_OK && consumer->shared->cursor != NULL)
        share_settle_locked(consumer->shared);
    return code;
}

bool consumer_try_lock(struct consumer *consumer)
{
    struct group_share *shared = consumer->shared;
    if (pthread_rwlock_tryrdlock(&shared->gate) != 0)
        return false;
    if (shared->cursor == NULL)
        return true;
    pthread_rwlock_unlock(&shared->gate);
    return false;
}

void consumer_lock(struct consumer *consumer)
{
    struct wait_scope *scope = wait_scope_enter(NULL); /* so that it cannot fail */
    (void)consumer_await_to_look(consumer, NULL);
    (void)wait_scope_enter(scope);
    if (consumer->shared->cursor != NULL)
        share_settle_locked(consumer->shared);
}

void consumer_unlock(struct consumer *consumer)
{
    if (consumer->shared->cursor != NULL)
        share_unlock(consumer->shared);
    if (consumer->style != CONSUMER_SHARES)
        pthread_rwlock_unlock(&consumer->shared->gate);
}

void consumers_await_answers(void)
{
    pthread_mutex_lock(&index_mutex);
    for (struct group_share *shared = share_index; shared != NULL; shared = shared->hh.next) {
        share_lock(shared);
        share_settle_locked(shared);
        share_unlock(shared);
    }
    pthread_mutex_unlock(&index_mutex);
}

/* ---- the index --------------------------------------------------------------------------------------------------- */

static struct group_share *add_share_locked(struct share_key key)
{
    struct group_share *shared = malloc(sizeof *shared);
    if (shared == NULL)
        return NULL;
    *shared = (struct group_share){.key = key,
                                   .join_mutex = PTHREAD_MUTEX_INITIALIZER,
                                   .gate = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP,
                                   .mutex = PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP};
    HASH_ADD(hh, share_index, key, sizeof key, shared);
    if (shared->hh.tbl != NULL)
        return shared;
    free(shared);
    return NULL;
}

static enum walrus_code join_share(struct consumer *consumer, const struct consumer_config *config, uint64_t group_id,
                                   struct walrus_error *error)
{
    const struct share_key key = {(uintptr_t)consumer->service, service_topic_id(config->topic),
                                  config->topic_created_ns, group_id,
                                  crc64_sum(0, (const uint8_t *)consumer->group, strlen(consumer->group))};
    struct group_share *shared;
    pthread_mutex_lock(&index_mutex);
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, share_index, &key, sizeof key, shared);
    if (shared == NULL)
        shared = add_share_locked(key);
    if (shared != NULL)
        shared->consumer_count++;
    pthread_mutex_unlock(&index_mutex);
    consumer->shared = shared;
    return shared != NULL ? WALRUS_OK : service_fail_memory(error, "consume");
}

static void leave_share(struct group_share *shared)
{
    pthread_mutex_lock(&index_mutex);
    bool is_last = --shared->consumer_count == 0;
    if (is_last)
        HASH_DEL(share_index, shared);
    pthread_mutex_unlock(&index_mutex);
    if (!is_last)
        return;
    assert(shared->cursor == NULL && shared->waiter_list == NULL);
    pthread_mutex_destroy(&shared->join_mutex);
    pthread_rwlock_destroy(&shared->gate);
    pthread_mutex_destroy(&shared->mutex);
    free(shared);
}

/* ---- opening ----------------------------------------------------------------------------------------------------- */

static enum walrus_code open_cursor(struct consumer *consumer, const struct consumer_config *config,
                                    struct walrus_group_info *group, struct walrus_error *error)
{
    struct service_cursor *cursor = NULL;
    enum walrus_code code =
        service_cursor_open_for(config->topic, config->group, config->consistency, &config->worker, &cursor, error);
    /* Ask afterwards. If the name stands for the wanted group now, the handle is that group's or a deleted one's. */
    if (code == WALRUS_OK && (config->group != NULL || config->style == CONSUMER_REMOTE))
        code = service_group_find(consumer->service, consumer->group, group, error);
    if (code == WALRUS_OK && config->group_id != 0 && group->id != config->group_id &&
        group->id >> GROUP_ID_ORIGIN_SHIFT == config->group_id >> GROUP_ID_ORIGIN_SHIFT)
        code =
            service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "cannot consume: group '%s' was deleted", consumer->group);
    if (code == WALRUS_OK)
        consumer->cursor = cursor;
    else
        (void)service_cursor_close(cursor, NULL);
    return code;
}

static enum walrus_code open_shared(struct consumer *consumer, const struct consumer_config *config,
                                    struct walrus_error *error)
{
    struct walrus_group_info group = {0};
    assert(config->consistency == NULL && (config->group_id != 0 || strcmp(consumer->group, "default") == 0));
    enum walrus_code code = join_share(consumer, config, config->group_id, error);
    if (code != WALRUS_OK)
        return code;
    struct group_share *shared = consumer->shared;
    if ((code = share_await(&shared->join_mutex, error)) != WALRUS_OK)
        return code;
    if (shared->cursor == NULL && (code = open_cursor(consumer, config, &group, error)) == WALRUS_OK) {
        pthread_rwlock_wrlock(&shared->gate);
        share_lock(shared);
        shared->cursor = consumer->cursor;
        shared->transport = config->transport;
        share_unlock(shared);
        pthread_rwlock_unlock(&shared->gate);
    }
    consumer->cursor = shared->cursor;
    shared->sharer_count += code == WALRUS_OK;
    pthread_mutex_unlock(&shared->join_mutex);
    return code;
}

static enum walrus_code open_own(struct consumer *consumer, const struct consumer_config *config,
                                 struct walrus_error *error)
{
    struct walrus_group_info group = {0};
    enum walrus_code code = open_cursor(consumer, config, &group, error);
    consumer->has_consistency = config->consistency != NULL;
    consumer->consistency = config->consistency != NULL ? *config->consistency : group.consistency;
    return code == WALRUS_OK ? join_share(consumer, config, group.id, error) : code;
}

enum walrus_code consumer_open(const struct consumer_config *config, struct consumer **consumer,
                               struct walrus_error *error)
{
    const char *topic = service_topic_name(config->topic);
    const char *group = config->group != NULL ? config->group : "default";
    size_t topic_bytes = strlen(topic) + 1;
    size_t group_bytes = strlen(group) + 1;
    struct consumer *made = calloc(1, sizeof *made + topic_bytes + group_bytes);
    if (made == NULL)
        return service_fail_memory(error, "consume");
    made->service = config->service;
    made->style = config->style;
    made->awaited_topic = config->is_awaited ? config->topic : NULL;
    made->worker = config->worker;
    made->unsettled.share = config->share;
    made->terms.share = config->share;
    memcpy(made->names, topic, topic_bytes);
    made->group = memcpy(made->names + topic_bytes, group, group_bytes);
    enum walrus_code code =
        config->style == CONSUMER_SHARES ? open_shared(made, config, error) : open_own(made, config, error);
    if (code == WALRUS_OK) {
        *consumer = made;
        return code;
    }
    (void)service_cursor_close(made->cursor, NULL);
    if (made->shared != NULL)
        leave_share(made->shared);
    free(made);
    return code;
}

const char *consumer_group(const struct consumer *consumer)
{
    return consumer->group;
}

struct service_cursor *consumer_cursor(const struct consumer *consumer)
{
    return consumer->cursor;
}

/* ---- waiters ----------------------------------------------------------------------------------------------------- */

static void set_waiters(struct group_share *shared, const struct consumer_waiters *waiters, void *list)
{
    share_lock(shared);
    shared->waiters = waiters;
    shared->waiter_list = list;
    share_unlock(shared);
}

/* The list outlives the consumer that opens it, so it gets a topic handle of its own. */
static enum walrus_code open_waiters(const struct consumer *consumer, const struct consumer_waiters *waiters,
                                     void *context, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    const struct topic_identity wanted = {shared->key.topic_id, .name = consumer_topic_name(consumer)};
    struct service_topic *topic = NULL;
    void *list = NULL;
    enum walrus_code code = service_topic_reopen(consumer->service, &wanted, &topic, READ_FRESH, error);
    if (code == WALRUS_OK && (list = waiters->open(topic, context)) == NULL)
        code = service_fail_memory(error, "wait for entries");
    if (code != WALRUS_OK) {
        service_topic_close(topic);
        return code;
    }
    shared->waiter_topic = topic;
    set_waiters(shared, waiters, list);
    return code;
}

enum walrus_code consumer_join_waiters(struct consumer *consumer, const struct consumer_waiters *waiters, void *context,
                                       void **list, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    assert(!consumer->waits);
    enum walrus_code code = share_await(&shared->join_mutex, error);
    if (code != WALRUS_OK)
        return code;
    if (shared->waiter_count == 0)
        code = open_waiters(consumer, waiters, context, error);
    consumer->waits = code == WALRUS_OK;
    shared->waiter_count += consumer->waits;
    consumer->awaited_topic = shared->waiter_topic;
    *list = shared->waiter_list;
    pthread_mutex_unlock(&shared->join_mutex);
    return code;
}

static void leave_waiters(struct group_share *shared)
{
    pthread_mutex_lock(&shared->join_mutex);
    if (--shared->waiter_count == 0) {
        void *list = shared->waiter_list;
        set_waiters(shared, shared->waiters, NULL);
        shared->waiters->close(list);
        service_topic_close(shared->waiter_topic);
    }
    pthread_mutex_unlock(&shared->join_mutex);
}

struct group_share *consumer_keep_waiters(struct consumer *consumer)
{
    struct group_share *shared = consumer->shared;
    assert(consumer->waits);
    pthread_mutex_lock(&index_mutex);
    shared->consumer_count++;
    pthread_mutex_unlock(&index_mutex);
    pthread_mutex_lock(&shared->join_mutex);
    shared->waiter_count++;
    pthread_mutex_unlock(&shared->join_mutex);
    return shared;
}

void consumer_release_waiters(struct group_share *kept)
{
    if (kept != nullptr) {
        leave_waiters(kept);
        leave_share(kept);
    }
}

/* ---- closing ----------------------------------------------------------------------------------------------------- */

/* The parts that remain were abandoned or could not be acknowledged. The close gives their entries back. */
static enum walrus_code close_shared_cursor(struct group_share *shared, struct walrus_error *error)
{
    struct consumer_part *part;
    struct consumer_part *next;
    pthread_rwlock_wrlock(&shared->gate);
    share_lock(shared);
    share_settle_locked(shared);
    assert(shared->claimant == NULL);
    LL_FOREACH_SAFE(shared->parts, part, next)
    {
        free(part);
    }
    shared->parts = NULL;
    enum walrus_code code = service_cursor_close(shared->cursor, error);
    shared->cursor = NULL;
    share_unlock(shared);
    pthread_rwlock_unlock(&shared->gate);
    return code;
}

static enum walrus_code close_shared(struct consumer *consumer, struct walrus_error *error)
{
    struct group_share *shared = consumer->shared;
    consumer_end_part(consumer, (struct consumer_answer){0});
    share_lock(shared);
    if (shared->claimant == consumer)
        share_end_claim_locked(shared);
    share_unlock(shared);
    pthread_mutex_lock(&shared->join_mutex);
    enum walrus_code code = --shared->sharer_count == 0 ? close_shared_cursor(shared, error) : WALRUS_OK;
    pthread_mutex_unlock(&shared->join_mutex);
    return code;
}

enum walrus_code consumer_close(struct consumer *consumer, struct walrus_error *error)
{
    enum walrus_code code;
    if (consumer == NULL)
        return WALRUS_OK;
    assert(!consumer->is_sending);
    if (consumer->waits)
        leave_waiters(consumer->shared);
    if (consumer->style == CONSUMER_SHARES) {
        code = close_shared(consumer, error);
    } else {
        consumer_lock(consumer);
        code = service_cursor_close(consumer->cursor, error);
        consumer_unlock(consumer);
    }
    leave_share(consumer->shared);
    sequence_runs_free(&consumer->unsettled);
    terms_table_free(&consumer->terms);
    free(consumer->last_queue);
    free(consumer->dead_letter);
    free(consumer);
    return code;
}

enum walrus_code consumer_abandon(struct consumer *consumer, struct walrus_error *error)
{
    if (consumer != NULL)
        consumer->part = NULL;
    return consumer_close(consumer, error);
}
