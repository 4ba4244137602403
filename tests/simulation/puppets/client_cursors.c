/* client_cursors.c - a cursor handle stands for one handle of one session, also while sessions expire. */
#include "service/core/rows.h"
#include "tests/simulation/puppets/puppet.h"

static enum walrus_code open_cursor(struct task *task)
{
    const struct service_worker worker = {.pid = 1, .machine = "machine"};
    return service_cursor_open_for(task->topic, "default", NULL, &worker, &task->cursor, &task->error);
}

static enum walrus_code close_cursor(struct task *task)
{
    return service_cursor_close(task->cursor, &task->error);
}

static enum walrus_code give_back(struct task *task)
{
    return service_cursor_give_back(task->cursor, 0, 1, &task->error);
}

static uint64_t grant_handle(struct puppet *puppet, const struct message *open)
{
    puppet_reply_number(puppet, open, open->serial);
    return open->serial;
}

static struct service_cursor *start_worker(struct puppet *puppet)
{
    const struct task *open = act((struct task){open_cursor, .topic = puppet_open(puppet, 1)});
    (void)grant_handle(puppet, puppet_expect(puppet, MUTATION_CURSOR_OPEN));
    SIM_CHECK(act_has_succeeded(open), "the client cannot open a cursor: %s", open->error.message);
    return open->cursor;
}

static void expire_session(struct puppet *puppet)
{
    puppet->expired_session = puppet->session;
    puppet_hang_up(puppet);
    PROMISE(puppet->session != puppet->expired_session, "a new session replaces one that has expired");
}

/* Answers a request without listed topics, and returns the number of its cursor. */
static uint64_t serve_cursor(struct puppet *puppet, enum mutation_kind kind)
{
    const size_t cursor_at = 4 * sizeof(uint64_t); /* after the serial, the count, the operation and the fields */
    const struct message *request = puppet_expect(puppet, kind);
    puppet_reply(puppet, request, &(struct buffer){0});
    return wire_load64(request->body.bytes + cursor_at);
}

static void open_again_from_two_threads(void)
{
    struct puppet *puppet = puppet_start();
    struct service_cursor *cursor = start_worker(puppet);
    expire_session(puppet);
    (void)act((struct task){give_back, .cursor = cursor});
    (void)act((struct task){give_back, .cursor = cursor});
    const struct message *first = puppet_expect(puppet, MUTATION_CURSOR_OPEN);
    const struct message *second = puppet_expect(puppet, MUTATION_CURSOR_OPEN);

    const uint64_t kept = grant_handle(puppet, first);
    PROMISE(serve_cursor(puppet, MUTATION_GIVE_BACK) == kept, "a cursor uses its handle in the new session");
    const uint64_t spare = grant_handle(puppet, second);
    PROMISE(serve_cursor(puppet, MUTATION_CURSOR_CLOSE) == spare, "the second of two new handles is closed");
    PROMISE(serve_cursor(puppet, MUTATION_GIVE_BACK) == kept, "all threads use the handle that holds the jobs");
    puppet_end(puppet);
}

static void expire_during_opening(void)
{
    struct puppet *puppet = puppet_start();
    struct service_cursor *cursor = start_worker(puppet);
    expire_session(puppet);
    puppet->holds_callers = true;
    const struct task *late = act((struct task){give_back, .cursor = cursor});
    sim_sleep_ms(2 * (uint64_t)WAIT_LOOK_MS);
    (void)grant_handle(puppet, puppet_expect(puppet, MUTATION_CURSOR_OPEN));
    expire_session(puppet);
    puppet->holds_callers = false;
    puppet_settle();
    PROMISE(act_has_failed(late, ECONNRESET) && puppet->queue == NULL, "no session gets the handle of an earlier one");

    (void)act((struct task){give_back, .cursor = cursor});
    const uint64_t number = grant_handle(puppet, puppet_expect(puppet, MUTATION_CURSOR_OPEN));
    PROMISE(serve_cursor(puppet, MUTATION_GIVE_BACK) == number, "a cursor opens again in a new session");
    puppet_end(puppet);
}

static void expire_with_unsent_call(void)
{
    struct puppet *puppet = puppet_start();
    struct service_cursor *cursor = start_worker(puppet);
    puppet->refusal = WALRUS_E_TIMED_OUT;
    puppet->refusal_flags = GATEWAY_RETRY;
    puppet_hang_up(puppet);
    const struct task *unsent = act((struct task){give_back, .cursor = cursor});
    puppet->refusal = WALRUS_OK;
    puppet->refusal_flags = 0;
    expire_session(puppet);
    PROMISE(act_has_failed(unsent, ECONNRESET) && puppet->queue == NULL, "a call ends with the session of its cursor");
    PROMISE(act_has_succeeded(act((struct task){close_cursor, .cursor = cursor})),
            "closing the handle of an expired session needs no request");
    puppet_end(puppet);
}

/* ---- the state that comes with a take ---- */

static enum walrus_code take(struct task *task)
{
    return service_cursor_take(task->cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &task->entries,
                               &task->error);
}

static enum walrus_code count_deliveries(struct task *task)
{
    uint32_t deliveries = 0;
    enum walrus_code code = service_cursor_deliveries(task->cursor, task->number, &deliveries, &task->error);
    task->number = deliveries;
    return code;
}

static void take_with_state(struct puppet *puppet, struct service_cursor *cursor, uint64_t sequence,
                            uint64_t deliveries)
{
    const uint64_t numbers[] = {0, 0, sequence, deliveries, 0}; /* no entries, none missed; no backoff */
    struct buffer body = {0};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        wire_put_number(&body, numbers[i]);
    row_put(&body, &row_queue, &(struct walrus_queue_settings){0});
    (void)act((struct task){take, .cursor = cursor});
    puppet_reply(puppet, puppet_expect(puppet, MUTATION_CURSOR_TAKE), &body);
}

#define COUNT_OF_NODE 9

static uint64_t deliveries_of(struct puppet *puppet, struct service_cursor *cursor, uint64_t sequence)
{
    const struct task *count = act((struct task){count_deliveries, .cursor = cursor, .number = sequence});
    if (!count->is_done)
        puppet_reply_number(puppet, puppet_next(puppet), COUNT_OF_NODE);
    return count->number;
}

static void recall_only_current_state(void)
{
    struct puppet *puppet = puppet_start();
    struct service_cursor *cursor = start_worker(puppet);
    take_with_state(puppet, cursor, 5, 2);
    PROMISE(deliveries_of(puppet, cursor, 5) == 2, "the state of a take saves a round trip");
    PROMISE(deliveries_of(puppet, cursor, 5) == COUNT_OF_NODE, "the state of a take answers once");
    take_with_state(puppet, cursor, 5, 2);
    PROMISE(deliveries_of(puppet, cursor, 6) == COUNT_OF_NODE, "a job does not get the deliveries of another");
    take_with_state(puppet, cursor, 5, 0);
    PROMISE(deliveries_of(puppet, cursor, 5) == COUNT_OF_NODE, "a count that the node has left out is asked for");

    take_with_state(puppet, cursor, 5, 2);
    (void)act((struct task){give_back, .cursor = cursor});
    (void)serve_cursor(puppet, MUTATION_GIVE_BACK);
    PROMISE(deliveries_of(puppet, cursor, 5) == COUNT_OF_NODE, "a further change outdates the state of a take");
    puppet_end(puppet);
}

void drill_client_cursors(void)
{
    open_again_from_two_threads();
    expire_during_opening();
    expire_with_unsent_call();
    recall_only_current_state();
}
