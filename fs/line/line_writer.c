#include "fs/line/line_writer.h"

static pid_t process_of_caller(struct step *step)
{
    if (step->caller.process == 0 && step->caller.thread != 0) {
        step->caller.process = step->host->process_of(step->caller.thread);
    }
    return step->caller.process;
}

bool line_is_callers(struct step *step, const struct line *line)
{
    const struct line_writer *writer = &line->writer;
    bool names_owner = step->event->type != LINE_SYNC;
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

struct line *line_find_callers(struct step *step)
{
    struct lines *lines = step->lines;
    for (size_t i = lines->count; i-- > 0;) {
        if (line_is_callers(step, &lines->items[i])) {
            return &lines->items[i];
        }
    }
    return NULL;
}

void line_note_process(struct step *step, struct line *line)
{
    if (line->writer.process == 0) {
        line->writer.process = process_of_caller(step);
    }
}

void line_forget_writer(struct line *line)
{
    line->writer.lock_owner = 0;
    line->writer.process = 0;
    line->has_closed = true;
}

void line_find_exited_writers(const struct step *step, const struct line *own)
{
    for (size_t i = 0; i < step->lines->count; i++) {
        struct line *line = &step->lines->items[i];
        bool may_be_unseen = line->has_closed || step_settings(step).misses_closes;
        if (line == own || !may_be_unseen || line_is_open_to_all(line) || line->writer.process == 0) {
            continue;
        }
        /* A line that cannot pass to the caller only has to go before its writer's ids are used again. */
        if (step->caller.thread != step->lines->last.thread && step->host->has_exited(line->writer.process)) {
            line_forget_writer(line);
        }
    }
}

static bool passes_to_caller(const struct step *step, const struct line *line)
{
    if (!line->has_closed || line_is_open_to_all(line)) {
        return line_is_open_to_all(line);
    }
    bool was_written_last = line->writer.thread == step->lines->last.thread;
    bool awaits_repeat = line->state == LINE_REFUSED && line->start.length > 0 && line->refusal.length > 0;
    return was_written_last && awaits_repeat && line_is_repeated(step, line);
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
        if (line->has_closed && line->writer.process == 0 && !line_is_open_to_all(line)) {
            line_drop(step, line, LINE_EMPTY);
        }
    }
}

struct line *line_claim(struct step *step)
{
    struct lines *lines = step->lines;
    struct line *line = line_find_callers(step);
    if (line != NULL && step->caller.process == 0) {
        step->caller.process = line->writer.process;
    }
    line_find_exited_writers(step, line);
    if (line != NULL) {
        line_drop_unless_repeated(step, line);
    }
    struct line *passed = line == NULL || line->state == LINE_EMPTY ? find_passed_line(step) : NULL;
    if (passed != NULL) {
        line = passed;
        step->took_over = line_is_open_to_all(line);
        step->giver = line->writer;
        line_drop_unless_repeated(step, line);
    } else if (line == NULL) {
        line = &lines->items[lines->count++];
    }
    line->writer = step->caller;
    line->has_closed = false;
    line->is_shared = false;
    line->is_disowned = false;
    drop_abandoned_lines(step);
    return line;
}
