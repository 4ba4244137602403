/* file_heirs.c - finds the file of each row of the ledger. */
#include "tools/copy/file_draft.h"

/* ---- rule 1: a file goes on under any name, while it begins with the bytes that were sent ---- */

/* Without a birth time, a new file can have the identity of a deleted one. */
static bool may_be_other_file(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                              const struct spot *spot)
{
    const bool is_of_other_log = spot->tie.kin != KIN_NONE && &planner->drafts[spot->tie.log] != draft &&
                                 planner->drafts[spot->tie.log].log->standing == LOG_OURS;
    const bool has_come_back = spot == draft->live && (row->state > ROW_IDLE || row->gone_s != 0);

    return spot->file->status.born_ns == 0 && is_short(row) && (is_of_other_log || has_come_back);
}

/*
 * The usual comparison misses an edit in the middle of a large file that has also grown. So all that was sent is
 * compared when the file has doubled, and when its writer seems to have left it. A deleted file is compared through its
 * heir.
 */
static bool is_edited(struct planner *planner, struct draft *draft, const struct ledger_row *row,
                      const struct spot *spot)
{
    const struct file_status *status = &spot->file->status;
    const bool is_left = row->state == ROW_LIVE && state_of(planner, draft, spot) != ROW_LIVE;

    if (!row->mark.has_sum || row->mark.offset <= FILE_SMALL_BYTES || is_deleted(spot) ||
        !(is_left || row_has_doubled(row, status->size)))
        return false;
    /* Otherwise the log is held, and the next plan would read the file again. */
    draft->needs_whole_listing = true;
    if (!draft->is_listed_whole)
        return false;
    const struct file_text text = planner->texts->compare(spot->file, row, true);
    return is_answer(draft, &text) && text.fit != FILE_FITS;
}

/* True if the row's file, which has another size or time by now, still begins with what was sent. */
static bool still_fits(struct planner *planner, struct draft *draft, struct ledger_row *row, struct spot *spot)
{
    const struct file_status *status = &spot->file->status;
    const bool has_grown = status->size > row->size;
    const struct file_text text = planner->texts->compare(spot->file, row, !has_grown && row->is_finished);

    /* The attempt to send it will say why the file cannot be read. */
    if (!is_answer(draft, &text)) {
        row->is_finished = false;
        return true;
    }
    if (text.fit != FILE_FITS)
        return false;
    /* It may have been truncated and filled again, which only its copy can show. */
    draft->needs_whole_listing |= row->state <= ROW_IDLE && row->mark.offset < FILE_SMALL_BYTES;
    if (has_grown && row->uncounted == 0 && row->state <= ROW_ROTATED && !text.is_packed &&
        !row_has_doubled(row, status->size))
        return true;
    spot->has_same_bytes = row->state <= ROW_ROTATED && status->size == row->size &&
                           status->modified_ns > row->modified_ns && row->mark.has_sum &&
                           (text.is_packed ? row->is_finished : text.mark.offset == status->size);
    row->state = has_grown ? MIN(row->state, ROW_ROTATED) : row->state;
    draft_stamp(row, spot, &text.mark);
    return true;
}

