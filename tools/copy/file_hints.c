/*
 * file_hints.c - losses and repeats at which the files only hint. A history without them can leave the same files, so
 * these are mentioned and fail no run.
 */
#include "tools/copy/file_draft.h"

constexpr uint64_t SAMPLE_LINES = 64; /* more than a banner has */
constexpr size_t NEIGHBOURS = 3;      /* with the same first line, that are compared with a file on either side */

/* `index` is that of a row of the ledger, and the plan has the same row there. */
static bool has_just_gone(const struct draft *draft, size_t index)
{
    const struct ledger_row *row = &draft->plan->rows[index];

    return row->serial != 0 && row->file == 0 && row->gone_s == 0 && row->mark.first_bytes > 0;
}

/* A writer that has not reopened its log stays in a rotated file, so that one has a later time than all after it. */
static void hint_at_late_lines(struct planner *planner, struct draft *draft)
{
    uint64_t later_ns = 0;

    for (size_t i = draft->log->row_count; i-- > 0;) {
        const struct ledger_row *row = &draft->log->rows[i];

        if (row->state > ROW_ROTATED)
            continue;
        if (row->state == ROW_ROTATED && row->is_finished && later_ns != 0 && row->modified_ns > later_ns &&
            has_just_gone(draft, i)) {
            draft->has_doubt = true;
            draft_report(planner, draft, REPORT_WRITER_STAYED, nullptr, (struct file_text){.mark = row->mark});
        }
        later_ns = MAX(later_ns, row->modified_ns);
    }
}

/* A writer that does not append keeps its offset when its file is truncated, so zeros show how much the file had. */
static void hint_at_truncation(struct planner *planner, struct draft *draft)
{
    const struct ledger_row *live = row_of(draft->live);
    bool was_empty = false;

    if (live->serial != 0 || live->mark.start == 0)
        return;
    for (const struct ledger_row *row = draft->log->rows; row < draft->log->rows + draft->log->row_count; row++)
        was_empty |= row->id == live->id && row->size == 0;
    for (const struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        const bool has_known_end = row->is_finished && (row->mark.first_bytes > 0 || row->size == 0);

        if (row != live && (!has_known_end || row->mark.offset >= live->mark.start))
            return;
    }
    if (was_empty)
        draft_report(planner, draft, REPORT_HOLE, draft->live, (struct file_text){});
}

/*
 * The live file shows that a row has sent only a banner, which fits any rotation. The oldest ones expire first. So if
 * all before the row have just gone, its own file may have gone too.
 */
static void hint_at_expiry(struct planner *planner, struct draft *draft)
{
    bool has_expired = false;
    size_t i = 0;

    for (; i < draft->log->row_count && draft->plan->rows[i].file == 0; i++)
        has_expired |= has_just_gone(draft, i);
    if (!has_expired || i == draft->log->row_count)
        return;
    const struct ledger_row *before = &draft->log->rows[i];
    const struct spot *heir = spot_of(planner, &draft->plan->rows[i]);
    if (before->state <= ROW_IDLE && before->id != heir->file->status.id && heir != draft->live &&
        planner->texts->compare(draft->live->file, before, true).fit == FILE_FITS)
        draft_report(planner, draft, REPORT_OLDEST_ROTATION, heir, (struct file_text){});
}

static bool is_unsent(const struct ledger_row *row)
{
    return row->serial == 0 && !row->is_finished;
}

/* The mark after the file's first lines. It spares reading two files in full that only share a banner. */
static const struct file_text *sample_of(const struct planner *planner, struct spot *spot)
{
    if (spot->sample.mark.first_bytes == 0) {
        const struct ledger_row start = {.mark = planner->texts->start(spot->file).mark, .uncounted = SAMPLE_LINES};

        spot->sample = planner->texts->compare(spot->file, &start, false);
    }
    return &spot->sample;
}

/* One line is taken for a banner. */
static bool may_be_snapshot(struct planner *planner, struct draft *draft, struct spot *copy, struct spot *original)
{
    const struct file_text *sample = sample_of(planner, copy);
    const bool has_fewer_lines = sample->fit == FILE_IS_SHORT;

    return sample->mark.offset > sample->mark.start + sample->mark.first_bytes &&
           (has_fewer_lines || sample->mark.tail_sum == sample_of(planner, original)->mark.tail_sum) &&
           draft_is_start_of(planner, draft, copy, original);
}

