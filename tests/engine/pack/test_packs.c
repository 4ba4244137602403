/* test_packs.c - which blocks are packed and when, how their space is counted, and what may race with the packer. */
#include "packs.h"

#include <pthread.h>

#include "store/pack/packer.h"
#include "store/topic/topic.h"
#include "support/block_sum.h"
#include "../../support/short_calls.h"

#define SECOND_NS UINT64_C(1000000000)
#define DELAY_NS (10 * SECOND_NS)

/* ---- helpers ---- */

void text_fill(void *buffer, size_t length, uint64_t key)
{
    static const char words[8][8] = {"GET /a ", "PUT /b ", "200 OK ", "404 no ",
                                     "walrus ", "topic= ", "entry: ", "; done "};
    char *text = buffer;
    for (size_t at = 0; at < length; at += 7)
        memcpy(text + at, words[random_next(&key) % 8], length - at < 7 ? length - at : 7);
}

bool text_is(const void *data, size_t length, uint64_t key)
{
    char *wanted = malloc(length + 1);
    REQUIRE(wanted);
    text_fill(wanted, length, key);
    bool is_same = memcmp(data, wanted, length) == 0;
    free(wanted);
    return is_same;
}

void append_texts(struct walrus_topic *topic, size_t length, size_t count)
{
    char *text = malloc(length + 1);
    uint64_t first = info_of(topic).next_sequence;
    assert_non_null(text);
    for (uint64_t sequence = first; sequence < first + count; sequence++) {
        text_fill(text, length, sequence);
        OK(walrus_append(topic, text, length, 0, NULL, &failure));
    }
    free(text);
}

void assert_text(struct walrus_topic *topic, uint64_t end)
{
    struct walrus_entries entries = {0};
    uint64_t next = info_of(topic).first_sequence;
    struct walrus_position position = {.sequence = next};
    do {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 1U << 20}, &entries,
                               &failure));
        for (size_t i = 0; i < entries.count; i++, next++)
            assert_true(entries.items[i].length > 0 && text_is(entries.items[i].data, entries.items[i].length, next));
    } while (entries.count > 0);
    assert_int_equal(next, end);
    walrus_entries_free(&entries);
}

struct walrus_topic *open_compressed(struct temp_log *temp)
{
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, UINT64_MAX);
    OK(walrus_compression_set(temp->log, true, &failure));
    return line_topic(temp, "t");
}

struct walrus_topic *open_without_threads(struct temp_log *temp)
{
    assert_non_null(temp->disk);
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.block_bytes_max = BLOCK_BYTES;
    return open_compressed(temp);
}

