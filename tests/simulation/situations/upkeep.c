/* upkeep.c - the upkeep of a replica: its search for a majority, and the sessions of silent and removed nodes. */
#include "network/cluster/monitor/upkeep.h"
#include "network/cluster/replica/clocks.h"
#include "tests/simulation/situations/situations.h"

#define CLAIM_MS 1000
#define ACTIONS_MAX 10
#define SESSION_BASE 100 /* a node's session is this and its id */

static struct session sessions[SITUATION_NODES_MAX];

/* What the session must become, or its present state. */
static enum session_state due_state(const struct replica *replica, const struct session *session)
{
    const struct member *member = view_member(&replica->view, session->origin.node);
    if (member == NULL && replica->view.membership_settled)
        return SESSION_FORGOTTEN;
    if (member != NULL && member->silent_ms >= CLAIM_MS && session->state == SESSION_ACTIVE)
        return SESSION_RELEASED;
    return (enum session_state)session->state;
}

static struct replica *make_leader(void)
{
    struct replica *replica = situation_replica();
    struct replica_view *view = &replica->view;
    replica->config.claim_timeout_ms = CLAIM_MS;
    replica->config.retention_interval_ms = SIM_LONG_MS;
    replica->leading_term = seldom() ? 0 : SITUATION_TERM;
    view->role = replica_leads(replica) && !seldom() ? ROLE_LEADER : ROLE_FOLLOWER;
    view->membership_settled = sim_percent(60);
    if (seldom())
        replica->state.copy = sim_percent(50) ? COPY_ABSENT : COPY_BLOCKED;
    for (unsigned i = 0; i < view->member_count; i++) {
        if (view->members[i].id != view->id && sim_percent(50))
            view->members[i].silent_ms = around(CLAIM_MS);
    }
    for (uint64_t i = 0; i < SITUATION_NODES_MAX; i++)
        sessions[i] = (struct session){.origin = {i + 1, 1, SESSION_BASE + i + 1}, .state = sim_below(3)};
    replica->machine.sessions = sessions;
    replica->machine.session_count = SITUATION_NODES_MAX;
    return replica;
}

static void end_session(const struct replica *replica, const struct upkeep_action *action)
{
    const enum session_state state = action->command == COMMAND_RELEASE ? SESSION_RELEASED : SESSION_FORGOTTEN;
    RULE(action->session > SESSION_BASE && action->session <= SESSION_BASE + SITUATION_NODES_MAX,
         "a leader ends a session that exists");
    struct session *session = &sessions[action->session - SESSION_BASE - 1];
    RULE(replica->view.role == ROLE_LEADER, "only a leader ends sessions");
    RULE(session->state != state, "a session is ended once, so that the others get their turn");
    RULE(due_state(replica, session) == state,
         "a node loses its jobs after the claim timeout, and its handles after its removal is committed");
    session->state = state;
}

static void run_round(struct replica *replica, struct upkeep *upkeep, bool may_decide)
{
    struct upkeep_event event = {.done = UPKEEP_WAIT, .lease_end_ns = UINT64_MAX};
    for (unsigned i = 0; i < ACTIONS_MAX; i++) {
        const struct upkeep_action action = upkeep_step(upkeep, &event, clocks_own());
        if (action.kind == UPKEEP_WAIT)
            return;
        const bool sends = action.kind == UPKEEP_SEND;
        RULE(may_decide || (sends && action.command == COMMAND_BARRIER), "only a leader that keeps up decides");
        if (sends && (action.command == COMMAND_RELEASE || action.command == COMMAND_FORGET))
            end_session(replica, &action);
        event.done = action.kind;
    }
    RULE(false, "a round of the upkeep ends");
}

