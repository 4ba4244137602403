/* cut_load.c - see cut_load.h. */
#include "cut_load.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "../support/random.h"
#include "cut_entry.h"
#include "store/files/position_file.h"

struct worker {
    struct cut_ledger *ledger;
    struct cut_access *access;
    struct random_source random;
    unsigned number; /* of the writer or consumer */
    uint64_t share;  /* how much is left to do */
    uint32_t batches;
};

static void rest(uint64_t most_us, struct random_source *source)
{
    nanosleep(&(struct timespec){.tv_nsec = (long)random_below(source, most_us * 1000)}, NULL);
}

static void stopped(struct worker *worker, const char *what, const char *why)
{
    if (!atomic_load(&worker->ledger->disk_fails))
        cut_finding(worker->ledger, "%s failed before the cut: %s", what, why);
}

static bool each(const struct worker *worker)
{
    return worker->access->setup->sync.mode == WALRUS_SYNC_EACH;
}

/* ---- writers ---- */

/* The next entry of this writer in the topic, noted as issued. */
static struct cut_piece issue(struct worker *worker, unsigned topic, uint32_t batch, uint32_t batch_count, char *buffer)
{
    struct cut_progress *progress = &worker->ledger->now.entries[topic][worker->number];
    uint64_t number = atomic_fetch_add(&progress->issued, 1);
    struct cut_entry entry = {cut_identity(worker->ledger->now.life, worker->number, number), batch, batch_count};
    return (struct cut_piece){topic, buffer, cut_entry_fill(&entry, topic, buffer), CUT_NOT_TOLD};
}

/* `number`: of the entry among those of this writer in the topic. */
static void note(struct worker *worker, const struct cut_piece *piece, uint64_t number, bool durable)
{
    struct cut_ledger *ledger = worker->ledger;
    struct cut_progress *progress = &ledger->now.entries[piece->topic][worker->number];
    if (piece->sequence < CUT_ENTRIES_MAX) {
        cut_raise(&ledger->sequence_ends[piece->topic], piece->sequence + 1);
        atomic_store(&ledger->sequences[piece->topic][piece->sequence],
                     cut_identity(ledger->now.life, worker->number, number));
    }
    if (durable)
        cut_raise(&progress->durable, number + 1);
    cut_raise(&progress->acknowledged, number + 1);
}

static void *appender(void *context)
{
    struct worker *worker = context;
    static const unsigned topics[CUT_WRITERS][2] = {{0, 0}, {0, 1}, {1, 1}, {2, 3}, {2, 3}};
    char *buffer = malloc(CUT_ENTRY_BYTES_MAX);
    char why[200];
    for (; buffer && worker->share > 0; worker->share--) {
        unsigned topic = topics[worker->number][random_below(&worker->random, 2)];
        bool durable = random_percent(&worker->random, 2);
        uint64_t number = atomic_load(&worker->ledger->now.entries[topic][worker->number].issued);
        struct cut_piece piece = issue(worker, topic, 0, 0, buffer);
        if (!worker->access->ops->append(worker->access, &piece, durable, why)) {
            stopped(worker, "append", why);
            break;
        }
        note(worker, &piece, number, durable || each(worker));
        if (random_percent(&worker->random, 30))
            rest(400, &worker->random);
    }
    free(buffer);
    return NULL;
}

/* One batch: of writer 2 in topic 1, of writer 3 over all. */
static bool append_batch(struct worker *worker, char *buffers)
{
    struct cut_piece pieces[CUT_PIECES_MAX];
    uint64_t numbers[CUT_PIECES_MAX];
    uint32_t count = (uint32_t)random_between(&worker->random, 2, CUT_PIECES_MAX);
    uint32_t batch = ++worker->batches;
    bool durable = worker->access->ops->acknowledge != NULL && random_percent(&worker->random, 5);
    char why[200];
    for (uint32_t i = 0; i < count; i++) {
        unsigned topic = worker->number == 2 ? 1 : (unsigned)random_below(&worker->random, CUT_TOPICS);
        numbers[i] = atomic_load(&worker->ledger->now.entries[topic][worker->number].issued);
        pieces[i] = issue(worker, topic, batch, count, buffers + (size_t)i * CUT_ENTRY_BYTES_MAX);
    }
    if (!worker->access->ops->batch(worker->access, pieces, count, durable, why)) {
        stopped(worker, "batch", why);
        return false;
    }
    for (uint32_t i = 0; i < count; i++)
        note(worker, &pieces[i], numbers[i], durable || each(worker));
    return true;
}