void close_compressed(struct temp_log *temp, struct walrus_topic *topic)
{
    assert_true(block_bytes_add_up(topic));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

enum walrus_code try_packing(struct walrus_log *log, struct walrus_error *error)
{
    struct walrus_packing packing = {0};
    enum walrus_code code = WALRUS_OK;
    while (code == WALRUS_OK && !packing.complete)
        code = walrus_compress_step(log, NULL, &packing, error);
    return code;
}

void pack_all(struct temp_log *temp)
{
    OK(try_packing(temp->log, &failure));
}

struct walrus_compression_info compression_of(struct temp_log *temp)
{
    struct walrus_compression_info info;
    walrus_compression_info(temp->log, &info);
    return info;
}

struct block block_of(struct walrus_topic *topic, uint64_t sequence)
{
    struct block *block = NULL;
    uint64_t end;
    assert_true(topic_find_block(topic, sequence, &block, &end));
    const struct block copy = {.segment = block->segment,
                               .segment_offset = block->segment_offset,
                               .bytes = block->bytes,
                               .disk_bytes = block->disk_bytes,
                               .pack = block->pack,
                               .first_sequence = block->first_sequence,
                               .created_ns = block->created_ns,
                               .end_place = atomic_load(&block->end_place),
                               .closed = atomic_load(&block->closed)};
    topic_block_release(topic, block);
    return copy;
}

bool is_sealed(struct walrus_topic *topic, uint64_t sequence)
{
    struct block block = block_of(topic, sequence);
    return atomic_load(&block.closed);
}

/* ---- when ---- */

static struct walrus_topic *open_with_delay(struct temp_log *temp)
{
    struct walrus_topic *topic = open_without_threads(temp);
    walrus_compression_set_delay(temp->log, DELAY_NS / 1000000);
    return topic;
}

static void look_at(struct temp_log *temp, uint64_t now_ns)
{
    while (packer_look(&temp->log->packer, now_ns))
        ;
}

/* Times never go back within a topic, so its next entries get this one. */
static void set_topic_time(struct walrus_topic *topic, uint64_t time_ns)
{
    topic->writer.append_ns = time_ns;
}

static void a_block_waits_for_the_delay_and_the_last_one_for_six(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_with_delay(temp);
    const uint64_t start_ns = clock_realtime_ns() + HOUR_NS;
    set_topic_time(topic, start_ns);
    append_texts(topic, TEXT_BYTES, 200);
    look_at(temp, start_ns + DELAY_NS - SECOND_NS);
    assert_int_equal(compression_of(temp).space.packed_bytes, 0);
    look_at(temp, start_ns + DELAY_NS + SECOND_NS);
    assert_null(block_of(topic, 0).pack); /* it has only one page */
    assert_non_null(block_of(topic, 30).pack);
    look_at(temp, start_ns + 6 * DELAY_NS - SECOND_NS);
    assert_false(is_sealed(topic, 199));
    look_at(temp, start_ns + 6 * DELAY_NS + SECOND_NS);
    assert_non_null(block_of(topic, 199).pack);
    append_texts(topic, TEXT_BYTES, 1);
    assert_in_range(block_of(topic, 200).bytes, BLOCK_ALIGNMENT, BLOCK_BYTES / 2);
    assert_text(topic, 201);
    close_compressed(temp, topic);
}

static void a_trickle_is_not_cut_into_small_packs(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_with_delay(temp);
    const uint64_t start_ns = clock_realtime_ns() + HOUR_NS;
    set_topic_time(topic, start_ns);
    append_texts(topic, TEXT_BYTES, 30);
    for (uint64_t hours = 1; hours <= 4; hours++) {
        set_topic_time(topic, start_ns + hours * HOUR_NS);
        append_texts(topic, TEXT_BYTES, 1);
    }
    look_at(temp, start_ns + 7 * HOUR_NS);
    look_at(temp, start_ns + 12 * HOUR_NS - SECOND_NS);
    assert_false(is_sealed(topic, 33));
    look_at(temp, start_ns + 12 * HOUR_NS + SECOND_NS);
    assert_non_null(block_of(topic, 33).pack);
    close_compressed(temp, topic);
}

/* A replica that catches up appends entries whose times are old. */
static void a_growing_topic_is_not_sealed(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_with_delay(temp);
    uint64_t now_ns = clock_realtime_ns() + 24 * HOUR_NS;
    append_texts(topic, TEXT_BYTES, 30);
    for (unsigned i = 0; i < 3; i++, now_ns += DELAY_NS) {
        append_texts(topic, TEXT_BYTES, 1);
        look_at(temp, now_ns);
        assert_false(is_sealed(topic, 30));
    }
    look_at(temp, now_ns);
    assert_non_null(block_of(topic, 30).pack);
    close_compressed(temp, topic);
}

static void a_block_of_appends_that_wait_is_packed_after_them(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_pending pending[2];
    char text[3000];
    const uint64_t now_ns = clock_realtime_ns() + 24 * HOUR_NS;
    struct walrus_topic *topic = open_with_delay(temp);
    for (size_t i = 0; i < 2; i++) {
        text_fill(text, sizeof(text), i);
        OK(walrus_append_start(topic, &(struct walrus_slice){text, sizeof(text)}, 1, WALRUS_DURABLE, &pending[i], NULL,
                               &failure));
    }
    look_at(temp, now_ns);
    assert_int_equal(compression_of(temp).space.packed_bytes, 0);
    for (size_t i = 0; i < 2; i++)
        OK(walrus_append_complete(topic, &pending[i], &failure));
    look_at(temp, now_ns + DELAY_NS);
    look_at(temp, now_ns + 2 * DELAY_NS);
    assert_non_null(block_of(topic, 1).pack);
    close_compressed(temp, topic);
}

static void a_failed_round_is_tried_again_soon(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_with_delay(temp);
    const uint64_t start_ns = clock_realtime_ns() + HOUR_NS;
    set_topic_time(topic, start_ns);
    append_texts(topic, TEXT_BYTES, 200);
    /* The writes are the file's header, its record in the catalog, three parts of the pack, and the pack's header. */
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 6, EIO, MEMORY_FAULT_ONCE);
    look_at(temp, start_ns + 2 * DELAY_NS);
    assert_null(block_of(topic, 30).pack);
    look_at(temp, start_ns + 3 * DELAY_NS);
    assert_non_null(block_of(topic, 30).pack);
    close_compressed(temp, topic);
}

