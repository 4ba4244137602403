/*
 * line_time.h - the time that a line of a log states. walrus-grep(1) lists the forms.
 *
 * A line needs no NUL at its end, and may include its newline. Nothing here allocates memory.
 */
#ifndef WALRUS_SERVICE_LINE_TIME_H
#define WALRUS_SERVICE_LINE_TIME_H

#include <stddef.h>
#include <stdint.h>

/* The state for the lines of one file, in their order. It starts as zeros, and may be copied. */
struct line_times {
    /* The time of the last line that had one, or 0. A caller that continues in the middle of a file may set it. */
    uint64_t previous_ns;

    /* The rest only saves work. A "clock" is a local date and time, counted as if it were UTC. */
    struct {
        int64_t from_clock, until_clock;
        int64_t first_east, second_east; /* they differ if the local clock shows these times twice */
    } zone;
    struct {
        int64_t for_seconds; /* the last write that the others belong to */
        int64_t clock;
        int year, month, day; /* of that clock; 0 until they are computed */
    } year_limit;
    struct {
        int64_t for_seconds;
        int year, month, day; /* as a line has stated them; the year is 0 if it has stated none */
        int64_t midnight_clock;
    } date;
};

/* True if line_time_read() finds a time in the line. It depends on nothing but the line. */
[[nodiscard]] bool line_has_time(const char *line, size_t length);

/*
 * Reads the line's time, in nanoseconds since the epoch. Returns false, and changes nothing, if the line has none.
 * `written_ns` is the file's last write. It only settles what the line leaves open, so the result can be later:
 *
 * - A date without a year gets the latest year that puts it no more than a day after the last write. Without that
 *   day, a line would be a year old if its writer's clock or zone were ahead of the file system's.
 * - A time without a zone is local. If the clock skips it, it is the moment of the jump. If the clock shows it twice,
 *   it is the first, unless that is over two minutes before the previous line. Without a previous line, it is the first
 *   unless the second is within two minutes of the last write. The second is never over two minutes after that write.
 */
[[nodiscard]] bool line_time_read(struct line_times *times, const char *line, size_t length, uint64_t written_ns,
                                  uint64_t *time_ns);

#endif
