/*
 * test_damage_met.c - logs that nobody closed, with damage in the middle of what an open has to follow: which entries
 * count; and the same when the disk fails
 * that open in any place. Some entries are so large that no read holds two of
 * them.
 */
#include "checking.h"
#include "failing_opens.h"
#include "several_topics.h"

#include "format/block_header.h"
#include "format/cursor_slot.h"
#include "format/record_header.h"

#define LENGTH 20000u

static struct checked checked;

/* Of the topic "t<number>". Its file's name is there until the next call. */
static struct walrus_item item_of(struct temp_log *temp, enum walrus_item_kind kind, unsigned number, uint64_t sequence)
{
    struct walrus_item found = {0};
    uint64_t first_id = UINT64_MAX;
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++)
        if (checked.items[i].kind == WALRUS_ITEM_ENTRY && checked.items[i].topic_id < first_id)
            first_id = checked.items[i].topic_id;
    for (size_t i = 0; i < checked.count; i++) {
        const struct walrus_item *item = &checked.items[i];
        if (item->kind == kind && item->sequence == sequence && item->topic_id == first_id + number)
            found = *item;
    }
    assert_int_equal(found.kind, kind);
    return found;
}

/* In the payload, as no power cut leaves it: no edge of a sector is zero. */
static void flip_in(struct temp_log *temp, enum walrus_item_kind kind, unsigned number, uint64_t sequence)
{
    struct walrus_item item = item_of(temp, kind, number, sequence);
    file_flip(temp, item.file, item.file_offset + RECORD_HEADER_BYTES + 3, 2);
}

/* In the header: its edges stay as they are, so that no power cut can have done it. */
static void flip_header(struct temp_log *temp, enum walrus_item_kind kind, unsigned number, uint64_t sequence)
{
    struct walrus_item item = item_of(temp, kind, number, sequence);
    uint8_t edge[2];
    file_read(temp, item.file, edge, sizeof(edge), item.file_offset);
    for (size_t i = 0; i < sizeof(edge); i++)
        edge[i] = edge[i] ? edge[i] : 1; /* of a checksum, which is another one each time */
    file_write(temp, item.file, edge, sizeof(edge), item.file_offset);
    file_flip(temp, item.file, item.file_offset + 2, 3);
}

/* As if it had not reached the disk. */
static void lose(struct temp_log *temp, enum walrus_item_kind kind, unsigned number, uint64_t sequence)
{
    struct walrus_item item = item_of(temp, kind, number, sequence);
    uint8_t *zeros = calloc(1, item.file_bytes);
    file_write(temp, item.file, zeros, item.file_bytes, item.file_offset);
    free(zeros);
}

/* ---- what has to be there ---- */

struct outcome {
    size_t topics;
    uint64_t first[TOPICS_MAX];
    uint64_t next[TOPICS_MAX];
    uint64_t gone[TOPICS_MAX]; /* an entry that cannot be read any more, or UINT64_MAX */
    uint64_t damages, torn_tails, batches_dropped;
};

static void look(struct temp_log *temp, void *context)
{
    const struct outcome *outcome = context;
    for (size_t i = 0; i < outcome->topics; i++) {
        char name[] = {'t', (char)('0' + i), '\0'};
        bool there[ENTRIES_MAX];
        struct walrus_topic *topic = line_topic(temp, name);
        assert_int_equal(info_of(topic).next_sequence, outcome->next[i]);
        assert_int_equal(info_of(topic).first_sequence, outcome->first[i]);
        if (outcome->first[i] > 0) {
            assert_keyed(topic, outcome->first[i], outcome->next[i]);
        } else {
            read_keyed(topic, there, outcome->next[i]);
            for (uint64_t s = 0; s < outcome->next[i]; s++)
                assert_int_equal(there[s], s != outcome->gone[i]);
        }
        walrus_topic_close(topic);
    }
}

static void expect_undisturbed(struct temp_log *temp, struct outcome outcome)
{
    for (unsigned opens = 0; opens < 2; opens++) {
        temp_log_open(temp);
        if (opens == 0) {
            assert_int_equal(log_info_of(temp).recovered_damages, outcome.damages);
            assert_int_equal(log_info_of(temp).recovered_torn_tails, outcome.torn_tails);
            assert_int_equal(log_info_of(temp).recovered_batches_dropped, outcome.batches_dropped);
        }
        look(temp, &outcome);
        /* Nobody closes it: the next open has to come to the same end. */
        struct memory_disk *left = memory_disk_clone(temp->disk);
        temp_log_close(temp);
        memory_disk_destroy(temp->disk);
        temp->disk = left;
    }
}

