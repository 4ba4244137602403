/* test_repair_packs.c - what the check reports about damaged packs and their twins, and what a repair keeps of them. */
#include "checking.h"

#include <walrus/walrus_compress.h>

#include "base/bytes.h"
#include "format/file_header.h"
#include "format/mark_record.h"
#include "format/pack_index.h"

#define ENTRIES 60U
#define ENTRY_BYTES 30000U
#define LARGE_SEQUENCE 20U
#define LARGE_BYTES 1200000U
#define NEVER_MS 86400000U
#define FRAMES_MAX 16U
#define PACK_TEST(function) cmocka_unit_test_setup_teardown(function, temp_log_setup, teardown)

/* A topic whose first block is small, and whose last one has a batch of all other entries. */
struct sample {
    struct temp_log *temp;
    struct image plain;  /* before packing */
    struct image packed; /* after it */
    char file[32];       /* of the last pack */
    uint64_t offset;
    struct block_header header;
    struct pack_frame frames[FRAMES_MAX];
    char plain_file[32]; /* of the block that it replaced */
    uint64_t plain_offset;
};

static struct checked checked;
static struct sample sample;
static uint8_t payloads[ENTRIES][ENTRY_BYTES];
static uint8_t large_payload[LARGE_BYTES];

static struct walrus_slice payload_of(uint64_t sequence)
{
    if (sequence == LARGE_SEQUENCE)
        return (struct walrus_slice){large_payload, LARGE_BYTES};
    return (struct walrus_slice){payloads[sequence], sequence == 0 ? 5000 : ENTRY_BYTES};
}

static void append_entries(struct temp_log *temp)
{
    struct walrus_batch_entry batch[ENTRIES];
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    for (uint64_t i = 0; i < ENTRIES; i++) {
        struct walrus_slice payload = payload_of(i);
        payload_fill(i == LARGE_SEQUENCE ? large_payload : payloads[i], 1000, i);
        batch[i] = (struct walrus_batch_entry){topic, payload.data, payload.length};
    }
    payload_fill(large_payload + LARGE_BYTES / 2, 1000, ENTRIES);
    OK(walrus_append(topic, batch[0].data, batch[0].length, 0, NULL, &failure));
    OK(walrus_append_batch_topics(temp->log, batch + 1, ENTRIES - 1, 0, NULL, &failure));
    walrus_topic_close(topic);
}

static uint32_t header_bytes(void)
{
    return block_header_bytes(sample.header.name_bytes);
}

/* The first of the entries that have bytes in a frame, and the one after the last. */
static uint64_t lost_first_of(uint32_t number)
{
    return sample.header.first_sequence + sample.frames[number].index;
}

static uint64_t lost_end_of(uint32_t number)
{
    if (number + 1 == sample.header.pack.frame_count)
        return ENTRIES;
    return lost_first_of(number + 1) + !sample.frames[number + 1].starts_entry;
}

/* The block with the highest index. */
static struct walrus_item last_block(struct temp_log *temp)
{
    struct walrus_item last = {0};
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        if (checked.items[i].kind == WALRUS_ITEM_BLOCK && checked.items[i].block_index >= last.block_index)
            last = checked.items[i];
    }
    return last;
}

static void make_sample(struct temp_log *temp)
{
    struct walrus_packing packing = {0};
    uint8_t bytes[BLOCK_ALIGNMENT];
    sample = (struct sample){.temp = temp};
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, NEVER_MS);
    OK(walrus_compression_set(temp->log, true, &failure));
    append_entries(temp);
    temp_log_close(temp);
    struct walrus_item block = last_block(temp);
    snprintf(sample.plain_file, sizeof(sample.plain_file), "%s", block.file);
    sample.plain_offset = block.file_offset;
    image_take(temp, &sample.plain);

    temp_log_open(temp);
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, NULL, &packing, &failure));
    temp_log_close(temp);
    block = last_block(temp);
    snprintf(sample.file, sizeof(sample.file), "%s", block.file);
    sample.offset = block.file_offset;
    image_take(temp, &sample.packed);
    file_read(temp, sample.file, bytes, sizeof(bytes), sample.offset);
    assert_true(block_header_decode(bytes, sizeof(bytes), &sample.header));
    assert_int_equal(block.file_bytes, sample.header.block_bytes);
    assert_in_range(sample.header.pack.frame_count, 6, FRAMES_MAX);
    assert_true(pack_index_decode(&sample.header, bytes + header_bytes(), sample.frames));
}

