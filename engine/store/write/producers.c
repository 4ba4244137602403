#include "store/write/producers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>
#include <utlist.h>

#include "base/error.h"
#include "base/stamp.h"
#include "format/metadata.h"
#include "store/read/seek.h"
#include "store/state/log_state.h"
#include "store/topic/topic_table.h"

#define BATCHES_KEPT 5U
#define IDLE_NS_MAX (UINT64_C(24) * 3600 * 1000000000)
#define REPLAY_READ_BYTES ((size_t)1 << 20)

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

static enum walrus_code put_replay(struct walrus_topic *topic, uint64_t sequence, struct walrus_error *error)
{
    const struct note note = {.key = {NOTE_REPLAY, topic->id}, .count = 1, .numbers = {sequence}};
    return notes_put(&topic->log->notes, &note, error);
}

static void list_topic(struct walrus_topic *topic, uint64_t replay_from)
{
    struct producer_table *table = topic->log->producers;
    pthread_mutex_lock(&table->lock);
    DL_APPEND2(table->topics, topic, producers.prev, producers.next);
    topic->producers.replay_from = replay_from;
    pthread_mutex_unlock(&table->lock);
    topic->producers.is_listed = true;
}

/* Before the topic's first batch since the open. A crash may take back the topic itself, and then reuse its id. */
static enum walrus_code begin_replay(struct walrus_topic *topic, struct walrus_error *error)
{
    struct walrus_log *log = topic->log;
    uint64_t from = max_u64(atomic_load(&topic->durable_sequence), atomic_load(&topic->first.sequence));
    enum walrus_code code = catalog_wait(&log->catalog, atomic_load(&topic->catalog_ticket), error);
    if (code == WALRUS_OK)
        code = put_replay(topic, from, error);
    if (code == WALRUS_OK)
        code = notes_sync(&log->notes, error);
    if (code == WALRUS_OK)
        list_topic(topic, from);
    else
        (void)notes_remove(&log->notes, (struct note_key){NOTE_REPLAY, topic->id});
    return code;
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
    if (code != WALRUS_OK || topic->producers.is_listed || topic->log->is_replica)
        return code;
    return begin_replay(topic, error);
}

void producers_note(struct walrus_topic *topic, struct producer_turn *turn, struct walrus_receipt receipt)
{
    pthread_mutex_lock(&topic->log->producers->lock);
    note_locked(topic, turn, receipt, stamp_time_ns());
    pthread_mutex_unlock(&topic->log->producers->lock);
}

void producers_detach(struct walrus_topic *topic)
{
    struct producer_table *table = topic->log->producers;
    if (!topic->producers.is_listed)
        return;
    pthread_mutex_lock(&table->lock);
    DL_DELETE2(table->topics, topic, producers.prev, producers.next);
    pthread_mutex_unlock(&table->lock);
    (void)notes_remove(&topic->log->notes, (struct note_key){NOTE_REPLAY, topic->id});
}

/* ---- checkpoints ---- */

struct saved_topic {
    struct walrus_topic *topic; /* with a reference */
    uint64_t end;
};

struct saving {
    struct walrus_log *log;
    struct saved_topic *topics;
    size_t topic_count;
    struct note *notes;
    size_t note_count;
};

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

/* False without memory, as the next. */
static bool find_ends(struct saving *saving)
{
    struct producer_table *table = saving->log->producers;
    struct walrus_topic *topic = NULL;
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    DL_COUNT2(table->topics, topic, count, producers.next);
    saving->topics = count > 0 ? calloc(count, sizeof(*saving->topics)) : NULL;
    for (topic = table->topics; saving->topics && topic; topic = topic->producers.next) {
        if (topic_try_acquire(topic))
            saving->topics[saving->topic_count++].topic = topic;
    }
    pthread_mutex_unlock(&table->lock);
    for (size_t i = 0; i < saving->topic_count; i++) {
        topic = saving->topics[i].topic;
        pthread_mutex_lock(&topic->append_lock);
        saving->topics[i].end = topic->writer.next_sequence;
        pthread_mutex_unlock(&topic->append_lock);
    }
    return count == 0 || saving->topics;
}

static bool copy_changed(struct saving *saving)
{
    struct producer_table *table = saving->log->producers;
    const struct producer *first = NULL;
    size_t count = 0;
    pthread_mutex_lock(&table->lock);
    for (const struct producer *at = table->by_use; at && first != table->by_use && at->prev->use > table->saved_use;) {
        first = at = at->prev;
        count++;
    }
    saving->notes = count > 0 ? calloc(count, sizeof(*saving->notes)) : NULL;
    for (; saving->notes && first; first = first->next)
        saving->notes[saving->note_count++] = note_of(first);
    pthread_mutex_unlock(&table->lock);
    return count == 0 || saving->notes;
}

