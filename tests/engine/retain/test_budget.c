/* test_budget.c - the retention total:SIZE: what goes, what stays, and that it survives a power cut. */
#include "undoing.h"

#include <walrus/walrus_broker.h>
#include <walrus/walrus_budget.h>
#include <walrus/walrus_compress.h>
#include <walrus/walrus_directories.h>
#include <walrus/walrus_queue.h>
#include <walrus/walrus_replica.h>

constexpr uint64_t KIB = 1024;
constexpr uint64_t MIB = 1024 * KIB;
constexpr uint64_t TOTAL = 400 * KIB;
constexpr size_t FLOOD = 900; /* entries of three times that size */
constexpr size_t FEW = 30;    /* a tenth of it */

static struct {
    unsigned count;
    enum walrus_budget_state state;
    char topic[64];
} told;

static void hear(const struct walrus_budget *budget)
{
    told.count++;
    told.state = budget->state;
    (void)snprintf(told.topic, sizeof told.topic, "%s", budget->topic);
}

static void set_retention(struct walrus_log *log, const char *directory, const char *text)
{
    struct walrus_retention_limits limits;
    OK(walrus_retention_parse_limits(text, &limits, &failure));
    const struct walrus_directory_settings settings = {
        .retention = limits.rule, .retention_bytes = limits.size_bytes, .total_bytes = limits.total_bytes};
    if (directory[0] == '\0') {
        OK(walrus_log_configure_with_total(log, nullptr, &limits.rule, limits.total_bytes, &failure));
        return;
    }
    (void)walrus_namespace_create(log, directory, nullptr, nullptr);
    OK(walrus_directory_configure(log, directory, &settings, WALRUS_SET_RETENTION, &failure));
}

/* A log without threads and with small blocks. Its directory "hub" has that retention. */
static struct temp_log *open_hub(void **state, const char *retention)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false;
    undo_log(state, MIB);
    told.count = 0;
    walrus_budget_set_notice(temp->log, hear);
    set_retention(temp->log, "hub", retention);
    return temp;
}

static void add(struct temp_log *temp, const char *name, size_t count)
{
    walrus_topic_close(filled_topic(temp, name, count));
}

static struct walrus_topic_info info_in(struct walrus_log *log, const char *name)
{
    struct walrus_topic *topic;
    OK(walrus_topic_open(log, name, 0, nullptr, &topic, &failure));
    const struct walrus_topic_info info = info_of(topic);
    walrus_topic_close(topic);
    return info;
}

static uint64_t first_of(struct temp_log *temp, const char *name)
{
    return info_in(temp->log, name).first_sequence;
}

static uint64_t bytes_of(struct temp_log *temp, const char *name)
{
    return info_in(temp->log, name).block_bytes;
}

static int find_budget(const struct walrus_budget *budget, void *context)
{
    struct walrus_budget *wanted = context;
    if (strcmp(budget->directory, wanted->directory) == 0)
        *wanted = (struct walrus_budget){wanted->directory, budget->limit_bytes, budget->used_bytes, budget->state};
    return 0;
}

static struct walrus_budget budget_in(struct walrus_log *log, const char *directory)
{
    struct walrus_budget found = {directory};
    OK(walrus_budget_list(log, find_budget, &found, &failure));
    return found;
}

/* The budget is met, and hardly more than necessary has gone. */
static void assert_full(struct temp_log *temp, const char *directory)
{
    run_janitor(temp);
    const struct walrus_budget budget = budget_in(temp->log, directory);
    assert_in_range(budget.used_bytes, budget.limit_bytes - (budget.limit_bytes / 32) - 4096, budget.limit_bytes);
}

/* Plans as if the pause after a budget that was not met were over. */
static void look_again(struct temp_log *temp)
{
    atomic_store(&temp->log->budgets.retry_at_ns, 0);
    janitor_note_budgets(&temp->log->janitor);
    run_janitor(temp);
}

static void set_own(struct temp_log *temp, const char *name, struct walrus_retention retention)
{
    struct walrus_topic *topic = line_topic(temp, name);
    OK(walrus_topic_configure(topic, &(struct walrus_topic_settings){.retention = retention}, WALRUS_SET_RETENTION,
                              &failure));
    walrus_topic_close(topic);
}

/* ---- what goes ---- */

