#include "service/core/excerpts.h"

#include <sys/param.h>

#include <walrus/walrus_era.h>

#include "service/base/buffer.h"
#include "service/base/wire.h"

/* Fails if the entries from that time on may not be all in one piece. */
static bool seek_since(struct walrus_topic *topic, const struct walrus_topic_info *info, uint64_t time_ns,
                       struct walrus_position *start)
{
    struct walrus_position end;
    return walrus_seek_time(topic, time_ns, start, NULL) == WALRUS_OK &&
           walrus_seek_in_era(topic, start->sequence, UINT64_MAX, &end, NULL) == WALRUS_OK &&
           end.sequence >= info->next_sequence;
}

static bool read_with_times(struct walrus_topic *topic, struct walrus_position start, uint64_t count, size_t bytes_max,
                            struct buffer *text)
{
    const struct walrus_read_limits limits = {.max_bytes = bytes_max, .max_entries = count};
    struct walrus_entries entries = {0};
    const bool is_read = count == 0 || (walrus_read_entries(topic, &start, &limits, &entries, NULL) == WALRUS_OK &&
                                        entries.count == count);
    buffer_clear(text);
    for (size_t i = 0; is_read && i < count; i++) {
        uint8_t head[EXCERPT_HEAD_BYTES];
        wire_store64(head, entries.items[i].time_ns);
        wire_store32(head + EXCERPT_AT_LENGTH, (uint32_t)entries.items[i].length);
        buffer_append(text, head, sizeof(head));
        buffer_append(text, entries.items[i].data, entries.items[i].length);
    }
    walrus_entries_free(&entries);
    return is_read && !text->failed;
}

static bool read_text(struct walrus_topic *topic, const struct walrus_topic_info *info, const struct query *query,
                      size_t bytes_max, struct buffer *text, struct topic_excerpt *excerpt)
{
    const size_t entries_max = query->limits->max_entries;
    struct walrus_position start = {.sequence = info->first_sequence, .offset = info->first_offset};
    size_t got = 0;
    const bool needs_times = query->start > 0 || (query->flags & EXCERPTS_WITH_TIMES) != 0;
    if (bytes_max == 0 || info->gone_entries > 0 || (needs_times && info->has_logged_times) ||
        (query->start > 0 && !seek_since(topic, info, query->start, &start)) || start.sequence > info->next_sequence)
        return false;
    if (entries_max > 0 && info->next_sequence - start.sequence > entries_max &&
        walrus_seek_sequence(topic, info->next_sequence - entries_max, &start, NULL) != WALRUS_OK)
        return false;
    const uint64_t size = info->next_offset - start.offset;
    const uint64_t count = info->next_sequence - start.sequence;
    excerpt->skipped = start.sequence - info->first_sequence;
    if ((query->flags & EXCERPTS_WITH_TIMES) != 0 && count <= WALRUS_BATCH_ENTRIES_MAX &&
        size + count * EXCERPT_HEAD_BYTES <= bytes_max) {
        excerpt->has_times = read_with_times(topic, start, count, bytes_max, text);
        excerpt->text = (struct walrus_slice){text->bytes, excerpt->has_times ? text->length : 0};
        return excerpt->has_times;
    }
    buffer_clear(text);
    void *room = size <= bytes_max ? buffer_reserve(text, size) : NULL;
    if (room == NULL ||
        (size > 0 && walrus_read_stream(topic, &start, start.offset, room, size, &got, NULL) != WALRUS_OK) ||
        got < size)
        return false;
    excerpt->text = (struct walrus_slice){room, size};
    return true;
}

void excerpts_answer(struct walrus_log *log, const struct query *query)
{
    struct buffer text = {0};
    size_t bytes_left = EXCERPTS_BYTES_MAX;
    bool wants_more = true;
    for (size_t i = 0; i < query->count && wants_more; i++) {
        struct walrus_topic *topic;
        struct walrus_topic_info info;
        if (walrus_topic_open(log, query->names[i], 0, NULL, &topic, NULL) != WALRUS_OK)
            continue;
        if (walrus_topic_info(topic, &info, NULL) == WALRUS_OK && !info.deleted) {
            struct topic_excerpt excerpt = {i,
                                            info.id,
                                            info.next_sequence,
                                            info.appended_ns,
                                            .framing = info.settings.framing,
                                            .attributes = info.settings.attributes,
                                            .created_ns = info.created_ns,
                                            .first_offset = info.first_offset,
                                            .stream_bytes = info.next_offset - info.first_offset - info.gone_bytes,
                                            .block_bytes = info.block_bytes};
            excerpt.has_text =
                read_text(topic, &info, query, MIN(query->limits->max_bytes, bytes_left), &text, &excerpt);
            bytes_left -= excerpt.text.length;
            wants_more = query->visit(&excerpt, query->context) == 0;
        }
        walrus_topic_close(topic);
    }
    buffer_free(&text);
}
