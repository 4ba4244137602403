/* test_producers.c - walrus_append_once(): the rules, the bounds, and a power cut or a disk error at every operation.
 */
#include <pthread.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#include "checking.h"
#include "undoing.h"

#define CUTS_PER_OPERATION 4
#define DAY_NS (24 * HOUR_NS)

static const struct walrus_slice lines[3] = {{"one", 3}, {"two", 3}, {"three", 5}};

struct outcome {
    enum walrus_code code;
    bool is_repeat;
    uint64_t sequence;
};

static struct outcome produce(struct walrus_topic *topic, struct walrus_producer producer, size_t count, unsigned flags)
{
    struct walrus_numbered_batch batch = {.producer = producer, .entries = lines, .entry_count = count};
    struct walrus_receipt receipt = {0};
    enum walrus_code code = walrus_append_once(topic, &batch, flags, NULL, &receipt, NULL);
    return (struct outcome){code, batch.is_repeat, receipt.sequence};
}

static void expect(struct outcome outcome, bool is_repeat, uint64_t sequence)
{
    assert_int_equal(outcome.code, WALRUS_OK);
    assert_int_equal(outcome.is_repeat, is_repeat);
    assert_int_equal(outcome.sequence, sequence);
}

#define PRODUCE(topic, count, ...) produce(topic, (struct walrus_producer){__VA_ARGS__}, count, 0)

static void the_last_five_batches_are_known(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_topic *other = line_topic(temp, "u");
    for (uint32_t i = 0; i < 6; i++)
        expect(PRODUCE(topic, 2, 7, 3, 100 + 2 * i), false, UINT64_C(2) * i);
    for (uint32_t i = 1; i < 6; i++)
        expect(PRODUCE(topic, 2, 7, 3, 100 + 2 * i), true, UINT64_C(2) * i);
    assert_int_equal(PRODUCE(topic, 2, 7, 3, 100).code, WALRUS_E_RANGE);
    assert_int_equal(PRODUCE(topic, 1, 7, 3, 110).code, WALRUS_E_RANGE);
    assert_int_equal(PRODUCE(topic, 1, 7, 3, 113).code, WALRUS_E_RANGE);
    assert_int_equal(PRODUCE(topic, 1, 7, 2, 112).code, WALRUS_E_EXISTS);
    assert_int_equal(PRODUCE(topic, 1, 7, 4, 112).code, WALRUS_E_RANGE);
    expect(PRODUCE(topic, 1, 7, 4, 0), false, 12);
    assert_int_equal(PRODUCE(topic, 2, 7, 4, 110).code, WALRUS_E_RANGE);
    expect(PRODUCE(other, 3, 7, 0, INT32_MAX), false, 0);
    expect(PRODUCE(other, 1, 7, 0, 2), false, 3);
    assert_int_equal(PRODUCE(other, 0, 7, 0, 3).code, WALRUS_E_INVALID);
    assert_int_equal(PRODUCE(other, 1, UINT64_MAX, 0, 0).code, WALRUS_E_INVALID);
    assert_int_equal(info_of(topic).last_error, WALRUS_OK);
    walrus_topic_close(other);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static int find_producer(const struct walrus_item *item, void *context)
{
    if (strcmp(item->note, "producer 700, epoch 0, number 0, batch of 2") == 0)
        *(uint64_t *)context += 1 + walrus_item_metadata(item).length;
    return 0;
}

static void only_an_inspection_shows_the_numbers(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    uint64_t sum = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    expect(PRODUCE(topic, 2, 700, 0, 0), false, 0);
    OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 99}, &entries, &failure));
    assert_int_equal(walrus_entry_metadata(&entries.items[0]).length, 0);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
    struct io *io = memory_disk_open(temp->disk);
    OK(inspect_on(io, 0, find_producer, &sum, NULL, &failure));
    io->ops->destroy(io);
    assert_int_equal(sum, 1);
}

