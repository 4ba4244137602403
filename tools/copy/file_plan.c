#include "tools/copy/file_plan.h"

#include "service/base/array.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "tools/copy/file_draft.h"

constexpr uint64_t DOUBT_NS = FILE_SECOND_NS / 10; /* between the two looks that must miss a file */
constexpr uint64_t ALL_GONE_S = 7 * 86'400;        /* if no file of the log can be read, as on a disk that is away */
constexpr unsigned RETRIES_MAX = 4;                /* of a listing, so that a log that keeps changing is sent too */

/* ---- rule 4: every other file that an argument matches, or that is a new rotation, is sent from its start ---- */

/* A large archive is not read, because that would delay the first start. Its size must then identify its text. */
static void skip(struct planner *planner, struct draft *draft, struct spot *spot, enum row_state state)
{
    const bool is_large_archive = spot->is_packed && spot->file->status.size > FILE_SMALL_BYTES;
    const struct file_text end = is_large_archive ? (struct file_text){} : planner->texts->end(spot->file);
    struct ledger_row *row = draft_add_row(planner, draft, spot, state, &end.mark);

    (void)is_answer(draft, &end);
    if (row != nullptr)
        row->is_finished = true;
}

/* For rule 5. The row's file had the log's name and is deleted, and no other file has all its lines. */
static void report_deleted(struct planner *planner, struct draft *draft, const struct ledger_row *row)
{
    const struct spot *spot = spot_of(planner, row);
    const struct spot *live = draft->live;

    if (live == nullptr || row->mark.first_bytes == 0 || spot->has_archive)
        return;
    /* An editor renames its new file over the old one. */
    const struct file_status *status = &live->file->status;
    const bool is_edit =
        (status->modified_ns <= spot->file->status.changed_ns && status->size > 0) ||
        (planner->texts->start(live->file).mark.first_sum == row->mark.first_sum && is_timed(planner, spot));
    if (is_edit)
        draft_report(planner, draft, REPORT_REWRITTEN, nullptr, (struct file_text){.mark = row->mark});
    else
        draft_report(planner, draft, REPORT_OUT_OF_SIGHT, live, (struct file_text){});
}

/* The row of a deleted file has gone on in its archive. What a late writer adds needs a row of its own. */
static void admit_late_lines(struct planner *planner, struct draft *draft, struct spot *spot)
{
    const struct ledger_row sent = {.mark = spot->file->sent};

    if (spot->file->status.size > sent.mark.offset && draft->log->standing == LOG_OURS &&
        planner->texts->compare(spot->file, &sent, false).fit == FILE_FITS)
        (void)draft_add_row(planner, draft, spot, ROW_ROTATED, &sent.mark);
}

