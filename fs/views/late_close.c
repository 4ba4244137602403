#include "fs/views/late_close.h"

#include <stdlib.h>

#include <linux/fuse.h>
#include <utlist.h>

#include "fs/consuming/consuming.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/file_append.h"
#include "fs/views/kinds.h"
#include "fs/views/view.h"
#include "service/base/clock.h"

#define PROTOCOL_MINOR_OF_LINUX_6_16 44U

/* A RELEASE follows its FLUSH within microseconds, unless a thread waits for a CPU. */
static constexpr uint64_t EXPECTED_MS = 100;
/* A wait for the closes of all topics must not keep a command from telling of an outage. */
static constexpr uint64_t ALL_TOPICS_MS = 1000;
static constexpr uint64_t ALL_TOPICS = UINT64_MAX;

/* An open file whose last close has a line to append. */
struct closing {
    uint64_t handle;
    uint64_t number;
    uint64_t topic_id;
    uint64_t expected_until_ms; /* 0: its RELEASE has arrived */
    struct closing *prev;
    struct closing *next;
};

/* What one caller waits for. */
struct waiter {
    uint64_t handle; /* of its own file, or 0 */
    uint64_t last_number;
    uint64_t topic_id;
    bool overtakes; /* it may have arrived before a RELEASE that was sent earlier */
};

