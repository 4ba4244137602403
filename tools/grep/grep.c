#include "tools/grep/grep.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include <walrus/walrus_names.h>

#include "service/base/wire.h"
#include "service/parse/binary.h"
#include "tools/grep/record_range.h"

/* --last searches ranges of entries from the end, each twice as long as the one before. */
#define RANGE_ENTRIES_MIN 2048U
#define RANGE_ENTRIES_MAX (1U << 19)

struct named_source {
    UT_hash_handle hh;
    struct source source;
    uint64_t searched;            /* the source's line number and context are for this sequence */
    struct named_source *earlier; /* a list, with one for each piece but the last of a merged topic */
    uint64_t probed_id;           /* the topic that the next two members describe */
    const char *format;           /* of its compression, or NULL */
    bool is_skipped;              /* it is compressed, and cannot or need not be searched */
    char name[];
};

/* A partition has its own name, as its file on the mount has. Returns NULL without memory. */
static struct named_source *find_source(struct grep *grep, const struct entry_printer *printer, bool is_one_of_several)
{
    const size_t size = strlen(printer->topic) + 1;
    struct named_source *found;

    HASH_FIND_STR(grep->sources, printer->topic, found);
    if (found == NULL && (found = calloc(1, sizeof(*found) + size)) != NULL) {
        memcpy(found->name, printer->topic, size);
        HASH_ADD_STR(grep->sources, name, found);
        if (found->hh.tbl == NULL) {
            free(found);
            return NULL;
        }
    }
    if (found == NULL)
        return NULL;
    found->source.printer = *printer;
    found->source.printer.topic = found->name;
    found->source.shows_name = grep->names == NAMES_ALWAYS || (grep->names == NAMES_IF_SEVERAL && is_one_of_several);
    return found;
}

static bool has_compressed_name(const char *name)
{
    static const char *const endings[] = {".gz", ".xz", ".zst", ".bz2", ".lz4", ".lz", ".lzma", ".lzo", ".z", ".zip"};
    const char *slash = strrchr(name, '/');

    for (const char *dot = slash != nullptr ? slash : name; (dot = strchr(dot, '.')) != nullptr; dot++) {
        const size_t length = 1 + strcspn(dot + 1, ".-_"); /* a rotation may have added a number */

        if (dot[length] != '\0' && !isdigit((unsigned char)dot[length + 1]))
            continue;
        for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
            if (length == strlen(endings[i]) && strncasecmp(dot, endings[i], length) == 0)
                return true;
        }
    }
    return false;
}

/*
 * Finds the format by the first entry. gzip is known under any name, and is assumed if a topic with a compressed name
 * has lost its start. Returns false if the entry is needed and cannot be read.
 */
static bool find_compression(const struct tail *tail, struct named_source *named)
{
    struct replay replay = {.cli = tail->cli, .topic = tail->replay.topic, .position = {tail->info.first_sequence}};
    const bool has_name = has_compressed_name(named->name);
    const bool has_bytes = tail->info.settings.framing == WALRUS_FRAMING_WRITE;

    named->format = nullptr;
    if (!has_name && !has_bytes)
        return tail->info.next_sequence > 0; /* the first write can still set the framing */
    const bool is_read = replay_try_read(&replay, tail->info.next_sequence, 1, &(struct walrus_error){}) == WALRUS_OK &&
                         replay.entries.count > 0;
    const char *format = is_read ? binary_format_of(replay.entries.items->data, replay.entries.items->length) : nullptr;
    if (format != nullptr && (has_name || strcmp(format, "gzip") == 0))
        named->format = format;
    else if (is_read && has_name && has_bytes && tail->info.first_sequence > 0)
        named->format = "gzip";
    replay_free(&replay);
    return is_read;
}

/* The plain topic of which this one is a compressed rotation, such as app.log for app.log.1.gz. Or NULL. */
static const char *find_original(const struct grep *grep, const char *name)
{
    for (const struct named_source *other = grep->sources; other != nullptr; other = other->hh.next) {
        const size_t length = strlen(other->name);

        if (other->format == nullptr && other->name != name &&
            (walrus_name_is_rotation(other->name, name) ||
             (strncmp(name, other->name, length) == 0 && strcasecmp(name + length, ".gz") == 0)))
            return other->name;
    }
    return nullptr;
}

