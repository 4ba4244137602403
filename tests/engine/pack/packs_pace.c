/* packs_pace.c - when the packer rests, and that it keeps its priority. */
#include "packs.h"

#include <dirent.h>
#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <walrus/walrus_consume.h>

#include "format/pack_frame.h"
#include "store/pack/pack_pace.h"
#include "store/topic/topic.h"

#define MS_NS UINT64_C(1000000)
#define FRAME_BYTES 100000U
#define FRAMES_MAX 16U
#define BURST_BYTES (UINT64_C(1) << 30)

static _Atomic unsigned rests;
/* At the next rest, this log counts a burst of appends, and its round is cut short. */
static _Atomic(struct walrus_log *) log_to_interrupt;
static atomic_bool skips_rests;

/* What the packer learns about its waits for a processor. */
enum load { LOAD_REAL, LOAD_NONE, LOAD_BUSY };
static _Atomic(enum load) load;

/* Replaces the C library's, so that the machine's load adds no rests. The packer judges no time in which it slept. */
int getrusage(__rusage_who_t who, struct rusage *usage) /* NOLINT(readability-inconsistent-*) */
{
    static _Atomic long sleeps;
    int rc = (int)syscall(SYS_getrusage, who, usage);
    if (load == LOAD_NONE)
        usage->ru_nvcsw = ++sleeps;
    if (load == LOAD_BUSY)
        usage->ru_nvcsw = 0;
    return rc;
}

/* Replaces the C library's, so that a test can count rests without a clock. */
int nanosleep(const struct timespec *duration, struct timespec *left) /* NOLINT(readability-inconsistent-*) */
{
    struct walrus_log *log = atomic_exchange(&log_to_interrupt, NULL);
    if (log) {
        atomic_fetch_add(&log->appended[0].stream_bytes, BURST_BYTES);
        atomic_fetch_add(&log->packer.stops, 1);
    }
    rests++;
    if (skips_rests)
        return 0;
    return clock_nanosleep(CLOCK_MONOTONIC, 0, duration, left) == 0 ? 0 : -1;
}

/* The frame also has keys and headers, which must not pay for what was appended. */
static uint64_t rest_ns(struct pack_pace *pace, uint32_t stream_bytes)
{
    return pack_pace_rest_ns(
        pace, &(struct pack_progress){.plain_bytes = 9 * stream_bytes, .entry_count = 1, .stream_bytes = stream_bytes});
}

static void the_packer_rests_only_while_the_log_is_in_use(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    const struct walrus_consistency strict = {.mode = WALRUS_STRICTLY_AT_ONCE};
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor;
    struct pack_pace pace;
    append_texts(topic, TEXT_BYTES, 2);
    OK(walrus_cursor_open(topic, NULL, &strict, &cursor, &failure));

    pack_pace_begin(&pace, temp->log);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    append_texts(topic, TEXT_BYTES, 1);
    assert_int_not_equal(rest_ns(&pace, FRAME_BYTES), 0);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 60000, &entries, &failure));
    OK(walrus_cursor_acknowledge(cursor, 0, 1, &failure));
    assert_int_not_equal(rest_ns(&pace, FRAME_BYTES), 0);

    walrus_entries_free(&entries);
    OK(walrus_cursor_close(cursor, &failure));
    close_compressed(temp, topic);
}

static void the_packer_rests_only_while_it_is_ahead_of_the_writers(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    struct pack_pace pace;
    append_texts(topic, TEXT_BYTES, 2000);

    /* The trim frees as much as arrives, which must not hide the arrivals. */
    pack_pace_begin(&pace, temp->log);
    append_texts(topic, TEXT_BYTES, 2000);
    OK(walrus_topic_trim(topic, 2000, &failure));
    assert_int_equal(rest_ns(&pace, 6 * FRAME_BYTES), 0);
    append_texts(topic, 1, 1);
    assert_int_equal(rest_ns(&pace, 3 * FRAME_BYTES), 0);
    append_texts(topic, 1, 1);
    assert_int_not_equal(rest_ns(&pace, 5 * FRAME_BYTES), 0);

    /* A lead is not saved up, and short entries count with their headers. */
    append_texts(topic, 1, 2000);
    assert_int_equal(rest_ns(&pace, FRAME_BYTES), 0);
    close_compressed(temp, topic);
}

