#include "tools/copy/file_order.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "tools/copy/copy_names.h"

enum direction : int8_t { FALLING = -1, BY_TIME, RISING, UNKNOWN };

/* What a rotation has added to a name. */
struct label {
    enum : uint8_t { LABEL_OTHER, LABEL_NUMBER, LABEL_DATE } kind;
    size_t digits;
    uint64_t value;
};

/* A date counts only if it begins with the year and the month, so 31122026 is none. */
static struct label label_of(const char *log_path, const struct file_part *part)
{
    const char *own = basename(log_path);
    const char *name = basename(part->path);
    struct label label = {};
    unsigned groups = 0;
    uint64_t month = 0;

    while (*own != '\0' && *own == *name)
        own++, name++;
    for (size_t i = 0; i < name_unpacked_bytes(name); i++) {
        if (!isdigit((unsigned char)name[i]))
            continue;
        groups += !isdigit((unsigned char)name[i + 1]);
        label.value = label.value * 10 + (uint64_t)(name[i] - '0');
        month = ++label.digits == strlen("YYYYMM") ? label.value : month;
    }
    if (groups == 1 && label.digits < strlen("YYYYMM"))
        label.kind = LABEL_NUMBER;
    else if (month / 10000 == 20 && month % 100 >= 1 && month % 100 <= 12 && label.digits % 2 == 0 &&
             label.digits <= strlen("YYYYMMDDhhmmss"))
        label.kind = LABEL_DATE;
    return label;
}

/* A compressor that keeps the time of the last line sets it back to before the archive was made. */
static bool has_lost_time(const struct file_part *part)
{
    return file_part_is_packed(part) && part->modified_ns >= file_part_made_ns(part) &&
           part->modified_ns <= part->changed_ns;
}

/* The unread parts, and what shows the way in which their numbers run. */
struct series {
    const char *log_path;
    const struct file_part *known; /* the newest rotated part with a mark, or null */
    const struct file_part *low, *high;
    uint64_t live_born_ns;
    bool has_lost_time;
    bool rises, falls; /* somewhere, in the order of the times */
};

static enum direction direction_of_numbers(const struct series *series)
{
    const struct file_part *low = series->low;
    const struct file_part *high = series->high;
    const uint64_t least = label_of(series->log_path, low).value;
    const uint64_t most = label_of(series->log_path, high).value;

    /* Times that are kept decide if they agree with logrotate's way, or with the births, as in a ring of names. */
    if (!series->has_lost_time && (!series->rises || (!series->falls && low->born_ns <= high->born_ns)))
        return BY_TIME;
    if (series->known != nullptr && name_shape(series->known->path) == name_shape(low->path)) {
        const uint64_t known = label_of(series->log_path, series->known).value;

        if (known == most + 1 || known + 1 == least)
            return known > most ? FALLING : RISING;
        if (known > least && known < most)
            return BY_TIME;
    }
    if (!series->has_lost_time)
        return BY_TIME;
    /* Older files are compressed first. */
    if (file_part_is_packed(low) != file_part_is_packed(high))
        return file_part_is_packed(high) ? FALLING : RISING;
    /* Rising times also come of `for file in app.log.*`, but then all are later than the last rotation. */
    return !series->rises || (!series->falls && low->modified_ns < series->live_born_ns) ? BY_TIME : UNKNOWN;
}

static enum direction direction_of(struct series *series, const struct file_part *first, size_t count)
{
    const struct label label = label_of(series->log_path, first);

    series->low = series->high = first;
    series->has_lost_time = has_lost_time(first);
    for (const struct file_part *part = first + 1; part < first + count; part++) {
        const struct label now = label_of(series->log_path, part);
        const uint64_t before = label_of(series->log_path, part - 1).value;

        if (now.kind != label.kind || name_shape(part->path) != name_shape(first->path) ||
            (now.kind == LABEL_DATE && now.digits != label.digits))
            return BY_TIME;
        series->low = now.value < label_of(series->log_path, series->low).value ? part : series->low;
        series->high = now.value > label_of(series->log_path, series->high).value ? part : series->high;
        series->rises |= now.value > before;
        series->falls |= now.value < before;
        series->has_lost_time |= has_lost_time(part);
    }
    return label.kind == LABEL_NUMBER ? direction_of_numbers(series) : label.kind == LABEL_DATE ? RISING : BY_TIME;
}

static int compare_ranks(const void *a, const void *b)
{
    const struct file_part *left = a;
    const struct file_part *right = b;

    return left->rank != right->rank
               ? (left->rank > right->rank) - (left->rank < right->rank)
               : (left->modified_ns > right->modified_ns) - (left->modified_ns < right->modified_ns);
}

void file_order_by_names(const char *log_path, uint64_t floor_ns, struct file_parts *parts)
{
    struct series series = {log_path};
    struct file_part *first = parts->items;
    size_t count = 0;

    /* The parts with a mark come first. The unread ones are gathered after them; the others are not sent. */
    for (struct file_part *part = parts->items; part < parts->items + parts->count; part++) {
        if (part->role == PART_LIVE) {
            series.live_born_ns = part->born_ns;
        } else if (part->number != 0 && !part->is_adrift) {
            series.known = part->role != PART_HELD ? part : nullptr;
            first = part + 1;
        } else if ((part->is_adrift && part->role == PART_ROTATED) || file_part_is_unread(part, floor_ns)) {
            const struct file_part other = first[count];

            first[count++] = *part;
            *part = other;
        }
    }
    const enum direction direction = count > 1 ? direction_of(&series, first, count) : BY_TIME;
    if (direction == UNKNOWN) {
        parts->unordered[0] = series.low->path;
        parts->unordered[1] = series.high->path;
    } else if (direction != BY_TIME) {
        for (size_t i = 0; i < count; i++)
            first[i].rank = direction * (int64_t)label_of(log_path, &first[i]).value;
        qsort(first, count, sizeof *first, compare_ranks);
    }
}
