#include "tools/grep/search.h"

#include <sys/param.h>

#include "tools/grep/open_record.h"

#define STREAM_ENTRIES_MIN 256 /* for fewer, one read of entries is cheaper than the seeks in the stream */

/* One call of search_range(). */
struct pass {
    struct search *search;
    struct source *source;
    struct replay *replay;
    int status;              /* after a failure, later chunks are dropped */
    uint64_t found_sequence; /* likewise once skip_frames() has found where it ends; otherwise UINT64_MAX */
};

static bool is_over(const struct pass *pass)
{
    return pass->status != CLI_OK || pass->found_sequence != UINT64_MAX ||
           results_are_complete(&pass->search->results, pass->source) || out_is_stopped(&std_out);
}

static int report_fault(const struct pass *pass, enum chunk_fault fault)
{
    const struct cli *cli = pass->replay->cli;
    const char *name = pass->source->printer.topic;

    out_flush(&std_out);
    if (fault == CHUNK_DAMAGED)
        return cli_error(cli, CLI_DATA, "a frame of '%s' is damaged; `walrus check` lists the damage", name);
    return cli_error(cli, CLI_UNAVAILABLE, "out of memory");
}

static void finish_chunk(struct pass *pass, struct chunk *chunk)
{
    const bool has_found = chunk->spans.length > 0 || chunk->fault != CHUNK_SOUND;

    if (is_over(pass))
        return;
    if (has_found && chunk->kind == CHUNK_FRAME && pass->source->merged != nullptr) {
        pass->found_sequence = chunk->sequence;
        return;
    }
    pass->source->unmatched_bytes = has_found ? 0 : pass->source->unmatched_bytes + chunk->end - chunk->start;
    if (chunk->may_go_on)
        open_record_add(&pass->search->results, pass->source, chunk);
    else
        results_add(&pass->search->results, pass->source, chunk);
    if (chunk->fault != CHUNK_SOUND)
        pass->status = report_fault(pass, chunk->fault);
}

static void finish_chunks(struct pass *pass)
{
    for (struct chunk *chunk; (chunk = pool_take(&pass->search->pool)) != NULL;)
        finish_chunk(pass, chunk);
}

/* `end` is open_record_flush() or open_record_close(). */
static void finish_record(struct pass *pass, enum chunk_fault (*end)(struct results *, struct source *))
{
    const enum chunk_fault fault = is_over(pass) ? CHUNK_SOUND : end(&pass->search->results, pass->source);

    if (fault != CHUNK_SOUND)
        pass->status = report_fault(pass, fault);
}

static struct chunk *vacant_chunk(struct pass *pass)
{
    if (pool_vacant(&pass->search->pool) == NULL)
        finish_chunk(pass, pool_take(&pass->search->pool));
    struct chunk *chunk = pool_vacant(&pass->search->pool);
    chunk->needs_no_spans = pass->source->counting == COUNTING_LINES;
    chunk->may_go_on = pass->search->selection.joins_lines && !chunk->needs_no_spans;
    return chunk;
}

/*
 * Finds up to where the frames are searched. A seek decodes a frame, so usually the last frame is left for the next
 * list, and its head gives the position.
 */
static bool find_end_of_frames(const struct runs *runs, struct wire_reader list, struct walrus_position *end)
{
    struct walrus_frame frame;
    uint64_t offset = runs->done.offset;

    *end = runs->done;
    while (frames_next(&list, &frame) != NULL) {
        if (frame.offset > offset || offset - frame.offset >= frame.stream_bytes)
            return false;
        offset = frame.offset + frame.stream_bytes;
        *end = (struct walrus_position){.sequence = frame.sequence, .offset = frame.offset};
    }
    if (offset < runs->end.offset && end->offset > runs->done.offset)
        return true;
    return offset > runs->done.offset && runs_seek(runs, offset, end) && end->offset == MIN(offset, runs->end.offset);
}

/* Returns false if the next entry is in no frame. */
static bool add_frames(struct pass *pass, struct runs *runs)
{
    struct search *search = pass->search;
    struct wire_reader list = {.at = search->frames};
    struct walrus_frame frame;
    struct walrus_position end;
    uint64_t offset = runs->done.offset;

    enum walrus_code code =
        service_read_frames(pass->replay->topic, offset, search->frames, sizeof(search->frames), &list.left, NULL);
    if (code != WALRUS_OK || !find_end_of_frames(runs, list, &end))
        return false;
    for (const uint8_t *stored;
         offset < end.offset && !is_over(pass) && (stored = frames_next(&list, &frame)) != NULL;) {
        struct chunk *chunk = vacant_chunk(pass);

        chunk->kind = CHUNK_FRAME;
        chunk->frame = frame;
        chunk->sequence = MAX(frame.sequence, runs->done.sequence);
        chunk->start = offset - frame.offset;
        offset = MIN(frame.offset + frame.stream_bytes, end.offset);
        chunk->end = offset - frame.offset;
        buffer_clear(&chunk->stored);
        buffer_append(&chunk->stored, stored, frame.stored_bytes);
        pool_add(&search->pool);
    }
    runs->done = end;
    return true;
}

static bool add_run(struct pass *pass, struct runs *runs)
{
    struct chunk *chunk = vacant_chunk(pass);
    void *room = buffer_reserve(&chunk->text, RUN_BYTES);

    chunk->kind = CHUNK_TEXT;
    chunk->text.length = room != NULL ? runs_read(runs, room) : 0;
    if (chunk->text.length == 0)
        return false;
    pool_add(&pass->search->pool);
    return true;
}