/* As by rsync. After a rotation, a live file that begins like the last one only shows a quiet day. */
static bool is_live_replaced(const struct planner *planner, const struct draft *draft)
{
    for (size_t i = 0; i < draft->log->row_count; i++) {
        const struct ledger_row *before = &draft->log->rows[i];
        const struct ledger_row *row = &draft->plan->rows[i];

        if (before->state <= ROW_IDLE && row->file != 0 && is_gone(planner, before) &&
            !name_is_packed(path_of(spot_of(planner, row))))
            return true;
    }
    return false;
}

static struct spot *spot_at(const struct planner *planner, const struct listed_file *const *file)
{
    return &planner->spots[(*file)->number - 1];
}

/* By their first lines, and then by their times. */
static int compare_files(const void *a, const void *b, void *planner)
{
    const struct ledger_row *left = row_of(spot_at(planner, a));
    const struct ledger_row *right = row_of(spot_at(planner, b));

    if (left->mark.first_sum != right->mark.first_sum)
        return left->mark.first_sum < right->mark.first_sum ? -1 : 1;
    return (left->modified_ns > right->modified_ns) - (left->modified_ns < right->modified_ns);
}

/* Whether two files that were sent close together had the same text. Equal files then need no mention each day. */
static bool repeats_itself(const struct ledger_log *log)
{
    for (size_t i = 0; i < log->row_count; i++) {
        const struct ledger_row *row = &log->rows[i];

        for (size_t k = i + 1; k < log->row_count && k <= i + NEIGHBOURS; k++) {
            const struct ledger_row *other = &log->rows[k];

            if (row->state == ROW_ROTATED && other->state == ROW_ROTATED && row->mark.offset > row->mark.start &&
                row->mark.offset == other->mark.offset && row->mark.tail_sum == other->mark.tail_sum)
                return true;
        }
    }
    return false;
}

static void hint_at_snapshot(struct planner *planner, struct draft *draft, struct spot *copy, struct spot *original)
{
    const struct ledger_row *row = row_of(copy);
    const struct ledger_row *other = row_of(original);

    if (row->mark.first_sum == other->mark.first_sum && copy != draft->live && (is_unsent(row) || is_unsent(other)) &&
        may_be_snapshot(planner, draft, copy, original))
        draft_report(planner, draft, REPORT_SNAPSHOT, copy, (struct file_text){});
}

/* Once its original is packed or copied, no time shows that a snapshot is one, so both are sent. */
static void hint_at_snapshots(struct planner *planner, struct draft *draft)
{
    const struct listed_file **const files = planner->sorted;
    const bool takes_live = is_live_replaced(planner, draft);
    bool has_unsent = false;
    size_t count = 0;

    for (const struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        if (row->file != 0 && row->state <= ROW_ROTATED && row->mark.first_bytes > 0 &&
            (takes_live || spot_of(planner, row) != draft->live)) {
            files[count++] = spot_of(planner, row)->file;
            has_unsent |= is_unsent(row);
        }
    }
    /* Without a whole listing, a plan with new rows is held and made again. */
    if (!has_unsent || !draft->is_listed_whole || repeats_itself(draft->log))
        return;
    qsort_r(files, count, sizeof *files, compare_files, planner);
    for (size_t i = 0; i < count; i++) {
        for (size_t k = i + 1; k < count && k <= i + NEIGHBOURS; k++) {
            hint_at_snapshot(planner, draft, spot_at(planner, &files[i]), spot_at(planner, &files[k]));
            hint_at_snapshot(planner, draft, spot_at(planner, &files[k]), spot_at(planner, &files[i]));
        }
    }
}

void draft_give_hints(struct planner *planner, struct draft *draft)
{
    hint_at_snapshots(planner, draft);
    if (draft->log->standing != LOG_OURS || draft->log->old_shape != 0 || planner->has_failed)
        return;
    hint_at_late_lines(planner, draft);
    if (draft->live == nullptr || draft->live->owner != draft)
        return;
    hint_at_truncation(planner, draft);
    hint_at_expiry(planner, draft);
}