static void expect(struct temp_log *temp, struct outcome outcome)
{
    fail_every(temp, MEMORY_DISK_READ, look, &outcome);
    fail_every(temp, MEMORY_DISK_WRITE, look, &outcome);
    for (unsigned round = 0; round < 3; round++)
        fail_every(temp, MEMORY_DISK_SYNC, look, &outcome);
    expect_undisturbed(temp, outcome);
}

/* ---- one topic ---- */

#define COUNT 8u
#define LARGE 270000u

static void append_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    (void)context;
    append_keyed(topic, LARGE, COUNT);
}

static void make_one(struct temp_log *temp, enum walrus_sync_mode sync)
{
    temp->options.sync.mode = sync;
    temp->options.block_bytes_max = 4 << 20;
    in_child(temp, append_and_die, NULL);
}

static void a_wrong_byte_is_no_end(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned way = 0; way < 2; way++) {
        make_one(temp, way == 0 ? WALRUS_SYNC_EACH : WALRUS_SYNC_NONE);
        flip_in(temp, WALRUS_ITEM_ENTRY, 0, 6);
        expect(temp, (struct outcome){.topics = 1, .next = {COUNT}, .gone = {6}, .damages = 1});
        temp_log_erase(temp);
    }
}

static void what_did_not_arrive_is_the_end(void **state)
{
    struct temp_log *temp = *state;
    make_one(temp, WALRUS_SYNC_NONE);
    lose(temp, WALRUS_ITEM_ENTRY, 0, 6);
    expect(temp, (struct outcome){.topics = 1, .next = {6}, .gone = {UINT64_MAX}, .torn_tails = 1});
}

/* What a repair gave up is on record: the walk goes on behind it, and tells of no damage. */
static void what_is_on_record_as_gone_is_passed(void **state)
{
    struct temp_log *temp = *state;
    make_one(temp, WALRUS_SYNC_EACH);
    flip_in(temp, WALRUS_ITEM_ENTRY, 0, 6);
    assert_true(repair_log(temp) > 0);
    if (file_exists(temp, "mark"))
        file_remove(temp, "mark");
    expect(temp, (struct outcome){.topics = 1, .next = {COUNT}, .gone = {6}});
}

static void trim_and_die(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    const uint64_t *first = context;
    append_keyed(topic, LENGTH, COUNT);
    REQUIRE(walrus_topic_trim(topic, *first, &failure) == WALRUS_OK);
}

/* In the block with which the topic begins now, before its first entry. */
static void damage_in_what_was_trimmed_is_none(void **state)
{
    struct temp_log *temp = *state;
    uint64_t first = 7;
    temp->options.block_bytes_max = 4 << 20;
    in_child(temp, trim_and_die, &first);
    flip_in(temp, WALRUS_ITEM_ENTRY, 0, first - 2);
    expect(temp, (struct outcome){.topics = 1, .first = {first}, .next = {COUNT}, .gone = {UINT64_MAX}});
}

/* ---- a block that is gone ---- */

/* As if a block's header had not reached the disk. */
static void lose_first_block(struct temp_log *temp)
{
    static const uint8_t zeros[BLOCK_HEADER_MAX];
    struct walrus_item block = item_of(temp, WALRUS_ITEM_BLOCK, 0, 0);
    file_write(temp, block.file, zeros, block_header_bytes(2), block.file_offset);
}

/* It held the first entry alone. Where that was durable it is missing; else the topic is what a cut left: nothing. */
static void without_its_first_block_a_topic_is_damaged_or_empty(void **state)
{
    struct temp_log *temp = *state;
    make_one(temp, WALRUS_SYNC_EACH);
    lose_first_block(temp);
    expect(temp, (struct outcome){.topics = 1, .next = {COUNT}, .gone = {0}, .damages = 1});
    temp_log_erase(temp);
    make_one(temp, WALRUS_SYNC_NONE);
    lose_first_block(temp);
    expect(temp, (struct outcome){.topics = 1, .torn_tails = 1});
}