static void the_largest_topics_give_way(void **state)
{
    struct temp_log *temp = open_hub(state, "age:30d,total:400K");
    add(temp, "hub/quiet", FEW);
    add(temp, "outside", FLOOD);
    add(temp, "hub/web1", 200);
    run_janitor(temp);
    assert_int_equal(first_of(temp, "hub/web1"), 0);
    assert_int_equal(told.count, 0);
    for (unsigned round = 0; round < 3; round++) {
        add(temp, "hub/deep/web2", FLOOD);
        assert_full(temp, "hub");
    }
    assert_int_equal(first_of(temp, "hub/quiet"), 0);
    assert_int_equal(first_of(temp, "outside"), 0);
    assert_in_range(bytes_of(temp, "hub/web1"), bytes_of(temp, "hub/deep/web2") - (8 * KIB),
                    bytes_of(temp, "hub/deep/web2") + (8 * KIB));
    assert_int_equal(budget_in(temp->log, "hub").used_bytes,
                     bytes_of(temp, "hub/quiet") + bytes_of(temp, "hub/web1") + bytes_of(temp, "hub/deep/web2"));
    struct walrus_topic *flooded = line_topic(temp, "hub/deep/web2");
    assert_keyed(flooded, info_of(flooded).first_sequence, 3 * FLOOD);
    walrus_topic_close(flooded);
    assert_int_equal(told.count, 1);
    assert_int_equal(told.state, WALRUS_BUDGET_FREES);
    assert_string_equal(told.topic, "hub/deep/web2");
    temp_log_close(temp);
}

static void what_the_age_frees_is_not_freed_twice(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    set_own(temp, "hub/brief", (struct walrus_retention){WALRUS_RETAIN_AGE, HOUR_MS});
    add(temp, "hub/brief", 100);
    add(temp, "hub/lasting", 250);
    look_after_hours(temp, 2);
    assert_int_equal(first_of(temp, "hub/brief"), 100);
    assert_int_equal(first_of(temp, "hub/lasting"), 0);
    temp_log_close(temp);
}

static void nested_budgets_all_apply(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    set_retention(temp->log, "hub/noisy", "total:100K");
    set_retention(temp->log, "", "total:600K");
    add(temp, "hub/a", 200);
    add(temp, "hub/noisy/b", 200);
    assert_full(temp, "hub/noisy");
    assert_int_equal(first_of(temp, "hub/a"), 0); /* it fits, once the inner budget is met */
    add(temp, "hub/a", FLOOD);
    assert_full(temp, "hub");
    add(temp, "top", FLOOD);
    assert_full(temp, "");
    assert_true(budget_in(temp->log, "hub").used_bytes < TOTAL - (32 * KIB));
    temp_log_close(temp);
}

static void rotations_and_partitions_share_one_part(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    add(temp, "hub/single", 90);
    add(temp, "hub/app", 60);
    OK(walrus_topic_rename(temp->log, "hub/app", "hub/app.1", 0, nullptr, &failure));
    add(temp, "hub/app", 80);
    add(temp, "hub/parts", 60);
    OK(walrus_topic_split(temp->log, "hub/parts", 2, &failure));
    add(temp, "hub/parts/1", 80);
    assert_full(temp, "hub");
    assert_int_equal(first_of(temp, "hub/single"), 0); /* although it is the largest topic */
    assert_int_equal(first_of(temp, "hub/app") + first_of(temp, "hub/parts/1"), 0);
    assert_true(first_of(temp, "hub/app.1") > 0 && first_of(temp, "hub/parts/0") > 0);
    temp_log_close(temp);
}

static void a_topic_counts_where_it_is(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    add(temp, "hub/leaves", 250);
    OK(walrus_topic_rename(temp->log, "hub/leaves", "left", 0, nullptr, &failure));
    add(temp, "hub/deleted", 250);
    assert_true(unlink_topic(temp, "hub/deleted"));
    assert_int_equal(budget_in(temp->log, "hub").used_bytes, 0);
    add(temp, "hub/stays", 250);
    run_janitor(temp);
    assert_int_equal(first_of(temp, "hub/stays") + first_of(temp, "left"), 0);

    OK(walrus_topic_restore(temp->log, "hub/deleted", 0, nullptr, &failure));
    assert_full(temp, "hub");
    OK(walrus_topic_rename(temp->log, "left", "hub/back", 0, nullptr, &failure));
    assert_full(temp, "hub");
    assert_true(first_of(temp, "hub/back") > 0);
    temp_log_close(temp);
}

