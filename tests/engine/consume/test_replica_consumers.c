/*
 * test_replica_consumers.c - two replicas that get the same stamped calls give the same results.
 *
 * The second replica has other block sizes, is asked for statistics and peeks at other times, and is now and then
 * replaced by a copy of its files and an exported state.
 */
#include "scheduling.h"

#include "base/stamp.h"
#include "store/consume/consumer_snapshot.h"
#include "../../support/short_calls.h"

#define HANDLES 4u
#define STEPS 6000u
#define MS UINT64_C(1000000)

struct replica {
    struct walrus_options options;
    struct memory_disk *disk;
    struct walrus_log *log;
    struct walrus_topic *topic;
    struct walrus_cursor *handles[HANDLES];
    uint64_t last_first[HANDLES], last_count[HANDLES]; /* what each handle got last */
    struct walrus_entries entries;
    bool schedules; /* its entries have keys and due times */
    bool has_level_5;
    bool has_limits;
};

/* Everything that a caller sees of one call. */
struct result {
    uint64_t code, first, count, number;
};

enum call { APPEND, READ, TAKE, TAKE_JOBS, ACKNOWLEDGE, GIVE_BACK, REJECT, RELEASE, MOVE, DELAY, EXTEND, RARE, CALLS };

static void open_handle(struct replica *replica, size_t index)
{
    const struct walrus_consistency consistencies[HANDLES] = {strict, at_least_once(7), at_least_once(70), strict};
    replica->handles[index] = open_cursor(replica->topic, &consistencies[index]);
    walrus_cursor_set_holder(replica->handles[index], 100 + index);
}

static void open_replica(struct replica *replica)
{
    OK(log_open_replica_on(memory_disk_open(replica->disk), &replica->options, &replica->log, &failure));
    OK(walrus_topic_open(replica->log, "jobs", WALRUS_CREATE, NULL, &replica->topic, &failure));
    for (size_t i = 0; i < HANDLES; i++)
        open_handle(replica, i);
    walrus_replica_set_level(replica->log, replica->has_level_5 ? 5 : replica->schedules ? 3 : 1);
    if (replica->schedules) {
        replica->handles[0]->shared->schedule.runs_max = 60;
        replica->handles[0]->shared->schedule.joins_from = 2;
    }
}

static void close_replica(struct replica *replica)
{
    for (size_t i = 0; i < HANDLES; i++)
        close_cursor(replica->handles[i]);
    walrus_topic_close(replica->topic);
    OK(walrus_close(replica->log, &failure));
    memory_disk_destroy(replica->disk);
}

static void restore_from_snapshot(struct replica *replica)
{
    void *bytes = NULL;
    size_t size = 0;
    OK(walrus_sync(replica->log, &failure));
    OK(walrus_consumers_export(replica->log, &bytes, &size, &failure));
    struct memory_disk *copy = memory_disk_clone(replica->disk);
    close_replica(replica);
    replica->disk = copy;
    open_replica(replica);
    FAILS(WALRUS_E_DAMAGED, walrus_consumers_import(replica->log, bytes, size - 1, &failure));
    OK(walrus_consumers_import(replica->log, bytes, size, &failure));
    free(bytes);
}

static enum walrus_code rare_call(struct replica *replica, size_t index, uint64_t random, uint64_t *number)
{
    struct walrus_topic_info info = info_of(replica->topic);
    uint64_t somewhere = info.first_sequence + random_next(&random) % (info.next_sequence - info.first_sequence + 1);
    uint64_t kind = random_next(&random) % 22;
    if (kind == 21 && replica->schedules)
        return group_set_ordered(replica->log, NULL, random_next(&random) % 4 != 0, NULL);
    if (replica->has_limits && kind % 10 == 9) {
        const uint32_t most = random_next(&random) % 5;
        return kind == 9 ? group_set_max_running(replica->log, NULL, most, NULL)
                         : group_set_rate(replica->log, NULL, most * 3, most != 0 ? 30 : 0, NULL);
    }
    if (kind >= 20)
        return group_set_backoff(replica->log, NULL, random_next(&random) % 3 * 4, NULL);
    if (kind < 1)
        return walrus_cursor_set(replica->handles[index], somewhere, NULL);
    if (kind < 4)
        return walrus_topic_trim(replica->topic, somewhere, NULL);
    if (kind < 8)
        return walrus_cursor_claim(replica->handles[index], somewhere, 1, 5, NULL);
    if (kind < 12)
        return walrus_cursor_missed(replica->handles[index], number, NULL);
    if (kind < 16)
        return walrus_consumers_expire(replica->log, NULL);
    close_cursor(replica->handles[index]);
    open_handle(replica, index);
    return WALRUS_OK;
}

