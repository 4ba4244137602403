#include "store/queue/queue_round.h"

#include "base/bytes.h"
#include "store/files/must.h"
#include "store/state/log_state.h"

/* With more bytes to copy, a sync of the file is as cheap. */
#define RECORD_BYTES_MAX 32768U

static bool has_durable_jobs(struct walrus_topic *jobs, uint64_t end)
{
    if (atomic_load(&jobs->durable_sequence) >= end || jobs->log->is_replica)
        return true;
    pthread_mutex_lock(&jobs->lock);
    const uint64_t durable = topic_durable_sequence_locked(jobs);
    topic_set_durable_locked(jobs, durable);
    pthread_mutex_unlock(&jobs->lock);
    return durable >= end;
}

static bool has_journal(struct walrus_log *log)
{
    return !log->is_replica && journal_takes_rounds(&log->journal, log->options.free_bytes_min);
}

bool queue_round_saves_sync(struct walrus_topic *jobs, uint64_t end)
{
    return !has_durable_jobs(jobs, end) && has_journal(jobs->log);
}

enum walrus_code queue_round_begin(struct queue_round *round, struct walrus_topic *jobs, uint64_t end,
                                   struct walrus_error *error)
{
    *round = (struct queue_round){.log = jobs->log};
    if (!has_journal(jobs->log))
        round->frame.state = ROUND_UNFIT;
    if (has_durable_jobs(jobs, end))
        return WALRUS_OK;
    if (round->frame.state == ROUND_UNFIT)
        return topic_make_durable(jobs, end, NULL, 0, error);
    pthread_mutex_lock(&jobs->append_lock);
    round->reach = topic_reach(jobs);
    topic_add_to_round(jobs, &round->frame);
    pthread_mutex_unlock(&jobs->append_lock);
    if (round->frame.state == ROUND_OPEN) {
        round->jobs = jobs;
        return WALRUS_OK;
    }
    journal_round_end(&jobs->log->journal, &round->frame);
    round->frame.state = ROUND_OPEN;
    enum walrus_code code = topic_make_durable(jobs, end, NULL, 0, error);
    if (code == WALRUS_OK && round->reach.is_visible)
        topic_note_durable_reach(jobs, &round->reach);
    return code;
}

/* How far the file was written when the round copied it. */
struct queue_reach {
    uint64_t end;
    uint64_t ticket;
    uint64_t size;
};

static void add_records_locked(struct queue_file *file, struct journal_round *frame)
{
    struct queue_rounds *rounds = &file->rounds;
    MUST(rounds->durable_end <= file->end);
    const struct journal_range range = {.offset = rounds->durable_end,
                                        .length = (uint32_t)(file->end - rounds->durable_end),
                                        .is_of_queue = true,
                                        .file_id = rounds->edition};
    uint8_t *bytes = NULL;
    if (file->end <= min_u64(rounds->durable_size, rounds->durable_end + RECORD_BYTES_MAX) &&
        !rounds->has_unsure_header && sync_point_failed(&file->sync) == 0)
        bytes = journal_round_add(frame, &rounds->home, &range);
    if (bytes && io_full_read(file->file, bytes, range.length, range.offset) == 0)
        rounds->is_in_journal = true;
    else
        frame->state = ROUND_UNFIT;
}

static enum walrus_code sync_files(struct queue_round *round, struct walrus_error *error)
{
    /* Unlike topic_make_durable(), this allows the caller to hold the append_lock of the jobs. */
    enum walrus_code code = round->jobs ? topic_await_writes(round->jobs, NULL, 0, error) : WALRUS_OK;
    return code == WALRUS_OK ? queue_file_sync(round->log->queue, error) : code;
}

enum walrus_code queue_round_sync(struct queue_round *round, struct walrus_error *error)
{
    struct queue_file *file = round->log->queue;
    struct queue_rounds *rounds = &file->rounds;
    if (file->is_replica)
        return WALRUS_OK;
    MUST(atomic_load(&file->moves) > 0); /* so no compaction moves the records */
    if (!round->frame.frame)             /* only the queue file needs a sync */
        round->frame.state = ROUND_UNFIT;
    pthread_mutex_lock(&file->lock);
    const struct queue_reach reach = {file->end, atomic_load(&file->sync.written), file->size};
    add_records_locked(file, &round->frame);
    pthread_mutex_unlock(&file->lock);

    round->was_offered = round->frame.state == ROUND_OPEN;
    const bool is_in_journal = journal_round_commit(&round->log->journal, &round->frame);
    enum walrus_code code = is_in_journal ? WALRUS_OK : sync_files(round, error);
    if (code != WALRUS_OK)
        return code;
    if (round->jobs)
        topic_note_durable_reach(round->jobs, &round->reach);
    pthread_mutex_lock(&file->lock);
    rounds->durable_end = max_u64(rounds->durable_end, reach.end);
    rounds->durable_ticket = max_u64(rounds->durable_ticket, reach.ticket);
    if (!is_in_journal)
        rounds->durable_size = max_u64(rounds->durable_size, reach.size);
    pthread_mutex_unlock(&file->lock);
    return WALRUS_OK;
}

void queue_round_end(struct queue_round *round)
{
    journal_round_end(&round->log->journal, &round->frame);
}
