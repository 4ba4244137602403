/* line.c - the state machine that line.h describes. */
#include "fs/line/line.h"

#include <errno.h>
#include <string.h>

#include "service/base/invariant.h"

/* After a close, a repeat is unlikely. The last close arrives too late to free a longer start for its writer. */
#define CLOSED_START_BYTES_MAX ((size_t)64 << 10)

#define TO(state) (1U << LINE_##state)

/* No dropped line becomes REFUSED, where a repeat would store its rest. */
static const unsigned allowed_moves[] = {
    [LINE_EMPTY] = TO(EMPTY) | TO(HELD) | TO(SKIPPING) | TO(REFUSED) | TO(UNSURE),
    [LINE_HELD] = TO(EMPTY) | TO(HELD) | TO(SKIPPING) | TO(REFUSED) | TO(UNSURE),
    [LINE_SKIPPING] = TO(EMPTY) | TO(HELD) | TO(SKIPPING) | TO(REFUSED_REST) | TO(UNSURE),
    [LINE_REFUSED] = TO(EMPTY) | TO(HELD) | TO(SKIPPING) | TO(REFUSED) | TO(REFUSED_CUT) | TO(UNSURE),
    [LINE_REFUSED_REST] = TO(EMPTY) | TO(HELD) | TO(SKIPPING) | TO(REFUSED_REST) | TO(UNSURE),
    [LINE_REFUSED_CUT] = TO(EMPTY) | TO(SKIPPING) | TO(REFUSED_CUT) | TO(UNSURE),
    [LINE_LOST] = TO(EMPTY) | TO(SKIPPING) | TO(REFUSED_REST) | TO(UNSURE),
    [LINE_UNSURE] = TO(EMPTY) | TO(SKIPPING) | TO(REFUSED_REST) | TO(UNSURE),
};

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

/* ---- states ---- */

static bool is_refused(const struct line *line)
{
    return line->state == LINE_REFUSED || line->state == LINE_REFUSED_REST || line->state == LINE_REFUSED_CUT;
}

static bool owes_error(const struct line *line)
{
    return line->state == LINE_LOST || line->state == LINE_UNSURE;
}

/* True if bytes of the line were accepted, or may have been. */
static bool is_begun(const struct line *line)
{
    return line->state != LINE_EMPTY && (line->state != LINE_REFUSED || line->start.length > 0);
}

static bool is_left(const struct line *line)
{
    return line->state == LINE_HELD && line->has_closed;
}

static bool is_open_to_all(const struct line *line)
{
    if (line->state == LINE_EMPTY || line->has_closed) {
        return false;
    }
    return line->state == LINE_HELD || line->state == LINE_LOST || line->is_shared;
}

static struct line_settings settings(const struct step *step)
{
    return step->host->settings(step->context);
}

static void tell(const struct step *step, enum line_notice notice, size_t bytes)
{
    step->host->tell(step->context, notice, bytes);
}

/* Each change of state goes through here. The caller has stored the start, or counted it as dropped. */
static void move(const struct step *step, struct line *line, enum line_state state)
{
    INVARIANT((allowed_moves[line->state] & (1U << state)) != 0);
    INVARIANT(state == LINE_REFUSED || (line->start.length > 0) == (state == LINE_HELD));
    line->state = state;
    if (line->dropped_bytes > 0 && (state == LINE_EMPTY || state == LINE_HELD)) {
        tell(step, LINE_DROPPED_REFUSED, line->dropped_bytes);
        line->dropped_bytes = 0;
    }
}

static void drop(const struct step *step, struct line *line, enum line_state state)
{
    line->dropped_bytes += line->start.length;
    line->start.length = 0;
    move(step, line, state);
}

static void drop_with_notice(const struct step *step, struct line *line, enum line_state state, enum line_notice notice)
{
    tell(step, notice, line->start.length);
    line->start.length = 0;
    move(step, line, state);
}

/* ---- writers ---- */

static pid_t process_of_caller(struct step *step)
{
    if (step->caller.process == 0 && step->caller.thread != 0) {
        step->caller.process = step->host->process_of(step->caller.thread);
    }
    return step->caller.process;
}

