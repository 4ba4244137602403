#include "service/core/copy.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <zstd.h>

#include <walrus/walrus_logged.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/spare.h"
#include "service/base/wire.h"
#include "service/core/backend.h"

#define PACKED_BYTES_MIN 512U               /* less gains nothing */
#define PACKED_BYTES_MAX ((size_t)16 << 20) /* so that a small request cannot make a server allocate much */
#define PACK_LEVEL 1

constexpr uint8_t ONE_BYTE_MAX = 0x7f; /* of a varint */

/* ---- the sender ---- */

void copy_load_clear(struct copy_load *load)
{
    load->count = load->last_ns = load->logged_ns = 0;
    load->has_logged_times = false;
    buffer_clear(&load->times);
    buffer_clear(&load->lengths);
    buffer_clear(&load->bytes);
}

/* Most numbers of a line take one byte, and a call for each would cost more than the line's bytes. */
static inline void put_number(struct buffer *column, uint64_t value)
{
    if (value <= ONE_BYTE_MAX && column->length < column->capacity)
        column->bytes[column->length++] = (uint8_t)value;
    else
        wire_put_varint(column, value);
}

static void add_with_metadata(struct copy_load *load, const struct walrus_entry *entry, struct walrus_slice metadata)
{
    put_number(&load->times, entry->time_ns - load->last_ns);
    put_number(&load->lengths, 2 * (uint64_t)entry->length + (metadata.length > 0));
    if (metadata.length > 0) {
        put_number(&load->lengths, metadata.length);
        buffer_append(&load->bytes, metadata.data, metadata.length);
    }
    buffer_append(&load->bytes, entry->data, entry->length);
    load->last_ns = entry->time_ns;
    load->count++;
}

void copy_load_add_logged(struct copy_load *load, const struct walrus_entry *entry, uint64_t logged_ns)
{
    uint8_t field[LOGGED_FIELD_BYTES];
    uint64_t step;

    INVARIANT(load->has_logged_times);
    if (!walrus_logged_step(load->logged_ns, logged_ns, &step)) {
        walrus_logged_field_write(logged_ns, field);
        add_with_metadata(load, entry, (struct walrus_slice){field, sizeof field});
        return;
    }
    put_number(&load->times, entry->time_ns - load->last_ns);
    put_number(&load->times, step);
    put_number(&load->lengths, 2 * (uint64_t)entry->length + 1);
    put_number(&load->lengths, 0);
    buffer_append(&load->bytes, entry->data, entry->length);
    load->last_ns = entry->time_ns;
    load->logged_ns = logged_ns;
    load->count++;
}

void copy_load_add(struct copy_load *load, const struct walrus_entry *entry, struct walrus_slice metadata)
{
    uint64_t logged_ns;

    if (load->has_logged_times && walrus_logged_field_read(metadata, &logged_ns))
        copy_load_add_logged(load, entry, logged_ns);
    else
        add_with_metadata(load, entry, metadata);
}

void copy_load_free(struct copy_load *load)
{
    struct buffer *buffers[] = {&load->times, &load->lengths, &load->bytes, &load->columns, &load->slice};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++)
        buffer_free(buffers[i]);
    ZSTD_freeCCtx(load->packer);
}

static enum walrus_code submit(struct service_topic *topic, uint64_t version, uint64_t copied, unsigned flags,
                               struct walrus_slice slice, struct walrus_error *error)
{
    struct mutation copy = {MUTATION_COPY,  .topic = topic,   .id = version, .sequence = copied,
                            .flags = flags, .slices = &slice, .count = 1};
    return service_submit(topic->service, &copy, error);
}

enum walrus_code service_copy_find(struct service_topic *topic, struct walrus_copy_place *place,
                                   struct walrus_error *error)
{
    struct query find = {QUERY_COPY_PLACE, .topic = topic, .row = place};
    return service_query(topic->service, &find, READ_FRESH, error);
}

enum walrus_code service_copy_move(struct service_topic *topic, uint64_t version, uint64_t copied, const char *text,
                                   struct walrus_error *error)
{
    return submit(topic, version, copied, COPY_MOVES, (struct walrus_slice){text, strlen(text)}, error);
}

enum walrus_code service_copy_move_logged(struct service_topic *topic, uint64_t version, uint64_t copied,
                                          const char *text, struct walrus_error *error)
{
    return submit(topic, version, copied, COPY_MOVES | COPY_HAS_LOGGED_TIMES, (struct walrus_slice){text, strlen(text)},
                  error);
}

/* Appends the columns to the slice. False without memory. */
static bool pack(struct copy_load *load)
{
    const size_t room = ZSTD_compressBound(load->columns.length);
    void *to = buffer_reserve(&load->slice, room);
    if (to == NULL || load->columns.failed || (load->packer == NULL && (load->packer = ZSTD_createCCtx()) == NULL))
        return false;
    const size_t size =
        ZSTD_compressCCtx(load->packer, to, room, load->columns.bytes, load->columns.length, PACK_LEVEL);
    load->slice.length += ZSTD_isError(size) ? 0 : size;
    return !ZSTD_isError(size);
}

