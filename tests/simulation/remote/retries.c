/* retries.c - a change is applied once at most, whatever happens to its reply, its caller or its session. */
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/remote/remote.h"

#define WRITERS (GATEWAY_SLOTS + 6)

/* A client under test, and the same topic through it and through the admin. */
struct pair {
    struct caller *caller;
    struct service_topic *own;
    struct service_topic *seen;
};

static struct pair pair_up(struct caller *caller, struct caller *admin)
{
    const char *name = caller_new_name();
    return (struct pair){caller, caller_open(caller, name), caller_open(admin, name)};
}

/* Starts an append, and returns when it is applied and its reply is held up. */
static void append_unheard(const struct pair *pair, struct task *task)
{
    const uint64_t end = caller_end_of(pair->seen);
    pair->caller->is_deaf = true;
    task_start(task);
    DRILL_AWAIT(caller_end_of(pair->seen) > end, CALLER_BOUND_MS, "a remote append is not applied");
}

/* There are more writers than the session has slots. */
static void lose_replies_of_appends(const struct pair *pair)
{
    struct task *tasks = sim_allocate(WRITERS * sizeof *tasks);
    pair->caller->is_deaf = true;
    for (unsigned i = 0; i < WRITERS; i++) {
        tasks[i] = (struct task){task_append, .topic = pair->own, .number = i};
        task_start(&tasks[i]);
        fiber_sleep_ns(MS_NS / 10);
        pair->caller->is_mute = pair->caller->is_mute || sim_percent(1);
    }
    sim_sleep_ms(sim_spread(50));
    caller_leave(pair->caller);
    caller_return(pair->caller);
    for (unsigned i = 0; i < WRITERS; i++) {
        task_must_succeed(&tasks[i]);
        SIM_CHECK(tasks[i].receipts[0].sequence == i, "the repeated appends of a client have lost their order");
    }
    SIM_CHECK(caller_end_of(pair->seen) == WRITERS, "an append whose reply was lost is stored twice, or not at all");
}

static enum walrus_code consume_one(struct task *task)
{
    return service_cursor_read(task->cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, &task->entries,
                               &task->error);
}

static void lose_reply_of_consumer(const struct pair *pair)
{
    struct task task = {consume_one, .cursor = caller_open_cursor(pair->own)};
    pair->caller->is_deaf = true;
    task_start(&task);
    sim_sleep_ms(50);
    caller_leave(pair->caller);
    caller_return(pair->caller);
    task_must_succeed(&task);
    SIM_CHECK(task.entries.count == 1 && task.entries.items[0].sequence == 0 && caller_take(task.cursor) == 1,
              "a consumer loses an entry with a lost reply");
    caller_leave(pair->caller);
    caller_return(pair->caller);
    MUST(service_cursor_acknowledge(task.cursor, 1, 1, &caller_error));
}

/* One request of a front end, whose second call is interrupted. */
static enum walrus_code append_and_look(struct task *task, struct caller *caller)
{
    struct wait_scope scope = {.began_ms = monotonic_ms()};
    struct wait_scope *outer = wait_scope_enter(&scope);
    caller_append(task->topic, task->number);
    caller_leave(caller);
    caller->is_interrupted = true;
    task->code = service_lookup(caller->service, "", &(struct walrus_node){0}, &task->error);
    (void)wait_scope_enter(outer);
    return task->code;
}

/* Programs repeat a call after EINTR, so only a change that has reached no node may end with it. */
static void interrupt_calls(const struct pair *pair)
{
    struct caller *caller = pair->caller;
    struct task sent = {task_append, .topic = pair->own, .number = 1001};
    struct task unsent = {task_append, .topic = pair->own, .number = 1002};
    struct task request = {.topic = pair->own, .number = 1003};
    struct service_cursor *cursor = caller_open_cursor(pair->own);
    const uint64_t job = caller_take(cursor);
    append_unheard(pair, &sent);
    if (sim_percent(70))
        caller_leave(caller);
    caller->is_interrupted = true;
    SIM_CHECK(task_await(&sent) != WALRUS_OK && sent.error.system_errno == ETIMEDOUT,
              "an applied append ends as if it could be repeated: %s", sent.error.message);
    caller_leave(caller);
    task_start(&unsent);
    SIM_CHECK(task_await(&unsent) != WALRUS_OK && unsent.error.system_errno == EINTR, "an unsent append ends with: %s",
              unsent.error.message);
    (void)service_cursor_close(cursor, NULL);
    caller->is_interrupted = false;
    caller_return(caller);
    caller_append(pair->own, 1000);
    SIM_CHECK(caller_count(pair->seen, sent.number) == 1 && caller_count(pair->seen, unsent.number) == 0,
              "an append is sent after its caller has given it up");
    SIM_CHECK(caller_take(caller_open_cursor(pair->own)) == job, "an interrupted close does not give its job back");
    SIM_CHECK(append_and_look(&request, caller) != WALRUS_OK && request.error.system_errno == ETIMEDOUT,
              "a request that has appended ends as if it could be repeated: %s", request.error.message);
    caller->is_interrupted = false;
    caller_return(caller);
}

static enum walrus_code open_cursor(struct task *task)
{
    return service_cursor_open(task->topic, "default", NULL, &task->cursor, &task->error);
}

/* A handle that nobody knows would keep the cursor from being deleted. */
static void interrupt_opening(const struct pair *pair)
{
    struct task task = {open_cursor, .topic = pair->own};
    pair->caller->is_deaf = true;
    task_start(&task);
    sim_sleep_ms(50);
    pair->caller->is_interrupted = true;
    SIM_CHECK(task_await(&task) != WALRUS_OK, "a call without an answer succeeds");
    pair->caller->is_interrupted = false;
    if (sim_percent(70))
        caller_leave(pair->caller);
    caller_return(pair->caller);
    caller_append(pair->own, 0);
    caller_append(pair->own, 0);
    SIM_CHECK(service_cursor_delete(pair->seen, "default", NULL) != WALRUS_E_BUSY,
              "an interrupted opening leaves a handle behind");
}

