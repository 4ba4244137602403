#include "network/cluster/monitor/monitor_thread.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/monitor/disk_worker.h"
#include "network/cluster/monitor/monitor.h"
#include "network/cluster/monitor/status.h"
#include "network/remote/router/directory_calls.h"

/* A change of the replica does not end a poll(), so each one is short. */
#define POLL_MS_MAX 50U

enum line_state {
    LINE_IDLE,
    LINE_ASKED,  /* the probe was sent, and the answer is due at `deadline_ms` */
    LINE_DIALING /* a thread makes the probe, and owns the line until it sets `has_ended` */
};

/* The connection for one slot of the monitor. */
struct line {
    struct monitor_thread *owner;
    enum line_state state;
    uint64_t connected_id; /* 0: `peer` is closed */
    struct peer peer;
    struct probe probe;
    uint64_t deadline_ms;
    pthread_t thread;
    bool has_thread;
    atomic_bool has_ended;
    enum monitor_event_kind outcome;
    struct walrus_slice answer; /* with MONITOR_ANSWER; it is in `peer` */
};

/* A status call to a node without a slot. */
struct inquiry {
    struct probe probe;
    pthread_t thread;
    bool has_thread;
    atomic_bool has_ended;
};

struct monitor_thread {
    struct monitor monitor;
    pthread_t thread;
    int ended_fd; /* an eventfd that the threads of the lines signal */
    struct line lines[MEMBERS_MAX];
    struct inquiry inquiry;
    struct disk_worker *worker;
};

/* ---- one line ---- */

static void disconnect(struct line *line)
{
    if (line->connected_id != 0)
        peer_close(&line->peer);
    line->connected_id = 0;
}

static bool is_connected(const struct line *line)
{
    return line->connected_id == line->probe.id && strcmp(line->peer.address, line->probe.address) == 0;
}

static enum monitor_event_kind dial_and_ask(struct line *line)
{
    struct replica *replica = line->owner->monitor.replica;
    const struct probe *probe = &line->probe;
    struct walrus_error error;
    if (!is_connected(line)) {
        disconnect(line);
        line->connected_id = probe->id;
        if (peer_dial(replica, probe->address, probe->id, PURPOSE_CALLS, &line->peer, &error) != WALRUS_OK)
            return error.system_errno == PEER_REPLACED ? MONITOR_REPLACED : MONITOR_SILENCE;
    }
    return status_call(&line->peer, &line->answer, NULL) == WALRUS_OK ? MONITOR_ANSWER : MONITOR_SILENCE;
}

static void *run_line(void *argument)
{
    struct line *line = argument;
    line->outcome = dial_and_ask(line);
    line->has_ended = true;
    (void)eventfd_write(line->owner->ended_fd, 1);
    return NULL;
}

static void send_probe(struct line *line, const struct probe *probe)
{
    INVARIANT(line->state == LINE_IDLE);
    line->probe = *probe;
    /* The last call was answered, so the socket has room for this one. */
    if (is_connected(line)) {
        bool is_sent = peer_send(&line->peer, &(struct peer_call){.operation = CALL_STATUS}, 0, NULL) == WALRUS_OK;
        line->deadline_ms = monotonic_ms() + PEER_TIMEOUT_MS;
        line->state = LINE_ASKED;
        if (is_sent)
            return;
        disconnect(line);
    }
    line->state = LINE_DIALING;
    line->has_ended = false;
    line->has_thread = replica_start_thread(&line->thread, "walrus-probe", run_line, line, NULL) == WALRUS_OK;
    if (!line->has_thread)
        (void)run_line(line);
}

static void join_line(struct line *line)
{
    if (line->has_thread)
        pthread_join(line->thread, NULL);
    line->has_thread = false;
}

/* Whether the line's probe has just ended. It then has its outcome. */
static bool has_probe_ended(struct line *line)
{
    enum walrus_code code = WALRUS_E_TIMED_OUT;
    if (line->state == LINE_DIALING && line->has_ended) {
        join_line(line);
        return true;
    }
    if (line->state != LINE_ASKED)
        return false;
    /* The time is read first, so that an answer which arrived while this node was suspended still counts. */
    bool is_overdue = monotonic_ms() >= line->deadline_ms;
    if (!peer_try_receive(&line->peer, &code, &line->answer) && !is_overdue)
        return false;
    line->outcome = code == WALRUS_OK ? MONITOR_ANSWER : MONITOR_SILENCE;
    return true;
}

/* ---- an inquiry ---- */

static void *run_inquiry(void *argument)
{
    struct monitor_thread *thread = argument;
    struct replica *replica = thread->monitor.replica;
    const struct probe *probe = &thread->inquiry.probe;
    struct report report;
    struct roster roster;
    if (status_fetch(replica, probe->address, probe->id, &report, &roster, NULL, NULL) == WALRUS_OK && report.answers)
        monitor_check_membership(replica, &report, &roster);
    thread->inquiry.has_ended = true;
    return NULL;
}

static void join_inquiry(struct inquiry *inquiry)
{
    if (inquiry->has_thread)
        pthread_join(inquiry->thread, NULL);
    inquiry->has_thread = false;
}

/* The monitor repeats an inquiry, so one that cannot begin now is left out. */
static void inquire(struct monitor_thread *thread, const struct probe *probe)
{
    struct inquiry *inquiry = &thread->inquiry;
    if (inquiry->has_ended)
        join_inquiry(inquiry);
    if (probe->id == 0 || inquiry->has_thread)
        return;
    inquiry->probe = *probe;
    inquiry->has_ended = false;
    inquiry->has_thread =
        replica_start_thread(&inquiry->thread, "walrus-probe", run_inquiry, thread, NULL) == WALRUS_OK;
}

/* ---- events and actions ---- */