static int teardown(void **state)
{
    image_free(&sample.plain);
    image_free(&sample.packed);
    return temp_log_teardown(state);
}

static void put_old_file(const char *name)
{
    for (size_t i = 0; i < sample.plain.count; i++) {
        if (strcmp(sample.plain.names[i], name) == 0)
            file_put(sample.temp, name, sample.plain.bytes[i], sample.plain.sizes[i]);
    }
}

/* As after a crash before the plain blocks were freed. */
static void make_twins(void)
{
    image_put(sample.temp, &sample.packed);
    for (size_t i = 0; i < sample.plain.count; i++) {
        if (strncmp(sample.plain.names[i], "segment-", strlen("segment-")) == 0)
            put_old_file(sample.plain.names[i]);
    }
    put_old_file("catalog");
    file_remove(sample.temp, "mark");
}

static void wipe(const char *file, uint64_t offset, size_t size)
{
    static const uint8_t zeros[BLOCK_ALIGNMENT];
    file_write(sample.temp, file, zeros, size, offset);
}

static void spoil_frame(uint32_t number)
{
    file_write(sample.temp, sample.file, "spoiled!", 8, sample.offset + sample.frames[number].position + 2);
}

static uint64_t pack_end(void)
{
    return sample.offset + sample.header.block_bytes;
}

static size_t count_damage(void)
{
    check_log(sample.temp, &checked);
    return checked.summary.damaged + checked.summary.missing;
}

static struct walrus_item only_damage(void)
{
    size_t i = 0;
    assert_int_equal(count_damage(), 1);
    while (!is_damage(&checked.items[i]))
        i++;
    assert_string_equal(checked.items[i].file, sample.file);
    return checked.items[i];
}

/* All entries but those from `first` to before `end` can be read, and the topic goes on after all of them. */
static void assert_lost(uint64_t first, uint64_t end)
{
    struct temp_log *temp = sample.temp;
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = 4U << 20};
    uint64_t next = 0;
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, NEVER_MS);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    struct walrus_topic *topic = open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    do {
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        for (size_t i = 0; i < entries.count; i++, next++) {
            next = next == first ? end : next;
            assert_int_equal(entries.items[i].sequence, next);
            assert_int_equal(entries.items[i].length, payload_of(next).length);
            assert_true(memcmp(entries.items[i].data, payload_of(next).data, entries.items[i].length) == 0);
        }
    } while (entries.count > 0);
    assert_int_equal(next == first ? end : next, ENTRIES);
    assert_int_equal(info_of(topic).next_sequence, ENTRIES);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
    assert_int_equal(count_damage(), 0);
}

static void assert_pack_file_restored(void)
{
    size_t i = 0;
    while (strcmp(sample.packed.names[i], sample.file) != 0)
        i++;
    uint8_t *bytes = malloc(sample.packed.sizes[i]);
    file_read(sample.temp, sample.file, bytes, sample.packed.sizes[i], 0);
    assert_memory_equal(bytes + FILE_HEADER_BYTES, sample.packed.bytes[i] + FILE_HEADER_BYTES,
                        sample.packed.sizes[i] - FILE_HEADER_BYTES);
    free(bytes);
}

static bool has_pack_feature(const char *file, enum file_kind kind)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    file_read(sample.temp, file, bytes, sizeof(bytes), 0);
    assert_int_equal(file_header_decode(bytes, kind, &header), FILE_HEADER_OK);
    return (header.incompatible & FORMAT_PACKS) != 0;
}

