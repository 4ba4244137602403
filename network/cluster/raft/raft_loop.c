#include "network/cluster/raft/raft_loop.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "service/base/wait_scope.h"
#include "network/cluster/raft/leader.h"
#include "network/cluster/raft/patience.h"
#include "network/cluster/raft/raft_hooks.h"
#include "network/cluster/raft/raft_start.h"
#include "network/cluster/raft/raft_writes.h"
#include "network/cluster/raft/takeover.h"
#include "network/cluster/raft/votes.h"
#include "service/base/clock.h"
#include "service/base/say.h"

#define BACKLOG_ENTRIES 32
#define CAPACITY_THRESHOLD_KIB 4096 /* libraft's default */
#define TICK_MS 50

struct raft_loop {
    struct raft_node node;
    uv_poll_t woken;
    uv_check_t turned;
    uv_timer_t timer;
    pthread_t thread;
    bool has_loop, running;
    bool has_prepared_vote;
    uint64_t turn_ms;
};

/* ---- the view ---- */

static void count_silences(struct raft_loop *loop, uint64_t now_ms)
{
    struct raft_node *node = &loop->node;
    const struct raft_configuration *members = &node->raft.configuration;
    struct peer_silence silences[MEMBERS_MAX] = {0};
    /* If this node was suspended, the others were not silent. */
    uint64_t most_ms = 2 * replica_pace_ms(node->replica, TICK_MS);
    uint64_t passed = now_ms - loop->turn_ms < most_ms ? now_ms - loop->turn_ms : most_ms;
    loop->turn_ms = now_ms;
    for (unsigned i = 0; i < members->n && i < MEMBERS_MAX; i++) {
        uint64_t id = members->servers[i].id;
        silences[i] = (struct peer_silence){id, leader_silence_ms(node, id)};
        if (id != node->raft.id && raft_state(&node->raft) == RAFT_LEADER)
            silences[i].ms += passed;
    }
    memcpy(node->silences, silences, sizeof silences);
}

/* Returns true if the members have changed. */
static bool publish_members_locked(struct raft_node *node, struct replica_view *view)
{
    const struct raft_configuration *members = &node->raft.configuration;
    unsigned count = members->n < MEMBERS_MAX ? members->n : MEMBERS_MAX;
    bool settled = node->raft.configuration_uncommitted_index == 0;
    bool changed = count != view->member_count || settled != view->membership_settled;
    for (unsigned i = 0; i < count; i++) {
        const struct raft_server *server = &members->servers[i];
        struct member *member = &view->members[i];
        raft_index match = 0;
        if (member->id != server->id || member->is_voter != (server->role == RAFT_VOTER) ||
            strcmp(member->address, server->address) != 0) {
            *member = (struct member){.id = server->id, .is_voter = server->role == RAFT_VOTER};
            (void)snprintf(member->address, sizeof member->address, "%s", server->address);
            changed = true;
        }
        if (raft_state(&node->raft) == RAFT_LEADER)
            (void)raft_match_index(&node->raft, server->id, &match);
        member->match_index = server->id == node->raft.id ? node->raft.last_stored : match;
        /* By id, because a removal since count_silences() has moved the members after it. */
        member->silent_ms = leader_silence_ms(node, server->id);
    }
    view->member_count = count;
    view->membership_settled = settled;
    view->membership_index = node->raft.configuration_committed_index;
    view->members_index = settled ? view->membership_index : node->raft.configuration_uncommitted_index;
    node->replica->members_index = view->members_index;
    return changed;
}

static enum node_role role_of(struct raft *raft)
{
    if (raft_state(raft) == RAFT_LEADER)
        return ROLE_LEADER;
    if (raft_state(raft) == RAFT_CANDIDATE)
        return ROLE_CANDIDATE;
    return raft_role(raft) == RAFT_VOTER ? ROLE_FOLLOWER : ROLE_LEARNER;
}

