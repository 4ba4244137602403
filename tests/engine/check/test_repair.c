/*
 * test_repair.c - damage that is like something else: what an open reads of it, what the check tells, and that a repair
 * takes nothing that could be read. (tests/fault/corruptions found each; what the repair prints:
 * tests/tools/repair.sh.)
 */
#include "acknowledging.h"
#include "checking.h"
#include "several_topics.h"

#include "base/bytes.h"
#include "format/block_header.h"
#include "format/catalog_record.h"
#include "format/record_header.h"

#define SEGMENT "segment-0000000000000001"
#define SECTOR_BYTES 512u

static struct checked checked;

/* The last item of the kind and sequence in a segment file. Its file's name is there until the next call. */
static struct walrus_item item_of(struct temp_log *temp, enum walrus_item_kind kind, uint64_t topic_id,
                                  uint64_t sequence)
{
    struct walrus_item found = {0};
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        if (item->kind == kind && item->sequence == sequence && item->segment != WALRUS_NOWHERE &&
            (topic_id == 0 || item->topic_id == topic_id))
            found = *item;
    }
    assert_int_equal(found.kind, kind);
    return found;
}

/* ---- sectors that changed places ---- */

#define SMALL_ENTRIES 160u

/* Many marks between small entries: a record that stands 512 bytes out of place could be there by its distance. */
static void write_small_batches(struct temp_log *temp)
{
    struct several several = {0};
    uint64_t seed = 20261218;
    temp_log_open(temp);
    open_several(temp, &several, 2);
    while (several.next[0] < SMALL_ENTRIES) {
        static const char *const batches[] = {"01", "001", "0", "00"};
        OK(append_to(temp, &several, batches[random_next(&seed) % 4], random_next(&seed) % 40, 0, NULL));
    }
    close_several(&several);
    temp_log_close(temp);
}

static void exchange_with_next(struct temp_log *temp, uint64_t place)
{
    uint8_t bytes[2 * SECTOR_BYTES];
    file_read(temp, SEGMENT, bytes, sizeof(bytes), place);
    file_write(temp, SEGMENT, bytes + SECTOR_BYTES, SECTOR_BYTES, place);
    file_write(temp, SEGMENT, bytes, SECTOR_BYTES, place + SECTOR_BYTES);
}

static void read_first(struct temp_log *temp, bool *there, uint64_t end)
{
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    read_keyed(topic, there, end);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void exchanged_sectors_take_nothing_else_along(void **state)
{
    struct temp_log *temp = *state;
    static struct checked whole;
    struct image image;
    temp->options.block_bytes_max = 16384;
    write_small_batches(temp);
    image_take(temp, &image);
    check_log(temp, &whole);
    uint64_t end = 0, first_topic = 0;
    for (size_t i = 0; i < whole.count; i++) {
        if (whole.items[i].kind != WALRUS_ITEM_ENTRY)
            continue;
        first_topic = first_topic ? first_topic : whole.items[i].topic_id;
        if (whole.items[i].topic_id == first_topic)
            end = whole.items[i].sequence + 1;
    }
    for (uint64_t place = 4096 + SECTOR_BYTES; place + 2 * SECTOR_BYTES <= file_size(temp, SEGMENT);
         place += SECTOR_BYTES) {
        bool before[SMALL_ENTRIES + 8], after[SMALL_ENTRIES + 8];
        if (place % 4096 == 0 || (place + SECTOR_BYTES) % 4096 == 0)
            continue; /* a block may begin there */
        image_put(temp, &image);
        exchange_with_next(temp, place);
        read_first(temp, before, end);
        for (size_t i = 0; i < whole.count; i++) {
            const struct walrus_item *item = &whole.items[i];
            if (item->kind == WALRUS_ITEM_ENTRY && item->topic_id == first_topic && !before[item->sequence] &&
                (item->file_offset >= place + 2 * SECTOR_BYTES || item->file_offset + item->file_bytes <= place))
                fail_msg("exchanged at %" PRIu64 ": entry %" PRIu64 " at %" PRIu64 " cannot be read", place,
                         item->sequence, item->file_offset);
        }
        image_put(temp, &image);
        exchange_with_next(temp, place);
        (void)repair_log(temp);
        read_first(temp, after, end);
        assert_memory_equal(before, after, end * sizeof(*before));
    }
    image_free(&image);
}

/* ---- damage that is no torn tail ---- */

static void append_batch_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    size_t length = *(size_t *)context;
    open_several(temp, &several, 1);
    several.next[0] = info_of(several.topics[0]).next_sequence;
    REQUIRE(append_to(temp, &several, "000", length, WALRUS_DURABLE, NULL) == WALRUS_OK);
}