static void follow_row(struct planner *planner, struct draft *draft, struct ledger_row *row)
{
    const struct listed_file *file = file_listing_find(planner->input->listing, row->id);
    struct spot *spot = file != nullptr ? &planner->spots[file->number - 1] : nullptr;
    if (spot == nullptr || spot->owner == draft || may_be_other_file(planner, draft, row, spot) ||
        is_edited(planner, draft, row, spot))
        return;
    /* A compressor sets the time back when it has finished. A large one that was left out has no mark. */
    const bool is_same_archive = spot->is_packed && row->is_finished && file->status.born_ns != 0 &&
                                 (file->status.modified_ns < row->modified_ns || row_is_unread(row));
    const bool is_unchanged = file->status.size == row->size && row->uncounted == 0 &&
                              (file->status.modified_ns == row->modified_ns || is_same_archive);
    const bool is_wanted_now = row->state == ROW_LEFT_OUT && spot->is_matched && draft->log->begins == FROM_START;
    /*
     * A name that has never had a line only prepares files, as savelog's NAME.new does. So the file belongs to the log
     * whose name it has got. If it is deleted by now, it must be compared with that log's archives like a new file.
     */
    const bool is_handed_over =
        has_no_line_yet(draft->log) &&
        (is_guest(planner, spot, draft) || (is_deleted(spot) && file->status.size > 0 && draft->live == nullptr));
    /* A chain of cp can write the next rotation over an empty one. The file may then take that one's row. */
    const bool was_spent = row->state == ROW_COPY ||
                           (row->state > ROW_IDLE && row->mark.first_bytes == 0 && is_tied(planner, spot, draft) &&
                            !name_is_temporary(path_of(spot)) && spot != draft->live);

    spot->is_changed |= !is_unchanged;
    if (is_wanted_now || is_handed_over || (!is_unchanged && was_spent)) {
        draft_drop(planner, row);
    } else if (is_unchanged || (row->mark.first_bytes > 0 && still_fits(planner, draft, row, spot))) {
        draft_claim(draft, row, spot);
        row->modified_ns = is_unchanged ? file->status.modified_ns : row->modified_ns;
    } else if (row->mark.first_bytes == 0 && spot == draft->live) {
        /* It becomes a new file, after any copy that was made of it. If it is empty again, there must be such a copy.
         */
        if (file->status.size > 0)
            draft_drop(planner, row);
    } else if (row->mark.first_bytes == 0) {
        const struct file_text text = planner->texts->start(file);

        if (!is_answer(draft, &text) || text.kind > FILE_IS_TEXT) {
            draft_drop(planner, row);
            return;
        }
        row->state = MIN(row->state, ROW_ROTATED);
        draft_claim(draft, row, spot);
        draft_stamp(row, spot, &text.mark);
    }
}

/* ---- rule 2: otherwise a new file that begins with all of them takes its row ---- */

/*
 * copytruncate has copied the file, and we have then sent lines that were written before the truncation. A later file
 * with the same first line was begun after those lines. If it was written over an older one, its birth shows nothing.
 */
static bool is_overtaken(const struct draft *draft, const struct ledger_row *row, const struct spot *copy)
{
    const struct file_status *status = &copy->file->status;
    const bool has_time = row->uncounted == 0 && draft->log->old_shape == 0;
    const uint64_t begun_ns = copy->is_changed ? status->modified_ns : earliest_ns(status);

    /* Nothing of a known copy is sent. The mark must not go back then, for another copier may still have the file. */
    if (row->state > ROW_IDLE && copy->owner != nullptr)
        return false;
    return copy != draft->live && row->file == 0 && row->gone_s == 0 &&
           status->changed_ns + ROTATION_NS >= row->modified_ns &&
           (has_time ? begun_ns <= row->modified_ns : !is_old(draft, copy));
}

/*
 * A file with only a banner can be deleted just when another log appears that has the same banner. A file that was
 * mirrored, or moved from another disk, differs from a new log: it has kept a time from before it was made.
 */
static bool may_be_new_log(const struct planner *planner, const struct ledger_row *row, const struct spot *spot)
{
    const struct file_status *status = &spot->file->status;

    return spot->tie.kin == KIN_LIVE && !spot->is_packed && status->modified_ns >= made_ns(status) &&
           row->mark.offset < FILE_SMALL_BYTES && is_gone(planner, row);
}

/* The rules are the stricter, the less the file's name and the row's bytes say. */
static bool may_inherit(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                        const struct spot *spot)
{
    const struct file_status *status = &spot->file->status;
    const bool is_related = is_tied(planner, spot, draft);
    const struct ledger_log *other = planner->drafts[spot->tie.log].log;
    /* An olddir below one log can also have the rotations of a namesake. */
    const bool names_other_log =
        spot->tie.kin > KIN_DISTANT ||
        (spot->tie.kin == KIN_DISTANT && strcmp(basename(other->path), basename(draft->log->path)) != 0);
    const bool is_of_other_log = names_other_log && other->standing != LOG_NEW && !is_bare_archive(spot) &&
                                 !(name_is_temporary(draft->log->path) && spot->tie.kin == KIN_ROTATED);
    const bool was_its_file = row->state <= ROW_IDLE && row->gone_s == 0 && draft->log->standing == LOG_OURS;

    if (is_related)
        return spot != draft->live || was_its_file || !is_short(row);
    if ((is_of_other_log && !row->is_guest) || row->gone_s != 0 || draft->log->standing != LOG_OURS ||
        (is_spare(spot) ? status->changed_ns : made_ns(status)) < row->modified_ns)
        return false;
    /* The next day's file may begin with the banner that was all of an idle one. */
    const bool may_be_next_day = row->state == ROW_IDLE && (spot->is_matched || !spot->is_packed);
    return !is_short(row) || (row->mark.offset + row->uncounted > row->mark.start && !may_be_next_day &&
                              (status->born_ns != 0 || !spot->is_matched));
}

