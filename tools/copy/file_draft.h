/* file_draft.h - a plan while it is being made. It is private to the modules that make the plan. */
#ifndef WALRUS_TOOLS_FILE_DRAFT_H
#define WALRUS_TOOLS_FILE_DRAFT_H

#include <fnmatch.h>
#include <sys/param.h>

#include "tools/copy/copy_names.h"
#include "tools/copy/file_names.h"

constexpr uint64_t ROTATION_NS = 60 * FILE_SECOND_NS; /* between two steps of one rotation, at most */
constexpr uint64_t GONE_S = 600;                      /* for which a row outlives its file */

/* What the plan has found out about one file. */
struct spot {
    const struct listed_file *file;
    struct file_tie tie;
    struct spot *next;   /* of the files that are tied to the same log */
    struct draft *owner; /* the log in which it has a row, or null */
    size_t row;
    struct file_text sample; /* for file_repeats.c */
    uint64_t stem_sum;
    bool is_packed, is_put_aside; /* by its name */
    bool is_matched;
    bool is_changed;     /* the ledger has a row with its identity, but with another size or time */
    bool has_archive;    /* it is deleted, and a copy of it has a name of its log */
    bool has_same_bytes; /* it has a later time than its row but no other text */
};

/* The same for one log. A row that is dropped has the serial 0 until the end, and so has a new one with a file. */
struct draft {
    const struct ledger_log *log;
    struct log_plan *plan;
    struct spot *spots;
    struct spot *live;
    const struct spot *newest;       /* of the rotations that may take a row, or null */
    const struct ledger_row *seeker; /* the row for which an heir is being tried */
    bool is_calm;                    /* its live file is the one of the last plan, so nothing was rotated since */
    bool is_listed_whole;            /* with the directories below, and with no rotation meanwhile */
    bool needs_whole_listing;        /* a file that the listing lacks could change this plan */
    bool has_doubt;                  /* a file is missing */
    bool has_deferred;               /* a file gets no row yet, because it may be the heir of a deleted one */
    bool has_guest;                  /* a file with one of its names has a row in another log */
    bool has_unread;                 /* a file that cannot be read may be the missing one */
    uint64_t old_ns;                 /* rotations that were modified up to this time are from before the first start */
    uint64_t serial;                 /* the highest */
    uint64_t draining_sum; /* 1 + first_sum of a deleted file that has lines left. Its heir may have them too */
};

struct planner {
    const struct plan_input *input;
    const struct file_texts *texts;
    struct file_plan *plan;
    struct draft *drafts;
    struct spot *spots;
    size_t spot_count;
    const struct listed_file **sorted; /* room for all files */
    bool has_unread_log;
    bool has_failed;
};

static inline struct ledger_row *row_of(const struct spot *spot)
{
    return &spot->owner->plan->rows[spot->row];
}

static inline struct spot *spot_of(const struct planner *planner, const struct ledger_row *row)
{
    return &planner->spots[row->file - 1];
}

static inline const char *path_of(const struct spot *spot)
{
    return spot->file->names->path;
}

static inline bool are_named_alike(const struct spot *spot, const struct spot *other)
{
    return spot->stem_sum == other->stem_sum;
}

static inline bool is_in_directory_of(const char *path, const char *other, bool may_be_below)
{
    const size_t bytes = (size_t)(basename(other) - other);

    return strncmp(path, other, bytes) == 0 && (may_be_below || strchr(path + bytes, '/') == nullptr);
}

/* Whether a name of the file points to this log. */
static inline bool is_tied(const struct planner *planner, const struct spot *spot, const struct draft *draft)
{
    return spot->tie.kin != KIN_NONE && &planner->drafts[spot->tie.log] == draft;
}

/* Whether a name of the file points to another log that has a topic. */
static inline bool is_guest(const struct planner *planner, const struct spot *spot, const struct draft *draft)
{
    return spot->tie.kin > KIN_DISTANT && !is_tied(planner, spot, draft) &&
           planner->drafts[spot->tie.log].log->standing == LOG_OURS;
}