/* Decides once whether a compressed topic is searched. Returns an exit code. */
static int judge_compressed(const struct grep *grep, struct named_source *named)
{
    const struct tail *tail = &grep->tail;
    const int refusal = tail->follow ? CLI_OK : CLI_DATA; /* new lines matter more to a follower */
    /* A topic that was only renamed goes on where it was. */
    const bool is_new = grep->is_following && tail->replay.position.sequence <= tail->info.first_sequence;
    const char *original = is_new ? find_original(grep, named->name) : nullptr;

    named->is_skipped = true;
    if (original != nullptr) {
        cli_note(tail->cli, "skipped, because it is a compressed rotation of '%s'", original);
        return CLI_OK;
    }
    if (strcmp(named->format, "gzip") != 0 || tail->info.settings.framing != WALRUS_FRAMING_WRITE)
        return cli_error(tail->cli, refusal, "cannot search '%s': it is compressed with %s; decompress it into grep",
                         named->name, named->format);
    if (grep->search.selection.is_of_entries && grep->search.results.kind == RESULTS_RECORDS)
        return cli_error(tail->cli, refusal, "cannot search '%s' with --json or --format: its lines are gzipped",
                         named->name);
    named->is_skipped = false;
    return CLI_OK;
}

/* A compressed topic is one piece, or none. Its lines can be older than their entries, so --until leaves none out. */
static int choose_compressed(struct grep *grep, struct named_source *named, bool is_new, uint64_t end, bool merges)
{
    const struct tail *tail = &grep->tail;
    struct source *source = &named->source;
    struct period_piece piece = {MAX(tail->replay.position.sequence, tail->info.first_sequence), end};
    const uint64_t since_ns = tail->has_since && !grep->is_following ? tail->since_ns : 0;

    source->gzip = (struct gzip){.first = tail->info.first_sequence,
                                 .end = end,
                                 .since_ns = since_ns,
                                 .is_followed = tail->follow,
                                 .reader = source->gzip.reader};
    source->gzip_ns = merges ? MAX(gzip_last_time_ns(&source->gzip, &tail->replay), 1) : 1;
    if (piece.from >= piece.to) {
        named->probed_id = is_new ? 0 : named->probed_id; /* it is judged once it has something to search */
        return CLI_OK;
    }
    const int status = is_new ? judge_compressed(grep, named) : CLI_OK;
    if (named->is_skipped)
        return status;
    if (is_new && (since_ns > 0 || grep->until_ns != UNSET))
        cli_note(tail->cli, "gzipped lines have no exact times, so some may lie outside the period");
    buffer_append(&grep->pieces, &piece, sizeof(piece));
    return grep->pieces.failed ? cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory") : CLI_OK;
}

/* A record is searched whole if any of its lines is in the period. Returns an exit code. */
static int widen_to_records(struct grep *grep, const struct named_source *named, uint64_t end)
{
    struct replay *replay = &grep->tail.replay;
    const bool goes_on = named->source.topic_id == grep->tail.info.id && named->searched == replay->position.sequence;
    const struct period_piece limits = {goes_on ? named->searched : grep->tail.info.first_sequence, end};
    struct walrus_error error = {};

    return record_range_widen(replay, limits, &grep->pieces, &error) == WALRUS_OK ? CLI_OK
                                                                                  : replay_fail(replay, &error);
}

/* Finds the pieces of the topic that are searched. A merge needs pieces whose times rise. Returns an exit code. */
static int choose_pieces(struct grep *grep, struct named_source *named, uint64_t end, bool by_era)
{
    struct replay *replay = &grep->tail.replay;
    const struct period period = {grep->tail.period.since_ns, grep->until_ns, by_era};
    const bool is_new = named->probed_id != grep->tail.info.id;
    struct walrus_error error = {0};

    if (is_new) {
        named->probed_id = find_compression(&grep->tail, named) ? grep->tail.info.id : 0;
        named->source.gzip_ns = 0;
        gzip_close(&named->source.gzip);
    }
    buffer_clear(&grep->pieces);
    grep->counted.sequence = 0;
    if (named->format != NULL)
        return choose_compressed(grep, named, is_new, end, by_era);
    if (period_find(replay->topic, period, replay->position.sequence, end, &grep->pieces, &error) != WALRUS_OK)
        return replay_fail(replay, &error);
    return grep->search.selection.joins_lines ? widen_to_records(grep, named, end) : CLI_OK;
}