static void add_stream(struct pass *pass, uint64_t to)
{
    struct runs runs;

    if (is_over(pass) || !replay_begin_runs(pass->replay, &runs, to))
        return;
    while (runs.done.offset < runs.end.offset && !is_over(pass) && (add_frames(pass, &runs) || add_run(pass, &runs)))
        continue;
    replay_end_runs(pass->replay, &runs);
}

/*
 * A merge needs the time of each result, which only single entries have. But frames are searched several times as fast.
 * So this passes over the frames without a result, and leaves the first one that has any to be read as entries.
 */
static void skip_frames(struct pass *pass, uint64_t to)
{
    struct runs runs;

    if (!is_over(pass) && replay_begin_runs(pass->replay, &runs, to)) {
        while (runs.done.offset < runs.end.offset && !is_over(pass) && add_frames(pass, &runs))
            continue;
        finish_chunks(pass);
        runs.done.sequence = MIN(runs.done.sequence, pass->found_sequence);
        replay_end_runs(pass->replay, &runs);
    }
    pass->found_sequence = UINT64_MAX;
    pass->source->unmatched_bytes = 0;
}

/* Each frame with a result is read twice, so results must be rare. A joined record needs the time of its first line. */
static bool may_skip_frames(const struct search *search, const struct source *source)
{
    return source->unmatched_bytes >= RUN_BYTES && !search->selection.joins_lines;
}

/* Returns false if there are none. */
static bool add_entries(struct pass *pass, uint64_t to)
{
    struct chunk *chunk = vacant_chunk(pass);
    struct walrus_entries *entries = &pass->replay->entries;
    const struct walrus_entries spare = chunk->entries;

    if (is_over(pass))
        return false;
    const enum walrus_code code = replay_try_read(pass->replay, to, UINT64_MAX, &(struct walrus_error){0});
    if (code != WALRUS_OK) {
        /* The lines before a failure are printed before its message, and no failure after the last result counts. */
        finish_chunks(pass);
        if (code == WALRUS_E_DAMAGED || code == WALRUS_E_RANGE) /* the lines after a gap belong to another record */
            finish_record(pass, open_record_close);
        if (!is_over(pass))
            pass->status = replay_read(pass->replay, to, UINT64_MAX);
    }
    if (entries->count == 0)
        return false;
    chunk->kind = CHUNK_ENTRIES;
    chunk->framing = pass->source->printer.framing;
    chunk->entries = *entries;
    *entries = spare;
    pool_add(&pass->search->pool);
    /* Memory must not grow to a large entry for each chunk. */
    if (chunk->entries.items[0].length > RUN_BYTES) {
        finish_chunks(pass);
        chunk_free(chunk);
    }
    return true;
}

/* Lines before --since have numbers, but are no context. */
static void skip_lines(struct pass *pass, struct buffer *text)
{
    finish_chunks(pass);
    finish_record(pass, open_record_close);
    results_drop_context(pass->source);
    for (size_t i = 0; pass->search->results.has_numbers && i < text->length; i++)
        pass->source->lines += text->chars[i] == '\n';
    buffer_clear(text);
}

static void add_gzip(struct pass *pass, uint64_t to)
{
    struct gzip *gzip = &pass->source->gzip;
    enum gzip_text found = gzip_begin(gzip, pass->replay) ? GZIP_TEXT : GZIP_NO_TEXT;

    while (found != GZIP_NO_TEXT) {
        struct chunk *chunk = vacant_chunk(pass);

        found = is_over(pass) ? GZIP_NO_TEXT : gzip_read(gzip, pass->replay, to, &chunk->text);
        chunk->kind = CHUNK_TEXT;
        if (found == GZIP_OLD_TEXT)
            skip_lines(pass, &chunk->text);
        else if (found == GZIP_TEXT)
            pool_add(&pass->search->pool);
    }
    finish_chunks(pass);
    if (!pass->replay->is_held_up)
        finish_record(pass, open_record_flush);
    const int status = gzip_end(gzip, pass->replay);
    /* A follower goes on from the position after an outage. */
    if (is_over(pass) || !gzip->is_followed)
        pass->replay->position = (struct walrus_position){.sequence = to};
    pass->status = pass->status == CLI_OK ? status : pass->status;
}

int search_range(struct search *search, struct source *source, struct replay *replay, uint64_t to, uint64_t reads_max)
{
    struct pass pass = {.search = search, .source = source, .replay = replay, .found_sequence = UINT64_MAX};
    const bool can_use_stream = source->printer.framing == WALRUS_FRAMING_LINE && !search->selection.is_of_entries;
    const bool needs_times = source->merged != nullptr;

    out_flush(&std_out); /* the results of small topics must not wait for this one */
    if (source->gzip_ns != 0) {
        add_gzip(&pass, to);
        return pass.status;
    }
    if (can_use_stream && needs_times && may_skip_frames(search, source))
        skip_frames(&pass, to);
    do {
        if (can_use_stream && !needs_times && replay->position.sequence + STREAM_ENTRIES_MIN <= to)
            add_stream(&pass, to);
    } while (add_entries(&pass, to) && --reads_max > 0);
    finish_chunks(&pass);
    const bool has_more = replay->position.sequence < to && (reads_max == 0 || replay->is_held_up);
    if (!has_more)
        finish_record(&pass, open_record_flush);
    return pass.status;
}
