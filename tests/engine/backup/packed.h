/* packed.h - helpers for tests that copy logs with packs. */
#ifndef WALRUS_TESTS_PACKED_H
#define WALRUS_TESTS_PACKED_H

#include <walrus/walrus_compress.h>

#include "format/manifest.h"
#include "format/pack_index.h"
#include "temp_log.h"

#define PACKED_ENTRY_BYTES 1000
#define PACKED_KEY_BYTES 50 /* the rest of an entry repeats */

/* With such a delay, only pack_all() packs. */
HELPER void pack_only_on_demand(struct walrus_log *log)
{
    walrus_compression_set_delay(log, UINT64_MAX);
}

HELPER void turn_compression_on(struct walrus_log *log)
{
    pack_only_on_demand(log);
    OK(walrus_compression_set(log, true, &failure));
}

HELPER void pack_all(struct walrus_log *log)
{
    for (struct walrus_packing packing = {0}; !packing.complete;)
        OK(walrus_compress_step(log, NULL, &packing, &failure));
}

HELPER struct walrus_compression_info compression_of(struct walrus_log *log)
{
    struct walrus_compression_info info;
    walrus_compression_info(log, &info);
    return info;
}

HELPER void fill_compressible(uint8_t entry[PACKED_ENTRY_BYTES], uint64_t sequence)
{
    memset(entry, 'x', PACKED_ENTRY_BYTES);
    payload_fill(entry, PACKED_KEY_BYTES, sequence);
}

HELPER void add_compressible(struct temp_log *temp, const char *name, size_t count)
{
    uint8_t entry[PACKED_ENTRY_BYTES];
    struct walrus_topic *topic = line_topic(temp, name);
    for (size_t i = 0; i < count; i++) {
        fill_compressible(entry, info_of(topic).next_sequence);
        OK(walrus_append(topic, entry, sizeof(entry), 0, NULL, &failure));
    }
    walrus_topic_close(topic);
}

HELPER void assert_compressible(struct temp_log *temp, const char *name, uint64_t first, uint64_t end)
{
    const struct walrus_read_limits one = {.max_bytes = SIZE_MAX, .max_entries = 1};
    uint8_t entry[PACKED_ENTRY_BYTES];
    struct walrus_position position;
    struct walrus_entries entries = {0};
    struct walrus_topic *topic = NULL;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    assert_int_equal(info_of(topic).first_sequence, first);
    assert_int_equal(info_of(topic).next_sequence, end);
    OK(walrus_seek_sequence(topic, first, &position, &failure));
    for (uint64_t sequence = first; sequence < end; sequence++) {
        OK(walrus_read_entries(topic, &position, &one, &entries, &failure));
        assert_int_equal(entries.count, 1);
        assert_int_equal(entries.items[0].length, sizeof(entry));
        fill_compressible(entry, sequence);
        assert_memory_equal(entries.items[0].data, entry, sizeof(entry));
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
}

#endif