/* The mark of a close says that all before it is durable, and so does each entry behind it: it was there. */
static void a_damaged_mark_of_a_close_ends_no_topic(void **state)
{
    struct temp_log *temp = *state;
    size_t length = 50;
    static const uint8_t scribbled[13] = {[0 ... 12] = 0xff};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 30, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, append_batch_and_die, &length);
    file_remove(temp, "mark");
    struct walrus_item mark = item_of(temp, WALRUS_ITEM_MARK, 0, 5);
    file_write(temp, SEGMENT, scribbled, sizeof(scribbled), mark.file_offset);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 1);
    assert_int_equal(checked.summary.torn, 0);
    assert_int_equal(repair_log(temp), 1);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_keyed(topic, 0, 8);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Zero bytes in the midst of a payload are its own: a power cut leaves them at the edges of sectors. */
static void a_flipped_bit_among_zeros_ends_no_topic(void **state)
{
    struct temp_log *temp = *state;
    size_t length = 300;
    const uint8_t zeros[100] = {0};
    in_child(temp, append_batch_and_die, &length);
    struct walrus_item first = item_of(temp, WALRUS_ITEM_ENTRY, 0, 0);
    assert_true(first.file_offset % SECTOR_BYTES + first.file_bytes < SECTOR_BYTES);
    file_write(temp, SEGMENT, zeros, sizeof(zeros), first.file_offset + RECORD_HEADER_BYTES + 100);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 1);
    assert_int_equal(checked.summary.torn, 0);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_int_equal(log_info_of(temp).recovered_damages, 1);
    bool there[3];
    read_keyed(topic, there, 3);
    assert_true(!there[0] && there[1] && there[2]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- a batch that does not count ---- */

static void append_shared_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    (void)context;
    open_several(temp, &several, 2);
    REQUIRE(append_to(temp, &several, "00011", 60, WALRUS_DURABLE, NULL) == WALRUS_OK);
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

/* What the first open drops the second one does not tell of. */
static void damage_in_a_dropped_batch_is_told_at_no_open(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[RECORD_HEADER_BYTES + SHARED_COMMIT_BYTES];
    in_child(temp, append_shared_and_die, NULL);
    struct walrus_item mark = item_of(temp, WALRUS_ITEM_MARK, 0, 2);
    file_write(temp, mark.file, zeros, sizeof(zeros), mark.file_offset);
    struct walrus_item third = item_of(temp, WALRUS_ITEM_ENTRY, 0, 2); /* of the topic that has three */
    struct walrus_item second = item_of(temp, WALRUS_ITEM_ENTRY, third.topic_id, 1);
    file_flip(temp, second.file, second.file_offset + RECORD_HEADER_BYTES + 10, 3);
    for (int opens = 0; opens < 3; opens++) {
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        struct walrus_topic *topic = line_topic(temp, "t0");
        assert_int_equal(info_of(topic).next_sequence, 0);
        walrus_topic_close(topic);
        temp_log_close(temp);
        if (file_exists(temp, "mark"))
            file_remove(temp, "mark");
        in_child(temp, open_and_die, NULL);
    }
}

static void append_two_shared_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    (void)context;
    open_several(temp, &several, 2);
    for (size_t i = 0; i < 2; i++)
        REQUIRE(append_to(temp, &several, "01", 60, WALRUS_DURABLE, NULL) == WALRUS_OK);
}

