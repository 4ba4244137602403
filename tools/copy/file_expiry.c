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
            other->state == ROW_COPY || other->mark.first_sum != row->mark.first_sum)
            continue;
        tries++;
        if (planner->texts->compare(spot_of(planner, other)->file, row, false).fit == FILE_FITS)
            return true;
    }
    return false;
}

/* The time of an archive is that of its last line only if the compressor has set it back. */
static bool has_kept_time(const struct spot *spot)
{
    return !spot->is_packed || spot->file->status.modified_ns < spot->file->status.born_ns;
}

/*
 * Of the rotations with lines that have kept their identity or their time, the oldest, or null. Rows are in the order
 * of their age, except for those from before the first start, so a time that is certain overrides that order.
 * Sets *is_older if one of them is older than `gone`.
 */
static const struct spot *oldest_kept(const struct planner *planner, const struct draft *draft,
                                      const struct ledger_row *gone, bool *is_older)
{
    const struct spot *oldest = nullptr;

    for (size_t i = 0; i < draft->log->row_count; i++) {
        const struct ledger_row *before = &draft->log->rows[i];
        const struct ledger_row *row = &draft->plan->rows[i];
        const struct spot *spot = row->file != 0 ? spot_of(planner, row) : nullptr;

        if (spot == nullptr || spot == draft->live || is_deleted(spot) || row->state == ROW_COPY ||
            row->mark.first_bytes == 0 || (row->id != before->id && row->modified_ns != before->modified_ns))
            continue;
        *is_older |= row < gone && (row->modified_ns <= gone->modified_ns || !has_kept_time(spot));
        oldest = oldest == nullptr || row->modified_ns < row_of(oldest)->modified_ns ? spot : oldest;
    }
    return oldest;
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

/* If the live file was rotated and had the row's text too, the newest rotation is its own or a later one. */
static bool is_needed_by_live(const struct draft *draft, const struct ledger_row *row, const struct spot *heir)
{
    for (size_t i = 0; i < draft->log->row_count && heir == draft->newest; i++) {
        const struct ledger_row *live = &draft->plan->rows[i];

        if (row_was_live(live) && live->serial != 0 && live->file == 0 && live->mark.offset == row->mark.offset &&
            live->mark.tail_sum == row->mark.tail_sum && heir->file->status.modified_ns >= live->modified_ns)
            return true;
    }
    return false;
}

bool draft_has_expired(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                       const struct spot *heir)
{
    /* mv, gzip and logrotate keep the time of the last line. A place of 0.4.0 has no times. */
    if (row->state <= ROW_IDLE || draft->log->old_shape != 0 || heir->file->status.modified_ns <= row->modified_ns)
        return false;
    /* A follower would have forgotten such a row by now. */
    const bool is_stale = row->gone_s != 0 && planner->input->now_ns / FILE_SECOND_NS > row->gone_s + GONE_S;
    if (is_stale || heir == draft->live || is_needed_by_live(draft, row, heir))
        return !row_is_timed(planner, row, heir);
    bool has_older = false;
    const struct spot *oldest = oldest_kept(planner, draft, row, &has_older);
    if (has_older || (oldest != nullptr && !is_next_in_series(heir, oldest)))
        return false;
    /* An archive gets no late lines. So one that has kept a later time is made of another file. */
    if (row_was_packed(row) && heir->is_packed && has_kept_time(heir) && !row_is_timed(planner, row, heir))
        return true;
    /* Older files are packed first. */
    return oldest != nullptr && (row_was_packed(row) || oldest->is_packed || !heir->is_packed) &&
           draft_has_recurred(planner, draft, row, heir);
}
