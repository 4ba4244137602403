/* api_nonblock.c - walrus_nonblock.h */
#include <walrus/walrus_nonblock.h>

#include <stdio.h>
#include <string.h>

#include "store/state/log_state.h"

enum { FIRST_SEQUENCE, TIME_NS, PID, NUMBER_COUNT };

/* False if there is no such group. */
static bool find_key(struct walrus_log *log, uint64_t topic_id, const char *group, struct note_key *key)
{
    struct walrus_group_info info;
    if (walrus_group_find(log, group, &info, nullptr, nullptr) != WALRUS_OK)
        return false;
    *key = (struct note_key){NOTE_NONBLOCK, info.id, topic_id};
    return true;
}

void walrus_nonblock_note(struct walrus_log *log, uint64_t topic_id, const char *group,
                          const struct walrus_nonblock_reader *reader)
{
    struct note before;
    struct note note = {.count = NUMBER_COUNT,
                        .numbers = {reader->first_sequence, reader->time_ns, reader->pid},
                        .text = {reader->program, strnlen(reader->program, sizeof reader->program - 1)}};
    if (!log_has_level(log, 8) || !find_key(log, topic_id, group, &note.key))
        return;
    const bool is_first =
        !notes_get(&log->notes, note.key, &before, nullptr) || reader->first_sequence < before.numbers[FIRST_SEQUENCE];
    if (!is_first)
        note.numbers[FIRST_SEQUENCE] = before.numbers[FIRST_SEQUENCE];
    if (notes_put(&log->notes, &note, nullptr) == WALRUS_OK && is_first)
        (void)notes_sync(&log->notes, nullptr); /* the next sync tries again */
}

struct walrus_nonblock_reader walrus_nonblock_find(struct walrus_log *log, uint64_t topic_id, const char *group)
{
    struct walrus_nonblock_reader reader = {};
    struct note_key key;
    struct note note;
    char text[NOTE_TEXT_MAX + 1];
    if (!find_key(log, topic_id, group, &key) || !notes_get(&log->notes, key, &note, text) || note.count < NUMBER_COUNT)
        return reader;
    (void)snprintf(reader.program, sizeof reader.program, "%.*s", (int)sizeof reader.program - 1, text);
    reader.pid = (uint32_t)note.numbers[PID];
    reader.time_ns = note.numbers[TIME_NS];
    reader.first_sequence = note.numbers[FIRST_SEQUENCE];
    return reader;
}

void walrus_nonblock_forget(struct walrus_log *log, uint64_t topic_id, const char *group)
{
    struct note_key key;
    if (find_key(log, topic_id, group, &key) && notes_remove(&log->notes, key))
        (void)notes_sync(&log->notes, nullptr); /* the next sync tries again */
}