/* Counts the lines or the selected records of a range, and prints nothing. Returns an exit code. */
static int count_range(struct grep *grep, const struct source *source, struct period_piece range, enum counting what,
                       uint64_t *count)
{
    struct replay replay = {.cli = grep->tail.cli,
                            .topic = grep->tail.replay.topic,
                            .skip_damage = grep->tail.replay.skip_damage,
                            .position = {.sequence = range.from}};
    struct source sums = {
        .printer = source->printer, .counting = what, .gzip_ns = source->gzip_ns, .gzip = source->gzip};
    struct results *results = &grep->search.results;
    const uint64_t selected_max = results->selected_max;

    sums.gzip.reader = nullptr;
    results->selected_max = UNSET;
    const int status = range.from < range.to ? search_range(&grep->search, &sums, &replay, range.to, UNSET) : CLI_OK;
    results->selected_max = selected_max;
    gzip_close(&sums.gzip);
    results_drop_context(&sums);
    replay_free(&replay);
    *count = what == COUNTING_LINES ? sums.lines : sums.selected;
    return status;
}

/* With --records, moves *sequence back to the start of a record. Returns an exit code. */
static int go_to_record(struct grep *grep, const struct source *source, uint64_t floor, uint64_t *sequence)
{
    struct walrus_error error = {};

    if (!grep->search.selection.joins_lines || source->gzip_ns != 0 ||
        record_range_find_start(&grep->tail.replay, floor, sequence, &error) == WALRUS_OK)
        return CLI_OK;
    return cli_fail(grep->tail.cli, &error, nullptr);
}

/* Narrows a piece to its last selected records and their context, and takes their number from *wanted. */
static int skip_to_last(struct grep *grep, struct source *source, struct period_piece *piece, uint64_t *wanted)
{
    const struct results *results = &grep->search.results;
    uint64_t size = source->gzip_ns != 0 ? UINT64_MAX : RANGE_ENTRIES_MIN;
    struct period_piece hits = {piece->to, piece->to};
    uint64_t found = 0;
    uint64_t count = 0;
    int status = CLI_OK;

    for (uint64_t end = piece->to; status == CLI_OK && end > piece->from && found < *wanted;) {
        struct period_piece range = {end - MIN(size, end - piece->from), end};

        status = go_to_record(grep, source, piece->from, &range.from);
        if (status == CLI_OK)
            status = count_range(grep, source, range, COUNTING_SELECTED, &count);
        if (count > 0)
            hits = (struct period_piece){range.from, found == 0 ? range.to : hits.to};
        found += count;
        end = range.from;
        size = MIN(2 * size, RANGE_ENTRIES_MAX);
    }
    const uint64_t floor = piece->from;
    piece->from = hits.from - (source->gzip_ns == 0 ? MIN(results->before, hits.from - floor) : 0);
    if (status == CLI_OK && grep->tail.follow && found == 0) /* a new line may select the last record */
        status = go_to_record(grep, source, floor, &piece->from);
    if (!grep->tail.follow) /* which needs the last lines, as the context of new ones */
        piece->to = hits.to + MIN(results->after, piece->to - hits.to);
    if (status == CLI_OK)
        status = count_range(grep, source, (struct period_piece){piece->from, hits.from}, COUNTING_SELECTED, &count);
    source->unwanted = found + count - MIN(found, *wanted);
    *wanted -= MIN(found, *wanted);
    return status;
}

