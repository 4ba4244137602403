/* packs_readers.c - every kind of reader gets the same from packs as from plain blocks. */
#include "packs.h"

#include <zstd.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_metadata.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "store/block/pack_view.h"
#include "store/topic/topic.h"
#include "../../support/short_calls.h"

#define SEEKS 60U
#define LARGE_BYTES 700000U /* more than a frame */

static uint32_t add_number(uint32_t digest, uint64_t number)
{
    return crc32c(digest, &number, sizeof(number));
}

static uint32_t add_entries(uint32_t digest, const struct walrus_entries *entries)
{
    for (const struct walrus_entry *entry = entries->items; entry < entries->items + entries->count; entry++) {
        struct walrus_slice metadata = walrus_entry_metadata(entry);
        digest = add_number(add_number(add_number(digest, entry->sequence), entry->offset), entry->time_ns);
        digest = crc32c(add_number(digest, entry->length), entry->data, entry->length);
        digest = crc32c(add_number(digest, metadata.length), metadata.data, metadata.length);
    }
    return digest;
}

static uint32_t digest_entries(struct walrus_topic *topic, struct walrus_position position, size_t max_bytes)
{
    const struct walrus_read_limits limits = {.max_bytes = max_bytes};
    struct walrus_entries entries = {0};
    uint32_t digest = 0;
    do {
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        digest = add_entries(digest, &entries);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    return digest;
}

/* Reads as the mount does: without waiting, if that works. */
static uint32_t digest_stream(struct walrus_topic *topic, struct walrus_position position, uint64_t offset,
                              unsigned *cached_reads)
{
    static uint8_t bytes[30001];
    uint32_t digest = 0;
    for (size_t got = 1; got > 0; offset += got) {
        enum walrus_code code = walrus_read_stream_cached(topic, &position, offset, bytes, sizeof(bytes), &got, NULL);
        if (code != WALRUS_OK) {
            assert_int_equal(code, WALRUS_E_WOULD_BLOCK);
            OK(walrus_read_stream(topic, &position, offset, bytes, sizeof(bytes), &got, &failure));
        }
        *cached_reads += code == WALRUS_OK && got > 0;
        digest = crc32c(digest, bytes, got);
    }
    return digest;
}

static uint32_t digest_seeks(struct walrus_topic *topic)
{
    const struct walrus_topic_info info = info_of(topic);
    struct walrus_entries entries = {0};
    struct walrus_position position;
    uint64_t random = 1;
    uint32_t digest = 0;
    for (unsigned i = 0; i < SEEKS; i++) {
        OK(walrus_seek_offset(topic, random_next(&random) % info.next_offset, &position, &failure));
        digest = add_number(add_number(digest, position.sequence), position.offset);
        OK(walrus_seek_sequence(topic, random_next(&random) % info.next_sequence, &position, &failure));
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &entries, &failure));
        digest = add_entries(digest, &entries);
        OK(walrus_seek_time(topic, entries.items[0].time_ns + i % 2, &position, &failure));
        digest = add_number(add_number(digest, position.sequence), position.offset);
    }
    walrus_entries_free(&entries);
    return digest;
}

static uint32_t digest_cursor(struct walrus_topic *topic)
{
    const struct walrus_read_limits limits = {.max_bytes = 400000};
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    struct walrus_entries entries = {0};
    uint32_t digest = 0;
    OK(walrus_cursor_set(cursor, 0, &failure));
    do {
        OK(walrus_cursor_read(cursor, &limits, 0, &entries, &failure));
        digest = add_entries(digest, &entries);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(cursor, &failure));
    return digest;
}

/* Positions in the middle of a plain block, with the hints that reads have left in them. */
struct bookmarks {
    struct walrus_position entries;
    struct walrus_position stream;
    uint64_t offset;
};

struct readings {
    uint32_t entries;
    uint32_t stream;
    uint32_t seeks;
    uint32_t later_entries;
    uint32_t later_stream;
};

static struct readings read_in_every_way(struct walrus_topic *topic, const struct bookmarks *marks, bool is_packed)
{
    unsigned cached_reads = 0;
    const struct readings readings = {
        .later_entries = digest_entries(topic, marks->entries, 3000),
        .later_stream = digest_stream(topic, marks->stream, marks->offset, &cached_reads),
        .entries = digest_entries(topic, (struct walrus_position){0}, 1U << 20),
        .stream = digest_stream(topic, (struct walrus_position){0}, 0, &cached_reads),
        .seeks = digest_seeks(topic),
    };
    assert_int_equal(digest_cursor(topic), readings.entries);
    assert_true(!is_packed || cached_reads > 0);
    return readings;
}

