/* line_state.h - the states of one line, and the moves between them. Only fs/line uses it; line.h has the rules. */
#ifndef WALRUSFS_LINE_STATE_H
#define WALRUSFS_LINE_STATE_H

#include "fs/line/line.h"

/* One event, while it is handled. */
struct step {
    struct lines *lines;
    const struct line_event *event;
    struct line_writer caller;
    bool took_over; /* the caller's write has met the open line of `giver` */
    struct line_writer giver;
    const struct line_host *host;
    void *context;
};

static inline bool line_is_refused(const struct line *line)
{
    return line->state == LINE_REFUSED || line->state == LINE_REFUSED_REST || line->state == LINE_REFUSED_CUT;
}

static inline bool line_owes_error(const struct line *line)
{
    return line->state == LINE_LOST || line->state == LINE_UNSURE;
}

/* True if bytes of the line were accepted, or may have been. */
static inline bool line_is_begun(const struct line *line)
{
    return line->state != LINE_EMPTY && (line->state != LINE_REFUSED || line->start.length > 0);
}

static inline bool line_is_open_to_all(const struct line *line)
{
    return line->state == LINE_HELD || line->state == LINE_LOST ||
           (line->state != LINE_EMPTY && line->is_shared && !line->has_closed);
}

static inline struct line_settings step_settings(const struct step *step)
{
    return step->host->settings(step->context);
}

static inline void step_tell(const struct step *step, enum line_notice notice, size_t bytes)
{
    step->host->tell(step->context, notice, bytes);
}

/* Each change of state goes through here. The caller has stored the start, or counted it as dropped. */
void line_move(const struct step *step, struct line *line, enum line_state state);

void line_drop(const struct step *step, struct line *line, enum line_state state);
void line_drop_with_notice(const struct step *step, struct line *line, enum line_state state, enum line_notice notice);
bool line_is_repeated(const struct step *step, const struct line *line);
void line_drop_unless_repeated(const struct step *step, struct line *line);

/* After refused whole lines, a repeat and any other write both begin a line. Nothing needs to be remembered. */
void line_forget_needless_refusal(const struct step *step, struct line *line);

void line_note_refusal(const struct step *step, struct line *line, int status);

/* The failed write does not belong to this HELD line. Any next write continues it, but a close must not store it. */
void line_note_gap(const struct step *step, struct line *line, int status);

#endif