/*
 * If only a banner was sent of a live file that is gone, the log's next file fits the row as well as a copy does. A
 * copy is written in one go, and rsync or an editor then renames it. This decides only about a report.
 */
static bool may_be_next_file(const struct planner *planner, const struct ledger_row *row, const struct spot *heir,
                             const struct file_text *text)
{
    const struct file_status *status = &heir->file->status;
    const uint64_t sent_bytes = text->mark.offset - text->mark.start;
    const bool is_live = heir->tie.kin == KIN_LIVE;
    const bool has_grown_slowly =
        status->born_ns != 0 && status->modified_ns > status->born_ns + (is_live ? FILE_REST_NS : ROTATION_NS);

    if (!is_gone(planner, row) || row->state > ROW_IDLE || sent_bytes >= FILE_SHORT_BYTES || text->is_packed ||
        status->modified_ns <= row->modified_ns)
        return false;
    if (!is_live)
        return has_grown_slowly;
    /* A rename within one tick of the clock does not show. Only a single line is then taken for a banner. */
    const bool was_renamed = status->changed_ns > status->modified_ns;
    return !was_renamed && (has_grown_slowly || sent_bytes <= text->mark.first_bytes);
}

/* A banner also fits the rotations and snapshots of other days, which go on with lines of their own. */
static bool cannot_have_grown(const struct ledger_row *row, const struct spot *heir)
{
    const bool is_older = heir->file->status.modified_ns < row->modified_ns && row->mark.has_sum;
    const bool is_over = row->state == ROW_ROTATED && row->is_finished;

    return row->state == ROW_COPY || (is_over && (is_older || (row->gone_s != 0 && is_short(row))));
}

static bool inherit(struct planner *planner, struct draft *draft, struct ledger_row *row, struct spot *spot,
                    enum file_fit wanted)
{
    if (!is_free(spot) || !may_inherit(planner, draft, row, spot) ||
        (wanted == FILE_IS_SHORT && !is_overtaken(draft, row, spot)))
        return false;
    struct file_text text = planner->texts->compare(spot->file, row, true);
    if (!is_answer(draft, &text) || text.fit != wanted)
        return false;
    if (!is_tied(planner, spot, draft) && may_be_new_log(planner, row, spot)) {
        if (spot->owner == nullptr)
            draft_report(planner, draft, REPORT_NEW_OR_COPY, spot, text);
        return false;
    }
    if (draft_has_expired(planner, draft, row, spot))
        return false;
    /* A banner also fits the archive that is being made of another file. */
    const bool has_kept_time = row->state == ROW_ROTATED && spot->file->status.modified_ns == row->modified_ns;
    if (wanted == FILE_IS_SHORT || (row->mark.offset < FILE_SMALL_BYTES && row->state != ROW_COPY && !has_kept_time)) {
        const struct file_text start = planner->texts->start(spot->file);

        draft->seeker = row;
        const bool is_copy =
            spot != draft->live && draft_find_original(planner, draft, draft, spot, &start, &(unsigned){0}) != nullptr;
        draft->seeker = nullptr;
        if (is_copy)
            return false;
    }
    if (wanted == FILE_IS_SHORT && (text = planner->texts->end(spot->file), !is_answer(draft, &text)))
        return false;
    if (text.error == EBADMSG && is_young(planner, spot)) {
        hold(draft);
        return false;
    }
    const bool is_same_text = !text.is_packed && text.mark.offset == spot->file->status.size;
    const bool must_be_equal = cannot_have_grown(row, spot);
    const bool needs_end = (must_be_equal || row->state == ROW_LEFT_OUT) && !is_same_text;
    const struct file_text end = needs_end ? planner->texts->end(spot->file) : text;
    if (must_be_equal && end.mark.offset != text.mark.offset)
        return false;
    /* The row's own file may have moved to a directory below, and this one may only begin like it. */
    draft->needs_whole_listing = true;
    if (may_be_next_file(planner, row, spot, &text)) {
        draft->has_doubt = true;
        draft_report(planner, draft, REPORT_SAME_BANNER, spot, text);
    }
    if (spot->owner != nullptr)
        draft_drop(planner, row_of(spot));
    if (row->file != 0)
        spot_of(planner, row)->owner = nullptr;
    row->state = end.mark.offset != text.mark.offset ? MIN(row->state, ROW_ROTATED) : row->state;
    draft_claim(draft, row, spot);
    draft_stamp(row, spot, &text.mark);
    return true;
}