static void append_some(struct replica *replica, uint64_t random)
{
    static const char *const keys[] = {NULL, "a", "a", "b", "c", "d", "e"};
    size_t length = 500 + random % 3000;
    size_t count = random % 50 == 0 ? 150 : 4;
    if (!replica->schedules)
        append_keyed(replica->topic, length, count);
    for (size_t i = 0; replica->schedules && i < count; i++) {
        uint64_t due_ns = random_next(&random) % 3 == 0 ? stamp_time_ns() + random_next(&random) % (90 * MS) : 0;
        OK(append_with(replica->topic, metadata_of(keys[random_next(&random) % 7], due_ns), length, &failure));
    }
}

static struct result apply(struct replica *replica, uint64_t random)
{
    struct walrus_queue_settings settings = {.job_timeout_ms = 20, .max_deliveries = 3, "dead"};
    size_t index = random_next(&random) % HANDLES;
    if (replica->has_level_5 && index == 0)
        settings = (struct walrus_queue_settings){.job_timeout_ms = 20, .max_deliveries = 1, "dead/refused"};
    else if (replica->has_level_5 && index == 1)
        settings = (struct walrus_queue_settings){.job_timeout_ms = 20, .max_deliveries = 2, "a name of 3 words"};
    struct walrus_cursor *handle = replica->handles[index];
    struct walrus_read_limits limits = {.max_bytes = random_next(&random) % 12000};
    uint64_t first = replica->last_first[index] + random_next(&random) % (replica->last_count[index] + 1) / 2;
    uint64_t count = 1 + random_next(&random) % 2, choice = random_next(&random);
    struct walrus_entries *entries = &replica->entries;
    struct result result = {0};
    entries->count = 0;
    switch (random_next(&random) % CALLS) {
    case APPEND:
        append_some(replica, choice);
        break;
    case READ:
        result.code = walrus_cursor_read(handle, &limits, choice % 2 ? WALRUS_KEEP : 0, entries, NULL);
        break;
    case TAKE:
        result.code = walrus_cursor_take(handle, &limits, 0, choice % 2 ? 10 : 0, entries, NULL);
        break;
    case TAKE_JOBS:
        result.code = walrus_cursor_take_jobs(handle, &limits, 0, &settings, entries, &result.number, NULL);
        break;
    case ACKNOWLEDGE:
        result.code = walrus_cursor_acknowledge(handle, first, count, NULL);
        break;
    case GIVE_BACK:
        result.code = walrus_cursor_give_back(handle, first, count, NULL);
        break;
    case REJECT:
        result.code = walrus_cursor_reject(handle, first, count, &settings, &result.number, NULL);
        break;
    case RELEASE:
        result.code = walrus_cursor_release(handle, first, count, NULL);
        break;
    case MOVE:
        result.code = walrus_cursor_dead_letter(handle, first, "dead", NULL, NULL);
        break;
    case DELAY:
        result.code = retry_after(handle, first, count, choice % 40, &settings, &result.number, NULL);
        break;
    case EXTEND:
        result.code = walrus_cursor_extend(handle, first, count, choice % 40, NULL);
        break;
    default:
        result.code = rare_call(replica, index, choice, &result.number);
        break;
    }
    if (entries->count > 0) {
        result.first = replica->last_first[index] = entries->items[0].sequence;
        result.count = replica->last_count[index] = entries->count;
    }
    return result;
}

/* What only one node's clients do, and later than the last change. */
static void look(struct replica *replica, uint64_t later_ns)
{
    struct walrus_stamp stamp = {.time_ns = later_ns};
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    (void)state_of(replica->topic);
    (void)walrus_cursor_find(replica->topic, NULL, NULL,
                             &(struct walrus_cursor_parts){.schedule = &(struct walrus_schedule_info){0}}, NULL);
    OK(walrus_cursor_read(replica->handles[0], &one, WALRUS_PEEK, &replica->entries, &failure));
    (void)walrus_cursor_find(replica->topic, NULL, NULL,
                             &(struct walrus_cursor_parts){.limits = &(struct walrus_limits_info){0}}, NULL);
    walrus_stamp_use(before);
}

