#include "tools/copy/file_draft.h"

#include "service/base/array.h"

constexpr uint64_t LARGE_BYTES = 1 << 20; /* of an archive that is not read while it is being written */
constexpr unsigned ORIGINALS_MAX = 8;     /* in other logs, that are compared with one new file */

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

bool draft_is_start_of(struct planner *planner, struct draft *draft, const struct spot *copy,
                       const struct spot *original)
{
    const struct file_text end = planner->texts->end(copy->file);
    struct file_text text = end;

    if (is_answer(draft, &end) && end.mark.first_bytes > 0)
        text = planner->texts->compare(original->file, &(struct ledger_row){.mark = end.mark}, false);
    if (is_answer(draft, &text) && (end.mark.first_bytes == 0 || text.fit == FILE_FITS))
        return true;
    /* If the original was truncated since it got its row, then the copy has to take that row at the next look. */
    if (original->owner != nullptr && row_of(original)->mark.first_bytes > 0 && !text.is_packed &&
        planner->texts->compare(original->file, row_of(original), false).fit != FILE_FITS)
        hold(draft);
    return false;
}

/* logrotate packs a file again after it has put the first archive aside. The second one has the file's time. */
static bool may_be_packed_again(const struct spot *archive, const struct spot *backup)
{
    return file_name_is_put_aside(path_of(backup)) &&
           archive->file->status.modified_ns <= backup->file->status.modified_ns;
}

/*
 * While the target was away, savelog's NAME.new can have become the log, and then an archive, which has the file's
 * time. All that is left of the open file is its first name, under which nothing was sent.
 */
static bool may_be_packed_as_other_log(const struct planner *planner, const struct spot *deleted,
                                       const struct spot *archive)
{
    return has_no_line_yet(planner->drafts[deleted->tie.log].log) && name_is_packed(path_of(archive)) &&
           archive->file->status.modified_ns == deleted->file->status.modified_ns;
}

/* Equal bytes alone make no copy, because a log can have the same lines each day. */
static bool may_be_original(const struct planner *planner, const struct spot *copy, const struct file_text *text,
                            const struct spot *original)
{
    const struct file_status *status = &original->file->status;
    const bool is_packed = text->is_packed || name_is_packed(path_of(copy));
    const bool is_related =
        is_tied(planner, copy, original->owner) ||
        (is_guest(planner, original, original->owner) && is_tied(planner, copy, &planner->drafts[original->tie.log]));
    /* Without a birth time, nothing shows since when a file that is still written has been there. */
    const bool was_before =
        earliest_ns(status) <= earliest_ns(&copy->file->status) || (status->born_ns == 0 && !is_packed);
    const bool is_rotation =
        original->tie.kin == KIN_ROTATED || (original->tie.kin == KIN_DISTANT && !name_is_temporary(path_of(original)));
    /* A snapshot is made while its original is written. A single line may be the banner of the log's next file. */
    const bool was_written_since = status->born_ns != 0 && status->modified_ns > copy->file->status.modified_ns &&
                                   copy->file->status.size > text->mark.start + text->mark.first_bytes;
    const bool is_in_use = !is_rotation || is_deleted(original) || was_written_since;

    if (is_spare(copy))
        return true;
    if (is_deleted(copy) && !is_related)
        return is_bare_archive(original) || may_be_packed_as_other_log(planner, copy, original);
    if (is_deleted(copy))
        return !is_packed || !name_is_packed(path_of(original)) ||
               file_names_are_alike(path_of(copy), path_of(original));
    if (is_related && file_names_are_alike(path_of(copy), path_of(original)) && copy->tie.kin != KIN_LIVE)
        return !is_deleted(original) || was_before;
    if (is_related && file_name_is_put_aside(path_of(original)) && copy->tie.kin != KIN_LIVE)
        return may_be_packed_again(copy, original);
    if (name_is_packed(path_of(original)) || !was_before)
        return false;
    /* A follower sees the copy that copytruncate makes under any name. It waits for the truncation, but not for long.
     */
    return is_packed || (is_in_use && (copy->tie.kin == KIN_LIVE ? !is_related : is_related));
}

bool draft_replace_original(struct planner *planner, struct draft *draft, struct spot *archive,
                            const struct file_text *text)
{
    for (struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        if (row->file == 0 || row->state > ROW_ROTATED || row->mark.first_sum != text->mark.first_sum)
            continue;
        struct spot *original = spot_of(planner, row);
        const bool is_made_of = may_be_packed_again(archive, original) || file_name_is_put_aside(path_of(archive)) ||
                                file_names_are_alike(path_of(archive), path_of(original));
        if (!is_made_of || original == draft->live || !draft_is_start_of(planner, draft, original, archive))
            continue;
        const struct file_text sent = planner->texts->compare(archive->file, row, true);
        const struct file_text end = planner->texts->end(original->file);
        if (!is_answer(draft, &sent) || sent.fit != FILE_FITS)
            continue;
        draft_claim(draft, row, archive);
        draft_stamp(row, archive, &sent.mark);
        (void)draft_add_row(planner, draft, original, ROW_COPY, &end.mark);
        return true;
    }
    return false;
}

const struct spot *draft_find_original(struct planner *planner, struct draft *draft, const struct draft *other,
                                       const struct spot *copy, const struct file_text *text, unsigned *tries)
{
    const bool is_own_log = other == draft;

    for (size_t i = other->plan->row_count; i-- > 0 && (is_own_log || *tries < ORIGINALS_MAX);) {
        const struct ledger_row *row = &other->plan->rows[i];
        const bool begins_alike = row->mark.first_sum == text->mark.first_sum || text->kind == FILE_HAS_NO_LINE ||
                                  (row->mark.first_bytes == 0 && row->size > 0 && is_own_log);

        if (!begins_alike || row->file == 0 || row == other->seeker || row->file == copy->file->number ||
            !may_be_original(planner, copy, text, spot_of(planner, row)))
            continue;
        *tries += !is_own_log;
        const bool is_at_work = text->is_packed && copy->file->status.size > LARGE_BYTES && is_young(planner, copy);
        if (is_at_work || draft_is_start_of(planner, draft, copy, spot_of(planner, row)))
            return spot_of(planner, row);
    }
    return nullptr;
}