/* A deleted file that is still open is read to its end first. */
static bool seeks_heir(const struct planner *planner, const struct ledger_row *row)
{
    const struct spot *spot = row->file != 0 ? spot_of(planner, row) : nullptr;

    return row->serial != 0 && row->mark.first_bytes > 0 &&
           (spot == nullptr || (is_deleted(spot) && !row_has_work(row, spot->file)));
}

static bool is_draining(const struct planner *planner, const struct ledger_row *row)
{
    return row->file != 0 && row->mark.first_bytes > 0 && is_deleted(spot_of(planner, row)) &&
           !seeks_heir(planner, row);
}

void draft_follow_rows(struct planner *planner, struct draft *draft)
{
    struct log_plan *plan = draft->plan;

    /* After a crash, two rows can have one identity. The later one is right. */
    for (size_t i = plan->row_count; i-- > 0;) {
        struct ledger_row *row = &plan->rows[i];

        follow_row(planner, draft, row);
        if (is_draining(planner, row))
            draft->draining_sum = row->mark.first_sum + 1;
    }
}

static int compare_lengths(const void *a, const void *b)
{
    const struct ledger_row *left = *(struct ledger_row *const *)a;
    const struct ledger_row *right = *(struct ledger_row *const *)b;

    if ((left->state == ROW_COPY) != (right->state == ROW_COPY))
        return left->state == ROW_COPY ? 1 : -1;
    if (left->mark.offset != right->mark.offset)
        return left->mark.offset > right->mark.offset ? -1 : 1;
    return left->serial < right->serial ? -1 : 1;
}

/* The order in which the files of a log are tried as heirs. */
enum rank : uint8_t {
    RANK_ROTATED,
    RANK_PUT_ASIDE, /* if logrotate's backup took the row, the archive that was made in its stead would be sent again */
    RANK_TEMPORARY, /* renamecopy's NAME.tmp has later lines than any rotation, but a copy may have a later time */
    RANK_LIVE,
    RANK_COPY, /* if a snapshot took the row, the file that has its lines too would be sent in full */
    RANK_COUNT
};

static enum rank rank_of(const struct draft *draft, const struct spot *spot)
{
    if (spot == draft->live)
        return RANK_LIVE;
    if (spot->is_put_aside)
        return RANK_PUT_ASIDE;
    if (name_is_temporary(path_of(spot)))
        return RANK_TEMPORARY;
    return spot->owner != nullptr ? RANK_COPY : RANK_ROTATED;
}

/*
 * A live file that was truncated or replaced may begin with the same banner again. A copy that goes on differently
 * shows it, and so does the archive of a file that is gone.
 */
static void take_over_from_live(struct planner *planner, struct draft *draft, struct spot *copy)
{
    struct spot *live = draft->live;

    if (live == nullptr || live->owner != draft || live->row >= draft->log->row_count || copy->owner != nullptr)
        return;
    struct ledger_row *row = row_of(live);
    const struct ledger_row *before = &draft->log->rows[live->row];
    const bool is_archive = copy->is_packed && is_gone(planner, before);
    /* Without a birth time, nothing shows that the live file is older than an archive, so that is no copy of it. */
    const bool is_sent_anyway = is_archive || (copy->is_packed && live->file->status.born_ns == 0);

    if (row->mark.first_bytes == 0 || before->mark.offset >= FILE_SMALL_BYTES || is_old(draft, copy) ||
        live->file->status.modified_ns == before->modified_ns || !(is_archive || is_tied(planner, copy, draft)) ||
        copy->file->status.changed_ns + ROTATION_NS < before->modified_ns ||
        planner->texts->compare(copy->file, before, true).fit != FILE_FITS ||
        (!is_sent_anyway && draft_is_start_of(planner, draft, copy, live)))
        return;
    const struct ledger_row now = *row;

    *row = *before;
    row->file = now.file;
    if (!inherit(planner, draft, row, copy, FILE_FITS))
        *row = now;
}

