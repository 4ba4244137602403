/*
 * test_faults.c - every disk operation of every kind of call, and of an open after a power cut, fails once, fails for
 * good, comes back short: the caller is told, nothing acknowledged is lost, nothing that failed appears.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fault_sweeps.h"
#include "support/some_sites.h"
#include "store/log/log.h"

static struct some_sites some;
static const char *const modes[] = {"once", "for good", "short", "short, then an error"};

static uint64_t count_sites(const struct fault_sweep *sweep)
{
    struct rig rig;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "%s without faults", sweep->name);
    uint64_t before = memory_disk_operations(rig.disk, MEMORY_DISK_ANY);
    sweep->act(&rig);
    uint64_t sites = memory_disk_operations(rig.disk, MEMORY_DISK_ANY) - before;
    if (rig.failures)
        rig_complain(&rig, "a call failed");
    rig_check_live(&rig);
    rig_check_crashes(&rig, 20);
    rig_check_reopen(&rig);
    rig_teardown(&rig);
    return sites;
}

/* `seed`: what a failed sync leaves. */
static void try_site(const struct fault_sweep *sweep, uint64_t nth, int error, enum memory_fault_mode mode,
                     uint64_t seed)
{
    struct rig rig;
    rig_setup(&rig);
    memory_disk_knobs(rig.disk)->seed = seed;
    snprintf(rig.site, sizeof rig.site, "%s: operation %llu, errno %d, %s, seed %llu", sweep->name,
             (unsigned long long)nth, error, modes[mode], (unsigned long long)seed);
    rig.dies = mode == MEMORY_FAULT_FOR_GOOD;
    rig.model.disk_may_fill = error == ENOSPC;
    memory_disk_fail(rig.disk, MEMORY_DISK_ANY, nth, error, mode);
    sweep->act(&rig);
    memory_disk_clear_faults(rig.disk);
    if (mode == MEMORY_FAULT_SHORT && rig.failures)
        rig_complain(&rig, "a short transfer is no reason to fail");
    if (rig.log)
        rig_check_live(&rig);
    rig_check_crashes(&rig, 4);
    rig_check_reopen(&rig);
    rig_teardown(&rig);
}

static void sweep_all(int error, enum memory_fault_mode mode)
{
    for (size_t i = 0; i < fault_sweep_count; i++) {
        uint64_t sites = count_sites(&fault_sweeps[i]);
        for (uint64_t nth = some_sites_begin(&some); nth <= sites; nth += some.step)
            try_site(&fault_sweeps[i], nth, error, mode, nth);
    }
}

static bool depends_on_what_is_left(const struct fault_sweep *sweep)
{
    return strcmp(sweep->name, "strict checkpoints") == 0 || strcmp(sweep->name, "retention") == 0;
}

/* Of some work, with more of what a failed sync can leave than the sweeps above try. */
static void a_failed_sync_leaves_anything(void **state)
{
    (void)state;
    for (size_t i = 0; i < fault_sweep_count; i++) {
        uint64_t sites = depends_on_what_is_left(&fault_sweeps[i]) ? count_sites(&fault_sweeps[i]) : 0;
        for (uint64_t nth = some_sites_begin(&some); nth <= sites; nth += some.step) {
            for (uint64_t round = 1; round <= 3; round++) {
                try_site(&fault_sweeps[i], nth, EIO, MEMORY_FAULT_FOR_GOOD, nth + round * 7919);
                try_site(&fault_sweeps[i], nth, EIO, MEMORY_FAULT_ONCE, nth + round);
            }
        }
    }
}

static void every_site_fails_once_with_eio(void **state)
{
    (void)state;
    sweep_all(EIO, MEMORY_FAULT_ONCE);
}

static void every_site_fails_once_with_enospc(void **state)
{
    (void)state;
    sweep_all(ENOSPC, MEMORY_FAULT_ONCE);
}

static void every_site_fails_for_good(void **state)
{
    (void)state;
    sweep_all(EIO, MEMORY_FAULT_FOR_GOOD);
}

