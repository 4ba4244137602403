#include "service/core/consumer.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <utlist.h>

#define HASH_NONFATAL_OOM 1
#define uthash_nonfatal_oom(element) ((element)->stored = false)
#include <uthash.h>

/* Entries of one bulk read at most: bounds what a read of very short entries allocates for their descriptions. */
#define TAKE_ENTRIES_MAX ((size_t)65536)

/* Answers that may be on their way at a time. */
#define ANSWERS_MAX 32u

/* An answer mostly arrives before so many others have run; then the processor is somebody else's. */
#define ARRIVAL_YIELDS 20u
#define ARRIVAL_PAUSE_NS 50000

/* Hashed as bytes, so without padding. */
struct consumer_key {
    uint64_t topic_id;
    uint64_t group_id;
};

struct consumer_part {
    struct consumer_part *next; /* guarded by the consumer's mutex */
    const struct consumer_table *table;
    uint64_t sequence;
    struct consumer_answer last_answer; /* once it has ended */
    bool abandoned;                     /* likewise */
    atomic_bool ended;
};

struct consumer {
    struct consumer_key key;
    struct consumer_table *table;
    struct service *log;
    char *group;
    struct service_topic *topic;
    struct service_cursor *cursor;
    unsigned share_count;                     /* guarded by the table's mutex, as the next */
    bool in_transit;                          /* it is being opened or closed, and cannot be shared */
    pthread_mutex_t mutex;                    /* held over each use of the cursor; taken after an open file's mutex */
    bool repeats;                             /* what is being taken is to come again if it does not arrive */
    struct consumer_answer answers[ANSWERS_MAX]; /* with such entries; guarded by mutex, as all around */
    unsigned answer_count;
    struct consumer_part *parts; /* held by `cursor` */
    const struct open_file *claimant;
    uint64_t claimed_sequence;
    bool holds_claimed;      /* `cursor` has taken that entry */
    struct waiting *waiting; /* NULL until somebody waits */
    bool stored;
    UT_hash_handle hh;
};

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

static struct consumer_answer last_answer(const struct consumer_table *table)
{
    return table->transport != NULL ? table->transport->last_answer() : (struct consumer_answer){0};
}

static bool has_arrived(const struct consumer *consumer, struct consumer_answer answer)
{
    return answer.entry == NULL || consumer->table->transport->has_arrived(answer);
}