/* Some entries contain a delimiter, and some are empty. */
static void append_mixture(struct temp_log *temp, struct walrus_topic *topic, struct walrus_topic *other)
{
    static char text[LARGE_BYTES];
    uint64_t random = 7;
    text_fill(text, sizeof(text), 1);
    text[1000] = '\n';
    text[2000] = '\0';
    for (unsigned round = 0; round < 400; round++) {
        struct walrus_batch_entry entries[24];
        struct walrus_slice metadata[24] = {0};
        uint8_t keys[24][32];
        size_t count = round % 3 == 0 ? 1 : 2 + random_next(&random) % 22;
        for (size_t i = 0; i < count; i++) {
            size_t length = round == 200 && i == 1 ? LARGE_BYTES - 5000 : random_next(&random) % 300;
            entries[i] = (struct walrus_batch_entry){round % 5 == 1 && i % 2 == 1 ? other : topic,
                                                     text + random_next(&random) % 5000, length};
            metadata[i].data = keys[i];
            if (round % 4 == 0)
                OK(walrus_metadata_add(keys[i], sizeof(keys[i]), &metadata[i].length,
                                       &(struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {text + round, 9}},
                                       &failure));
        }
        if (count == 1 && round % 4 != 0)
            OK(walrus_append(topic, entries[0].data, entries[0].length, 0, NULL, &failure));
        else
            OK(append_topics_with_metadata(temp->log, entries, metadata, count, 0, NULL, &failure));
    }
}

static void compare_readers(struct temp_log *temp, enum walrus_framing framing)
{
    struct walrus_entries entries = {0};
    struct bookmarks marks = {.offset = 100000};
    char bytes[1000];
    size_t got = 0;
    temp->options.block_bytes_max = 1U << 20;
    struct walrus_topic *other = open_compressed(temp);
    struct walrus_topic *topic = open_topic(temp, "mixed", framing, WALRUS_SYNC_INHERIT);
    append_mixture(temp, topic, other);
    OK(walrus_read_entries(topic, &marks.entries, &(struct walrus_read_limits){.max_bytes = 150000}, &entries,
                           &failure));
    walrus_entries_free(&entries);
    OK(walrus_read_stream(topic, &marks.stream, marks.offset, bytes, sizeof(bytes), &got, &failure));
    marks.offset += got;
    const struct readings plain = read_in_every_way(topic, &marks, false);

    pack_all(temp);
    assert_non_null(block_of(topic, marks.entries.sequence).pack);
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    for (unsigned opens = 0; opens < 3; opens++) {
        const struct readings packed = read_in_every_way(topic, &marks, true);
        assert_memory_equal(&packed, &plain, sizeof(plain));
        walrus_topic_close(topic);
        close_compressed(temp, other);
        if (opens == 1)
            file_remove(temp, "mark");
        other = open_compressed(temp);
        topic = open_topic(temp, "mixed", framing, WALRUS_SYNC_INHERIT);
        assert_int_equal(log_info_of(temp).recovered_damages + log_info_of(temp).recovered_torn_tails, 0);
    }
    walrus_topic_close(topic);
    close_compressed(temp, other);
}

static void lines_read_the_same(void **state)
{
    compare_readers(*state, WALRUS_FRAMING_LINE);
}

static void entries_with_a_nul_read_the_same(void **state)
{
    compare_readers(*state, WALRUS_FRAMING_NUL);
}

static void entries_without_a_delimiter_read_the_same(void **state)
{
    compare_readers(*state, WALRUS_FRAMING_WRITE);
}

/* The builder keeps only 8 MiB of frames, and encodes the others a second time. */
static void a_pack_may_be_larger_than_its_builder(void **state)
{
    struct temp_log *temp = *state;
    const size_t word_count = (size_t)12 << 17;
    uint64_t random = 3;
    NEEDS_FILES(temp, "it is slow with so much data");
    uint64_t *words = malloc(word_count * sizeof(*words));
    assert_non_null(words);
    for (size_t i = 0; i < word_count; i++)
        words[i] = random_next(&random) & UINT64_C(0x3f3f3f3f3f3f3f3f);
    struct walrus_topic *topic = open_compressed(temp);
    OK(walrus_append(topic, words, word_count * sizeof(*words), 0, NULL, &failure));
    free(words);
    uint32_t plain = digest_entries(topic, (struct walrus_position){0}, 0);
    pack_all(temp);
    assert_true(compression_of(temp).space.packed_bytes > 8U << 20);
    assert_int_equal(digest_entries(topic, (struct walrus_position){0}, 0), plain);
    close_compressed(temp, topic);
}