static void a_repeat_waits_for_the_first_batch(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    expect(PRODUCE(topic, 2, 7, 0, 0), false, 0);
    assert_int_equal(info_of(topic).durable_sequence, 0);
    expect(produce(topic, (struct walrus_producer){7, 0, 0}, 2, WALRUS_DURABLE), true, 0);
    assert_int_equal(info_of(topic).durable_sequence, 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_numbered_append_need_not_wait(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_producer first = {7, 0, 0};
    const struct walrus_producer second = {7, 1, 0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    assert_int_equal(produce(topic, first, 1, WALRUS_NONBLOCK).code, WALRUS_E_WOULD_BLOCK); /* for the replay note */
    expect(produce(topic, first, 1, 0), false, 0);
    expect(produce(topic, first, 1, WALRUS_NONBLOCK), true, 0);
    assert_int_equal(produce(topic, first, 1, WALRUS_NONBLOCK | WALRUS_DURABLE).code, WALRUS_E_WOULD_BLOCK);
    struct outcome outcome;
    EVENTUALLY((outcome = produce(topic, second, 1, WALRUS_NONBLOCK)).code == WALRUS_OK);
    assert_int_equal(outcome.sequence, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void produce_one(struct temp_log *temp, void *context)
{
    (void)context;
    REQUIRE(produce(line_topic(temp, "t"), (struct walrus_producer){7, 0, 0}, 1, WALRUS_DURABLE).code == WALRUS_OK);
}

static void the_days_after_a_crash_are_no_idle_time(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_stamp stamp = {.time_ns = clock_realtime_ns() + 3 * DAY_NS};
    in_child(temp, produce_one, nullptr);
    (void)walrus_stamp_use(&stamp);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    const struct outcome outcome = PRODUCE(topic, 1, 7, 0, 0);
    (void)walrus_stamp_use(nullptr);
    expect(outcome, true, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void idle_producers_are_forgotten(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    (void)walrus_stamp_use(&stamp);
    expect(PRODUCE(topic, 1, 1, 0, 0), false, 0);
    stamp.time_ns += DAY_NS;
    expect(PRODUCE(topic, 1, 2, 0, 0), false, 1);
    expect(PRODUCE(topic, 1, 1, 0, 0), true, 0);
    stamp.time_ns++;
    expect(PRODUCE(topic, 1, 1, 0, 50), false, 2);
    for (uint64_t id = 3; id <= WALRUS_PRODUCERS_MAX + 1; id++)
        assert_int_equal(PRODUCE(topic, 1, id, 0, 0).code, WALRUS_OK);
    walrus_topic_close(topic);
    reopen(temp);
    topic = line_topic(temp, "t");
    expect(PRODUCE(topic, 1, 1, 0, 50), true, 2);
    assert_false(PRODUCE(topic, 1, 2, 0, 0).is_repeat);
    assert_false(PRODUCE(topic, 1, 1, 0, 50).is_repeat);
    (void)walrus_stamp_use(NULL);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- damaged notes ---- */

/* Producer 7 has stored two batches, but its last valid record knows only the first. */
static void damage_last_producer_record(struct temp_log *temp)
{
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_revocation_add(temp->log, "revoked name", &failure));
    expect(PRODUCE(topic, 1, 7, 0, 0), false, 0);
    OK(walrus_topic_trim(topic, 1, &failure));
    expect(PRODUCE(topic, 1, 7, 0, 1), false, 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
    /* The producer's last record stands before the one that ends the replay. */
    file_flip(temp, NOTES_NAME, file_size(temp, NOTES_NAME) - 40, 0);
}

static void expect_third_batch_to_be_stored(struct temp_log *temp)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    expect(PRODUCE(topic, 1, 7, 0, 2), false, 2);
    walrus_topic_close(topic);
    temp_log_close(temp);
    (void)file_find(temp, NOTES_NAME, "revoked name", 12);
}

static enum walrus_code try_repair(struct temp_log *temp, unsigned flags, struct walrus_repair_summary *summary)
{
    struct io *io = memory_disk_open(temp->disk);
    const enum walrus_code code = repair_on(io, flags, NULL, NULL, summary, &failure);
    io->ops->destroy(io);
    return code;
}

static void damaged_notes_are_reported_and_not_believed(void **state)
{
    static struct checked checked;
    struct temp_log *temp = *state;
    damage_last_producer_record(temp);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 1);
    temp_log_open(temp);
    assert_non_null(strstr(log_info_of(temp).recovery_note, ".notes"));
    expect_third_batch_to_be_stored(temp);
    check_log(temp, &checked);
    assert_int_equal(checked.summary.damaged, 0);
}

static void damaged_notes_are_reported_if_a_segment_differs_from_the_mark(void **state)
{
    static const char segment[] = "segment-0000000000000001";
    struct temp_log *temp = *state;
    damage_last_producer_record(temp);
    file_truncate(temp, segment, file_size(temp, segment) + 4096);
    temp_log_open(temp);
    assert_non_null(strstr(log_info_of(temp).recovery_note, NOTES_NAME));
    expect_third_batch_to_be_stored(temp);
}

/* The first state is that of a kill, and the others are those of power cuts. */
static void interrupt_open(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    const struct temp_log *temp = context;
    const uint64_t seed = memory_disk_operations(disk, MEMORY_DISK_ANY);
    (void)kind;
    for (unsigned i = 0; i <= MEMORY_CRASH_MODES; i++) {
        struct temp_log after = {.options = temp->options,
                                 .disk = i == 0 ? memory_disk_clone(disk) : memory_disk_crash_as(disk, seed, i - 1)};
        memory_disk_knobs(after.disk)->capacity_bytes = 0;
        temp_log_open(&after);
        expect_third_batch_to_be_stored(&after);
        memory_disk_destroy(after.disk);
    }
}

enum opener { WRITER, WRITER_ON_FULL_DISK, READER_THAT_WRITES, REPLICA, OPENERS };

static void an_interrupted_open_keeps_no_outdated_producer(void **state)
{
    struct temp_log *temp = *state;
    for (enum opener opener = WRITER; opener < OPENERS; opener++) {
        struct walrus_options options = temp->options;
        temp_log_erase(temp);
        struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
        knobs->threads = false;
        damage_last_producer_record(temp);
        if (opener == WRITER_ON_FULL_DISK) {
            file_remove(temp, BALLAST_NAME);
            temp_limit_disk(temp, memory_disk_used_bytes(temp->disk));
        }
        if (opener == READER_THAT_WRITES)
            options.access = WALRUS_READ_UNTIL_CHANGED;
        knobs->on_operation = interrupt_open;
        knobs->on_operation_context = temp;
        const uint64_t writes = memory_disk_operations(temp->disk, MEMORY_DISK_WRITE);
        OK((opener == REPLICA ? log_open_replica_on : log_open_on)(memory_disk_open(temp->disk), &options, &temp->log,
                                                                   &failure));
        if (opener == READER_THAT_WRITES) {
            assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_WRITE), writes);
            walrus_topic_close(line_topic(temp, "u"));
        }
        knobs->on_operation = NULL;
        assert_non_null(strstr(log_info_of(temp).recovery_note, NOTES_NAME));
        interrupt_open(temp->disk, MEMORY_DISK_ANY, temp);
        temp_limit_disk(temp, 0);
        temp_log_close(temp);
    }
}

/* On btrfs, the zeros need space. Without a ballast, the log opens all the same. */
static void an_open_forgets_the_producers_if_a_quota_refuses_the_zeros(void **state)
{
    static const uint8_t ballast[64 << 10] = {1};
    struct temp_log *temp = *state;
    for (unsigned has_ballast = 0; has_ballast < 2; has_ballast++) {
        temp_log_erase(temp);
        struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
        knobs->threads = false;
        damage_last_producer_record(temp);
        file_put(temp, BALLAST_NAME, ballast, has_ballast ? sizeof(ballast) : 0);
        memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EDQUOT, MEMORY_FAULT_ONCE);
        knobs->on_operation = has_ballast ? interrupt_open : NULL;
        knobs->on_operation_context = temp;
        temp_log_open(temp);
        knobs->on_operation = NULL;
        expect_third_batch_to_be_stored(temp);
    }
}

/* After a failed sync, the cache may show what the disk does not have. So the next open is interrupted too. */
static void a_disk_error_in_an_open_keeps_no_outdated_producer(void **state)
{
    struct temp_log *temp = *state;
    bool hit = true;
    for (uint64_t round = 0; hit; round++) {
        temp_log_erase(temp);
        struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
        knobs->threads = false;
        knobs->seed = round; /* decides what a failed sync leaves, so each operation fails four times */
        damage_last_producer_record(temp);
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, 1 + round / 4, EIO, MEMORY_FAULT_ONCE);
        const enum walrus_code code = temp_log_try_open(temp, &temp->log, NULL);
        hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(temp->disk);
        if (code != WALRUS_OK) {
            knobs->on_operation = interrupt_open;
            knobs->on_operation_context = temp;
            temp_log_open(temp);
            knobs->on_operation = NULL;
        }
        interrupt_open(temp->disk, MEMORY_DISK_ANY, temp);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
    }
}

static void a_repair_of_damaged_notes_forgets_the_producers(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_repair_summary planned;
    uint8_t damaged[1024];
    damage_last_producer_record(temp);
    const uint64_t size = file_size(temp, NOTES_NAME);
    assert_in_range(size, 1, sizeof(damaged));
    file_read(temp, NOTES_NAME, damaged, size, 0);
    const uint64_t changes = memory_disk_operations(temp->disk, MEMORY_DISK_ANY_CHANGE);
    OK(try_repair(temp, WALRUS_REPAIR_DRY_RUN, &planned));
    assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_ANY_CHANGE), changes);
    assert_int_equal(repair_log(temp), planned.steps);
    temp_log_open(temp);
    expect_third_batch_to_be_stored(temp);
    assert_int_equal(file_find(temp, "repair-1.bytes", damaged, size), 0);
}

