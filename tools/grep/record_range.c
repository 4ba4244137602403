#include "tools/grep/record_range.h"

#include <string.h>
#include <sys/param.h>

#include "service/parse/line_time.h"
#include "tools/grep/chunk.h"

/* The start of a record is searched for in ranges of entries, each twice as long as the one before. */
static constexpr uint64_t FIRST_RANGE_ENTRIES = 64;

struct reader {
    struct replay replay;
    size_t next; /* among the replay's entries */
    uint64_t to;
    uint64_t read_entries; /* it grows, because the first entry usually settles the question */
    enum walrus_code code;
    struct walrus_error *error;
};

static struct reader reader_of(const struct replay *replay, struct walrus_error *error)
{
    return (struct reader){.replay = {.cli = replay->cli, .topic = replay->topic, .printer = replay->printer},
                           .error = error};
}

static void go_to(struct reader *reader, uint64_t from, uint64_t to)
{
    reader->replay.position = (struct walrus_position){.sequence = from};
    reader->replay.entries.count = reader->next = 0;
    reader->to = to;
    reader->read_entries = FIRST_RANGE_ENTRIES;
}

/* Returns NULL at the end of the range, or after a failure. */
static const struct walrus_entry *next_entry(struct reader *reader)
{
    if (reader->next == reader->replay.entries.count && reader->code == WALRUS_OK) {
        reader->code = replay_try_read(&reader->replay, reader->to, reader->read_entries, reader->error);
        reader->read_entries = MIN(2 * reader->read_entries, WALRUS_BATCH_ENTRIES_MAX);
        reader->next = 0;
    }
    return reader->next < reader->replay.entries.count ? &reader->replay.entries.items[reader->next++] : nullptr;
}

static bool has_met_gap(const struct reader *reader)
{
    return reader->code == WALRUS_E_DAMAGED || reader->code == WALRUS_E_RANGE;
}

static enum walrus_code end_reader(struct reader *reader)
{
    replay_free(&reader->replay);
    return has_met_gap(reader) ? WALRUS_OK : reader->code;
}

static bool begins_with_time(const struct walrus_entry *entry)
{
    const char *newline = entry->length > 0 ? memchr(entry->data, '\n', entry->length) : nullptr;

    return line_has_time(entry->data,
                         newline != nullptr ? (size_t)(newline - (const char *)entry->data) : entry->length);
}

static size_t text_bytes(const struct reader *reader, const struct walrus_entry *entry)
{
    return entry->length + chunk_adds_newline(reader->replay.printer.framing, entry);
}

/* Returns the first entry of the record that has the entry `sequence`, and sets *ret_bytes to the text between them. */
static uint64_t find_start(struct reader *reader, uint64_t floor, uint64_t sequence, size_t *ret_bytes)
{
    size_t later_bytes = 0;

    *ret_bytes = 0;
    if (sequence <= floor)
        return sequence;
    go_to(reader, sequence, sequence + 1);
    const struct walrus_entry *entry = next_entry(reader);
    if (entry != nullptr && begins_with_time(entry))
        return sequence;
    for (uint64_t end = sequence, count = FIRST_RANGE_ENTRIES;
         end > floor && later_bytes < RECORD_BYTES_MAX && reader->code == WALRUS_OK; count *= 2) {
        const uint64_t from = end - MIN(count, end - floor);
        uint64_t head = sequence;
        size_t bytes = 0;

        go_to(reader, from, end);
        while ((entry = next_entry(reader)) != nullptr) {
            if (begins_with_time(entry)) {
                head = entry->sequence;
                bytes = 0;
            }
            bytes += text_bytes(reader, entry);
        }
        later_bytes += bytes;
        if (head < sequence && later_bytes < RECORD_BYTES_MAX && reader->code == WALRUS_OK) {
            *ret_bytes = later_bytes;
            return head;
        }
        end = from;
    }
    return sequence;
}

enum walrus_code record_range_find_start(const struct replay *replay, uint64_t floor, uint64_t *sequence,
                                         struct walrus_error *error)
{
    struct reader reader = reader_of(replay, error);

    *sequence = find_start(&reader, floor, *sequence, &(size_t){});
    return end_reader(&reader);
}

/* Moves the piece's end past the record that it cuts, but not past `limit`. */
static enum walrus_code find_end(const struct replay *replay, struct period_piece *piece, uint64_t limit,
                                 struct walrus_error *error)
{
    struct reader reader = reader_of(replay, error);
    size_t bytes;

    if (piece->to < limit && find_start(&reader, piece->from, piece->to, &bytes) < piece->to) {
        go_to(&reader, piece->to, limit);
        for (const struct walrus_entry *entry;
             bytes < RECORD_BYTES_MAX && (entry = next_entry(&reader)) != nullptr && !begins_with_time(entry);) {
            bytes += text_bytes(&reader, entry);
            piece->to = entry->sequence + 1;
        }
    }
    return end_reader(&reader);
}

enum walrus_code record_range_widen(const struct replay *replay, struct period_piece limits, struct buffer *pieces,
                                    struct walrus_error *error)
{
    size_t count;
    struct period_piece *all = period_pieces(pieces, &count);
    size_t kept = 0;
    enum walrus_code code = WALRUS_OK;

    for (size_t i = 0; i < count && code == WALRUS_OK; i++) {
        struct period_piece piece = {MAX(all[i].from, limits.from), all[i].to, all[i].oldest_s, all[i].newest_s};

        if (piece.from >= piece.to)
            continue;
        code = record_range_find_start(replay, limits.from, &piece.from, error);
        if (code == WALRUS_OK)
            code = find_end(replay, &piece, limits.to, error);
        all[kept++] = piece;
        limits.from = piece.to;
    }
    pieces->length = kept * sizeof(*all);
    return code;
}