enum walrus_code copy_load_seal(struct copy_load *load, bool packs, struct walrus_error *error)
{
    const size_t size = 2 * sizeof(uint64_t) + load->times.length + load->lengths.length + load->bytes.length;
    packs = packs && size >= PACKED_BYTES_MIN && size <= PACKED_BYTES_MAX;
    struct buffer *columns = packs ? &load->columns : &load->slice;
    buffer_clear(&load->columns);
    buffer_clear(&load->slice);
    wire_put_varint(&load->slice, load->count);
    wire_put_varint(&load->slice, size);
    wire_put_block(columns, load->times.bytes, load->times.length);
    wire_put_block(columns, load->lengths.bytes, load->lengths.length);
    buffer_append(columns, load->bytes.bytes, load->bytes.length);
    if (load->times.failed || load->lengths.failed || load->bytes.failed || load->slice.failed ||
        (packs && !pack(load)))
        return service_fail_memory(error, "copy entries");
    load->flags = (packs ? COPY_IS_PACKED : 0) | (load->has_logged_times ? COPY_HAS_LOGGED_TIMES : 0);
    return WALRUS_OK;
}

enum walrus_code service_copy_append(struct service_topic *topic, uint64_t version, uint64_t copied,
                                     const struct copy_load *load, struct walrus_error *error)
{
    return submit(topic, version, copied, load->flags, (struct walrus_slice){load->slice.bytes, load->slice.length},
                  error);
}

/* ---- how a copy is ---- */

static const char *const state_words[COPIER_STATE_COUNT] = {[COPIER_RUNS] = "runs ",
                                                            [COPIER_FAILS] = "fails ",
                                                            [COPIER_CONFLICT] = "conflict ",
                                                            [COPIER_UNREACHABLE] = "unreachable ",
                                                            [COPIER_STOPPED] = "stopped "};

const char *copier_state_write(enum copier_state state, char text[COPIER_STATE_TEXT_BYTES])
{
    (void)snprintf(text, COPIER_STATE_TEXT_BYTES, "%s%" PRIu64, state_words[state], realtime_ns());
    return text;
}

uint64_t copier_state_time_ns(const char *text)
{
    const char *space = strchr(text, ' ');

    return space != nullptr ? strtoull(space + 1, nullptr, 10) : 0;
}

enum copier_state copier_state_read(const char *text)
{
    for (enum copier_state state = COPIER_RUNS + 1; state < COPIER_STATE_COUNT; state++) {
        if (strncmp(text, state_words[state], strlen(state_words[state])) == 0)
            return copier_state_time_ns(text) > realtime_ns() - COPIER_STATE_NS ? state : COPIER_STOPPED;
    }
    return COPIER_RUNS;
}

bool copy_is_record(const char *name)
{
    const char *dot = strrchr(name, '.');

    return dot != nullptr && strcmp(dot, COPY_RECORD_SUFFIX) == 0 &&
           strncmp(basename(name), COPY_RECORD_PREFIX, strlen(COPY_RECORD_PREFIX)) == 0;
}

bool copy_record_is_part_of(const char *part, const char *whole)
{
    const size_t stem_bytes = strlen(whole) - strlen(COPY_RECORD_SUFFIX);

    return strncmp(part, whole, stem_bytes) == 0 && part[stem_bytes] == COPY_RECORD_PART;
}

/* ---- the log ---- */

bool copy_ends_with_single_run(struct walrus_topic *topic, const struct walrus_topic_info *info)
{
    struct walrus_position last;

    return info->next_sequence > 0 && copy_is_record(walrus_topic_name(topic)) &&
           walrus_seek_sequence(topic, info->next_sequence - 1, &last, nullptr) == WALRUS_OK &&
           last.offset == info->next_offset;
}

static enum walrus_code refuse(const struct mutation *copy)
{
    return service_fail(copy->result.error, WALRUS_E_INVALID, EINVAL, "cannot copy entries: the request is malformed");
}

static struct wire_reader reader_of(struct walrus_slice slice)
{
    return (struct wire_reader){.at = slice.data, .left = slice.length};
}

/* Leaves the reader at the columns, or fails it. */
static struct wire_reader read_head(const struct mutation *copy, uint64_t *entry_count, uint64_t *bytes)
{
    struct wire_reader rest = reader_of(copy->count == 1 ? copy->slices[0] : (struct walrus_slice){0});
    *entry_count = wire_varint(&rest);
    *bytes = wire_varint(&rest);
    rest.failed |= *entry_count == 0 || *entry_count > COPY_ENTRIES_MAX ||
                   (copy->flags & ~(unsigned)(COPY_IS_PACKED | COPY_HAS_LOGGED_TIMES)) != 0 ||
                   ((copy->flags & COPY_IS_PACKED) != 0 ? *bytes > PACKED_BYTES_MAX : *bytes != rest.left);
    return rest;
}

void copy_measure(const struct mutation *copy, uint64_t *entry_count, uint64_t *bytes)
{
    if (read_head(copy, entry_count, bytes).failed)
        *entry_count = *bytes = 0;
    if ((copy->flags & COPY_HAS_LOGGED_TIMES) != 0)
        *bytes += *entry_count * LOGGED_EXTENSION_BYTES;
}