static bool is_callers(struct step *step, const struct line *line)
{
    const struct line_writer *writer = &line->writer;
    bool names_owner = step->event->type != LINE_SYNC && step->event->type != LINE_CRASHED_BUSY_SYNC;
    if (line->state == LINE_EMPTY || (names_owner && writer->lock_owner != step->caller.lock_owner)) {
        return false;
    }
    if (writer->thread == step->caller.thread) {
        return !line->has_closed || writer->lock_owner != 0;
    }
    pid_t process = writer->process;
    if (process == 0 && !names_owner && !line->has_closed) {
        process = step->host->process_of(writer->thread);
    }
    if (process != 0 && process_of_caller(step) != 0) {
        return process == step->caller.process;
    }
    return !line->has_closed;
}

static struct line *find_callers(struct step *step)
{
    struct lines *lines = step->lines;
    for (size_t i = lines->count; i-- > 0;) {
        if (is_callers(step, &lines->items[i])) {
            return &lines->items[i];
        }
    }
    return NULL;
}

/* A line that can outlive its writer needs the process, because the lock owner may then be another's. */
static void note_process(struct step *step, struct line *line)
{
    if (line->writer.process == 0) {
        line->writer.process = process_of_caller(step);
    }
}

static void forget_writer(struct line *line)
{
    line->writer.lock_owner = 0;
    line->writer.process = 0;
    line->has_closed = true;
}

/* The exit of a writer is no event if it has closed before, or if closes do not arrive. */
static void find_exited_writers(const struct step *step, const struct line *own)
{
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        bool may_be_unseen = line->has_closed || settings(step).misses_closes;
        if (line == own || !may_be_unseen || is_left(line) || line->writer.process == 0) {
            continue;
        }
        /* A line that cannot pass to the caller only has to go before its writer's ids are used again. */
        bool is_due = is_open_to_all(line) || step->caller.thread != step->lines->last.thread;
        if (is_due && step->host->has_exited(line->writer.process)) {
            forget_writer(line);
        }
    }
}

/* ---- refusals ---- */

/* FNV-1a. A restart saves the result. */
static uint64_t hash_of(const uint8_t *data, size_t length)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < length; i++) {
        hash = (hash ^ data[i]) * UINT64_C(0x100000001b3);
    }
    return hash;
}

static bool repeats(const struct step *step, const struct line *line)
{
    const struct walrus_slice *data = &step->event->data;
    return data->length >= line->refusal.length && hash_of(data->data, line->refusal.length) == line->refusal.hash;
}

static void drop_unless_repeated(const struct step *step, struct line *line)
{
    if (is_refused(line) && !repeats(step, line)) {
        drop(step, line, line->refusal.ends_line ? LINE_EMPTY : LINE_SKIPPING);
    }
}

static enum line_state state_after_refusal(enum line_state state)
{
    switch (state) {
    case LINE_EMPTY:
    case LINE_HELD:
    case LINE_REFUSED:
        return LINE_REFUSED;
    case LINE_REFUSED_CUT:
        return LINE_REFUSED_CUT;
    default:
        return LINE_REFUSED_REST;
    }
}

/* After refused whole lines, a repeat and any other write both begin a line. Nothing needs to be remembered. */
static void forget_needless_refusal(const struct step *step, struct line *line)
{
    if (line->state == LINE_REFUSED && line->start.length == 0 && line->refusal.ends_line) {
        move(step, line, LINE_EMPTY);
    }
}

static void record_refusal(const struct step *step, struct line *line, int status)
{
    const uint8_t *bytes = step->event->data.data;
    size_t length = step->event->data.length;
    enum walrus_framing framing = settings(step).framing;
    uint8_t delimiter = cutter_delimiter(framing);
    bool ends_line = framing == WALRUS_FRAMING_WRITE || length == 0 || bytes[length - 1] == delimiter;
    if (line->state == LINE_EMPTY && ends_line) {
        return;
    }
    if (framing == WALRUS_FRAMING_WRITE) {
        length = 0; /* each write is an entry, so any write may follow */
    }
    const uint8_t *stop = memchr(bytes, delimiter, length);
    size_t first_length = stop != NULL ? (size_t)(stop - bytes) + 1 : length;
    line->refusal = (struct line_refusal){
        .status = status, .ends_line = ends_line, .length = first_length, .hash = hash_of(bytes, first_length)};
    move(step, line, state_after_refusal(line->state));
    forget_needless_refusal(step, line);
}

