/* sessions.c - the table of clients' sessions against a model, and the steps that end sessions. */
#include "network/cluster/monitor/upkeep.h"
#include "network/cluster/calls/replica_life.h"
#include "network/cluster/replica/clocks.h"
#include "network/remote/client/client_state.h"
#include "network/remote/gateway/session_upkeep.h"
#include "network/remote/protocol/protocol.h"
#include "tests/simulation/situations/situations.h"

#define CLAIM_MS UINT64_C(800)
#define SLOTS_USED 2
#define STEPS 40
#define ID 1
#define CREDENTIAL "own"

static struct client_sessions table;

/* Of one session. */
static struct model {
    bool exists, is_revoked;
    uint64_t token; /* 0: released */
    uint64_t last_token, count, history, silent_ms;
    uint64_t serials[SLOTS_USED];
    enum walrus_code codes[SLOTS_USED];
    struct session_command due; /* that a leader has found, and not sent yet */
    bool is_heard_since;
} model;

static struct effects {
    unsigned applied, released, ended;
    enum walrus_code code; /* of the next change */
} effects;

static enum walrus_code apply(void *context, struct mutation *mutation)
{
    (void)context;
    effects.applied++;
    return effects.code == WALRUS_OK ? WALRUS_OK : service_fail(mutation->result.error, effects.code, 0, "it fails");
}

static enum walrus_code let_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error)
{
    (void)context, (void)id, (void)error;
    effects.released += keeps_handles;
    effects.ended += !keeps_handles;
    return WALRUS_OK;
}

static const struct session_effects of_replica = {apply, let_go, .is_replica = true};

static bool succeeds(const struct session_command *command)
{
    return sessions_command(&table, command, &of_replica, &(struct walrus_error){0}) == WALRUS_OK;
}

static void hear(void)
{
    model.silent_ms = 0;
    model.is_heard_since = true;
}

static void end(void)
{
    RULE(effects.ended == model.exists, "the end of a session closes its handles");
    model = (struct model){.is_revoked = model.is_revoked, .last_token = model.last_token};
}

static void attach(void)
{
    const bool is_foreign = model.exists && seldom();
    const struct session_command command = {sim_percent(50) ? SESSION_CREATE : SESSION_RESUME, ID,
                                            model.last_token + SESSION_COUNT_MASK + 1,
                                            is_foreign ? "other" : CREDENTIAL, .history = 1 + seldom()};
    const bool is_allowed = !is_foreign && !model.is_revoked && (model.exists || command.verb == SESSION_CREATE);
    RULE(succeeds(&command) == is_allowed, "only its own credential resumes a session, and only one that exists");
    RULE(effects.released == (is_allowed && model.token != 0 && model.history != command.history) && effects.ended == 0,
         "a client that comes back keeps its claims, unless they are from before a recovery");
    if (!is_allowed)
        return;
    model.exists = true;
    model.token = model.last_token = command.number;
    model.count = 0;
    model.history = command.history;
    hear();
}

/* Some changes come on an earlier connection, some after one that was lost, and some again. */
static void change(void)
{
    const uint64_t slot = sim_below(SLOTS_USED);
    const uint64_t token = model.last_token - seldom() * (SESSION_COUNT_MASK + 1);
    const uint64_t count = (seldom() ? around(model.count) : model.count) & SESSION_COUNT_MASK;
    const uint64_t last = model.serials[slot] != 0 ? model.serials[slot] : (uint64_t)STEPS * 2 * GATEWAY_SLOTS + slot;
    const uint64_t serial = last + (sim_percent(60) ? GATEWAY_SLOTS : 0) - (seldom() ? GATEWAY_SLOTS : 0);
    const struct mutation mutation = {.kind = MUTATION_SYNC, .session = token | count, .serial = serial};
    const bool is_next = model.token != 0 && token == model.token && count == model.count;
    const bool is_new = is_next && serial > model.serials[slot];
    effects.code = seldom() ? WALRUS_E_RANGE : WALRUS_OK;
    if (sim_percent(5))
        effects.code = WALRUS_E_NO_SPACE;
    const enum walrus_code code = sessions_change(&table, &mutation, &of_replica, &(struct walrus_error){0});
    RULE(effects.applied == is_new, "a change is applied once, in order, and only on its session's connection");
    RULE((code != WALRUS_OK) == (is_new && effects.code == WALRUS_E_NO_SPACE), "a failure of one node is no result");
    if (is_next) {
        model.count++;
        hear();
    }
    if (is_new && code == WALRUS_OK) {
        model.serials[slot] = serial;
        model.codes[slot] = effects.code;
    }
}

