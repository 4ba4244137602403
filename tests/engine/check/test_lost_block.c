/*
 * test_lost_block.c - a block is lost that had superseded an unfinished write. That write's records have the sequences
 * of the lost entries, but other lengths. The append that made the block must have erased them.
 */
#include "unfinished_batch.h"

#define MOMENTS_MAX 64U

static const struct loss losses[] = {
    {.batch = "000000", .dropped_bytes = 10, .lost_bytes = 1500},
    {.batch = "00", .dropped_bytes = 10, .lost_bytes = 1500},
    {.batch = "000000", .dropped_bytes = 400, .lost_bytes = 100},
    {.batch = "00", .dropped_bytes = 400, .lost_bytes = 300},
    {.batch = "00", .dropped_bytes = 400, .lost_bytes = 20, .is_torn = true},
};

static const struct loss further_losses[] = {
    {.batch = "000", .dropped_bytes = 400, .lost_bytes = 100, .is_reopened = true},
    {.batch = "000", .dropped_bytes = 400, .lost_bytes = 100, .has_own_file = true, .is_batched = true},
    {.batch = "00011", .dropped_bytes = 400, .lost_bytes = 100},
    /* The batch goes on in a block of its own. */
    {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100, .has_own_file = true},
    {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100, .is_reopened = true},
    {.batch = "000", .dropped_bytes = 2500, .lost_bytes = 100, .spans_files = true, .has_own_file = true},
    /* All of it is in a block of its own. */
    {.batch = "000", .kept_bytes = 1200, .dropped_bytes = 400, .lost_bytes = 100, .is_kept_batch = true},
    {.batch = "000", .kept_bytes = 1200, .dropped_bytes = 400, .lost_bytes = 100, .has_own_file = true},
    {.batch = "000", .kept_bytes = 1200, .dropped_bytes = 400, .lost_bytes = 100, .is_reopened = true},
};

static uint64_t seed;

/* ---- making the log ---- */

static void write_two_blocks_without_erasing(struct temp_log *temp, struct loss *loss)
{
    uint8_t block[BLOCK_BYTES];
    char file[sizeof(checked.files[0])];
    check_log(temp, &checked);
    const struct walrus_item *item = checked.items;
    while (item->kind != WALRUS_ITEM_BLOCK) {
        assert_true(++item < checked.items + checked.count);
    }
    memcpy(file, item->file, sizeof(file));
    file_read(temp, file, block, sizeof(block), item->file_offset);
    in_child(temp, write_two_blocks, loss);
    file_write(temp, file, block, sizeof(block), item->file_offset);
}

typedef void loss_test(struct temp_log *temp, struct loss *loss);

static void for_each_loss(struct temp_log *temp, loss_test *test)
{
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        struct loss loss = losses[i];
        test(temp, &loss);
    }
    for (size_t i = 0; i < sizeof(further_losses) / sizeof(further_losses[0]); i++) {
        struct loss loss = further_losses[i];
        test(temp, &loss);
    }
}

/* ---- judging it ---- */

struct stream {
    char bytes[4 * BLOCK_BYTES];
    size_t size;
};

/* Reads the stream up to its end or the first error. It skips only what a repair gave up. */
static enum walrus_code read_stream(struct walrus_topic *topic, struct stream *stream)
{
    struct walrus_position position = {0};
    enum walrus_code code = WALRUS_OK;
    uint64_t offset = info_of(topic).first_offset;
    while (code == WALRUS_OK && offset < info_of(topic).next_offset) {
        size_t got = 0;
        offset = walrus_stream_after(topic, offset, 0);
        code = walrus_read_stream(topic, &position, offset, stream->bytes + stream->size,
                                  sizeof(stream->bytes) - stream->size, &got, &failure);
        assert_true(code != WALRUS_OK || got > 0);
        offset += got;
        stream->size += got;
    }
    return code;
}

static void assert_stream_has_the_entries(struct walrus_topic *topic)
{
    struct stream stream = {0};
    struct walrus_position position = {.sequence = info_of(topic).first_sequence};
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = sizeof(stream.bytes)};
    size_t at = 0;
    OK(read_stream(topic, &stream));
    while (position.sequence < ENTRY_COUNT) {
        OK(walrus_read_entries(topic, &position, &limits, &entries, &failure));
        for (size_t i = 0; i < entries.count; i++) {
            assert_memory_equal(stream.bytes + at, entries.items[i].data, entries.items[i].length);
            at += entries.items[i].length + 1;
        }
    }
    assert_int_equal(at, stream.size);
    walrus_entries_free(&entries);
}