/* A producer may have been forgotten since it was copied, and its use may then be another's. */
static enum walrus_code put_changed(const struct saving *saving, struct walrus_error *error)
{
    struct producer_table *table = saving->log->producers;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; code == WALRUS_OK && i < saving->note_count; i++) {
        const struct producer *producer = find_locked(table, saving->notes[i].key);
        if (producer)
            code = notes_put(&saving->log->notes, &saving->notes[i], error);
        if (code == WALRUS_OK && producer && producer->use == saving->notes[i].numbers[AT_USE] &&
            producer->time_ns == saving->notes[i].numbers[AT_TIME])
            table->saved_use = producer->use;
    }
    pthread_mutex_unlock(&table->lock);
    return code;
}

static bool has_grown(const struct saving *saving)
{
    for (size_t i = 0; i < saving->topic_count; i++) {
        if (saving->topics[i].end != saving->topics[i].topic->producers.replay_from)
            return true;
    }
    return false;
}

static enum walrus_code move_replays(const struct saving *saving, bool is_last, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < saving->topic_count; i++) {
        struct walrus_topic *topic = saving->topics[i].topic;
        if (is_last)
            (void)notes_remove(&saving->log->notes, (struct note_key){NOTE_REPLAY, topic->id});
        else if (saving->topics[i].end != topic->producers.replay_from)
            code = put_replay(topic, saving->topics[i].end, error);
    }
    if (code == WALRUS_OK)
        code = notes_sync(&saving->log->notes, error);
    for (size_t i = 0; code == WALRUS_OK && i < saving->topic_count; i++)
        saving->topics[i].topic->producers.replay_from = saving->topics[i].end;
    return code;
}

/* The order matters: the entries, then the producers that name them, then the places from which to replay. */
static enum walrus_code save(struct saving *saving, bool is_last, struct walrus_error *error)
{
    struct walrus_log *log = saving->log;
    if (!find_ends(saving) || !copy_changed(saving))
        return error_system(error, -ENOMEM, "save the producers");
    if (saving->note_count == 0 && (is_last ? saving->topic_count == 0 : !has_grown(saving)))
        return WALRUS_OK;
    enum walrus_code code = log->is_replica ? WALRUS_OK : log_sync(log, error);
    if (code == WALRUS_OK)
        code = put_changed(saving, error);
    if (code == WALRUS_OK)
        code = notes_sync(&log->notes, error);
    return code == WALRUS_OK ? move_replays(saving, is_last, error) : code;
}

enum walrus_code producers_save(struct walrus_log *log, bool is_last, struct walrus_error *error)
{
    struct saving saving = {.log = log};
    pthread_mutex_lock(&log->producers->save_lock);
    enum walrus_code code = save(&saving, is_last, error);
    pthread_mutex_unlock(&log->producers->save_lock);
    for (size_t i = 0; i < saving.topic_count; i++)
        topic_release(saving.topics[i].topic);
    free(saving.topics);
    free(saving.notes);
    return code;
}

void producers_before_trim(struct walrus_topic *topic, uint64_t sequence)
{
    if (topic->producers.is_listed && sequence > topic->producers.replay_from)
        (void)producers_save(topic->log, false, NULL);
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

static bool load_table(struct walrus_log *log, bool has_damage)
{
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_PRODUCER, &count);
    bool has_memory = keys != NULL;
    for (size_t i = 0; has_memory && i < count; i++) {
        if (has_damage)
            (void)notes_remove(&log->notes, keys[i]);
        else
            has_memory = load_producer(log, keys[i]);
    }
    free(keys);
    DL_SORT(log->producers->by_use, by_use);
    log->producers->saved_use = last_use_locked(log->producers);
    return has_memory;
}

/* The notes may know the batch already. False without memory. */
static bool replay_entry(struct walrus_topic *topic, const struct walrus_entry *entry)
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
    note_locked(topic, &turn, (struct walrus_receipt){entry->sequence, entry->offset}, entry->time_ns);
    free(turn.spare);
    return true;
}

/* A producer whose later batches may be missing would be refused for good, whereas an unknown one can go on. */
static void forget_topic(struct walrus_topic *topic)
{
    struct producer *producer = topic->log->producers->by_use;
    while (producer) {
        struct producer *next = producer->next;
        if (producer->key.first == topic->id)
            forget_locked(topic->log, producer);
        producer = next;
    }
}