static void every_site_comes_back_short(void **state)
{
    (void)state;
    sweep_all(EIO, MEMORY_FAULT_SHORT);
}

static void every_site_comes_back_short_and_then_fails(void **state)
{
    (void)state;
    sweep_all(ENOSPC, MEMORY_FAULT_SHORT_THEN_ERROR);
}

/* ---- an open after a power cut ----------------------------------------------------------------------------------- */

static enum walrus_code open_crashed(struct rig *rig, struct memory_disk *disk, struct walrus_log **log)
{
    struct walrus_error error = {0};
    *log = NULL;
    return rig_checked(rig, log_open_on(memory_disk_open(disk), &rig->options, log, &error), &error);
}

/* The log has what it may and must have, and it stays so over another power cut. */
static void check_recovered(struct rig *rig, struct memory_disk *disk, struct walrus_log *log, const char *when)
{
    struct expected_log expected;
    struct finding finding = {0};
    struct seen_log seen = {0}, again = {0};
    expect_from_model(&expected, &rig->model);
    if (!verify_log(log, &expected, true, &seen, &finding))
        rig_complain(rig, "%s: %s", when, finding.text);
    struct memory_disk *after = memory_disk_crash_as(disk, 1, MEMORY_CRASH_LOSES_ALL);
    walrus_close(log, NULL);
    if (open_crashed(rig, after, &log) != WALRUS_OK)
        rig_complain(rig, "%s, and a second cut: it does not open", when);
    expect_what_was_seen(&expected, &seen);
    if (!verify_log(log, &expected, false, &again, &finding))
        rig_complain(rig, "%s, and a second cut: %s", when, finding.text);
    walrus_close(log, NULL);
    memory_disk_destroy(after);
}

/* False: an open has fewer operations. */
static bool fail_an_open(struct rig *rig, const char *work, uint64_t nth, int error, enum memory_fault_mode mode)
{
    struct walrus_log *log;
    uint64_t cut = some.seed + nth;
    struct memory_disk *disk = memory_disk_crash(rig->disk, cut);
    snprintf(rig->site, sizeof rig->site, "open after '%s' and power cut %llu: operation %llu, errno %d, %s", work,
             (unsigned long long)cut, (unsigned long long)nth, error, modes[mode]);
    memory_disk_knobs(disk)->seed = nth;
    memory_disk_fail(disk, MEMORY_DISK_ANY, nth, error, mode);
    enum walrus_code code = open_crashed(rig, disk, &log);
    bool hit = memory_disk_fault_hits(disk, MEMORY_DISK_ANY) > 0;
    memory_disk_clear_faults(disk);
    if (code == WALRUS_OK)
        check_recovered(rig, disk, log, "an open that did without");
    else if (!hit || mode == MEMORY_FAULT_SHORT)
        rig_complain(rig, "no reason to fail");
    if (code != WALRUS_OK && open_crashed(rig, disk, &log) != WALRUS_OK)
        rig_complain(rig, "the next open fails, too");
    if (code != WALRUS_OK)
        check_recovered(rig, disk, log, "the open after a failed one");
    memory_disk_destroy(disk);
    return hit;
}

/* An open that meets an error takes nothing from the next one. Each place fails in one way; which, the seed says. */
static void every_site_of_an_open_after_a_power_cut_fails(void **state)
{
    static const struct {
        int error;
        enum memory_fault_mode mode;
    } faults[] = {
        {EIO, MEMORY_FAULT_ONCE}, {ENOSPC, MEMORY_FAULT_ONCE}, {EIO, MEMORY_FAULT_FOR_GOOD}, {EIO, MEMORY_FAULT_SHORT}};
    (void)state;
    for (size_t i = 0; i < fault_sweep_count; i++) {
        struct rig rig;
        uint64_t nth = some_sites_begin(&some), fault = some.seed / 8 + i;
        rig_setup(&rig);
        fault_sweeps[i].act(&rig);
        while (fail_an_open(&rig, fault_sweeps[i].name, nth, faults[fault % 4].error, faults[fault % 4].mode)) {
            nth += some.step;
            fault++;
        }
        rig_teardown(&rig);
    }
}