static int refuse(struct step *step, struct line *line, int status)
{
    record_refusal(step, line, status);
    if (line->state != LINE_EMPTY) {
        note_process(step, line);
    }
    return status;
}

/* Any next write continues the line, but a close must not store it. */
static int refuse_misplaced(struct step *step, struct line *line)
{
    if (line->state == LINE_HELD) {
        line->refusal = (struct line_refusal){.status = EPERM, .hash = hash_of(NULL, 0)};
        move(step, line, LINE_REFUSED);
        note_process(step, line);
    }
    return EPERM;
}

/* ---- ending a HELD line ---- */

static int append_start(const struct step *step, struct line *line)
{
    INVARIANT(line->state == LINE_HELD);
    return step->host->append_start(step->context, &line->start);
}

static void settle_left_line(const struct step *step, struct line *line)
{
    if (settings(step).drops_unfinished) {
        drop_with_notice(step, line, LINE_EMPTY, LINE_DROPPED_UNFINISHED);
    } else if (append_start(step, line) != 0) {
        drop_with_notice(step, line, LINE_EMPTY, LINE_LOST_IN_APPEND);
    } else {
        line->start.length = 0;
        move(step, line, LINE_EMPTY);
    }
}

/* The caller's own line is not left any more. After a failure, the left lines stay. */
static int settle_left_lines(const struct step *step)
{
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        if (!is_left(line)) {
            continue;
        }
        int status = step->host->learn_settings(step->context, LINE_NEED_LEFT);
        if (status != 0) {
            return status;
        }
        settle_left_line(step, line);
    }
    return 0;
}

/* ---- writes ---- */

static bool passes_to_caller(const struct step *step, const struct line *line)
{
    if (!line->has_closed) {
        return is_open_to_all(line);
    }
    bool was_written_last = line->writer.thread == step->lines->last.thread;
    bool awaits_repeat = line->state == LINE_REFUSED && line->start.length > 0 && line->refusal.length > 0;
    return was_written_last && awaits_repeat && repeats(step, line);
}

static struct line *find_passed_line(const struct step *step)
{
    for (size_t i = step->lines->count; i-- > 0;) {
        if (passes_to_caller(step, &step->lines->items[i])) {
            return &step->lines->items[i];
        }
    }
    return NULL;
}

/* A writer that has closed, and whose process is unknown, cannot be told from a new one with its lock owner. */
static void drop_abandoned_lines(const struct step *step)
{
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        if (line->has_closed && line->writer.process == 0 && line->state != LINE_HELD) {
            drop(step, line, LINE_EMPTY);
        }
    }
}

/* Returns the line that the event's write belongs to, which may be a new one. The caller becomes its writer. */
static struct line *claim_line(struct step *step)
{
    struct lines *lines = step->lines;
    struct line *line = find_callers(step);
    if (line != NULL && step->caller.process == 0) {
        step->caller.process = line->writer.process;
    }
    find_exited_writers(step, line);
    if (line != NULL) {
        drop_unless_repeated(step, line);
    }
    struct line *passed = line == NULL || line->state == LINE_EMPTY ? find_passed_line(step) : NULL;
    if (passed != NULL) {
        line = passed;
        step->took_over = !line->has_closed;
        step->giver = line->writer;
        drop_unless_repeated(step, line);
    } else if (line == NULL) {
        line = &lines->items[lines->count++];
    }
    line->writer = step->caller;
    line->has_closed = false;
    line->is_shared = false;
    drop_abandoned_lines(step);
    return line;
}

static void commit(struct step *step, struct line *line)
{
    const struct cutter *cutter = &step->lines->cutter;
    cutter_commit(cutter, &line->start);
    line->dropped_bytes += cutter->skipped_bytes;
    if (cutter->still_skips) {
        move(step, line, LINE_SKIPPING);
        note_process(step, line);
        return;
    }
    move(step, line, line->start.length > 0 ? LINE_HELD : LINE_EMPTY);
    if (line->state == LINE_HELD && settings(step).misses_closes) {
        note_process(step, line);
    }
}