static void *batcher(void *context)
{
    struct worker *worker = context;
    char *buffers = malloc((size_t)CUT_PIECES_MAX * CUT_ENTRY_BYTES_MAX);
    for (worker->share /= CUT_PIECES_MAX / 2; buffers && worker->share > 0 && append_batch(worker, buffers);
         worker->share--) {
        if (random_percent(&worker->random, 30))
            rest(800, &worker->random);
    }
    free(buffers);
    return NULL;
}

/* ---- syncs ---- */

/* Syncs topics first .. end - 1: what was acknowledged in them before is durable then. */
static bool sync_topics(struct worker *worker, unsigned first, unsigned end)
{
    struct cut_life *now = &worker->ledger->now;
    uint64_t before[CUT_TOPICS][CUT_WRITERS];
    char why[200];
    for (unsigned topic = first; topic < end; topic++) {
        for (unsigned writer = 0; writer < CUT_WRITERS; writer++)
            before[topic][writer] = atomic_load(&now->entries[topic][writer].acknowledged);
    }
    bool done = end - first == 1 ? worker->access->ops->sync(worker->access, first, why)
                                 : worker->access->ops->sync_all(worker->access, why);
    if (!done) {
        stopped(worker, "sync", why);
        return false;
    }
    for (unsigned topic = first; topic < end; topic++) {
        for (unsigned writer = 0; writer < CUT_WRITERS; writer++)
            cut_raise(&now->entries[topic][writer].durable, before[topic][writer]);
    }
    return true;
}

static void *syncer(void *context)
{
    struct worker *worker = context;
    bool going = true;
    for (worker->share = 400; going && worker->share > 0; worker->share--) {
        rest(6000, &worker->random);
        unsigned topic = (unsigned)random_below(&worker->random, CUT_TOPICS);
        if (worker->access->ops->sync_all && random_percent(&worker->random, 10))
            going = sync_topics(worker, 0, CUT_TOPICS);
        else if (random_percent(&worker->random, 50))
            going = sync_topics(worker, topic, topic + 1);
        for (topic = 0; topic < CUT_TOPICS; topic++)
            cut_raise(&worker->ledger->now.told_durable[topic],
                      worker->access->ops->told_durable(worker->access, topic));
    }
    return NULL;
}

/* ---- consumers ---- */

/* A job that an earlier life has taken must not count as a first delivery. */
static bool check_deliveries(struct worker *worker, struct cut_consumer *consumer, uint64_t first, uint64_t count)
{
    char why[200];
    for (uint64_t job = first; job < first + count && job < atomic_load(&consumer->taken_end); job++) {
        uint32_t deliveries = 0;
        if (!worker->access->ops->deliveries(worker->access, job, &deliveries, why)) {
            stopped(worker, "deliveries", why);
            return false;
        }
        if (deliveries < 2)
            cut_finding(worker->ledger, "job %" PRIu64 " was taken before, but this is its first delivery", job);
    }
    cut_raise(&consumer->taken_end, first + count);
    return true;
}

/* Acknowledges what was taken, in up to three calls. */
static bool acknowledge(struct worker *worker, struct cut_consumer *consumer, uint64_t first, uint64_t count)
{
    char why[200];
    while (count > 0) {
        uint64_t part = random_between(&worker->random, 1, count);
        cut_raise(&consumer->limit, first + part);
        if (!worker->access->ops->acknowledge(worker->access, worker->number, first, part, why)) {
            stopped(worker, "acknowledge", why);
            return false;
        }
        cut_raise(&consumer->done, first + part);
        first += part;
        count -= part;
    }
    return true;
}

/* Does what the kernel may do at any time, so that a power cut leaves a position file that is out of date. */
static void write_positions_to_disk(const struct cut_setup *setup)
{
    char path[400];
    snprintf(path, sizeof(path), "%s/%s", setup->data_dir, POSITION_FILE_NAME);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)fsync(fd);
        close(fd);
    }
}

/* A reader reserves no more entries than it has read in this life. That bound needs no clock. */
static void allow_reservation(struct cut_consumer *state, uint64_t at, size_t most)
{
    uint64_t read = at - state->begin;
    cut_raise(&state->reserved_end, at + most + (read < WALRUS_RESERVE_MAX ? read : WALRUS_RESERVE_MAX));
}