static void step(struct monitor_thread *thread, const struct monitor_event *event)
{
    struct monitor_actions actions;
    monitor_step(&thread->monitor, event, clocks_own(), &actions);
    disk_worker_take(thread->worker, &actions);
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        if ((actions.unused_slots & (1U << slot)) != 0)
            disconnect(&thread->lines[slot]);
        if ((actions.probed_slots & (1U << slot)) != 0)
            send_probe(&thread->lines[slot], &thread->monitor.peers[slot].probe);
    }
    inquire(thread, &actions.inquiry);
}

static void end_probe(struct monitor_thread *thread, unsigned slot)
{
    struct line *line = &thread->lines[slot];
    struct report report;
    struct roster roster;
    if (line->outcome == MONITOR_ANSWER && !status_decode(line->answer, &report, &roster))
        line->outcome = MONITOR_SILENCE;
    if (line->outcome != MONITOR_ANSWER)
        disconnect(line);
    /* A report of a new generation counts only after this replica has stored that generation. */
    if (line->outcome == MONITOR_ANSWER && disk_worker_owes_generation(thread->worker))
        line->outcome = MONITOR_SILENCE;
    line->state = LINE_IDLE;
    step(thread, &(struct monitor_event){.kind = line->outcome, .slot = slot, .report = &report, .roster = &roster});
}

static void wake(struct monitor_thread *thread)
{
    step(thread, &(struct monitor_event){.kind = MONITOR_WAKE});
}

/* Returns true if MONITOR_WAKE is due, and false if only a probe may have ended. */
static bool await_event(struct monitor_thread *thread)
{
    struct replica *replica = thread->monitor.replica;
    struct pollfd fds[MEMBERS_MAX + 1] = {{.fd = thread->ended_fd, .events = POLLIN}};
    nfds_t count = 1;
    bool is_probing = false;
    eventfd_t ended = 0;
    for (const struct line *line = thread->lines; line < thread->lines + MEMBERS_MAX; line++) {
        is_probing |= line->state != LINE_IDLE;
        if (line->state == LINE_ASKED)
            fds[count++] = (struct pollfd){.fd = line->peer.link.fd, .events = POLLIN};
    }
    pthread_mutex_lock(&replica->mutex);
    const struct clock_pair now = clocks_own();
    uint64_t deadline_ms = monitor_deadline_ms_locked(&thread->monitor, now);
    if (!is_probing && !replica_is_stopping(replica))
        (void)wait_until_ms(&replica->changed, &replica->mutex, deadline_ms);
    pthread_mutex_unlock(&replica->mutex);
    if (!is_probing)
        return true;
    if (poll(fds, count, (int)MIN(deadline_ms - clocks_ms(now), POLL_MS_MAX)) > 0 && fds[0].revents != 0)
        (void)eventfd_read(thread->ended_fd, &ended);
    return monotonic_ms() >= deadline_ms;
}

/* ---- the threads ---- */

/* A member stays one whatever its seeds say, but the operator should know. */
static void *check_seeds(void *argument)
{
    struct replica *replica = argument;
    struct walrus_error error;
    struct peer peer;
    for (unsigned i = 0; i < replica->config.seed_count && !replica_is_stopping(replica); i++) {
        if (peer_dial(replica, replica->config.seeds[i], 0, PURPOSE_CALLS, &peer, &error) == WALRUS_E_PERMISSION &&
            (error.system_errno == EPERM || error.system_errno == PEER_REFOUNDED))
            say(SAY_WARN, "ignoring the peer %s: %s", replica->config.seeds[i], error.message);
        peer_close(&peer);
    }
    return NULL;
}

static void *run(void *argument)
{
    struct monitor_thread *thread = argument;
    struct replica *replica = thread->monitor.replica;
    pthread_t seed_check;
    /* The seeds of a shard come from the runner, not from the operator. */
    bool checks_seeds = (!replica->config.order.is_placed || replica->id == DIRECTORY_SHARD) &&
                        replica->config.order.group_id == 0 &&
                        replica_start_thread(&seed_check, "walrus-seeds", check_seeds, replica, NULL) == WALRUS_OK;
    wake(thread);
    while (!replica_is_stopping(replica)) {
        bool is_due = await_event(thread);
        for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
            if (has_probe_ended(&thread->lines[slot]))
                end_probe(thread, slot);
        }
        if (is_due && !replica_is_stopping(replica))
            wake(thread);
    }
    if (checks_seeds)
        pthread_join(seed_check, NULL);
    return NULL;
}

static void free_thread(struct monitor_thread *thread)
{
    for (struct line *line = thread->lines; line < thread->lines + MEMBERS_MAX; line++) {
        join_line(line);
        disconnect(line);
    }
    join_inquiry(&thread->inquiry);
    disk_worker_stop(thread->worker);
    if (thread->ended_fd >= 0)
        close(thread->ended_fd);
    free(thread);
}

enum walrus_code monitor_start(struct replica *replica, struct monitor_thread **thread, struct walrus_error *error)
{
    struct monitor_thread *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    monitor_init(&made->monitor, replica);
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++)
        made->lines[slot].owner = made;
    made->ended_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    enum walrus_code code = made->ended_fd >= 0
                                ? disk_worker_start(replica, &made->worker, error)
                                : service_fail(error, WALRUS_E_IO, errno, "cannot start the node: %s", strerror(errno));
    if (code == WALRUS_OK)
        code = replica_start_thread(&made->thread, "walrus-monitor", run, made, error);
    if (code == WALRUS_OK)
        *thread = made;
    else
        free_thread(made);
    return code;
}

void monitor_stop(struct monitor_thread *thread)
{
    if (thread == NULL)
        return;
    pthread_join(thread->thread, NULL);
    free_thread(thread);
}