static int prepare(const struct step *step, struct line *line)
{
    if (owes_error(line) || line->state == LINE_REFUSED_CUT) {
        tell(step, owes_error(line) ? LINE_START_WAS_LOST : LINE_START_WAS_CUT, 0);
        return EIO;
    }
    bool skips = line->state == LINE_SKIPPING || line->state == LINE_REFUSED_REST;
    int status = cutter_prepare(&step->lines->cutter, &line->start, step->event->data, settings(step).framing, skips);
    if (status != 0) {
        tell(step, status == ENOMEM ? LINE_NO_MEMORY : LINE_TOO_LONG, 0);
    }
    return status;
}

static int try_write(const struct step *step, struct line *line)
{
    const struct cutter *cutter = &step->lines->cutter;
    int status = settle_left_lines(step);
    if (status != 0) {
        return status;
    }
    status = step->host->admit(step->context, !is_begun(line));
    if (status != 0) {
        return status;
    }
    step->lines->continued_a_line = is_begun(line);
    status = prepare(step, line);
    if (status != 0 || cutter->entry_count == 0) {
        return status;
    }
    return step->host->append(step->context, cutter->entries, cutter->entry_count);
}

static struct line *find_in_flight(struct lines *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        if (lines->items[i].is_in_flight) {
            return &lines->items[i];
        }
    }
    return NULL;
}

static int handle_write(struct step *step)
{
    if (find_in_flight(step->lines) != NULL) {
        return EBUSY; /* the kernel sends one write of a file at a time */
    }
    struct line *line = claim_line(step);
    int status = try_write(step, line);
    switch (status) {
    case LINE_WOULD_WAIT:
        return status;
    case LINE_IN_FLIGHT:
        record_refusal(step, line, EIO);
        line->is_in_flight = line->state != LINE_EMPTY;
        break;
    case LINE_MISPLACED:
        status = refuse_misplaced(step, line);
        break;
    case 0:
        commit(step, line);
        break;
    default:
        (void)refuse(step, line, status);
    }
    step->lines->last = step->caller;
    return status;
}

static int handle_outcome(struct step *step)
{
    struct line *line = find_in_flight(step->lines);
    int status = step->event->status;
    if (line == NULL) {
        return status;
    }
    line->is_in_flight = false;
    if (status == 0) {
        commit(step, line);
    } else {
        line->refusal.status = status;
        note_process(step, line);
    }
    step->lines->last = step->caller;
    return status;
}

/* ---- close and fsync ---- */

/* For a line that is not HELD. Returns the error that a crash has left for the writer. */
static int end_broken_line(const struct step *step, struct line *line)
{
    bool ends = !settings(step).drops_unfinished;
    int status = owes_error(line) ? EIO : 0;
    if (!is_refused(line)) {
        move(step, line, ends ? LINE_EMPTY : LINE_SKIPPING);
        return status;
    }
    line->refusal.is_reported = true;
    line->refusal.ends_line = line->refusal.ends_line || ends;
    if (line->start.length > CLOSED_START_BYTES_MAX) {
        drop(step, line, LINE_REFUSED_CUT);
    }
    forget_needless_refusal(step, line);
    return 0;
}

/* The setting is the present one. The line stays HELD if the setting is drop, or if the append fails. */
static int end_held_line(const struct step *step, struct line *line)
{
    bool appends = !settings(step).drops_unfinished;
    int status = appends ? append_start(step, line) : 0;
    if (status != 0) {
        return status;
    }
    if (appends || step->event->type == LINE_CLOSE) {
        status = step->host->judge_start(step->context, &line->start);
    }
    if (appends) {
        line->start.length = 0;
        move(step, line, LINE_EMPTY);
    }
    return status;
}

static int close_held_line(const struct step *step, struct line *line)
{
    int status = step->host->learn_settings(step->context, LINE_NEED_OWN);
    if (status == 0) {
        status = end_held_line(step, line);
    } else if (status != LINE_WOULD_WAIT && step->host->is_exiting(step->caller.thread)) {
        forget_writer(line); /* nobody would hear of a failure */
        return 0;
    } else if (status != LINE_WOULD_WAIT && settings(step).drops_unfinished) {
        return 0;
    }
    /* The close reports these bytes as failed, so they must not appear later. */
    if (status > 0 && line->state == LINE_HELD && !settings(step).drops_unfinished) {
        line->start.length = 0;
        move(step, line, LINE_EMPTY);
    }
    return status;
}