static void the_setting_decides(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    const uint64_t later_ns = clock_realtime_ns() + 24 * HOUR_NS;
    struct walrus_topic *topic = open_with_delay(temp);
    append_texts(topic, TEXT_BYTES, 200);
    OK(walrus_compression_set(temp->log, false, &failure));
    look_at(temp, later_ns);
    FAILS(WALRUS_E_INVALID, try_packing(temp->log, &failure));
    assert_null(block_of(topic, 30).pack);
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    OK(walrus_compression_set(temp->log, true, &failure));
    look_at(temp, later_ns);
    assert_non_null(block_of(topic, 30).pack);
    close_compressed(temp, topic);
}

static void random_data_is_tried_once(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_packing packing = {0};
    struct walrus_topic *topic = open_compressed(temp);
    append_keyed(topic, 300000, 1);
    close_compressed(temp, topic);
    for (unsigned opens = 0; opens < 2; opens++) {
        topic = open_compressed(temp);
        packing = (struct walrus_packing){0};
        OK(walrus_compress_step(temp->log, topic, &packing, &failure));
        assert_true(packing.complete);
        assert_int_equal(packing.done_bytes, opens == 0 ? block_of(topic, 0).bytes : 0);
        assert_int_equal(compression_of(temp).space.packed_bytes + compression_of(temp).space.waiting_bytes, 0);
        assert_int_equal(log_info_of(temp).segment_count, 1);
        assert_keyed(topic, 0, 1);
        close_compressed(temp, topic);
    }
}

static void an_open_for_reading_packs_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, TEXT_BYTES, 200);
    close_compressed(temp, topic);
    temp->options.access = WALRUS_READ_ONLY;
    temp_log_open(temp);
    walrus_compression_set_delay(temp->log, 0);
    assert_false(walrus_compress_due(temp->log));
    FAILS(WALRUS_E_READ_ONLY, try_packing(temp->log, &failure));
    temp->options.access = WALRUS_READ_UNTIL_CHANGED;
    reopen(temp);
    walrus_compression_set_delay(temp->log, 0);
    assert_false(walrus_compress_due(temp->log));
    assert_int_equal(compression_of(temp).space.packed_bytes, 0);
    pack_all(temp);
    topic = line_topic(temp, "t");
    assert_non_null(block_of(topic, 199).pack);
    assert_text(topic, 200);
    close_compressed(temp, topic);
}

/* ---- space ---- */