/* Each state is opened as it is, and also after a second repair. */
static void cut_power_in_repair(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    const struct temp_log *temp = context;
    const uint64_t first_seed = memory_disk_operations(disk, MEMORY_DISK_ANY) * 2 * CUTS_PER_OPERATION;
    (void)kind;
    for (unsigned i = 0; i < 2 * CUTS_PER_OPERATION; i++) {
        struct temp_log after = {.options = temp->options, .disk = memory_disk_crash(disk, first_seed + i)};
        if (i % 2 == 1)
            (void)repair_log(&after);
        temp_log_open(&after);
        expect_third_batch_to_be_stored(&after);
        memory_disk_destroy(after.disk);
    }
}

/* The repair of the cursor file's header is a further step in the same round. */
static void an_interrupted_repair_keeps_no_outdated_producer(void **state)
{
    struct temp_log *temp = *state;
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    damage_last_producer_record(temp);
    file_flip(temp, CURSOR_FILE_NAME, 1, 0);
    knobs->on_operation = cut_power_in_repair;
    knobs->on_operation_context = temp;
    OK(try_repair(temp, 0, NULL));
    knobs->on_operation = NULL;
    cut_power_in_repair(temp->disk, MEMORY_DISK_ANY, temp);
}

static void a_repair_on_a_full_disk_keeps_no_outdated_producer(void **state)
{
    struct temp_log *temp = *state;
    enum walrus_code code = WALRUS_E_NO_SPACE;
    for (uint64_t free_bytes = 0; code == WALRUS_E_NO_SPACE; free_bytes += 4096) {
        temp_log_erase(temp);
        damage_last_producer_record(temp);
        temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + free_bytes);
        code = try_repair(temp, 0, NULL);
        temp_limit_disk(temp, 0);
        assert_int_equal(file_exists(temp, "repair-1.bytes"), code == WALRUS_OK);
        assert_false(file_exists(temp, NOTES_NEW_NAME));
        temp_log_open(temp);
        expect_third_batch_to_be_stored(temp);
    }
    assert_int_equal(code, WALRUS_OK);
}

