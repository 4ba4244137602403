/*
 * test_clock_back.c - the system's clock is set back, while a log is open and while it is closed: what is kept for a
 * time goes all the same, and nothing goes early.
 *
 * The clocks are the test's: they run, and it moves them.
 */
#include "grouping.h"

#include <stdatomic.h>
#include <sys/syscall.h>

#include <walrus/walrus_era.h>
#include <walrus/walrus_replica.h>

#include "base/clock.h"

#define MINUTE_NS INT64_C(60000000000)
#define DAY_NS (24 * 60 * MINUTE_NS)
#define ENTRY_BYTES 99u

static _Atomic int64_t set_ns;    /* what the wall clock was moved by */
static _Atomic int64_t passed_ns; /* time that has passed for all clocks */

/* Instead of the C library's, in the engine, too. */
int clock_gettime(clockid_t clock, struct timespec *time)
{
    struct timespec real = {0}; /* for MemorySanitizer, which does not see the kernel write it */
    long rc = syscall(SYS_clock_gettime, clock, &real);
    int64_t ns = real.tv_sec * INT64_C(1000000000) + real.tv_nsec + atomic_load(&passed_ns);
    if (clock == CLOCK_REALTIME)
        ns += atomic_load(&set_ns);
    *time = (struct timespec){.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};
    return (int)rc;
}

static struct walrus_topic *open_aged(struct temp_log *temp, uint64_t lifetime_ms)
{
    atomic_store(&set_ns, 0);
    atomic_store(&passed_ns, 0);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, lifetime_ms};
    temp_log_open(temp);
    return line_topic(temp, "t");
}

static struct walrus_topic *reopen(struct temp_log *temp, struct walrus_topic *topic, int64_t step_ns)
{
    walrus_topic_close(topic);
    temp_log_close(temp);
    atomic_fetch_add(&set_ns, step_ns);
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    return line_topic(temp, "t");
}

/* What the janitor leaves after so many minutes more. nobody_has_to_look() tests that it notices a step by itself. */
static uint64_t first_after(struct temp_log *temp, struct walrus_topic *topic, int64_t minutes)
{
    atomic_fetch_add(&passed_ns, minutes * MINUTE_NS);
    run_janitor(temp); /* a round that began before the step would look at the topic with the old time */
    janitor_note_topic(&temp->log->janitor, topic);
    run_janitor(temp);
    return info_of(topic).first_sequence;
}

/* An hour is two at the most while the clock catches up, and never less than one. */
static void entries_grow_old(struct temp_log *temp, struct walrus_topic *topic)
{
    uint64_t end = info_of(topic).next_sequence, before_ns = 0;
    assert_int_equal(first_after(temp, topic, 0), 0); /* from here on the clock is known to be behind */
    assert_int_equal(first_after(temp, topic, 59), 0);
    assert_int_equal(first_after(temp, topic, 62), end);
    for (int round = 0; round < 3; round++) {
        append_keyed(topic, ENTRY_BYTES, 1);
        assert_true(info_of(topic).appended_ns > before_ns);
        before_ns = info_of(topic).appended_ns;
        assert_int_equal(first_after(temp, topic, 59), end);
        assert_int_equal(first_after(temp, topic, 62), ++end);
    }
    /* A day later the clock is where it was, and two days later the topic's is the same. */
    first_after(temp, topic, 48 * 60);
    append_keyed(topic, ENTRY_BYTES, 1);
    assert_true(info_of(topic).appended_ns <= clock_realtime_ns());
    assert_int_equal(first_after(temp, topic, 59), end);
    assert_int_equal(first_after(temp, topic, 2), end + 1);
}

