/* fault_sweeps.c - see fault_sweeps.h. */
#include "fault_sweeps.h"

#include <walrus/walrus_jobs.h>

#include "crash/packing.h"
#include "../../support/short_calls.h"

static const struct walrus_consistency strict = {WALRUS_STRICTLY_AT_ONCE, 0};
static const struct walrus_consistency every_two = {WALRUS_AT_LEAST_ONCE, 2};

void appends_each(struct rig *rig)
{
    for (unsigned i = 0; i < 8; i++)
        rig_append(rig, RIG_EACH, 200 + 900 * i, 0);
}

static void appends_none(struct rig *rig)
{
    for (unsigned i = 0; i < 8; i++)
        rig_append(rig, RIG_NONE, 200 + 900 * i, 0);
    rig_sync_topic(rig, RIG_NONE);
}

/* Through the journal, which is made for it and has room for four. */
void appends_together(struct rig *rig)
{
    if (rig_create(rig, RIG_NEW, WALRUS_SYNC_EACH) != WALRUS_OK)
        return;
    rig_append(rig, RIG_NEW, 10, 0);
    for (unsigned i = 0; i < 3; i++) /* until their ends are some pages apart */
        rig_append(rig, RIG_EACH, 5000, 0);
    for (unsigned i = 0; i < 12; i++)
        rig_append_together(rig, 100 + 10 * i);
    rig_append(rig, RIG_EACH, 100, 0);
}

static void appends_with_many_segments(struct rig *rig)
{
    for (unsigned i = 0; i < 10; i++)
        rig_append(rig, RIG_EACH, 15000, 0);
}

void batches_each(struct rig *rig)
{
    rig_batch(rig, RIG_EACH, 3, 100, 0);
    rig_batch(rig, RIG_EACH, 12, 1500, 0);
    rig_batch(rig, RIG_EACH, 2, 30000, 0);
    rig_append(rig, RIG_EACH, 10, 0);
}

static void batches_none(struct rig *rig)
{
    rig_batch(rig, RIG_NONE, 3, 100, 0);
    rig_batch(rig, RIG_NONE, 12, 1500, 0);
    rig_append(rig, RIG_NONE, 10, 0);
    rig_batch(rig, RIG_NONE, 2, 9000, WALRUS_DURABLE);
}

static void shared_batches(struct rig *rig)
{
    rig_shared(rig, 4, 100, 0);
    rig_shared(rig, 9, 3000, 0);
    rig_append(rig, RIG_EACH, 10, 0);
    rig_append(rig, RIG_NONE, 10, 0);
    rig_shared(rig, 2, 30000, 0);
    rig_append(rig, RIG_NONE, 10, 0);
}

/* Nobody syncs but on request: what one topic is asked for takes the other along. */
static void shared_batches_none(struct rig *rig)
{
    if (rig_delete(rig, RIG_EACH) != WALRUS_OK || rig_create(rig, RIG_NEW, WALRUS_SYNC_NONE) != WALRUS_OK)
        return;
    rig_shared(rig, 5, 700, 0);
    rig_append(rig, RIG_NEW, 10, 0);
    rig_sync_topic(rig, RIG_NONE);
    rig_shared(rig, 8, 2500, 0);
    rig_shared(rig, 3, 50, WALRUS_DURABLE);
    rig_shared(rig, 3, 5000, 0);
    rig_delete(rig, RIG_NONE);
    rig_append(rig, RIG_NEW, 10, 0);
}

void checkpoints_strict(struct rig *rig)
{
    rig_append(rig, RIG_NONE, 500, 0);
    for (unsigned i = 0; i < 4; i++)
        rig_consume(rig, RIG_NONE, &strict);
    rig_consume(rig, RIG_EACH, &strict);
    rig_set_cursor(rig, RIG_EACH, 1);
}

static void checkpoints_at_least_once(struct rig *rig)
{
    for (unsigned i = 0; i < 5; i++)
        rig_consume(rig, RIG_NONE, &every_two);
    for (unsigned i = 0; i < 3; i++)
        rig_consume(rig, RIG_EACH, &every_two);
}

static void creation(struct rig *rig)
{
    if (rig_create(rig, RIG_NEW, WALRUS_SYNC_EACH) == WALRUS_OK)
        rig_append(rig, RIG_NEW, 100, 0);
}

static void deletion(struct rig *rig)
{
    rig_delete(rig, RIG_NONE);
    rig_append(rig, RIG_EACH, 100, 0);
}