static void publish(struct raft_node *node)
{
    struct replica *replica = node->replica;
    struct replica_view *view = &replica->view;
    struct raft *raft = &node->raft;
    raft_id leader = leader_of_term(node);
    replica->leading_term = raft_state(raft) == RAFT_LEADER ? raft_current_term(raft) : 0;
    pthread_mutex_lock(&replica->mutex);
    bool new_leader = leader != view->leader || (leader != 0 && raft_current_term(raft) != view->term);
    bool new_members = publish_members_locked(node, view);
    view->id = raft->id;
    view->role = role_of(raft);
    view->term = raft_current_term(raft);
    view->vote = raft_voted_for(raft);
    view->leader = leader;
    view->last_index = raft_last_index(raft);
    view->last_term = node->last_term;
    view->commit_index = raft_commit_index(raft);
    view->applied_index = applier_backlog_bytes(replica->applier) == 0 && replica_is_loaded(replica)
                              ? raft_last_applied(raft)
                              : replica->machine.applied_index;
    view->applied_term = node->applied_term;
    view->applied_leader = node->applied_leader;
    view->snapshot_index = node->snapshot_index;
    if (new_leader || new_members) {
        replica->is_quiet = false;
        replica->applied_ms = monotonic_ms();
        replica->forward_due = true;
        pthread_cond_broadcast(&replica->changed);
        pthread_cond_signal(&replica->to_forward);
    }
    replica_check_locked(replica);
    pthread_mutex_unlock(&replica->mutex);
    if (new_leader && leader != 0)
        say(SAY_INFO, "node %llu is the leader in term %llu", leader, raft_current_term(raft));
}

/* ---- the loop ---- */

static void close_all(struct raft_loop *loop)
{
    uv_close((uv_handle_t *)&loop->woken, NULL);
    uv_close((uv_handle_t *)&loop->turned, NULL);
    uv_close((uv_handle_t *)&loop->timer, NULL);
    loop->node.replica->leading_term = 0;
    if (loop->node.has_raft) {
        raft_close(&loop->node.raft, NULL);
        raft_hooks_cancel(&loop->node);
    }
}

/*
 * Guard: a leader refuses entries unless a majority has 4 MiB allocated for them. That wastes a segment, and a node
 * that could allocate none at its start tries again only for an entry. So the rule holds only while many entries wait.
 */
static void choose_capacity_threshold(struct raft *raft)
{
    bool has_backlog =
        raft_state(raft) == RAFT_LEADER && raft_last_index(raft) >= raft_commit_index(raft) + BACKLOG_ENTRIES;
    raft_set_capacity_threshold(raft, has_backlog ? CAPACITY_THRESHOLD_KIB : 0);
}

static void on_timer(uv_timer_t *timer);

static void turn(struct raft_loop *loop)
{
    struct raft_node *node = &loop->node;
    uint64_t now_ms = monotonic_ms();
    raft_writes_check(node);
    if (replica_is_stopping(node->replica)) {
        node->replica->leading_term = 0;
        if (!raft_writes_delay_close(node))
            close_all(loop);
        return;
    }
    if (now_ms != loop->turn_ms) {
        count_silences(loop, now_ms);
        outbox_expire(node->replica->outbox, now_ms);
    }
    /* libraft keeps the pace of its ticks, so a quiet leader sends a heartbeat at every other one. */
    unsigned heartbeat_ms = node->raft.election_timeout / HEARTBEATS_PER_ELECTION;
    raft_set_heartbeat_timeout(&node->raft, heartbeat_ms + (node->replica->is_quiet ? heartbeat_ms / 2 : 0));
    raft_transport_deliver(&node->transport);
    if (!loop->has_prepared_vote && node->replica->term > 0) {
        loop->has_prepared_vote = true;
        raft_writes_prepare_vote(node);
    }
    choose_capacity_threshold(&node->raft);
    takeover_work(node);
    votes_work(node, now_ms);
    raft_hooks_work(node, now_ms);
    uint64_t next_ms = leader_work(node, now_ms);
    patience_work(node, leader_of_term(node) != 0);
    publish(node);
    uint64_t tick_ms = replica_pace_ms(node->replica, TICK_MS);
    (void)uv_timer_start(&loop->timer, on_timer, next_ms < tick_ms ? next_ms + 1 : tick_ms, 0);
}

