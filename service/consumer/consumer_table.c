/* consumer_table.c - opens, shares, locks and closes consumers. */
#include "service/consumer/consumer_state.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* An answer mostly arrives before so many others have run; then the processor is somebody else's. */
#define ARRIVAL_YIELDS 20u
#define ARRIVAL_PAUSE_NS 50000

void consumer_table_init(struct consumer_table *table, struct fs *fs, void (*close_waiting)(struct waiting *waiting),
                         void (*wake_waiting)(struct waiting *waiting))
{
    *table = (struct consumer_table){.fs = fs, .close_waiting = close_waiting, .wake_waiting = wake_waiting};
    pthread_mutex_init(&table->mutex, NULL);
    pthread_cond_init(&table->settled, NULL);
}

void consumer_table_fini(struct consumer_table *table)
{
    pthread_cond_destroy(&table->settled);
    pthread_mutex_destroy(&table->mutex);
}

/* ---- locking ----------------------------------------------------------------------------------------------------- */

struct consumer_answer consumer_last_answer(const struct consumer_table *table)
{
    return table->transport != NULL ? table->transport->last_answer() : (struct consumer_answer){0};
}

bool consumer_has_arrived(const struct consumer *consumer, struct consumer_answer answer)
{
    return answer.entry == NULL || consumer->table->transport->has_arrived(answer);
}

static void await(const struct consumer *consumer, struct consumer_answer answer)
{
    for (unsigned looks = 0; !consumer_has_arrived(consumer, answer); looks++) {
        if (looks < ARRIVAL_YIELDS) {
            sched_yield();
        } else {
            nanosleep(&(struct timespec){.tv_nsec = ARRIVAL_PAUSE_NS}, NULL);
        }
    }
}

/* What cannot be stored now is tried again by who comes next; who reads is told of it. */
static void acknowledge_parts(struct consumer *consumer)
{
    struct consumer_part **at = &consumer->parts;
    while (*at != NULL) {
        struct consumer_part *part = *at;
        if (!atomic_load(&part->ended)) {
            at = &part->next;
            continue;
        }
        await(consumer, part->last_answer);
        part->last_answer = (struct consumer_answer){0};
        enum walrus_code code = part->abandoned ? service_cursor_give_back(consumer->cursor, part->sequence, 1, NULL)
                                                : service_cursor_acknowledge(consumer->cursor, part->sequence, 1, NULL);
        /* Out of range: the cursor was moved, and the entry is nobody's. */
        if (code == WALRUS_OK || code == WALRUS_E_RANGE || code == WALRUS_E_DELETED) {
            *at = part->next;
            free(part);
        } else {
            at = &part->next;
        }
    }
}

/* Before the cursor may become durable. */
void consumer_settle_locked(struct consumer *consumer)
{
    for (unsigned i = 0; i < consumer->answer_count; i++) {
        await(consumer, consumer->answers[i]);
    }
    consumer->answer_count = 0;
    acknowledge_parts(consumer);
}

void consumer_lock(struct consumer *consumer)
{
    pthread_mutex_lock(&consumer->mutex);
    consumer_settle_locked(consumer);
}

void consumer_unlock(struct consumer *consumer)
{
    pthread_mutex_unlock(&consumer->mutex);
}

void consumer_unlock_answered(struct consumer *consumer)
{
    struct consumer_answer answer = consumer_last_answer(consumer->table);
    if (consumer->repeats && answer.entry != NULL) {
        consumer->answers[consumer->answer_count++] = answer;
    }
    pthread_mutex_unlock(&consumer->mutex);
}

static bool any_in_transit_locked(const struct consumer_table *table)
{
    const struct consumer *consumer = table->index;
    while (consumer != NULL && !consumer->in_transit) {
        consumer = consumer->hh.next;
    }
    return consumer != NULL;
}