static void deletion_and_creation(struct rig *rig)
{
    if (rig_delete(rig, RIG_NONE) == WALRUS_OK && rig_create(rig, RIG_NONE, WALRUS_SYNC_NONE) == WALRUS_OK)
        rig_append(rig, RIG_NONE, 100, WALRUS_DURABLE);
}

static void namespaces(struct rig *rig)
{
    if (rig_make_namespace(rig, "spare") == WALRUS_OK)
        rig_remove_namespace(rig, "spare");
    if (rig_make_namespace(rig, "deep") == WALRUS_OK)
        rig_make_namespace(rig, "deep/er");
}

static void whole_log_sync(struct rig *rig)
{
    rig_append(rig, RIG_NONE, 3000, 0);
    rig_sync(rig);
    rig_append(rig, RIG_NONE, 3000, 0);
    rig_sync(rig);
}

static void closing_and_opening(struct rig *rig)
{
    rig_append(rig, RIG_NONE, 3000, 0);
    rig_consume(rig, RIG_EACH, &every_two);
    if (rig_close(rig) == WALRUS_OK)
        rig_open(rig);
}

static void acknowledgement(struct rig *rig)
{
    rig_append(rig, RIG_NONE, 300, 0);
    rig_take(rig, RIG_NONE, 0, 3);
    rig_acknowledge(rig, RIG_NONE, 0, 1, 1); /* out of turn: nothing moves */
    rig_acknowledge(rig, RIG_NONE, 0, 0, 1);
    rig_take(rig, RIG_EACH, 0, 2);
    rig_acknowledge(rig, RIG_EACH, 0, 0, 2);
}

/* Each entry that was not acknowledged comes, and each once. (test_acknowledged_file.c: the others do not.) */
static void expect_unacknowledged(struct rig *rig, enum rig_topic topic, const bool *done, size_t count)
{
    struct walrus_cursor *cursor = NULL;
    struct walrus_entries entries = {0};
    struct walrus_error error = {0};
    struct walrus_read_limits limits = {.max_entries = count, .max_bytes = SIZE_MAX};
    size_t next = 0;
    if (rig_handle_of(rig, &rig->model.topics[topic]) != WALRUS_OK ||
        rig_checked(rig, walrus_cursor_open(rig->model.topics[topic].handle, NULL, &strict, &cursor, &error), &error) !=
            WALRUS_OK)
        return;
    do {
        if (rig_checked(rig, walrus_cursor_take(cursor, &limits, 0, 0, &entries, &error), &error) != WALRUS_OK)
            break;
        for (size_t i = 0; i < entries.count; i++, next++) {
            while (next < entries.items[i].sequence && done[next])
                next++;
            if (entries.items[i].sequence != next)
                rig_complain(rig, "entry %llu comes instead of %zu", (unsigned long long)entries.items[i].sequence,
                             next);
        }
    } while (next < count && entries.count > 0);
    walrus_entries_free(&entries);
    rig_checked(rig, walrus_cursor_close(cursor, &error), &error); /* gives all back */
}

static void acknowledgement_over_a_restart(struct rig *rig)
{
    static const bool done[5] = {[1] = true, [3] = true};
    rig_take(rig, RIG_NONE, 0, 5);
    bool taken = rig_acknowledge(rig, RIG_NONE, 0, 3, 1) == WALRUS_OK;
    taken = rig_acknowledge(rig, RIG_NONE, 0, 1, 1) == WALRUS_OK && taken;
    if (rig_close(rig) == WALRUS_OK && rig_open(rig) == WALRUS_OK && taken)
        expect_unacknowledged(rig, RIG_NONE, done, 5);
}

/* Of four held jobs, the second is cancelled and the last gets a new due time. */
static void steering(struct rig *rig)
{
    struct model_cursor *cursor = &rig->model.topics[RIG_NONE].cursors[0];
    struct walrus_error error = {0};
    if (rig_take(rig, RIG_NONE, 0, 4) != WALRUS_OK)
        return;
    const struct walrus_run second = {cursor->taken[1].sequence, cursor->taken[1].sequence + 1};
    const struct walrus_run last = {cursor->taken[3].sequence, cursor->taken[3].sequence + 1};
    rig_checked(rig, walrus_cursor_move(cursor->handle, cursor->next, cursor->next, NULL, &error), &error);
    if (rig_checked(rig, walrus_cursor_snooze(cursor->handle, last.first, 1, 0, &error), &error) == WALRUS_OK)
        cursor->taken[3].given_back = true;
    rig_checked(rig, walrus_cursor_reschedule(cursor->handle, &last, 1, 0, NULL, &error), &error);
    model_cursor_acknowledging(cursor, 1, 1);
    if (rig_checked(rig, walrus_cursor_cancel(cursor->handle, &second, 1, NULL, &error), &error) == WALRUS_OK)
        model_cursor_acknowledged(cursor, 1, 1);
}