/* The second one was written when the first was durable, and says so: without its mark the first one counts. */
static void a_batch_before_a_torn_one_needs_no_mark(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[RECORD_HEADER_BYTES + SHARED_COMMIT_BYTES];
    in_child(temp, append_two_shared_and_die, NULL);
    for (uint64_t sequence = 1; sequence <= 2; sequence++) {
        struct walrus_item mark = item_of(temp, WALRUS_ITEM_MARK, 0, sequence);
        file_write(temp, mark.file, zeros, sizeof(zeros), mark.file_offset);
    }
    (void)repair_log(temp);
    temp_log_open(temp);
    for (char name[] = "t0"; name[1] < '2'; name[1]++) {
        struct walrus_topic *topic = line_topic(temp, name);
        assert_keyed(topic, 0, 1);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

/* ---- files ---- */

/* The beginnings of two files have changed places, and nothing else is in either that says which it is: both keep their
 * names, by which the clean mark knows the block. */
static void a_file_keeps_its_name_under_the_header_of_another(void **state)
{
    struct temp_log *temp = *state;
    uint8_t first[4096], other[4096];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 30, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    file_read(temp, SEGMENT, first, sizeof(first), 0);
    file_read(temp, "cursors", other, sizeof(other), 0);
    file_write(temp, SEGMENT, other, sizeof(other), 0);
    file_write(temp, "cursors", first, sizeof(first), 0);
    file_write(temp, SEGMENT, other, BLOCK_HEADER_FIXED, 4096);
    (void)repair_log(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_keyed(topic, 0, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The clean mark alone tells that there was a log: no new one is made in its place, until a repair. */
static void a_log_of_which_only_the_mark_is_left_is_not_begun_anew(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 30, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    file_remove(temp, "catalog");
    file_remove(temp, "cursors");
    file_remove(temp, SEGMENT);
    FAILS(WALRUS_E_DAMAGED, temp_log_try_open(temp, &temp->log, &failure));
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    temp_log_close(temp);
}

/* A record of names that a power cut took, before others that it did not: nobody was told of it. */
static void a_record_that_a_cut_took_is_nothing_to_repair(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[CATALOG_RECORD_MAX];
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "t0"));
    walrus_topic_close(line_topic(temp, "t1"));
    temp_log_close(temp);
    file_remove(temp, "mark");
    check_log(temp, &checked);
    assert_true(checked.items[0].kind == WALRUS_ITEM_CATALOG && checked.items[1].kind == WALRUS_ITEM_CATALOG);
    file_write(temp, "catalog", zeros, checked.items[0].file_bytes, checked.items[0].file_offset);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 0);
    assert_int_equal(checked.summary.torn, 1);
    assert_int_equal(repair_log(temp), 0);
}

/* A topic of which all was trimmed is known by its head alone, and where that is lost by the clean mark, which goes
 * with the repair: no sequence is used twice. */
static void an_emptied_topic_keeps_its_end_without_cursors(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 30, 5);
    OK(walrus_topic_trim(topic, 5, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    file_remove(temp, "cursors");
    file_remove(temp, SEGMENT);
    (void)repair_log(temp);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).next_sequence, 5);
    assert_int_equal(info_of(topic).next_offset, 5 * 31);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A log that was closed knows what was acknowledged out of turn. What lies between is handed out again, and what a
 * repair has given up of it is passed over without taking anything else along. */
static void what_comes_again_may_have_lost_entries(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[16];
    struct walrus_entries entries = {0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 30, 50);
    struct walrus_cursor *cursor = open_cursor(topic, &strict);
    take_expect(cursor, 40, 0, 0, 40);
    acknowledge(cursor, 5, 5);
    acknowledge(cursor, 20, 20);
    close_cursor(cursor);
    walrus_topic_close(topic);
    temp_log_close(temp);
    for (uint64_t sequence = 15; sequence < 20; sequence++) {
        struct walrus_item entry = item_of(temp, WALRUS_ITEM_ENTRY, 0, sequence);
        file_write(temp, SEGMENT, zeros, sizeof(zeros), entry.file_offset + RECORD_HEADER_BYTES);
    }
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    cursor = open_cursor(topic, &strict);
    for (uint64_t next = 0; next < 50; next = next == 4 ? 10 : next == 14 ? 40 : next + 1) {
        OK(walrus_cursor_take(cursor, &one, 0, 0, &entries, &failure));
        assert_int_equal(entries.count, 1);
        assert_int_equal(entries.items[0].sequence, next);
        acknowledge(cursor, next, 1);
    }
    assert_int_equal(durable(topic), 50);
    close_cursor(cursor);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* What was given up before an entry that cannot be read is gone from the stream, too. */
static void a_trim_may_end_at_what_is_lost(void **state)
{
    struct temp_log *temp = *state;
    static const uint8_t zeros[16];
    for (unsigned repaired = 0; repaired < 2; repaired++) {
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t0");
        append_keyed(topic, 99, 20);
        walrus_topic_close(topic);
        temp_log_close(temp);
        for (uint64_t sequence = 10; sequence < 12; sequence++) {
            struct walrus_item entry = item_of(temp, WALRUS_ITEM_ENTRY, 0, sequence);
            file_write(temp, SEGMENT, zeros, sizeof(zeros), entry.file_offset);
        }
        if (repaired)
            assert_true(repair_log(temp) > 0);
        for (uint64_t first = 10; first < 12; first++) {
            temp_log_open(temp);
            topic = line_topic(temp, "t0");
            OK(walrus_topic_trim(topic, first, &failure));
            assert_int_equal(info_of(topic).first_sequence, first);
            assert_int_equal(info_of(topic).first_offset, 1000);
            walrus_topic_close(topic);
            temp_log_close(temp);
        }
        temp_log_erase(temp);
    }
}

static void trim_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    REQUIRE(walrus_topic_trim(line_topic(temp, "t0"), 10, &failure) == WALRUS_OK);
}

/* Nothing of it is there, and where it began is lost: it goes on where it ended, and does not begin anew. */
static void a_topic_that_lost_all_begins_at_its_end(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 100, 25);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, trim_and_die, NULL);
    file_truncate(temp, "cursors", 100);
    file_remove(temp, SEGMENT);
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    topic = line_topic(temp, "t0");
    assert_int_equal(info_of(topic).first_sequence, 25);
    assert_int_equal(info_of(topic).next_sequence, 25);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void blocks_identify_a_log_without_file_headers(void **state)
{
    struct temp_log *temp = *state;
    bool there[10];
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 20, 10);
    walrus_topic_close(topic);
    temp_log_close(temp);
    static const char *const files[] = {"catalog", "cursors", "mark", SEGMENT};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        file_write(temp, files[i], "overwritten header", 18, 0);
    (void)repair_log(temp);
    read_first(temp, there, 10);
    for (size_t i = 0; i < 10; i++)
        assert_true(there[i]);
}

