#include "store/write/producers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include <walrus/walrus_once.h>

#include "base/error.h"
#include "base/stamp.h"
#include "format/metadata.h"
#include "store/state/log_state.h"

#define BATCHES_KEPT 5U
#define IDLE_NS_MAX (UINT64_C(24) * 3600 * 1000000000)

/* The numbers of a NOTE_PRODUCER. */
enum { AT_EPOCH, AT_USE, AT_TIME, AT_BATCHES, NUMBERS_PER_BATCH = 3 };

_Static_assert(AT_BATCHES + BATCHES_KEPT * NUMBERS_PER_BATCH <= NOTE_NUMBERS_MAX, "a producer fits a note");

struct kept_batch {
    uint32_t first_number;
    uint32_t entry_count;
    struct walrus_receipt receipt;
};

struct producer {
    struct note_key key;
    uint64_t use; /* grows along by_use */
    uint64_t time_ns;
    uint32_t epoch;
    uint32_t batch_count;
    struct kept_batch batches[BATCHES_KEPT]; /* the newest first */
    struct producer *prev, *next;
    UT_hash_handle hh;
};

void producers_init(struct producer_table *table)
{
    *table = (struct producer_table){0};
    pthread_mutex_init(&table->save_lock, NULL);
    pthread_mutex_init(&table->lock, NULL);
}

void producers_fini(struct producer_table *table)
{
    HASH_CLEAR(hh, table->index);
    while (table->by_use) {
        struct producer *producer = table->by_use;
        table->by_use = producer->next;
        free(producer);
    }
    pthread_mutex_destroy(&table->lock);
    pthread_mutex_destroy(&table->save_lock);
}

/* ---- the table ---- */

static struct note_key key_of(const struct walrus_topic *topic, uint64_t producer_id)
{
    return (struct note_key){NOTE_PRODUCER, topic->id, producer_id};
}

static struct producer *find_locked(const struct producer_table *table, struct note_key key)
{
    struct producer *producer = NULL;
    /* NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): the hash reads the whole key by bytes */
    HASH_FIND(hh, table->index, &key, sizeof(key), producer);
    return producer;
}

/* False without memory. */
static bool index_locked(struct producer_table *table, struct producer *producer)
{
    HASH_ADD(hh, table->index, key, sizeof(producer->key), producer);
    table->count = HASH_COUNT(table->index);
    return producer->hh.tbl != NULL;
}

/* It follows from the table alone, so a replica that has loaded a point counts as the others do. */
static uint64_t last_use_locked(const struct producer_table *table)
{
    return table->by_use ? table->by_use->prev->use : 0;
}

/* NOLINTBEGIN(clang-analyzer-core.NullDereference,clang-analyzer-unix.Malloc): the index and the list are in step */
static void forget_locked(struct walrus_log *log, struct producer *producer)
{
    struct producer_table *table = log->producers;
    (void)notes_remove(&log->notes, producer->key);
    HASH_DEL(table->index, producer);
    table->count = HASH_COUNT(table->index);
    DL_DELETE(table->by_use, producer);
    table->saved_use = min_u64(table->saved_use, last_use_locked(table));
    free(producer);
}

static void expire_locked(struct walrus_log *log, uint64_t now_ns)
{
    struct producer_table *table = log->producers;
    while (table->by_use && now_ns > table->by_use->time_ns && now_ns - table->by_use->time_ns > IDLE_NS_MAX)
        forget_locked(log, table->by_use);
}

/* Takes over turn->spare if the producer is new. Without memory for the index, such a producer stays unknown. */
static void note_locked(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_receipt receipt,
                        uint64_t time_ns)
{
    struct producer_table *table = topic->log->producers;
    struct producer *producer = find_locked(table, key_of(topic, turn->producer.id));
    uint64_t use = last_use_locked(table) + 1;
    if (producer) {
        DL_DELETE(table->by_use, producer);
    } else {
        producer = turn->spare;
        *producer = (struct producer){.key = key_of(topic, turn->producer.id)};
        if (!index_locked(table, producer))
            return;
        turn->spare = NULL;
    }
    if (producer->epoch != turn->producer.epoch)
        producer->batch_count = 0;
    memmove(producer->batches + 1, producer->batches, sizeof(producer->batches) - sizeof(*producer->batches));
    producer->batches[0] = (struct kept_batch){turn->producer.first_number, turn->entry_count, receipt};
    producer->batch_count += producer->batch_count < BATCHES_KEPT;
    producer->epoch = turn->producer.epoch;
    producer->use = use;
    producer->time_ns = time_ns;
    DL_APPEND(table->by_use, producer);
    while (HASH_COUNT(table->index) > WALRUS_PRODUCERS_MAX)
        forget_locked(topic->log, table->by_use);
}