static void admit(struct planner *planner, struct spot *spot, const struct file_ties *ties)
{
    struct draft *near = &planner->drafts[ties->near.log];
    /* A rotation that the copy has not seen can only exist if the live file has changed. */
    const bool is_usual_place = near->log->directory[0] != '\0' &&
                                strncmp(path_of(spot), near->log->directory, strlen(near->log->directory)) == 0;
    /* renamecopy moves the log to NAME.tmp for a moment, and only then is a new one created. */
    const bool is_scratch = name_is_temporary(path_of(spot)) &&
                            (file_has_rested(spot->file->status.changed_ns, planner->input->now_ns, ROTATION_NS) ||
                             (near->live != nullptr && near->live->file->status.born_ns < spot->file->status.born_ns));
    const bool is_apart = is_scratch || (near->is_calm && !is_usual_place);
    const struct file_tie tie = is_apart ? ties->apart : ties->near;
    struct draft *draft = tie.kin != KIN_NONE ? &planner->drafts[tie.log] : nullptr;

    if (is_deleted(spot) && spot->file->sent.first_bytes > 0) {
        admit_late_lines(planner, near, spot);
        return;
    }
    /* A log that was truncated and has the same lines again only seems calm, so its copy is named there too. */
    if (draft == nullptr && !is_scratch) {
        const struct file_text text = planner->texts->start(spot->file);

        if (is_answer(near, &text) && text.kind == FILE_IS_TEXT)
            (void)draft_waits_as_copy(planner, near, spot, near, &text);
    }
    if (draft == nullptr || near->log->standing == LOG_UNREAD || draft->log->standing == LOG_UNREAD ||
        (draft->log->standing == LOG_NEW && planner->has_unread_log))
        return;
    if (tie.kin != KIN_LIVE && is_old(draft, spot)) {
        const bool was_dealt_with = draft->log->old_shape != 0 || draft->log->begins != FROM_START;

        if (was_dealt_with || !spot->is_matched) {
            skip(planner, draft, spot, was_dealt_with ? ROW_ROTATED : ROW_LEFT_OUT);
            return;
        }
    }
    const bool is_empty = spot->file->status.size == 0 && !spot->is_packed;
    struct file_text text = is_empty ? (struct file_text){} : planner->texts->start(spot->file);
    const bool is_readable = is_answer(draft, &text) && text.kind <= FILE_IS_TEXT;
    /* logrotate's backup cannot wait for a deleted file: if it has more lines, they come before those of later files.
     */
    if (is_readable && draft->draining_sum == text.mark.first_sum + 1 && !spot->is_put_aside) {
        draft->has_deferred = true;
        return;
    }
    if (is_readable && draft_waits_as_copy(planner, draft, spot, near, &text))
        return;
    if (is_young(planner, spot) && !is_deleted(spot)) {
        const bool is_unfinished =
            is_readable && (text.is_packed || text.error != 0) && planner->texts->end(spot->file).error != 0;
        const bool may_become_copy =
            draft->plan->row_count == 0 && planner->input->follows && (is_empty || is_spare(spot));

        /* logrotate keeps a new file private for a moment. The later files of the log wait for it. */
        if (is_unfinished || (text.error == EACCES && draft->plan->row_count > 0 && !draft->is_calm))
            hold(draft);
        if (is_unfinished || may_become_copy || (text.error == EACCES && draft->plan->row_count > 0)) {
            draft->plan->is_unsure = true;
            return;
        }
    }
    if (is_readable) {
        spot->tie = tie;
        if ((text.is_packed || is_deleted(spot)) && draft_replace_original(planner, draft, spot, &text))
            return;
        const struct ledger_row *row = draft_add_row(planner, draft, spot, ROW_ROTATED, &text.mark);
        if (row != nullptr && is_deleted(spot) && strcmp(path_of(spot), draft->log->path) == 0)
            report_deleted(planner, draft, row);
    } else if (!is_deleted(spot)) {
        draft->has_unread |= text.error != 0;
        draft_report(planner, draft, REPORT_UNREADABLE, spot, text);
    }
}

/* Originals get their rows before the files that may be their copies. */
enum turn : uint8_t { TURN_LIVE, TURN_MOVED_ASIDE, TURN_ROTATED, TURN_PACKED, TURN_SPARE, TURN_DELETED, TURN_COUNT };

static enum turn turn_of(const struct planner *planner, const struct spot *spot)
{
    const struct draft *near = &planner->drafts[spot->tie.log];

    if (is_deleted(spot))
        return TURN_DELETED;
    if (is_spare(spot))
        return spot->tie.kin == KIN_DISTANT && (near->live != nullptr || near->log->row_count > 0) ? TURN_MOVED_ASIDE
                                                                                                   : TURN_SPARE;
    return spot->is_packed ? TURN_PACKED : spot->tie.kin == KIN_LIVE ? TURN_LIVE : TURN_ROTATED;
}

static int compare_serials(const void *a, const void *b)
{
    const uint64_t left = ((const struct ledger_row *)a)->serial - 1;
    const uint64_t right = ((const struct ledger_row *)b)->serial - 1;

    return (left > right) - (left < right);
}

static bool is_new(const struct ledger_row *row)
{
    return row->serial == 0 && row->file != 0;
}