/* Numbers the first line of a piece. No context reaches across entries that are not searched. Returns an exit code. */
static int go_to_piece(struct grep *grep, struct named_source *named, struct period_piece piece)
{
    const struct walrus_topic_info *info = &grep->tail.info;
    struct source *source = &named->source;
    uint64_t count = 1;
    int status = CLI_OK;

    grep->tail.replay.position = (struct walrus_position){.sequence = piece.from};
    if (source->topic_id == info->id && named->searched == piece.from)
        return CLI_OK;
    results_drop_context(source);
    if (source->topic_id != info->id || named->searched < info->first_sequence || named->searched > piece.from) {
        const bool is_counted = grep->counted.sequence > info->first_sequence && grep->counted.sequence <= piece.from;

        named->searched = is_counted ? grep->counted.sequence : info->first_sequence;
        source->lines = is_counted ? grep->counted.lines : 0;
    }
    source->topic_id = info->id;
    if (!grep->search.results.has_numbers || named->searched >= piece.from)
        return CLI_OK;
    /* An entry can have several lines, so all earlier ones must be read. That is needless if nothing is printed. */
    if (!grep->tail.follow && piece.to - piece.from < piece.from - named->searched)
        status = count_range(grep, source, piece, COUNTING_SELECTED, &count);
    if (status == CLI_OK && count > 0)
        status = count_range(grep, source, (struct period_piece){named->searched, piece.from}, COUNTING_LINES, &count);
    else
        source->topic_id = 0; /* a later piece counts these lines too */
    source->lines += count;
    if (status == CLI_OK && source->topic_id != 0)
        grep->counted = (typeof(grep->counted)){piece.from, source->lines};
    return status;
}

/* Returns an exit code. */
static int search_pieces(struct grep *grep, struct named_source *named, uint64_t end)
{
    struct replay *replay = &grep->tail.replay;
    struct source *source = &named->source;
    size_t count;
    struct period_piece *pieces = period_pieces(&grep->pieces, &count);
    size_t index = grep->last != UNSET && !grep->is_following ? count : 0;
    int status = CLI_OK;

    for (uint64_t wanted = grep->last; status == CLI_OK && index > 0 && (wanted > 0 || index == count);)
        status = skip_to_last(grep, source, &pieces[--index], &wanted);
    for (; status == CLI_OK && index < count && !results_are_complete(&grep->search.results, source); index++) {
        status = go_to_piece(grep, named, pieces[index]);
        if (status == CLI_OK)
            status = search_range(&grep->search, source, replay, pieces[index].to, UINT64_MAX);
        named->searched = replay->position.sequence;
        if (named->searched < pieces[index].to && !results_are_complete(&grep->search.results, source))
            return status; /* a follower goes on there after an outage */
    }
    replay->position = (struct walrus_position){.sequence = end};
    return status;
}

/*
 * For --last. A topic whose logged times often fall has very many pieces, and each costs a read and memory. So this
 * finds enough results in the last pieces, and drops the pieces that are older than those. Returns an exit code.
 */
static int drop_old_pieces(struct grep *grep, const struct source *source)
{
    size_t count;
    struct period_piece *pieces = period_pieces(&grep->pieces, &count);
    uint64_t wanted = grep->last;
    uint64_t oldest_s = UINT64_MAX;
    size_t kept = 0;
    int status = CLI_OK;

    for (size_t i = count; status == CLI_OK && i > 0 && wanted > 0; i--) {
        struct source own = {source->printer};
        struct period_piece narrowed = pieces[i - 1];
        const uint64_t wanted_before = wanted;

        status = skip_to_last(grep, &own, &narrowed, &wanted);
        if (wanted < wanted_before)
            oldest_s = MIN(oldest_s, narrowed.oldest_s);
        else if (i < count) /* a follower goes on from the last one */
            pieces[i - 1].to = pieces[i - 1].from;
    }
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || (pieces[i].from < pieces[i].to && (wanted > 0 || pieces[i].newest_s >= oldest_s)))
            pieces[kept++] = pieces[i];
    }
    grep->pieces.length = kept * sizeof *pieces;
    return status;
}

