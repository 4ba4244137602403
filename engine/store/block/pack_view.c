#include "store/block/pack_view.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "format/record_header.h"

/* A reader of records takes more bytes than it uses. After a smaller piece, it may come back for the end many times. */
#define FINISHING_BYTES_MIN (64U << 10)

static struct frame_key key_of(const struct pack_view *view, uint32_t part)
{
    return (struct frame_key){view->place.segment_id, view->place.segment_offset, view->place.seed, part};
}

/* Reads from the pack. Without `may_wait`, any failure is -EAGAIN. */
static int read_stored(const struct pack_place *place, void *buffer, size_t size, uint64_t position, bool may_wait)
{
    if (may_wait)
        return io_read_padded(place->file, buffer, size, place->segment_offset + position);
    return io_read_cached(place->file, buffer, size, place->segment_offset + position) == 0 ? 0 : -EAGAIN;
}

/* ---- the header and the index ---- */

static bool is_header_of(const struct pack_place *place, const struct block_header *header)
{
    return header->segment_offset == place->segment_offset && header->block_bytes == place->disk_bytes &&
           header->pack.plain_bytes == place->plain_bytes && record_seed(header->salt) == place->seed;
}

/* 1: found; 0: neither copy is valid; below 0: negated errno. */
static int read_header(const struct pack_place *place, bool may_wait, struct block_header *header)
{
    uint8_t front[BLOCK_HEADER_MAX];
    uint8_t last_page[BLOCK_ALIGNMENT];
    int front_rc = read_stored(place, front, sizeof(front), 0, may_wait);
    if (front_rc == 0 && block_header_decode(front, sizeof(front), header) && is_header_of(place, header))
        return 1;
    int rc = read_stored(place, last_page, sizeof(last_page), place->disk_bytes - sizeof(last_page), may_wait);
    if (rc == 0 && pack_trailer_decode(last_page, header) && is_header_of(place, header))
        return 1;
    if (front_rc < 0)
        return front_rc;
    return block_header_mend(front, sizeof(front), place->log_id, header) && is_header_of(place, header) ? 1 : rc;
}

/* As read_header(). */
static int read_index(const struct pack_place *place, const struct block_header *header, bool may_wait,
                      struct pack_frame *frames)
{
    uint32_t header_bytes = block_header_bytes(header->name_bytes);
    uint32_t size = pack_index_bytes(header->pack.frame_count);
    uint32_t trailer_bytes = pack_trailer_bytes(header_bytes, header->pack.frame_count);
    if (trailer_bytes > place->disk_bytes)
        return 0;
    uint8_t *bytes = malloc(size);
    if (!bytes)
        return -ENOMEM;
    const uint64_t positions[] = {header_bytes, place->disk_bytes - trailer_bytes};
    int result = 0;
    for (size_t i = 0; i < 2 && result != 1; i++) {
        int rc = read_stored(place, bytes, size, positions[i], may_wait);
        if (rc < 0)
            result = rc;
        else if (pack_index_decode(header, bytes, frames))
            result = 1;
    }
    free(bytes);
    return result;
}

static int load_contents(struct pack_view *view, bool may_wait, struct cached_part **part)
{
    struct block_header header;
    int found = read_header(&view->place, may_wait, &header);
    if (found < 0)
        return found;
    uint32_t count = found ? header.pack.frame_count : 0;
    *part = frame_cache_allocate(view->cache, sizeof(struct pack_contents) + count * sizeof(struct pack_frame));
    if (!*part)
        return -ENOMEM;
    struct pack_contents *contents = cached_part_bytes(*part);
    *contents = (struct pack_contents){0};
    if (found)
        found = read_index(&view->place, &header, may_wait, contents->frames);
    if (found < 0) {
        frame_cache_release(view->cache, *part);
        return found;
    }
    if (found) {
        contents->origin = (struct frame_origin){view->place.seed, header.framing, header.first_sequence};
        contents->frame_count = count;
    }
    return 0;
}