/* All that a topic retained is gone, with some of what was trimmed before it, and that is on record: it goes on behind
 * what it had. */
static void a_trimmed_topic_of_which_the_rest_is_gone_goes_on(void **state)
{
    struct temp_log *temp = *state;
    const uint64_t first = COUNT - 2;
    temp_log_open(temp);
    struct walrus_topic *trimmed = line_topic(temp, "t0");
    append_keyed(trimmed, 100, COUNT);
    OK(walrus_topic_trim(trimmed, first, &failure));
    walrus_topic_close(trimmed);
    temp_log_close(temp);
    for (uint64_t entry = first - 1; entry < COUNT; entry++)
        lose(temp, WALRUS_ITEM_ENTRY, 0, entry);
    assert_true(repair_log(temp) > 0);
    for (unsigned opens = 0; opens < 3; opens++) {
        if (file_exists(temp, "mark"))
            file_remove(temp, "mark");
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        struct walrus_topic *topic = line_topic(temp, "t0");
        assert_int_equal(info_of(topic).next_sequence, COUNT + opens);
        append_keyed(topic, 100, 1);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
}

struct blocks {
    bool as_batch; /* one, over two blocks */
    bool synced;   /* and an entry behind it, which says so */
};

static void fill_blocks_and_die(struct temp_log *temp, void *context)
{
    const struct blocks *blocks = context;
    struct several several = {0};
    open_several(temp, &several, 1);
    append_keyed(several.topics[0], 1000, 2);
    several.next[0] = 2;
    if (blocks->as_batch)
        REQUIRE(append_to(temp, &several, "0000000000", 1000, 0, NULL) == WALRUS_OK);
    else
        append_keyed(several.topics[0], 1000, 10);
    if (blocks->synced)
        REQUIRE(walrus_topic_sync(several.topics[0], &failure) == WALRUS_OK);
    append_keyed(several.topics[0], 10, 1);
}

static struct walrus_item last_block(struct temp_log *temp, struct block_header *header)
{
    struct walrus_item last = {0};
    uint8_t bytes[BLOCK_HEADER_MAX];
    check_log(temp, &checked);
    for (size_t i = 0; i < checked.count; i++)
        if (checked.items[i].kind == WALRUS_ITEM_BLOCK && checked.items[i].sequence >= last.sequence)
            last = checked.items[i];
    file_read(temp, last.file, bytes, sizeof(bytes), last.file_offset);
    assert_true(block_header_decode(bytes, sizeof(bytes), header));
    return last;
}

static void put_header(struct temp_log *temp, const struct walrus_item *block, const struct block_header *header)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    uint32_t size = block_header_encode(header, bytes);
    file_write(temp, block->file, bytes, size, block->file_offset);
}

/* The topic's last block says that it follows another one than the one before it. Returns its first entry. */
static uint64_t unlink_last_block(struct temp_log *temp)
{
    struct block_header header;
    struct walrus_item last = last_block(temp, &header);
    header.previous_index = ++header.block_index - 1;
    put_header(temp, &last, &header);
    return header.first_sequence;
}

/*
 * It may have held nothing but the beginning of a batch that failed, after which the topic went on from the same entry.
 * So nothing is missing; but what stands behind the entry in the block before may be what it superseded. Only what was
 * durable is kept then.
 */