static void note_close(struct step *step, struct line *line)
{
    line->has_closed = true;
    if (line->state != LINE_EMPTY && line->writer.lock_owner != 0) {
        note_process(step, line);
    }
}

static int handle_close(struct step *step)
{
    struct line *line = find_callers(step);
    int status = 0;
    if (line == NULL) {
        return 0;
    }
    if (line->state == LINE_HELD) {
        status = close_held_line(step, line);
    } else if (!line->is_in_flight) {
        (void)step->host->learn_settings(step->context, LINE_NEED_HINT);
        status = end_broken_line(step, line);
    }
    if (status != LINE_WOULD_WAIT) {
        note_close(step, line);
    }
    return status;
}

static int sync_line(struct step *step, struct line *line)
{
    if (line->state == LINE_HELD) {
        int status = step->host->learn_settings(step->context, LINE_NEED_OWN);
        return status != 0 ? status : end_held_line(step, line);
    }
    if (line->is_in_flight || !(is_open_to_all(line) || is_callers(step, line))) {
        return 0;
    }
    /* The accepted start is not durable, and never will be without a repeat. */
    bool reports = line->state == LINE_REFUSED && line->start.length > 0 && !line->refusal.is_reported;
    (void)step->host->learn_settings(step->context, LINE_NEED_HINT);
    int status = end_broken_line(step, line);
    return reports ? line->refusal.status : status;
}

static int handle_sync(struct step *step)
{
    int first_status = 0;
    find_exited_writers(step, NULL);
    for (size_t i = 0; i < step->lines->count; i++) {
        int status = sync_line(step, &step->lines->items[i]);
        if (first_status == 0) {
            first_status = status;
        }
    }
    return first_status;
}

static void handle_last_close(const struct step *step)
{
    /* The program's close has succeeded. If this wait fails, the last known setting is better than a loss. */
    if (lines_hold_start(step->lines)) {
        (void)step->host->learn_settings(step->context, LINE_NEED_LAST);
    }
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        if (line->state == LINE_HELD) {
            settle_left_line(step, line);
        } else {
            drop(step, line, LINE_EMPTY);
        }
    }
}

/* ---- after a crash ---- */

static void lose_left_lines(const struct step *step)
{
    for (size_t i = 0; i < step->lines->count; i++) {
        if (is_left(&step->lines->items[i])) {
            drop_with_notice(step, &step->lines->items[i], LINE_EMPTY, LINE_LOST_IN_CRASH);
        }
    }
}

static void fail_crashed_write(struct step *step)
{
    enum line_event_type type = step->event->type;
    struct line *line = claim_line(step);
    if (type == LINE_CRASHED_BUSY_WRITE) {
        lose_left_lines(step);
    }
    /* The write has replaced the start of its line, so a repeat cannot continue that line. */
    if (type == LINE_CRASHED_LATE_WRITE && !is_refused(line)) {
        drop(step, line, step->lines->continued_a_line ? LINE_SKIPPING : LINE_EMPTY);
    }
    if (type != LINE_CRASHED_UNKNOWN_WRITE) {
        (void)refuse(step, line, EIO);
    } else if (settings(step).framing != WALRUS_FRAMING_WRITE) {
        drop(step, line, LINE_UNSURE);
        note_process(step, line);
    }
    if (step->took_over) {
        line->writer = step->giver;
        line->is_shared = true;
    }
    step->lines->last = step->caller;
}

/* With unfinished=drop the caller may go on with its line. Any other writer has not heard of the failure. */
static void lose_held_line(struct step *step, struct line *line)
{
    enum line_state state = LINE_UNSURE;
    if (is_callers(step, line)) {
        state = settings(step).drops_unfinished ? LINE_SKIPPING : LINE_EMPTY;
    }
    drop_with_notice(step, line, state, LINE_LOST_IN_CRASH);
}

static void lose_ended_lines(struct step *step)
{
    const struct line *own = find_callers(step);
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        if (line->state == LINE_HELD && (line == own || step->event->type == LINE_CRASHED_BUSY_SYNC)) {
            lose_held_line(step, line);
        }
    }
}

