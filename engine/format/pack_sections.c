#include "format/pack_sections.h"

#include <string.h>

#include <walrus/walrus_logged.h>

#include "format/line_run.h"

/* A record's shape is one byte. */
#define SHAPE_KIND_MASK 0x03U /* the kind, less 1 */
#define SHAPE_FLAGS_SHIFT 2U
#define SHAPE_EXTENDED 0x20U /* the record has an extension */
#define SHAPE_EXPLICIT 0x40U /* an entry's length, or a mark's batch_commit, is stored instead of computed */
#define SHAPE_RUN 0x80U      /* of an entry without the last two bits: its number of lines is stored */
#define SHAPE_STEP (SHAPE_RUN | SHAPE_EXTENDED) /* both: no run, but an extension that is stored as a step */

/* Such an extension is zeros and then a producer's time. */
enum { AT_TIME_FIELD = LOGGED_EXTENSION_BYTES - LOGGED_FIELD_BYTES };

static inline bool is_step(unsigned shape)
{
    return (shape & SHAPE_STEP) == SHAPE_STEP;
}

#define VARINT_BYTES_MAX 10U
#define RECORDS_MAX (SECTIONS_PLAIN_MAX / RECORD_HEADER_BYTES)
#define LENGTHS_BYTES_MAX 5U /* of one record: 13 bits for the extension and 19 for the payload, as varints */

_Static_assert(2 + VARINT_BYTES_MAX + LENGTHS_BYTES_MAX + 1 <= RECORD_HEADER_BYTES,
               "a record's columns and delimiter are no longer than its header");

/* What follows from the records so far. */
struct prediction {
    uint32_t index;
    uint32_t stream_offset;
    uint64_t time_ns;
    struct batch_commit batch; /* of the entries that wait for a mark; without first_sequence */
};

static inline void predict_after(struct prediction *next, const struct record_header *header, int delimiter)
{
    next->time_ns = header->time_ns;
    if (header->kind == RECORD_ENTRY) {
        next->index += record_entry_count(header);
        next->stream_offset += header->payload_bytes + (delimiter != NO_DELIMITER);
    }
    if (header->kind == RECORD_ENTRY && (header->flags & RECORD_IN_BATCH)) {
        next->batch.entry_count += record_entry_count(header);
        next->batch.headers_crc = crc32c_4(next->batch.headers_crc, header->header_crc);
        next->batch.payload_bytes += header->payload_bytes - header->more_entries;
    } else {
        next->batch = (struct batch_commit){0};
    }
}

static inline void predict_commit(const struct prediction *next, const struct record_origin *origin,
                                  uint8_t bytes[BATCH_COMMIT_BYTES])
{
    struct batch_commit commit = next->batch;
    commit.first_sequence = origin->first_sequence + next->index - commit.entry_count;
    batch_commit_encode(&commit, bytes);
}

/* Taking apart */

struct scratch {
    uint8_t stream[SECTIONS_PLAIN_MAX];
    uint8_t metadata[SECTIONS_PLAIN_MAX];
    /* The shapes come first. The other three columns are appended to them at the end. */
    uint8_t columns[RECORDS_MAX * (2 + VARINT_BYTES_MAX + LENGTHS_BYTES_MAX)];
    uint8_t lags[RECORDS_MAX];
    uint8_t times[RECORDS_MAX * VARINT_BYTES_MAX];
    uint8_t lengths[RECORDS_MAX * LENGTHS_BYTES_MAX];
};

/* Where each section and column continues. */
struct outputs {
    uint8_t *stream;
    uint8_t *metadata;
    uint8_t *shapes;
    uint8_t *lags;
    uint8_t *times;
    uint8_t *lengths;
    uint64_t logged_ns; /* where the last step has led */
};

size_t sections_scratch_bytes(void)
{
    return sizeof(struct scratch);
}

static void put_bytes(uint8_t **to, const uint8_t *bytes, size_t size)
{
    memcpy(*to, bytes, size);
    *to += size;
}

static void put_varint(uint8_t **to, uint64_t value)
{
    for (; value >= 0x80; value >>= 7)
        *(*to)++ = (uint8_t)(value | 0x80);
    *(*to)++ = (uint8_t)value;
}