static void the_sums_follow_the_blocks(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_packing packing = {0};
    struct walrus_space own;
    temp->options.block_bytes_max = BLOCK_BYTES;
    struct walrus_topic *topic = open_compressed(temp);
    struct walrus_topic *other = line_topic(temp, "u");
    append_texts(topic, TEXT_BYTES, 1000);
    append_texts(other, TEXT_BYTES, 30);
    const struct walrus_space before = compression_of(temp).space;
    assert_int_equal(before.waiting_bytes, before.disk_bytes - 2 * (uint64_t)BLOCK_ALIGNMENT);
    while (!packing.complete)
        OK(walrus_compress_step(temp->log, topic, &packing, &failure));

    const struct walrus_space after = compression_of(temp).space;
    own = topic_info_now(topic).space;
    assert_int_equal(after.disk_bytes, before.disk_bytes - packing.saved_bytes);
    assert_int_equal(after.disk_bytes, log_info_of(temp).block_bytes);
    assert_int_equal(after.waiting_bytes, before.waiting_bytes - packing.done_bytes);
    assert_int_equal(after.waiting_bytes, block_of(other, 29).bytes);
    assert_int_equal(own.disk_bytes, own.packed_bytes + BLOCK_ALIGNMENT);
    assert_true(own.packed_bytes == after.packed_bytes && own.plain_bytes == after.plain_bytes);
    assert_true(own.plain_bytes > 3 * own.packed_bytes);
    assert_int_equal(log_info_of(temp).freed_bytes, 0); /* no entry has gone */
    walrus_topic_close(other);
    close_compressed(temp, topic);

    topic = open_compressed(temp);
    const struct walrus_space reopened = compression_of(temp).space;
    assert_memory_equal(&reopened, &after, sizeof(after));
    walrus_topic_close(topic);
    OK(walrus_topic_delete(temp->log, "t", &failure));
    EVENTUALLY(log_info_of(temp).freed_bytes == own.disk_bytes);
    assert_int_equal(compression_of(temp).space.packed_bytes + compression_of(temp).space.plain_bytes, 0);
    temp_log_close(temp);
}

static void undo_counts_what_the_packs_take(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    struct walrus_topic *topic = open_without_threads(temp);
    set_undo(temp, HOUR_MS, 1U << 30);
    append_texts(topic, TEXT_BYTES, 1000);
    consume_to(topic, 1000);
    look_after_hours(temp, 0);
    assert_int_equal(undo_of(temp).consumed_bytes, log_info_of(temp).block_bytes - BLOCK_BYTES);
    pack_all(temp);
    assert_int_equal(undo_of(temp).consumed_bytes, log_info_of(temp).block_bytes - block_of(topic, 999).disk_bytes);
    take_room_from_undo(temp);
    assert_int_equal(undo_of(temp).consumed_bytes, 0);
    assert_int_equal(info_of(topic).first_sequence, block_of(topic, 999).first_sequence);
    close_compressed(temp, topic);
}

/* A command that packs before it exits keeps others from the log, and they wait for only a second. */
static void a_call_for_what_is_due_packs_only_a_part_of_a_backlog(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    append_texts(topic, 16000, 320);
    walrus_compression_set_delay(temp->log, 0);
    assert_true(walrus_compress_due(temp->log));
    assert_in_range(compression_of(temp).space.plain_bytes, 3U << 20, (4U << 20) + BLOCK_BYTES);
    close_compressed(temp, topic);
}

static void an_unlinked_topic_is_packed_once_it_is_restored(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    set_undo(temp, HOUR_MS, 1U << 30);
    append_texts(topic, TEXT_BYTES, 200);
    walrus_topic_close(topic);
    const uint64_t waiting_bytes = compression_of(temp).space.waiting_bytes;
    assert_true(unlink_topic(temp, "t"));
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    reopen(temp);
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    walrus_compression_set_delay(temp->log, 0);
    assert_false(walrus_compress_due(temp->log));
    assert_int_equal(undo_of(temp).deleted_bytes, log_info_of(temp).block_bytes);
    OK(walrus_topic_restore(temp->log, "t", 0, "renamed", &failure));
    assert_int_equal(compression_of(temp).space.waiting_bytes, waiting_bytes);
    while (walrus_compress_due(temp->log))
        ;
    assert_int_equal(compression_of(temp).space.waiting_bytes, 0);
    reopen(temp);
    topic = line_topic(temp, "renamed");
    assert_text(topic, 200);
    close_compressed(temp, topic);
}