/* ---- what stays ---- */

static void jobs_stay_and_do_not_erase_the_logs(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    struct walrus_entries entries = {};
    set_own(temp, "hub/jobs", (struct walrus_retention){WALRUS_RETAIN_AGE, 100 * HOUR_MS});
    struct walrus_topic *jobs = filled_topic(temp, "hub/jobs", FEW);
    struct walrus_cursor *worker = cursor_on(jobs, nullptr);
    OK(walrus_cursor_take_jobs(worker, &(struct walrus_read_limits){}, 0, nullptr, &entries, nullptr, &failure));
    walrus_entries_free(&entries);
    add(temp, "hub/quiet", FEW);
    add(temp, "hub/log", 200);
    append_keyed(jobs, ENTRY_BYTES, FLOOD);
    run_janitor(temp);
    assert_int_equal(info_of(jobs).first_sequence, 0);
    assert_int_equal(first_of(temp, "hub/quiet"), 0);
    assert_in_range(bytes_of(temp, "hub/quiet") + bytes_of(temp, "hub/log"), TOTAL / 4, TOTAL / 3);
    assert_int_equal(budget_in(temp->log, "hub").state, WALRUS_BUDGET_JOBS_STAY);
    assert_int_equal(told.state, WALRUS_BUDGET_JOBS_STAY);
    assert_string_equal(told.topic, "hub/jobs");

    OK(walrus_cursor_set(worker, FLOOD, &failure));
    look_again(temp);
    assert_full(temp, "hub");
    assert_in_range(info_of(jobs).first_sequence, 1, FLOOD);
    OK(walrus_cursor_close(worker, &failure));
    walrus_topic_close(jobs);
    temp_log_close(temp);
}

static void a_dead_letter_stays_although_no_plan_has_seen_it(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    struct walrus_entries entries = {};
    add(temp, "hub/failed", FEW);
    struct walrus_topic *queue = filled_topic(temp, "queue", 1);
    struct walrus_cursor *worker = cursor_on(queue, nullptr);
    OK(walrus_cursor_take(worker, &(struct walrus_read_limits){}, 0, 0, &entries, &failure));
    OK(walrus_cursor_dead_letter(worker, 0, "hub/failed", nullptr, &failure));
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(worker, &failure));
    walrus_topic_close(queue);
    add(temp, "hub/failed", FLOOD);
    look_again(temp);
    look_again(temp);
    assert_in_range(first_of(temp, "hub/failed"), FEW - BLOCK_ENTRIES, FEW);
    assert_int_equal(budget_in(temp->log, "hub").state, WALRUS_BUDGET_JOBS_STAY);
    temp_log_close(temp);
}

static void a_topic_that_keeps_all_counts_but_stays(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    set_own(temp, "hub/audit", (struct walrus_retention){.mode = WALRUS_RETAIN_ALL});
    set_own(temp, "hub/own", (struct walrus_retention){WALRUS_RETAIN_BYTES, 100 * MIB});
    add(temp, "hub/audit", 200);
    add(temp, "hub/own", 200);
    assert_full(temp, "hub");
    assert_int_equal(first_of(temp, "hub/audit"), 0);
    add(temp, "hub/audit", 200);
    run_janitor(temp);
    assert_int_equal(first_of(temp, "hub/audit"), 0);
    assert_int_equal(budget_in(temp->log, "hub").state, WALRUS_BUDGET_RULE_KEEPS);
    temp_log_close(temp);
}

static void each_topic_keeps_its_newest_entries(void **state)
{
    struct temp_log *temp = open_hub(state, "total:1K");
    add(temp, "hub/a", FEW);
    run_janitor(temp);
    assert_in_range(first_of(temp, "hub/a"), FEW - BLOCK_ENTRIES - 1, FEW - 1);
    assert_int_equal(budget_in(temp->log, "hub").state, WALRUS_BUDGET_TOO_SMALL);
    temp_log_close(temp);
}