static inline uint64_t take_number(struct wire_reader *column)
{
    if (column->left == 0 || *column->at > ONE_BYTE_MAX)
        return wire_varint(column);
    column->left--;
    return *column->at++;
}

/*
 * `slices` has room for the payloads and then the metadata. `fields` has room for the logged times, or is null if there
 * are none. False if the columns are malformed.
 */
static bool read_columns(struct wire_reader bytes, size_t count, struct walrus_slice *slices, uint64_t *times_ns,
                         uint8_t *fields)
{
    uint64_t logged_ns = 0;
    struct wire_reader times = reader_of(wire_block(&bytes));
    struct wire_reader lengths = reader_of(wire_block(&bytes));
    for (size_t i = 0; i < count; i++) {
        const uint64_t twice = take_number(&lengths);
        const uint64_t metadata_bytes = twice % 2 != 0 ? take_number(&lengths) : 0;
        times_ns[i] = (i > 0 ? times_ns[i - 1] : 0) + take_number(&times);
        slices[count + i] = (struct walrus_slice){wire_take(&bytes, metadata_bytes), metadata_bytes};
        slices[i] = (struct walrus_slice){wire_take(&bytes, twice / 2), twice / 2};
        if (fields != nullptr && twice % 2 != 0 && metadata_bytes == 0) {
            logged_ns = walrus_logged_after(logged_ns, take_number(&times));
            walrus_logged_field_write(logged_ns, fields + i * LOGGED_FIELD_BYTES);
            slices[count + i] = (struct walrus_slice){fields + i * LOGGED_FIELD_BYTES, LOGGED_FIELD_BYTES};
        }
    }
    return !times.failed && !lengths.failed && !bytes.failed && times.left + lengths.left + bytes.left == 0;
}

static enum walrus_code append(const struct mutation *copy, struct walrus_topic *topic, struct walrus_run *stored)
{
    uint64_t count;
    uint64_t size;
    struct wire_reader columns = read_head(copy, &count, &size);
    if (columns.failed)
        return refuse(copy);
    const bool is_packed = (copy->flags & COPY_IS_PACKED) != 0;
    const bool is_logged = (copy->flags & COPY_HAS_LOGGED_TIMES) != 0;
    const size_t fields_bytes = is_logged ? count * LOGGED_FIELD_BYTES : 0;
    struct walrus_slice *slices =
        spare_allocate(count * (2 * sizeof *slices + sizeof(uint64_t)) + fields_bytes + (is_packed ? size : 0));
    ZSTD_DCtx *unpacker = is_packed ? ZSTD_createDCtx() : NULL;
    enum walrus_code code;
    if (slices == NULL || (is_packed && unpacker == NULL)) {
        code = service_fail_memory(copy->result.error, "copy entries");
    } else {
        uint64_t *times_ns = (uint64_t *)(slices + 2 * count);
        uint8_t *fields = (uint8_t *)(times_ns + count);
        uint8_t *plain = fields + fields_bytes;
        struct walrus_copies copies = {
            copy->id, copy->sequence, slices, slices + count, times_ns, count, .has_logged_times = is_logged};
        if (is_packed)
            columns = (struct wire_reader){
                plain, size, ZSTD_decompressDCtx(unpacker, plain, size, columns.at, columns.left) != size};
        code = read_columns(columns, count, slices, times_ns, is_logged ? fields : nullptr)
                   ? walrus_copy_append(topic, &copies, copy->result.error)
                   : refuse(copy);
        *stored = copies.stored;
    }
    ZSTD_freeDCtx(unpacker);
    spare_free(slices);
    return code;
}

static enum walrus_code move(const struct mutation *copy, struct walrus_topic *topic)
{
    char text[WALRUS_COPY_TEXT_MAX + 1] = "";
    if (copy->count != 1 || copy->slices->length == 0 || copy->slices->length >= sizeof text)
        return refuse(copy);
    memcpy(text, copy->slices->data, copy->slices->length);
    const bool is_logged = (copy->flags & COPY_HAS_LOGGED_TIMES) != 0;
    const enum walrus_code code = is_logged ? walrus_copy_begin_logged(topic, copy->result.error) : WALRUS_OK;
    return code == WALRUS_OK ? walrus_copy_move(topic, copy->id, copy->sequence, text, copy->result.error) : code;
}

enum walrus_code copy_apply(struct service *service, const struct mutation *copy, struct walrus_topic *topic)
{
    const struct dead_letters *notes = copy->result.dead_letters;
    struct walrus_run stored = {0};
    const bool moves = (copy->flags & ~(unsigned)COPY_HAS_LOGGED_TIMES) == COPY_MOVES;
    enum walrus_code code = moves ? move(copy, topic) : append(copy, topic, &stored);
    if (stored.end == stored.first)
        return code;
    if (notes != NULL)
        notes->note(notes->context, copy->topic->id, stored.first, stored.end - stored.first);
    service_tell_applied(service, &(struct mutation){.kind = MUTATION_APPEND, .topic = copy->topic});
    return code;
}
