/* file_copies.c - rule 3: a copy waits while its original exists. */
#include "tools/copy/file_draft.h"

constexpr uint64_t LARGE_BYTES = 1 << 20; /* of an archive that is not read while it is being written */
constexpr unsigned ORIGINALS_MAX = 8;     /* in other logs, that are compared with one new file */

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
    return backup->is_put_aside && archive->file->status.modified_ns <= backup->file->status.modified_ns;
}

/*
 * While the target was away, savelog's NAME.new can have become the log, and then an archive, which has the file's
 * time. All that is left of the open file is its first name, under which nothing was sent.
 */
static bool may_be_packed_as_other_log(const struct planner *planner, const struct spot *deleted,
                                       const struct spot *archive)
{
    return has_no_line_yet(planner->drafts[deleted->tie.log].log) && archive->is_packed &&
           archive->file->status.modified_ns == deleted->file->status.modified_ns;
}

/* Equal bytes alone make no copy, because a log can have the same lines each day. */
static bool may_be_original(const struct planner *planner, const struct spot *copy, const struct file_text *text,
                            const struct spot *original)
{
    const struct file_status *status = &original->file->status;
    const bool is_packed = text->is_packed || copy->is_packed;
    const bool is_related =
        is_tied(planner, copy, original->owner) ||
        (is_guest(planner, original, original->owner) && is_tied(planner, copy, &planner->drafts[original->tie.log]));
    /* A single line may be the banner of the log's next file. */
    const bool may_be_snapshot =
        !is_packed && status->born_ns != 0 && copy->file->status.size > text->mark.start + text->mark.first_bytes;
    /* A snapshot may be written over an older one. Without a birth time, nothing shows since when a file is there. */
    const bool was_before = earliest_ns(status) <= earliest_ns(&copy->file->status) ||
                            (may_be_snapshot && status->born_ns < copy->file->status.modified_ns) ||
                            (status->born_ns == 0 && !is_packed);
    const bool is_rotation =
        original->tie.kin == KIN_ROTATED || (original->tie.kin == KIN_DISTANT && !name_is_temporary(path_of(original)));
    const bool was_written_since = may_be_snapshot && status->modified_ns > copy->file->status.modified_ns;
    const bool is_in_use = !is_rotation || is_deleted(original) || was_written_since;

    if (is_spare(copy))
        return true;
    if (is_deleted(copy) && !is_related)
        return is_bare_archive(original) || may_be_packed_as_other_log(planner, copy, original);
    if (is_deleted(copy))
        return !is_packed || !original->is_packed || are_named_alike(copy, original);
    if (is_related && are_named_alike(copy, original) && copy->tie.kin != KIN_LIVE)
        return !is_deleted(original) || was_before;
    if (is_related && original->is_put_aside && copy->tie.kin != KIN_LIVE)
        return may_be_packed_again(copy, original);
    if (original->is_packed || !was_before)
        return false;
    /* A follower sees the copy that copytruncate makes under any name. It waits for the truncation, but not for long.
     */
    return is_packed || (is_in_use && (copy->tie.kin == KIN_LIVE ? !is_related : is_related));
}

bool draft_replace_original(struct planner *planner, struct draft *draft, struct spot *longer,
                            const struct file_text *text)
{
    for (struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        if (row->file == 0 || row->state > ROW_ROTATED || row->mark.first_sum != text->mark.first_sum)
            continue;
        struct spot *shorter = spot_of(planner, row);
        const uint64_t born_ns = longer->file->status.born_ns;
        const bool is_made_of =
            is_deleted(longer)
                ? shorter->is_packed && born_ns != 0 && born_ns <= shorter->file->status.modified_ns
                : may_be_packed_again(longer, shorter) || longer->is_put_aside || are_named_alike(longer, shorter);
        if (!is_made_of || shorter == draft->live || !draft_is_start_of(planner, draft, shorter, longer))
            continue;
        const struct file_text sent = planner->texts->compare(longer->file, row, true);
        const struct file_text end = planner->texts->end(shorter->file);
        if (!is_answer(draft, &sent) || sent.fit != FILE_FITS)
            continue;
        draft_claim(draft, row, longer);
        draft_stamp(row, longer, &sent.mark);
        (void)draft_add_row(planner, draft, shorter, ROW_COPY, &end.mark);
        return true;
    }
    return false;
}