/* `at_hole` is the result, unless unerased entries are longer than the lost ones and so overlap the next block. */
static void assert_stream_read_ends(struct walrus_topic *topic, const struct loss *loss, enum walrus_code at_hole)
{
    const enum walrus_code code = read_stream(topic, &(struct stream){0});
    if (!loss->is_unerased || loss->dropped_bytes < loss->lost_bytes) {
        assert_int_equal(code, at_hole);
    } else {
        assert_true(code == WALRUS_OK || code == WALRUS_E_DAMAGED);
    }
}

static void assert_other_entries_are_there(struct walrus_topic *topic, const struct loss *loss)
{
    bool there[ENTRY_COUNT];
    assert_int_equal(info_of(topic).next_sequence, ENTRY_COUNT);
    read_keyed(topic, there, ENTRY_COUNT);
    for (uint64_t i = 0; i < ENTRY_COUNT; i++) {
        if (i < KEPT_COUNT || i >= AFTER_LOST) {
            assert_true(there[i]);
        } else if (there[i] && !loss->is_unerased) {
            fail_msg("an entry of the dropped batch is back");
        }
    }
}

static void assert_damage_is_reported(struct temp_log *temp, const struct loss *loss)
{
    check_log(temp, &checked);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    if (!loss->is_unerased) {
        assert_other_entries_are_there(topic, loss);
    }
    assert_int_equal(checked.summary.damaged, loss->is_torn && loss->is_unerased ? 2 : 1);
    assert_stream_read_ends(topic, loss, WALRUS_E_DAMAGED);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static int count_gone(const struct walrus_repair_step *step, void *context)
{
    *(uint64_t *)context += step->next_sequence - step->first_sequence;
    return 0;
}

static void assert_repair_keeps_the_rest(struct temp_log *temp, const struct loss *loss)
{
    uint64_t gone_count = 0;
    struct io *io = memory_disk_open(temp->disk);
    OK(repair_on(io, WALRUS_REPAIR_DRY_RUN, count_gone, &gone_count, NULL, &failure));
    io->ops->destroy(io);
    assert_true(repair_log(temp) > 0);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_other_entries_are_there(topic, loss);
    assert_stream_read_ends(topic, loss, WALRUS_OK);
    if (!loss->is_unerased) {
        assert_int_equal(gone_count, AFTER_LOST - KEPT_COUNT);
        assert_stream_has_the_entries(topic);
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Destroys the present disk. */
static void change_disk(struct temp_log *temp, struct memory_disk *disk)
{
    memory_disk_destroy(temp->disk);
    temp->disk = disk;
}

static void lose_block_and_judge(struct temp_log *temp, const struct loss *loss)
{
    assert_no_damage(temp);
    erase(temp, WALRUS_ITEM_BLOCK, KEPT_COUNT);
    struct memory_disk *unopened = memory_disk_clone(temp->disk);
    assert_damage_is_reported(temp, loss);
    change_disk(temp, unopened);
    assert_repair_keeps_the_rest(temp, loss);
}

/* ---- after a crash ---- */

static void append_and_lose(struct temp_log *temp, struct loss *loss)
{
    leave_unfinished_batch(temp, loss);
    in_child(temp, write_two_blocks, loss);
    lose_block_and_judge(temp, loss);
}

static void the_dropped_batch_stays_dropped(void **state)
{
    for_each_loss(*state, append_and_lose);
}

static void write_two_durable_blocks(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t0");
    fill_two_blocks(topic, context);
    OK(walrus_topic_sync(topic, &failure));
    walrus_topic_close(topic);
}

static void cut_power_and_lose(struct temp_log *temp, struct loss *loss)
{
    leave_unfinished_batch(temp, loss);
    in_child(temp, write_two_durable_blocks, loss);
    change_disk(temp, memory_disk_crash_as(temp->disk, 0, MEMORY_CRASH_LOSES_ALL));
    lose_block_and_judge(temp, loss);
}

static void the_erasure_is_durable_before_the_new_entries(void **state)
{
    for_each_loss(*state, cut_power_and_lose);
}

static void the_loss_is_reported_and_repaired_without_an_erasure_too(void **state)
{
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        struct loss loss = losses[i];
        loss.is_unerased = true;
        leave_unfinished_batch(*state, &loss);
        write_two_blocks_without_erasing(*state, &loss);
        lose_block_and_judge(*state, &loss);
    }
}

/* ---- a second crash ---- */

/* The disk before each change that the first append makes, and after the last. */
struct moments {
    struct memory_disk *disks[MOMENTS_MAX];
    size_t count;
};

static void keep_moment(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct moments *moments = context;
    (void)kind;
    assert_true(moments->count < MOMENTS_MAX);
    moments->disks[moments->count++] = memory_disk_clone(disk);
}

static void for_each_crash(struct temp_log *temp, struct loss *loss, loss_test *judge)
{
    struct moments moments = {0};
    memory_disk_knobs(temp->disk)->threads = false; /* so the append itself frees a block that it replaces */
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    if (loss->follows_refusal) {
        refuse_batch(temp);
    }
    memory_disk_knobs(temp->disk)->on_operation_context = &moments;
    memory_disk_knobs(temp->disk)->on_operation = keep_moment;
    OK(append_first_lost(topic, loss, 0));
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    keep_moment(temp->disk, MEMORY_DISK_ANY, &moments);
    walrus_topic_close(topic);
    temp_log_close(temp);
    for (size_t i = 0; i < moments.count; i++) {
        for (unsigned mode = 0; mode < MEMORY_CRASH_MODES; mode++) {
            change_disk(temp, memory_disk_crash_as(moments.disks[i], random_next(&seed), mode));
            judge(temp, loss);
        }
        change_disk(temp, moments.disks[i]); /* a kill */
        judge(temp, loss);
    }
}

static bool has_superseded_entries(void)
{
    for (size_t i = 0; i < checked.count; i++) {
        if (checked.items[i].kind == WALRUS_ITEM_ENTRY && checked.items[i].verdict == WALRUS_VERDICT_SUPERSEDED) {
            return true;
        }
    }
    return false;
}

/* Remains that are superseded already may stay. They do no harm as long as no block is lost. */
static void go_on_and_lose(struct temp_log *temp, struct loss *loss)
{
    assert_no_damage(temp);
    const bool was_interrupted = has_superseded_entries();
    if (strchr(loss->batch, '1')) {
        temp_log_open(temp);
        struct walrus_topic *other = line_topic(temp, "t1");
        assert_int_equal(info_of(other).next_sequence, 0);
        walrus_topic_close(other);
        temp_log_close(temp);
    }
    in_child(temp, write_two_blocks, loss);
    if (!was_interrupted) {
        lose_block_and_judge(temp, loss);
        return;
    }
    assert_no_damage(temp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_keyed(topic, 0, ENTRY_COUNT);
    assert_stream_has_the_entries(topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void crash_while_erasing(struct temp_log *temp, struct loss *loss)
{
    leave_unfinished_batch(temp, loss);
    for_each_crash(temp, loss, go_on_and_lose);
}

static void a_topic_goes_on_after_an_interrupted_erasure(void **state)
{
    for_each_loss(*state, crash_while_erasing);
}

static void assert_kept_entries_stay(struct temp_log *temp, struct loss *loss)
{
    (void)loss;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_in_range(info_of(topic).next_sequence, KEPT_COUNT, KEPT_COUNT + 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Only the dropped batch proves that a zeroed entry before it is damage, and not the end of the topic. */
static void a_crash_while_erasing_loses_no_proof(void **state)
{
    struct loss loss = {.batch = "00", .dropped_bytes = 400, .lost_bytes = 100, .has_own_file = true};
    leave_unfinished_batch(*state, &loss);
    erase(*state, WALRUS_ITEM_ENTRY, 1);
    for_each_crash(*state, &loss, assert_kept_entries_stay);
}

static void assert_proven_entries_stay(struct temp_log *temp, struct loss *loss)
{
    (void)loss;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t0");
    assert_in_range(info_of(topic).next_sequence, KEPT_COUNT, KEPT_COUNT + 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void crash_in_a_larger_append(struct temp_log *temp, struct loss *loss)
{
    struct loss larger = *loss;
    larger.lost_bytes = BLOCK_BYTES;
    for_each_crash(temp, &larger, assert_proven_entries_stay);
}

/* The empty block has become the only proof, and is too small for the next entry. */
static void the_empty_block_of_a_crash_stays_until_its_replacement_is_durable(void **state)
{
    struct loss loss = {.batch = "00", .dropped_bytes = 400, .lost_bytes = 100, .has_own_file = true};
    leave_unfinished_batch(*state, &loss);
    erase(*state, WALRUS_ITEM_ENTRY, 1);
    for_each_crash(*state, &loss, crash_in_a_larger_append);
}

static void the_empty_block_of_a_refusal_stays_until_its_replacement_is_durable(void **state)
{
    for (unsigned is_batched = 0; is_batched < 2; is_batched++) {
        struct loss loss = {.batch = "00", .dropped_bytes = 400, .has_own_file = true, .follows_refusal = true};
        loss.is_batched = is_batched;
        leave_unfinished_batch(*state, &loss);
        erase(*state, WALRUS_ITEM_ENTRY, 1);
        crash_in_a_larger_append(*state, &loss);
    }
}

/* ---- a disk that fails ---- */

struct trouble {
    struct loss loss;
    enum memory_disk_kind kind;
    uint64_t nth;
    bool was_met;
};

static void append_to_full_disk(struct temp_log *temp, void *context)
{
    struct trouble *trouble = context;
    struct walrus_topic *topic = line_topic(temp, "t0");
    memory_disk_fail(temp->disk, trouble->kind, trouble->nth, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    const enum walrus_code code = append_first_lost(topic, &trouble->loss, 0);
    trouble->was_met = memory_disk_fault_hits(temp->disk, trouble->kind) > 0;
    assert_true(code == WALRUS_OK || (code == WALRUS_E_NO_SPACE && trouble->was_met));
    assert_int_equal(info_of(topic).next_sequence, KEPT_COUNT + (code == WALRUS_OK));
    memory_disk_clear_faults(temp->disk);
    fill_two_blocks(topic, &trouble->loss);
    walrus_topic_close(topic);
}

/* On btrfs, even an overwrite or a hole needs space. */
static void fill_disk_while_erasing(struct temp_log *temp, struct loss *loss)
{
    static const enum memory_disk_kind kinds[] = {MEMORY_DISK_ALLOCATE, MEMORY_DISK_WRITE, MEMORY_DISK_PUNCH};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        struct trouble trouble = {.loss = *loss, .kind = kinds[i]};
        do {
            trouble.nth++;
            leave_unfinished_batch(temp, loss);
            in_child(temp, append_to_full_disk, &trouble);
            lose_block_and_judge(temp, loss);
        } while (trouble.was_met);
    }
}

static void an_erasure_goes_on_once_there_is_space(void **state)
{
    for_each_loss(*state, fill_disk_while_erasing);
}

static void fail_batch_and_go_on(struct temp_log *temp, void *context)
{
    const struct loss *loss = context;
    struct several several = {.next = {KEPT_COUNT}};
    open_several(temp, &several, 1);
    append_keyed(several.topics[0], 10, KEPT_COUNT);
    memory_disk_fail(temp->disk, MEMORY_DISK_REQUEST, 1, EIO, MEMORY_FAULT_SHORT);
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE); /* the second half */
    FAILS(WALRUS_E_IO, append_to(temp, &several, loss->batch, loss->dropped_bytes, 0, NULL));
    fill_two_blocks(several.topics[0], loss);
    close_several(&several);
}

static void a_failed_batch_stays_away(void **state)
{
    struct loss loss = {.batch = "000000", .dropped_bytes = 400, .lost_bytes = 100};
    begin_log(*state);
    in_child(*state, fail_batch_and_go_on, &loss);
    lose_block_and_judge(*state, &loss);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_dropped_batch_stays_dropped),
        LOG_TEST(the_erasure_is_durable_before_the_new_entries),
        LOG_TEST(the_loss_is_reported_and_repaired_without_an_erasure_too),
        LOG_TEST(a_topic_goes_on_after_an_interrupted_erasure),
        LOG_TEST(a_crash_while_erasing_loses_no_proof),
        LOG_TEST(the_empty_block_of_a_crash_stays_until_its_replacement_is_durable),
        LOG_TEST(the_empty_block_of_a_refusal_stays_until_its_replacement_is_durable),
        LOG_TEST(an_erasure_goes_on_once_there_is_space),
        LOG_TEST(a_failed_batch_stays_away),
    };
    seed = random_seed("power cuts");
    return cmocka_run_group_tests(tests, NULL, NULL);
}
