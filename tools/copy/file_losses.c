/*
 * file_losses.c - losses at which the files only hint. A history without them can leave the same files, so these are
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
        if (row->state == ROW_ROTATED && row->is_finished && !row_was_packed(row) && later_ns != 0 &&
            row->modified_ns > later_ns && has_just_gone(draft, i)) {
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

/* The row of the live file, or else of the last rotation. Null if there is none. */
static const struct ledger_row *find_last_row(const struct ledger_log *log)
{
    const struct ledger_row *last = nullptr;

    for (const struct ledger_row *row = log->rows; row < log->rows + log->row_count; row++) {
        if (row_was_live(row) || (row->state <= ROW_ROTATED && (last == nullptr || !row_was_live(last))))
            last = row;
    }
    return last;
}

/* Whether the live file has got another name. A log that is rotated in that way has no file that is written over. */
static bool was_renamed(const struct planner *planner, const struct draft *draft)
{
    const struct ledger_row *before = find_last_row(draft->log);
    const struct ledger_row *row = before != nullptr ? &draft->plan->rows[before - draft->log->rows] : nullptr;

    return row != nullptr && row_was_live(before) && row->file != 0 && row->id == before->id &&
           spot_of(planner, row) != draft->live;
}

/*
 * A rotation's row has gone on in a file with a later time. That may be a later rotation with the same first lines,
 * which has taken the place of an expired one.
 */
static void hint_at_later_rotation(struct planner *planner, struct draft *draft, const struct ledger_row *before,
                                   const struct spot *spot)
{
    const struct file_status *status = &spot->file->status;

    if (row_was_live(before) || (before->mark.first_bytes == 0 && !row_is_unread(before)) ||
        status->modified_ns <= before->modified_ns || (before->gone_s == 0 && draft->is_calm))
        return;
    const bool has_grown = status->id == before->id && status->size > before->size;
    if (has_grown && was_renamed(planner, draft))
        return;
    /* A writer needs a moment to leave its file, and a compressor to pack it. */
    const bool is_first_archive = spot->is_packed && !row_was_packed(before);
    const bool is_same_rotation =
        (has_grown || is_first_archive) && !file_has_rested(before->modified_ns, status->modified_ns, ROTATION_NS);
    const bool is_explained = is_same_rotation || row_is_timed(planner, before, spot);

    if (!is_explained || (before->is_finished && draft_has_recurred(planner, draft, before, spot)))
        draft_report(planner, draft, REPORT_MAY_HAVE_EXPIRED, spot, (struct file_text){});
}

void draft_hint_at_losses(struct planner *planner, struct draft *draft)
{
    if (!has_own_ledger(draft) || planner->has_failed)
        return;
    for (size_t i = 0; i < draft->log->row_count; i++) {
        if (draft->plan->rows[i].file != 0)
            hint_at_later_rotation(planner, draft, &draft->log->rows[i], spot_of(planner, &draft->plan->rows[i]));
    }
    hint_at_late_lines(planner, draft);
    if (draft->live == nullptr || draft->live->owner != draft)
        return;
    hint_at_truncation(planner, draft);
    hint_at_expiry(planner, draft);
}

/* Whether lines of the file would be missing if it were a rotation of another log. */
static bool may_be_passed_over(const struct spot *spot)
{
    if (spot->owner == nullptr)
        return spot->tie.kin == KIN_NONE && spot->file->names->reason == NAME_NEAR;
    /* A backup that is a log of its own seems to grow if the next one begins alike. */
    return is_backup(spot) && spot == spot->owner->live && spot->row < spot->owner->log->row_count &&
           spot->file->status.modified_ns != spot->owner->log->rows[spot->row].modified_ns;
}

void draft_hint_at_namesake(struct planner *planner, struct draft *draft, const struct spot *spot)
{
    const struct ledger_log *log = draft->log;
    const struct ledger_row *before = may_be_passed_over(spot) && has_own_ledger(draft) ? find_last_row(log) : nullptr;
    const struct spot *live = draft->live;

    if (before == nullptr || spot->file->status.modified_ns < before->modified_ns)
        return;
    const size_t file = draft->plan->rows[before - log->rows].file;
    const bool goes_on = live != nullptr && file == live->file->number;
    /* The rotation has been found. A backup may still have later lines than the copy that has taken the row. */
    if (row_was_live(before) && file != 0 && !goes_on && !is_backup(spot))
        return;
    if (goes_on && (live->file->status.modified_ns == before->modified_ns || row_is_timed(planner, before, live)))
        return;
    /* A follower sees each new log while it is empty, and other logs can have longer names. */
    const bool is_likely =
        row_was_live(before) && before->mark.first_bytes > 0
            ? planner->texts->compare(spot->file, before, true).fit == FILE_FITS
            : (is_backup(spot) || !planner->input->follows) && planner->texts->start(spot->file).kind == FILE_IS_TEXT;
    if (is_likely)
        draft_report(planner, draft, REPORT_NAMESAKE, spot, (struct file_text){});
}