/* NOLINTEND(clang-analyzer-core.NullDereference,clang-analyzer-unix.Malloc) */

/* ---- appending ---- */

static enum walrus_code check_numbers(const struct producer *known, struct producer_turn *turn,
                                      struct walrus_error *error)
{
    const struct walrus_producer *producer = &turn->producer;
    uint32_t expected = 0;
    if (producer->epoch < known->epoch)
        return error_set(error, WALRUS_E_EXISTS, 0, "producer %" PRIu64 " has the epoch %" PRIu32 " now, not %" PRIu32,
                         producer->id, known->epoch, producer->epoch);
    if (producer->epoch == known->epoch) {
        for (uint32_t i = 0; i < known->batch_count; i++) {
            const struct kept_batch *batch = &known->batches[i];
            if (batch->first_number != producer->first_number || batch->entry_count != turn->entry_count)
                continue;
            turn->is_repeat = true;
            turn->receipt = batch->receipt;
            return error_set(error, WALRUS_E_EXISTS, 0, "the batch is a repeat");
        }
        expected = (known->batches[0].first_number + known->batches[0].entry_count) & PRODUCER_NUMBER_MASK;
    }
    if (producer->first_number == expected)
        return WALRUS_OK;
    return error_set(error, WALRUS_E_RANGE, 0,
                     "producer %" PRIu64 " sent the number %" PRIu32 ", but %" PRIu32 " is next", producer->id,
                     producer->first_number, expected);
}

enum walrus_code producers_admit(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_error *error)
{
    struct producer_table *table = topic->log->producers;
    if (!turn->spare && !(turn->spare = malloc(sizeof(*turn->spare))))
        return error_system(error, -ENOMEM, "check a producer");
    pthread_mutex_lock(&table->lock);
    expire_locked(topic->log, stamp_time_ns());
    const struct producer *known = find_locked(table, key_of(topic, turn->producer.id));
    enum walrus_code code = known ? check_numbers(known, turn, error) : WALRUS_OK;
    pthread_mutex_unlock(&table->lock);
    return code;
}

bool producers_knows(const struct walrus_topic *topic, uint64_t producer_id)
{
    struct producer_table *table = topic->log->producers;
    pthread_mutex_lock(&table->lock);
    const bool is_known = find_locked(table, key_of(topic, producer_id)) != nullptr;
    pthread_mutex_unlock(&table->lock);
    return is_known;
}

void producers_note(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_receipt receipt)
{
    pthread_mutex_lock(&topic->log->producers->lock);
    note_locked(topic, turn, receipt, stamp_time_ns());
    pthread_mutex_unlock(&topic->log->producers->lock);
}

/* ---- checkpoints ---- */

static struct note note_of(const struct producer *producer)
{
    struct note note = {
        .key = producer->key,
        .count = AT_BATCHES,
        .numbers = {[AT_EPOCH] = producer->epoch, [AT_USE] = producer->use, [AT_TIME] = producer->time_ns}};
    for (uint32_t i = 0; i < producer->batch_count; i++) {
        const struct kept_batch *batch = &producer->batches[i];
        note.numbers[note.count++] = (uint64_t)batch->entry_count << 32 | batch->first_number;
        note.numbers[note.count++] = batch->receipt.sequence;
        note.numbers[note.count++] = batch->receipt.offset;
    }
    return note;
}

bool producers_copy_changes(struct walrus_log *log, struct producer_changes *changes)
{
    struct producer_table *table = log->producers;
    const struct producer *first = NULL;
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    for (const struct producer *at = table->by_use; at && first != table->by_use && at->prev->use > table->saved_use;) {
        first = at = at->prev;
        count++;
    }
    changes->notes = count > 0 ? calloc(count, sizeof(*changes->notes)) : NULL;
    for (; changes->notes && first; first = first->next)
        changes->notes[changes->count++] = note_of(first);
    pthread_mutex_unlock(&table->lock);
    return count == 0 || changes->notes;
}