/* The state of a row of this log that is sent from the file. */
static inline enum row_state state_of(const struct planner *planner, const struct draft *draft, const struct spot *spot)
{
    if (spot->tie.kin != KIN_LIVE || !is_tied(planner, spot, draft))
        return ROW_ROTATED;
    return file_has_rested(spot->file->status.modified_ns, planner->input->now_ns, FILE_DAY_NS) ? ROW_IDLE : ROW_LIVE;
}

static inline bool is_deleted(const struct spot *spot)
{
    return spot->file->names->is_former;
}

/* A file that was truncated is not gone. */
static inline bool is_gone(const struct planner *planner, const struct ledger_row *row)
{
    const struct listed_file *own = file_listing_find(planner->input->listing, row->id);

    return own == nullptr || own->names->is_former;
}

static inline bool is_young(const struct planner *planner, const struct spot *spot)
{
    return !file_has_rested(spot->file->status.changed_ns, planner->input->now_ns, FILE_REST_NS);
}

/* A copy that keeps its original's time is older than its birth. */
static inline uint64_t earliest_ns(const struct file_status *status)
{
    return status->born_ns != 0 ? MIN(status->born_ns, status->modified_ns) : status->modified_ns;
}

static inline uint64_t made_ns(const struct file_status *status)
{
    return status->born_ns != 0 ? status->born_ns : status->changed_ns;
}

static inline bool is_short(const struct ledger_row *row)
{
    return row->mark.offset - row->mark.start < FILE_SHORT_BYTES;
}

static inline bool row_was_live(const struct ledger_row *row)
{
    return row->state <= ROW_IDLE && row->gone_s == 0;
}

/* A place of 0.4.0 has no times to compare with. */
static inline bool has_own_ledger(const struct draft *draft)
{
    return draft->log->standing == LOG_OURS && draft->log->old_shape == 0;
}

/* False also if the row has lines left, because nothing shows it then. */
static inline bool row_was_packed(const struct ledger_row *row)
{
    return row->is_finished && row->size != row->mark.offset;
}

/* Whether it is of a large archive that was left out, so that it has no mark. */
static inline bool row_is_unread(const struct ledger_row *row)
{
    return row->is_finished && row->mark.first_bytes == 0 && row->size > FILE_SMALL_BYTES;
}

/*
 * Whether the row's text, with which the file begins, says when it was written. Any other text can begin each file of a
 * log, as a banner, a job's "done" or a report with fixed dates does.
 */
static inline bool row_is_timed(const struct planner *planner, const struct ledger_row *row, const struct spot *spot)
{
    return planner->texts->is_timed(spot->file, &row->mark, row->modified_ns);
}

/* The same for all of a file. */
static inline bool is_timed(const struct planner *planner, const struct spot *spot)
{
    const struct file_text end = planner->texts->end(spot->file);

    return planner->texts->is_timed(spot->file, &end.mark, spot->file->status.modified_ns);
}

static inline bool has_no_line_yet(const struct ledger_log *log)
{
    return log->row_count == 0 || (log->row_count == 1 && log->rows[0].mark.first_bytes == 0);
}

static inline bool is_backup(const struct spot *spot)
{
    return fnmatch("*.bak", path_of(spot), 0) == 0 || fnmatch("*~", path_of(spot), 0) == 0;
}

/* Whether its name says that it is made of another file. */
static inline bool is_spare(const struct spot *spot)
{
    const char *path = path_of(spot);

    return name_is_temporary(path) || spot->is_put_aside || is_backup(spot) ||
           (spot->tie.kin == KIN_ROTATED && file_name_is_of_processor(path));
}

/* winston packs app.log to app1.log.gz. So an archive without a rotation's name may be that of any log. */
static inline bool is_bare_archive(const struct spot *spot)
{
    return spot->is_packed && !file_name_next_base(path_of(spot), &(size_t){}, (char[PATH_MAX]){});
}

static inline void hold(struct draft *draft)
{
    draft->plan->is_held = draft->plan->is_unsure = true;
}