static void assert_same_state(struct replica replicas[2])
{
    void *bytes[2] = {NULL, NULL};
    size_t sizes[2] = {0, 0};
    for (size_t i = 0; i < 2; i++)
        OK(walrus_consumers_export(replicas[i].log, &bytes[i], &sizes[i], &failure));
    assert_int_equal(sizes[0], sizes[1]);
    assert_memory_equal(bytes[0], bytes[1], sizes[0]);
    free(bytes[0]);
    free(bytes[1]);
}

static void compare_replicas(struct temp_log *temp, bool schedules, bool has_level_5, bool has_limits)
{
    struct replica replicas[2];
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    uint64_t random = random_seed("replicas_agree");
    walrus_stamp_use(&stamp);
    for (size_t i = 0; i < 2; i++) {
        replicas[i] = (struct replica){.options = temp->options, .disk = memory_disk_create(), .schedules = schedules};
        replicas[i].has_level_5 = has_level_5;
        replicas[i].has_limits = has_limits;
        replicas[i].options.block_bytes_max = i == 0 ? 1u << 20 : 4096;
        open_replica(&replicas[i]);
        struct walrus_topic *dead = NULL; /* so that the name below it is refused from the start */
        OK(walrus_topic_open(replicas[i].log, "dead", WALRUS_CREATE, NULL, &dead, &failure));
        walrus_topic_close(dead);
    }
    for (unsigned step = 0; step < STEPS; step++) {
        uint64_t call = random_next(&random);
        uint64_t previous_ns = stamp.time_ns;
        stamp.time_ns += random_next(&random) % (2 * MS);
        for (size_t i = 0; has_level_5 && step % 5 == 0 && i < 2; i++)
            OK(walrus_replica_note_outage(replicas[i].log, previous_ns, stamp.time_ns, &failure));
        struct result results[2] = {apply(&replicas[0], call), apply(&replicas[1], call)};
        assert_memory_equal(&results[0], &results[1], sizeof(results[0]));
        for (size_t i = 0; has_level_5 && step % 8 == 0 && i < 2; i++)
            OK(walrus_consumers_expire(replicas[i].log, &failure));
        if (random_next(&random) % 4 == 0)
            look(&replicas[1], stamp.time_ns + 100 * MS);
        if (random_next(&random) % 200 == 0)
            restore_from_snapshot(&replicas[1]);
        if (random_next(&random) % 50 == 0)
            assert_same_state(replicas);
    }
    assert_true(queue_of(replicas[1].topic).dead_letters > 0);
    for (size_t i = 0; i < 2; i++) {
        close_replica(&replicas[i]);
        walrus_entries_free(&replicas[i].entries);
    }
    walrus_stamp_use(NULL);
}

static void replicas_agree(void **state)
{
    compare_replicas(*state, false, false, false);
}

static void replicas_agree_on_keys_and_due_times(void **state)
{
    compare_replicas(*state, true, false, false);
}

static void replicas_agree_on_overdue_jobs(void **state)
{
    compare_replicas(*state, true, true, false);
}

static void replicas_agree_on_limits(void **state)
{
    compare_replicas(*state, true, true, true);
}

static void only_a_stamp_at_the_newest_level_moves_an_overdue_job(void **state)
{
    static const struct walrus_queue_settings once = {.job_timeout_ms = 5, .max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create()};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    append_keyed(replica.topic, 10, 2);
    FAILS(WALRUS_E_INVALID, walrus_cursor_take_jobs(replica.handles[0], &one, WALRUS_BEFORE_LAST, &once,
                                                    &replica.entries, NULL, &failure));
    take_job(replica.handles[0], &once, 0, 1);
    replica.has_level_5 = true;
    restore_from_snapshot(&replica);
    take_job(replica.handles[0], &once, 1, 1);
    restore_from_snapshot(&replica);
    stamp.time_ns = 1005 * MS;
    FAILS(WALRUS_E_RANGE, walrus_cursor_acknowledge(replica.handles[0], 1, 1, &failure));
    restore_from_snapshot(&replica);
    assert_true(walrus_consumers_next_deadline(replica.log) <= stamp.time_ns);
    memory_disk_fail(replica.disk, MEMORY_DISK_WRITE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    FAILS(WALRUS_E_NO_SPACE, walrus_consumers_expire(replica.log, &failure));
    memory_disk_clear_faults(replica.disk);
    assert_int_equal(queue_of(replica.topic).dead_letters, 0);
    OK(walrus_consumers_expire(replica.log, &failure));
    assert_int_equal(queue_of(replica.topic).dead_letters, 1);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), UINT64_MAX);
    take_job(replica.handles[0], NULL, 0, 2);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