/* Whether a valid record with zeros as its padding starts at `record`, and ends within `room` bytes. */
static bool read_record(const uint8_t *record, size_t room, uint32_t seed, struct record_header *header)
{
    if (room < RECORD_HEADER_BYTES || !record_header_decode(record, seed, header) || record_total_bytes(header) > room)
        return false;
    const uint8_t *body = record + RECORD_HEADER_BYTES;
    size_t body_bytes = record_extension_bytes(header) + header->payload_bytes;
    return (header->more_entries > 0 ? line_run_holds(header, body)
                                     : crc32c(0, body, body_bytes) == header->payload_crc) &&
           bytes_are_zero(body + body_bytes, record_total_bytes(header) - RECORD_HEADER_BYTES - body_bytes);
}

/* Returns whether the length had to be stored. */
static bool put_entry(struct outputs *out, const uint8_t *payload, size_t size, int delimiter)
{
    bool is_explicit = delimiter == NO_DELIMITER || memchr(payload, delimiter, size) != NULL;
    if (is_explicit)
        put_varint(&out->lengths, size);
    put_bytes(&out->stream, payload, size);
    if (delimiter != NO_DELIMITER)
        *out->stream++ = (uint8_t)delimiter;
    return is_explicit;
}

/* For both kinds of commit mark. Returns whether the batch_commit had to be stored. */
static bool put_commit(struct outputs *out, const uint8_t *payload, size_t size, const struct prediction *next,
                       const struct record_origin *origin)
{
    uint8_t predicted[BATCH_COMMIT_BYTES];
    predict_commit(next, origin, predicted);
    bool is_explicit = memcmp(payload, predicted, BATCH_COMMIT_BYTES) != 0;
    size_t skipped = is_explicit ? 0 : BATCH_COMMIT_BYTES;
    put_bytes(&out->metadata, payload + skipped, size - skipped);
    return is_explicit;
}

/* Returns false, having stored nothing, unless the extension can be stored as a step. */
static bool put_step(struct outputs *out, const struct record_header *header, const uint8_t *extension)
{
    uint64_t time_ns;
    uint64_t step;
    if (record_extension_bytes(header) != LOGGED_EXTENSION_BYTES || !bytes_are_zero(extension, AT_TIME_FIELD) ||
        !walrus_logged_field_read((struct walrus_slice){extension + AT_TIME_FIELD, LOGGED_FIELD_BYTES}, &time_ns) ||
        !walrus_logged_step(out->logged_ns, time_ns, &step))
        return false;
    put_varint(&out->metadata, step);
    out->logged_ns = time_ns;
    return true;
}

static void put_record(struct outputs *out, const struct record_header *header, const uint8_t *body,
                       const struct prediction *next, const struct record_origin *origin)
{
    unsigned shape = (header->kind - 1U) | (unsigned)header->flags << SHAPE_FLAGS_SHIFT;
    if (origin->stores_steps && put_step(out, header, body)) {
        shape |= SHAPE_STEP;
    } else if (header->extension_words > 0) {
        shape |= SHAPE_EXTENDED;
        put_varint(&out->lengths, header->extension_words);
        put_bytes(&out->metadata, body, record_extension_bytes(header));
    }
    const uint8_t *payload = body + record_extension_bytes(header);
    bool is_explicit = false;
    if (header->more_entries > 0) {
        shape |= SHAPE_RUN;
        put_varint(&out->lengths, record_entry_count(header));
        put_bytes(&out->stream, payload, header->payload_bytes);
        *out->stream++ = '\n';
    } else if (header->kind == RECORD_ENTRY) {
        is_explicit = put_entry(out, payload, header->payload_bytes, origin->delimiter);
    } else if (header->kind != RECORD_DURABLE_MARK) {
        is_explicit = put_commit(out, payload, header->payload_bytes, next, origin);
    }
    *out->shapes++ = (uint8_t)(shape | (is_explicit ? SHAPE_EXPLICIT : 0));
    *out->lags++ = header->durable_lag;
    put_varint(&out->times, header->time_ns - next->time_ns);
}