static void more_entries_fit_into_a_quota(void **state)
{
    struct temp_log *temp = *state;
    temp->options.topic_bytes_max = 8 * (uint64_t)BLOCK_BYTES;
    struct walrus_topic *topic = open_compressed(temp);
    for (unsigned round = 0; round < 3; round++) {
        append_texts(topic, 1000, 300);
        pack_all(temp);
    }
    assert_true(info_of(topic).next_offset > temp->options.topic_bytes_max);
    close_compressed(temp, topic);
}

/* ---- the thread ---- */

static void the_thread_packs_by_itself(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, TEXT_BYTES, 30);
    walrus_compression_set_delay(temp->log, 1);
    EVENTUALLY(compression_of(temp).space.packed_bytes > 0);
    assert_text(topic, 30);
    close_compressed(temp, topic);
}

#define RACE_ENTRIES 1500U
#define RACE_BYTES 700U

struct race {
    struct walrus_log *log;
    struct walrus_topic *topic;
    _Atomic bool is_over;
};

static void *keep_reading(void *context)
{
    struct race *race = context;
    struct walrus_entries entries = {0};
    uint64_t random = 5;
    while (!race->is_over) {
        struct walrus_topic_info info;
        REQUIRE(walrus_topic_info(race->topic, &info, NULL) == WALRUS_OK);
        struct walrus_position position = {
            .sequence = info.first_sequence + random_next(&random) % (info.next_sequence - info.first_sequence + 1)};
        enum walrus_code code = walrus_read_entries(race->topic, &position,
                                                    &(struct walrus_read_limits){.max_bytes = 20000}, &entries, NULL);
        REQUIRE(code == WALRUS_OK || code == WALRUS_E_RANGE);
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
            REQUIRE(text_is(entries.items[i].data, RACE_BYTES, entries.items[i].sequence));
        usleep(200);
    }
    walrus_entries_free(&entries);
    return NULL;
}

/* Reads on from where it was, and from the first entry when that is gone or the end is reached. */
static void *keep_streaming(void *context)
{
    enum { LINE_BYTES = RACE_BYTES + 1, LINES = 40 };
    struct race *race = context;
    struct walrus_position position = {0};
    char lines[LINES * LINE_BYTES];
    while (!race->is_over) {
        const uint64_t first = position.sequence;
        size_t got = 0;
        enum walrus_code code =
            walrus_read_stream(race->topic, &position, position.offset, lines, sizeof(lines), &got, NULL);
        REQUIRE(code == WALRUS_OK || code == WALRUS_E_RANGE);
        if (code != WALRUS_OK || got == 0) {
            struct walrus_topic_info info;
            REQUIRE(walrus_topic_info(race->topic, &info, NULL) == WALRUS_OK);
            position = (struct walrus_position){.sequence = info.first_sequence, .offset = info.first_offset};
            usleep(200);
            continue;
        }
        REQUIRE(position.offset == first * LINE_BYTES + got && position.offset == position.sequence * LINE_BYTES);
        for (size_t i = 0; i < got / LINE_BYTES; i++)
            REQUIRE(text_is(lines + i * LINE_BYTES, RACE_BYTES, first + i));
    }
    return NULL;
}

static void *keep_packing(void *context)
{
    struct race *race = context;
    for (unsigned round = 0; !race->is_over; round++) {
        if (round % 2 == 0)
            REQUIRE(try_packing(race->log, NULL) == WALRUS_OK);
        else
            (void)walrus_compress_due(race->log);
        usleep(15000); /* more than the thread's rest, so that it gets turns too */
    }
    return NULL;
}