const struct spot *draft_find_original(struct planner *planner, struct draft *draft, const struct draft *other,
                                       const struct spot *copy, const struct file_text *text, unsigned *tries)
{
    const bool is_own_log = other == draft;
    const bool may_be_of_any_archive = is_spare(copy) || is_deleted(copy);

    for (size_t i = other->plan->row_count; i-- > 0 && (is_own_log || *tries < ORIGINALS_MAX);) {
        const struct ledger_row *row = &other->plan->rows[i];
        const bool begins_alike = row->mark.first_sum == text->mark.first_sum || text->kind == FILE_HAS_NO_LINE ||
                                  (row->mark.first_bytes == 0 && row->size > 0 && is_own_log);

        if (!begins_alike || row->file == 0 || row == other->seeker || row->file == copy->file->number)
            continue;
        const struct spot *original = spot_of(planner, row);
        /* All archives of a log with a banner begin alike, so they are ruled out quickly. */
        if ((original->is_packed && !may_be_of_any_archive && !are_named_alike(copy, original)) ||
            !may_be_original(planner, copy, text, original))
            continue;
        *tries += !is_own_log;
        const bool is_at_work = text->is_packed && copy->file->status.size > LARGE_BYTES && is_young(planner, copy);
        if (is_at_work || draft_is_start_of(planner, draft, copy, original))
            return original;
    }
    return nullptr;
}

static bool is_archive_of_deleted(const struct planner *planner, const struct spot *copy, const struct spot *original)
{
    return is_deleted(original) && copy->is_packed && is_tied(planner, copy, original->owner);
}

/*
 * A file that has only a banner, or only lines that a job prints each time, looks like a copy too. So a copy is named,
 * unless it is the archive of the rotation beside it, or has more than a banner and lines with times.
 */
static void report_copy(struct planner *planner, const struct spot *copy, const struct spot *original,
                        struct file_text end)
{
    const bool is_of_live = original->tie.kin == KIN_LIVE;
    const bool is_its_archive =
        !is_of_live && are_named_alike(copy, original) && is_in_directory_of(path_of(copy), path_of(original), false);
    if (end.mark.first_bytes == 0 || is_its_archive || is_archive_of_deleted(planner, copy, original))
        return;
    const bool is_related = is_tied(planner, copy, original->owner);
    const bool is_certain = is_related && is_timed(planner, copy);
    const bool may_be_truncated = is_of_live && is_related && !is_spare(copy) && !is_certain &&
                                  original->file->status.modified_ns > copy->file->status.changed_ns;
    const bool is_short = end.mark.offset < FILE_SHORT_BYTES;

    if (!is_certain || is_short)
        draft_report(planner, original->owner, may_be_truncated && is_short ? REPORT_SHORT_COPY : REPORT_COPY, copy,
                     end);
}

bool draft_waits_as_copy(struct planner *planner, struct draft *draft, struct spot *spot, struct draft *near,
                         const struct file_text *text)
{
    const bool looks_like_copy = text->is_packed || spot->is_packed || is_spare(spot);
    const bool begins_log = draft->plan->row_count == 0;
    const bool is_new_in_follow = begins_log && planner->input->follows && is_young(planner, spot);
    const bool may_be_of_any_log = (begins_log && looks_like_copy) || is_bare_archive(spot) || is_deleted(spot);
    const bool searches_others = text->kind == FILE_IS_TEXT && (may_be_of_any_log || is_new_in_follow);
    const struct spot *original = nullptr;
    unsigned tries = 0;

    if (looks_like_copy || spot != near->live)
        original = draft_find_original(planner, near, near, spot, text, &tries);
    for (const struct spot *guest = near->has_guest && spot != near->live ? near->spots : nullptr;
         guest != nullptr && original == nullptr; guest = guest->next) {
        if (guest->owner != nullptr && guest->owner != near)
            original = draft_find_original(planner, near, guest->owner, spot, text, &tries);
    }
    for (size_t i = 0; searches_others && original == nullptr && i < planner->input->log_count; i++) {
        if (&planner->drafts[i] != near && (may_be_of_any_log || planner->drafts[i].log->row_count > 0))
            original = draft_find_original(planner, near, &planner->drafts[i], spot, text, &tries);
    }
    if (original == nullptr)
        return false;
    planner->spots[original->file->number - 1].has_archive |= is_archive_of_deleted(planner, spot, original);
    original->owner->plan->is_unsure |= is_young(planner, spot) && !is_deleted(spot);
    if (is_young(planner, spot) || is_deleted(spot))
        return true;
    const struct file_text end = planner->texts->end(spot->file);
    const struct ledger_row *row = row_of(original);
    /* Until the original has sent these lines, the copy may be all that is left of them in a moment. */
    const bool is_sent = row->mark.offset >= end.mark.offset || !row_has_work(row, original->file);
    const bool has_grown = !planner->input->follows && row->size != original->file->status.size;
    original->owner->plan->is_unsure |= !is_sent && (row->serial == 0 || has_grown);
    if (end.error != 0 || !is_sent)
        return true;
    report_copy(planner, spot, original, end);
    (void)draft_add_row(planner, original->owner, spot, ROW_COPY, &end.mark);
    return true;
}