static void touch(void)
{
    uint8_t id[8];
    wire_store64(id, ID);
    (void)succeeds(&(struct session_command){SESSION_TOUCH, .ids = {id, sizeof id}, .history = 1 + seldom()});
    hear();
}

static void find_due(void)
{
    const uint64_t history = seldom() ? 3 : model.history;
    const uint64_t ms = CLAIM_MS / 2 * (seldom() ? SESSION_EXPIRY_FACTOR : 1);
    struct session_command command;
    sessions_tick(&table, ms);
    model.silent_ms += ms;
    const bool is_due = model.token != 0 ? model.silent_ms >= CLAIM_MS || history != model.history
                                         : model.exists && model.silent_ms >= CLAIM_MS * SESSION_EXPIRY_FACTOR;
    RULE(sessions_end_if_silent(&table, ID, CLAIM_MS, &command) ==
             (model.exists && model.token == 0 && model.silent_ms >= CLAIM_MS),
         "only a released and silent session makes room for others");
    RULE(sessions_find_due(&table, CLAIM_MS, history, &command) == is_due, "a client is silent after its timeout");
    if (!is_due)
        return;
    RULE(command.verb == (model.token != 0 ? SESSION_RELEASE : SESSION_END), "a session outlasts its claims");
    model.due = command;
    model.is_heard_since = false;
}

static void send_due(void)
{
    if (model.due.id == 0)
        return;
    RULE(succeeds(&model.due) != model.is_heard_since, "a client that was heard again keeps its session");
    RULE(effects.released == (!model.is_heard_since && model.due.verb == SESSION_RELEASE), "a release frees the jobs");
    if (!model.is_heard_since)
        model.token = 0;
    if (!model.is_heard_since && model.due.verb == SESSION_END)
        end();
    model.due.id = 0;
}

static void revoke_credential(void)
{
    if (!seldom())
        return;
    (void)succeeds(&(struct session_command){SESSION_REVOKE, .text = CREDENTIAL});
    model.is_revoked = true;
    end();
}

static void save_and_load(void)
{
    struct buffer bytes = {0};
    const uint64_t digest = sessions_digest(&table);
    sessions_save(&table, &bytes);
    sessions_save_histories(&table, &bytes);
    if (sim_percent(50)) {
        sessions_fini(&table);
        sessions_init(&table);
    }
    struct wire_reader from = {bytes.bytes, bytes.length};
    RULE(sessions_load(&table, &from) && sessions_load_histories(&table, &from) && sessions_digest(&table) == digest,
         "an image has the whole table of sessions");
    model.silent_ms = 0;
    buffer_free(&bytes);
}

static void compare_results(void)
{
    RULE(sessions_has(&table, ID) == model.exists, "a session lasts until it ends");
    for (unsigned slot = 0; slot < SLOTS_USED && model.exists; slot++) {
        const uint64_t serial = model.serials[slot];
        enum walrus_code code = WALRUS_E_IO;
        enum recollection found = sessions_recall(&table, model.last_token, serial, &code, NULL);
        RULE((found == RECALL_CUT_OFF) == (model.token == 0), "a release ends the session's connection");
        if (model.token == 0 || serial == 0)
            continue;
        RULE(found == RECALL_KEPT && code == model.codes[slot], "the result of a change is kept");
        RULE(sessions_recall(&table, model.token, serial - GATEWAY_SLOTS, NULL, NULL) == RECALL_CONFIRMED &&
                 sessions_recall(&table, model.token, serial + GATEWAY_SLOTS, NULL, NULL) == RECALL_NEW,
             "no change gets the result of another");
    }
}

