/*
 * file_expiry.c - tells the copy of a rotated file from a new rotation that only fits its row.
 *
 * A rotation ends by deleting the oldest file. If that had only a banner, or the log has the same lines each day, the
 * newest rotation fits its row. Taking it for the heir would leave its lines out.
 */
#include "tools/copy/file_draft.h"

constexpr unsigned WITNESSES_MAX = 8; /* other files of the log that are compared */

/*
 * Expiry is likely if the row's text begins another file of the log too. It is possible if another row's text begins
 * the heir, which a quiet day's banner does as well.
 */
static enum expiry judge_by_texts(const struct planner *planner, const struct draft *draft,
                                  const struct ledger_row *row, const struct spot *heir)
{
    enum expiry expiry = EXPIRY_UNLIKELY;
    unsigned tries = 0;

    for (size_t i = draft->log->row_count; i-- > 0 && tries < WITNESSES_MAX;) {
        const struct ledger_row *other = &draft->plan->rows[i];
        const bool is_whole = other->state == ROW_ROTATED && other->is_finished;

        if (other == row || other->file == 0 || other->file == heir->file->number || other->state > ROW_ROTATED ||
            other->mark.first_sum != row->mark.first_sum)
            continue;
        tries++;
        if (planner->texts->compare(spot_of(planner, other)->file, row, false).fit == FILE_FITS)
            return EXPIRY_LIKELY;
        /* Any file of a log with a banner has only that for a moment. */
        if ((is_whole || other->mark.offset > other->mark.start + other->mark.first_bytes) &&
            planner->texts->compare(heir->file, other, false).fit == FILE_FITS)
            expiry = EXPIRY_POSSIBLE;
    }
    return expiry;
}

/* The first rotation with lines that has kept its row, or null. */
static const struct spot *oldest_kept(const struct planner *planner, const struct draft *draft)
{
    for (size_t i = 0; i < draft->log->row_count; i++) {
        const struct ledger_row *row = &draft->plan->rows[i];

        if (row->file != 0 && row->state <= ROW_ROTATED && row->mark.first_bytes > 0 &&
            row->id == draft->log->rows[i].id && spot_of(planner, row) != draft->live &&
            !is_deleted(spot_of(planner, row)))
            return spot_of(planner, row);
    }
    return nullptr;
}

/* Also true of a row whose file has gone earlier. */
static bool is_next_to_expire(const struct draft *draft, const struct ledger_row *row)
{
    const struct ledger_row *older = draft->log->rows;

    while (older->serial < row->serial && older->gone_s != 0)
        older++;
    return older->serial == row->serial;
}

/* An old rotation may also have been moved away, or packed anew by another program. */
static bool is_next_in_series(const char *path, const char *other)
{
    const bool are_packed = name_is_packed(path) && name_is_packed(other);

    return is_in_directory_of(path, other, false) &&
           (!are_packed || strcmp(path + name_unpacked_bytes(path), other + name_unpacked_bytes(other)) == 0);
}

enum expiry draft_judge_expiry(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                               const struct spot *heir)
{
    /* mv, gzip and logrotate keep the time of the last line. A place of 0.4.0 has no times. */
    if (row->state <= ROW_IDLE || draft->log->old_shape != 0 || heir->file->status.modified_ns <= row->modified_ns)
        return EXPIRY_UNLIKELY;
    const struct spot *oldest = oldest_kept(planner, draft);
    const bool is_oldest = oldest != nullptr && row_of(oldest) > row;
    /* Older files are packed first. */
    const bool was_packed =
        (row->is_finished && row->size != row->mark.offset) || (is_oldest && name_is_packed(path_of(oldest)));
    const bool is_first_archive = name_is_packed(path_of(heir)) && !was_packed;

    if (is_first_archive && (draft_is_calm(draft) || !row->is_finished))
        return EXPIRY_UNLIKELY;
    const enum expiry expiry = judge_by_texts(planner, draft, row, heir);
    if (expiry == EXPIRY_LIKELY && is_oldest && !is_first_archive && is_next_in_series(path_of(heir), path_of(oldest)))
        return EXPIRY_LIKELY;
    const bool may_be_chance =
        (is_short(row) || is_next_to_expire(draft, row)) && !is_first_archive && !draft_is_calm(draft);
    return expiry != EXPIRY_UNLIKELY || may_be_chance ? EXPIRY_POSSIBLE : EXPIRY_UNLIKELY;
}