int pack_view_index(struct pack_view *view, bool may_wait, struct cached_part **part)
{
    const struct frame_key key = key_of(view, FRAME_KEY_INDEX);
    *part = frame_cache_find(view->cache, &key);
    if (*part)
        return 0;
    int rc = load_contents(view, may_wait, part);
    if (rc == 0)
        frame_cache_add(view->cache, &key, *part);
    return rc;
}

int pack_view_contents(struct pack_view *view, struct cached_part **part, const struct pack_contents **contents)
{
    int rc = pack_view_index(view, true, part);
    if (rc == 0)
        *contents = cached_part_bytes(*part);
    return rc;
}

/* ---- frames ---- */

/* Returns a verdict or a negated errno. With a verdict, *part has a reference, and the plain bytes or, if bad, none. */
static int decode(struct pack_view *view, struct frame_decoder *decoder, const struct pack_contents *contents,
                  uint32_t number, struct cached_part **part)
{
    const struct pack_frame *frame = &contents->frames[number];
    size_t wrong_byte;
    int rc = read_stored(&view->place, decoder->stored, frame->stored_bytes, frame->position, true);
    if (rc < 0)
        return rc;
    *part = frame_cache_allocate(view->cache, frame->plain_bytes);
    if (!*part)
        return -ENOMEM;
    uint8_t *plain = cached_part_bytes(*part);
    int verdict = frame_decode(decoder->coder, &contents->origin, frame, decoder->stored, plain, &wrong_byte);
    atomic_fetch_add(&view->cache->decoded_frames, 1);
    if (verdict < 0 || verdict == FRAME_BAD)
        frame_cache_release(view->cache, *part);
    if (verdict != FRAME_BAD)
        return verdict;
    *part = frame_cache_allocate(view->cache, 0);
    return *part ? FRAME_BAD : -ENOMEM;
}

/* Returns 0 or a negated errno. With 0, *part has a struct frame_stream and a reference. */
static int decode_stream(struct pack_view *view, struct frame_decoder *decoder, const struct pack_contents *contents,
                         uint32_t number, struct cached_part **part)
{
    const struct pack_frame *frame = &contents->frames[number];
    int rc = read_stored(&view->place, decoder->stored, frame->stored_bytes, frame->position, true);
    if (rc < 0)
        return rc;
    *part = frame_cache_decode_stream(view->cache, decoder, &contents->origin, frame);
    return *part ? 0 : -ENOMEM;
}

/* As pack_view_stream(). `name` is the number of a frame, with FRAME_KEY_STREAM for its stream. */
static int find_frame(struct pack_view *view, const struct pack_contents *contents, uint32_t name, bool may_wait,
                      struct cached_part **part)
{
    const struct frame_key key = key_of(view, name);
    *part = frame_cache_find(view->cache, &key);
    if (!*part && (may_wait || (name & FRAME_KEY_STREAM))) {
        frame_cache_catch_up(view->cache, &key);
        *part = frame_cache_find(view->cache, &key);
    }
    if (*part)
        return 0;
    if (!may_wait)
        return -EAGAIN;
    struct frame_decoder *decoder = frame_cache_take_decoder(view->cache);
    if (!decoder)
        return -ENOMEM;
    int rc = 0;
    *part = frame_cache_find(view->cache, &key); /* another thread may have decoded it during the wait */
    if (!*part) {
        if (name & FRAME_KEY_STREAM)
            rc = decode_stream(view, decoder, contents, name & ~FRAME_KEY_STREAM, part);
        else
            rc = decode(view, decoder, contents, name, part);
        if (rc >= 0)
            frame_cache_add(view->cache, &key, *part);
    }
    frame_cache_give_decoder(view->cache, decoder);
    return rc < 0 ? rc : 0;
}

int pack_view_stream(struct pack_view *view, const struct pack_contents *contents, uint32_t number, bool may_wait,
                     struct cached_part **part)
{
    return find_frame(view, contents, number | FRAME_KEY_STREAM, may_wait, part);
}