static enum walrus_code replay(struct walrus_topic *topic, uint64_t from, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = REPLAY_READ_BYTES};
    struct walrus_entries entries = {0};
    struct walrus_position position = {.sequence = from};
    struct walrus_error own;
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && position.sequence < topic->writer.next_sequence) {
        uint64_t before = position.sequence;
        code = topic_read_with_producers(topic, &position, &limits, &entries, &own);
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++) {
            if (!replay_entry(topic, &entries.items[i]))
                code = error_system(&own, -ENOMEM, "load the producers");
        }
        if (code == WALRUS_E_DAMAGED) {
            uint64_t skipped = 0;
            forget_topic(topic);
            code = topic_skip_damage(topic, &position, &skipped, &own);
        }
        if (position.sequence == before)
            break;
    }
    walrus_entries_free(&entries);
    if (code == WALRUS_E_NO_MEMORY)
        return error_pass(error, code, &own);
    if (position.sequence < topic->writer.next_sequence)
        forget_topic(topic);
    return WALRUS_OK;
}

struct topic_list {
    struct walrus_topic **items; /* the table keeps them alive during recovery */
    size_t count;
};

static enum walrus_code collect(struct walrus_topic *topic, void *context, struct walrus_error *error)
{
    struct topic_list *list = context;
    (void)error;
    list->items[list->count++] = topic;
    return WALRUS_OK;
}

static int by_id(const void *a, const void *b)
{
    uint64_t x = (*(struct walrus_topic *const *)a)->id;
    uint64_t y = (*(struct walrus_topic *const *)b)->id;
    return (x > y) - (x < y);
}

static int id_is(const void *id, const void *topic)
{
    uint64_t x = *(const uint64_t *)id;
    uint64_t y = (*(struct walrus_topic *const *)topic)->id;
    return (x > y) - (x < y);
}

static struct walrus_topic *topic_with(const struct topic_list *list, uint64_t id)
{
    struct walrus_topic **found = bsearch(&id, (void *)list->items, list->count, sizeof(struct walrus_topic *), id_is);
    return found ? *found : NULL;
}

/* Only damage can have taken the entries that a note names. */
static void forget_lost_batches(struct walrus_log *log, const struct topic_list *list)
{
    struct producer *producer = log->producers->by_use;
    while (producer) {
        struct producer *next = producer->next;
        const struct walrus_topic *topic = topic_with(list, producer->key.first);
        const struct kept_batch *last = &producer->batches[0];
        if (topic && last->receipt.sequence + last->entry_count > topic->writer.next_sequence)
            forget_locked(log, producer);
        producer = next;
    }
}

static enum walrus_code replay_topic(struct walrus_topic *topic, struct walrus_error *error)
{
    struct note note = {0};
    (void)notes_get(&topic->log->notes, (struct note_key){NOTE_REPLAY, topic->id}, &note, NULL);
    uint64_t from = note.numbers[0];
    if (from < topic->first.sequence)
        forget_topic(topic);
    if (!topic->log->is_replica && from <= topic->writer.next_sequence)
        list_topic(topic, from);
    return replay(topic, max_u64(from, topic->first.sequence), error);
}

static enum walrus_code replay_topics(struct walrus_log *log, const struct note_key *keys, size_t count,
                                      struct walrus_error *error)
{
    struct topic_list list = {
        calloc(log->names.topic_count + log->names.unlinked_count + 1, sizeof(struct walrus_topic *))};
    if (!list.items)
        return error_system(error, -ENOMEM, "load the producers");
    enum walrus_code code = topic_table_each(&log->names, collect, &list, error);
    qsort((void *)list.items, list.count, sizeof(struct walrus_topic *), by_id);
    forget_lost_batches(log, &list);
    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        struct walrus_topic *topic = topic_with(&list, keys[i].first);
        if (topic)
            code = replay_topic(topic, error);
        if (!topic || !topic->producers.is_listed)
            (void)notes_remove(&log->notes, keys[i]);
    }
    free((void *)list.items);
    return code;
}

enum walrus_code producers_load(struct walrus_log *log, bool has_damage, struct walrus_error *error)
{
    size_t count = 0;
    struct note_key *keys = notes_keys(&log->notes, NOTE_REPLAY, &count);
    enum walrus_code code = WALRUS_OK;
    if (!keys || !load_table(log, has_damage))
        code = error_system(error, -ENOMEM, "load the producers");
    else if (count > 0 || log->producers->by_use)
        code = replay_topics(log, keys, count, error);
    free(keys);
    return code;
}