static void a_replica_moves_the_job_of_a_closed_handle_after_ten_minutes(void **state)
{
    static const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create(), .has_level_5 = true};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    append_keyed(replica.topic, 10, 2);
    for (uint64_t sequence = 0; sequence < 2; sequence++)
        take_job(replica.handles[sequence], &once, sequence, 1);
    for (size_t i = 0; i < 2; i++, stamp.time_ns += MS) {
        close_cursor(replica.handles[i]);
        open_handle(&replica, i);
    }
    for (uint64_t moved = 0; moved < 2; moved++) {
        restore_from_snapshot(&replica);
        stamp.time_ns = (601000 + moved) * MS - 1;
        OK(walrus_consumers_expire(replica.log, &failure));
        assert_int_equal(queue_of(replica.topic).dead_letters, moved);
        assert_int_equal(walrus_consumers_next_deadline(replica.log), ++stamp.time_ns);
        OK(walrus_consumers_expire(replica.log, &failure));
        assert_int_equal(queue_of(replica.topic).dead_letters, moved + 1);
    }
    assert_int_equal(walrus_consumers_next_deadline(replica.log), UINT64_MAX);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

/* The replicas have opened the cursors in different orders, as one does that has loaded an image. */
static void overdue_jobs_arrive_in_the_order_of_their_topics(void **state)
{
    static const struct walrus_queue_settings once = {.job_timeout_ms = 5, .max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create(), .has_level_5 = true};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    struct walrus_topic *topics[3];
    struct walrus_cursor *handles[2];
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    for (size_t i = 0; i < 3; i++)
        OK(walrus_topic_open(replica.log, (const char *[]){"a", "b", "dead"}[i], WALRUS_CREATE, NULL, &topics[i],
                             &failure));
    for (size_t i = 2; i-- > 0;) {
        append_keyed(topics[i], 10 + i, 1);
        handles[i] = open_cursor(topics[i], &strict);
        take_job(handles[i], &once, 0, 1);
    }
    stamp.time_ns = 1005 * MS;
    OK(walrus_consumers_expire(replica.log, &failure));
    for (size_t i = 0; i < 2; i++) {
        OK(walrus_read_entries(topics[2], &(struct walrus_position){.sequence = i}, &one, &replica.entries, &failure));
        assert_int_equal(replica.entries.items[0].length, 10 + i);
        close_cursor(handles[i]);
    }
    for (size_t i = 0; i < 3; i++)
        walrus_topic_close(topics[i]);
    walrus_entries_free(&replica.entries);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

static void only_a_stamp_ends_a_job(void **state)
{
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create()};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    append_keyed(replica.topic, 10, 1);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), UINT64_MAX);
    take_job(replica.handles[0], &(struct walrus_queue_settings){.job_timeout_ms = 5}, 0, 1);
    restore_from_snapshot(&replica);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), 1005 * MS);
    stamp.time_ns = 1004 * MS;
    OK(walrus_consumers_expire(replica.log, &failure));
    assert_int_equal(queue_of(replica.topic).oldest_age_ns, 4 * MS);
    stamp.time_ns = 1005 * MS;
    assert_int_equal(queue_of(replica.topic).in_flight, 1);
    OK(walrus_consumers_expire(replica.log, &failure));
    assert_int_equal(queue_of(replica.topic).in_flight, 0);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), UINT64_MAX);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

/* Takes a job at 1000 ms. Returns the next deadline after the outage, in ms. */
static uint64_t deadline_after_outage(struct replica *replica, uint32_t timeout_ms, uint64_t from_ms, uint64_t to_ms)
{
    take_job(replica->handles[0], &(struct walrus_queue_settings){.job_timeout_ms = timeout_ms}, 0, 1);
    OK(walrus_replica_note_outage(replica->log, from_ms * MS, to_ms * MS, &failure));
    uint64_t deadline_ns = walrus_consumers_next_deadline(replica->log);
    OK(walrus_cursor_release(replica->handles[0], 0, 1, &failure));
    return deadline_ns / MS;
}