/* Without threads, only the writer itself can pack. */
static void text_that_fits_when_packed_stays(void **state)
{
    static char line[8000];
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    OK(walrus_compression_set(temp->log, WALRUS_COMPRESSION_ON, &failure));
    set_retention(temp->log, "hub", "total:4M");
    struct walrus_topic *topic = line_topic(temp, "hub/text");
    memset(line, 'x', sizeof line);
    for (unsigned i = 0; i < 2000; i++) {
        enum walrus_code code = walrus_append(topic, line, sizeof line, WALRUS_NONBLOCK, nullptr, nullptr);
        if (code == WALRUS_E_WOULD_BLOCK)
            code = walrus_append(topic, line, sizeof line, 0, nullptr, nullptr);
        assert_int_equal(code, WALRUS_OK);
        assert_true(info_of(topic).block_bytes <= (4 * MIB) + (MIB / 2));
        if (i % 16 == 0)
            run_janitor(temp);
    }
    assert_int_equal(info_of(topic).first_sequence, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- a full disk ---- */

static void a_budget_gives_way_to_a_full_disk_down_to_half(void **state)
{
    static const char entry[ENTRY_BYTES];
    struct temp_log *temp = open_hub(state, "total:2M");
    memory_disk_knobs(temp->disk)->capacity_bytes = 2 * MIB;
    add(temp, "hub/a", 4 * FLOOD);
    assert_in_range(bytes_of(temp, "hub/a"), 3 * MIB / 2, 2 * MIB);
    assert_false(walrus_log_lacks_room(temp->log));
    assert_int_equal(budget_in(temp->log, "hub").state, WALRUS_BUDGET_SHRINKS);

    struct walrus_topic *other = line_topic(temp, "other");
    while (walrus_append(other, entry, sizeof entry, 0, nullptr, nullptr) == WALRUS_OK)
        ;
    assert_in_range(bytes_of(temp, "hub/a"), MIB - 4096, MIB);
    assert_true(walrus_log_lacks_room(temp->log));
    memory_disk_knobs(temp->disk)->capacity_bytes = 3 * MIB;
    assert_false(walrus_log_lacks_room(temp->log));
    walrus_topic_close(other);
    temp_log_close(temp);
}

/* ---- storing ---- */

static void assert_totals(struct temp_log *temp, uint64_t of_log)
{
    assert_int_equal(budget_in(temp->log, "hub").limit_bytes, TOTAL);
    assert_int_equal(budget_in(temp->log, "").limit_bytes, of_log);
}

static void totals_last_until_another_retention_is_set(void **state)
{
    struct temp_log *temp = open_hub(state, "bytes:1G,total:400K");
    set_retention(temp->log, "", "total:1M");
    set_undo(temp, 2 * HOUR_MS, MIB); /* its record repeats the log's retention */
    add(temp, "hub/t", FEW);
    assert_true(unlink_topic(temp, "hub/t"));
    OK(walrus_namespace_remove(temp->log, "hub", &failure));
    assert_int_equal(budget_in(temp->log, "hub").limit_bytes, 0);
    reopen(temp);
    OK(walrus_topic_restore(temp->log, "hub/t", 0, nullptr, &failure));
    assert_totals(temp, MIB);
    add_obsolete_records(temp);
    reopen(temp);
    reopen(temp);
    assert_totals(temp, MIB);

    temp->options.retention.mode = WALRUS_RETAIN_ALL;
    reopen(temp);
    temp->options.retention.mode = WALRUS_RETAIN_INHERIT;
    reopen(temp);
    assert_totals(temp, 0);
    set_retention(temp->log, "hub", "all");
    add(temp, "hub/t", FLOOD);
    run_janitor(temp);
    assert_int_equal(first_of(temp, "hub/t"), 0);
    temp_log_close(temp);
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind /*kind*/, void *context)
{
    static uint64_t seed;
    const struct temp_log *temp = context;
    for (unsigned i = 0; i < 4; i++) {
        struct temp_log after = {.disk = memory_disk_crash(disk, ++seed)};
        memory_disk_knobs(after.disk)->threads = false;
        OK(log_open_on(memory_disk_open(after.disk), &temp->options, &after.log, &failure));
        assert_int_equal(log_info_of(&after).recovered_damages, 0);
        if (budget_in(after.log, "hub").limit_bytes == TOTAL / 4)
            assert_full(&after, "hub");
        else
            assert_int_equal(first_of(&after, "hub/busy"), 0);
        assert_int_equal(first_of(&after, "hub/quiet"), 0);
        struct walrus_topic *busy = line_topic(&after, "hub/busy");
        assert_keyed(busy, info_of(busy).first_sequence, 4 * FEW);
        walrus_topic_close(busy);
        temp_log_close(&after);
        memory_disk_destroy(after.disk);
    }
}

static void a_power_cut_frees_no_more_and_no_less(void **state)
{
    struct temp_log *temp = open_hub(state, "total:400K");
    add(temp, "hub/quiet", FEW / 2);
    add(temp, "hub/busy", 4 * FEW);
    OK(walrus_sync(temp->log, &failure));
    memory_disk_knobs(temp->disk)->on_operation_context = temp;
    memory_disk_knobs(temp->disk)->on_operation = cut_power;
    set_retention(temp->log, "hub", "total:100K");
    assert_full(temp, "hub");
    memory_disk_knobs(temp->disk)->on_operation = nullptr;
    temp_log_close(temp);
}

/* ---- replicas ---- */

static int apply_trim(const struct walrus_expiry *expiry, void *context)
{
    struct walrus_topic *topic = line_topic(context, expiry->topic);
    OK(walrus_topic_trim(topic, expiry->sequence, &failure));
    walrus_topic_close(topic);
    return 0;
}

static void a_replica_only_lists_what_goes(void **state)
{
    struct temp_log *temp = *state;
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.block_bytes_max = 4096;
    OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    set_retention(temp->log, "hub", "total:400K");
    set_own(temp, "hub/brief", (struct walrus_retention){WALRUS_RETAIN_AGE, HOUR_MS});
    add(temp, "hub/brief", 100);
    add(temp, "hub/busy", FLOOD);
    run_janitor(temp);
    assert_int_equal(first_of(temp, "hub/busy"), 0);
    assert_int_equal(walrus_replica_check_budgets(temp->log, false), WALRUS_BUDGET_IS_DUE);
    OK(walrus_expiry_list(temp->log, clock_realtime_ns() + (2 * HOUR_NS), apply_trim, temp, &failure));
    assert_int_equal(first_of(temp, "hub/brief"), 100);
    assert_full(temp, "hub");
    temp_log_close(temp);
}

/* ---- text ---- */

static void limits_are_read_in_any_order(void ** /*state*/)
{
    static const char *const valid[][2] = {{"total:40M", "total:41943040"},
                                           {" TOTAL 1.5 GiB ", "total:1610612736"},
                                           {"total:1K, age:30d", "age:30d,total:1024"},
                                           {"total:2048,bytes:1", "bytes:1,total:2048"},
                                           {"30d,bytes:1,total:2K", "age:30d,bytes:1,total:2048"}};
    static const char *const invalid[] = {"total",      "total:",    "total:0",           "total:64P",
                                          "total:1,5G", "total:10%", "total:1G,total:2G", "all,total:1G",
                                          "total:1G,",  ",total:1G", "consumed,total:1G"};
    struct walrus_retention_limits limits;
    char text[WALRUS_LIMITS_TEXT_MAX];
    for (size_t i = 0; i < sizeof valid / sizeof *valid; i++) {
        OK(walrus_retention_parse_limits(valid[i][0], &limits, &failure));
        assert_string_equal(walrus_retention_limits_text(&limits, text), valid[i][1]);
        FAILS(WALRUS_E_INVALID, walrus_retention_parse(valid[i][0], &limits.rule, &failure));
    }
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
        FAILS(WALRUS_E_INVALID, walrus_retention_parse_limits(invalid[i], &limits, &failure));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(the_largest_topics_give_way),
        LOG_TEST(what_the_age_frees_is_not_freed_twice),
        LOG_TEST(nested_budgets_all_apply),
        LOG_TEST(rotations_and_partitions_share_one_part),
        LOG_TEST(a_topic_counts_where_it_is),
        LOG_TEST(jobs_stay_and_do_not_erase_the_logs),
        LOG_TEST(a_dead_letter_stays_although_no_plan_has_seen_it),
        LOG_TEST(a_topic_that_keeps_all_counts_but_stays),
        LOG_TEST(each_topic_keeps_its_newest_entries),
        LOG_TEST(text_that_fits_when_packed_stays),
        LOG_TEST(a_budget_gives_way_to_a_full_disk_down_to_half),
        LOG_TEST(totals_last_until_another_retention_is_set),
        LOG_TEST(a_power_cut_frees_no_more_and_no_less),
        LOG_TEST(a_replica_only_lists_what_goes),
        cmocka_unit_test(limits_are_read_in_any_order),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
