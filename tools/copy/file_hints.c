/*
 * file_hints.c - losses at which the files only hint. A history without a loss can leave the same files, so these are
 * mentioned and fail no run.
 */
#include "tools/copy/file_draft.h"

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

void draft_give_hints(struct planner *planner, struct draft *draft)
{
    if (draft->log->standing != LOG_OURS || draft->log->old_shape != 0 || planner->has_failed)
        return;
    hint_at_late_lines(planner, draft);
    if (draft->live == nullptr || draft->live->owner != draft)
        return;
    hint_at_truncation(planner, draft);
    hint_at_expiry(planner, draft);
}