static void an_outage_extends_only_the_timeouts_that_it_endangers(void **state)
{
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create(), .has_level_5 = true};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    struct jobs plain = open_jobs(temp, 0);
    FAILS(WALRUS_E_INVALID, walrus_replica_note_outage(temp->log, 1, 2, &failure));
    close_jobs(temp, plain);
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    FAILS(WALRUS_E_INVALID, walrus_replica_note_outage(replica.log, 2, 1, &failure));
    append_keyed(replica.topic, 10, 2);
    assert_int_equal(deadline_after_outage(&replica, 500, 1200, 1230), 1530);
    assert_int_equal(deadline_after_outage(&replica, 500, 1499, 60000), 60001);
    assert_int_equal(deadline_after_outage(&replica, 500, 1500, 60000), 1500);
    assert_int_equal(deadline_after_outage(&replica, 30000, 1200, 60000), 60000 + WALRUS_OUTAGE_GRACE_MS);
    assert_int_equal(deadline_after_outage(&replica, 90000, 1200, 60000), 91000);
    take_job(replica.handles[0], NULL, 0, 1);
    OK(retry_after(replica.handles[0], 0, 1, 50, NULL, NULL, &failure));
    take_job(replica.handles[0], &(struct walrus_queue_settings){20, 1, "dead"}, 1, 1);
    OK(walrus_replica_note_outage(replica.log, 1000 * MS, 9000 * MS, &failure));
    assert_int_equal(walrus_consumers_next_deadline(replica.log), 1050 * MS);
    restore_from_snapshot(&replica);
    stamp.time_ns = 9019 * MS;
    OK(walrus_consumers_expire(replica.log, &failure));
    assert_int_equal(queue_of(replica.topic).in_flight, 1);
    stamp.time_ns = 9020 * MS;
    OK(walrus_consumers_expire(replica.log, &failure));
    assert_int_equal(queue_of(replica.topic).dead_letters, 1);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

/* The other replicas hand out all five entries, and move the dead letter. */
static void delays_follow_the_stamps(void **state)
{
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create()};
    struct walrus_stamp stamp = {.time_ns = 1000 * MS};
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    append_keyed(replica.topic, 10, 2);
    OK(group_set_backoff(replica.log, NULL, 100, &failure));
    take_job(replica.handles[0], NULL, 0, 1);
    take_job(replica.handles[0], NULL, 1, 1);
    OK(retry_after(replica.handles[0], 0, 1, 50, NULL, NULL, &failure));
    OK(walrus_cursor_extend(replica.handles[0], 1, 1, 70, &failure));
    restore_from_snapshot(&replica);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), 1050 * MS);
    OK(consumer_snapshot_step_back(replica.log, 500 * MS, &failure));
    assert_int_equal(walrus_consumers_next_deadline(replica.log), 550 * MS);
    stamp.time_ns = 600 * MS;
    take_job(replica.handles[1], NULL, 0, 2);
    acknowledge(replica.handles[1], 0, 1);
    /* The backoff counts from the timeout, not from the call that has noticed it. */
    assert_in_range(walrus_consumers_next_deadline(replica.log), 670 * MS, 695 * MS);
    for (size_t i = 0; i < HANDLES; i++)
        close_cursor(replica.handles[i]);
    assert_int_equal(walrus_consumers_next_deadline(replica.log), UINT64_MAX);
    stamp.time_ns = 700 * MS;
    for (size_t i = 0; i < HANDLES; i++)
        open_handle(&replica, i);
    OK(walrus_cursor_read(replica.handles[0], &one, WALRUS_PEEK, &replica.entries, &failure));
    assert_int_equal(replica.entries.count, 1);
    walrus_entries_free(&replica.entries);
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