static void await(const struct consumer *consumer, struct consumer_answer answer)
{
    for (unsigned looks = 0; !has_arrived(consumer, answer); looks++) {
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
static void settle_locked(struct consumer *consumer)
{
    for (unsigned i = 0; i < consumer->answer_count; i++) {
        await(consumer, consumer->answers[i]);
    }
    consumer->answer_count = 0;
    acknowledge_parts(consumer);
}

/* Before something is taken that may have to wait for the disk. Strictly at once nobody waits for an answer: what is
 * lost on its way is lost. */
static void prepare_taking_locked(struct consumer *consumer)
{
    struct walrus_group_info group;
    settle_locked(consumer);
    bool may_wait = service_thread_may_wait(false); /* this node's copy of the group will do */
    consumer->repeats = service_group_find(consumer->log, consumer->group, &group, NULL) != WALRUS_OK ||
                        group.consistency.mode == WALRUS_AT_LEAST_ONCE;
    (void)service_thread_may_wait(may_wait);
}

/* False: so much is on its way that one more answer finds no room. */
static bool forget_arrived_locked(struct consumer *consumer)
{
    unsigned left = 0;
    for (unsigned i = 0; i < consumer->answer_count; i++) {
        if (!has_arrived(consumer, consumer->answers[i])) {
            consumer->answers[left++] = consumer->answers[i];
        }
    }
    consumer->answer_count = left;
    return left < ANSWERS_MAX;
}

void consumer_lock(struct consumer *consumer)
{
    pthread_mutex_lock(&consumer->mutex);
    settle_locked(consumer);
}

void consumer_unlock(struct consumer *consumer)
{
    pthread_mutex_unlock(&consumer->mutex);
}

void consumer_unlock_answered(struct consumer *consumer)
{
    struct consumer_answer answer = last_answer(consumer->table);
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
static void end_claim_locked(struct consumer *consumer)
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

static enum walrus_code open_topic(struct consumer *consumer, struct service *log,
                                   const struct consumer_place *place, struct walrus_error *error)
{
    enum walrus_code code = service_topic_open(log, place->topic, 0, NULL, &consumer->topic, error);
    if (code == WALRUS_OK && service_topic_id(consumer->topic) != place->topic_id) {
        code = service_fail(error, WALRUS_E_DELETED, ESTALE, "cannot consume: topic '%s' was deleted", place->topic);
    }
    return code;
}

static enum walrus_code open_cursor(struct consumer *consumer, struct service *log,
                                    const struct consumer_place *place, struct walrus_error *error)
{
    struct walrus_group_info group = {0};
    enum walrus_code code = service_cursor_open(consumer->topic, place->group, NULL, &consumer->cursor, error);
    /* Asked afterwards: if the name stands for this group now, the cursor is either its or one of a deleted group. */
    if (code == WALRUS_OK && place->group != NULL) {
        code = service_group_find(log, place->group, &group, error);
    }
    if (code == WALRUS_OK && group.id != place->group_id) {
        code = service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "cannot consume: group '%s' was deleted", consumer->group);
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
 * Closes a consumer that is in transit, and frees it. It stays in the table meanwhile: closing makes the cursor durable,
 * so no successor may hand out entries yet. `error` may be NULL.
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
        end_claim_locked(consumer);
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
        end_claim_locked(consumer);
    }
    return code;
}

static bool claimed_by_another(const struct consumer *consumer, const struct open_file *holder)
{
    return consumer->claimant != NULL && consumer->claimant != holder;
}

bool consumer_lock_for(struct consumer *consumer, const struct open_file *holder)
{
    consumer_lock(consumer);
    return !claimed_by_another(consumer, holder);
}

bool consumer_claim_of(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence)
{
    pthread_mutex_lock(&consumer->mutex);
    bool has_claim = consumer->claimant == holder;
    *sequence = consumer->claimed_sequence;
    pthread_mutex_unlock(&consumer->mutex);
    return has_claim;
}

void consumer_restore_claim(struct consumer *consumer, const struct open_file *holder, uint64_t sequence)
{
    pthread_mutex_lock(&consumer->mutex);
    consumer->claimant = holder;
    consumer->claimed_sequence = sequence;
    consumer->holds_claimed = service_lookups_wait(consumer->log) &&
                              service_cursor_claim(consumer->cursor, sequence, 1, 0, NULL) == WALRUS_OK;
    pthread_mutex_unlock(&consumer->mutex);
}

static enum walrus_code find_next_locked(struct consumer *consumer, uint64_t *sequence, bool *found,
                                         struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    enum walrus_code code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, &entries, error);
    *found = code == WALRUS_OK && entries.count > 0;
    if (*found) {
        *sequence = entries.items[0].sequence;
    } else if (code == WALRUS_OK) {
        code = service_cursor_get(consumer->cursor, sequence, error);
    }
    walrus_entries_free(&entries);
    return code;
}

enum walrus_code consumer_find_next(struct consumer *consumer, const struct open_file *holder, uint64_t *sequence,
                                    bool *found, struct walrus_error *error)
{
    pthread_mutex_lock(&consumer->mutex);
    enum walrus_code code = find_next_locked(consumer, sequence, found, error);
    *found = *found && !claimed_by_another(consumer, holder);
    pthread_mutex_unlock(&consumer->mutex);
    return code;
}

static void unlock_unless_taken(struct consumer *consumer, bool taken)
{
    if (!taken) {
        consumer_unlock(consumer);
    }
}

static bool is_too_large(const struct consumer_reader *reader, const struct walrus_entry *entry)
{
    return entry->length + reader->delimiter_length > reader->bytes;
}

/* Whether the next entry has to leave in pieces, and is to come again if the last one does not arrive. */
static bool is_next_in_parts(struct consumer *consumer, const struct consumer_reader *reader,
                             struct walrus_entries *entries)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    return consumer->repeats && service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, entries, NULL) == WALRUS_OK &&
           entries->count > 0 && is_too_large(reader, &entries->items[0]);
}