static void judge_table(void)
{
    static void (*const steps[])(void) = {attach, attach,   change,   change,   change,        change,
                                          touch,  find_due, find_due, send_due, save_and_load, revoke_credential};
    model = (struct model){.last_token = CLIENT_SESSION_BIT};
    for (unsigned i = 0; i < STEPS; i++) {
        effects = (struct effects){0};
        steps[sim_below(sizeof steps / sizeof steps[0])]();
        compare_results();
    }
}

/* ---- the steps ---- */

static void judge_silence_of_clients(void)
{
    struct session_upkeep upkeep = {.sessions = &table, .claim_timeout_ms = CLAIM_MS};
    struct session_action action = {SESSIONS_WAIT};
    uint64_t now_ms = sim_now_ms();
    uint64_t reported_ms = 0;
    for (unsigned i = 0; i < STEPS; i++) {
        const struct session_event event = {action.kind, WALRUS_E_BUSY,
                                            (enum node_standing)sim_below(NODE_LEADING + 1)};
        const uint64_t clock_ms = table.clock_ms;
        const uint64_t heard_ms = action.kind == SESSIONS_WAIT && event.standing >= NODE_FOLLOWING ? action.wait_ms : 0;
        now_ms += action.wait_ms + (action.kind == SESSIONS_WAIT && seldom() ? CLAIM_MS : 0);
        action = session_upkeep_step(&upkeep, &event, now_ms);
        RULE(table.clock_ms - clock_ms == heard_ms, "neither an outage nor a suspend counts as a client's silence");
        reported_ms = action.kind == SESSIONS_REPORT_HEARD ? now_ms : reported_ms;
        RULE(action.kind != SESSIONS_END_SILENT || now_ms < reported_ms + CLAIM_MS / 2,
             "a leader reports its own clients before it looks for silent ones");
    }
}

static void judge_silence_of_nodes(void)
{
    struct replica *replica = situation_replica();
    struct replica_view *view = &replica->view;
    struct session session = {{1 + sim_below(view->member_count + 1), 1, 1}, .state = sim_below(3)};
    struct member *member = (struct member *)view_member(view, session.origin.node);
    struct upkeep upkeep;
    replica->config.claim_timeout_ms = replica->config.retention_interval_ms = CLAIM_MS;
    replica->machine.sessions = &session;
    replica->machine.session_count = 1;
    replica->leading_term = seldom() ? 0 : SITUATION_TERM;
    replica->state.copy = seldom() ? COPY_BLOCKED : COPY_SERVING;
    view->role = seldom() ? ROLE_FOLLOWER : ROLE_LEADER;
    view->membership_settled = sim_percent(70);
    if (member != NULL && member->id != view->id)
        member->silent_ms = around(CLAIM_MS);
    upkeep_init(&upkeep, replica, sim_now_ms());
    upkeep.stage = UPKEEP_STAGE_RESTING;
    struct upkeep_action action = upkeep_step(&upkeep, &(struct upkeep_event){UPKEEP_WAIT}, clocks_own());
    if (action.kind == UPKEEP_READ_LEASES)
        action = upkeep_step(&upkeep, &(struct upkeep_event){action.kind, .lease_end_ns = UINT64_MAX}, clocks_own());
    const bool decides = replica_leads(replica) && view->role == ROLE_LEADER && !replica_is_blocked(replica);
    RULE((action.command == COMMAND_RELEASE) ==
             (decides && member != NULL && member->silent_ms >= CLAIM_MS && session.state == SESSION_ACTIVE),
         "a leader gives a node's jobs back after the claim timeout");
    RULE((action.command == COMMAND_FORGET) ==
             (decides && member == NULL && view->membership_settled && session.state != SESSION_FORGOTTEN),
         "a leader closes a node's handles once its removal is committed");
}