/* A daemon has one mount. */
static struct closings {
    pthread_mutex_t mutex;
    pthread_cond_t ended;
    struct closing *list; /* oldest first */
    uint64_t begun_count;
    atomic_size_t count; /* of the list; read without the mutex */
} closings = {.mutex = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

bool late_close_is_needed(const struct fs_options *options, unsigned protocol_minor)
{
    return options->is_remote && !options->close_waits && protocol_minor < PROTOCOL_MINOR_OF_LINUX_6_16;
}

/* The close of .batch or .jobs can run a command, and the program has no other way to learn its result. */
bool late_close_applies(const struct request *request, const struct open_file *file)
{
    bool steers = file->kind == &file_kind_jobs && view_wants_write(request->file_info.flags);
    bool may_give_back = file->consuming != NULL && file->consuming->may_probe;
    return request->fs->closes_late && file->kind != &file_kind_batch && !steers && !may_give_back;
}

static void remove_locked(struct closing *closing)
{
    DL_DELETE(closings.list, closing);
    closings.count--;
    free(closing);
    pthread_cond_broadcast(&closings.ended);
}

/* Locks the list, and removes the closes that were expected in vain. */
static void lock_list(void)
{
    struct closing *closing = nullptr;
    struct closing *next = nullptr;
    const uint64_t now_ms = monotonic_ms();
    pthread_mutex_lock(&closings.mutex);
    DL_FOREACH_SAFE(closings.list, closing, next)
    {
        if (closing->expected_until_ms != 0 && closing->expected_until_ms <= now_ms) {
            remove_locked(closing);
        }
    }
}

static void note(const struct open_file *file, uint64_t expected_until_ms)
{
    struct closing *closing = nullptr;
    lock_list();
    DL_SEARCH_SCALAR(closings.list, closing, handle, file->handle);
    if (closing == nullptr && (closing = malloc(sizeof *closing)) != nullptr) {
        *closing = (struct closing){.handle = file->handle, .number = ++closings.begun_count};
        DL_APPEND(closings.list, closing);
        closings.count++;
    }
    if (closing != nullptr) {
        closing->topic_id = file->topic_id;
        closing->expected_until_ms = expected_until_ms;
    }
    pthread_mutex_unlock(&closings.mutex);
}

void late_close_expect(const struct request *request)
{
    if (file_append_holds_line(request->file)) {
        note(request->file, monotonic_ms() + EXPECTED_MS);
    }
}

void late_close_begin(const struct request *request)
{
    if (file_append_holds_line(request->file)) {
        note(request->file, 0);
    }
}

void late_close_end(const struct request *request)
{
    struct closing *closing = nullptr;
    if (closings.count == 0) {
        return;
    }
    lock_list();
    DL_SEARCH_SCALAR(closings.list, closing, handle, request->file->handle);
    if (closing != nullptr) {
        remove_locked(closing);
    }
    pthread_mutex_unlock(&closings.mutex);
}

/* The id of the request's topic or namespace, or 0. `walrus` and a batch open a file that belongs to no topic. */
static uint64_t subject_of(const struct request *request)
{
    if (request->file != NULL) {
        return request->file->topic_id;
    }
    const struct node *node = node_table_find(&request->fs->nodes, request->node_id);
    const uint64_t id = node != NULL ? node->id : 0;
    return id == 0 && request->opcode == FUSE_OPEN ? ALL_TOPICS : id;
}

static struct waiter waiter_of(const struct request *request, uint64_t last_number, uint64_t topic_id)
{
    return (struct waiter){.handle = request->file != nullptr ? request->file->handle : 0,
                           .last_number = last_number,
                           .topic_id = topic_id,
                           .overtakes = request->ring_entry != nullptr};
}

static bool must_wait(struct waiter waiter, bool pauses)
{
    bool waits = false;
    lock_list();
    const struct closing *closing = closings.list;
    /* Two files must not wait for each other, so a file waits only for those before it. */
    for (; closing != NULL && closing->number <= waiter.last_number && closing->handle != waiter.handle && !waits;
         closing = closing->next) {
        waits = (waiter.topic_id == ALL_TOPICS || closing->topic_id == waiter.topic_id) &&
                (waiter.overtakes || closing->expected_until_ms == 0);
    }
    if (waits && pauses) {
        wait_ms(&closings.ended, &closings.mutex, WAIT_LOOK_MS);
    }
    pthread_mutex_unlock(&closings.mutex);
    return waits;
}

bool late_close_is_ahead(const struct request *request)
{
    if (closings.count == 0) {
        return false;
    }
    const uint64_t topic_id = request->opcode == FUSE_LOOKUP ? ALL_TOPICS : subject_of(request);
    return must_wait(waiter_of(request, UINT64_MAX, topic_id), false);
}

/*
 * An outage or a slow disk makes this wait long. The handler then meets the same timeout or signal, and fails in its
 * own way. A RELEASE has no caller, so it waits for its turn without a limit.
 */
static bool gives_up(const struct request *request, uint64_t topic_id, uint64_t waited_ms)
{
    const struct wait_scope *scope = wait_scope_current(); /* a local log has none */
    return request->opcode != FUSE_RELEASE && waited_ms >= WAIT_LOOK_MS &&
           ((scope != nullptr && scope->timeout_ms != 0 && waited_ms >= scope->timeout_ms) ||
            (topic_id == ALL_TOPICS && waited_ms >= ALL_TOPICS_MS) || requester_interruption(&request->requester) != 0);
}

static void await_closes(const struct request *request, uint64_t topic_id)
{
    const uint64_t began_ms = request->requester.arrived_ms != 0 ? request->requester.arrived_ms : monotonic_ms();
    while (!gives_up(request, topic_id, monotonic_ms() - began_ms) &&
           must_wait(waiter_of(request, request->closes_before, topic_id), true)) {
        (void)workers_relieve();
    }
}

/* The number of the latest close, or 0 if none is under way. */
static uint64_t latest_number(void)
{
    if (closings.count == 0) {
        return 0;
    }
    lock_list();
    const uint64_t number = closings.list != nullptr ? closings.begun_count : 0;
    pthread_mutex_unlock(&closings.mutex);
    return number;
}

void late_close_await_all(void)
{
    const struct waiter waiter = {.last_number = latest_number(), .topic_id = ALL_TOPICS, .overtakes = true};
    const uint64_t end_ms = monotonic_ms() + ALL_TOPICS_MS;
    while (waiter.last_number != 0 && monotonic_ms() < end_ms && must_wait(waiter, true)) {
    }
}

static bool run_after_closes(struct request *request, bool may_wait)
{
    await_closes(request, subject_of(request));
    return request->after_closes(request, may_wait);
}

void late_close_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait))
{
    request->closes_before = latest_number();
    request->after_closes = handler;
    request_defer(request, request->closes_before != 0 ? run_after_closes : handler);
}

static uint64_t bit_of(uint64_t topic_id)
{
    return (uint64_t)1 << (topic_id % 64);
}

struct late_closes late_close_find(const struct request *request)
{
    struct late_closes closes = {0};
    if (request->closes_before == 0) {
        return closes;
    }
    pthread_mutex_lock(&closings.mutex);
    const struct closing *closing = closings.list;
    for (; closing != NULL && closing->number <= request->closes_before; closing = closing->next) {
        closes.topic_bits |= bit_of(closing->topic_id);
    }
    pthread_mutex_unlock(&closings.mutex);
    return closes;
}

bool late_close_await(const struct request *request, struct late_closes closes, uint64_t topic_id)
{
    if ((closes.topic_bits & bit_of(topic_id)) == 0) {
        return false;
    }
    await_closes(request, topic_id);
    return true;
}