static uint64_t yield_ms(struct pack_pace *pace, uint64_t worked_ms, uint64_t waited_ms, uint64_t sleep_count)
{
    const struct pack_clocks now = {.now_ns = pace->clocks.now_ns + (worked_ms + waited_ms) * MS_NS,
                                    .cpu_ns = pace->clocks.cpu_ns + worked_ms * MS_NS,
                                    .sleep_count = pace->clocks.sleep_count + sleep_count};
    return pack_pace_yield_ns(pace, &now) / MS_NS;
}

/* The rests that follow 1,000 ms of work, in frames of 5 ms. Every fourth frame has to wait. */
static uint64_t rests_ms(struct pack_pace *pace, uint64_t waited_ms, uint64_t sleep_count)
{
    uint64_t sum_ms = 0;
    for (unsigned frame = 0; frame < 200; frame++)
        sum_ms += yield_ms(pace, 5, frame % 4 == 0 ? waited_ms : 0, sleep_count);
    return sum_ms;
}

static void the_packer_leaves_a_busy_processor_to_others(void **state)
{
    struct pack_pace pace = {0};
    (void)state;
    assert_int_equal(rests_ms(&pace, 0, 0), 0);
    assert_int_equal(rests_ms(&pace, 5, 0), 0);  /* a writer that needs a fifth of the processor */
    assert_int_equal(rests_ms(&pace, 20, 1), 0); /* the packer has waited for the disk */
    assert_true(rests_ms(&pace, 20, 0) > 10000);
    assert_in_range(yield_ms(&pace, 5, 60000, 0), 100, 1000); /* the process was stopped */

    /* Once the processor is free again, a short burst of other work costs little. */
    assert_int_equal(rests_ms(&pace, 0, 0), 0);
    assert_in_range(yield_ms(&pace, 5, 20, 0), 1, 40);
}

/* The number of naps after a frame for which the packer had to wait for a minute. */
static unsigned naps_on_a_busy_processor(struct walrus_log *log)
{
    struct pack_pace pace;
    load = LOAD_BUSY;
    skips_rests = true;
    rests = 0;
    pack_pace_begin(&pace, log);
    pace.clocks.now_ns -= 60000 * MS_NS;
    pack_pace_after_frame(&pace, &(struct pack_progress){.plain_bytes = FRAME_BYTES});
    skips_rests = false;
    load = LOAD_NONE;
    return rests;
}

static void a_backlog_does_not_end_that_rest_but_a_stop_does(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    assert_true(naps_on_a_busy_processor(temp->log) > 1);

    temp->log->packer.is_far_behind = true;
    assert_true(naps_on_a_busy_processor(temp->log) > 1);
    temp->log->packer.is_far_behind = false;

    log_to_interrupt = temp->log;
    assert_int_equal(naps_on_a_busy_processor(temp->log), 1);
    close_compressed(temp, topic);
}

static void a_backlog_that_fills_the_disk_ends_that_rest(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_without_threads(temp);
    append_texts(topic, TEXT_BYTES, 2000);
    uint64_t waiting_bytes = compression_of(temp).space.waiting_bytes;
    temp->log->packer.is_far_behind = true;
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + 2 * waiting_bytes);
    assert_true(naps_on_a_busy_processor(temp->log) > 1);
    temp_limit_disk(temp, memory_disk_used_bytes(temp->disk) + waiting_bytes / 2);
    assert_int_equal(naps_on_a_busy_processor(temp->log), 0);
    temp_limit_disk(temp, 0);
    close_compressed(temp, topic);
}

struct frames {
    struct pack_progress items[FRAMES_MAX];
    size_t count;
};