/* ---- a full disk ------------------------------------------------------------------------------------------------- */

static void fill_and_free(enum rig_topic topic, bool batches)
{
    struct rig rig;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "full disk, topic %s, %s", rig.model.topics[topic].name,
             batches ? "batches" : "appends");
    memory_disk_knobs(rig.disk)->capacity_bytes = memory_disk_used_bytes(rig.disk) + (100 << 10);
    enum walrus_code code = WALRUS_OK;
    for (unsigned i = 0; i < 500 && code == WALRUS_OK; i++)
        code = batches ? rig_batch(&rig, topic, 5, 900, 0) : rig_append(&rig, topic, 2500, 0);
    if (code != WALRUS_E_NO_SPACE || rig.error.system_errno != ENOSPC)
        rig_complain(&rig, "a full disk is %s, errno %d", walrus_code_name(code), rig.error.system_errno);
    for (unsigned i = 0; i < 5; i++) {
        if (rig_batch(&rig, topic, 20, 2000, 0) != WALRUS_E_NO_SPACE)
            rig_complain(&rig, "a full disk took a large batch");
    }
    rig_check_live(&rig);
    rig_check_crashes(&rig, 20);
    memory_disk_knobs(rig.disk)->capacity_bytes += 500 << 10;
    for (unsigned i = 0; i < 10; i++) {
        code = batches ? rig_batch(&rig, topic, 5, 900, 0) : rig_append(&rig, topic, 2500, 0);
        if (code != WALRUS_OK)
            rig_complain(&rig, "appends do not resume when space returns");
    }
    rig_check_live(&rig);
    rig_check_crashes(&rig, 20);
    rig_check_reopen(&rig);
    rig_teardown(&rig);
}

static void appends_resume_after_a_full_disk(void **state)
{
    (void)state;
    fill_and_free(RIG_EACH, false);
    fill_and_free(RIG_EACH, true);
    fill_and_free(RIG_NONE, false);
    fill_and_free(RIG_NONE, true);
}

static void a_full_disk_can_be_reopened_and_read_and_deleted_from(void **state)
{
    struct rig rig;
    (void)state;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "reopening on a full disk");
    memory_disk_knobs(rig.disk)->capacity_bytes = memory_disk_used_bytes(rig.disk) + (100 << 10);
    for (unsigned i = 0; i < 500; i++) {
        if (rig_append(&rig, RIG_EACH, 2500, 0) != WALRUS_OK)
            break;
    }
    rig_close(&rig);
    if (rig_open(&rig) != WALRUS_OK)
        rig_complain(&rig, "a full disk cannot be opened");
    rig_check_live(&rig);
    if (rig_consume(&rig, RIG_EACH, &(struct walrus_consistency){WALRUS_STRICTLY_AT_ONCE, 0}) != WALRUS_OK)
        rig_complain(&rig, "a full disk cannot be consumed from");
    if (rig_delete(&rig, RIG_EACH) != WALRUS_OK)
        rig_complain(&rig, "nothing can be deleted from a full disk");
    if (rig_append(&rig, RIG_NONE, 20000, 0) != WALRUS_OK)
        rig_complain(&rig, "the space of a deleted topic does not return");
    rig_check_live(&rig);
    rig_check_reopen(&rig);
    rig_teardown(&rig);
}

/* ---- a failed sync ----------------------------------------------------------------------------------------------- */