/* ---- sound logs ---- */

static void entries_are_shown_at_their_frames(void **state)
{
    make_sample(*state);
    assert_int_equal(count_damage(), 0);
    assert_int_equal(checked.summary.entries, ENTRIES);
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        if (item->kind != WALRUS_ITEM_ENTRY || item->block_index != sample.header.block_index)
            continue;
        uint32_t number = 0;
        while (lost_end_of(number) <= item->sequence)
            number++;
        const struct pack_frame *last = &sample.frames[number + (item->sequence == LARGE_SEQUENCE ? 2 : 0)];
        assert_int_equal(item->file_offset, sample.offset + sample.frames[number].position);
        assert_int_equal(item->file_offset + item->file_bytes, sample.offset + last->position + last->stored_bytes);
    }
}

static void what_a_crash_leaves_is_clean(void **state)
{
    make_sample(*state);
    put_old_file("mark");                                /* it lists blocks that were freed */
    file_flip(sample.temp, "mark", MARK_STATE_PLACE, 0); /* and it is not clean */
    assert_int_equal(repair_log(sample.temp), 0);

    make_twins();
    assert_int_equal(repair_log(sample.temp), 0);
    wipe(sample.plain_file, sample.plain_offset + BLOCK_ALIGNMENT, BLOCK_ALIGNMENT); /* partly freed */
    assert_int_equal(repair_log(sample.temp), 0);

    make_twins();
    wipe(sample.file, sample.offset, header_bytes());
    assert_int_equal(repair_log(sample.temp), 0);
    spoil_frame(1);
    assert_int_equal(repair_log(sample.temp), 0);
    wipe(sample.file, pack_end() - PACK_FOOTER_BYTES, PACK_FOOTER_BYTES);
    assert_int_equal(repair_log(sample.temp), 0);
    assert_lost(0, 0);
}

/* ---- damage that costs no entry ---- */

static void a_flipped_bit_is_found_and_written_back(void **state)
{
    make_sample(*state);
    const struct pack_frame *last = &sample.frames[sample.header.pack.frame_count - 1];
    const uint64_t size = sample.header.block_bytes;
    const uint64_t positions[] = {0,
                                  120,
                                  header_bytes() + 5,
                                  sample.frames[0].position,
                                  sample.frames[3].position + 9,
                                  last->position + last->stored_bytes - 1,
                                  size - pack_trailer_bytes(header_bytes(), sample.header.pack.frame_count),
                                  size - PACK_FOOTER_BYTES - 20,
                                  size - 1};
    for (size_t i = 0; i < sizeof(positions) / sizeof(positions[0]); i++) {
        uint64_t offset = sample.offset + positions[i];
        file_flip(sample.temp, sample.file, offset, i % 8);
        struct walrus_item damage = only_damage();
        assert_in_range(offset, damage.file_offset, damage.file_offset + damage.file_bytes - 1);
        assert_int_equal(checked.summary.entries, ENTRIES);
        (void)repair_log(sample.temp);
        assert_pack_file_restored();
    }
}

static void each_end_of_a_pack_restores_the_other(void **state)
{
    make_sample(*state);
    const uint32_t trailer_bytes = pack_trailer_bytes(header_bytes(), sample.header.pack.frame_count);
    wipe(sample.file, sample.offset, sample.frames[0].position);
    assert_int_equal(count_damage(), 2);
    (void)repair_log(sample.temp);
    assert_pack_file_restored();

    file_write(sample.temp, sample.file, "spoiled!", 8, sample.offset + 40);
    assert_int_equal(only_damage().file_offset, sample.offset);
    (void)repair_log(sample.temp);
    assert_pack_file_restored();

    file_truncate(sample.temp, sample.file, pack_end() - trailer_bytes);
    assert_int_equal(count_damage(), 2);
    (void)repair_log(sample.temp);
    assert_pack_file_restored();

    wipe(sample.file, 0, FILE_HEADER_BYTES);
    wipe(sample.file, sample.offset, header_bytes());
    (void)repair_log(sample.temp);
    assert_pack_file_restored();
    assert_true(has_pack_feature(sample.file, FILE_SEGMENT));
    assert_lost(0, 0);
}