bool sections_split(const struct record_origin *origin, const uint8_t *plain, size_t size, void *scratch,
                    struct frame_sections *sections)
{
    struct scratch *room = scratch;
    struct outputs out = {room->stream, room->metadata, room->columns, room->lags, room->times, room->lengths};
    struct record_header header;
    if (size < RECORD_HEADER_BYTES || !record_header_decode(plain, origin->seed, &header))
        return false;
    struct prediction next = {.index = header.index, .stream_offset = header.stream_offset, .time_ns = header.time_ns};
    *sections =
        (struct frame_sections){.index = next.index, .stream_offset = next.stream_offset, .time_ns = next.time_ns};

    for (size_t at = 0; at < size; at += record_total_bytes(&header)) {
        if (!read_record(plain + at, size - at, origin->seed, &header) || header.index != next.index ||
            header.stream_offset != next.stream_offset || (header.more_entries > 0 && origin->delimiter != '\n'))
            return false;
        put_record(&out, &header, plain + at + RECORD_HEADER_BYTES, &next, origin);
        predict_after(&next, &header, origin->delimiter);
    }

    sections->record_count = (uint32_t)(out.shapes - room->columns);
    sections->times_bytes = (uint32_t)(out.times - room->times);
    uint8_t *columns_end = out.shapes;
    put_bytes(&columns_end, room->lags, sections->record_count);
    put_bytes(&columns_end, room->times, sections->times_bytes);
    put_bytes(&columns_end, room->lengths, (size_t)(out.lengths - room->lengths));
    sections->data[SECTION_STREAM] = room->stream;
    sections->bytes[SECTION_STREAM] = (uint32_t)(out.stream - room->stream);
    sections->data[SECTION_COLUMNS] = room->columns;
    sections->bytes[SECTION_COLUMNS] = (uint32_t)(columns_end - room->columns);
    sections->data[SECTION_METADATA] = room->metadata;
    sections->bytes[SECTION_METADATA] = (uint32_t)(out.metadata - room->metadata);
    return true;
}

/* Putting together */

/* What is left of a section or column. */
struct input {
    const uint8_t *at;
    const uint8_t *end;
};

struct inputs {
    struct input stream;
    struct input metadata;
    struct input times;
    struct input lengths;
    uint64_t logged_ns; /* where the last step has led */
};

static inline size_t bytes_left(const struct input *input)
{
    return (size_t)(input->end - input->at);
}

static inline bool take_bytes(struct input *input, uint8_t *to, size_t size)
{
    if (size > bytes_left(input))
        return false;
    memcpy(to, input->at, size);
    input->at += size;
    return true;
}