static void note_frame(void *context, const struct pack_progress *frame)
{
    struct frames *frames = context;
    assert_true(frames->count < FRAMES_MAX);
    frames->items[frames->count++] = *frame;
}

/* What the builder reports for the topic's last block. */
static struct frames encode_last_block(struct walrus_topic *topic)
{
    struct frames frames = {0};
    struct block *block = NULL;
    uint64_t end;
    assert_true(topic_find_block(topic, info_of(topic).next_sequence - 1, &block, &end));
    const struct pack_source source = {.file = block->segment->file,
                                       .segment_offset = block->segment_offset,
                                       .seed = block->seed,
                                       .end_sequence = info_of(topic).next_sequence,
                                       .used_bytes = atomic_load(&block->end_place),
                                       .level = PACK_LEVEL_FAST,
                                       .after_frame = note_frame,
                                       .context = &frames};
    struct pack_builder *builder = pack_builder_create();
    assert_non_null(builder);
    assert_int_equal(pack_builder_encode(builder, &source), PACK_READY);
    pack_builder_destroy(builder);
    topic_block_release(topic, block);
    return frames;
}

static void a_frame_reports_the_entries_that_begin_in_it(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_compressed(temp);
    const uint32_t entry_bytes = FRAME_PLAIN_MAX / 4; /* with their headers, only three fit into a frame */
    uint64_t last = 0;
    append_texts(topic, entry_bytes, 1);
    for (; last - block_of(topic, last).first_sequence < 6; last++) {
        assert_true(last < 100);
        append_texts(topic, entry_bytes, 1);
    }
    struct frames frames = encode_last_block(topic);
    assert_int_equal(frames.count, 3);
    assert_int_equal(frames.items[0].entry_count, 3);
    assert_int_equal(frames.items[1].entry_count, 3);
    assert_int_equal(frames.items[2].entry_count, 1);
    for (size_t i = 0; i < frames.count; i++)
        assert_int_equal(frames.items[i].stream_bytes, frames.items[i].entry_count * (entry_bytes + 1));

    /* A large entry counts once, and its bytes are spread over its frames. */
    struct walrus_topic *large = line_topic(temp, "large");
    append_texts(large, 2 * FRAME_PLAIN_MAX + 1000, 1);
    frames = encode_last_block(large);
    assert_int_equal(frames.count, 3);
    assert_int_equal(frames.items[0].entry_count, 1);
    assert_int_equal(frames.items[1].entry_count, 0);
    assert_int_equal(frames.items[2].entry_count, 0);
    assert_int_equal(frames.items[0].stream_bytes, FRAME_PLAIN_MAX);
    assert_int_equal(frames.items[1].stream_bytes, FRAME_PLAIN_MAX);
    assert_int_equal(frames.items[2].stream_bytes, 1000 + 1);
    walrus_topic_close(large);
    close_compressed(temp, topic);
}

/* Keeps the log in use, and gives its thread more to pack when it has run out. */
static bool has_rested_while_in_use(struct temp_log *temp, struct walrus_topic *topic)
{
    if (compression_of(temp).space.waiting_bytes == 0)
        append_texts(topic, TEXT_BYTES, 2000);
    atomic_fetch_add(&temp->log->checkpoints, 1); /* as a consumer does */
    return rests > 0;
}

static void only_the_thread_rests(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct walrus_topic *topic = open_compressed(temp);
    rests = 0;
    append_texts(topic, TEXT_BYTES, 2000);
    pack_all(temp);
    assert_int_equal(rests, 0);

    walrus_compression_set_delay(temp->log, 1);
    EVENTUALLY(has_rested_while_in_use(temp, topic));
    close_compressed(temp, topic);
}

static void assert_priority_is_own(pid_t thread)
{
    enum { IO_PRIORITY_OF_THREAD = 1 };
    assert_int_equal(sched_getscheduler(thread), sched_getscheduler(0));
    assert_int_equal(getpriority(PRIO_PROCESS, (id_t)thread), getpriority(PRIO_PROCESS, 0));
    assert_int_equal(syscall(SYS_ioprio_get, IO_PRIORITY_OF_THREAD, thread),
                     syscall(SYS_ioprio_get, IO_PRIORITY_OF_THREAD, 0));
}