static void a_small_read_decodes_at_most_two_frames(void **state)
{
    struct temp_log *temp = *state;
    uint64_t random = 11;
    char bytes[4096];
    size_t got = 0;
    temp->options.block_bytes_max = 4U << 20;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, 900, 4500);
    pack_all(temp);
    uint64_t end_offset = info_of(topic).next_offset;
    for (unsigned i = 0; i < 40; i++) {
        frame_cache_fini(&temp->log->frames);
        frame_cache_init(&temp->log->frames);
        OK(walrus_read_stream(topic, &(struct walrus_position){0}, end_offset - 1 - random_next(&random) % (3U << 20),
                              bytes, sizeof(bytes), &got, &failure));
        assert_in_range(compression_of(temp).decoded_frames, 1, 2);
    }
    close_compressed(temp, topic);
}

#define STREAM_READS 400U

/* A digest of the bytes and the position after each of many reads. They continue, jump, and end at entries. */
static uint32_t digest_positions(struct walrus_topic *topic)
{
    static uint8_t bytes[100000];
    const uint64_t end_offset = info_of(topic).next_offset;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    uint64_t random = 5;
    uint64_t offset = 0;
    uint32_t digest = 0;
    if (end_offset == 0) {
        fail_msg("the topic is empty");
        return 0;
    }
    for (unsigned i = 0; i < STREAM_READS; i++) {
        size_t size = 1 + random_next(&random) % (i % 2 == 0 ? sizeof(bytes) : 300);
        size_t got = 0;
        if (offset == end_offset || i % 100 == 99)
            offset = random_next(&random) % end_offset;
        else if (i % 7 == 0 && position.offset < offset)
            size = min_u64(position.entry_end - offset, sizeof(bytes));
        if (walrus_read_stream_cached(topic, &position, offset, bytes, size, &got, NULL) != WALRUS_OK)
            OK(walrus_read_stream(topic, &position, offset, bytes, size, &got, &failure));
        assert_int_equal(got, min_u64(size, end_offset - offset));
        offset += got;
        digest = add_number(add_number(crc32c(digest, bytes, got), position.sequence), position.offset);
        if (position.offset < offset)
            digest = add_number(digest, position.entry_end);
        if (i % 40 == 0) {
            struct walrus_position copy = position;
            OK(walrus_read_entries(topic, &copy, &(struct walrus_read_limits){0}, &entries, &failure));
            digest = add_entries(digest, &entries);
        }
    }
    walrus_entries_free(&entries);
    return digest;
}

/* Most frames have only their stream decoded. Those with a delimiter in an entry, or with a large entry, are rebuilt.
 */
static void a_read_of_the_stream_leaves_the_same_position(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 2U << 20;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, 900, 4000);
    OK(walrus_append(topic, "two\nlines", 9, 0, NULL, &failure));
    append_texts(topic, 900, 1200);
    append_texts(topic, LARGE_BYTES, 1);
    append_texts(topic, 0, 50);
    append_texts(topic, 900, 1200);
    const uint32_t plain = digest_positions(topic);
    pack_all(temp);
    assert_int_equal(digest_positions(topic), plain);
    close_compressed(temp, topic);
}

#define LINE_BYTES UINT64_C(900) /* in the stream */

static uint8_t stored_frame[WALRUS_FRAME_BYTES_MAX];

static bool is_in_frame(struct walrus_topic *topic, uint64_t offset)
{
    return walrus_read_frame(topic, offset, &(struct walrus_frame){0}, stored_frame, sizeof(stored_frame));
}

/* The frame that has the offset, after a check of its lines. */
static struct walrus_frame frame_at(struct walrus_topic *topic, uint64_t offset)
{
    static char text[WALRUS_FRAME_BYTES_MAX];
    struct walrus_frame frame = {0};
    if (!walrus_read_frame(topic, offset, &frame, stored_frame, sizeof(stored_frame)))
        fail_msg("offset %" PRIu64 " is in no frame", offset);
    assert_in_range(offset, frame.offset, frame.offset + frame.stream_bytes - 1);
    assert_int_equal(frame.offset, frame.sequence * LINE_BYTES);
    assert_int_equal(ZSTD_decompress(text, sizeof(text), stored_frame, frame.stored_bytes), frame.stream_bytes);
    assert_int_equal(crc32c(0, text, frame.stream_bytes), frame.crc);
    for (uint64_t at = 0; at < frame.stream_bytes; at += LINE_BYTES) {
        assert_true(text_is(text + at, LINE_BYTES - 1, frame.sequence + at / LINE_BYTES));
        assert_int_equal(text[at + LINE_BYTES - 1], '\n');
    }
    return frame;
}

