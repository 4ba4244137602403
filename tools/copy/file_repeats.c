/* file_repeats.c - files that are sent although their lines may have been sent before. They are mentioned. */
#include "tools/copy/file_draft.h"

constexpr uint64_t SAMPLE_LINES = 64; /* more than a banner has */
constexpr size_t NEIGHBOURS = 3;      /* with the same first line, that are compared with a file on either side */

static bool is_unsent(const struct ledger_row *row)
{
    return row->serial == 0 && !row->is_finished && row->mark.offset == row->mark.start;
}

/* An editor can rename the log to a backup, and write it anew. Others rotate to NAME.bak. */
static void hint_at_edit(struct planner *planner, struct draft *draft, const struct ledger_row *before,
                         const struct spot *backup)
{
    const struct spot *live = draft->live;

    if (before->state > ROW_IDLE || before->mark.first_bytes == 0 || !is_backup(backup) || live == nullptr ||
        live->owner != draft || !is_unsent(row_of(live)) || row_of(live)->mark.first_bytes == 0)
        return;
    if (before->mark.first_sum == row_of(live)->mark.first_sum || fnmatch("*~", path_of(backup), 0) == 0 ||
        (before->id == backup->file->status.id && made_ns(&live->file->status) < backup->file->status.changed_ns))
        draft_report(planner, draft, REPORT_EDITED, live, (struct file_text){});
}

/* The ledger forgets a rotation soon after it has gone, so one that is restored looks new. */
static void hint_at_older_files(struct planner *planner, struct draft *draft)
{
    const struct listed_file *last = nullptr; /* of the rotations that were sent */
    uint64_t first_ns = 0;

    for (size_t i = 0; i < draft->plan->row_count; i++) {
        const struct ledger_row *row = &draft->plan->rows[i];

        if (first_ns == 0 && i < draft->log->row_count && row->state <= ROW_ROTATED &&
            (row->file != 0 || row_was_live(row)))
            first_ns = draft->log->rows[i].modified_ns;
        if (row->file == 0 || row->state == ROW_COPY)
            continue;
        const struct spot *spot = spot_of(planner, row);
        const bool has_earlier_date = last != nullptr && file_name_has_earlier_date(spot->file, last);
        const bool is_out_of_turn =
            is_unsent(row) && (row->modified_ns < first_ns || (draft->is_calm && spot->is_packed));

        if (!row->is_finished && row->mark.first_bytes > 0 && spot != draft->live &&
            (has_earlier_date || is_out_of_turn))
            draft_report(planner, draft, REPORT_OLDER, spot, (struct file_text){});
        if (i < draft->log->row_count && !has_earlier_date && spot != draft->live)
            last = spot->file;
    }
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

/* One line without a time is taken for a banner. */
static bool may_be_snapshot(struct planner *planner, struct draft *draft, struct spot *copy, struct spot *original)
{
    const struct file_text *sample = sample_of(planner, copy);
    const bool has_fewer_lines = sample->fit == FILE_IS_SHORT;

    return (sample->mark.offset > sample->mark.start + sample->mark.first_bytes || is_timed(planner, copy)) &&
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
            !spot_of(planner, row)->is_packed)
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

/* The rest of the live file, and the late lines of a rotation, are in no snapshot that is sent with them. */
static bool may_repeat_lines(const struct draft *draft, const struct spot *spot)
{
    const struct ledger_row *row = row_of(spot);

    return is_unsent(row) || (!row->is_finished && spot != draft->live);
}

static void hint_at_snapshot(struct planner *planner, struct draft *draft, struct spot *copy, struct spot *original)
{
    const struct ledger_row *row = row_of(copy);
    const struct ledger_row *other = row_of(original);

    if (row->mark.first_sum != other->mark.first_sum || copy == draft->live ||
        !(may_repeat_lines(draft, copy) || may_repeat_lines(draft, original)) ||
        !may_be_snapshot(planner, draft, copy, original))
        return;
    const bool may_be_chance =
        (original == draft->live && !is_live_replaced(planner, draft)) || repeats_itself(draft->log);
    if (!may_be_chance || is_timed(planner, copy))
        draft_report(planner, draft, REPORT_SNAPSHOT, copy, (struct file_text){});
}

/* Once its original is packed or copied, no time shows that a snapshot is one, so both are sent. */
static void hint_at_snapshots(struct planner *planner, struct draft *draft)
{
    const struct listed_file **const files = planner->sorted;
    bool has_unsent = false;
    size_t count = 0;

    for (const struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        if (row->file != 0 && row->state <= ROW_ROTATED && row->mark.first_bytes > 0 &&
            spot_of(planner, row)->file->sent.first_bytes == 0) {
            files[count++] = spot_of(planner, row)->file;
            has_unsent |= may_repeat_lines(draft, spot_of(planner, row));
        }
    }
    /* Without a whole listing, a plan with new rows is held and made again. */
    if (!has_unsent || !draft->is_listed_whole)
        return;
    qsort_r(files, count, sizeof *files, compare_files, planner);
    for (size_t i = 0; i < count; i++) {
        for (size_t k = i + 1; k < count && k <= i + NEIGHBOURS; k++) {
            hint_at_snapshot(planner, draft, spot_at(planner, &files[i]), spot_at(planner, &files[k]));
            hint_at_snapshot(planner, draft, spot_at(planner, &files[k]), spot_at(planner, &files[i]));
        }
    }
}

void draft_hint_at_repeats(struct planner *planner, struct draft *draft)
{
    hint_at_snapshots(planner, draft);
    if (!has_own_ledger(draft) || planner->has_failed)
        return;
    for (size_t i = 0; i < draft->log->row_count; i++) {
        if (draft->plan->rows[i].file != 0)
            hint_at_edit(planner, draft, &draft->log->rows[i], spot_of(planner, &draft->plan->rows[i]));
    }
    hint_at_older_files(planner, draft);
}