static void produce_and_trim(struct temp_log *temp, void *context)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    (void)context;
    expect(PRODUCE(topic, 1, 7, 0, 0), false, 0);
    OK(walrus_topic_trim(topic, 1, &failure));
}

static void a_repair_after_a_torn_write_keeps_the_producers(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    temp_log_close(temp);
    in_child(temp, produce_and_trim, NULL);
    file_write(temp, NOTES_NAME, "torn", 4, file_size(temp, NOTES_NAME));
    file_flip(temp, CURSOR_FILE_NAME, 1, 0);
    assert_int_not_equal(repair_log(temp), 0);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    expect(PRODUCE(topic, 1, 7, 0, 0), true, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- threads ---- */

#define THREAD_BATCHES 1500U

/* All threads are the same producer, and send the same batches. One that falls too far behind is refused. */
static void *produce_all(void *topic)
{
    for (uint32_t i = 0; i < THREAD_BATCHES; i++) {
        struct outcome outcome =
            produce(topic, (struct walrus_producer){9, 0, 2 * i}, 2, i % 8 == 0 ? WALRUS_DURABLE : 0);
        REQUIRE(outcome.code == WALRUS_E_RANGE || (outcome.code == WALRUS_OK && outcome.sequence == UINT64_C(2) * i));
    }
    return NULL;
}

static void retries_race_with_marks_and_trims(void **state)
{
    struct temp_log *temp = *state;
    pthread_t threads[3];
    memory_disk_knobs(temp->disk)->threads = true;
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 65536;
    temp->options.mark_bytes = 262144;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 100};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(pthread_create(&threads[i], NULL, produce_all, topic), 0);
    for (int i = 0; i < 50; i++)
        OK(walrus_topic_trim(topic, info_of(topic).next_sequence, &failure));
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    assert_int_equal(info_of(topic).next_sequence, 2 * THREAD_BATCHES);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- crashes: two producers take turns, and batch n has 1 + n % 3 entries ---- */

#define BATCHES 14U

struct script {
    struct temp_log *temp;
    uint64_t durable_batches;
    uint64_t cuts;
};

static size_t entries_of(uint64_t batch)
{
    return 1 + batch % 3;
}

/* Of the batches before `end`, counting every `step`th backwards. */
static uint64_t entries_before(uint64_t end, uint64_t step)
{
    uint64_t sum = 0;
    for (; end >= step; end -= step)
        sum += entries_of(end - step);
    return sum;
}

static struct outcome send_batch(struct walrus_topic *topic, uint64_t batch, unsigned flags)
{
    const struct walrus_producer producer = {batch % 2, 0, (uint32_t)entries_before(batch, 2)};
    return produce(topic, producer, entries_of(batch), flags);
}

/* Whatever the log has kept, the producers' retries give each batch once, in its place. */
static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct script *script = context;
    (void)kind;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct memory_disk *after = memory_disk_crash(disk, ++script->cuts);
        struct walrus_log *log = NULL;
        struct walrus_topic *topic = NULL;
        struct walrus_log_info info;
        uint64_t kept = 0;
        OK(log_open_on(memory_disk_open(after), &script->temp->options, &log, &failure));
        OK(walrus_log_info(log, &info, &failure));
        assert_int_equal(info.recovered_damages, 0);
        OK(walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, &failure));
        while (entries_before(kept, 1) < info_of(topic).next_sequence)
            kept++;
        assert_true(kept >= script->durable_batches);
        for (uint64_t batch = kept > 10 ? kept - 10 : 0; batch < kept + 2; batch++)
            expect(send_batch(topic, batch, 0), batch < kept, entries_before(batch, 1));
        walrus_topic_close(topic);
        OK(walrus_close(log, &failure));
        memory_disk_destroy(after);
    }
}

