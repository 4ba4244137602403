#include "tools/copy/copy_place.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { HEAD_NUMBERS = 4, MARK_NUMBERS = 4, NUMBERS_MAX = HEAD_NUMBERS + COPY_MARKS_MAX * MARK_NUMBERS, HEX = 16 };

_Static_assert(NUMBERS_MAX * sizeof "0123456789abcdef" <= WALRUS_COPY_TEXT_MAX, "the longest place fits");

bool copy_place_read(struct copy_place *place, const struct walrus_copy_place *stored)
{
    uint64_t numbers[NUMBERS_MAX] = {0};
    const char *at = stored->text;
    size_t count = 0;

    for (char *end = NULL; count < NUMBERS_MAX && *at != '\0'; at = end + (*end != '\0'))
        numbers[count++] = strtoull(at, &end, HEX);
    if (count < HEAD_NUMBERS || (count - HEAD_NUMBERS) % MARK_NUMBERS != 0 ||
        numbers[3] >= (count - HEAD_NUMBERS) / MARK_NUMBERS)
        return false;
    *place = (struct copy_place){numbers[0], numbers[1], numbers[2] != 0, (unsigned)numbers[3]};
    for (const uint64_t *mark = numbers + HEAD_NUMBERS; mark < numbers + count; mark += MARK_NUMBERS)
        place->marks[place->count++] = (struct copy_mark){mark[0], mark[1], mark[2], mark[3]};
    if (stored->copied > 0) {
        struct copy_mark *active = &place->marks[place->active];

        active->next_sequence += stored->copied;
        active->last_ns = stored->last_ns;
        active->may_be_raised = stored->last_ns <= stored->floor_ns;
    }
    return true;
}

void copy_place_write(const struct copy_place *place, char text[WALRUS_COPY_TEXT_MAX + 1])
{
    const size_t size = WALRUS_COPY_TEXT_MAX + 1;
    size_t length = (size_t)snprintf(text, size, "%" PRIx64 " %" PRIx64 " %d %x", place->origin, place->mode,
                                     place->has_dropped, place->active);

    for (const struct copy_mark *mark = place->marks; mark < place->marks + place->count; mark++)
        length +=
            (size_t)snprintf(text + length, size - length, " %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64, mark->id,
                             mark->created_ns, mark->next_sequence, mark->may_be_raised ? 0 : mark->last_ns);
}

struct copy_mark *copy_place_mark_of(struct copy_place *place, const struct walrus_name_holder *holder)
{
    for (unsigned i = 0; i < place->count; i++) {
        if (place->marks[i].id == holder->id && place->marks[i].created_ns == holder->created_ns)
            return &place->marks[i];
    }
    return NULL;
}

void copy_place_turn_to(struct copy_place *place, const struct walrus_name_holder *holders, size_t count, size_t active,
                        uint64_t next_sequence)
{
    struct copy_place old = *place;

    place->count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct copy_mark *known = copy_place_mark_of(&old, &holders[i]);

        if (known == NULL && i != active)
            continue;
        /* has_dropped was set before, so the active topic is not the first. */
        if (place->count == COPY_MARKS_MAX) {
            memmove(place->marks, place->marks + 1, --place->count * sizeof *place->marks);
            place->active -= i > active;
        }
        if (i == active)
            place->active = place->count;
        place->marks[place->count++] = known != NULL && (i != active || known->next_sequence == next_sequence)
                                           ? *known
                                           : (struct copy_mark){holders[i].id, holders[i].created_ns, next_sequence};
    }
    place->has_dropped |= place->count == COPY_MARKS_MAX;
}