void consumer_table_settle(struct consumer_table *table)
{
    pthread_mutex_lock(&table->mutex);
    while (any_in_transit_locked(table)) {
        pthread_cond_wait(&table->settled, &table->mutex);
    }
    for (struct consumer *consumer = table->index; consumer != NULL; consumer = consumer->hh.next) {
        consumer_lock(consumer);
        consumer_unlock(consumer);
    }
    pthread_mutex_unlock(&table->mutex);
}

/* Nothing new is in the topic, and yet there is something for those who wait. */
void consumer_end_claim_locked(struct consumer *consumer)
{
    if (consumer->claimant != NULL && consumer->waiting != NULL) {
        consumer->table->wake_waiting(consumer->waiting);
    }
    if (consumer->holds_claimed) {
        (void)service_cursor_release(consumer->cursor, consumer->claimed_sequence, 1, NULL);
    }
    consumer->holds_claimed = false;
    consumer->claimant = NULL;
}

/* ---- coming and going -------------------------------------------------------------------------------------------- */

static enum walrus_code open_topic(struct consumer *consumer, struct service *log, const struct consumer_place *place,
                                   struct walrus_error *error)
{
    enum walrus_code code = service_topic_open(log, place->topic, 0, NULL, &consumer->topic, error);
    if (code == WALRUS_OK && service_topic_id(consumer->topic) != place->topic_id) {
        code = service_fail(error, WALRUS_E_DELETED, ESTALE, "cannot consume: topic '%s' was deleted", place->topic);
    }
    return code;
}

static enum walrus_code open_cursor(struct consumer *consumer, struct service *log, const struct consumer_place *place,
                                    struct walrus_error *error)
{
    struct walrus_group_info group = {0};
    enum walrus_code code = service_cursor_open(consumer->topic, place->group, NULL, &consumer->cursor, error);
    /* Asked afterwards: if the name stands for this group now, the cursor is either its or one of a deleted group. */
    if (code == WALRUS_OK && place->group != NULL) {
        code = service_group_find(log, place->group, &group, error);
    }
    if (code == WALRUS_OK && group.id != place->group_id) {
        code =
            service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "cannot consume: group '%s' was deleted", consumer->group);
    }
    return code;
}

static void free_consumer(struct consumer *consumer)
{
    free(consumer->group);
    pthread_mutex_destroy(&consumer->mutex);
    free(consumer);
}

/*
 * Closes a consumer that is in transit, and frees it. It stays in the table meanwhile: closing makes the cursor
 * durable, so no successor may hand out entries yet. `error` may be NULL.
 */
static enum walrus_code end_consumer(struct consumer *consumer, struct walrus_error *error)
{
    struct consumer_table *table = consumer->table;
    if (consumer->waiting != NULL) {
        table->close_waiting(consumer->waiting);
    }
    acknowledge_parts(consumer);
    while (consumer->parts != NULL) {
        struct consumer_part *part = consumer->parts;
        consumer->parts = part->next;
        free(part);
    }
    enum walrus_code code = service_cursor_close(consumer->cursor, error);
    service_topic_close(consumer->topic);
    pthread_mutex_lock(&table->mutex);
    HASH_DEL(table->index, consumer);
    pthread_cond_broadcast(&table->settled);
    pthread_mutex_unlock(&table->mutex);
    free_consumer(consumer);
    return code;
}

/* Adds a consumer that is in transit and has no cursor yet. NULL without memory. */
static struct consumer *add_locked(struct consumer_table *table, struct service *log, struct consumer_key key,
                                   const char *group)
{
    struct consumer *consumer = calloc(1, sizeof *consumer);
    if (consumer == NULL) {
        return NULL;
    }
    consumer->key = key;
    consumer->table = table;
    consumer->log = log;
    consumer->in_transit = true;
    pthread_mutex_init(&consumer->mutex, NULL);
    consumer->group = strdup(group != NULL ? group : "default");
    consumer->stored = consumer->group != NULL;
    if (consumer->stored) {
        HASH_ADD(hh, table->index, key, sizeof consumer->key, consumer);
    }
    if (!consumer->stored) {
        free_consumer(consumer);
        return NULL;
    }
    return consumer;
}