static void fail_crashed_close(struct step *step)
{
    struct line *line = find_callers(step);
    if (line == NULL) {
        return;
    }
    if (step->event->type == LINE_CRASHED_EXIT) {
        forget_writer(line);
        return;
    }
    if (line->state != LINE_HELD) {
        (void)end_broken_line(step, line);
    } else if (!settings(step).drops_unfinished) {
        drop_with_notice(step, line, LINE_EMPTY, LINE_LOST_IN_CRASH); /* else it would appear after later lines */
    }
    note_close(step, line);
}

/* ---- the list of lines ---- */

/* A new line is HELD or in flight only if no other is HELD, so there is always a choice. */
static struct line *choose_line_to_forget(struct lines *lines)
{
    struct line *chosen = NULL;
    for (size_t i = 0; i < lines->count; i++) {
        struct line *line = &lines->items[i];
        if (line->state == LINE_HELD || line->is_in_flight) {
            continue;
        }
        if (chosen == NULL || (line->has_closed && !chosen->has_closed)) {
            chosen = line;
        }
    }
    INVARIANT(chosen != NULL);
    return chosen;
}

/* Moves EMPTY lines behind the others. The first of them keeps its memory for the next line. */
static void remove_empty_lines(struct lines *lines)
{
    size_t kept = 0;
    for (size_t i = 0; i < lines->count; i++) {
        if (lines->items[i].state == LINE_EMPTY) {
            continue;
        }
        if (i != kept) {
            const struct line empty = lines->items[kept];
            lines->items[kept] = lines->items[i];
            lines->items[i] = empty;
        }
        kept++;
    }
    for (size_t i = kept + 1; i <= lines->count && i <= LINES_MAX; i++) {
        cutter_free_start(&lines->cutter, &lines->items[i].start);
    }
    lines->count = kept;
}

static void tidy(const struct step *step)
{
    struct lines *lines = step->lines;
    for (size_t i = 0; i < lines->count; i++) {
        if (!lines->items[i].is_in_flight) { /* its commit needs the reserved memory */
            cutter_trim(&lines->cutter, &lines->items[i].start);
        }
    }
    remove_empty_lines(lines);
    if (lines->count > LINES_MAX) {
        drop(step, choose_line_to_forget(lines), LINE_EMPTY);
        remove_empty_lines(lines);
    }
}

static int dispatch(struct step *step)
{
    switch (step->event->type) {
    case LINE_WRITE:
        return handle_write(step);
    case LINE_OUTCOME:
        return handle_outcome(step);
    case LINE_CLOSE:
        return handle_close(step);
    case LINE_SYNC:
        return handle_sync(step);
    case LINE_LAST_CLOSE:
        handle_last_close(step);
        break;
    case LINE_CRASHED_WRITE:
    case LINE_CRASHED_BUSY_WRITE:
    case LINE_CRASHED_LATE_WRITE:
    case LINE_CRASHED_UNKNOWN_WRITE:
        fail_crashed_write(step);
        break;
    case LINE_CRASHED_BUSY_CLOSE:
    case LINE_CRASHED_BUSY_SYNC:
        lose_ended_lines(step);
        break;
    case LINE_CRASHED_CLOSE:
    case LINE_CRASHED_EXIT:
        fail_crashed_close(step);
        break;
    }
    return 0;
}

int lines_handle(struct lines *lines, const struct line_event *event, const struct line_host *host, void *context)
{
    struct step step = {.lines = lines, .event = event, .caller = event->writer, .host = host, .context = context};
    if (step.caller.thread == lines->last.thread && step.caller.lock_owner == lines->last.lock_owner) {
        step.caller.process = lines->last.process;
    }
    int status = dispatch(&step);
    tidy(&step);
    return status;
}

bool lines_hold_start(const struct lines *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        if (lines->items[i].state == LINE_HELD) {
            return true;
        }
    }
    return false;
}

void lines_init(struct lines *lines, struct budget_share *share)
{
    lines->cutter.share = share;
}

void lines_fini(struct lines *lines)
{
    for (size_t i = 0; i <= LINES_MAX; i++) {
        cutter_free_start(&lines->cutter, &lines->items[i].start);
    }
    cutter_fini(&lines->cutter);
}
