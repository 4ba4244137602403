/*
 * walrus_nonblock.h - remembers that a program has consumed through a cursor by reading with O_NONBLOCK, which is often
 * an accident. The note lasts until it is forgotten or the cursor is deleted. A replica has it from level 8.
 */
#ifndef WALRUS_NONBLOCK_H
#define WALRUS_NONBLOCK_H

#include <walrus/walrus.h>

/* This header is not installed; see walrus_daemon.h. */
#pragma GCC visibility push(hidden)

/* A program that has consumed entries by reading with O_NONBLOCK. */
struct walrus_nonblock_reader {
    char program[64];
    uint32_t pid;
    uint64_t time_ns;
    uint64_t first_sequence;
};

/* Keeps the lowest first_sequence of all readers, and syncs when that changes. A failure only drops the note. */
void walrus_nonblock_note(struct walrus_log *log, uint64_t topic_id, const char *group,
                          const struct walrus_nonblock_reader *reader);

/* The last reader, or all zero. Does no I/O. */
struct walrus_nonblock_reader walrus_nonblock_find(struct walrus_log *log, uint64_t topic_id, const char *group);

/* Syncs if there was a note. */
void walrus_nonblock_forget(struct walrus_log *log, uint64_t topic_id, const char *group);

#pragma GCC visibility pop

#endif