static enum walrus_code begin_consumer(struct consumer *consumer, const struct consumer_place *place,
                                       struct walrus_error *error)
{
    struct consumer_table *table = consumer->table;
    enum walrus_code code = open_topic(consumer, consumer->log, place, error);
    if (code == WALRUS_OK) {
        code = open_cursor(consumer, consumer->log, place, error);
    }
    if (code != WALRUS_OK) {
        (void)end_consumer(consumer, NULL);
        return code;
    }
    pthread_mutex_lock(&table->mutex);
    consumer->in_transit = false;
    pthread_cond_broadcast(&table->settled);
    pthread_mutex_unlock(&table->mutex);
    return WALRUS_OK;
}

enum walrus_code consumer_open(struct consumer_table *table, struct service *log, const struct consumer_place *place,
                               struct consumer **consumer, struct walrus_error *error)
{
    const struct consumer_key key = {.topic_id = place->topic_id, .group_id = place->group_id};
    struct consumer *found;
    pthread_mutex_lock(&table->mutex);
    for (;;) {
        /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
        HASH_FIND(hh, table->index, &key, sizeof key, found);
        if (found == NULL || !found->in_transit) {
            break;
        }
        pthread_cond_wait(&table->settled, &table->mutex);
    }
    bool is_first = found == NULL;
    if (is_first) {
        found = add_locked(table, log, key, place->group);
    }
    if (found != NULL) {
        found->share_count++;
    }
    pthread_mutex_unlock(&table->mutex);
    if (found == NULL) {
        return service_fail_memory(error, "consume");
    }
    enum walrus_code code = is_first ? begin_consumer(found, place, error) : WALRUS_OK;
    if (code == WALRUS_OK) {
        *consumer = found;
    }
    return code;
}

enum walrus_code consumer_close(struct consumer_table *table, struct consumer *consumer, const struct open_file *holder,
                                struct walrus_error *error)
{
    if (consumer == NULL) {
        return WALRUS_OK;
    }
    pthread_mutex_lock(&consumer->mutex);
    if (consumer->claimant == holder) {
        consumer_end_claim_locked(consumer);
    }
    pthread_mutex_unlock(&consumer->mutex);
    pthread_mutex_lock(&table->mutex);
    bool is_last = --consumer->share_count == 0;
    consumer->in_transit = is_last;
    pthread_mutex_unlock(&table->mutex);
    return is_last ? end_consumer(consumer, error) : WALRUS_OK;
}

/* ---- using ------------------------------------------------------------------------------------------------------- */

struct fs *consumer_fs(const struct consumer *consumer)
{
    return consumer->table->fs;
}

struct service_cursor *consumer_cursor(const struct consumer *consumer)
{
    return consumer->cursor;
}

struct waiting *consumer_waiting(struct consumer *consumer,
                                 struct waiting *(*make)(struct fs *fs, struct service_topic *topic))
{
    pthread_mutex_lock(&consumer->mutex);
    if (consumer->waiting == NULL) {
        consumer->waiting = make(consumer->table->fs, consumer->topic);
    }
    struct waiting *waiting = consumer->waiting;
    pthread_mutex_unlock(&consumer->mutex);
    return waiting;
}

enum walrus_code consumer_position(struct consumer *consumer, uint64_t *sequence, struct walrus_error *error)
{
    return service_cursor_get(consumer->cursor, sequence, error);
}

enum walrus_code consumer_move_locked(struct consumer *consumer, uint64_t sequence, struct walrus_error *error)
{
    enum walrus_code code = service_cursor_set(consumer->cursor, sequence, error);
    if (code == WALRUS_OK) {
        consumer_end_claim_locked(consumer);
    }
    return code;
}