/* A revived mount does this with the session of the dead one. */
static void succeed(const struct caller *caller, struct sim_node *host)
{
    struct caller *successor = caller_create();
    successor->credential = caller->credential;
    memcpy(&successor->identity, &caller->identity, sizeof caller->identity);
    MUST(caller_connect(successor, host));
    caller_catch_up(successor);
    caller_end(successor);
}

static void outlast_session(const struct caller *caller, struct sim_node *host)
{
    (void)caller, (void)host;
    sim_sleep_ms((SESSION_EXPIRY_FACTOR + 4) * REMOTE_CLAIM_MS);
}

static void expire(struct sim_node *host, struct caller *admin, bool keeps_session,
                   void (*end_session)(const struct caller *caller, struct sim_node *host))
{
    struct caller *caller = caller_create();
    caller->keeps_session = keeps_session;
    MUST(caller_connect(caller, host));
    const struct pair pair = pair_up(caller, admin);
    struct task sent = {task_append, .topic = pair.own, .number = 1};
    struct task unsent = {task_append, .topic = pair.own, .number = 2};
    struct service_cursor *cursor = caller_open_cursor(pair.own);
    caller_append(pair.own, 0);
    SIM_CHECK(caller_take(cursor) == 0, "a remote consumer gets no job");
    append_unheard(&pair, &sent);
    caller_leave(caller);
    task_start(&unsent);
    end_session(caller, host);
    SIM_CHECK(caller_take(caller_open_cursor(pair.seen)) == 0, "the job of an ended session stays held");
    caller_return(caller);
    SIM_CHECK(task_await(&sent) != WALRUS_OK && caller_count(pair.seen, sent.number) == 1,
              "an append without an answer is repeated in a new session");
    SIM_CHECK((task_await(&unsent) == WALRUS_OK) != keeps_session &&
                  caller_count(pair.seen, unsent.number) == !keeps_session,
              "an append that has waited for a new session has the wrong outcome: %s", unsent.error.message);
    SIM_CHECK(service_cursor_acknowledge(cursor, 0, 1, NULL) != WALRUS_OK, "a lost job can be acknowledged");
    SIM_CHECK(keeps_session || caller_take(cursor) == 1, "a cursor does not open again in the new session");
    caller_end(caller);
}

static void leave_with_job(struct sim_node *host, struct caller *admin)
{
    const struct pair pair = pair_up(caller_start(host), admin);
    caller_append(pair.own, 0);
    SIM_CHECK(caller_take(caller_open_cursor(pair.own)) == 0, "a remote consumer gets no job");
    caller_end(pair.caller);
    SIM_CHECK(caller_take(caller_open_cursor(pair.seen)) == 0, "a client that has closed keeps its job");
}

void drill_retries(struct sim_node *host, struct caller *admin)
{
    const struct pair pair = pair_up(caller_start(host), admin);
    lose_replies_of_appends(&pair);
    lose_reply_of_consumer(&pair);
    interrupt_calls(&pair);
    const struct pair unused = pair_up(pair.caller, admin);
    interrupt_opening(&unused);
    caller_end(pair.caller);
    expire(host, admin, sim_percent(25), succeed);
    leave_with_job(host, admin);
}

/* A client that only waits is not silent. */
void drill_silence(struct sim_node *host, struct caller *admin)
{
    const struct pair pair = pair_up(caller_start(host), admin);
    struct service_cursor *own = caller_open_cursor(pair.own);
    struct service_cursor *rival = caller_open_cursor(pair.seen);
    caller_append(pair.own, 0);
    SIM_CHECK(caller_take(own) == 0, "a remote consumer gets no job");
    sim_sleep_ms(4 * REMOTE_CLAIM_MS);
    SIM_CHECK(caller_take(rival) == WALRUS_NO_JOB, "an idle client loses its job");
    pair.caller->is_mute = pair.caller->is_offline = true;
    sim_sleep_ms(2 * REMOTE_CLAIM_MS);
    SIM_CHECK(caller_take(rival) == 0, "a silent client keeps its job");
    caller_return(pair.caller);
    caller_append(pair.own, 1);
    SIM_CHECK(caller_take(own) == 1, "a client that was silent has lost its cursor");
    caller_end(pair.caller);
}

void drill_expiry(struct sim_node *host, struct caller *admin)
{
    expire(host, admin, false, outlast_session);
}

static bool knows_end(struct service_topic *topic, uint64_t end)
{
    struct walrus_topic_info info;
    MUST(service_topic_info_with(topic, &info, READ_STALE, &caller_error));
    return info.next_sequence == end;
}

/* The node still answers its clients. One of them only waits for entries, so no request of it fails. */
void drill_minority(void)
{
    struct sim_node *node = node_pick_running();
    struct caller *waiter = caller_start(node);
    const struct pair pair = pair_up(caller_start(node), waiter);
    struct task task = {task_append, .topic = pair.own};
    sim_sleep_ms(REMOTE_CLAIM_MS); /* they learn the other addresses */
    drill_isolate(node);
    task_start(&task);
    task_must_succeed(&task);
    DRILL_AWAIT(knows_end(pair.seen, 1), CALLER_BOUND_MS, "a waiting client stays on a node without a majority");
    caller_end(waiter);
    caller_end(pair.caller);
    network_heal();
}