static inline bool take_varint(struct input *input, uint64_t *value)
{
    *value = 0;
    for (unsigned shift = 0; shift < 64 && input->at < input->end; shift += 7) {
        uint8_t byte = *input->at++;
        *value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

/* Finds the length of the next entry. If that succeeds, the stream has its payload and delimiter. */
static inline bool take_entry_length(struct inputs *in, unsigned shape, int delimiter, uint64_t *length)
{
    size_t left = bytes_left(&in->stream);
    if (shape & SHAPE_EXPLICIT) {
        if (!take_varint(&in->lengths, length))
            return false;
        if (delimiter == NO_DELIMITER)
            return *length <= left;
        return *length < left && in->stream.at[*length] == delimiter;
    }
    if (delimiter == NO_DELIMITER)
        return false;
    const uint8_t *end = memchr(in->stream.at, delimiter, left);
    if (!end)
        return false;
    *length = (uint64_t)(end - in->stream.at);
    return true;
}

/* Likewise for a run. */
static bool take_run_length(struct inputs *in, unsigned shape, int delimiter, struct record_header *header,
                            uint64_t *length)
{
    struct splitter splitter =
        splitter_of(in->stream.at, min_u64(bytes_left(&in->stream), RECORD_RUN_PAYLOAD_MAX + 1), '\n');
    const char *end = nullptr;
    uint64_t count = 0;
    if ((shape & ~((RECORD_IN_BATCH | RECORD_IN_SHARED_BATCH) << SHAPE_FLAGS_SHIFT)) != SHAPE_RUN ||
        delimiter != '\n' || !take_varint(&in->lengths, &count) || count < 2)
        return false;
    for (uint64_t i = 0; i < count; i++) {
        end = splitter_next(&splitter);
        if (!end)
            return false;
    }
    if (header->index + count > UINT32_MAX)
        return false;
    header->more_entries = (uint16_t)(count - 1);
    *length = (uint64_t)((const uint8_t *)end - in->stream.at);
    return true;
}

/* Sets the kind, the flags, the time and both lengths. */
static inline bool take_fields(struct inputs *in, unsigned shape, int delimiter, const struct prediction *next,
                               struct record_header *header)
{
    uint64_t elapsed_ns = 0;
    uint64_t words = 0;
    uint64_t length = 0;
    if (!take_varint(&in->times, &elapsed_ns))
        return false;
    if (is_step(shape))
        words = LOGGED_EXTENSION_BYTES / 8;
    else if ((shape & SHAPE_EXTENDED) && (!take_varint(&in->lengths, &words) || words > RECORD_EXTENSION_MAX / 8))
        return false;
    header->kind = (uint8_t)((shape & SHAPE_KIND_MASK) + 1);
    if ((shape & SHAPE_STEP) == SHAPE_RUN) {
        if (!take_run_length(in, shape, delimiter, header, &length))
            return false;
    } else if (header->kind == RECORD_ENTRY) {
        if (!take_entry_length(in, shape, delimiter, &length))
            return false;
    } else if (header->kind == RECORD_BATCH_COMMIT) {
        length = BATCH_COMMIT_BYTES;
    } else if (header->kind == RECORD_SHARED_COMMIT) {
        length = SHARED_COMMIT_BYTES;
    }
    header->flags = (shape >> SHAPE_FLAGS_SHIFT) & RECORD_FLAG_MASK;
    header->time_ns = next->time_ns + elapsed_ns;
    header->extension_words = (uint16_t)words;
    header->payload_bytes = (uint32_t)length;
    return true;
}

static inline bool take_step(struct inputs *in, uint8_t *extension)
{
    uint64_t step;
    if (!take_varint(&in->metadata, &step))
        return false;
    in->logged_ns = walrus_logged_after(in->logged_ns, step);
    memset(extension, 0, AT_TIME_FIELD);
    walrus_logged_field_write(in->logged_ns, extension + AT_TIME_FIELD);
    return true;
}

/* Writes the extension and the payload, and sets their checksum. */
static inline bool take_body(struct inputs *in, unsigned shape, int delimiter, const struct prediction *next,
                             const struct record_origin *origin, struct record_header *header, uint8_t *body)
{
    size_t extension_bytes = record_extension_bytes(header);
    uint8_t *payload = body + extension_bytes;
    uint32_t crc = 0;
    if (extension_bytes > 0) {
        if (!(is_step(shape) ? take_step(in, body) : take_bytes(&in->metadata, body, extension_bytes)))
            return false;
        crc = crc32c(0, body, extension_bytes);
    }
    if (header->kind == RECORD_ENTRY) {
        header->payload_crc = crc32c_copy(crc, payload, in->stream.at, header->payload_bytes);
        in->stream.at += header->payload_bytes + (delimiter != NO_DELIMITER);
        return true;
    }
    size_t computed = 0;
    if (header->kind != RECORD_DURABLE_MARK && !(shape & SHAPE_EXPLICIT)) {
        predict_commit(next, origin, payload);
        computed = BATCH_COMMIT_BYTES;
    }
    if (!take_bytes(&in->metadata, payload + computed, header->payload_bytes - computed))
        return false;
    header->payload_crc = crc32c(crc, payload, header->payload_bytes);
    return true;
}

static struct input whole_section(const struct frame_sections *sections, enum section_name name)
{
    return (struct input){sections->data[name], sections->data[name] + sections->bytes[name]};
}

bool sections_join(const struct record_origin *origin, const struct frame_sections *sections, uint8_t *plain,
                   size_t size)
{
    const size_t count = sections->record_count;
    if (2 * (uint64_t)count + sections->times_bytes > sections->bytes[SECTION_COLUMNS])
        return false;
    const uint8_t *shapes = sections->data[SECTION_COLUMNS];
    const uint8_t *lags = shapes + count;
    const uint8_t *times = lags + count;
    const uint8_t *lengths = times + sections->times_bytes;
    struct inputs in = {.stream = whole_section(sections, SECTION_STREAM),
                        .metadata = whole_section(sections, SECTION_METADATA),
                        .times = {times, lengths},
                        .lengths = {lengths, shapes + sections->bytes[SECTION_COLUMNS]}};
    struct prediction next = {
        .index = sections->index, .stream_offset = sections->stream_offset, .time_ns = sections->time_ns};
    const int delimiter = origin->delimiter;
    const uint32_t seed = origin->seed;

    for (size_t i = 0; i < count; i++) {
        const unsigned shape = shapes[i];
        struct record_header header = {
            .index = next.index, .stream_offset = next.stream_offset, .durable_lag = lags[i]};
        if (!take_fields(&in, shape, delimiter, &next, &header))
            return false;
        size_t total = record_total_bytes(&header);
        if (total > size)
            return false;
        store_le64(plain + total - RECORD_ALIGNMENT, 0); /* what the record does not overwrite is its padding */
        if (!take_body(&in, shape, delimiter, &next, origin, &header, plain + RECORD_HEADER_BYTES))
            return false;
        header.header_crc = record_header_encode(&header, seed, plain);
        predict_after(&next, &header, delimiter);
        plain += total;
        size -= total;
    }
    return size == 0 && bytes_left(&in.stream) == 0 && bytes_left(&in.metadata) == 0 && bytes_left(&in.times) == 0 &&
           bytes_left(&in.lengths) == 0;
}

uint32_t sections_count_delimited(const struct frame_sections *sections)
{
    const uint8_t *shapes = sections->data[SECTION_COLUMNS];
    const uint64_t before_lengths = 2 * (uint64_t)sections->record_count + sections->times_bytes;
    if (before_lengths > sections->bytes[SECTION_COLUMNS])
        return 0;
    struct input lengths = {shapes + before_lengths, shapes + sections->bytes[SECTION_COLUMNS]};
    uint32_t entries = 0;
    for (uint32_t i = 0; i < sections->record_count; i++) {
        const bool is_entry = (shapes[i] & SHAPE_KIND_MASK) == RECORD_ENTRY - 1;
        uint64_t words = 0;
        uint64_t count = is_entry;
        if ((is_entry && (shapes[i] & SHAPE_EXPLICIT)) ||
            ((shapes[i] & SHAPE_STEP) == SHAPE_EXTENDED && !take_varint(&lengths, &words)) ||
            ((shapes[i] & SHAPE_STEP) == SHAPE_RUN &&
             (!take_varint(&lengths, &count) || count > RECORD_RUN_PAYLOAD_MAX + 1)))
            return 0;
        entries += (uint32_t)count;
    }
    return entries;
}

/* Passes over what the metadata has of a mark. False if the mark has an extension, or the metadata ends. */
static bool skip_mark(struct input *metadata, unsigned shape)
{
    const unsigned kind = (shape & SHAPE_KIND_MASK) + 1;
    size_t size = kind == RECORD_SHARED_COMMIT ? SHARED_COMMIT_BYTES - BATCH_COMMIT_BYTES : 0;
    if (kind != RECORD_DURABLE_MARK && (shape & SHAPE_EXPLICIT))
        size += BATCH_COMMIT_BYTES;
    if ((shape & SHAPE_STEP) != 0 || size > bytes_left(metadata))
        return false;
    metadata->at += size;
    return true;
}

size_t sections_read_logged(const struct frame_sections *sections, size_t skipped, size_t most, uint64_t *times_ns)
{
    const uint8_t *shapes = sections->data[SECTION_COLUMNS];
    struct input metadata = whole_section(sections, SECTION_METADATA);
    uint64_t time_ns = 0;
    size_t count = 0;
    if (sections->record_count > sections->bytes[SECTION_COLUMNS])
        return 0;
    for (uint32_t i = 0; i < sections->record_count && count < most; i++) {
        uint64_t step;
        if ((shapes[i] & SHAPE_KIND_MASK) != RECORD_ENTRY - 1) {
            if (!skip_mark(&metadata, shapes[i]))
                break;
            continue;
        }
        if (!is_step(shapes[i]) || !take_varint(&metadata, &step))
            break;
        time_ns = walrus_logged_after(time_ns, step);
        if (time_ns > INT64_MAX) /* which is no producer's time */
            break;
        if (skipped > 0)
            skipped--;
        else
            times_ns[count++] = time_ns;
    }
    return count;
}