/* A deferred file may turn out to be a rotation with lines of its own, and no later file may overtake it. */
static void defer_new_rows(struct planner *planner, struct draft *draft)
{
    for (struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        const bool is_never_sent = row->state >= ROW_COPY || (row->is_finished && row->size > 0);

        if (is_new(row) && !is_never_sent)
            draft_drop(planner, row);
    }
    draft->plan->is_unsure = true;
}

static bool is_empty_archive(const struct planner *planner, const struct spot *spot)
{
    return spot->is_packed && row_of(spot)->mark.first_bytes == 0 &&
           planner->texts->end(spot->file).mark.first_bytes == 0;
}

static bool needs_no_sending(const struct planner *planner, const struct ledger_row *row)
{
    return (row->is_finished && row->size > 0) || is_empty_archive(planner, spot_of(planner, row));
}

/* Gives serials to the new rotations that are to be sent, or to the others. False if their order is unknown. */
static bool order_rotations(struct planner *planner, struct draft *draft, bool are_sent)
{
    const struct listed_file *known = nullptr;
    size_t count = 0;

    for (const struct ledger_row *row = draft->plan->rows; row < draft->plan->rows + draft->plan->row_count; row++) {
        const struct spot *spot = row->file != 0 ? spot_of(planner, row) : nullptr;

        if (spot == nullptr || spot->tie.kin == KIN_LIVE || name_is_temporary(path_of(spot)))
            continue;
        if (is_new(row) && needs_no_sending(planner, row) != are_sent)
            planner->sorted[count++] = spot->file;
        else if (row < draft->plan->rows + draft->log->row_count && row->state != ROW_COPY)
            known = spot->file;
    }
    const bool is_ordered =
        file_names_order(planner->sorted, count, known, draft->live != nullptr ? draft->live->file->status.born_ns : 0);
    for (size_t i = 0; i < count; i++)
        row_of(&planner->spots[planner->sorted[i]->number - 1])->serial = ++draft->serial;
    return is_ordered;
}

/* Gives the new rows their serials: the rotated files first, then renamecopy's NAME.tmp, and the live file last. */
static void order_rows(struct planner *planner, struct draft *draft)
{
    struct ledger_row *const rows = draft->plan->rows;

    if (draft->has_deferred)
        defer_new_rows(planner, draft);
    for (size_t i = 0; i < draft->plan->row_count; i++)
        draft->needs_whole_listing |= is_new(&rows[i]);
    (void)order_rotations(planner, draft, false);
    if (!order_rotations(planner, draft, true)) {
        draft->plan->is_held = true;
        draft_report(planner, draft, REPORT_UNORDERED, &planner->spots[planner->sorted[0]->number - 1],
                     (struct file_text){});
    }
    for (size_t i = 0; i < 2 * draft->plan->row_count; i++) {
        struct ledger_row *row = &rows[i % draft->plan->row_count];

        if (is_new(row) && (spot_of(planner, row)->tie.kin != KIN_LIVE || i >= draft->plan->row_count))
            row->serial = ++draft->serial;
    }
}

/* ---- rule 5: what the files do not show is reported ---- */

/* A log without a line has no bytes by which to know its copy, so any later rotation explains its loss. */
static bool has_rotation_since(const struct draft *draft, const struct ledger_row *row)
{
    for (const struct spot *spot = draft->spots; spot != nullptr; spot = spot->next) {
        if (spot != draft->live && spot->file->status.changed_ns >= row->modified_ns &&
            (spot->owner == nullptr || row_of(spot)->serial == 0 || row_of(spot)->state == ROW_COPY ||
             made_ns(&spot->file->status) > row->modified_ns))
            return true;
    }
    return false;
}

/* This decides only about a report. A lock file that has had a line counts as a log. */
static bool seems_to_have_stayed_empty(const struct draft *draft, const struct ledger_row *row)
{
    return row->mark.first_bytes == 0 && (file_name_is_lock(draft->log->path) || has_rotation_since(draft, row));
}

static bool expects_lines(const struct ledger_row *row)
{
    return row->gone_s == 0 && (row->state <= ROW_IDLE || !row->is_finished);
}

