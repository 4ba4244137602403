/* consumer_peek.c - reads the entries that a group gets next, without consuming them. */
#include "service/consumer/consumer_state.h"

#include <sys/param.h>

#include <walrus/walrus_metadata.h>

#include "service/base/buffer.h"
#include "service/base/clock.h"

enum walrus_code consumer_peek_begin(struct consumer *consumer, struct consumer_peek *peek, struct walrus_error *error)
{
    uint64_t sequence = 0;
    struct walrus_run run = {0};
    enum walrus_code code = service_cursor_get(consumer->cursor, &sequence, error); /* waits for the other nodes */
    /* Jobs that wait for their key can lie before the cursor, so the search starts at 0. */
    if (code == WALRUS_OK)
        code = service_cursor_find_run(consumer->cursor, WALRUS_RUN_NEXT, 0, &run, error);
    *peek = (struct consumer_peek){.position = {.sequence = run.first}, .run = run};
    return code;
}

/* The runs leave out only those entries that a take has already passed over. False: only the listing can tell. */
static bool header_is_due(const struct walrus_entry *entry)
{
    uint64_t due_ns = 0;
    if (walrus_metadata_is_redriven(walrus_entry_metadata(entry)))
        return false;
    (void)walrus_metadata_not_before(walrus_entry_metadata(entry), entry->time_ns, &due_ns, NULL);
    return due_ns == 0 || due_ns <= realtime_ns();
}

/* Which jobs are due although their header is not, because an operator has rescheduled or redriven them. */
struct due_jobs {
    struct service_topic *topic;
    const char *group;
    uint64_t known_end;      /* the list is complete before this sequence */
    struct buffer sequences; /* of due jobs, ascending */
    size_t passed;           /* so many of them lie behind */
    bool is_listed;          /* false: nothing was asked, or the listing has failed */
};

static void add_due_job(const struct service_job *job, void *context)
{
    struct due_jobs *due = context;
    buffer_append(&due->sequences, &job->sequence, sizeof job->sequence);
}

static enum walrus_code list_due_jobs(struct due_jobs *due, uint64_t from, size_t most, struct walrus_error *error)
{
    struct service_job_page page = {.from = from,
                                    .states = WALRUS_JOB_READY | WALRUS_JOB_WAITING,
                                    .max_jobs = most,
                                    .visit = add_due_job,
                                    .context = due};
    buffer_clear(&due->sequences);
    due->passed = 0;
    enum walrus_code code = service_jobs_list(due->topic, due->group, &page, error);
    due->is_listed = code == WALRUS_OK;
    due->known_end = due->is_listed ? page.from : UINT64_MAX;
    if (due->sequences.failed)
        return service_fail_memory(error, "peek");
    /* The read itself reports damage, when it gets there. */
    return code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}

/* The first sequence from `from` on that may be due. */
static uint64_t next_due(struct due_jobs *due, uint64_t from)
{
    const uint64_t *sequences = (const void *)due->sequences.bytes;
    size_t count = due->sequences.length / sizeof *sequences;
    while (due->passed < count && sequences[due->passed] < from)
        due->passed++;
    return due->passed < count ? sequences[due->passed] : due->known_end;
}

/* Drops the entries that are held, acknowledged or not due. Reading past a short gap costs less than a seek. */
static enum walrus_code keep_next(struct consumer *consumer, struct due_jobs *due, struct walrus_run *run,
                                  struct walrus_entries *entries, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    size_t kept = 0;
    for (size_t i = 0; i < entries->count && code == WALRUS_OK; i++) {
        uint64_t sequence = entries->items[i].sequence;
        if (sequence >= run->end)
            code = service_cursor_find_run(consumer->cursor, WALRUS_RUN_NEXT, sequence, run, error);
        if (code != WALRUS_OK || sequence < run->first)
            continue;
        bool is_due = header_is_due(&entries->items[i]);
        if (!is_due && sequence >= due->known_end)
            code = list_due_jobs(due, sequence, entries->count - i, error);
        if (is_due || next_due(due, sequence) == sequence)
            entries->items[kept++] = entries->items[i];
    }
    entries->count = kept;
    walrus_entries_hide_redrive(entries);
    return code;
}

/* Passes the jobs for later without fetching their entries. */
static enum walrus_code skip_later(struct due_jobs *due, struct walrus_position *position, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info(due->topic, &info, error);
    uint64_t sequence = position->sequence;
    while (code == WALRUS_OK && sequence < info.next_sequence) {
        code = list_due_jobs(due, sequence, 1, error);
        if (!due->is_listed)
            break;
        sequence = MIN(next_due(due, sequence), info.next_sequence);
        if (due->sequences.length > 0)
            break;
    }
    if (sequence > position->sequence)
        *position = (struct walrus_position){.sequence = sequence};
    return code;
}

enum walrus_code consumer_peek(struct consumer *consumer, struct service_topic *topic, struct consumer_peek *peek,
                               const struct walrus_read_limits *limits, struct walrus_entries *entries,
                               struct walrus_error *error)
{
    for (;;) {
        enum walrus_code code = WALRUS_OK;
        if (peek->position.sequence >= peek->run.end)
            code =
                service_cursor_find_run(consumer->cursor, WALRUS_RUN_NEXT, peek->position.sequence, &peek->run, error);
        if (code != WALRUS_OK)
            return code;
        if (peek->position.sequence < peek->run.first)
            peek->position = (struct walrus_position){.sequence = peek->run.first};
        struct consumer_peek after = *peek;
        code = service_read_entries(topic, &after.position, limits, entries, error);
        bool is_end = code != WALRUS_OK || entries->count == 0;
        struct due_jobs due = {.topic = topic, .group = consumer->group};
        if (!is_end)
            code = keep_next(consumer, &due, &after.run, entries, error);
        if (code == WALRUS_OK && entries->count == 0 && due.is_listed)
            code = skip_later(&due, &after.position, error);
        buffer_free(&due.sequences);
        if (!is_end && code != WALRUS_OK)
            return code;
        *peek = after;
        if (is_end || entries->count > 0)
            return code;
    }
}

/* A group without a cursor starts at the first retained entry. */
static enum walrus_code find_reported(struct service_topic *topic, const char *group, uint64_t *sequence,
                                      struct walrus_error *error)
{
    struct service_cursor_report report = {0};
    struct walrus_topic_info info = {0};
    enum walrus_code code = service_cursor_find(topic, group, &report, error);
    *sequence = report.cursor.sequence;
    if (code == WALRUS_E_NOT_FOUND && (code = service_topic_info(topic, &info, error)) == WALRUS_OK)
        *sequence = info.first_sequence;
    return code;
}

enum walrus_code consumer_position(struct service_topic *topic, const char *group, uint64_t *sequence,
                                   struct walrus_error *error)
{
    struct service_cursor *cursor = NULL;
    enum walrus_code code = service_cursor_open(topic, group, NULL, &cursor, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_BUSY ? find_reported(topic, group, sequence, error) : code;
    code = service_cursor_get(cursor, sequence, error);
    enum walrus_code closed = service_cursor_close(cursor, code == WALRUS_OK ? error : NULL);
    return code == WALRUS_OK ? closed : code;
}
