#include "store/files/journal_round.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/bytes.h"

static bool add_home(struct journal_round *round, struct journal_home *home)
{
    for (size_t i = 0; i < round->home_count; i++) {
        if (round->homes[i] == home)
            return true;
    }
    if (round->home_count == JOURNAL_HOMES_MAX)
        return false;
    round->homes[round->home_count++] = home;
    return true;
}

/* Returns the new bytes, or NULL. The memory has room for the frame's padding. */
static uint8_t *extend(struct journal_round *round, uint64_t more_bytes)
{
    const uint32_t at = round->frame ? round->bytes : JOURNAL_FRAME_HEADER_BYTES;
    if (at + more_bytes > JOURNAL_FRAME_MAX)
        return NULL;
    uint8_t *frame = realloc(round->frame, round_up(at + more_bytes, JOURNAL_FRAME_ALIGNMENT));
    if (!frame)
        return NULL;
    round->frame = frame;
    round->bytes = (uint32_t)(at + more_bytes);
    return frame + at;
}

uint8_t *journal_round_add(struct journal_round *round, struct journal_home *home, const struct journal_range *range)
{
    uint8_t *bytes = NULL;
    if (round->state == ROUND_OPEN && home && add_home(round, home))
        bytes = extend(round, (uint64_t)JOURNAL_ROUND_RANGE_BYTES + range->length);
    if (!bytes) {
        round->state = ROUND_UNFIT;
        return NULL;
    }
    journal_round_range_encode(range, bytes);
    return bytes + JOURNAL_ROUND_RANGE_BYTES;
}

/* A failure may leave more homes in `first`, which does no harm. */
static bool join(struct journal_round *first, const struct journal_round *other)
{
    const uint32_t range_bytes = other->bytes - JOURNAL_FRAME_HEADER_BYTES;
    for (size_t i = 0; i < other->home_count; i++) {
        if (!add_home(first, other->homes[i]))
            return false;
    }
    uint8_t *bytes = extend(first, range_bytes);
    if (bytes)
        memcpy(bytes, other->frame + JOURNAL_FRAME_HEADER_BYTES, range_bytes);
    return bytes != NULL;
}

/* Writes one frame for the first waiting rounds. Gives up the lock for that. */
static void lead_locked(struct journal *journal)
{
    struct journal_rounds *rounds = &journal->rounds;
    struct journal_round *first = rounds->waiting;
    unsigned count = 1;
    for (rounds->waiting = first->next; rounds->waiting && join(first, rounds->waiting); count++)
        rounds->waiting = rounds->waiting->next;
    rounds->has_leader = true;
    pthread_mutex_unlock(&rounds->lock);
    const bool is_durable = journal_write_rounds(journal, first, count);
    pthread_mutex_lock(&rounds->lock);
    for (struct journal_round *round = first; count-- > 0; round = round->next)
        round->state = is_durable ? ROUND_DURABLE : ROUND_UNFIT;
    rounds->has_leader = false;
    pthread_cond_broadcast(&rounds->changed);
}

bool journal_round_commit(struct journal *journal, struct journal_round *round)
{
    struct journal_rounds *rounds = &journal->rounds;
    if (round->state != ROUND_OPEN || !round->frame)
        return false;
    pthread_mutex_lock(&rounds->lock);
    round->state = ROUND_WAITING;
    LL_APPEND(rounds->waiting, round);
    while (round->state == ROUND_WAITING) {
        if (rounds->has_leader)
            pthread_cond_wait(&rounds->changed, &rounds->lock);
        else
            lead_locked(journal);
    }
    pthread_mutex_unlock(&rounds->lock);
    return round->state == ROUND_DURABLE;
}

void journal_round_end(struct journal *journal, struct journal_round *round)
{
    struct journal_rounds *rounds = &journal->rounds;
    if (round->state == ROUND_DURABLE) {
        pthread_mutex_lock(&rounds->lock);
        if (--rounds->unwritten == 0)
            pthread_cond_broadcast(&rounds->changed);
        pthread_mutex_unlock(&rounds->lock);
    }
    free(round->frame);
    *round = (struct journal_round){.state = ROUND_UNFIT};
}
