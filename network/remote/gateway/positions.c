#include "network/remote/gateway/positions.h"

#include <stdckdint.h>

static const struct kept_position *find_locked(const struct positions *positions, uint64_t topic_id, uint64_t end)
{
    for (unsigned i = 0; i < POSITIONS_KEPT; i++) {
        if (positions->kept[i].topic_id == topic_id && positions->kept[i].end == end)
            return &positions->kept[i];
    }
    return NULL;
}

struct kept_position *positions_begin(struct positions *positions, uint64_t topic_id, uint64_t start, uint64_t count,
                                      struct walrus_position *position)
{
    struct kept_position *own;
    const struct kept_position *before;
    pthread_mutex_lock(&positions->mutex);
    do {
        own = &positions->kept[positions->next++ % POSITIONS_KEPT];
    } while (own->is_reading);
    *own = (struct kept_position){.is_reading = true};
    /* A read waits only for one that starts at a lower offset, so the waits form no cycle. */
    uint64_t end;
    if (count > 0 && !ckd_add(&end, start, count)) {
        own->topic_id = topic_id;
        own->end = end;
    }
    while ((before = find_locked(positions, topic_id, start)) != NULL && before != own && before->is_reading)
        pthread_cond_wait(&positions->ended, &positions->mutex);
    *position = before != NULL ? before->position : (struct walrus_position){0};
    pthread_mutex_unlock(&positions->mutex);
    return own;
}

void positions_end(struct positions *positions, struct kept_position *own, const struct walrus_position *position)
{
    pthread_mutex_lock(&positions->mutex);
    own->is_reading = false;
    if (position != NULL)
        own->position = *position;
    else
        own->topic_id = 0;
    pthread_cond_broadcast(&positions->ended);
    pthread_mutex_unlock(&positions->mutex);
}