static enum walrus_code take_part(struct consumer *consumer, struct walrus_entries *entries,
                                  struct consumer_part **taken, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct consumer_part *part = calloc(1, sizeof *part);
    if (part == NULL) {
        return service_fail_memory(error, "take an entry");
    }
    enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
    if (code != WALRUS_OK || entries->count == 0) {
        free(part);
        return code;
    }
    part->table = consumer->table;
    part->sequence = entries->items[0].sequence;
    LL_PREPEND(consumer->parts, part);
    *taken = part;
    return WALRUS_OK;
}

void consumer_end_part(struct consumer_part *part, bool answered)
{
    if (answered) {
        part->last_answer = last_answer(part->table);
    }
    atomic_store(&part->ended, true);
}

void consumer_abandon_part(struct consumer_part *part)
{
    part->abandoned = true;
    atomic_store(&part->ended, true);
}

enum walrus_code consumer_restore_part(struct consumer *consumer, uint64_t sequence, struct consumer_part **part,
                                       struct walrus_error *error)
{
    struct consumer_part *made = calloc(1, sizeof *made);
    if (made == NULL) {
        return service_fail_memory(error, "take an entry");
    }
    made->table = consumer->table;
    made->sequence = sequence;
    consumer_lock(consumer);
    enum walrus_code code = service_cursor_claim(consumer->cursor, sequence, 1, 0, error);
    if (code == WALRUS_OK) {
        LL_PREPEND(consumer->parts, made);
        *part = made;
    } else {
        free(made);
    }
    consumer_unlock(consumer);
    return code;
}

/* Makes nothing durable, so what is on its way need not have arrived. */
static enum walrus_code take_at_hand_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                            struct walrus_entries *entries, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_bytes = reader->bytes, .max_entries = 1, .count_delimiters = true};
    if (claimed_by_another(consumer, reader->file) || !forget_arrived_locked(consumer)) {
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another reader is using the cursor");
    }
    consumer->repeats = true; /* else nothing is at hand */
    return service_cursor_read(consumer->cursor, &one, WALRUS_AT_HAND, entries, error);
}

static enum walrus_code take_next_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                         struct walrus_entries *entries, struct consumer_part **part,
                                         struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    if (claimed_by_another(consumer, reader->file)) {
        entries->count = 0;
        return WALRUS_OK;
    }
    prepare_taking_locked(consumer);
    return is_next_in_parts(consumer, reader, entries) ? take_part(consumer, entries, part, error)
                                                       : service_cursor_read(consumer->cursor, &one, 0, entries, error);
}

enum walrus_code consumer_take_one(struct consumer *consumer, const struct consumer_reader *reader, bool may_wait,
                                   struct walrus_entries *entries, struct consumer_part **part,
                                   struct walrus_error *error)
{
    *part = NULL;
    if (may_wait) {
        pthread_mutex_lock(&consumer->mutex);
    } else if (pthread_mutex_trylock(&consumer->mutex) != 0) {
        return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another reader is using the cursor");
    }
    enum walrus_code code = take_at_hand_locked(consumer, reader, entries, error);
    if (code == WALRUS_E_WOULD_BLOCK && may_wait) {
        code = take_next_locked(consumer, reader, entries, part, error);
    }
    unlock_unless_taken(consumer, *part == NULL && code == WALRUS_OK && entries->count > 0);
    return code;
}

enum walrus_code consumer_take_held(struct consumer *consumer, const struct open_file *holder,
                                    struct service_cursor *cursor, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    enum walrus_code code = WALRUS_OK;
    consumer_lock(consumer);
    if (claimed_by_another(consumer, holder)) {
        entries->count = 0;
    } else {
        code = service_cursor_take(cursor, &one, 0, 0, entries, error);
    }
    consumer_unlock(consumer);
    return code;
}