/* Each piece is merged as a topic of its own, so a line from a wrong clock does not hold up later ones. */
static int merge_pieces(struct grep *grep, struct named_source *named, struct service *log, uint64_t end)
{
    const bool has_many = grep->pieces.length > sizeof(struct period_piece) && grep->tail.info.has_logged_times;
    int status = has_many && grep->last != UNSET ? drop_old_pieces(grep, &named->source) : CLI_OK;
    size_t count;
    struct period_piece *pieces = period_pieces(&grep->pieces, &count);

    grep->merge.topic_count = grep->tail.found_count;
    for (size_t i = 0; status == CLI_OK && i < count; i++) {
        struct named_source *own = i + 1 < count ? malloc(sizeof(*own)) : named;
        uint64_t wanted = grep->last;

        if (own == NULL)
            return cli_error(grep->tail.cli, CLI_UNAVAILABLE, "out of memory");
        if (own != named) {
            *own = (struct named_source){.source = {named->source.printer, named->source.shows_name},
                                         .earlier = named->earlier};
            named->earlier = own;
        }
        if (grep->last != UNSET)
            status = skip_to_last(grep, &own->source, &pieces[i], &wanted);
        grep->last_found += grep->last - wanted;
        if (status != CLI_OK || pieces[i].from == pieces[i].to)
            continue;
        status = go_to_piece(grep, own, pieces[i]);
        own->searched = pieces[i].to;
        const struct merge_range range = {&own->source, &named->source, grep->tail.info.id, pieces[i].to};
        if (status == CLI_OK)
            status = merge_add(&grep->merge, &grep->search, log, &grep->tail.replay, range);
    }
    grep->tail.replay.position = (struct walrus_position){.sequence = end};
    return status;
}

int grep_topic(struct tail *tail, const struct topic_part *part, uint64_t end)
{
    struct grep *grep = (struct grep *)tail;
    const struct results *results = &grep->search.results;
    const bool is_one_of_several = part->is_one_of_several || part->is_partition;
    struct named_source *named = find_source(grep, &tail->replay.printer, is_one_of_several);

    if (named == NULL)
        return cli_error(tail->cli, CLI_UNAVAILABLE, "out of memory");
    if (grep->is_following && tail->replay.position.sequence >= end)
        return CLI_OK;
    struct source *source = &named->source;
    const bool has_several_topics = is_one_of_several || tail->has_earlier || tail->has_later;
    const bool may_be_unsorted = has_several_topics || tail->info.has_logged_times;
    const bool merges = !grep->is_following && may_be_unsorted && (grep->merges || grep->last != UNSET);

    /* A name has one count and one limit, however often it was rotated. But each topic numbers its lines anew. */
    if (tail->has_earlier && !merges && !part->is_partition)
        source->selected = grep->earlier_selected;
    source->shows_name |= tail->has_later && results->has_numbers && grep->names == NAMES_IF_SEVERAL;
    const bool was_complete = results_are_complete(results, source);
    int status = choose_pieces(grep, named, end, merges);
    if (tail->replay.is_held_up)
        return status;
    if (status == CLI_OK)
        status = merges ? merge_pieces(grep, named, part->log, end) : search_pieces(grep, named, end);
    grep->earlier_selected = source->selected;
    const bool is_last = !tail->has_later || results_are_complete(results, source);
    if (status == CLI_OK && !was_complete && is_last && !out_is_stopped(&std_out))
        results_summarize(results, source);
    tail->is_done = results_are_complete(results, source) && (results->kind == RESULTS_NOTHING || !is_one_of_several);
    return status;
}

/* Gives the chunk the entries before --until. Returns false if their times fall, or without memory. */
static bool take_entries(struct grep *grep, struct walrus_slice text)
{
    struct buffer *items = &grep->excerpt_entries;
    const uint8_t *at = text.data;
    struct walrus_entry entry = {0};

    buffer_clear(items);
    for (size_t left = text.length; left > 0; left -= EXCERPT_HEAD_BYTES + entry.length) {
        if (left < EXCERPT_HEAD_BYTES || wire_load64(at) < entry.time_ns ||
            wire_load32(at + EXCERPT_AT_LENGTH) > left - EXCERPT_HEAD_BYTES)
            return false;
        entry.time_ns = wire_load64(at);
        entry.length = wire_load32(at + EXCERPT_AT_LENGTH);
        entry.data = at + EXCERPT_HEAD_BYTES;
        at += EXCERPT_HEAD_BYTES + entry.length;
        if (entry.time_ns < grep->until_ns)
            buffer_append(items, &entry, sizeof(entry));
    }
    grep->excerpt.entries.items = (void *)items->bytes;
    grep->excerpt.entries.count = items->length / sizeof(entry);
    return !items->failed;
}