/*
 * A rotation that has kept a row's time is its heir. Then the longest row chooses first, because a file that fits it
 * may fit a shorter one too. Each takes the oldest file.
 */
void draft_find_heirs(struct planner *planner, struct draft *draft)
{
    struct log_plan *plan = draft->plan;
    size_t count = 0;
    size_t rotated_count = 0;
    size_t seeker_count = 0;

    for (enum rank rank = 0; rank < RANK_COUNT; rank++) {
        for (const struct spot *spot = draft->spots; spot != nullptr; spot = spot->next) {
            if (is_free(spot) && rank_of(draft, spot) == rank)
                planner->sorted[count++] = spot->file;
        }
        if (rank == RANK_ROTATED && count > 0) {
            (void)file_names_order(planner->sorted, count, nullptr, 0);
            rotated_count = count;
            draft->newest = &planner->spots[planner->sorted[count - 1]->number - 1];
        }
    }
    struct ledger_row **seekers = count > 0 ? calloc(plan->row_count + 1, sizeof *seekers) : nullptr;
    planner->has_failed |= count > 0 && seekers == nullptr;
    for (size_t i = 0; seekers != nullptr && i < plan->row_count; i++) {
        if (seeks_heir(planner, &plan->rows[i]))
            seekers[seeker_count++] = &plan->rows[i];
    }
    if (seeker_count > 1)
        qsort(seekers, seeker_count, sizeof *seekers, compare_lengths);
    for (size_t i = 0; i < seeker_count; i++) {
        for (size_t k = 0; k < rotated_count && seeks_heir(planner, seekers[i]); k++) {
            if (planner->sorted[k]->status.modified_ns == seekers[i]->modified_ns && seekers[i]->state != ROW_COPY)
                (void)inherit(planner, draft, seekers[i], &planner->spots[planner->sorted[k]->number - 1], FILE_FITS);
        }
    }
    for (enum file_fit wanted = FILE_FITS; wanted >= FILE_IS_SHORT; wanted--) {
        for (size_t i = 0; i < seeker_count; i++) {
            for (size_t k = 0; k < count && seeks_heir(planner, seekers[i]); k++)
                (void)inherit(planner, draft, seekers[i], &planner->spots[planner->sorted[k]->number - 1], wanted);
        }
    }
    free(seekers);
    for (size_t k = 0; k < count; k++)
        take_over_from_live(planner, draft, &planner->spots[planner->sorted[k]->number - 1]);
}

/* A file that has all the text of a deleted one begins no log before that is read, because it may then take the row. */
static void hold_later_heir(struct planner *planner, const struct ledger_row *row, const struct spot *spot)
{
    struct draft *own = spot->tie.kin != KIN_NONE ? &planner->drafts[spot->tie.log] : nullptr;

    if (own != nullptr && own->log->standing == LOG_NEW && spot->owner == nullptr &&
        planner->texts->start(spot->file).mark.first_sum == row->mark.first_sum &&
        draft_is_start_of(planner, own, spot_of(planner, row), spot))
        hold(own);
}

void draft_find_unrelated_heirs(struct planner *planner, struct draft *draft, size_t free_count)
{
    const struct spot *live = draft->live;
    const bool is_live_heir = live != nullptr && live->owner == draft && live->row < draft->log->row_count &&
                              is_gone(planner, &draft->log->rows[live->row]);

    for (size_t k = 0; k < free_count && is_live_heir; k++)
        take_over_from_live(planner, draft, &planner->spots[planner->sorted[k]->number - 1]);
    for (struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        for (size_t k = 0; k < free_count && is_draining(planner, row); k++)
            hold_later_heir(planner, row, &planner->spots[planner->sorted[k]->number - 1]);
        for (size_t k = 0; k < free_count && row->gone_s == 0 && seeks_heir(planner, row); k++)
            (void)inherit(planner, draft, row, &planner->spots[planner->sorted[k]->number - 1], FILE_FITS);
    }
}
