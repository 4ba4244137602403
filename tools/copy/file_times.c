#include "tools/copy/file_times.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/parse/line_stamp.h"

constexpr uint64_t SECOND_NS = 1'000'000'000;

/* A program may hold a line back for minutes. A wrong zone puts it an hour or more away. */
constexpr uint64_t DELAY_MAX_S = 30 * 60;
/* The limit instead, where the zone is known to be right. */
constexpr uint64_t LATE_MAX_S = 86'400;
/* A file system's clock is coarser than a program's, and FAT counts in steps of two seconds. */
constexpr uint64_t ROUNDING_NS = 2 * SECOND_NS;
/* Images and archives that keep no times give their files one at the very start of 1970. */
constexpr uint64_t LOST_TIME_NS = 86'400 * SECOND_NS;

constexpr size_t HEADING_BYTES_MAX = 64 << 10;

static uint64_t earliest_after(uint64_t seen_s)
{
    return (seen_s - MIN(seen_s, DELAY_MAX_S)) * SECOND_NS;
}

void file_times_begin(struct file_times *times, uint64_t serial, uint64_t modified_ns, uint64_t seen_s)
{
    const uint64_t now_ns = realtime_ns();

    if (times->serial != serial)
        *times = (struct file_times){.serial = serial};
    times->written_ns = modified_ns < LOST_TIME_NS ? now_ns : MIN(modified_ns, now_ns);
    /* The clock may have been set back since. */
    times->earliest_ns = earliest_after(MIN(seen_s, times->written_ns / SECOND_NS));
}

/* Reads up to the first line with a time, and takes those lines off `text`. False if there is none. */
static bool read_to_time(struct file_times *times, struct walrus_slice *text)
{
    while (text->length > 0) {
        const char *line = text->data;
        const char *newline = memchr(line, '\n', text->length);
        const size_t length = newline != nullptr ? (size_t)(newline - line) : text->length;

        const bool has_time = line_time_read(&times->parser, line, length, times->written_ns, &times->stated_ns);
        text->data = line + length + (newline != nullptr);
        text->length -= length + (newline != nullptr);
        if (has_time)
            return true;
    }
    return false;
}

static void forget_lines(struct file_times *times)
{
    times->parser = (struct line_times){};
    times->stated_ns = 0;
}

void file_times_start(struct file_times *times, struct walrus_slice text)
{
    forget_lines(times);
    text.length = MIN(text.length, HEADING_BYTES_MAX);
    (void)read_to_time(times, &text);
    times->parser.previous_ns = 0;
}

bool file_times_resume(struct file_times *times, struct walrus_slice earlier)
{
    forget_lines(times);
    if (!read_to_time(times, &earlier))
        return false;
    /* When summer time ends, only the lines before the repeated hour tell its two passes apart. */
    const bool is_ambiguous = times->parser.zone.first_east != times->parser.zone.second_east;
    while (read_to_time(times, &earlier))
        continue;
    return !is_ambiguous;
}

uint64_t file_times_next(struct file_times *times, const char *line, size_t length)
{
    (void)line_time_read(&times->parser, line, length, times->written_ns, &times->stated_ns);
    const bool can_be_true = times->stated_ns != 0 && times->stated_ns >= times->earliest_ns &&
                             times->stated_ns <= times->written_ns + ROUNDING_NS;
    return can_be_true ? times->stated_ns : times->written_ns;
}

bool file_times_may_be_late(const struct file_times *times, uint64_t earlier_write_ns, struct walrus_slice text)
{
    const char *newline = text.length > 0 ? memchr(text.data, '\n', text.length) : nullptr;
    const size_t length = newline != nullptr ? (size_t)(newline - (const char *)text.data) : text.length;
    struct line_stamp stamp;

    /* A line without a time, such as a crash after hours of silence, must not get that of the old line before it. */
    if (!line_stamp_find(text.data, length, &stamp))
        return false;
    if (stamp.kind == STAMP_ZONED || stamp.kind == STAMP_EPOCH)
        return true;
    /* When summer time ends, a line from the second pass of the repeated hour seems an hour late. */
    struct line_times parser = times->parser;
    (void)line_time_read(&parser, text.data, length, times->written_ns, &(uint64_t){});
    const bool was_on_time = times->stated_ns >= earliest_after(earlier_write_ns / SECOND_NS) &&
                             times->stated_ns <= earlier_write_ns + ROUNDING_NS;
    return was_on_time && parser.zone.first_east == parser.zone.second_east;
}

uint64_t file_times_seen_if_late(const struct file_times *times, uint64_t earlier_write_ns)
{
    const uint64_t seen_s = times->earliest_ns / SECOND_NS + DELAY_MAX_S;

    return MAX(earlier_write_ns / SECOND_NS, seen_s - MIN(seen_s, LATE_MAX_S - DELAY_MAX_S));
}

bool file_times_are_current(const struct file_times *times)
{
    return times->stated_ns >= earliest_after(realtime_ns() / SECOND_NS);
}