/* False, and the log is held, if the file has moved on since the listing. */
static inline bool is_answer(struct draft *draft, const struct file_text *text)
{
    if (text->error == ESTALE)
        hold(draft);
    return text->error == 0 || text->error == EBADMSG;
}

static inline bool is_old(const struct draft *draft, const struct spot *spot)
{
    return spot != draft->live && spot->file->status.modified_ns <= draft->old_ns;
}

static inline bool is_free(const struct spot *spot)
{
    return (spot->owner == nullptr || row_of(spot)->state == ROW_COPY) && !is_deleted(spot);
}

void draft_report(struct planner *planner, const struct draft *draft, enum report_kind kind, const struct spot *spot,
                  struct file_text text);

/*
 * Whether the live file goes on in the live row of the ledger. That says nothing if a rotation fits that row too and
 * its lines have no times, because the log may have been truncated and begin with the same lines again.
 */
bool draft_is_calm(const struct planner *planner, const struct draft *draft);

/* Gives the row to the file, or ends the row. */
void draft_claim(struct draft *draft, struct ledger_row *row, struct spot *spot);
void draft_drop(struct planner *planner, struct ledger_row *row);

/* Makes the row valid for the file as it is listed, with this mark. */
void draft_stamp(struct ledger_row *row, const struct spot *spot, const struct file_mark *mark);

/* Null without memory. */
struct ledger_row *draft_add_row(struct planner *planner, struct draft *draft, struct spot *spot, enum row_state state,
                                 const struct file_mark *mark);

/* Whether all the text of `copy` is the start of the text of `original`. */
bool draft_is_start_of(struct planner *planner, struct draft *draft, const struct spot *copy,
                       const struct spot *original);

/*
 * The file of the log `other` of which `copy` is a copy, or null. `text` is its start. `tries` counts the comparisons
 * with the files of other logs than `draft`, which are limited.
 */
const struct spot *draft_find_original(struct planner *planner, struct draft *draft, const struct draft *other,
                                       const struct spot *copy, const struct file_text *text, unsigned *tries);

/*
 * A power cut can take the last lines from a file and leave them in its archive, and a late writer can add lines to a
 * deleted file that its archive lacks. The longer one then takes the other's row, and that counts as the copy. `text`
 * is the start of the longer one. False if there is no such row.
 */
bool draft_replace_original(struct planner *planner, struct draft *draft, struct spot *longer,
                            const struct file_text *text);

/*
 * True if the file is a copy. Once it is complete it gets a row, so that it is not sent after its original is gone.
 * `draft` is the log that it would join otherwise, and `near` the one that its name points to.
 */
bool draft_waits_as_copy(struct planner *planner, struct draft *draft, struct spot *spot, struct draft *near,
                         const struct file_text *text);

/* Rule 1. Then rule 2, among the files of the log's names, and among the first `free_count` of planner->sorted. */
void draft_follow_rows(struct planner *planner, struct draft *draft);
void draft_find_heirs(struct planner *planner, struct draft *draft);
void draft_find_unrelated_heirs(struct planner *planner, struct draft *draft, size_t free_count);

/* Whether a file of the log other than `heir` begins with the row's text too, which then does not identify a file. */
bool draft_has_recurred(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                        const struct spot *heir);

/* Whether the row's file has expired, and `heir` is a new rotation that only fits the row. */
bool draft_has_expired(const struct planner *planner, const struct draft *draft, const struct ledger_row *row,
                       const struct spot *heir);

/* For rule 5. Call them when each file has its row, and before the missing ones are judged. */
void draft_hint_at_losses(struct planner *planner, struct draft *draft);
void draft_hint_at_repeats(struct planner *planner, struct draft *draft);

/*
 * A log whose live file was missing, empty or only a banner does not show that it was rotated. Its lines may then be in
 * a file that no rule knows, such as NAME.bak. Call it for each file whose name begins with the log's.
 */
void draft_hint_at_namesake(struct planner *planner, struct draft *draft, const struct spot *spot);

#endif