/* ---- what is left of a durable batch ---- */

#define PART_ENTRIES 9u
#define MARK_BIT (1U << PART_ENTRIES)

/* What says that the batch at the start of t0 was durable. */
enum proof { BY_OTHER_TOPIC, BY_LATER_BLOCKS_OF_OTHER_TOPIC, BY_THIRD_TOPIC, BY_CURSOR, BY_TRIM };

static void write_proven_batch(struct temp_log *temp, void *context)
{
    static const char *const batches[] = {"0000000001", "0000000001", "00000000012", "000000000", "000000000"};
    enum proof proof = *(const enum proof *)context;
    struct several several = {0};
    open_several(temp, &several, 3);
    OK(append_to(temp, &several, batches[proof], 900, 0, NULL));
    OK(walrus_sync(temp->log, &failure));
    if (proof == BY_CURSOR) {
        struct walrus_cursor *cursor = open_cursor(several.topics[0], &strict);
        OK(walrus_cursor_set(cursor, 1, &failure));
        OK(walrus_cursor_close(cursor, &failure));
    }
    if (proof == BY_TRIM)
        OK(walrus_topic_trim(several.topics[0], 1, &failure));
    for (int i = 0; i < (proof == BY_LATER_BLOCKS_OF_OTHER_TOPIC ? 12 : 2); i++) {
        append_keyed(several.topics[proof == BY_THIRD_TOPIC ? 2 : 1], 900, 1);
        OK(walrus_sync(temp->log, &failure));
    }
    close_several(&several);
}

static void erase_record(struct temp_log *temp, const struct walrus_item *item)
{
    static const uint8_t zeros[1024];
    file_write(temp, item->file, zeros, item->file_bytes, item->file_offset);
}

/* Bit i of `lost`: entry i of the part is zeroed. The bit after those: its mark. */
static void lose_from_part(struct temp_log *temp, const struct checked *whole, uint64_t topic_id, unsigned lost)
{
    for (size_t i = 0; i < whole->count; i++) {
        const struct walrus_item *item = &whole->items[i];
        if (item->topic_id == topic_id && (item->kind == WALRUS_ITEM_ENTRY || item->kind == WALRUS_ITEM_MARK) &&
            (lost >> item->sequence & 1))
            erase_record(temp, item);
    }
}

static void assert_intact_entries(struct temp_log *temp, unsigned first, uint64_t end, unsigned lost, const char *when)
{
    bool there[PART_ENTRIES + 1];
    read_first(temp, there, PART_ENTRIES + 1);
    for (unsigned i = first; i < end; i++) {
        if (there[i] == (lost >> i & 1))
            fail_msg("with the records %#x lost, entry %u is %s %s", lost, i, there[i] ? "there" : "gone", when);
    }
}

