#include "tools/grep/records.h"

#include "service/parse/line_time.h"

static bool has_time(const struct lines *lines, size_t line, size_t end)
{
    return line_has_time(lines->text + line, end - line);
}

/* Finds the line with a time that the line from `line` to `end` belongs to. */
static bool find_head(const struct lines *lines, struct record_walk walk, size_t line, size_t end, size_t *head)
{
    for (*head = line; line - *head < RECORD_BYTES_MAX; *head = lines_start_of(lines, end - 1)) {
        if (*head == walk.floor)
            return walk.floor_has_time || has_time(lines, *head, end);
        if (has_time(lines, *head, end))
            return true;
        end = *head;
    }
    return false;
}

size_t records_walk_to(const struct lines *lines, struct record_walk *walk, size_t place)
{
    const size_t line = lines_start_of(lines, place);
    const size_t line_end = lines_end_of(lines, place);
    size_t head;

    if (!find_head(lines, *walk, line, line_end, &head)) {
        *walk = (struct record_walk){line_end, false};
        return line;
    }
    const size_t end = records_extend(lines, line_end, line_end - head);
    *walk = (struct record_walk){end, end - head < RECORD_BYTES_MAX};
    return head;
}

bool records_find_last(const struct lines *lines, size_t *head)
{
    const struct record_walk walk = {.floor = lines->start};

    return find_head(lines, walk, lines_start_of(lines, lines->end - 1), lines->end, head);
}

size_t records_extend(const struct lines *lines, size_t line, size_t bytes)
{
    while (line < lines->end && bytes < RECORD_BYTES_MAX) {
        const size_t end = lines_end_of(lines, line);

        if (has_time(lines, line, end))
            break;
        bytes += end - line;
        line = end;
    }
    return line;
}

size_t records_end(const struct lines *lines, size_t start)
{
    const size_t end = lines_end_of(lines, start);

    return has_time(lines, start, end) ? records_extend(lines, end, end - start) : end;
}

uint64_t records_count(const struct lines *lines, size_t start, size_t end)
{
    size_t limit = start; /* a line without a time belongs to the last record if it begins before this place */
    uint64_t count = 0;

    for (size_t line = start, next; line < end; line = next) {
        next = lines_end_of(lines, line);
        const bool is_head = has_time(lines, line, next);

        count += is_head || line >= limit;
        if (is_head)
            limit = line + RECORD_BYTES_MAX;
    }
    return count;
}