static enum walrus_code acknowledge_claimed_locked(struct consumer *consumer, bool *taken, struct walrus_error *error)
{
    enum walrus_code code = service_cursor_acknowledge(consumer->cursor, consumer->claimed_sequence, 1, error);
    *taken = code == WALRUS_OK;
    if (code != WALRUS_OK && code != WALRUS_E_RANGE) { /* out of range: the cursor was moved */
        return code;
    }
    consumer->holds_claimed = false;
    end_claim_locked(consumer);
    return WALRUS_OK;
}

/* Puts the reader's claim on the entry that was peeked at. On a cluster the take may find another entry, or none. */
static enum walrus_code claim_locked(struct consumer *consumer, const struct consumer_reader *reader,
                                     struct walrus_entries *entries, bool *taken, struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    if (service_lookups_wait(consumer->log)) {
        end_claim_locked(consumer);
        enum walrus_code code = service_cursor_take(consumer->cursor, &one, 0, 0, entries, error);
        if (code != WALRUS_OK || entries->count == 0) {
            return code;
        }
        consumer->holds_claimed = true;
    }
    consumer->claimant = reader->file;
    consumer->claimed_sequence = entries->items[0].sequence;
    return is_too_large(reader, &entries->items[0]) ? WALRUS_OK : acknowledge_claimed_locked(consumer, taken, error);
}

enum walrus_code consumer_take_fitting(struct consumer *consumer, const struct consumer_reader *reader,
                                       struct walrus_entries *entries, bool *taken, bool *too_large,
                                       struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    const struct walrus_read_limits fitting = {
        .max_bytes = reader->bytes, .max_entries = TAKE_ENTRIES_MAX, .count_delimiters = true};
    enum walrus_code code = WALRUS_OK;
    *taken = false;
    *too_large = false;
    pthread_mutex_lock(&consumer->mutex);
    prepare_taking_locked(consumer);
    if (claimed_by_another(consumer, reader->file)) {
        entries->count = 0;
    } else {
        code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, entries, error);
        if (code == WALRUS_OK && entries->count > 0) {
            if (is_too_large(reader, &entries->items[0])) {
                code = claim_locked(consumer, reader, entries, taken, error);
            } else {
                code = service_cursor_read(consumer->cursor, &fitting, 0, entries, error);
                *taken = code == WALRUS_OK && entries->count > 0;
            }
            /* Looked at again: an entry that is larger than what was asked for comes alone. */
            *too_large = code == WALRUS_OK && entries->count > 0 && is_too_large(reader, &entries->items[0]);
        }
    }
    unlock_unless_taken(consumer, *taken);
    return code;
}

enum walrus_code consumer_take_claimed(struct consumer *consumer, const struct open_file *holder, bool *taken,
                                       struct walrus_error *error)
{
    const struct walrus_read_limits one = {.max_entries = 1};
    struct walrus_entries entries = {0};
    enum walrus_code code = WALRUS_OK;
    *taken = false;
    pthread_mutex_lock(&consumer->mutex);
    prepare_taking_locked(consumer);
    if (consumer->claimant == holder && consumer->holds_claimed) {
        code = acknowledge_claimed_locked(consumer, taken, error);
    } else if (consumer->claimant == holder) {
        /* A client of the control socket knows of no claim, and may have been faster. */
        code = service_cursor_read(consumer->cursor, &one, WALRUS_PEEK, &entries, error);
        if (code == WALRUS_OK && entries.count > 0 && entries.items[0].sequence == consumer->claimed_sequence) {
            code = service_cursor_read(consumer->cursor, &one, 0, &entries, error);
            *taken = code == WALRUS_OK;
        }
        if (code == WALRUS_OK) {
            end_claim_locked(consumer);
        }
    }
    unlock_unless_taken(consumer, *taken);
    walrus_entries_free(&entries);
    return code;
}