static void *keep_deleting(void *context)
{
    struct race *race = context;
    static const char text[20000];
    while (!race->is_over) {
        struct walrus_topic *topic = NULL;
        REQUIRE(walrus_topic_open(race->log, "brief", WALRUS_CREATE, NULL, &topic, NULL) == WALRUS_OK);
        REQUIRE(walrus_append(topic, text, sizeof(text), 0, NULL, NULL) == WALRUS_OK);
        walrus_topic_close(topic);
        usleep(3000);
        REQUIRE(walrus_topic_delete(race->log, "brief", NULL) == WALRUS_OK);
    }
    return NULL;
}

static void appends_reads_trims_and_deletions_race_with_packing(void **state)
{
    static void *(*const rivals[])(void *context) = {keep_reading, keep_streaming, keep_packing, keep_deleting};
    struct temp_log *temp = *state;
    pthread_t threads[4];
    temp->options.block_bytes_max = BLOCK_BYTES / 2;
    temp->options.mark_bytes = 4 * (uint64_t)BLOCK_BYTES;
    struct race race = {.topic = open_compressed(temp)};
    race.log = temp->log;
    walrus_compression_set_delay(temp->log, 0);
    for (size_t i = 0; i < 4; i++)
        REQUIRE(pthread_create(&threads[i], NULL, rivals[i], &race) == 0);
    for (uint64_t count = 50; count <= RACE_ENTRIES; count += 50) {
        append_texts(race.topic, RACE_BYTES, 50);
        if (count % 150 == 0)
            OK(walrus_topic_trim(race.topic, count - 70, &failure));
        usleep(3000);
    }
    race.is_over = true;
    for (size_t i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    assert_text(race.topic, RACE_ENTRIES);
    close_compressed(temp, race.topic);
    race.topic = open_compressed(temp);
    assert_int_equal(log_info_of(temp).recovered_damages + log_info_of(temp).recovery_walked_bytes, 0);
    assert_text(race.topic, RACE_ENTRIES);
    close_compressed(temp, race.topic);
}

static void trims_race_with_decoding_ahead(void **state)
{
    struct temp_log *temp = *state;
    pthread_t threads[2];
    NEEDS_FILES(temp, "it needs the log's threads");
    temp->options.block_bytes_max = 2U << 20;
    struct race race = {.topic = open_compressed(temp)};
    append_texts(race.topic, RACE_BYTES, 12000);
    pack_all(temp);
    for (size_t i = 0; i < 2; i++)
        REQUIRE(pthread_create(&threads[i], NULL, keep_streaming, &race) == 0);
    for (uint64_t first = 3000; first < 12000; first += 3000) {
        /* The 6000 or more entries that are left fill more than 8 frames. */
        EVENTUALLY(compression_of(temp).decoded_frames >= first / 1500);
        OK(walrus_topic_trim(race.topic, first, &failure));
    }
    race.is_over = true;
    for (size_t i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    close_compressed(temp, race.topic);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_block_waits_for_the_delay_and_the_last_one_for_six),
        LOG_TEST(a_trickle_is_not_cut_into_small_packs),
        LOG_TEST(a_growing_topic_is_not_sealed),
        LOG_TEST(a_block_of_appends_that_wait_is_packed_after_them),
        LOG_TEST(a_failed_round_is_tried_again_soon),
        LOG_TEST(the_setting_decides),
        LOG_TEST(random_data_is_tried_once),
        LOG_TEST(an_open_for_reading_packs_nothing),
        LOG_TEST(the_sums_follow_the_blocks),
        LOG_TEST(undo_counts_what_the_packs_take),
        LOG_TEST(a_call_for_what_is_due_packs_only_a_part_of_a_backlog),
        LOG_TEST(an_unlinked_topic_is_packed_once_it_is_restored),
        LOG_TEST(more_entries_fit_into_a_quota),
        LOG_TEST(the_thread_packs_by_itself),
        LOG_TEST(appends_reads_trims_and_deletions_race_with_packing),
        LOG_TEST(trims_race_with_decoding_ahead),
    };
    int failures = cmocka_run_group_tests(tests, NULL, NULL);
    failures += run_pace_tests();
    failures += run_reader_tests();
    return failures + run_fault_tests();
}
