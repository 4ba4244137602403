#include "network/remote/client/client_frames.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_lines.h>

#include "service/core/frames.h"
#include "service/core/request.h"

constexpr unsigned UNPACKERS_MAX = 16;
constexpr unsigned SPARES_MAX = 3;
/* A frame may stick out at each end of what was asked for. */
constexpr size_t TEXT_BYTES_MAX = REQUEST_READ_BYTES_MAX + 2 * WALRUS_FRAME_BYTES_MAX;

struct unpacker {
    ZSTD_DCtx *decompressor;
    struct buffer spares[SPARES_MAX]; /* new memory would cost as much as the decoding */
    unsigned spare_count;
};

static atomic_uint unpacker_count;

struct unpacker *unpacker_create(void)
{
    const bool has_room = atomic_fetch_add(&unpacker_count, 1) < UNPACKERS_MAX;
    struct unpacker *unpacker = has_room ? calloc(1, sizeof *unpacker) : nullptr;
    if (unpacker == nullptr)
        unpacker_count--;
    return unpacker;
}

void unpacker_destroy(struct unpacker *unpacker)
{
    if (unpacker == nullptr)
        return;
    while (unpacker->spare_count > 0)
        buffer_free(&unpacker->spares[--unpacker->spare_count]);
    ZSTD_freeDCtx(unpacker->decompressor);
    free(unpacker);
    unpacker_count--;
}

void unpacker_take_back(struct unpacker *unpacker, struct unpacked *unpacked)
{
    buffer_clear(&unpacked->text);
    if (unpacker != nullptr && unpacker->spare_count < SPARES_MAX && unpacked->text.capacity > 0)
        unpacker->spares[unpacker->spare_count++] = unpacked->text;
    else
        buffer_free(&unpacked->text);
    *unpacked = (struct unpacked){0};
}

static char delimiter_of(const struct unpacked *unpacked)
{
    return unpacked->text.chars[unpacked->text.length - 1];
}

static bool add_frame(struct unpacker *unpacker, const struct walrus_frame *frame, const uint8_t *stored,
                      struct unpacked *unpacked)
{
    struct buffer *text = &unpacked->text;
    if (text->length == 0) {
        if (unpacker->spare_count > 0)
            *text = unpacker->spares[--unpacker->spare_count];
        unpacked->offset = frame->offset;
        unpacked->mark_sequence = frame->sequence;
    }
    if (frame->stream_bytes == 0 || frame->offset != unpacked->offset + text->length ||
        text->length + frame->stream_bytes > TEXT_BYTES_MAX)
        return false;
    if (unpacker->decompressor == nullptr)
        unpacker->decompressor = ZSTD_createDCtx();
    uint8_t *room = buffer_extend(text, frame->stream_bytes);
    return room != nullptr && unpacker->decompressor != nullptr &&
           frames_decompress(unpacker->decompressor, frame, stored, room);
}

bool unpacker_unpack(struct unpacker *unpacker, const struct buffer *reply, struct unpacked *unpacked)
{
    struct wire_reader list = {.at = reply->bytes, .left = reply->length};
    const struct buffer *text = &unpacked->text;
    unpacked->end_sequence = wire_number(&list);
    bool is_usable = !list.failed;
    while (is_usable && list.left > 0) {
        struct walrus_frame frame;
        const uint8_t *stored = frames_next(&list, &frame);
        is_usable = stored != nullptr && add_frame(unpacker, &frame, stored, unpacked);
    }
    /* Each entry ends with a delimiter, so equal counts prove that none contains another. */
    if (is_usable && text->length > 0)
        is_usable = count_delimiters(text->bytes, text->length, delimiter_of(unpacked)) ==
                    unpacked->end_sequence - unpacked->mark_sequence;
    if (!is_usable)
        unpacker_take_back(unpacker, unpacked);
    return is_usable;
}

struct walrus_position unpacked_position(struct unpacked *unpacked, uint64_t end)
{
    const char *text = unpacked->text.chars;
    const char delimiter = delimiter_of(unpacked);
    const size_t place = end - unpacked->offset;
    const bool is_end_nearer = place > unpacked->mark && unpacked->text.length - place < place - unpacked->mark;
    if (is_end_nearer) {
        unpacked->mark = unpacked->text.length;
        unpacked->mark_sequence = unpacked->end_sequence;
    }
    if (place >= unpacked->mark)
        unpacked->mark_sequence += count_delimiters(text + unpacked->mark, place - unpacked->mark, delimiter);
    else
        unpacked->mark_sequence -= count_delimiters(text + place, unpacked->mark - place, delimiter);
    unpacked->mark = place;

    const char *before = memrchr(text, delimiter, place);
    const size_t entry_start = before != nullptr ? (size_t)(before - text) + 1 : 0;
    struct walrus_position position = {.sequence = unpacked->mark_sequence, .offset = unpacked->offset + entry_start};
    if (entry_start < place) {
        const char *after = memchr(text + place, delimiter, unpacked->text.length - place);
        position.entry_end = unpacked->offset + (size_t)(after - text) + 1;
    }
    return position;
}