static void a_new_catalog_keeps_compression(void **state)
{
    struct walrus_compression_info info;
    make_sample(*state);
    file_remove(sample.temp, "catalog");
    (void)repair_log(sample.temp);
    assert_true(has_pack_feature("catalog", FILE_CATALOG));
    temp_log_open(sample.temp);
    walrus_compression_info(sample.temp->log, &info);
    assert_int_equal(info.setting, WALRUS_COMPRESSION_ON);
    temp_log_close(sample.temp);
    assert_lost(0, 0);
}

/* ---- lost entries ---- */

static void a_bad_frame_costs_exactly_its_entries(void **state)
{
    make_sample(*state);
    for (uint32_t number = 0; number < sample.header.pack.frame_count; number++) {
        image_put(sample.temp, &sample.packed);
        if (number % 2 == (sample.header.pack.frame_count - 1) % 2)
            file_remove(sample.temp, "mark");
        spoil_frame(number);
        struct walrus_item damage = only_damage();
        assert_int_equal(damage.sequence, lost_first_of(number));
        assert_in_range(sample.offset + sample.frames[number].position, damage.file_offset,
                        damage.file_offset + damage.file_bytes - 1);
        assert_true(damage.file_offset + damage.file_bytes < pack_end());
        (void)repair_log(sample.temp);
        assert_lost(lost_first_of(number), lost_end_of(number));
    }
}

static void a_pack_that_is_lost_keeps_its_sequences(void **state)
{
    make_sample(*state);
    const uint32_t count = sample.header.pack.frame_count;
    const uint64_t first = sample.header.first_sequence;
    file_remove(sample.temp, "mark");
    wipe(sample.file, sample.offset + header_bytes(), 16);
    wipe(sample.file, pack_end() - pack_trailer_bytes(header_bytes(), count), 16);
    (void)repair_log(sample.temp);
    assert_lost(first, ENTRIES);

    image_put(sample.temp, &sample.packed);
    file_remove(sample.temp, "mark");
    file_truncate(sample.temp, sample.file, sample.offset + sample.frames[count - 2].position + 10);
    (void)repair_log(sample.temp);
    assert_lost(lost_first_of(count - 2), ENTRIES);

    /* Here only the clean mark knows the end. It must not be used for a plain header. */
    uint8_t bytes[BLOCK_HEADER_FIXED];
    image_put(sample.temp, &sample.packed);
    wipe(sample.file, sample.offset, header_bytes());
    wipe(sample.file, pack_end() - PACK_FOOTER_BYTES, PACK_FOOTER_BYTES);
    (void)repair_log(sample.temp);
    file_read(sample.temp, sample.file, bytes, sizeof(bytes), sample.offset);
    assert_true(bytes_are_zero(bytes, sizeof(bytes)));
    assert_lost(first, ENTRIES);
}

