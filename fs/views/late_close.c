#include "fs/views/late_close.h"

#include <errno.h>

#include <linux/fuse.h>

#include "fs/consuming/consuming.h"
#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/close_list.h"
#include "fs/views/file_append.h"
#include "fs/views/kinds.h"
#include "fs/views/left_lines.h"
#include "fs/views/release_search.h"
#include "fs/views/view.h"
#include "service/base/clock.h"
#include "service/core/append_order.h"

#define PROTOCOL_MINOR_OF_LINUX_6_16 44U

static constexpr uint64_t ALL_TOPICS = CLOSE_LIST_ALL_TOPICS;
static_assert(ALL_TOPICS == APPEND_ORDER_ANY_TOPIC);
/* A wait for the closes of all topics must not keep a command from telling of an outage, or stop the other shards. */
static constexpr uint64_t ALL_TOPICS_MS = 1000;
/* A node that has no majority may be unable to restore its open files. */
static constexpr uint64_t ADMISSION_MS = 10'000;

/* A daemon has one mount. */
static struct {
    pthread_mutex_t mutex;
    pthread_cond_t admitted;
    atomic_bool is_pending; /* from late_close_start() to late_close_admit() */
    pthread_t main_thread;
    struct service *log;
} start = {.mutex = PTHREAD_MUTEX_INITIALIZER, .admitted = PTHREAD_COND_INITIALIZER};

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

/* ---- the requests on a file ---- */

/* The writer had another descriptor, or has passed the line on. */
void late_close_note_write(const struct request *request)
{
    if (!close_list_is_empty() && file_append_holds_line(request->file)) {
        close_list_forget(request->file);
    }
}

void late_close_note_flush(const struct request *request)
{
    if (file_append_holds_line(request->file)) {
        close_list_expect(request->file, request->requester.thread_id,
                          file_append_awaits_close(request->file, request->file_info.lock_owner));
    }
}

void late_close_note_flush_answer(uint64_t handle)
{
    close_list_note_answer(handle);
}

bool late_close_begin(const struct request *request)
{
    const bool has_line = file_append_holds_line(request->file);
    release_search_note_arrival();
    if (has_line) {
        close_list_release(request->file);
    }
    return has_line;
}

void late_close_end(const struct request *request)
{
    close_list_forget(request->file);
}

void late_close_note_release_answer(void)
{
    release_search_note_answer();
}

/* ---- appends ---- */

static uint64_t arrival_ms(const struct request *request)
{
    return request != nullptr && request->requester.arrived_ms != 0 ? request->requester.arrived_ms : monotonic_ms();
}

static bool awaits_admission(const struct request *request)
{
    const bool restores_mount = request == nullptr && pthread_equal(pthread_self(), start.main_thread);
    return start.is_pending && !restores_mount;
}

static void await_admission(void)
{
    const uint64_t end_ms = monotonic_ms() + ADMISSION_MS;
    pthread_mutex_lock(&start.mutex);
    while (start.is_pending && monotonic_ms() < end_ms) {
        wait_ms(&start.admitted, &start.mutex, WAIT_LOOK_MS);
    }
    pthread_mutex_unlock(&start.mutex);
}

static int await_turn_to_append(uint64_t topic_id, bool may_wait)
{
    if ((!start.is_pending && close_list_is_empty()) || left_lines_are_appended_here()) {
        return 0;
    }
    const struct request *request = request_current();
    struct close_waiter waiter = {.request = request,
                                  .topic_id = topic_id,
                                  .last_number = UINT64_MAX,
                                  .awaits_expected = true,
                                  .must_fail = true};
    if (request != nullptr &&
        request->opcode == FUSE_RELEASE) { /* it has waited before it looked where the topic ends */
        return 0;
    }
    if (!may_wait) {
        return awaits_admission(request) || close_list_blocks(&waiter) ? EAGAIN : 0;
    }
    if (awaits_admission(request)) {
        await_admission();
    }
    waiter.last_number = close_list_latest_number();
    waiter.began_ms = arrival_ms(request);
    waiter.limit_ms = topic_id == ALL_TOPICS && service_is_sharded(start.log) ? ALL_TOPICS_MS : 0;
    close_list_await(&waiter);
    return waiter.status;
}

/* ---- the other requests ---- */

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

/* A write or a close of such a file reads nothing, and waits only if it appends. */
static bool only_appends(const struct request *request)
{
    return (request->opcode == FUSE_WRITE || request->opcode == FUSE_FLUSH) && request->file->kind->appends;
}