/* Stops at the first failure. The trims remove batches that only the notes know afterwards. */
static void run_steps(struct script *script, bool reopens)
{
    struct temp_log *temp = script->temp;
    bool goes_on = true;
    for (uint64_t batch = 0; goes_on && batch < BATCHES; batch++) {
        struct walrus_topic *topic = NULL;
        if (walrus_topic_open(temp->log, "t", WALRUS_CREATE, NULL, &topic, NULL) != WALRUS_OK)
            return;
        goes_on = send_batch(topic, batch, batch % 4 == 2 ? WALRUS_DURABLE : 0).code == WALRUS_OK;
        if (goes_on && batch % 4 == 2)
            script->durable_batches = batch + 1;
        if (goes_on && reopens && batch % 5 == 4)
            OK(walrus_topic_trim(topic, entries_before(batch + 1, 1), &failure));
        if (goes_on && batch % 5 == 1)
            temp->log->marker.write_mark(temp->log);
        walrus_topic_close(topic);
        if (reopens && batch == 7)
            reopen(temp);
    }
}

static struct script prepare(struct temp_log *temp)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    return (struct script){.temp = temp};
}

static void a_power_cut_keeps_batches_with_their_numbers(void **state)
{
    struct script script = prepare(*state);
    struct memory_disk_knobs *knobs = memory_disk_knobs(script.temp->disk);
    knobs->on_operation = cut_power;
    knobs->on_operation_context = &script;
    run_steps(&script, true);
    temp_log_close(script.temp);
    knobs->on_operation = NULL;
    script.durable_batches = BATCHES;
    cut_power(script.temp->disk, MEMORY_DISK_ANY, &script);
}