static void a_failed_sync_poisons_the_topic_until_reopened(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 50; seed++) {
        struct rig rig;
        struct walrus_topic_info info;
        rig_setup(&rig);
        snprintf(rig.site, sizeof rig.site, "failed sync, seed %llu", (unsigned long long)seed);
        memory_disk_knobs(rig.disk)->seed = seed;
        rig_append(&rig, RIG_EACH, 700, 0);
        memory_disk_fail(rig.disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
        if (rig_append(&rig, RIG_EACH, 700, 0) != WALRUS_E_IO || rig.error.system_errno != EIO)
            rig_complain(&rig, "the append whose sync failed says ok, or something else than EIO");
        for (unsigned i = 0; i < 3; i++) {
            if (rig_append(&rig, RIG_EACH, 10, 0) != WALRUS_E_REFUSED)
                rig_complain(&rig, "an append after a failed sync is not refused");
            if (rig_batch(&rig, RIG_EACH, 2, 10, 0) != WALRUS_E_REFUSED)
                rig_complain(&rig, "a batch after a failed sync is not refused");
        }
        if (walrus_topic_info(rig.model.topics[RIG_EACH].handle, &info, NULL) != WALRUS_OK || !info.refuses_appends)
            rig_complain(&rig, "the topic does not say that it refuses appends");
        if (info.durable_sequence > rig.model.topics[RIG_EACH].count)
            rig_complain(&rig, "the topic claims what failed to be durable");
        rig_check_live(&rig);
        rig_check_crashes(&rig, 10);
        rig_check_reopen(&rig);
        rig_teardown(&rig);
    }
}

static void a_failed_explicit_sync_never_becomes_a_success(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 50; seed++) {
        struct rig rig;
        rig_setup(&rig);
        snprintf(rig.site, sizeof rig.site, "failed explicit sync, seed %llu", (unsigned long long)seed);
        memory_disk_knobs(rig.disk)->seed = seed;
        rig_append(&rig, RIG_NONE, 700, 0);
        memory_disk_fail(rig.disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
        if (rig_sync_topic(&rig, RIG_NONE) == WALRUS_OK)
            rig_complain(&rig, "a failed sync says ok");
        if (rig_sync_topic(&rig, RIG_NONE) == WALRUS_OK || rig_sync(&rig) == WALRUS_OK)
            rig_complain(&rig, "the sync after a failed one claims the data");
        if (rig_append(&rig, RIG_NONE, 10, 0) != WALRUS_E_REFUSED)
            rig_complain(&rig, "an append after a failed sync is not refused");
        rig_check_live(&rig);
        rig_check_crashes(&rig, 10);
        if (rig_close(&rig) == WALRUS_OK)
            rig_complain(&rig, "close says that all is durable");
        rig_check_reopen(&rig);
        rig_teardown(&rig);
    }
}

/* ---- reads and locks --------------------------------------------------------------------------------------------- */

static void a_read_error_is_not_the_end(void **state)
{
    struct rig rig;
    (void)state;
    rig_setup(&rig);
    snprintf(rig.site, sizeof rig.site, "read error");
    struct walrus_topic *topic = NULL;
    struct walrus_entries entries = {0};
    struct walrus_read_limits limits = {.max_bytes = 100000};
    struct walrus_error error = {0};
    assert_int_equal(walrus_topic_open(rig.log, "a", 0, NULL, &topic, &error), WALRUS_OK);
    memory_disk_fail(rig.disk, MEMORY_DISK_READ, 1, EIO, MEMORY_FAULT_ONCE);
    struct walrus_position position = {0};
    if (walrus_read_entries(topic, &position, &limits, &entries, &error) != WALRUS_E_IO)
        rig_complain(&rig, "a read error was not reported");
    if (position.sequence != 0)
        rig_complain(&rig, "a failed read moved the position");
    size_t got = 0;
    char buffer[100];
    memory_disk_fail(rig.disk, MEMORY_DISK_READ, 1, EIO, MEMORY_FAULT_ONCE);
    position = (struct walrus_position){0};
    if (walrus_read_stream(topic, &position, 0, buffer, sizeof buffer, &got, &error) != WALRUS_E_IO)
        rig_complain(&rig, "a read error in the stream was not reported");
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    rig_close(&rig);
    unsigned of_mark = 0; /* the three reads of the clean mark, which one can do without */
    for (uint64_t nth = 1; nth < 100; nth++) {
        snprintf(rig.site, sizeof rig.site, "read error %llu of an open", (unsigned long long)nth);
        uint64_t hits = memory_disk_fault_hits(rig.disk, MEMORY_DISK_READ);
        memory_disk_fail(rig.disk, MEMORY_DISK_READ, nth, EIO, MEMORY_FAULT_ONCE);
        enum walrus_code code = rig_open(&rig);
        memory_disk_clear_faults(rig.disk);
        bool hit = memory_disk_fault_hits(rig.disk, MEMORY_DISK_READ) > hits;
        if (hit && code != WALRUS_E_IO && (code != WALRUS_OK || ++of_mark > 3))
            rig_complain(&rig, "opening says %s", walrus_code_name(code));
        if (code == WALRUS_OK)
            rig_check_live(&rig);
        if (rig.log)
            rig_close(&rig);
        rig.log = NULL;
        if (!hit)
            break;
    }
    rig_check_reopen(&rig);
    rig_teardown(&rig);
}

