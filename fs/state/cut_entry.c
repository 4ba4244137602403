#include "fs/state/cut_entry.h"

#include <string.h>

void cut_entry_fini(struct cut_entry *cut)
{
    budget_shrink(cut->share, &cut->bytes, &cut->capacity, 0);
    *cut = (struct cut_entry){0};
}

static bool reserve(struct cut_entry *cut, size_t size)
{
    return budget_grow(cut->share, &cut->bytes, &cut->capacity, size, false);
}

/* Replaces what is kept by [end, position->entry_end), unless that cannot be read. */
static enum walrus_code keep_rest(struct cut_entry *cut, struct service_topic *topic,
                                  const struct walrus_position *position, uint64_t end, bool cached,
                                  enum read_mode mode)
{
    struct walrus_position from = *position;
    size_t rest = (size_t)(position->entry_end - end);
    size_t got = 0;
    if (rest > CUT_ENTRY_BYTES_MAX || !reserve(cut, cut->length + rest)) {
        return WALRUS_OK;
    }
    uint8_t *room = cut->bytes + cut->length;
    enum walrus_code code = cached ? service_read_stream_cached(topic, &from, end, room, rest, &got, NULL)
                                   : service_read_stream_with(topic, &from, end, room, rest, &got, mode, NULL);
    if (code == WALRUS_OK && got == rest) {
        memmove(cut->bytes, room, rest);
        cut->start = end;
        cut->length = rest;
    }
    return code;
}

enum walrus_code cut_entry_note(struct cut_entry *cut, struct service_topic *topic,
                                const struct walrus_position *position, uint64_t end, uint8_t delimiter,
                                size_t delimiter_length, bool cached, enum read_mode mode)
{
    /* A read that found nothing may have reset the position. A delimiter must not be made up for that. */
    bool in_entry = position->offset < end && end < position->entry_end;
    enum walrus_code code = in_entry ? keep_rest(cut, topic, position, end, cached, mode) : WALRUS_OK;
    if (code == WALRUS_E_WOULD_BLOCK) {
        return code;
    }
    bool kept = in_entry && cut->length > 0 && cut->start == end;
    if (!kept) {
        cut->start = end;
        cut->length = 0;
    }
    if (!kept && in_entry && delimiter_length > 0 && reserve(cut, 1)) {
        cut->bytes[0] = delimiter;
        cut->length = 1;
    }
    return code == WALRUS_E_RANGE ? code : WALRUS_OK;
}

size_t cut_entry_read(const struct cut_entry *cut, uint64_t offset, void *buffer, size_t size)
{
    if (offset < cut->start || offset - cut->start >= cut->length) {
        return 0;
    }
    size_t skip = (size_t)(offset - cut->start);
    size_t part = cut->length - skip < size ? cut->length - skip : size;
    memcpy(buffer, cut->bytes + skip, part);
    return part;
}