/*
 * A request on /dev/fuse follows the RELEASE that was queued before it, so most wait only for those that have arrived.
 * That keeps a script which holds a line from slowing down each lookup. A FLUSH may be that of the awaited child.
 */
static bool awaits_expected(const struct request *request, uint64_t topic_id)
{
    if (request->opcode == FUSE_RELEASE) {
        return file_append_holds_line(request->file);
    }
    const bool opens_topic = request->opcode == FUSE_OPEN && topic_id != ALL_TOPICS;
    return opens_topic || (request->ring_entry != nullptr && request->opcode != FUSE_FLUSH);
}

static struct close_waiter waiter_of(const struct request *request, uint64_t topic_id, uint64_t last_number)
{
    return (struct close_waiter){.request = request,
                                 .topic_id = topic_id,
                                 .last_number = last_number,
                                 .awaits_expected = awaits_expected(request, topic_id),
                                 .began_ms = arrival_ms(request),
                                 .limit_ms = topic_id == ALL_TOPICS ? ALL_TOPICS_MS : 0};
}

/* Two files must not wait for each other, so a RELEASE waits only for the closes before its own. */
static uint64_t last_number_before(const struct request *request)
{
    if (close_list_is_empty() || only_appends(request)) {
        return 0;
    }
    return request->opcode == FUSE_RELEASE ? close_list_number_of(request->file) : close_list_latest_number();
}

bool late_close_is_ahead(const struct request *request)
{
    const uint64_t last_number = last_number_before(request);
    if (last_number == 0) {
        return false;
    }
    const uint64_t topic_id = request->opcode == FUSE_LOOKUP ? ALL_TOPICS : subject_of(request);
    const struct close_waiter waiter = waiter_of(request, topic_id, last_number);
    return request->opcode == FUSE_RELEASE ? !close_list_take_turn(&waiter) : close_list_blocks(&waiter);
}

static bool run_after_closes(struct request *request, bool may_wait)
{
    struct close_waiter waiter = waiter_of(request, subject_of(request), request->closes_before);
    if (request->opcode == FUSE_RELEASE && awaits_admission(request)) {
        await_admission(); /* the RELEASE that must go first may be among the requests that a predecessor has left */
    }
    if (request->opcode != FUSE_RELEASE) {
        close_list_await(&waiter);
    } else if (close_list_await_or_park(&waiter, request)) {
        return true;
    }
    return request->after_closes(request, may_wait);
}

void late_close_defer(struct request *request, bool (*handler)(struct request *request, bool may_wait))
{
    request->closes_before = last_number_before(request);
    request->after_closes = handler;
    request_defer(request, request->closes_before != 0 ? run_after_closes : handler);
}

void late_close_await_all(void)
{
    await_admission();
    close_list_await(&(struct close_waiter){.topic_id = ALL_TOPICS,
                                            .last_number = close_list_latest_number(),
                                            .awaits_expected = true,
                                            .began_ms = monotonic_ms(),
                                            .limit_ms = ALL_TOPICS_MS});
}

struct late_closes late_close_find(const struct request *request)
{
    return (struct late_closes){request->closes_before != 0 ? close_list_topic_bits(request->closes_before) : 0};
}

bool late_close_await(const struct request *request, struct late_closes closes, uint64_t topic_id)
{
    if ((closes.topic_bits & close_list_bit_of(topic_id)) == 0) {
        return false;
    }
    struct close_waiter waiter = waiter_of(request, topic_id, request->closes_before);
    close_list_await(&waiter);
    return true;
}

/* ---- starting and stopping ---- */

void late_close_start(struct service *log)
{
    start.main_thread = pthread_self();
    start.log = log;
    start.is_pending = true;
    append_order_set(log, await_turn_to_append);
}

void late_close_attach(struct fs *fs)
{
    release_search_set_transport(&fs->transport);
    for (uint64_t handle = 1; handle <= fs->files.last_handle; handle++) {
        const struct open_file *file = file_table_find(&fs->files, handle);
        if (file != nullptr && file_append_holds_line(file)) {
            close_list_inherit(file, file_append_closed_ns(file));
        }
    }
}

void late_close_admit(void)
{
    pthread_mutex_lock(&start.mutex);
    start.is_pending = false;
    pthread_cond_broadcast(&start.admitted);
    pthread_mutex_unlock(&start.mutex);
}

void late_close_stop(void)
{
    append_order_set(nullptr, nullptr);
    close_list_clear();
    release_search_set_transport(nullptr);
    late_close_admit();
}
