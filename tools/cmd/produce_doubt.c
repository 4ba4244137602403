#include "tools/cmd/produce_doubt.h"

#include <string.h>

#include "service/base/buffer.h"
#include "service/core/broker.h"

#define READ_BYTES ((size_t)1 << 20)

/* FNV-1a. With a word for each entry, the search for a run of entries is a memmem(). */
static void add_hash(struct buffer *hashes, const uint8_t *data, size_t length)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < length; i++)
        hash = (hash ^ data[i]) * UINT64_C(0x100000001b3);
    buffer_append(hashes, &hash, sizeof hash);
}

static bool hash_entries_from(struct service_topic *topic, uint64_t sequence, struct buffer *hashes)
{
    const struct walrus_read_limits limits = {.max_bytes = READ_BYTES};
    struct walrus_entries read = {0};
    struct walrus_topic_info info;
    struct walrus_position position;
    bool is_read = service_topic_info_awaited(topic, &info, NULL) == WALRUS_OK && info.first_sequence <= sequence &&
                   service_seek_sequence(topic, sequence, &position, NULL) == WALRUS_OK;

    while (is_read && position.sequence < info.next_sequence) {
        is_read = service_read_entries(topic, &position, &limits, &read, NULL) == WALRUS_OK && read.count > 0;
        for (size_t i = 0; is_read && i < read.count; i++)
            add_hash(hashes, read.items[i].data, read.items[i].length);
    }
    walrus_entries_free(&read);
    return is_read && !hashes->failed;
}

enum append_fate produce_doubt_resolve(struct service_topic *topic, const struct walrus_slice *entries, size_t count,
                                       uint64_t *sequence)
{
    struct buffer stored = {0};
    struct buffer sent = {0};
    enum append_fate fate = APPEND_IS_UNKNOWN;

    for (size_t i = 0; i < count; i++)
        add_hash(&sent, entries[i].data, entries[i].length);
    if (!sent.failed && hash_entries_from(topic, *sequence, &stored)) {
        const char *found = stored.length > 0 ? memmem(stored.chars, stored.length, sent.chars, sent.length) : NULL;

        fate = found != NULL ? APPEND_IS_STORED : APPEND_IS_LOST;
        if (found != NULL)
            *sequence += (size_t)(found - stored.chars) / sizeof(uint64_t);
    }
    buffer_free(&stored);
    buffer_free(&sent);
    return fate;
}
