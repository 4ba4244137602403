#include "store/consume/read_ahead.h"

#include <sched.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/read/read.h"

/* Who asked in vain, because his disk is faster than the thread or the processors are busy, fetches so many pieces by
 * himself before he asks again, and each time twice as many. */
#define PAUSE_READS_MIN 8u
#define PAUSE_READS_MAX 4096u
/* To fetch half a megabyte takes about as long. */
#define LOOK_AGAIN_NS 100000u

/* ---- the thread ---- */

/* Only what the limits ended is good for later: at the tail there may be more by then. */
static enum ahead_piece_state fetch(struct ahead_piece *piece)
{
    struct topic_view view;
    enum walrus_code code = topic_read_entries(piece->topic, &piece->after, &piece->limits, &piece->entries, NULL);
    topic_view(piece->topic, &view);
    return code == WALRUS_OK && piece->after.sequence < view.end_sequence ? PIECE_READY : PIECE_IDLE;
}

static void *run(void *argument)
{
    struct read_ahead *ahead = argument;
    pthread_mutex_lock(&ahead->worker.lock);
    while (!ahead->worker.ending) {
        struct ahead_piece *piece = ahead->asked;
        if (!piece) {
            worker_thread_sleep_locked(&ahead->worker, UINT64_MAX);
            continue;
        }
        atomic_store(&piece->state, PIECE_UNDER_WAY);
        pthread_mutex_unlock(&ahead->worker.lock);
        enum ahead_piece_state state = fetch(piece);
        pthread_mutex_lock(&ahead->worker.lock);
        atomic_store(&piece->state, state);
        ahead->asked = NULL;
        pthread_cond_broadcast(&ahead->done);
    }
    pthread_mutex_unlock(&ahead->worker.lock);
    return NULL;
}

void read_ahead_init(struct read_ahead *ahead)
{
    memset(ahead, 0, sizeof(*ahead));
    worker_thread_init(&ahead->worker, "walrus-ahead");
    pthread_cond_init(&ahead->done, NULL);
}

void read_ahead_stop(struct read_ahead *ahead)
{
    worker_thread_end(&ahead->worker);
}

void read_ahead_fini(struct read_ahead *ahead)
{
    pthread_cond_destroy(&ahead->done);
    worker_thread_fini(&ahead->worker);
}

/* ---- the consumer's side ---- */

void read_ahead_ask(struct read_ahead *ahead, struct ahead_piece *piece, struct walrus_topic *topic,
                    const struct walrus_position *from, const struct walrus_read_limits *limits)
{
    if (piece->pause > 0) {
        piece->pause--;
        return;
    }
    pthread_mutex_lock(&ahead->worker.lock);
    if (worker_thread_ready_locked(&ahead->worker, run, ahead) && !ahead->asked) {
        piece->topic = topic;
        piece->limits = *limits;
        piece->first_sequence = from->sequence;
        piece->after = *from;
        atomic_store(&piece->state, PIECE_ASKED);
        ahead->asked = piece;
        piece->awaited = true;
        pthread_cond_signal(&ahead->worker.wake);
    }
    pthread_mutex_unlock(&ahead->worker.lock);
}

/* What the thread has not begun, it need not begin any more. */
static void withdraw_locked(struct read_ahead *ahead, struct ahead_piece *piece)
{
    if (atomic_load(&piece->state) != PIECE_ASKED)
        return;
    atomic_store(&piece->state, PIECE_IDLE);
    ahead->asked = NULL;
}

static bool is_same(const struct walrus_read_limits *one, const struct walrus_read_limits *other)
{
    return one->max_bytes == other->max_bytes && one->max_entries == other->max_entries &&
           one->count_delimiters == other->count_delimiters;
}

/* Nearly there, since the consumer's disk and the consumer himself have had their time. */
static void look_again(const struct ahead_piece *piece)
{
    uint64_t end_ns = clock_monotonic_ns() + LOOK_AGAIN_NS;
    while (atomic_load(&piece->state) == PIECE_UNDER_WAY && clock_monotonic_ns() < end_ns)
        sched_yield();
}

bool read_ahead_take(struct read_ahead *ahead, struct ahead_piece *piece, const struct walrus_read_limits *limits,
                     struct walrus_position *position, struct walrus_entries *entries)
{
    if (!piece->awaited)
        return false;
    piece->awaited = false;
    if (atomic_load(&piece->state) == PIECE_ASKED) {
        pthread_mutex_lock(&ahead->worker.lock);
        withdraw_locked(ahead, piece);
        pthread_mutex_unlock(&ahead->worker.lock);
    }
    if (atomic_load(&piece->state) == PIECE_UNDER_WAY)
        look_again(piece);
    if (atomic_load(&piece->state) != PIECE_READY || piece->first_sequence != position->sequence ||
        !is_same(&piece->limits, limits)) {
        piece->last_pause = max_u64(min_u64(piece->last_pause * 2, PAUSE_READS_MAX), PAUSE_READS_MIN);
        piece->pause = piece->last_pause;
        return false;
    }
    piece->last_pause = 0;
    struct walrus_entries taken = piece->entries;
    piece->entries = *entries;
    *entries = taken;
    *position = piece->after;
    atomic_store(&piece->state, PIECE_IDLE);
    return true;
}

void read_ahead_drop(struct read_ahead *ahead, struct ahead_piece *piece)
{
    if (!piece)
        return;
    pthread_mutex_lock(&ahead->worker.lock);
    withdraw_locked(ahead, piece);
    while (atomic_load(&piece->state) == PIECE_UNDER_WAY)
        pthread_cond_wait(&ahead->done, &ahead->worker.lock);
    pthread_mutex_unlock(&ahead->worker.lock);
    walrus_entries_free(&piece->entries);
    free(piece);
}
