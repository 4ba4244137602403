/* client_calls.c - when a call is sent again, when it ends, and what its caller may conclude from the error. */
#include "service/base/clock.h"
#include "service/core/rows.h"
#include "tests/simulation/puppets/puppet.h"

#define ASK_END READ_OPERATION(QUERY_TOPIC_INFO)

static void repeat_when_node_cannot_answer(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    const uint64_t session = puppet->session;
    const struct task *first = act((struct task){task_append, .topic = topic});
    const struct task *second = act((struct task){task_append, .topic = topic});
    const uint64_t first_serial = puppet_next(puppet)->serial;
    const struct message *refused = puppet_next(puppet);
    puppet->refusal = WALRUS_E_TIMED_OUT;
    puppet->refusal_flags = GATEWAY_RETRY;
    puppet_refuse(puppet, refused, WALRUS_E_TIMED_OUT, GATEWAY_RETRY);
    const struct task *third = act((struct task){task_append, .topic = topic});
    puppet->refusal = WALRUS_OK;
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(!second->is_done && puppet->session == session, "a node that cannot answer costs no call and no session");

    const struct message *again[] = {puppet_next(puppet), NULL, NULL};
    again[1] = puppet_next(puppet);
    again[2] = puppet_next(puppet);
    PROMISE(again[0]->serial == first_serial && again[1]->serial == refused->serial,
            "repeats keep their serials and their order, and come before later changes");
    puppet_reply_append(puppet, again[1], &puppet->topics[1]);
    PROMISE(act_has_succeeded(second) && !first->is_done && !third->is_done, "a reply reaches only its own call");
    puppet_reply_append(puppet, again[0], &puppet->topics[1]);
    puppet_reply_append(puppet, again[2], &puppet->topics[1]);
    puppet_end(puppet);
}

static void time_out_sent_change(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    const struct task *slow = act((struct task){task_append, .topic = topic});
    const struct message *unanswered = puppet_next(puppet);
    sim_sleep_ms(PUPPET_TIMEOUT_MS + PUPPET_RETURN_MS);
    PROMISE(act_has_failed(slow, ETIMEDOUT), "a call ends after the timeout");

    const struct task *next = act((struct task){task_append, .topic = topic});
    const struct message *request = puppet_next(puppet);
    PROMISE(request->serial > unanswered->serial, "a new change has a new serial");
    puppet_reply_append(puppet, unanswered, &puppet->topics[1]);
    PROMISE(!next->is_done && puppet->link != NULL, "a late reply is dropped, and the connection goes on");
    puppet_reply_append(puppet, request, &puppet->topics[1]);
    puppet_end(puppet);
}

static int interrupt(struct wait_scope *scope, uint64_t silent_ms)
{
    (void)scope, (void)silent_ms;
    return EINTR;
}

static void free_slots_of_abandoned_changes(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    struct wait_scope scope = {.began_ms = monotonic_ms(), .gives_up = interrupt};
    for (unsigned i = 0; i < GATEWAY_SLOTS; i++)
        (void)act_in(&scope, (struct task){task_append, .topic = topic});
    sim_sleep_ms(2 * (uint64_t)WAIT_LOOK_MS);
    puppet_hang_up(puppet);
    PROMISE(puppet->queue == NULL, "a change is not sent again after its caller has given it up");

    (void)act((struct task){task_append, .topic = topic});
    puppet_reply_append(puppet, puppet_expect(puppet, MUTATION_APPEND), &puppet->topics[1]);
    puppet_end(puppet);
}

/* The last changes wait for a slot. The end of the connection frees one, so the first of them could overtake. */
static void keep_order_of_sent_and_queued_changes(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    struct wait_scope scope = {.began_ms = monotonic_ms(), .gives_up = interrupt};
    const struct task *appends[GATEWAY_SLOTS + 1];
    const size_t count = sizeof appends / sizeof appends[0];
    const struct task *abandoned = act_in(&scope, (struct task){task_append, .topic = topic});
    for (size_t i = 0; i < count; i++)
        appends[i] = act((struct task){task_append, .topic = topic});
    sim_sleep_ms(2 * (uint64_t)WAIT_LOOK_MS);
    for (unsigned i = 0; i < GATEWAY_SLOTS; i++)
        (void)puppet_expect(puppet, MUTATION_APPEND);
    PROMISE(abandoned->is_done && puppet->queue == NULL, "a change without a slot waits in the client");

    puppet_hang_up(puppet);
    for (size_t i = 0; i < count; i++) {
        puppet_reply_append(puppet, puppet_expect(puppet, MUTATION_APPEND), &puppet->topics[1]);
        PROMISE(act_has_succeeded(appends[i]), "sent and queued changes keep their order on the next connection");
    }
    puppet_end(puppet);
}

static int start_over(struct wait_scope *scope, uint64_t silent_ms)
{
    (void)scope, (void)silent_ms;
    return ESTALE;
}

/* After ESTALE, the kernel repeats the whole request. */
static void start_over_only_without_change(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    struct wait_scope scope = {.began_ms = monotonic_ms(), .gives_up = start_over};
    const struct task *read = act_in(&scope, (struct task){act_ask_end, .topic = topic});
    (void)puppet_next(puppet);
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(act_has_failed(read, ESTALE), "a request without a change can start over");

    const struct task *append = act_in(&scope, (struct task){task_append, .topic = topic});
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_append(puppet, puppet_next(puppet), &puppet->topics[1]);
    PROMISE(act_has_succeeded(append), "a change that was sent waits for its reply");

    read = act_in(&scope, (struct task){act_ask_end, .topic = topic});
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_info(puppet, puppet_expect(puppet, ASK_END), &puppet->topics[1]);
    PROMISE(act_has_succeeded(read), "a request does not start over after it has sent a change");
    puppet_end(puppet);
}