static void frames_are_the_packed_part_of_the_stream(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_frame frame = {0};
    temp->options.block_bytes_max = 1U << 20;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, LINE_BYTES - 1, 3000);
    assert_false(is_in_frame(topic, 100 * LINE_BYTES));
    pack_all(temp);
    uint64_t offset = block_of(topic, 100).first_sequence * LINE_BYTES; /* the first blocks stay plain */
    for (; offset < 3000 * LINE_BYTES; offset += frame.stream_bytes) {
        frame = frame_at(topic, offset);
        assert_int_equal(frame.offset, offset);
        assert_int_equal(frame_at(topic, offset + frame.stream_bytes - 1).offset, offset);
    }
    assert_int_equal(offset, 3000 * LINE_BYTES);
    assert_false(is_in_frame(topic, offset));
    append_texts(topic, LINE_BYTES - 1, 1);
    assert_false(is_in_frame(topic, offset));
    assert_false(is_in_frame(topic, UINT64_MAX));
    assert_false(walrus_read_frame(topic, offset - 1, &frame, stored_frame, frame.stored_bytes - 1));
    close_compressed(temp, topic);
}

static void a_frame_with_a_trimmed_or_lost_entry_is_refused(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4U << 20;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, LINE_BYTES - 1, 5000);
    pack_all(temp);
    const struct walrus_frame cut = frame_at(topic, 1500 * LINE_BYTES);
    const struct walrus_frame next = frame_at(topic, cut.offset + cut.stream_bytes);
    const struct walrus_frame later = frame_at(topic, next.offset + next.stream_bytes);
    OK(walrus_topic_trim(topic, cut.sequence, &failure));
    assert_false(is_in_frame(topic, cut.offset - 1));
    assert_true(is_in_frame(topic, cut.offset));
    OK(walrus_topic_trim(topic, cut.sequence + 1, &failure));
    assert_false(is_in_frame(topic, cut.offset));
    assert_false(is_in_frame(topic, next.offset - 1));
    assert_true(is_in_frame(topic, next.offset));
    /* As if a repair had given up the last entry of that frame. */
    assert_true(gaps_add(&topic->gaps, &(struct entry_gap){.first_sequence = later.sequence - 1,
                                                           .next_sequence = later.sequence,
                                                           .first_offset = later.offset - LINE_BYTES,
                                                           .next_offset = later.offset}));
    assert_false(is_in_frame(topic, next.offset));
    assert_true(is_in_frame(topic, later.offset));
    close_compressed(temp, topic);
}

static struct walrus_numbered_batch produce(struct walrus_topic *topic, uint32_t number, uint64_t *sequence)
{
    char text[3000];
    const struct walrus_slice entry = {text, sizeof(text)};
    struct walrus_numbered_batch batch = {.producer = {7, 1, number}, .entries = &entry, .entry_count = 1};
    struct walrus_receipt receipt;
    text_fill(text, sizeof(text), number);
    REQUIRE(walrus_append_once(topic, &batch, 0, NULL, &receipt, NULL) == WALRUS_OK);
    *sequence = receipt.sequence;
    batch.entries = NULL;
    return batch;
}

static void produce_and_pack(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = NULL;
    uint64_t sequence;
    (void)context;
    REQUIRE(walrus_compression_set(temp->log, true, NULL) == WALRUS_OK);
    REQUIRE(walrus_topic_open(temp->log, "t", WALRUS_CREATE, NULL, &topic, NULL) == WALRUS_OK);
    for (uint32_t number = 0; number < 20; number++)
        produce(topic, number, &sequence);
    REQUIRE(try_packing(temp->log, NULL) == WALRUS_OK);
    walrus_topic_close(topic);
}

static void producers_are_replayed_from_packs(void **state)
{
    struct temp_log *temp = *state;
    uint64_t sequence;
    in_child(temp, produce_and_pack, NULL);
    struct walrus_topic *topic = open_compressed(temp);
    assert_non_null(block_of(topic, 19).pack);
    assert_true(produce(topic, 18, &sequence).is_repeat);
    assert_int_equal(sequence, 18);
    assert_false(produce(topic, 20, &sequence).is_repeat);
    assert_text(topic, 21);
    close_compressed(temp, topic);
}

int run_reader_tests(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(lines_read_the_same),
        LOG_TEST(entries_with_a_nul_read_the_same),
        LOG_TEST(entries_without_a_delimiter_read_the_same),
        LOG_TEST(a_pack_may_be_larger_than_its_builder),
        LOG_TEST(a_small_read_decodes_at_most_two_frames),
        LOG_TEST(a_read_of_the_stream_leaves_the_same_position),
        LOG_TEST(frames_are_the_packed_part_of_the_stream),
        LOG_TEST(a_frame_with_a_trimmed_or_lost_entry_is_refused),
        LOG_TEST(producers_are_replayed_from_packs),
    };
    return cmocka_run_group_tests_name("readers", tests, NULL, NULL);
}