static void a_disk_error_keeps_batches_with_their_numbers(void **state)
{
    struct temp_log *temp = *state;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        struct script script = prepare(temp);
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, nth % 2 == 0 ? EIO : ENOSPC, MEMORY_FAULT_ONCE);
        run_steps(&script, false);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
        hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(temp->disk);
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
    }
}

struct announced {
    struct walrus_append_place places[4];
    size_t count; /* a further place is refused */
};

static enum walrus_code note_place(const struct walrus_append_place *place, void *context, struct walrus_error *error)
{
    struct announced *announced = context;
    if (announced->count == 4) {
        *error = (struct walrus_error){.code = WALRUS_E_IO};
        return error->code;
    }
    announced->places[announced->count++] = *place;
    return WALRUS_OK;
}

static void an_announced_append_has_a_time_of_its_own(void **state)
{
    struct temp_log *temp = *state;
    struct announced announced = {0};
    const struct walrus_announcer announcer = {note_place, &announced};
    const struct walrus_stamp stopped_clock = {.time_ns = DAY_NS};
    temp_log_open(temp);
    (void)walrus_stamp_use(&stopped_clock);
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_topic *other = line_topic(temp, "u");
    const struct walrus_batch_entry both[] = {{other, "a", 1}, {topic, "b", 1}};
    assert_null(walrus_announcer_use(&announcer));
    assert_int_equal(walrus_append(topic, "x", 1, 0, NULL, NULL), WALRUS_OK);
    assert_int_equal(walrus_append_batch(topic, lines, 3, 0, NULL, NULL), WALRUS_OK);
    assert_int_equal(walrus_append_batch_topics(temp->log, both, 2, 0, NULL, NULL), WALRUS_OK);
    assert_int_equal(walrus_append(topic, "x", 1, 0, NULL, NULL), WALRUS_E_IO);
    assert_int_equal(walrus_append_batch_topics(temp->log, both, 2, 0, NULL, NULL), WALRUS_E_IO);
    (void)walrus_announcer_use(NULL);
    (void)walrus_stamp_use(NULL);
    const struct walrus_append_place expected[] = {{info_of(topic).id, 0, DAY_NS + 1, true},
                                                   {info_of(topic).id, 1, DAY_NS + 2, true},
                                                   {info_of(topic).id, 4, DAY_NS + 3, false},
                                                   {info_of(other).id, 0, DAY_NS + 3, true}};
    for (size_t i = 0; i < 4; i++) {
        assert_int_equal(announced.places[i].topic_id, expected[i].topic_id);
        assert_int_equal(announced.places[i].sequence, expected[i].sequence);
        assert_int_equal(announced.places[i].time_ns, expected[i].time_ns);
        assert_int_equal(announced.places[i].is_last, expected[i].is_last);
    }
    assert_int_equal(info_of(topic).next_sequence, 5);
    assert_int_equal(info_of(other).next_sequence, 1);
    assert_int_equal(info_of(other).appended_ns, DAY_NS + 3);
    walrus_topic_close(other);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_last_five_batches_are_known),
        LOG_TEST(only_an_inspection_shows_the_numbers),
        LOG_TEST(a_repeat_waits_for_the_first_batch),
        LOG_TEST(an_announced_append_has_a_time_of_its_own),
        LOG_TEST(a_numbered_append_need_not_wait),
        LOG_TEST(the_days_after_a_crash_are_no_idle_time),
        LOG_TEST(idle_producers_are_forgotten),
        LOG_TEST(damaged_notes_are_reported_and_not_believed),
        LOG_TEST(damaged_notes_are_reported_if_a_segment_differs_from_the_mark),
        LOG_TEST(an_interrupted_open_keeps_no_outdated_producer),
        LOG_TEST(an_open_forgets_the_producers_if_a_quota_refuses_the_zeros),
        LOG_TEST(a_disk_error_in_an_open_keeps_no_outdated_producer),
        LOG_TEST(a_repair_of_damaged_notes_forgets_the_producers),
        LOG_TEST(an_interrupted_repair_keeps_no_outdated_producer),
        LOG_TEST(a_repair_on_a_full_disk_keeps_no_outdated_producer),
        LOG_TEST(a_repair_after_a_torn_write_keeps_the_producers),
        LOG_TEST(retries_race_with_marks_and_trims),
        LOG_TEST(a_power_cut_keeps_batches_with_their_numbers),
        LOG_TEST(a_disk_error_keeps_batches_with_their_numbers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