static enum report_kind loss_of(const struct planner *planner, const struct draft *draft, const struct ledger_row *row)
{
    const struct listed_file *file = file_listing_find(planner->input->listing, row->id);
    const bool was_idle = row->state == ROW_IDLE && row->is_finished;

    /* PostgreSQL can have a file for each weekday, which it truncates after a week. Most edits keep the first line. */
    if (was_idle && file != nullptr && planner->texts->start(file).mark.first_sum != row->mark.first_sum)
        return REPORT_IDLE_REUSED;
    /* The access time does not show a touch, because copytruncate can read and truncate in one tick of the clock. */
    if (file != nullptr && file->status.size == 0 && row->size == 0)
        return REPORT_STILL_EMPTY;
    if (file != nullptr || (draft->live != nullptr && row->state <= ROW_IDLE))
        return REPORT_REWRITTEN;
    return was_idle ? REPORT_IDLE_GONE : REPORT_GONE;
}

static void judge_missing(struct planner *planner, struct draft *draft, struct ledger_row *row)
{
    draft->needs_whole_listing = true;
    if (expects_lines(row) && !name_is_temporary(draft->log->path) && !seems_to_have_stayed_empty(draft, row)) {
        draft->has_doubt = true;
        draft_report(planner, draft, loss_of(planner, draft, row), nullptr, (struct file_text){.mark = row->mark});
    }
    row->gone_s = MAX(planner->input->now_ns / FILE_SECOND_NS, 1);
    if (row->mark.first_bytes == 0)
        draft_drop(planner, row);
}

/*
 * The log's file has got a name that no rule knows, so a file that has appeared beside it may be a rotation too. If it
 * has gone to a directory below the log's, the next one may have gone to another. A ring writes over earlier files.
 */
static void suspect_strangers(struct planner *planner, struct draft *draft, const struct spot *moved, uint64_t since_ns)
{
    const char *own = draft->log->path;

    for (const struct spot *spot = planner->spots; spot < planner->spots + planner->spot_count; spot++) {
        const char *path = path_of(spot);
        const bool are_below = is_in_directory_of(path, own, true) && !is_in_directory_of(path, own, false) &&
                               !is_in_directory_of(path_of(moved), own, false);

        if (spot->owner != nullptr || spot->tie.kin != KIN_NONE || spot->file->names->reason != NAME_NEAR ||
            (made_ns(&spot->file->status) < since_ns && !spot->is_changed) || basename(path)[0] == '.' ||
            !(are_below || is_in_directory_of(path, path_of(moved), false)))
            continue;
        const struct file_text text = planner->texts->start(spot->file);
        if (text.error == 0 && text.kind != FILE_IS_TEXT)
            continue;
        const bool is_copy = text.error == 0 && draft_is_start_of(planner, draft, spot, moved);
        draft_report(planner, draft, is_copy ? REPORT_COPY : REPORT_STRANGER, spot, text);
    }
}

/* Brings the state of a row that has a file up to date. */
static void judge_present(struct planner *planner, struct draft *draft, struct ledger_row *row, uint64_t since_ns)
{
    const struct spot *spot = spot_of(planner, row);
    const struct file_status *status = &spot->file->status;
    const bool is_related = is_tied(planner, spot, draft);
    const bool was_live = row->state <= ROW_IDLE;

    draft->needs_whole_listing |= spot->tie.kin < KIN_ROTATED;
    if (!is_deleted(spot))
        row->is_guest = is_guest(planner, spot, draft);
    if (row->state >= ROW_COPY)
        return;
    /* If a copy has taken the file's old row, the same bytes are sent again and nothing is missing. */
    if (spot->has_same_bytes && !is_new(row) && was_live) {
        /* A write sets the time before the size. */
        draft->has_doubt = true;
        draft_report(planner, draft, status->size < FILE_SHORT_BYTES ? REPORT_SAME_BYTES : REPORT_TOUCHED, spot,
                     (struct file_text){.mark = row->mark});
    }
    if (is_deleted(spot) && row_has_work(row, spot->file)) {
        draft->plan->is_unsure = true;
        return;
    }
    row->state = state_of(planner, draft, spot);
    if (row->state != ROW_ROTATED)
        return;
    draft->needs_whole_listing |= was_live;
    if (was_live && !is_deleted(spot) && !is_related)
        suspect_strangers(planner, draft, spot, MIN(since_ns, status->changed_ns));
    if (was_live && is_deleted(spot))
        report_deleted(planner, draft, row);
}

