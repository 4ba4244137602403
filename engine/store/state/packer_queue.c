#include "store/state/packer_queue.h"

#include <utlist.h>

#include "base/bytes.h"

static void unlist_locked(struct packer *packer, struct walrus_topic *topic)
{
    struct walrus_topic **list = topic->packing.list;
    if (list == &packer->due)
        packer->due_count--;
    if (list)
        DL_DELETE2(*list, topic, packing.prev, packing.next);
    topic->packing.list = NULL;
}

static void move_locked(struct packer *packer, struct walrus_topic *topic, struct walrus_topic **list)
{
    unlist_locked(packer, topic);
    DL_APPEND2(*list, topic, packing.prev, packing.next);
    topic->packing.list = list;
    if (list == &packer->due)
        packer->due_count++;
}

void packer_wake_locked(struct packer *packer)
{
    if (packer->started && packer->run && worker_thread_ready_locked(&packer->worker, packer->run, packer))
        pthread_cond_signal(&packer->worker.wake);
}

void packer_note_topic(struct packer *packer, struct walrus_topic *topic)
{
    if (!packer_is_on(packer))
        return;
    pthread_mutex_lock(&packer->worker.lock);
    if (!packer->due || !packer->worker.running)
        packer_wake_locked(packer);
    if (topic->packing.list != &packer->due)
        move_locked(packer, topic, &packer->due);
    pthread_mutex_unlock(&packer->worker.lock);
}

void packer_note_date(struct packer *packer, struct walrus_topic *topic, uint64_t due_ns)
{
    pthread_mutex_lock(&packer->worker.lock);
    if (!topic->packing.list) {
        if (!packer->dated || due_ns < packer->earliest_ns) {
            packer->earliest_ns = due_ns;
            packer_wake_locked(packer);
        }
        topic->packing.due_ns = due_ns;
        move_locked(packer, topic, &packer->dated);
    }
    pthread_mutex_unlock(&packer->worker.lock);
}

void packer_forget_topic(struct packer *packer, struct walrus_topic *topic)
{
    pthread_mutex_lock(&packer->worker.lock);
    unlist_locked(packer, topic);
    pthread_mutex_unlock(&packer->worker.lock);
}

void packer_queue_due_locked(struct packer *packer, uint64_t now_ns)
{
    struct walrus_topic *topic;
    struct walrus_topic *next;
    if (packer->earliest_ns > now_ns)
        return;
    packer->earliest_ns = UINT64_MAX;
    DL_FOREACH_SAFE2(packer->dated, topic, next, packing.next)
    {
        if (topic->packing.due_ns <= now_ns)
            move_locked(packer, topic, &packer->due);
        else
            packer->earliest_ns = min_u64(packer->earliest_ns, topic->packing.due_ns);
    }
}

struct walrus_topic *packer_next_locked(struct packer *packer, bool (*try_acquire)(struct walrus_topic *topic))
{
    while (packer->due) {
        struct walrus_topic *topic = packer->due;
        unlist_locked(packer, topic);
        if (try_acquire(topic))
            return topic;
    }
    return NULL;
}
