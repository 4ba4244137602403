#include "fs/views/closed_line.h"

#include <stdio.h>

#include "fs/line/line_record.h"
#include "fs/state/open_file.h"
#include "service/base/invariant.h"
#include "service/core/handover.h"
#include "service/core/service.h"

static struct walrus_slice bytes_of(const struct line *line)
{
    return (struct walrus_slice){.data = line->start.bytes, .length = line->start.length};
}

bool closed_line_is_durable(const struct open_file *file, const struct lines *lines)
{
    const struct line *line = lines_first_held(lines);
    return line != nullptr && (file->syncs_each || line->is_synced);
}

static void update_note(struct closed_line *closed, const struct open_file *file, const struct lines *lines)
{
    if (closed->stamp.producer == 0 && lines_first_held(lines) != nullptr) {
        closed->stamp = line_stamp_take();
    }
    const struct line_settings settings = {.drops_unfinished = file->drops_unfinished, .is_unique = file->is_unique};
    const struct line *line = lines_promised(lines, settings);
    /* A write that ends a line drops the note first. So the first HELD line can become another only among several. */
    const bool is_same_line = closed->was_only_line && lines->count == 1;
    closed->was_only_line = lines->count == 1;
    if (line == nullptr && is_same_line && lines_first_held(lines) != nullptr) {
        line_note_withdraw(&closed->note);
        return;
    }
    if (line == nullptr) {
        line_note_drop(&closed->note);
        return;
    }
    struct line_facts facts = {.topic_id = file->topic_id,
                               .topic_created_ns = file->topic_created_ns,
                               .handle = file->handle,
                               .closed_ns = closed->closed_ns,
                               .stamp = closed->stamp,
                               .is_durable = closed_line_is_durable(file, lines)};
    (void)snprintf(facts.topic_name, sizeof facts.topic_name, "%s", service_topic_name(file->topic));
    line_note_store(&closed->note, &facts, bytes_of(line), is_same_line);
}

static void keep(struct closed_line *closed, const struct open_file *file, struct lines *lines, bool is_last_close)
{
    const struct line *line = lines_first_held(lines);
    update_note(closed, file, lines);
    if (line == nullptr || line->kept_bytes != closed->copy.length) { /* the copy is of a line that has ended */
        kept_line_drop(&closed->copy);
    }
    if (line == nullptr || line->start.length <= HANDOVER_BRIEF_BYTES) {
        return;
    }
    /* Before the first close, the writer would hear of a loss. Long lines that end in a newline are never copied. */
    const bool is_promised = line->has_closed || is_last_close || closed->copy.length > 0;
    if (is_promised) {
        kept_line_extend(&closed->copy, file->handle, line->start.bytes, line->start.length);
    }
    lines_note_kept(lines, closed->copy.length);
}

void closed_line_keep(struct closed_line *closed, const struct open_file *file, struct lines *lines)
{
    keep(closed, file, lines, false);
}

enum walrus_code closed_line_append(struct closed_line *closed, struct open_file *file, struct lines *lines,
                                    unsigned flags, struct walrus_error *error)
{
    const struct line *line = lines_first_held(lines);
    INVARIANT(line != nullptr);
    keep(closed, file, lines, true);
    kept_file_store_now(&file->kept, file);
    const enum walrus_code code = line_stamp_append(closed->stamp, file->topic, bytes_of(line), flags, error);
    if (code != WALRUS_E_WOULD_BLOCK) {
        closed->stamp = line_stamp_next(closed->stamp);
    }
    return code;
}

void closed_line_save(const struct closed_line *closed, const struct lines *lines, struct handover *state)
{
    if (lines_first_held(lines) != nullptr) {
        handover_put_number(state, "line_producer", closed->stamp.producer);
        handover_put_number(state, "line_epoch", closed->stamp.epoch);
    }
    if (closed->closed_ns != 0) {
        handover_put_number(state, "line_closed_ns", closed->closed_ns);
    }
}

void closed_line_restore(struct closed_line *closed, const struct open_file *file, const struct lines *lines,
                         const struct handover_record *record)
{
    closed->stamp = (struct line_stamp){.producer = handover_number(record, "line_producer"),
                                        .epoch = (uint32_t)handover_number(record, "line_epoch")};
    closed->closed_ns = handover_number(record, "line_closed_ns");
    line_note_adopt(&closed->note, file->handle, file->topic_id);
    update_note(closed, file, lines);
}

void closed_line_fini(struct closed_line *closed, const struct lines *lines)
{
    if (lines_first_held(lines) == nullptr) {
        line_stamp_give_back(closed->stamp);
    }
    kept_line_drop(&closed->copy);
}