/* Returns false after a failure. */
static bool search_excerpt(struct grep *grep, const struct topic_excerpt *excerpt)
{
    struct chunk *chunk = &grep->excerpt;

    chunk->kind = excerpt->has_times ? CHUNK_ENTRIES : CHUNK_TEXT;
    chunk->fault = CHUNK_SOUND;
    buffer_clear(&chunk->text);
    buffer_clear(&chunk->spans);
    if (!excerpt->has_times)
        buffer_append(&chunk->text, excerpt->text.data, excerpt->text.length);
    if (excerpt->has_times ? !take_entries(grep, excerpt->text) : chunk->text.failed)
        return false;
    if (excerpt->has_times ? chunk->entries.count > 0 : chunk->text.length > 0)
        chunk_search(chunk, &grep->search.selection, &grep->search.pool.matcher);
    return chunk->fault == CHUNK_SOUND;
}

/* Returns false, and leaves the source as it was, if the results may not wait in memory. */
static bool merge_excerpt(struct grep *grep, struct source *source)
{
    const struct span *spans = (const void *)grep->excerpt.spans.bytes;
    const struct source before = *source;
    struct kept results = {0};
    uint64_t found = 0;

    for (size_t i = 0; i < grep->excerpt.spans.length / sizeof(*spans); i++)
        found += spans[i].records;
    source->unwanted = found - MIN(found, grep->last);
    source->merged = &results;
    results_add(&grep->search.results, source, &grep->excerpt);
    source->merged = NULL;
    results_drop_context(source);
    grep->merge.topic_count = grep->tail.found_count;
    grep->merge.replay.cli = grep->tail.cli;
    if (!merge_add_results(&grep->merge, source, &results)) {
        *source = before;
        return false;
    }
    grep->last_found += grep->last != UNSET ? results.count : 0;
    return true;
}

/* An excerpt may lack what the output needs. But most topics have no match, which it shows anyway. */
bool grep_excerpt(struct tail *tail, const char *name, const struct topic_excerpt *excerpt)
{
    struct grep *grep = (struct grep *)tail;
    struct results *results = &grep->search.results;
    const struct entry_printer printer = {.topic = name, .json = tail->cli->json};
    const bool is_enough = excerpt->has_times == tail->wants_times && !grep->search.selection.is_of_entries &&
                           !(results->has_numbers && excerpt->skipped > 0);
    const bool may_cut_record =
        grep->search.selection.joins_lines && excerpt->text.length > 0 && (excerpt->skipped > 0 || tail->has_until);

    if (excerpt->framing != WALRUS_FRAMING_LINE || has_compressed_name(name) || may_cut_record ||
        !search_excerpt(grep, excerpt))
        return false;
    const bool has_match = grep->excerpt.spans.length > 0;
    struct named_source *named = !has_match || is_enough ? find_source(grep, &printer, true) : NULL;
    if (named == NULL)
        return false;
    if (has_match && !grep->merges && grep->last == UNSET)
        results_add(results, &named->source, &grep->excerpt);
    else if (has_match && !merge_excerpt(grep, &named->source))
        return false;
    if (grep->excerpt.fault != CHUNK_SOUND)
        std_out.error = ENOMEM;
    if (results->selected_max > 0)
        results_summarize(results, &named->source);
    results_drop_context(&named->source);
    tail->is_done = results->kind == RESULTS_NOTHING && named->source.selected > 0;
    return true;
}

bool grep_free_sources(struct grep *grep)
{
    struct named_source *named = grep->sources;
    bool has_selected = false;

    HASH_CLEAR(hh, grep->sources);
    while (named != NULL) {
        struct named_source *next = named->hh.next;

        for (struct named_source *earlier; named != NULL; named = earlier) {
            earlier = named->earlier;
            has_selected |= named->source.selected > 0;
            results_drop_context(&named->source);
            gzip_close(&named->source.gzip);
            free(named);
        }
        named = next;
    }
    return has_selected;
}