static void while_the_log_is_open(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_aged(temp, 3600000);
    append_keyed(topic, ENTRY_BYTES, 10);
    atomic_fetch_sub(&set_ns, DAY_NS);
    entries_grow_old(temp, topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void while_it_is_closed(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_aged(temp, 3600000);
    append_keyed(topic, ENTRY_BYTES, 10);
    topic = reopen(temp, topic, -DAY_NS);
    entries_grow_old(temp, topic);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Readers tell a restored log from the original by these times. An age limit would start the slow clock earlier. */
static void each_open_gives_a_new_time(void **state)
{
    struct temp_log *temp = *state;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_ALL, 0};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 1);
    uint64_t steps_ns[4];
    for (int i = 0; i < 4; i++) {
        topic = reopen(temp, topic, -MINUTE_NS / 5);
        uint64_t before_ns = info_of(topic).appended_ns;
        append_keyed(topic, ENTRY_BYTES, 1);
        steps_ns[i] = info_of(topic).appended_ns - before_ns;
        assert_in_range(steps_ns[i], 1, 1000000);
    }
    assert_false(steps_ns[0] == steps_ns[1] && steps_ns[2] == steps_ns[3]);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The janitor finds out by itself, also when it waits for a date that is far away now. */
static void nobody_has_to_look(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_aged(temp, 1000);
    append_keyed(topic, ENTRY_BYTES, 10);
    EVENTUALLY(other_threads_sleep());
    atomic_fetch_sub(&set_ns, DAY_NS);
    EVENTUALLY(info_of(topic).first_sequence == 10);
    append_keyed(topic, ENTRY_BYTES, 10);
    EVENTUALLY(info_of(topic).first_sequence == 20);
    append_keyed(topic, ENTRY_BYTES, 10);
    topic = reopen(temp, topic, -DAY_NS);
    EVENTUALLY(info_of(topic).first_sequence == 30);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static int trim_expired(const struct walrus_expiry *expiry, void *topic)
{
    OK(walrus_topic_trim(topic, expiry->sequence, &failure));
    return 0;
}

static void open_replica(struct temp_log *temp, bool has_level_5)
{
    if (temp->disk)
        OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    else
        OK(walrus_open_replica(&temp->options, &temp->log, &failure));
    if (has_level_5)
        walrus_replica_set_level(temp->log, 5);
}

/* One entry every ten minutes, with a life of an hour: none goes early, and none stays much over two hours. */
static void on_a_replica(void **state)
{
    struct temp_log *temp = *state;
    atomic_store(&set_ns, 0);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    open_replica(temp, true);
    struct walrus_topic *topic = line_topic(temp, "t");
    for (uint64_t count = 1; count <= 130; count++) {
        /* The clocks go back twice, and then forward a part of the way. */
        atomic_fetch_add(&set_ns, count == 3 || count == 50 ? -DAY_NS : 0);
        atomic_fetch_add(&set_ns, count == 100 ? DAY_NS : 0);
        const struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
        (void)walrus_stamp_use(&stamp);
        append_keyed(topic, ENTRY_BYTES, 1);
        (void)walrus_stamp_use(NULL);
        OK(walrus_expiry_list(temp->log, clock_realtime_ns(), trim_expired, topic, &failure));
        uint64_t kept = count - info_of(topic).first_sequence;
        assert_in_range(kept, count < 6 ? count : 6, 14);
        atomic_fetch_add(&passed_ns, 10 * MINUTE_NS);
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- eras ---- */

/* Appends an entry, which must show the clock's time, and returns that. */
static uint64_t append_on_time(struct walrus_topic *topic)
{
    const struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
    (void)walrus_stamp_use(topic->log->is_replica ? &stamp : NULL);
    append_keyed(topic, ENTRY_BYTES, 1);
    (void)walrus_stamp_use(NULL);
    uint64_t time_ns = info_of(topic).appended_ns;
    assert_in_range(time_ns, stamp.time_ns, clock_realtime_ns());
    return time_ns;
}

static uint64_t found_in_era(struct walrus_topic *topic, uint64_t sequence, uint64_t time_ns)
{
    struct walrus_position position;
    OK(walrus_seek_in_era(topic, sequence, time_ns, &position, &failure));
    return position.sequence;
}

static void entries_have_the_clocks_time(void **state)
{
    /* Ahead and back, behind and forward, and twice back. */
    static const int64_t minutes[] = {1, 120, -119, 1, -300, 1, 302, 600000, -500000, -99999, 1000000};
    static const uint64_t era_ends[] = {2, 2, 4, 4, 8, 8, 8, 8, 9, 11, 11};
    enum { COUNT = sizeof(minutes) / sizeof(minutes[0]) };
    struct temp_log *temp = *state;
    uint64_t times_ns[COUNT];
    struct walrus_topic *topic = open_aged(temp, UINT64_C(1) << 40);
    for (size_t i = 0; i < COUNT; i++) {
        topic = reopen(temp, topic, minutes[i] * MINUTE_NS);
        times_ns[i] = append_on_time(topic);
    }
    topic = reopen(temp, topic, 0);
    struct walrus_entries entries = {0};
    OK(walrus_read_entries(topic, &(struct walrus_position){0}, &(struct walrus_read_limits){.max_bytes = 10000},
                           &entries, &failure));
    assert_int_equal(entries.count, COUNT);
    for (size_t i = 0; i < COUNT; i++) {
        assert_int_equal(entries.items[i].time_ns, times_ns[i]);
        assert_int_equal(found_in_era(topic, i, times_ns[i]), i);
        assert_int_equal(found_in_era(topic, i, times_ns[i] + 1), i + 1);
        assert_int_equal(found_in_era(topic, i, UINT64_MAX), era_ends[i]);
        struct walrus_position position;
        size_t first = 0; /* the clock is now ahead of all entries */
        while (times_ns[first] < times_ns[i])
            first++;
        OK(walrus_seek_time(topic, times_ns[i], &position, &failure));
        assert_int_equal(position.sequence, first);
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

#define MODEL_ENTRIES 60

struct timed_entry {
    uint64_t time_ns;
    size_t era_end;
};

/* An entry from the future is passed over if the clock was set back after it, and to before the time that is sought. */
static size_t first_in_model(const struct timed_entry *entries, size_t count, uint64_t time_ns, uint64_t now_ns)
{
    size_t i = 0;
    for (; i < count; i++) {
        const bool is_wrong = entries[i].era_end < count && entries[i].time_ns > now_ns && time_ns <= now_ns &&
                              entries[entries[i].era_end].time_ns < time_ns;
        if (entries[i].time_ns >= time_ns && !is_wrong)
            break;
    }
    return i;
}

/* The clock takes random steps of whole hours, so no result depends on how long the test runs. */
static void seeks_agree_with_a_model(void **state)
{
    struct temp_log *temp = *state;
    struct timed_entry entries[MODEL_ENTRIES];
    struct walrus_topic *topic = open_aged(temp, UINT64_C(1) << 40);
    uint64_t random = random_seed("steps of the clock");
    size_t era_start = 0;
    for (size_t count = 0; count < MODEL_ENTRIES; count++) {
        const int64_t hours = random_next(&random) % 3 == 0 ? (int64_t)(random_next(&random) % 48) - 30 : 1;
        atomic_fetch_add(&set_ns, hours * 60 * MINUTE_NS);
        atomic_fetch_add(&passed_ns, DAY_NS / 24 * (int64_t)(random_next(&random) % 2));
        if (random_next(&random) % 10 == 0)
            topic = reopen(temp, topic, 0);
        entries[count].time_ns = append_on_time(topic);
        if (count > 0 && entries[count].time_ns < entries[count - 1].time_ns)
            era_start = count;
        for (size_t i = era_start; i <= count; i++)
            entries[i].era_end = count + 1;
        for (size_t i = 0; i <= count; i++) {
            const uint64_t time_ns = entries[i].time_ns - 30 * MINUTE_NS;
            struct walrus_position position;
            assert_int_equal(found_in_era(topic, i, UINT64_MAX), entries[i].era_end);
            OK(walrus_seek_time(topic, time_ns, &position, &failure));
            assert_int_equal(position.sequence,
                             first_in_model(entries, count + 1, time_ns, clock_realtime_ns() + 20 * MINUTE_NS));
        }
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_batch_spoils_no_other_topic(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *spoilt = open_aged(temp, UINT64_C(1) << 40), *other = line_topic(temp, "other");
    atomic_store(&set_ns, DAY_NS);
    append_on_time(spoilt);
    atomic_store(&set_ns, 0);
    const struct walrus_batch_entry batch[] = {{spoilt, "a", 1}, {other, "b", 1}};
    for (int round = 0; round < 3; round++) {
        uint64_t before_ns = clock_realtime_ns();
        OK(walrus_append_batch_topics(temp->log, batch, 2, 0, NULL, &failure));
        assert_in_range(info_of(spoilt).appended_ns, before_ns, before_ns + MINUTE_NS);
        assert_in_range(info_of(other).appended_ns, before_ns, before_ns + MINUTE_NS);
        atomic_fetch_add(&passed_ns, 10 * MINUTE_NS);
    }
    walrus_topic_close(spoilt);
    walrus_topic_close(other);
    temp_log_close(temp);
}

static struct walrus_topic *open_for_an_hour(struct temp_log *temp, bool is_replica)
{
    if (!is_replica)
        return open_aged(temp, 3600000);
    atomic_store(&set_ns, 0);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    open_replica(temp, false);
    walrus_replica_set_level(temp->log, 7);
    return line_topic(temp, "t");
}

static uint64_t first_kept_after(struct temp_log *temp, struct walrus_topic *topic, int64_t minutes)
{
    uint64_t first = first_after(temp, topic, minutes);
    if (!temp->log->is_replica)
        return first;
    OK(walrus_expiry_list(temp->log, clock_realtime_ns(), trim_expired, topic, &failure));
    return info_of(topic).first_sequence;
}

static void expire_after_a_clock_was_ahead(struct temp_log *temp, bool is_replica)
{
    struct walrus_topic *topic = open_for_an_hour(temp, is_replica);
    atomic_store(&set_ns, 400 * DAY_NS);
    append_on_time(topic);
    atomic_store(&set_ns, 0);
    for (uint64_t first = 0; first < 4; first = info_of(topic).next_sequence) {
        append_on_time(topic);
        assert_int_equal(first_kept_after(temp, topic, 59), first);
        assert_int_equal(first_kept_after(temp, topic, 2), info_of(topic).next_sequence);
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void entries_expire_on_time(void **state)
{
    expire_after_a_clock_was_ahead(*state, false);
}

static void entries_of_a_replica_expire_on_time(void **state)
{
    expire_after_a_clock_was_ahead(*state, true);
}

/* The clock is behind for ten minutes, first by five hours and then as after a boot in 1970. */
static void survive_a_clock_that_is_behind(struct temp_log *temp, bool is_replica)
{
    struct walrus_topic *topic = open_for_an_hour(temp, is_replica);
    for (uint64_t first = 0; first < 6; first += 3) {
        append_on_time(topic);
        atomic_store(&set_ns, first == 0 ? -300 * MINUTE_NS : DAY_NS - (int64_t)clock_realtime_ns());
        append_keyed(topic, ENTRY_BYTES, 1);
        assert_int_equal(first_kept_after(temp, topic, 10), first);
        atomic_store(&set_ns, 0);
        assert_int_equal(first_kept_after(temp, topic, 0), first);
        append_on_time(topic);
        assert_int_equal(first_kept_after(temp, topic, 49), first);
        assert_in_range(first_kept_after(temp, topic, 10), first, first + 2);
        assert_int_equal(first_kept_after(temp, topic, 2), first + 3);
    }
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_clock_that_is_behind_frees_nothing(void **state)
{
    survive_a_clock_that_is_behind(*state, false);
}

static void a_clock_that_is_behind_frees_nothing_on_a_replica(void **state)
{
    survive_a_clock_that_is_behind(*state, true);
}

#define AHEAD_NS (UINT64_C(400000) * 60 * MINUTE_NS)
#define BEHIND_NS (AHEAD_NS - DAY_NS)

static struct walrus_topic *topic_at(struct temp_log *temp, const char *name, uint64_t stamp_ns)
{
    const struct walrus_stamp stamp = {.time_ns = stamp_ns};
    (void)walrus_stamp_use(&stamp);
    struct walrus_topic *topic = line_topic(temp, name);
    (void)walrus_stamp_use(NULL);
    return topic;
}

/* Returns the entry's time. */
static uint64_t append_at(struct walrus_topic *topic, uint64_t stamp_ns)
{
    const struct walrus_stamp stamp = {.time_ns = stamp_ns};
    (void)walrus_stamp_use(&stamp);
    append_keyed(topic, ENTRY_BYTES, 1);
    (void)walrus_stamp_use(NULL);
    return info_of(topic).appended_ns;
}

/* Each topic stands for one history of a log that was copied at AHEAD_NS. */
static void histories_of_a_replica_differ(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp, false);
    struct walrus_topic *old = topic_at(temp, "old", AHEAD_NS);
    assert_int_equal(append_at(old, BEHIND_NS), AHEAD_NS); /* as in 0.2.4 */
    walrus_topic_close(old);

    walrus_replica_set_level(temp->log, 5);
    struct walrus_topic *lost = topic_at(temp, "lost", AHEAD_NS), *restored = topic_at(temp, "restored", AHEAD_NS);
    uint64_t lost_ns = append_at(lost, BEHIND_NS), restored_ns = append_at(restored, BEHIND_NS + MINUTE_NS);
    assert_in_range(lost_ns, AHEAD_NS, AHEAD_NS + 1000000);
    assert_in_range(restored_ns, AHEAD_NS, AHEAD_NS + 1000000);
    assert_int_not_equal(lost_ns, restored_ns);
    walrus_topic_close(lost);
    walrus_topic_close(restored);
    temp_log_close(temp);
}

static void stamps_catch_up_with_a_busy_replica(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp, true);
    struct walrus_topic *topic = topic_at(temp, "t", AHEAD_NS);
    uint64_t stamp_ns = AHEAD_NS - 5000000, time_ns = append_at(topic, stamp_ns);
    assert_int_equal(append_at(topic, stamp_ns), time_ns);
    while (time_ns > stamp_ns + 20000) {
        stamp_ns += 20000;
        time_ns += 10000;
        assert_int_equal(append_at(topic, stamp_ns), time_ns);
    }
    assert_int_equal(append_at(topic, stamp_ns + 20000), stamp_ns + 20000);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* An append that is refused after it has got its time. */
static void refuse_at(struct walrus_topic *topic, uint64_t stamp_ns)
{
    const struct walrus_stamp stamp = {.time_ns = stamp_ns};
    (void)walrus_stamp_use(&stamp);
    pthread_mutex_lock(&topic->append_lock);
    (void)topic_tick(topic);
    pthread_mutex_unlock(&topic->append_lock);
    (void)walrus_stamp_use(NULL);
}

/* Returns the time of an append that is behind. With `reopens`, the replica restarts just before it. */
static uint64_t time_after_a_step(struct temp_log *temp, const char *name, bool trims, bool reopens)
{
    struct walrus_topic *topic = topic_at(temp, name, BEHIND_NS - DAY_NS);
    append_at(topic, AHEAD_NS);
    refuse_at(topic, AHEAD_NS + MINUTE_NS);
    if (trims) {
        OK(walrus_topic_trim(topic, 1, &failure));
        run_janitor(temp);
    }
    if (reopens) {
        walrus_topic_close(topic);
        temp_log_close(temp);
        open_replica(temp, true);
        topic = line_topic(temp, name);
    }
    uint64_t time_ns = append_at(topic, BEHIND_NS);
    walrus_topic_close(topic);
    return time_ns;
}

static void a_restart_changes_no_time(void **state)
{
    struct temp_log *temp = *state;
    open_replica(temp, true);
    uint64_t running_ns = time_after_a_step(temp, "running", false, false);
    assert_int_equal(time_after_a_step(temp, "restarted", false, true), running_ns);
    running_ns = time_after_a_step(temp, "empty", true, false);
    assert_int_equal(time_after_a_step(temp, "empty-restarted", true, true), running_ns);
    temp_log_close(temp);
}

/* The janitor puts an empty block after expired entries, at another moment on each replica. */
static struct walrus_topic *expire_after_a_refusal(struct temp_log *temp, bool has_level_5)
{
    atomic_store(&set_ns, 0);
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    open_replica(temp, has_level_5);
    struct walrus_topic *topic = topic_at(temp, "t", BEHIND_NS);
    append_at(topic, AHEAD_NS);
    refuse_at(topic, AHEAD_NS + MINUTE_NS);
    first_after(temp, topic, 0);
    pthread_mutex_lock(&topic->lock);
    size_t block_count = topic->blocks.count;
    pthread_mutex_unlock(&topic->lock);
    assert_int_equal(block_count, 2);
    return topic;
}

static void an_empty_block_changes_no_time(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = expire_after_a_refusal(temp, true);
    assert_in_range(append_at(topic, BEHIND_NS), AHEAD_NS, AHEAD_NS + 1000000);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void an_empty_block_changes_no_time_at_level_4(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = expire_after_a_refusal(temp, false);
    assert_int_equal(append_at(topic, BEHIND_NS), AHEAD_NS + MINUTE_NS); /* as in 0.2.4 */
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void an_empty_block_changes_no_time_after_level_4(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = expire_after_a_refusal(temp, false);
    walrus_replica_set_level(temp->log, 5);
    assert_in_range(append_at(topic, BEHIND_NS), AHEAD_NS, AHEAD_NS + 1000000);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Ends a topic with an empty block, and with the clean mark that 0.2.4 then wrote. The open must find the newest time. */
static void reopen_after_empty_block(struct temp_log *temp, uint64_t first_ns, uint64_t block_ns, bool is_torn)
{
    struct walrus_position position;
    struct block *block = NULL;
    atomic_store(&set_ns, 0);
    open_replica(temp, false);
    struct walrus_topic *topic = topic_at(temp, "t", BEHIND_NS);
    append_at(topic, first_ns);
    append_at(topic, AHEAD_NS);
    pthread_mutex_lock(&topic->append_lock);
    topic->writer.append_ns = block_ns;
    OK(topic_block_create(topic, 0, 0, NULL, 2, topic->writer.next_offset, NULL, &block, &failure));
    OK(topic_block_attach(topic, block, &failure));
    topic->writer.tail = is_torn ? NULL : block;
    topic->writer.tail_place = block->first_place;
    pthread_mutex_lock(&topic->lock);
    topic->visible.time_ns = topic->created_ns;
    pthread_mutex_unlock(&topic->lock);
    pthread_mutex_unlock(&topic->append_lock);
    topic = reopen(temp, topic, 0);
    assert_int_equal(info_of(topic).appended_ns, AHEAD_NS);
    OK(walrus_seek_time(topic, first_ns, &position, &failure));
    assert_int_equal(position.sequence, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A merge of 0.2.4 wrote it after a block whose entries a repair had all given up. */
static void a_block_without_a_time_ages_nothing(void **state)
{
    reopen_after_empty_block(*state, AHEAD_NS, 0, false);
}

static void a_torn_block_ages_nothing(void **state)
{
    reopen_after_empty_block(*state, AHEAD_NS - MINUTE_NS, AHEAD_NS, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(while_the_log_is_open),
        LOG_TEST(on_a_replica),
        LOG_TEST(while_it_is_closed),
        LOG_TEST(nobody_has_to_look),
        LOG_TEST(each_open_gives_a_new_time),
        LOG_TEST(entries_have_the_clocks_time),
        LOG_TEST(seeks_agree_with_a_model),
        LOG_TEST(a_batch_spoils_no_other_topic),
        LOG_TEST(entries_expire_on_time),
        LOG_TEST(entries_of_a_replica_expire_on_time),
        LOG_TEST(a_clock_that_is_behind_frees_nothing),
        LOG_TEST(a_clock_that_is_behind_frees_nothing_on_a_replica),
        LOG_TEST(histories_of_a_replica_differ),
        LOG_TEST(stamps_catch_up_with_a_busy_replica),
        LOG_TEST(a_restart_changes_no_time),
        LOG_TEST(an_empty_block_changes_no_time),
        LOG_TEST(an_empty_block_changes_no_time_at_level_4),
        LOG_TEST(an_empty_block_changes_no_time_after_level_4),
        LOG_TEST(a_block_without_a_time_ages_nothing),
        LOG_TEST(a_torn_block_ages_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