/* Loses each set of the batch's records that `losable` allows. */
static void sweep_losses(struct temp_log *temp, enum proof proof, unsigned losable)
{
    static struct checked whole;
    struct image image;
    unsigned first = proof == BY_TRIM ? 1 : 0;
    temp->options.block_bytes_max = 4096;
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    in_child(temp, write_proven_batch, &proof);
    uint64_t topic_id = UINT64_MAX;
    check_log(temp, &whole);
    for (size_t i = 0; i < whole.count; i++) {
        if (whole.items[i].kind == WALRUS_ITEM_ENTRY)
            topic_id = min_u64(topic_id, whole.items[i].topic_id);
    }
    if (proof == BY_THIRD_TOPIC) { /* the mark of t0 names t1, and both are lost */
        struct walrus_item mark = item_of(temp, WALRUS_ITEM_MARK, topic_id + 1, 1);
        erase_record(temp, &mark);
    }
    image_take(temp, &image);
    for (unsigned lost = losable; lost != 0; lost = (lost - 1) & losable) {
        image_put(temp, &image);
        lose_from_part(temp, &whole, topic_id, lost);
        (void)repair_log(temp);
        assert_intact_entries(temp, first, PART_ENTRIES, lost, "after a repair");

        image_put(temp, &image);
        lose_from_part(temp, &whole, topic_id, lost);
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t0"), *second = line_topic(temp, "t1");
        assert_true(log_info_of(temp).recovered_damages > 0);
        assert_int_equal(log_info_of(temp).recovered_batches_dropped, 0);
        assert_true(info_of(second).next_sequence > 0);
        uint64_t next = info_of(topic).next_sequence;
        assert_true(next > 0 && (~lost & (MARK_BIT - 1)) >> next == 0);
        append_keyed(topic, 10, 1);
        walrus_topic_close(topic);
        walrus_topic_close(second);
        temp_log_close(temp);
        assert_intact_entries(temp, first, next, lost, "after an open");
        if (repair_log(temp) == 0)
            fail_msg("with the records %#x lost, the log passes for whole after an append", lost);
        assert_intact_entries(temp, first, next, lost, "after an open and a repair");
    }
    image_free(&image);
}

static void a_durable_batch_keeps_its_intact_entries(void **state)
{
    sweep_losses(*state, BY_OTHER_TOPIC, 2 * MARK_BIT - 1);
}

static void the_proof_of_a_batch_may_be_many_blocks_back(void **state)
{
    sweep_losses(*state, BY_LATER_BLOCKS_OF_OTHER_TOPIC, MARK_BIT | 0x111);
}

static void a_durable_batch_may_lose_two_marks(void **state)
{
    sweep_losses(*state, BY_THIRD_TOPIC, MARK_BIT | 0x111);
}

static void a_cursor_in_a_batch_proves_it(void **state)
{
    sweep_losses(*state, BY_CURSOR, MARK_BIT | 0x11a);
}

static void a_trim_into_a_batch_proves_it(void **state)
{
    sweep_losses(*state, BY_TRIM, MARK_BIT | 0x11e);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(exchanged_sectors_take_nothing_else_along),
        LOG_TEST(a_damaged_mark_of_a_close_ends_no_topic),
        LOG_TEST(a_flipped_bit_among_zeros_ends_no_topic),
        LOG_TEST(damage_in_a_dropped_batch_is_told_at_no_open),
        LOG_TEST(a_batch_before_a_torn_one_needs_no_mark),
        LOG_TEST(a_durable_batch_keeps_its_intact_entries),
        LOG_TEST(the_proof_of_a_batch_may_be_many_blocks_back),
        LOG_TEST(a_durable_batch_may_lose_two_marks),
        LOG_TEST(a_cursor_in_a_batch_proves_it),
        LOG_TEST(a_trim_into_a_batch_proves_it),
        LOG_TEST(a_file_keeps_its_name_under_the_header_of_another),
        LOG_TEST(an_emptied_topic_keeps_its_end_without_cursors),
        LOG_TEST(a_log_of_which_only_the_mark_is_left_is_not_begun_anew),
        LOG_TEST(blocks_identify_a_log_without_file_headers),
        LOG_TEST(what_comes_again_may_have_lost_entries),
        LOG_TEST(a_trim_may_end_at_what_is_lost),
        LOG_TEST(a_record_that_a_cut_took_is_nothing_to_repair),
        LOG_TEST(a_topic_that_lost_all_begins_at_its_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