static void judge_standing(void)
{
    struct replica *replica = situation_replica();
    const struct gateway_cluster cluster = replica_for_gateway(replica);
    const uint64_t history = cluster.history(replica);
    replica->view.leader = sim_below(3);
    replica->view.role = replica->view.leader == replica->view.id ? ROLE_LEADER : ROLE_FOLLOWER;
    if (seldom())
        outbox_stall(replica->outbox);
    const bool gives_way = seldom();
    replica->state.progress.is_stalled = gives_way || seldom();
    replica->state.progress.gives_way = gives_way;
    const bool hears = replica->view.leader != 0 && !outbox_is_stalled(replica->outbox) && !gives_way;
    RULE(cluster.gives_way(replica) == gives_way, "a stalled node sends its clients away only if it gives way");
    RULE((cluster.standing(replica) >= NODE_FOLLOWING) == hears, "a node without a majority hears no client");
    RULE((cluster.standing(replica) == NODE_LEADING) == (hears && replica->view.role == ROLE_LEADER),
         "only the leader ends sessions");
    replica->recovery.generation_id++;
    RULE(cluster.history(replica) != history, "a recovery begins another history");
}

/* A client has met the replica. It is then offered the same replica, a recovery of it, or the two in reverse. */
static void judge_generations(void)
{
    struct replica *replica = situation_replica();
    struct identity *stored = &replica->stored_identity;
    const struct gateway_cluster cluster = replica_for_gateway(replica);
    stored->group_id = 1 + sim_below(100);
    stored->generation.id = stored->generation.number = sim_below(3);
    const struct gateway_generation before = cluster.generation(replica);
    if (sim_percent(50)) {
        stored->generation.number += 1 + sim_below(2);
        stored->generation.id = UINT32_MAX;
    } else {
        stored->former_id = stored->group_id++;
    }
    const struct gateway_generation after = cluster.generation(replica);
    struct gateway_generation apart = after;
    apart.id++;
    RULE(!gateway_generation_is_behind(before, before) && !gateway_generation_is_behind(after, before),
         "a client stays with its cluster, and follows a recovery");
    RULE(gateway_generation_is_behind(before, after), "a client does not return to the time before a recovery");
    RULE(gateway_generation_is_behind(apart, after), "a client stays with the first of two separate recoveries");
    RULE(gateway_generations_are_behind(&(struct gateway_generations){before, before},
                                        &(struct gateway_generations){before, after}),
         "a recovery of the directory counts for every shard");
}

static struct client_greeting greeting_of(uint64_t shard_recoveries, uint64_t directory_recoveries)
{
    return (struct client_greeting){.names = {.cluster = 1, .history = 1 + shard_recoveries},
                                    .generations = {.shard = {2, shard_recoveries, shard_recoveries},
                                                    .directory = {3, directory_recoveries, directory_recoveries}}};
}

/* Two clients of one process meet nodes from before and after recoveries, in any order. */
static void judge_home(void)
{
    struct client_family family = {.mutex = PTHREAD_MUTEX_INITIALIZER};
    static struct client clients[2];
    uint64_t met[2] = {0};
    uint64_t met_directory = 0;
    for (size_t i = 0; i < 2; i++)
        clients[i] = (struct client){.config = {.family = &family, .shard = FIRST_SHARD + i}, .history = 1};
    for (unsigned step = 0; step < 4; step++) {
        const size_t i = sim_below(2);
        const uint64_t shard = sim_below(3);
        const uint64_t directory = sim_below(3);
        const struct client_greeting greeting = greeting_of(shard, directory);
        const bool is_current = shard >= met[i] && directory >= met_directory;
        clients[i].has_new_history = false;
        RULE(home_accept(&clients[i], &greeting) == is_current, "a process never returns to before a recovery");
        if (!is_current)
            continue;
        RULE(clients[i].has_new_history == (shard != met[i]), "a client doubts its topics after a recovery");
        RULE(directory == met_directory || clients[!i].node_directory.group == 0 || home_has_left_node(&clients[!i]),
             "the other clients of a process leave their nodes after a recovery of the directory");
        met[i] = shard;
        met_directory = directory;
    }
}

void situations_of_sessions(void)
{
    sessions_init(&table);
    judge_table();
    judge_silence_of_clients();
    sessions_fini(&table);
    judge_silence_of_nodes();
    judge_standing();
    judge_generations();
    judge_home();
}