static uint64_t count_readable(struct temp_log *temp, const char *name)
{
    bool there[2];
    struct walrus_topic *topic = open_topic(temp, name, WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    assert_int_equal(info_of(topic).next_sequence, 1);
    read_keyed(topic, there, 2);
    walrus_topic_close(topic);
    return there[0];
}

/* After a large entry, the mark has a frame of its own. The pack proves the batch without it. */
static void a_batch_over_two_topics_needs_no_mark_in_a_pack(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_packing packing = {0};
    uint8_t small[100];
    sample = (struct sample){.temp = temp};
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, NEVER_MS);
    OK(walrus_compression_set(temp->log, true, &failure));
    memset(large_payload, 0, LARGE_BYTES);
    payload_fill(small, sizeof(small), 0);
    const struct walrus_batch_entry batch[] = {
        {open_topic(temp, "t", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT), large_payload, LARGE_BYTES},
        {open_topic(temp, "other", WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT), small, sizeof(small)}};
    OK(walrus_append_batch_topics(temp->log, batch, 2, 0, NULL, &failure));
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, batch[0].topic, &packing, &failure));
    walrus_topic_close(batch[0].topic);
    walrus_topic_close(batch[1].topic);
    temp_log_close(temp);
    file_remove(temp, "mark");

    check_log(temp, &checked);
    size_t i = checked.count - 1; /* the file for packs is the newest */
    assert_int_equal(checked.items[i].kind, WALRUS_ITEM_MARK);
    const struct walrus_item mark = checked.items[i];
    snprintf(sample.file, sizeof(sample.file), "%s", mark.file);
    wipe(sample.file, mark.file_offset, 16);
    assert_int_equal(only_damage().file_offset, mark.file_offset);
    assert_int_equal(checked.summary.entries, 2);
    (void)repair_log(temp);
    assert_int_equal(count_damage(), 0);
    assert_int_equal(checked.summary.entries, 2);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    assert_int_equal(count_readable(temp, "other"), 1);
    temp_log_close(temp);
}

/* ---- twins ---- */

static void spoil_plain_entry(uint32_t frame)
{
    wipe(sample.plain_file, sample.plain_offset + sample.frames[frame].place + 100, 200);
}

/* A user learns of damage by opening the log, and repairs it later. */
static void repair_after_opens(unsigned opens)
{
    for (unsigned i = 0; i < opens; i++) {
        temp_log_open(sample.temp);
        walrus_compression_set_delay(sample.temp->log, NEVER_MS);
        temp_log_close(sample.temp);
    }
    (void)repair_log(sample.temp);
}

static void assert_no_twin_is_left(void)
{
    check_log(sample.temp, &checked);
    for (size_t i = 0; i < checked.count; i++)
        assert_false(checked.items[i].kind == WALRUS_ITEM_BLOCK &&
                     checked.items[i].verdict == WALRUS_VERDICT_SUPERSEDED);
}

static void combine_twins(unsigned opens)
{
    make_twins();
    spoil_frame(0);
    spoil_plain_entry(1);
    repair_after_opens(opens);
    assert_lost(0, 0);

    make_twins();
    wipe(sample.file, sample.offset, header_bytes());
    spoil_plain_entry(1);
    repair_after_opens(opens);
    assert_lost(0, 0);

    /* The clean mark gives the plain block its header back. */
    make_twins();
    put_old_file("mark");
    spoil_frame(0);
    wipe(sample.plain_file, sample.plain_offset, header_bytes());
    (void)repair_log(sample.temp);
    assert_lost(0, 0);

    /* Only the entry that both lack is gone. */
    const uint32_t last = sample.header.pack.frame_count - 1;
    make_twins();
    spoil_frame(last);
    spoil_plain_entry(last);
    repair_after_opens(opens);
    assert_lost(lost_first_of(last), lost_first_of(last) + 1);
    assert_no_twin_is_left();
}

static void twins_complete_each_other(void **state)
{
    make_sample(*state);
    combine_twins(0);
}

static void an_open_keeps_the_twin_of_a_damaged_block(void **state)
{
    make_sample(*state);
    combine_twins(2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        PACK_TEST(entries_are_shown_at_their_frames),
        PACK_TEST(what_a_crash_leaves_is_clean),
        PACK_TEST(a_flipped_bit_is_found_and_written_back),
        PACK_TEST(each_end_of_a_pack_restores_the_other),
        PACK_TEST(a_new_catalog_keeps_compression),
        PACK_TEST(a_bad_frame_costs_exactly_its_entries),
        PACK_TEST(a_pack_that_is_lost_keeps_its_sequences),
        PACK_TEST(a_batch_over_two_topics_needs_no_mark_in_a_pack),
        PACK_TEST(twins_complete_each_other),
        PACK_TEST(an_open_keeps_the_twin_of_a_damaged_block),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