static void share_timeout_of_request(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    struct wait_scope scope = {.began_ms = monotonic_ms()};
    sim_sleep_ms(PUPPET_TIMEOUT_MS + PUPPET_RETURN_MS);
    const struct task *read = act_in(&scope, (struct task){act_ask_end, .topic = topic});
    puppet_reply_info(puppet, puppet_expect(puppet, ASK_END), &puppet->topics[1]);
    PROMISE(act_has_succeeded(read), "a long request goes on while its node answers");

    puppet->refusal = WALRUS_E_TIMED_OUT;
    puppet->refusal_flags = GATEWAY_RETRY;
    puppet_hang_up(puppet);
    struct wait_scope optional = {.began_ms = monotonic_ms(), .is_optional = true};
    PROMISE(act_in(&optional, (struct task){act_ask_end, .topic = topic})->is_done,
            "an optional call does not wait for a lost node");

    sim_sleep_ms(PUPPET_TIMEOUT_MS);
    PROMISE(act_has_failed(act_in(&scope, (struct task){task_append, .topic = topic}), ETIMEDOUT),
            "the calls of one request share the timeout of an outage");
    struct wait_scope young = {.began_ms = monotonic_ms()};
    const struct task *append = act_in(&young, (struct task){task_append, .topic = topic});
    puppet->refusal = WALRUS_OK;
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_append(puppet, puppet_expect(puppet, MUTATION_APPEND), &puppet->topics[1]);
    PROMISE(act_has_succeeded(append), "a new request gets its whole timeout, also late in an outage");
    PROMISE(puppet->queue == NULL, "a call that has timed out is never sent");
    puppet_end(puppet);
}

static void survive_malformed_replies(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    const struct task *append = act((struct task){task_append, .topic = topic});
    struct message stray = *puppet_next(puppet);
    stray.header.number += 1000;
    puppet_reply_append(puppet, &stray, &puppet->topics[1]);
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(!append->is_done && puppet->connection_count == 2, "a reply to no request ends the connection");

    const struct message *request = puppet_expect(puppet, MUTATION_APPEND);
    puppet_reply(puppet, request, &(struct buffer){0});
    PROMISE(append->is_done && append->code != WALRUS_OK, "an append without a receipt is not acknowledged");
    puppet_end(puppet);
}

static enum walrus_code look_up(struct task *task)
{
    return service_lookup(task->service, task->name, &(struct walrus_node){0}, &task->error);
}

/* True if the lookup has needed a request of its own. */
static bool looks_up_anew(struct puppet *puppet, struct wait_scope *scope, const char *name)
{
    const struct task *lookup = act_in(scope, (struct task){look_up, puppet->client, name});
    if (lookup->is_done)
        return false;
    puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_NOT_FOUND, 0);
    return true;
}

static void use_early_answer_once(void)
{
    struct puppet *puppet = puppet_start();
    struct wait_scope before = {.began_ms = monotonic_ms(), .fresh_ns = monotonic_ns()};
    struct wait_scope other = before;
    client_ask_early(puppet->client, &(struct query){QUERY_LOOKUP, .name = "a"});
    puppet_settle();
    puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_NOT_FOUND, 0);
    struct wait_scope after = {.began_ms = monotonic_ms(), .fresh_ns = monotonic_ns()};
    PROMISE(looks_up_anew(puppet, &after, "a"), "an early answer is too old for a later request");
    PROMISE(looks_up_anew(puppet, NULL, "a"), "an early answer is only for a request that accepts it");
    PROMISE(looks_up_anew(puppet, &other, "b"), "an early answer is only for an equal query");
    other = before;
    PROMISE(!looks_up_anew(puppet, &before, "a"), "an early answer saves a round trip");
    PROMISE(looks_up_anew(puppet, &other, "a"), "an early answer is used once");
    puppet_end(puppet);
}

struct listener_state {
    bool is_stuck;
    unsigned reload_count;
};

static void listen_slowly(const struct mutation *change, void *context)
{
    struct listener_state *state = context;
    state->reload_count += change->kind == MUTATION_RELOADED;
    while (state->is_stuck)
        (void)sim_wait(state, SIM_NEVER);
}

static void tell_of_dropped_changes(void)
{
    const unsigned flood = 4200; /* more than a client queues */
    struct puppet *puppet = puppet_start();
    struct listener_state state = {0};
    MUST(service_listen(puppet->client, CHANGE_ANY, listen_slowly, &state, &caller_error));
    puppet_push_change(puppet, MUTATION_KIND_END, 0);
    PROMISE(state.reload_count == 1, "after a change of an unknown kind, anything may have changed");

    state.is_stuck = true;
    for (unsigned i = 0; i < flood; i++)
        puppet_push_change(puppet, MUTATION_TOPIC_CREATE, 0);
    state.is_stuck = false;
    sim_wake(&state);
    puppet_settle();
    PROMISE(state.reload_count == 2, "a slow listener hears that it has missed changes");
    puppet_end(puppet);
}

void drill_client_calls(void)
{
    repeat_when_node_cannot_answer();
    time_out_sent_change();
    free_slots_of_abandoned_changes();
    keep_order_of_sent_and_queued_changes();
    start_over_only_without_change();
    share_timeout_of_request();
    survive_malformed_replies();
    use_early_answer_once();
    tell_of_dropped_changes();
}
