/*
 * file_expiry.c - tells the copy of a rotated file from a new rotation that only fits its row.
 *
 * A rotation ends by deleting the oldest file. If that had only a banner, or the log has the same lines each day, the
 * newest rotation fits its row. Taking it for the heir would leave its lines out.
 */
#include "tools/copy/file_draft.h"

constexpr unsigned WITNESSES_MAX = 8; /* other files of the log that are compared */

bool draft_has_recurred(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                        const struct spot *heir)
{
    unsigned tries = 0;

    for (size_t i = draft->plan->row_count; i-- > 0 && tries < WITNESSES_MAX;) {
        const struct ledger_row *other = &draft->plan->rows[i];

        if (other->serial == row->serial || other->file == 0 || other->file == heir->file->number ||
            other->state > ROW_ROTATED || other->mark.first_sum != row->mark.first_sum)
            continue;
        tries++;
        if (planner->texts->compare(spot_of(planner, other)->file, row, false).fit == FILE_FITS)
            return true;
    }
    return false;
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

/* An old rotation may also have been moved away, or packed anew by another program. */
static bool is_next_in_series(const struct spot *spot, const struct spot *earlier)
{
    const char *path = path_of(spot);
    const char *other = path_of(earlier);
    const bool are_packed = name_is_packed(path) && name_is_packed(other);

    return is_in_directory_of(path, other, false) && !file_name_has_earlier_date(spot->file, earlier->file) &&
           (!are_packed || strcmp(path + name_unpacked_bytes(path), other + name_unpacked_bytes(other)) == 0);
}

bool draft_has_expired(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                       const struct spot *heir)
{
    /* mv, gzip and logrotate keep the time of the last line. A place of 0.4.0 has no times. */
    if (row->state <= ROW_IDLE || draft->log->old_shape != 0 || heir->file->status.modified_ns <= row->modified_ns)
        return false;
    /* A follower would have forgotten the row by now. */
    if (row->gone_s != 0 && planner->input->now_ns / FILE_SECOND_NS > row->gone_s + GONE_S)
        return !has_time_before(planner, heir, row->mark.offset);
    const struct spot *oldest = oldest_kept(planner, draft);
    if (oldest == nullptr || row_of(oldest) < row)
        return false;
    /* Older files are packed first. */
    const bool was_packed = row_was_packed(row) || oldest->is_packed;

    return (was_packed || !heir->is_packed) && is_next_in_series(heir, oldest) &&
           draft_has_recurred(planner, draft, row, heir);
}