static void *consumer(void *context)
{
    struct worker *worker = context;
    struct cut_consumer *state = &worker->ledger->now.consumers[worker->number];
    bool acknowledges = worker->number == CUT_ACKNOWLEDGE && worker->access->ops->acknowledge;
    const struct cut_setup *setup = worker->access->setup;
    bool reserves = setup->reserves && !acknowledges && state->margin == 0;
    bool is_fast = reserves && (setup->has_fast_reader || random_percent(&worker->random, 70));
    uint64_t at = state->begin;
    for (; worker->share > 0; worker->share--) {
        const bool is_single = reserves && setup->has_fast_reader;
        size_t most = is_single ? 1 : (size_t)random_between(&worker->random, 1, 4), count = 0;
        uint64_t first = CUT_NOT_TOLD;
        char why[200];
        if (!acknowledges)
            cut_raise(&state->limit, at + most);
        if (reserves && !setup->reserves_unagreed)
            allow_reservation(state, at, most);
        if (!worker->access->ops->consume(worker->access, worker->number, most, &first, &count, why)) {
            stopped(worker, "consume", why);
            break;
        }
        if (count > 0 && first != CUT_NOT_TOLD && first != at) {
            cut_finding(worker->ledger, "consumer %u got entry %" PRIu64 " where %" PRIu64 " was due", worker->number,
                        first, at);
            break;
        }
        if (acknowledges && !(check_deliveries(worker, state, at, count) && acknowledge(worker, state, at, count)))
            break;
        at += count;
        cut_raise(&state->done, at);
        if (reserves && random_percent(&worker->random, 8))
            write_positions_to_disk(setup);
        rest(count == 0 ? 4000 : is_fast ? 20 : 300, &worker->random);
    }
    return NULL;
}

/* ---- names ---- */

static void *namer(void *context)
{
    struct worker *worker = context;
    struct cut_life *now = &worker->ledger->now;
    char name[16], why[200];
    for (;
         worker->share > 0 && now->name_count<CUT_NAMES_MAX; worker->share -= worker->share> 20 ? 20 : worker->share) {
        unsigned made = (unsigned)atomic_load(&now->name_count);
        snprintf(name, sizeof(name), "n%u", made);
        atomic_store(&now->names[made], CUT_NAME_UNSURE);
        atomic_store(&now->name_count, made + 1);
        if (!worker->access->ops->make_name(worker->access, name, why)) {
            stopped(worker, "create", why);
            break;
        }
        atomic_store(&now->names[made], CUT_NAME_PRESENT);
        rest(5000, &worker->random);
        unsigned old = (unsigned)random_below(&worker->random, made + 1);
        if (atomic_load(&now->names[old]) != CUT_NAME_PRESENT)
            continue;
        snprintf(name, sizeof(name), "n%u", old);
        atomic_store(&now->names[old], CUT_NAME_UNSURE);
        if (!worker->access->ops->remove_name(worker->access, name, why)) {
            stopped(worker, "delete", why);
            break;
        }
        atomic_store(&now->names[old], CUT_NAME_ABSENT);
    }
    return NULL;
}

/* ---- all of them ---- */

void cut_load(struct cut_ledger *ledger, struct cut_access *access, uint64_t seed)
{
    struct part {
        void *(*run)(void *);
        unsigned number;
        unsigned percent; /* of the lives have it */
    };
    static const struct part parts[] = {
        {appender, 0, 80}, {appender, 1, 50}, {batcher, 2, 50},  {batcher, 3, 60},  {appender, 4, 50},
        {syncer, 0, 60},   {consumer, 0, 40}, {consumer, 1, 40}, {consumer, 2, 40}, {namer, 0, 30},
    };
    enum { PARTS = sizeof(parts) / sizeof(*parts) };
    struct random_source random = {seed};
    struct worker workers[PARTS];
    pthread_t threads[PARTS];
    bool started[PARTS] = {false};
    bool has_fast_reader = access->setup->has_fast_reader;
    if (has_fast_reader)
        appender(&(struct worker){.ledger = ledger, .access = access, .random = {seed}, .share = CUT_BACKLOG});
    for (unsigned i = 0; i < PARTS; i++) {
        bool is_fast_reader = has_fast_reader && parts[i].run == consumer && parts[i].number == CUT_CONSUME_STRICT;
        if (!random_percent(&random, parts[i].percent) && !is_fast_reader)
            continue;
        workers[i] = (struct worker){.ledger = ledger,
                                     .access = access,
                                     .random = {random_mix(seed, i)},
                                     .number = parts[i].number,
                                     .share = random_between(&random, is_fast_reader ? CUT_BACKLOG : 20, 1500)};
        started[i] = pthread_create(&threads[i], NULL, parts[i].run, &workers[i]) == 0;
    }
    for (unsigned i = 0; i < PARTS; i++) {
        if (started[i])
            pthread_join(threads[i], NULL);
    }
}