/* A producer may have been forgotten since it was copied, and its use may then be another's. */
enum walrus_code producers_put_changes(struct walrus_log *log, const struct producer_changes *changes,
                                       struct walrus_error *error)
{
    struct producer_table *table = log->producers;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; code == WALRUS_OK && i < changes->count; i++) {
        const struct producer *producer = find_locked(table, changes->notes[i].key);
        if (producer)
            code = notes_put(&log->notes, &changes->notes[i], error);
        if (code == WALRUS_OK && producer && producer->use == changes->notes[i].numbers[AT_USE] &&
            producer->time_ns == changes->notes[i].numbers[AT_TIME])
            table->saved_use = producer->use;
    }
    pthread_mutex_unlock(&table->lock);
    return code;
}

/* ---- loading ---- */

static bool load_producer(struct walrus_log *log, struct note_key key)
{
    struct note note = {0};
    (void)notes_get(&log->notes, key, &note, NULL);
    if (note.count < AT_BATCHES + NUMBERS_PER_BATCH) {
        (void)notes_remove(&log->notes, key);
        return true;
    }
    struct producer *producer = malloc(sizeof(*producer));
    if (!producer)
        return false;
    *producer = (struct producer){.key = key,
                                  .use = note.numbers[AT_USE],
                                  .time_ns = note.numbers[AT_TIME],
                                  .epoch = (uint32_t)note.numbers[AT_EPOCH]};
    for (size_t at = AT_BATCHES; at + NUMBERS_PER_BATCH <= note.count; at += NUMBERS_PER_BATCH) {
        const uint64_t *numbers = note.numbers + at;
        producer->batches[producer->batch_count++] =
            (struct kept_batch){(uint32_t)numbers[0], (uint32_t)(numbers[0] >> 32), {numbers[1], numbers[2]}};
    }
    if (!index_locked(log->producers, producer)) {
        free(producer);
        return false;
    }
    DL_APPEND(log->producers->by_use, producer);
    return true;
}

static int by_use(const struct producer *a, const struct producer *b)
{
    return (a->use > b->use) - (a->use < b->use);
}

bool producers_load(struct walrus_log *log, bool has_damage)
{
    size_t count = 0;
    if (has_damage)
        notes_remove_kind(&log->notes, NOTE_PRODUCER);
    struct note_key *keys = notes_keys(&log->notes, NOTE_PRODUCER, &count);
    bool has_memory = keys != NULL;
    for (size_t i = 0; has_memory && i < count; i++)
        has_memory = load_producer(log, keys[i]);
    free(keys);
    DL_SORT(log->producers->by_use, by_use);
    log->producers->saved_use = last_use_locked(log->producers);
    return has_memory;
}

bool producers_replay(struct walrus_topic *topic, const struct walrus_entry *entry)
{
    struct producer_turn turn = {0};
    if (!metadata_producer(metadata_before(entry->data), &turn.producer, &turn.entry_count))
        return true;
    const struct producer *known = find_locked(topic->log->producers, key_of(topic, turn.producer.id));
    if (known && known->batches[0].receipt.sequence >= entry->sequence)
        return true;
    turn.spare = malloc(sizeof(*turn.spare));
    if (!turn.spare)
        return false;
    /* The producer could not repeat its batch while the log was closed, so its idle time begins now. */
    note_locked(topic, &turn, (struct walrus_receipt){entry->sequence, entry->offset}, stamp_time_ns());
    free(turn.spare);
    return true;
}

void producers_forget_topic(struct walrus_topic *topic)
{
    struct producer *producer = topic->log->producers->by_use;
    while (producer) {
        struct producer *next = producer->next;
        if (producer->key.first == topic->id)
            forget_locked(topic->log, producer);
        producer = next;
    }
}

void producers_forget_lost(struct walrus_log *log, uint64_t (*end_of_topic)(uint64_t topic_id, void *context),
                           void *context)
{
    struct producer *producer = log->producers->by_use;
    while (producer) {
        struct producer *next = producer->next;
        const struct kept_batch *last = &producer->batches[0];
        if (last->receipt.sequence != WALRUS_REPEATED &&
            last->receipt.sequence + last->entry_count > end_of_topic(producer->key.first, context))
            forget_locked(log, producer);
        producer = next;
    }
}