bool pack_view_decode_ahead(struct pack_view *view, const struct pack_contents *contents, uint32_t number,
                            bool is_stream, bool may_wait)
{
    const struct frame_key key = key_of(view, is_stream ? number | FRAME_KEY_STREAM : number);
    const struct pack_frame *frame = &contents->frames[number];
    struct frame_job *job = NULL;
    int rc = frame_cache_reserve_job(view->cache, &key, &contents->origin, frame, &job);
    if (rc < 0)
        return rc == -EEXIST;
    if (read_stored(&view->place, job->stored, frame->stored_bytes, frame->position, may_wait) < 0) {
        frame_cache_cancel_job(view->cache, job);
        return false;
    }
    frame_ahead_ask(&view->cache->ahead, job);
    return true;
}

int pack_view_is_whole(struct pack_view *view)
{
    struct cached_part *index;
    int rc = load_contents(view, true, &index);
    if (rc < 0)
        return rc;
    const struct pack_contents *contents = cached_part_bytes(index);
    struct frame_decoder *decoder = frame_cache_take_decoder(view->cache);
    int whole = decoder ? contents->frame_count > 0 : -ENOMEM;
    for (uint32_t i = 0; whole > 0 && i < contents->frame_count; i++) {
        struct cached_part *part;
        int verdict = decode(view, decoder, contents, i, &part);
        if (verdict > 0)
            frame_cache_release(view->cache, part);
        whole = verdict < 0 ? verdict : verdict != FRAME_BAD;
    }
    if (decoder)
        frame_cache_give_decoder(view->cache, decoder);
    frame_cache_release(view->cache, index);
    return whole;
}

/* ---- the file ---- */

/* The first frame that ends after the place, or the number of frames. */
static uint32_t frame_at(const struct pack_contents *contents, uint64_t place)
{
    return (uint32_t)LOWER_BOUND(i, contents->frame_count,
                                 contents->frames[i].place + contents->frames[i].plain_bytes <= place);
}

size_t pack_view_clip(struct pack_view *view, uint64_t place, size_t size)
{
    struct cached_part *index = NULL;
    if (pack_view_index(view, false, &index) < 0)
        return size;
    const struct pack_contents *contents = cached_part_bytes(index);
    const uint32_t next = frame_at(contents, place) + 1;
    if (next < contents->frame_count && contents->frames[next].starts_entry)
        size = (size_t)min_u64(size, contents->frames[next].place - place);
    frame_cache_release(view->cache, index);
    return size;
}

static void finish_frame_before(struct pack_view *view, uint32_t number)
{
    if (number == 0)
        return;
    const struct frame_key key = key_of(view, number - 1);
    frame_cache_finish(view->cache, &key);
}

void pack_view_finish(struct pack_view *view)
{
    struct cached_part *index = NULL;
    if (pack_view_index(view, false, &index) < 0)
        return;
    const struct pack_contents *contents = cached_part_bytes(index);
    finish_frame_before(view, contents->frame_count);
    frame_cache_release(view->cache, index);
}

/* Copies up to the end of a frame, or of the zeros around the frames. Returns the size or a negated errno. */
static ssize_t read_piece(struct pack_view *view, const struct pack_contents *contents, uint8_t *buffer, size_t size,
                          uint64_t place, bool may_wait)
{
    uint32_t number = frame_at(contents, place);
    if (number == contents->frame_count) {
        memset(buffer, contents->frame_count == 0 ? PACK_BAD_BYTE : 0, size);
        return (ssize_t)size;
    }
    const struct pack_frame *frame = &contents->frames[number];
    if (place < frame->place) {
        size = (size_t)min_u64(size, frame->place - place);
        memset(buffer, 0, size);
        return (ssize_t)size;
    }
    if (place == frame->place)
        finish_frame_before(view, number);
    struct cached_part *part;
    int rc = find_frame(view, contents, number, may_wait, &part);
    if (rc < 0)
        return rc;
    const uint64_t rest = frame->place + frame->plain_bytes - place;
    size = (size_t)min_u64(size, rest);
    if (cached_part_is_empty(part))
        memset(buffer, PACK_BAD_BYTE, size);
    else
        memcpy(buffer, (const uint8_t *)cached_part_bytes(part) + (place - frame->place), size);
    frame_cache_release_frame(view->cache, part, size == rest && size >= FINISHING_BYTES_MIN);
    return (ssize_t)size;
}