static void judge(struct planner *planner, struct draft *draft)
{
    struct log_plan *plan = draft->plan;
    const uint64_t now_ns = planner->input->now_ns;
    bool has_file = false;

    draft_hint_at_losses(planner, draft);
    draft_hint_at_repeats(planner, draft);
    for (size_t i = 0; i < plan->row_count; i++) {
        struct ledger_row *row = &plan->rows[i];

        if (row->file != 0)
            judge_present(planner, draft, row, i < draft->log->row_count ? draft->log->rows[i].modified_ns : 0);
        else if (row->serial != 0 && row->gone_s == 0)
            judge_missing(planner, draft, row);
        has_file |= row->file != 0;
    }
    for (struct ledger_row *row = plan->rows; row < plan->rows + plan->row_count; row++) {
        if (row->gone_s != 0 &&
            now_ns / FILE_SECOND_NS > row->gone_s + (has_file && !draft->has_unread ? GONE_S : ALL_GONE_S))
            draft_drop(planner, row);
    }
    /* A look can meet a rotation halfway, so a loss counts only if a later look agrees. */
    const uint64_t doubt_ns = draft->log->notes.doubt_ns != 0 ? draft->log->notes.doubt_ns : now_ns;
    plan->notes.doubt_ns = draft->has_doubt ? doubt_ns : 0;
    if (draft->has_doubt && !file_has_rested(doubt_ns, now_ns, DOUBT_NS))
        hold(draft);
}

/* ---- the whole ---- */

static void note_listed(struct planner *planner, const struct listed_file *file, struct file_tie tie)
{
    for (const struct listed_name *name = file->names; name != nullptr && tie.kin != KIN_NONE; name = name->next) {
        if (!name->is_former)
            planner->plan->logs[tie.log].notes.listing_sum +=
                crc64_sum(file->status.id, name->path, strlen(name->path));
    }
}

/*
 * Directories are listed one after another, so a file that is rotated meanwhile can be missing or have an old name.
 * That has not happened if the listing before has shown the same names. copytruncate changes no name in the log's
 * directory, so the time of the olddir must be the same too.
 */
static bool is_listed_whole(const struct draft *draft)
{
    const struct log_notes *before = &draft->log->notes;

    return draft->log->is_searched &&
           (draft->plan->notes.listing_sum == before->listing_sum || before->retries >= RETRIES_MAX);
}

static void begin_draft(struct planner *planner, struct draft *draft)
{
    const struct ledger_log *log = draft->log;
    struct log_plan *plan = draft->plan;

    if (!ARRAY_RESERVE(&plan->rows, &plan->row_capacity, log->row_count)) {
        planner->has_failed = true;
        return;
    }
    for (size_t i = 0; i < log->row_count; i++) {
        plan->rows[plan->row_count] = log->rows[i];
        plan->rows[plan->row_count++].file = 0;
        draft->serial = log->rows[i].serial;
    }
    draft->old_ns = log->standing == LOG_NEW || log->old_shape != 0 ? log->since_ns : 0;
    /* The live file may have been rotated since the start, while the target was down. */
    for (const struct spot *spot = draft->spots; spot != nullptr && log->standing == LOG_NEW; spot = spot->next) {
        for (const struct listed_name *name = spot->file->names; name != nullptr; name = name->next) {
            if (name->is_former && spot != draft->live && strcmp(name->path, log->path) == 0)
                draft->old_ns = MIN(draft->old_ns, spot->file->status.modified_ns - 1);
        }
    }
    for (struct spot *spot = draft->spots; spot != nullptr && log->standing == LOG_NEW; spot = spot->next) {
        if (log->begins == FROM_END && spot->file->first_end.first_bytes > 0 && !is_old(draft, spot) &&
            draft_add_row(planner, draft, spot, ROW_LIVE, &spot->file->first_end) != nullptr) {
            *row_of(spot) = (struct ledger_row){++draft->serial, spot->file->status.id, spot->file->first_end};
            spot->owner = nullptr;
        }
    }
    draft->is_listed_whole = is_listed_whole(draft);
    draft_follow_rows(planner, draft);
}