/* Only a command that gets through ends the previous run's session, or shows that the majority is back. */
static void judge_seeking(struct upkeep *upkeep)
{
    struct upkeep_event event = {.done = UPKEEP_WAIT};
    for (uint64_t failures = sim_below(3);; failures--) {
        struct upkeep_action action = upkeep_step(upkeep, &event, clocks_own());
        RULE(action.kind == UPKEEP_SEND, "a node sends commands until one gets through");
        const struct upkeep_event sent = {.done = UPKEEP_SEND, .code = failures > 0 ? WALRUS_E_TIMED_OUT : WALRUS_OK};
        action = upkeep_step(upkeep, &sent, clocks_own());
        RULE(action.kind == UPKEEP_WAIT, "a node pauses between two searches for a majority");
        if (failures == 0)
            return;
    }
}

/* Runs a round `later_ms` from now. Returns the session that it releases, or 0. */
static uint64_t find_release(struct upkeep *upkeep, uint64_t later_ms)
{
    struct upkeep_event event = {.done = UPKEEP_WAIT, .lease_end_ns = UINT64_MAX};
    struct clock_pair now = clocks_own();
    uint64_t released = 0;
    now.monotonic_ns += (int64_t)(later_ms * MS_NS);
    do {
        const struct upkeep_action action = upkeep_step(upkeep, &event, now);
        if (action.kind == UPKEEP_SEND && action.command == COMMAND_RELEASE)
            released = action.session;
        event.done = action.kind;
    } while (event.done != UPKEEP_WAIT);
    return released;
}

/* The first command of a node that returns makes its session active, while Raft may still take it for silent. */
static void judge_return(void)
{
    struct replica *replica = situation_replica();
    struct replica_view *view = &replica->view;
    struct member *last = &view->members[view->member_count - 1];
    struct session *session = &sessions[0];
    struct upkeep upkeep;
    if (last->id == view->id)
        return;
    replica->config.claim_timeout_ms = CLAIM_MS;
    replica->config.retention_interval_ms = SIM_LONG_MS;
    replica->leading_term = SITUATION_TERM;
    view->role = ROLE_LEADER;
    last->silent_ms = CLAIM_MS;
    *session = (struct session){.origin = {last->id, 1, SESSION_BASE + last->id}, .state = SESSION_ACTIVE};
    replica->machine.sessions = session;
    replica->machine.session_count = 1;
    upkeep_init(&upkeep, replica, clocks_ms(clocks_own()));
    judge_seeking(&upkeep);
    RULE(find_release(&upkeep, 0) == session->origin.session, "the jobs of a silent node come back");
    /* The next round may see the release or come after the return, and it may be late. */
    if (sim_percent(50)) {
        session->state = SESSION_RELEASED;
        RULE(find_release(&upkeep, 0) == 0, "a session is released once");
        session->state = SESSION_ACTIVE;
    }
    if (view->members[0].id != view->id && sim_percent(50))
        view->members[0] = view->members[--view->member_count];
    const uint64_t return_ms = sim_below(3 * (uint64_t)CLAIM_MS);
    RULE(find_release(&upkeep, return_ms) == 0 && find_release(&upkeep, return_ms + CLAIM_MS - 1) == 0,
         "a node that returns keeps the jobs that it takes");
    RULE(find_release(&upkeep, return_ms + CLAIM_MS) == session->origin.session,
         "a node that stays silent after one command loses its jobs again");
}

static void judge_rounds(void)
{
    struct replica *replica = make_leader();
    const bool may_decide = replica_leads(replica) && replica->state.copy == COPY_SERVING;
    struct upkeep upkeep;
    upkeep_init(&upkeep, replica, clocks_ms(clocks_own()));
    judge_seeking(&upkeep);
    for (unsigned i = 0; i < SITUATION_NODES_MAX; i++)
        run_round(replica, &upkeep, may_decide);
    for (unsigned i = 0; may_decide && replica->view.role == ROLE_LEADER && i < SITUATION_NODES_MAX; i++)
        RULE(sessions[i].state == due_state(replica, &sessions[i]), "the jobs of a silent or removed node come back");
    outbox_stall(replica->outbox);
    judge_seeking(&upkeep);
}

void situations_of_upkeep(void)
{
    judge_rounds();
    judge_return();
}
