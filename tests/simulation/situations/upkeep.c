/* upkeep.c - the upkeep of a replica: its search for a majority, and the sessions of silent and removed nodes. */
#include "service/cluster/monitor/upkeep.h"
#include "service/cluster/replica/clocks.h"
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

void situations_of_upkeep(void)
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
    /* The first command of a node that returns makes its session active, while Raft may still take it for silent. */
    run_round(replica, &upkeep, may_decide);
    for (unsigned i = 0; i < SITUATION_NODES_MAX; i++) {
        if (sessions[i].state != SESSION_RELEASED)
            continue;
        sessions[i].state = SESSION_ACTIVE;
        run_round(replica, &upkeep, may_decide);
        RULE(sessions[i].state != SESSION_RELEASED, "a node that returns keeps the jobs that it takes");
    }
    outbox_stall(replica->outbox);
    judge_seeking(&upkeep);
}