/* The rows of another machine or path count if one of their files is here under a name of the log. */
static void check_origin(struct planner *planner, struct draft *draft)
{
    for (const struct spot *spot = draft->spots; spot != nullptr; spot = spot->next) {
        for (size_t i = 0; i < draft->plan->row_count; i++) {
            if (draft->plan->rows[i].id == spot->file->status.id || draft->log->rows[i].id == spot->file->status.id)
                return;
        }
    }
    for (size_t i = 0; i < draft->plan->row_count; i++)
        draft_drop(planner, &draft->plan->rows[i]);
    draft->plan->is_held = true;
    draft->needs_whole_listing = draft->spots != nullptr;
    if (draft->spots != nullptr && draft->log->is_searched)
        draft_report(planner, draft, REPORT_FOREIGN, draft->spots, (struct file_text){});
}

static void end_draft(struct draft *draft)
{
    struct log_plan *plan = draft->plan;
    bool is_wanted = draft->log->standing != LOG_NEW;

    if (plan->row_count > 1)
        qsort(plan->rows, plan->row_count, sizeof *plan->rows, compare_serials);
    while (plan->row_count > 0 && plan->rows[plan->row_count - 1].serial == 0)
        plan->row_count--;
    for (size_t i = 0; i < plan->row_count; i++) {
        const struct ledger_row *row = &plan->rows[i];

        INVARIANT(i == 0 || row[-1].serial < row->serial);
        INVARIANT(row->mark.start <= row->mark.offset && (row->mark.first_bytes > 0 || row->uncounted == 0));
        /* A file that is not there has been judged, and a copy is never sent. */
        INVARIANT(plan->is_held || (row->file != 0) == (row->gone_s == 0));
        INVARIANT(row->state != ROW_COPY || row->is_finished);
        is_wanted |= row->state <= ROW_IDLE || !row->is_finished;
    }
    plan->row_count = is_wanted ? plan->row_count : 0;
    plan->lacks_listing = draft->needs_whole_listing && !draft->is_listed_whole;
    if (plan->lacks_listing)
        hold(draft);
    plan->is_held |= draft->log->standing == LOG_UNREAD;
    plan->notes.retries = plan->lacks_listing ? draft->log->notes.retries + 1 : 0;
    plan->notes.needs_search =
        draft->needs_whole_listing || ((plan->is_held || plan->is_unsure) && draft->log->notes.needs_search);
    plan->notes.doubt_ns = plan->is_held ? plan->notes.doubt_ns : 0;
}