static void a_block_that_is_gone_may_have_superseded_others(void **state)
{
    struct temp_log *temp = *state;
    for (unsigned way = 0; way < 4; way++) {
        struct blocks blocks = {way % 2, way / 2};
        temp->options.block_bytes_max = 8192;
        in_child(temp, fill_blocks_and_die, &blocks);
        uint64_t link = unlink_last_block(temp);
        struct outcome outcome = {.topics = 1, .next = {13}, .gone = {UINT64_MAX}, .damages = 1};
        assert_in_range(link, 3, 11);
        if (!blocks.synced)
            outcome = (struct outcome){.topics = 1,
                                       .next = {blocks.as_batch ? 2 : link},
                                       .gone = {UINT64_MAX},
                                       .torn_tails = !blocks.as_batch,
                                       .batches_dropped = blocks.as_batch};
        expect(temp, outcome);
        temp_log_erase(temp);
    }
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

static void append_batch_and_die(struct temp_log *temp, void *context)
{
    struct several several = {.next = {5}};
    (void)context;
    open_several(temp, &several, 1);
    REQUIRE(append_to(temp, &several, "000", 100, 0, NULL) == WALRUS_OK);
}

/*
 * What the last close wrote behind the topic's last entry is overwritten, and with it the beginning of what came next.
 * By the clean mark the topic ended between the two, which an open starts from; the check walks everything, and must
 * not take for an unfinished write what the open calls damaged.
 */
static void damage_across_the_marked_end_is_no_torn_tail(void **state)
{
    struct temp_log *temp = *state;
    uint8_t wrong[RECORD_HEADER_BYTES + 7];
    memset(wrong, 0xa7, sizeof(wrong));
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 100, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, append_batch_and_die, NULL);
    struct walrus_item end = item_of(temp, WALRUS_ITEM_ENTRY, 0, 4);
    file_write(temp, end.file, wrong, sizeof(wrong), end.file_offset + end.file_bytes);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.torn, 0);
    assert_int_equal(checked.summary.damaged, 1);
    /* An open that cannot read the clean mark takes it for a torn tail: nothing else tells. */
    expect_undisturbed(temp, (struct outcome){.topics = 1, .next = {8}, .gone = {5}, .damages = 1});
}

/*
 * Where a topic begins is lost, and so what was trimmed may have been cleared, and its place be another one's. A block
 * of which only the header is broken was not.
 */