static ssize_t read_as(struct pack_view *view, uint8_t *buffer, size_t size, uint64_t offset, bool may_wait)
{
    struct cached_part *index;
    if (offset < view->place.segment_offset)
        return -EINVAL;
    uint64_t place = offset - view->place.segment_offset;
    if (place >= view->place.plain_bytes)
        return 0;
    size = (size_t)min_u64(size, view->place.plain_bytes - place);
    ssize_t result = pack_view_index(view, may_wait, &index);
    if (result < 0)
        return result;
    size_t done = 0;
    while (result >= 0 && done < size) {
        result = read_piece(view, cached_part_bytes(index), buffer + done, size - done, place + done, may_wait);
        done += result > 0 ? (size_t)result : 0;
    }
    frame_cache_release(view->cache, index);
    return done > 0 ? (ssize_t)done : result;
}

static ssize_t read_view(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    return read_as((struct pack_view *)file, buffer, size, offset, true);
}

static ssize_t read_view_cached(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    return read_as((struct pack_view *)file, buffer, size, offset, false);
}

static int next_data(struct io_file *file, uint64_t offset, uint64_t *data)
{
    struct pack_view *view = (struct pack_view *)file;
    struct cached_part *index = NULL;
    const struct pack_contents *contents = NULL;
    const uint64_t place = offset - view->place.segment_offset;
    if (place >= view->place.plain_bytes)
        return -ENXIO;
    int rc = pack_view_contents(view, &index, &contents);
    if (rc < 0)
        return rc;
    const bool is_after_frames = contents->frame_count > 0 && frame_at(contents, place) == contents->frame_count;
    frame_cache_release(view->cache, index);
    *data = offset;
    return is_after_frames ? -ENXIO : 0;
}

/* Moves *place past the bad frames that follow each other from there. 0 or a negated errno. */
static int pass_bad_frames(struct pack_view *view, const struct pack_contents *contents, uint64_t *place)
{
    const struct pack_frame *frames = contents->frames;
    for (uint32_t i = frame_at(contents, *place); i < contents->frame_count && frames[i].place <= *place; i++) {
        struct cached_part *part = NULL;
        int rc = find_frame(view, contents, i, true, &part);
        if (rc < 0)
            return rc;
        const bool is_bad = cached_part_is_empty(part);
        frame_cache_release(view->cache, part);
        if (!is_bad)
            break;
        *place = frames[i].place + frames[i].plain_bytes;
    }
    return 0;
}

static int next_readable(struct io_file *file, uint64_t offset, uint64_t *readable)
{
    struct pack_view *view = (struct pack_view *)file;
    struct cached_part *index = NULL;
    const struct pack_contents *contents = NULL;
    uint64_t place = offset - view->place.segment_offset;
    int rc = pack_view_contents(view, &index, &contents);
    if (rc < 0)
        return rc;
    rc = contents->frame_count > 0 ? pass_bad_frames(view, contents, &place) : -ENXIO;
    frame_cache_release(view->cache, index);
    *readable = view->place.segment_offset + place;
    return rc;
}

static const struct io_ops view_ops = {
    .read = read_view, .read_cached = read_view_cached, .next_data = next_data, .next_readable = next_readable};

void pack_view_init(struct pack_view *view, struct frame_cache *cache, const struct pack_place *place)
{
    *view = (struct pack_view){.file = {&view_ops}, .cache = cache, .place = *place};
}