/* A starved thread would keep its locks, such as the one that a read takes on XFS, and a close would wait for it. */
static void no_thread_has_a_lower_priority(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_compressed(temp);
    append_texts(topic, TEXT_BYTES, 2000);
    walrus_compression_set_delay(temp->log, 0);
    EVENTUALLY(compression_of(temp).space.packed_bytes > 0);
    DIR *threads = opendir("/proc/self/task");
    REQUIRE(threads);
    for (const struct dirent *entry; (entry = readdir(threads));) {
        char name[32] = "";
        char path[300];
        (void)snprintf(path, sizeof(path), "/proc/self/task/%s/comm", entry->d_name);
        FILE *file = fopen(path, "re");
        if (file && fgets(name, sizeof(name), file) && strncmp(name, "walrus-", strlen("walrus-")) == 0)
            assert_priority_is_own((pid_t)strtol(entry->d_name, NULL, 10));
        if (file)
            (void)fclose(file);
    }
    closedir(threads);
    close_compressed(temp, topic);
}

static _Atomic(struct walrus_log *) log_in_use;

/* The packer writes a pack after each block, so the first frame of the next block finds the log in use. */
static void count_checkpoint(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct walrus_log *log = log_in_use;
    (void)disk;
    (void)kind;
    (void)context;
    if (log)
        atomic_fetch_add(&log->checkpoints, 1);
}

/* Appends several blocks, which all become due between two rounds. */
static void give_backlog(struct temp_log *temp, struct walrus_topic *topic)
{
    pthread_mutex_lock(&temp->log->packer.round_lock);
    walrus_compression_set_delay(temp->log, 0);
    append_texts(topic, TEXT_BYTES, 2000);
    pthread_mutex_unlock(&temp->log->packer.round_lock);
}

static void a_burst_counts_for_as_long_as_one_round_follows_another(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->on_operation = count_checkpoint;
    temp->options.block_bytes_max = BLOCK_BYTES;
    struct walrus_topic *topic = open_compressed(temp);
    struct packer *packer = &temp->log->packer;
    rests = 0;
    log_in_use = temp->log;
    log_to_interrupt = temp->log;
    give_backlog(temp, topic);
    EVENTUALLY(rests > 0);

    /* The round that met the burst has ended once its lock is free. It leaves several blocks to the next one. */
    pthread_mutex_lock(&packer->round_lock);
    uint64_t left_bytes = compression_of(temp).space.waiting_bytes;
    atomic_fetch_sub(&packer->stops, 1);
    pthread_mutex_unlock(&packer->round_lock);
    assert_true(left_bytes > (uint64_t)2 * BLOCK_BYTES);
    EVENTUALLY(compression_of(temp).space.waiting_bytes == 0);
    assert_int_equal(rests, 1);

    /* The packer has caught up, so the burst no longer counts. */
    give_backlog(temp, topic);
    EVENTUALLY(rests > 1);
    log_in_use = NULL;
    close_compressed(temp, topic);
}

int run_pace_tests(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_packer_rests_only_while_the_log_is_in_use),
        LOG_TEST(the_packer_rests_only_while_it_is_ahead_of_the_writers),
        cmocka_unit_test(the_packer_leaves_a_busy_processor_to_others),
        LOG_TEST(a_backlog_does_not_end_that_rest_but_a_stop_does),
        LOG_TEST(a_backlog_that_fills_the_disk_ends_that_rest),
        LOG_TEST(no_thread_has_a_lower_priority),
        LOG_TEST(a_frame_reports_the_entries_that_begin_in_it),
        LOG_TEST(only_the_thread_rests),
        LOG_TEST(a_burst_counts_for_as_long_as_one_round_follows_another),
    };
    load = LOAD_NONE;
    int failures = cmocka_run_group_tests_name("pace", tests, NULL, NULL);
    load = LOAD_REAL;
    return failures;
}
