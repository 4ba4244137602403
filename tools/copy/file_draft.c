#include "tools/copy/file_draft.h"

#include "service/base/array.h"

void draft_report(struct planner *planner, const struct draft *draft, enum report_kind kind, const struct spot *spot,
                  struct file_text text)
{
    struct file_plan *plan = planner->plan;

    if (!ARRAY_RESERVE(&plan->reports, &plan->report_capacity, plan->report_count + 1)) {
        planner->has_failed = true;
        return;
    }
    plan->reports[plan->report_count++] =
        (struct plan_report){kind, (size_t)(draft - planner->drafts), spot != nullptr ? spot->file : nullptr, text};
}

static bool may_be_truncated_into(const struct planner *planner, const struct spot *live, const struct spot *spot)
{
    const struct ledger_row *before = &live->owner->log->rows[live->row];

    return spot != live && spot->file->status.modified_ns >= before->modified_ns &&
           planner->texts->compare(spot->file, before, false).fit == FILE_FITS && !row_is_timed(planner, before, live);
}

bool draft_is_calm(const struct planner *planner, const struct draft *draft)
{
    const struct spot *live = draft->live;

    if (live == nullptr || live->owner != draft || live->row >= draft->log->row_count ||
        draft->log->rows[live->row].state > ROW_IDLE)
        return false;
    const struct ledger_row *before = &draft->log->rows[live->row];
    if (before->mark.first_bytes == 0 || live->file->status.modified_ns == before->modified_ns)
        return true;
    for (const struct spot *spot = draft->spots; spot != nullptr; spot = spot->next) {
        if (spot->owner == nullptr && may_be_truncated_into(planner, live, spot))
            return false;
    }
    for (const struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        if (row->file != 0 && may_be_truncated_into(planner, live, spot_of(planner, row)))
            return false;
    }
    return true;
}

void draft_drop(struct planner *planner, struct ledger_row *row)
{
    if (row->file != 0)
        spot_of(planner, row)->owner = nullptr;
    row->serial = row->file = 0;
}

void draft_claim(struct draft *draft, struct ledger_row *row, struct spot *spot)
{
    row->id = spot->file->status.id;
    row->file = spot->file->number;
    row->gone_s = 0;
    spot->owner = draft;
    spot->row = (size_t)(row - draft->plan->rows);
}

void draft_stamp(struct ledger_row *row, const struct spot *spot, const struct file_mark *mark)
{
    row->mark = *mark;
    row->uncounted = row->ahead.offset = 0;
    row->size = spot->file->status.size;
    if (row->earlier_write_ns == 0)
        row->earlier_write_ns = row->modified_ns;
    row->modified_ns = spot->file->status.modified_ns;
    row->is_finished = row->state >= ROW_COPY || row->size == 0;
}

struct ledger_row *draft_add_row(struct planner *planner, struct draft *draft, struct spot *spot, enum row_state state,
                                 const struct file_mark *mark)
{
    struct log_plan *plan = draft->plan;

    if (!ARRAY_RESERVE(&plan->rows, &plan->row_capacity, plan->row_count + 1)) {
        planner->has_failed = true;
        return nullptr;
    }
    struct ledger_row *row = &plan->rows[plan->row_count++];
    *row = (struct ledger_row){.state = state};
    draft_claim(draft, row, spot);
    draft_stamp(row, spot, mark);
    return row;
}