static void a_broken_header_is_no_cleared_block(void **state)
{
    struct temp_log *temp = *state;
    uint8_t wrong[8 * CURSOR_SLOT_BYTES];
    memset(wrong, 0xa7, sizeof(wrong));
    for (unsigned i = 0; i < 2; i++) { /* either of what tells whose header it was */
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t0");
        append_keyed(topic, 100, 5);
        OK(walrus_topic_trim(topic, 2, &failure));
        walrus_topic_close(topic);
        temp_log_close(temp);
        in_child(temp, open_and_die, NULL);
        struct walrus_item block = item_of(temp, WALRUS_ITEM_BLOCK, 0, 0);
        file_write(temp, "cursors", wrong, sizeof(wrong), cursor_slot_place(0));
        file_write(temp, block.file, wrong, 8, block.file_offset + (i == 0 ? BLOCK_HEADER_SALT : 64));
        temp_log_open(temp);
        topic = line_topic(temp, "t0");
        assert_int_equal(info_of(topic).first_sequence, 2);
        assert_keyed(topic, 2, 5);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

/*
 * By the mark of the last close a block is there; in its place stands the header of another one. What the mark knows of
 * can be read, and nothing is appended there: without the mark nobody would find it.
 */
static void a_marked_block_under_the_header_of_another(void **state)
{
    struct temp_log *temp = *state;
    struct block_header header;
    struct image image;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    append_keyed(topic, 100, 5);
    walrus_topic_close(topic);
    temp_log_close(temp);
    in_child(temp, open_and_die, NULL);
    struct walrus_item block = last_block(temp, &header);
    const struct block_header right = header;
    image_take(temp, &image);
    for (unsigned field = 0; field < 6; field++) {
        uint64_t *const fields[] = {&header.log_id,      &header.segment_id,  &header.segment_offset,
                                    &header.block_bytes, &header.block_index, &header.salt};
        header = right;
        *fields[field] += 4096;
        image_put(temp, &image);
        put_header(temp, &block, &header);
        for (uint64_t opens = 0; opens < 3; opens++) {
            temp_log_open(temp);
            assert_true(log_info_of(temp).recovered_damages > 0 || opens > 0);
            topic = line_topic(temp, "t0");
            assert_keyed(topic, 0, 5 + opens);
            append_keyed(topic, 100, 1);
            walrus_topic_close(topic);
            temp_log_close(temp);
            in_child(temp, open_and_die, NULL);
        }
    }
    image_free(&image);
}

/* ---- a topic that is empty again ---- */

static void append_one_and_die(struct temp_log *temp, void *context)
{
    (void)context;
    append_keyed(line_topic(temp, "t0"), 100, 1);
}

static void change_framing_and_die(struct temp_log *temp, void *context)
{
    const struct walrus_topic_settings settings = {.framing = WALRUS_FRAMING_NUL};
    (void)context;
    REQUIRE(walrus_topic_configure(line_topic(temp, "t0"), &settings, WALRUS_SET_FRAMING, &failure) == WALRUS_OK);
}

/* Its first entry did not arrive, and the block made for it has the framing of before. */
static void an_empty_topic_has_the_framing_it_was_given_last(void **state)
{
    struct temp_log *temp = *state;
    in_child(temp, append_one_and_die, NULL);
    lose(temp, WALRUS_ITEM_ENTRY, 0, 0);
    in_child(temp, change_framing_and_die, NULL);
    for (uint64_t opens = 0; opens < 3; opens++) {
        temp_log_open(temp);
        struct walrus_topic *topic = line_topic(temp, "t0");
        assert_int_equal(info_of(topic).settings.framing, WALRUS_FRAMING_NUL);
        assert_keyed(topic, 0, opens);
        append_keyed(topic, 100, 1);
        walrus_topic_close(topic);
        temp_log_close(temp);
    }
}

/* ---- batches over several topics ---- */

#define BEFORE 3u /* entries of each topic: what follows them has room in one block */

struct batches {
    size_t topics;
    const char *to[4]; /* the topics of each batch, by digits; NULL: no more */
    const char *then;  /* topics that go on after them */
    size_t then_length;
};

static void append_batches_and_die(struct temp_log *temp, void *context)
{
    const struct batches *batches = context;
    struct several several = {0};
    open_several(temp, &several, batches->topics);
    for (size_t i = 0; i < batches->topics; i++) {
        append_keyed(several.topics[i], LENGTH, BEFORE);
        several.next[i] = BEFORE;
    }
    for (size_t i = 0; i < 4 && batches->to[i]; i++)
        REQUIRE(append_to(temp, &several, batches->to[i], LENGTH, 0, NULL) == WALRUS_OK);
    for (const char *digit = batches->then; *digit; digit++)
        append_keyed(several.topics[*digit - '0'], batches->then_length, 1);
}

static void make_batches(struct temp_log *temp, struct batches batches)
{
    temp->options.block_bytes_max = 4 << 20;
    in_child(temp, append_batches_and_die, &batches);
}

static struct outcome only_before(size_t topics)
{
    struct outcome outcome = {.topics = topics, .batches_dropped = topics};
    for (size_t i = 0; i < topics; i++) {
        outcome.next[i] = BEFORE;
        outcome.gone[i] = UINT64_MAX;
    }
    return outcome;
}

/* Nothing of it was durable; but the part whose mark is damaged was written, and so the batch is whole. */
static void a_damaged_mark_of_a_batch_that_is_there(void **state)
{
    struct temp_log *temp = *state;
    make_batches(temp, (struct batches){3, {"012012"}, "1", 100});
    flip_header(temp, WALRUS_ITEM_MARK, 1, BEFORE + 2);
    expect(temp, (struct outcome){.topics = 3,
                                  .next = {BEFORE + 2, BEFORE + 3, BEFORE + 2},
                                  .gone = {UINT64_MAX, UINT64_MAX, UINT64_MAX},
                                  .damages = 1});
}

/* The topic goes on in its next block, and nothing says that what is before it was durable. */
static void a_mark_that_did_not_arrive_drops_what_follows(void **state)
{
    struct temp_log *temp = *state;
    make_batches(temp, (struct batches){3, {"012012"}, "1", LARGE});
    lose(temp, WALRUS_ITEM_MARK, 1, BEFORE + 2);
    expect(temp, only_before(3));
}

/* The first batch has a part missing; the others have all of theirs, but stand behind a part of one that does not
 * count. */
static void what_follows_a_dropped_batch_is_dropped(void **state)
{
    struct temp_log *temp = *state;
    make_batches(temp, (struct batches){4, {"01", "12", "23"}, "", 0});
    lose(temp, WALRUS_ITEM_MARK, 0, BEFORE + 1);
    expect(temp, only_before(4));
}

/* The same where the last part's mark is damaged, which would do if all others were there. */
static void a_damaged_mark_saves_no_dropped_batch(void **state)
{
    struct temp_log *temp = *state;
    make_batches(temp, (struct batches){4, {"01", "123"}, "3", 100});
    lose(temp, WALRUS_ITEM_MARK, 0, BEFORE + 1);
    flip_header(temp, WALRUS_ITEM_MARK, 3, BEFORE + 1);
    expect(temp, only_before(4));
}

/* The part that is there has a damaged entry, and its topic went on. */
static void damage_in_a_dropped_batch_is_dropped_with_it(void **state)
{
    struct temp_log *temp = *state;
    make_batches(temp, (struct batches){2, {"0111"}, "1", 100});
    lose(temp, WALRUS_ITEM_MARK, 0, BEFORE + 1);
    flip_header(temp, WALRUS_ITEM_ENTRY, 1, BEFORE + 1);
    expect(temp, only_before(2));
}

/* The mark of a durable batch before one that is dropped: the check tells of it, and each open until it is mended. */
static void a_damaged_mark_before_a_dropped_batch(void **state)
{
    struct temp_log *temp = *state;
    temp->options.sync.mode = WALRUS_SYNC_EACH;
    make_batches(temp, (struct batches){2, {"11", "11", "01"}, "", 0});
    in_child(temp, open_and_die, NULL); /* which puts into place what the journal has */
    flip_header(temp, WALRUS_ITEM_MARK, 1, BEFORE + 4);
    lose(temp, WALRUS_ITEM_MARK, 0, BEFORE + 1);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 1);
    for (int opens = 0; opens < 3; opens++) {
        in_child(temp, open_and_die, NULL);
        check_log(temp, &checked);
        assert_int_equal(checked.summary.damaged, 1);
    }
    expect_undisturbed(temp, (struct outcome){.topics = 2,
                                              .next = {BEFORE, BEFORE + 4},
                                              .gone = {UINT64_MAX, UINT64_MAX},
                                              .damages = 1,
                                              .batches_dropped = 2});
    assert_true(repair_log(temp) > 0);
}

static void append_shared_and_die(struct temp_log *temp, void *context)
{
    struct several several = {0};
    (void)context;
    open_several(temp, &several, 2);
    several.next[0] = 1;
    several.next[1] = 100;
    REQUIRE(append_to(temp, &several, "01", 100, 0, NULL) == WALRUS_OK);
}

/* The topic is walked twice, since a batch of it is dropped; that its first blocks are gone is told all the same. */
static void a_missing_file_is_told_beside_a_dropped_batch(void **state)
{
    struct temp_log *temp = *state;
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 65536;
    temp_log_open(temp);
    for (unsigned i = 0; i < 2; i++) {
        struct walrus_topic *topic = line_topic(temp, i == 0 ? "t0" : "t1");
        append_keyed(topic, 999, i == 0 ? 1 : 100);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
    in_child(temp, append_shared_and_die, NULL);
    lose(temp, WALRUS_ITEM_MARK, 0, 2);
    file_remove(temp, item_of(temp, WALRUS_ITEM_ENTRY, 1, 0).file);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_batches_dropped, 2);
    assert_in_range(log_info_of(temp).recovered_damages, 1, 10);
    struct walrus_topic *topic = line_topic(temp, "t1");
    assert_int_equal(info_of(topic).next_sequence, 100);
    assert_true(info_of(topic).damages > 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_wrong_byte_is_no_end),
        LOG_TEST(what_did_not_arrive_is_the_end),
        LOG_TEST(what_is_on_record_as_gone_is_passed),
        LOG_TEST(damage_in_what_was_trimmed_is_none),
        LOG_TEST(without_its_first_block_a_topic_is_damaged_or_empty),
        LOG_TEST(a_trimmed_topic_of_which_the_rest_is_gone_goes_on),
        LOG_TEST(a_block_that_is_gone_may_have_superseded_others),
        LOG_TEST(damage_across_the_marked_end_is_no_torn_tail),
        LOG_TEST(a_broken_header_is_no_cleared_block),
        LOG_TEST(a_marked_block_under_the_header_of_another),
        LOG_TEST(an_empty_topic_has_the_framing_it_was_given_last),
        LOG_TEST(a_damaged_mark_of_a_batch_that_is_there),
        LOG_TEST(a_mark_that_did_not_arrive_drops_what_follows),
        LOG_TEST(what_follows_a_dropped_batch_is_dropped),
        LOG_TEST(a_damaged_mark_saves_no_dropped_batch),
        LOG_TEST(damage_in_a_dropped_batch_is_dropped_with_it),
        LOG_TEST(a_damaged_mark_before_a_dropped_batch),
        LOG_TEST(a_missing_file_is_told_beside_a_dropped_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