static void make(struct planner *planner, const struct file_ties *ties)
{
    struct draft *const end = planner->drafts + planner->input->log_count;
    size_t free_count = 0;

    for (const struct listed_file *file = planner->input->listing->files; file != nullptr; file = file->hh.next) {
        const struct file_ties *own = &ties[file->number - 1];
        struct spot *spot = &planner->spots[file->number - 1];
        const char *path = file->names->path;

        *spot = (struct spot){file,
                              own->near,
                              .stem_sum = file_name_stem_sum(path),
                              .is_packed = name_is_packed(path),
                              .is_put_aside = file_name_is_put_aside(path),
                              .is_matched = own->is_matched};
        note_listed(planner, file, own->near);
        note_listed(planner, file, own->apart);
        if (spot->tie.kin != KIN_NONE) {
            struct draft *draft = &planner->drafts[spot->tie.log];

            spot->next = draft->spots;
            draft->spots = spot;
            draft->live = spot->tie.kin == KIN_LIVE ? spot : draft->live;
        }
    }
    for (struct draft *draft = planner->drafts; draft < end; draft++)
        begin_draft(planner, draft);
    for (struct draft *draft = planner->drafts; draft < end && !planner->has_failed; draft++) {
        if (draft->plan->row_count > 0)
            draft_find_heirs(planner, draft);
        if (draft->log->standing == LOG_FOREIGN)
            check_origin(planner, draft);
    }
    for (const struct spot *spot = planner->spots; spot < planner->spots + planner->spot_count; spot++) {
        if (is_free(spot))
            planner->sorted[free_count++] = spot->file;
    }
    for (struct draft *draft = planner->drafts; draft < end; draft++) {
        draft_find_unrelated_heirs(planner, draft, free_count);
        draft->is_calm = draft_is_calm(planner, draft);
    }
    for (const struct spot *spot = planner->spots; spot < planner->spots + planner->spot_count; spot++) {
        if (spot->owner != nullptr && is_guest(planner, spot, spot->owner))
            planner->drafts[spot->tie.log].has_guest = true;
    }
    for (enum turn turn = 0; turn < TURN_COUNT; turn++) {
        for (struct spot *spot = planner->spots; spot < planner->spots + planner->spot_count; spot++) {
            if (spot->owner == nullptr && spot->tie.kin != KIN_NONE && turn_of(planner, spot) == turn)
                admit(planner, spot, &ties[spot - planner->spots]);
        }
    }
    for (size_t i = 0; i < planner->spot_count; i++) {
        if (ties[i].namesake.kin != KIN_NONE)
            draft_hint_at_namesake(planner, &planner->drafts[ties[i].namesake.log], &planner->spots[i]);
    }
    for (struct draft *draft = planner->drafts; draft < end; draft++)
        judge(planner, draft);
    for (struct draft *draft = planner->drafts; draft < end; draft++)
        order_rows(planner, draft);
    /* No file is sent twice: a row that has begun with this plan is the only one of its file. */
    for (struct draft *draft = planner->drafts; draft < end; draft++) {
        for (size_t i = draft->log->row_count; i < draft->plan->row_count; i++) {
            const struct ledger_row *row = &draft->plan->rows[i];

            INVARIANT(row->file == 0 || row_of(spot_of(planner, row)) == row);
        }
    }
    for (struct draft *draft = planner->drafts; draft < end; draft++)
        end_draft(draft);
}

bool file_plan_make(const struct plan_input *input, struct file_plan *plan)
{
    const size_t count = HASH_COUNT(input->listing->files);
    struct file_ties *ties = calloc(count + 1, sizeof *ties);
    struct planner planner = {input,
                              input->texts,
                              plan,
                              calloc(input->log_count + 1, sizeof *planner.drafts),
                              calloc(count + 1, sizeof *planner.spots),
                              count,
                              calloc(count + 1, sizeof *planner.sorted)};

    *plan = (struct file_plan){calloc(input->log_count + 1, sizeof *plan->logs)};
    planner.has_failed = ties == nullptr || planner.drafts == nullptr || planner.spots == nullptr ||
                         planner.sorted == nullptr || plan->logs == nullptr || !file_names_tie(input, ties);
    for (size_t i = 0; !planner.has_failed && i < input->log_count; i++) {
        plan->logs[i].notes.listing_sum = input->logs[i].olddir_ns;
        planner.drafts[i] = (struct draft){&input->logs[i], &plan->logs[plan->log_count++]};
        planner.has_unread_log |= input->logs[i].standing == LOG_UNREAD && !input->logs[i].is_refused;
    }
    if (!planner.has_failed)
        make(&planner, ties);
    free(ties);
    free(planner.drafts);
    free(planner.spots);
    free(planner.sorted);
    return !planner.has_failed;
}

void file_plan_free(struct file_plan *plan)
{
    for (size_t i = 0; i < plan->log_count; i++)
        free(plan->logs[i].rows);
    free(plan->logs);
    free(plan->reports);
}
