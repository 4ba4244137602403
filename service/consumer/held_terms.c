#include "service/consumer/held_terms.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/array.h"

#define SPARE_ROWS 256U    /* so that pruning is rare */
#define ROWS_PER_CHANGE 2U /* a run inside a row splits it */
#define STEPS_PER_TIMEOUT 32U

struct terms_row {
    uint64_t first;
    uint64_t end;
    struct held_terms terms;
};

uint64_t held_deadline_ms(uint64_t now_ms, uint32_t timeout_ms)
{
    uint64_t step_ms = MAX(timeout_ms / STEPS_PER_TIMEOUT, 1);
    return timeout_ms > 0 ? roundup(now_ms + timeout_ms, step_ms) : 0;
}

static bool are_equal(struct held_terms one, struct held_terms other)
{
    return one.deadline_ms == other.deadline_ms && one.lease_ms == other.lease_ms &&
           one.max_deliveries == other.max_deliveries;
}

/* The index of the first row that ends after `sequence`. */
static size_t row_from(const struct terms_table *table, uint64_t sequence)
{
    return LOWER_BOUND(i, table->count, table->rows[i].end <= sequence);
}

static bool reserve(struct terms_table *table, size_t count, bool exceeds_share)
{
    size_t needed = count * sizeof *table->rows;
    return needed <= table->capacity_bytes ||
           budget_grow(table->share, &table->memory, &table->capacity_bytes, needed + needed / 2, exceeds_share);
}

void terms_table_set(struct terms_table *table, struct sequence_run run, struct held_terms terms)
{
    const struct terms_row row = {run.first, run.first + run.count, terms};
    struct terms_row pieces[3];
    size_t count = 0;
    size_t from = row_from(table, row.first);
    size_t to = from;
    while (to < table->count && table->rows[to].first < row.end)
        to++;
    bool has_terms = !are_equal(terms, (struct held_terms){0});
    if (run.count == 0 || (from == to && !has_terms))
        return;
    if (from == to && from > 0 && table->rows[from - 1].end == row.first &&
        are_equal(table->rows[from - 1].terms, terms)) {
        table->rows[from - 1].end = row.end;
        return;
    }
    if (from < to && table->rows[from].first < row.first)
        pieces[count++] = (struct terms_row){table->rows[from].first, row.first, table->rows[from].terms};
    if (has_terms)
        pieces[count++] = row;
    if (from < to && table->rows[to - 1].end > row.end)
        pieces[count++] = (struct terms_row){row.end, table->rows[to - 1].end, table->rows[to - 1].terms};
    size_t new_count = table->count - (to - from) + count;
    if (!reserve(table, new_count, true))
        return;
    memmove(table->rows + from + count, table->rows + to, (table->count - to) * sizeof row);
    memcpy(table->rows + from, pieces, count * sizeof row);
    table->count = new_count;
}

struct sequence_run terms_table_find(const struct terms_table *table, struct sequence_run run, struct held_terms *terms)
{
    size_t index = row_from(table, run.first);
    *terms = (struct held_terms){0};
    if (index == table->count)
        return run;
    const struct terms_row *row = &table->rows[index];
    if (row->first > run.first)
        return (struct sequence_run){run.first, MIN(run.count, row->first - run.first)};
    *terms = row->terms;
    /* An extension gives neighbors the same terms, and does not join their rows. */
    while (row + 1 < table->rows + table->count && row->end - run.first < run.count && row[1].first == row->end &&
           are_equal(row[1].terms, *terms))
        row++;
    return (struct sequence_run){run.first, MIN(run.count, row->end - run.first)};
}

static void prune(struct terms_table *table, struct service_cursor *cursor)
{
    struct walrus_run held = {0};
    size_t kept = 0;
    for (size_t i = 0; i < table->count; i++) {
        const struct terms_row row = table->rows[i];
        enum walrus_code code = WALRUS_OK;
        if (held.end <= row.first)
            code = service_cursor_find_run(cursor, WALRUS_RUN_HELD, row.first, &held, NULL);
        /* After a failure, keep the rest. */
        if (code != WALRUS_OK)
            held = (struct walrus_run){0, UINT64_MAX};
        if (held.first < held.end && held.first < row.end)
            table->rows[kept++] = row;
    }
    table->count = table->pruned_count = kept;
}

void terms_table_prune(struct terms_table *table, struct service_cursor *cursor)
{
    if (table->count >= 2 * table->pruned_count + SPARE_ROWS)
        prune(table, cursor);
}

bool terms_table_make_room(struct terms_table *table, struct service_cursor *cursor)
{
    /* Most takes have no terms, and need no table. */
    if (table->count == 0 || reserve(table, table->count + ROWS_PER_CHANGE, false))
        return true;
    prune(table, cursor);
    return table->count == 0 || reserve(table, table->count + ROWS_PER_CHANGE, false);
}

void terms_table_free(struct terms_table *table)
{
    budget_shrink(table->share, &table->memory, &table->capacity_bytes, 0);
    table->count = table->pruned_count = 0;
}
