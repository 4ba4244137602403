/*
 * records.h - the records of --records in a text: a line with a time, and the lines without one after it.
 *
 * A line is a record by itself if no line with a time begins in the RECORD_BYTES_MAX before it. So a topic without
 * times is searched as usual, and no search must keep or read more than that to find the limits of a record.
 */
#ifndef WALRUS_GREP_RECORDS_H
#define WALRUS_GREP_RECORDS_H

#include <stdint.h>
#include <string.h>

constexpr size_t RECORD_BYTES_MAX = 4 << 20;

/* A part of a text. Each of its lines ends with a newline. */
struct lines {
    const char *text;
    size_t start;
    size_t end;
};

/* The limits of the line that has the byte at `place`. */
static inline size_t lines_start_of(const struct lines *lines, size_t place)
{
    const char *newline = memrchr(lines->text + lines->start, '\n', place - lines->start);

    return newline != nullptr ? (size_t)(newline - lines->text) + 1 : lines->start;
}

static inline size_t lines_end_of(const struct lines *lines, size_t place)
{
    return (size_t)((const char *)rawmemchr(lines->text + place, '\n') - lines->text) + 1;
}

/* Goes from match to match. It begins at the start of the lines. */
struct record_walk {
    size_t floor;        /* the end of the last record that was found */
    bool floor_has_time; /* that is known already, which halves the work if most lines match */
};

/* Returns the start of the record that has the byte at `place`, and moves the floor to its end. */
size_t records_walk_to(const struct lines *lines, struct record_walk *walk, size_t place);

/* Finds the line with a time that the last line belongs to. Returns false if there is none. */
bool records_find_last(const struct lines *lines, size_t *head);

/* Where a record ends that has `bytes` before the line at `line`. */
size_t records_extend(const struct lines *lines, size_t line, size_t bytes);

/* Where the record ends that begins at `start`. */
size_t records_end(const struct lines *lines, size_t start);

/* A record must begin at `start`. */
uint64_t records_count(const struct lines *lines, size_t start, size_t end);

#endif