static void a_clock_that_was_ahead_lengthens_no_stored_delay(void **state)
{
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create()};
    struct walrus_stamp stamp = {.time_ns = 900000 * MS};
    walrus_stamp_use(&stamp);
    open_replica(&replica);
    append_keyed(replica.topic, 10, 1);
    take_job(replica.handles[0], NULL, 0, 1);
    OK(retry_after(replica.handles[0], 0, 1, 50, NULL, NULL, &failure));
    for (uint64_t now_ms = 1000; now_ms < 1040; now_ms += 20) {
        OK(walrus_sync(replica.log, &failure));
        struct memory_disk *copy = memory_disk_clone(replica.disk);
        close_replica(&replica);
        replica.disk = copy;
        stamp.time_ns = now_ms * MS;
        open_replica(&replica);
        assert_int_equal(walrus_consumers_next_deadline(replica.log), 1050 * MS);
    }
    close_replica(&replica);
    walrus_stamp_use(NULL);
}

static void a_local_failure_is_never_hidden(void **state)
{
    static const struct walrus_queue_settings once = {.max_deliveries = 1, .dead_letter = "dead"};
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create()};
    struct walrus_read_limits all = {.max_bytes = SIZE_MAX};
    replica.options.block_bytes_max = 4096;
    open_replica(&replica);
    append_keyed(replica.topic, 1 << 20, 5);
    for (uint64_t nth = 1, hits = 1; hits > 0; nth++) {
        uint64_t before = memory_disk_fault_hits(replica.disk, MEMORY_DISK_ANY);
        memory_disk_fail(replica.disk, MEMORY_DISK_ANY, nth, EIO, MEMORY_FAULT_FOR_GOOD);
        if (walrus_cursor_read(replica.handles[0], &all, WALRUS_PEEK, &replica.entries, NULL) == WALRUS_OK)
            assert_int_equal(replica.entries.count, 5);
        hits = memory_disk_fault_hits(replica.disk, MEMORY_DISK_ANY) - before;
        memory_disk_clear_faults(replica.disk);
    }
    take_expect(replica.handles[0], 1, 0, 0, 1);
    uint64_t syncs = memory_disk_operations(replica.disk, MEMORY_DISK_SYNC);
    acknowledge(replica.handles[0], 0, 1);
    assert_int_equal(memory_disk_operations(replica.disk, MEMORY_DISK_SYNC), syncs);
    take_job(replica.handles[0], &once, 1, 1);
    memory_disk_fail(replica.disk, MEMORY_DISK_ANY_CHANGE, 1, ENOSPC, MEMORY_FAULT_FOR_GOOD);
    FAILS(WALRUS_E_NO_SPACE, walrus_cursor_reject(replica.handles[0], 1, 1, &once, NULL, &failure));
    memory_disk_clear_faults(replica.disk);
    walrus_entries_free(&replica.entries);
    close_replica(&replica);
}

/* Otherwise a full replica would keep blocks that were consumed. */
static void a_replica_stores_each_single_read_and_the_last_one(void **state)
{
    struct temp_log *temp = *state;
    struct replica replica = {.options = temp->options, .disk = memory_disk_create(), .has_level_5 = true};
    const uint64_t count = 10;
    open_replica(&replica);
    append_keyed(replica.topic, 100, count);
    struct walrus_cursor *handle = replica.handles[2];
    for (uint64_t read = 0; read <= count; read++) {
        OK(walrus_cursor_read(handle, &one, 0, &replica.entries, &failure));
        assert_int_equal(replica.entries.count, read < count);
        assert_int_equal(atomic_load(&handle->shared->durable_sequence), read);
    }
    walrus_entries_free(&replica.entries);
    close_replica(&replica);
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(replicas_agree),
                                       LOG_TEST(replicas_agree_on_keys_and_due_times),
                                       LOG_TEST(replicas_agree_on_overdue_jobs),
                                       LOG_TEST(replicas_agree_on_limits),
                                       LOG_TEST(only_a_stamp_at_the_newest_level_moves_an_overdue_job),
                                       LOG_TEST(a_replica_moves_the_job_of_a_closed_handle_after_ten_minutes),
                                       LOG_TEST(overdue_jobs_arrive_in_the_order_of_their_topics),
                                       LOG_TEST(only_a_stamp_ends_a_job),
                                       LOG_TEST(an_outage_extends_only_the_timeouts_that_it_endangers),
                                       LOG_TEST(delays_follow_the_stamps),
                                       LOG_TEST(a_clock_that_was_ahead_lengthens_no_stored_delay),
                                       LOG_TEST(a_replica_stores_each_single_read_and_the_last_one),
                                       LOG_TEST(a_local_failure_is_never_hidden)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