static void on_timer(uv_timer_t *timer)
{
    turn(timer->data);
}

static void on_turned(uv_check_t *check)
{
    turn(check->data);
}

/* The work follows in on_turned(). */
static void on_woken(uv_poll_t *poll, int status, int events)
{
    struct replica *replica = ((struct raft_loop *)poll->data)->node.replica;
    eventfd_t count = 0;
    (void)status, (void)events;
    (void)eventfd_read(replica->wake_fd, &count);
    replica->wake_pending = false;
}

static void *run(void *argument)
{
    struct raft_loop *loop = argument;
    struct wait_scope scope = {.is_unlimited = true, .is_loop = true};
    struct wait_scope *outer = wait_scope_enter(&scope);
    (void)uv_run(&loop->node.loop, UV_RUN_DEFAULT);
    (void)wait_scope_enter(outer);
    return NULL;
}

enum walrus_code raft_loop_create(struct replica *replica, struct raft_loop **result, struct walrus_error *error)
{
    struct raft_loop *loop = calloc(1, sizeof *loop);
    if (loop == NULL)
        return service_fail_memory(error, "start Raft");
    struct raft_node *node = &loop->node;
    *result = loop;
    node->replica = replica;
    node->witness.fd = -1;
    node->entry_bytes = calloc(RAFT_ENTRIES_MAX, sizeof *node->entry_bytes);
    raft_transport_init(&node->transport, replica, &node->loop);
    int status = node->entry_bytes != NULL ? uv_loop_init(&node->loop) : UV_ENOMEM;
    if (status == 0)
        status = uv_poll_init(&node->loop, &loop->woken, replica->wake_fd);
    if (status != 0)
        return service_fail(error, WALRUS_E_IO, -status, "cannot start Raft: %s", uv_strerror(status));
    loop->has_loop = true;
    (void)uv_check_init(&node->loop, &loop->turned);
    (void)uv_timer_init(&node->loop, &loop->timer);
    loop->woken.data = loop->turned.data = loop->timer.data = loop;
    return WALRUS_OK;
}

enum walrus_code raft_loop_start(struct raft_loop *loop, struct walrus_error *error)
{
    struct raft_node *node = &loop->node;
    enum walrus_code code = raft_node_start(node, error);
    if (code != WALRUS_OK)
        return code;
    patience_begin(node);
    votes_store_position(node);
    (void)uv_poll_start(&loop->woken, UV_READABLE, on_woken);
    (void)uv_check_start(&loop->turned, on_turned);
    (void)uv_timer_start(&loop->timer, on_timer, 0, 0);
    loop->turn_ms = monotonic_ms();
    publish(node);
    (void)replica_note(node->replica, PHASE_STARTED);
    code = replica_start_thread(&loop->thread, "walrus-raft", run, loop, error);
    loop->running = code == WALRUS_OK;
    return code;
}

struct raft_transport *raft_loop_transport(struct raft_loop *loop)
{
    return &loop->node.transport;
}

void raft_loop_join(struct raft_loop *loop)
{
    if (loop == NULL)
        return;
    if (loop->running) {
        pthread_join(loop->thread, NULL);
    } else if (loop->has_loop) {
        close_all(loop);
        (void)run(loop);
    }
    raft_hooks_finish(&loop->node);
}

void raft_loop_free(struct raft_loop *loop)
{
    if (loop == NULL)
        return;
    struct raft_node *node = &loop->node;
    raft_transport_fini(&node->transport);
    witness_close(&node->witness);
    if (node->has_io)
        raft_uv_close(&node->io);
    if (loop->has_loop)
        (void)uv_loop_close(&node->loop);
    buffer_free(&node->leadership.chunk);
    free(node->entry_bytes);
    free(loop);
}