static void an_interrupted_call_is_repeated(void **state)
{
    static const enum memory_disk_kind kinds[] = {MEMORY_DISK_READ, MEMORY_DISK_WRITE, MEMORY_DISK_REQUEST};
    (void)state;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        struct rig rig;
        rig_setup(&rig);
        snprintf(rig.site, sizeof rig.site, "EINTR in %s", memory_disk_kind_name(kinds[i]));
        memory_disk_fail(rig.disk, kinds[i], 1, EINTR, MEMORY_FAULT_ONCE);
        memory_disk_fail(rig.disk, kinds[i], 3, EINTR, MEMORY_FAULT_ONCE);
        appends_each(&rig);
        batches_each(&rig);
        checkpoints_strict(&rig);
        rig_check_live(&rig);
        if (rig.failures)
            rig_complain(&rig, "an interrupted call failed");
        rig_check_reopen(&rig);
        rig_teardown(&rig);
    }
}

/* Else the sweep over its operations says nothing. */
static void appends_at_once_go_through_the_journal(void **state)
{
    struct rig rig;
    (void)state;
    rig_setup(&rig);
    appends_together(&rig);
    assert_true(memory_disk_file_bytes(rig.disk, "journal") > 0);
    rig_teardown(&rig);
}

static void a_second_opener_is_told_who_holds_the_log(void **state)
{
    struct rig rig;
    struct walrus_log *second = NULL;
    struct walrus_error error = {0};
    (void)state;
    rig_setup(&rig);
    assert_int_equal(log_open_on(memory_disk_open(rig.disk), &rig.options, &second, &error), WALRUS_E_BUSY);
    assert_non_null(strstr(error.message, "memory disk"));
    rig_check_reopen(&rig);
    rig_teardown(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_site_fails_once_with_eio),
        cmocka_unit_test(every_site_fails_once_with_enospc),
        cmocka_unit_test(every_site_fails_for_good),
        cmocka_unit_test(every_site_comes_back_short),
        cmocka_unit_test(a_failed_sync_leaves_anything),
        cmocka_unit_test(every_site_comes_back_short_and_then_fails),
        cmocka_unit_test(every_site_of_an_open_after_a_power_cut_fails),
        cmocka_unit_test(appends_resume_after_a_full_disk),
        cmocka_unit_test(a_full_disk_can_be_reopened_and_read_and_deleted_from),
        cmocka_unit_test(a_failed_sync_poisons_the_topic_until_reopened),
        cmocka_unit_test(a_failed_explicit_sync_never_becomes_a_success),
        cmocka_unit_test(a_read_error_is_not_the_end),
        cmocka_unit_test(an_interrupted_call_is_repeated),
        cmocka_unit_test(appends_at_once_go_through_the_journal),
        cmocka_unit_test(a_second_opener_is_told_who_holds_the_log),
    };
    some = some_sites();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