static void pausing(struct rig *rig)
{
    const char *name = rig->model.groups[1].name;
    struct walrus_error error = {0};
    if (rig_make_group(rig, 1) != WALRUS_OK)
        return;
    bool is_paused = false;
    rig->model.groups[1].may_be_paused = true;
    enum walrus_code code = rig_checked(rig, group_set_paused(rig->log, name, true, &error), &error);
    if (code == WALRUS_OK && group_get_paused(rig->log, name, &is_paused, &error) == WALRUS_OK && !is_paused)
        rig_complain(rig, "the group is not paused");
    rig_checked(rig, group_set_paused(rig->log, name, false, &error), &error);
}

static void groups(struct rig *rig)
{
    if (rig_make_group(rig, 1) == WALRUS_OK) {
        rig_take(rig, RIG_EACH, 1, 2);
        rig_acknowledge(rig, RIG_EACH, 1, 0, 1);
    }
    rig_make_group(rig, 2);
    if (rig->model.groups[1].exists && rig_remove_group(rig, 1) == WALRUS_OK && rig_make_group(rig, 1) == WALRUS_OK)
        rig_take(rig, RIG_EACH, 1, 1); /* from the beginning */
}

static void trims(struct rig *rig)
{
    for (unsigned i = 0; i < 4; i++)
        rig_append(rig, RIG_NONE, 3000, 0);
    rig_consume(rig, RIG_NONE, &strict);
    rig_trim(rig, RIG_NONE, 2);
    rig_append(rig, RIG_NONE, 3000, 0);
    rig_trim(rig, RIG_NONE, rig->model.topics[RIG_NONE].count);
    rig_append(rig, RIG_NONE, 3000, 0);
    rig_trim(rig, RIG_EACH, 1);
}

static void retention(struct rig *rig)
{
    for (unsigned i = 0; i < 5; i++)
        rig_append(rig, RIG_NONE, 3000, 0);
    rig_retain(rig, RIG_NONE, 4000);
    for (unsigned i = 0; i < 5; i++)
        rig_append(rig, RIG_NONE, 3000, 0);
    rig_retain(rig, RIG_NONE, 2000);
    rig_retain(rig, RIG_NONE, 1000);
}

/* Ends before the freeing of the plain blocks is durable, so that a power cut leaves twins. */
void packing(struct rig *rig)
{
    payload_shrinks = true;
    rig_shared(rig, 4, 3000, 0);
    rig_append(rig, RIG_NONE, 20000, 0);
    rig_pack(rig);
    rig_trim(rig, RIG_NONE, rig->model.topics[RIG_NONE].count - 1); /* reads a pack, and frees another */
    rig_append(rig, RIG_EACH, 9000, 0);
    rig_pack(rig);
    payload_shrinks = false;
}

const struct fault_sweep fault_sweeps[] = {
    {"append, sync each", appends_each},
    {"append, sync none", appends_none},
    {"append to several topics at once", appends_together},
    {"append through segments", appends_with_many_segments},
    {"batch, sync each", batches_each},
    {"batch, sync none", batches_none},
    {"batch over topics, one syncs", shared_batches},
    {"batch over topics, sync none", shared_batches_none},
    {"strict checkpoints", checkpoints_strict},
    {"at-least-once checkpoints", checkpoints_at_least_once},
    {"take and acknowledge", acknowledgement},
    {"acknowledge out of turn, close and open", acknowledgement_over_a_restart},
    {"move, snooze, reschedule and cancel", steering},
    {"pause", pausing},
    {"groups", groups},
    {"trim", trims},
    {"retention", retention},
    {"pack", packing},
    {"create", creation},
    {"delete", deletion},
    {"delete and create", deletion_and_creation},
    {"namespaces", namespaces},
    {"sync of the log", whole_log_sync},
    {"close and open", closing_and_opening},
};
const size_t fault_sweep_count = sizeof fault_sweeps / sizeof *fault_sweeps;
