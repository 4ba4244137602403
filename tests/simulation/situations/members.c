/* members.c - changes of members, and what a replica makes of its peers' reports and greetings. */
#include <stdio.h>

#include "network/cluster/monitor/agreement.h"
#include "network/cluster/monitor/monitor.h"
#include "network/cluster/raft/member_change.h"
#include "network/cluster/calls/peer_server.h"
#include "network/cluster/replica/clocks.h"
#include "tests/simulation/situations/situations.h"

#define NEW_ADDRESS "node9:1"

static struct monitor monitor;

/* ---- a request to the leader ---- */

static void judge_request(const struct member_change *change, const struct change_event *event)
{
    const struct replica_view *view = event->view;
    const struct member *subject = view_member(view, change->id);
    struct leader_requests requests = {0};
    unsigned voters = 0;
    unsigned live = 0;
    for (const struct member *member = view->members; member < view->members + view->member_count; member++) {
        voters += member != subject && member->is_voter;
        live += member != subject && member->is_voter && member->silent_ms == 0 && member->match_index > 0 &&
                event->words[member - view->members] == WORD_SOUND;
    }
    member_change_request(change, view->id, &requests);
    RULE(view->role == ROLE_LEADER, "only a leader changes the members");
    if (change->operation == CALL_TRANSFER)
        RULE(subject != NULL && subject->is_voter && !event->is_unfit, "only a fit voter is made the leader");
    else if (change->operation == CALL_JOIN)
        RULE(subject == NULL || strcmp(subject->address, change->address) == 0, "no two nodes join with one id");
    else if (subject != NULL)
        RULE(2 * live > voters && live >= change->keeps, "a live majority and enough copies stay after a change");
    RULE(requests.remove_id == 0 || requests.remove_keeps == change->keeps, "the loop checks the copies again");
}

static void judge_change(void)
{
    static const uint64_t operations[] = {CALL_REMOVE, CALL_REMOVE, CALL_JOIN, CALL_MOVE, CALL_TRANSFER};
    struct replica *replica = situation_replica();
    struct replica_view *view = &replica->view;
    const uint64_t id = 1 + sim_below(view->member_count + 1);
    const struct greeting caller = {.from_id = id, .address = NEW_ADDRESS};
    const struct peer_call call = {operations[sim_below(5)], {id, sim_below(4)}, NEW_ADDRESS};
    const struct report report = {.answers = true, .level = seldom() ? LEVEL_2 : LEVEL_NEWEST};
    struct change_event event = {.view = view, .is_unfit = seldom()};
    struct walrus_error error;
    view->level = LEVEL_NEWEST;
    view->role = seldom() ? ROLE_FOLLOWER : ROLE_LEADER;
    view->leader = view->role == ROLE_LEADER ? view->id : 0;
    view->membership_settled = sim_percent(70);
    for (struct member *member = view->members; member < view->members + view->member_count; member++) {
        member->silent_ms = sim_percent(20) ? 3 * SITUATION_ELECTION_MS : 0;
        member->match_index = seldom() ? 0 : SITUATION_INDEX;
        event.words[member - view->members] = sim_percent(70) ? WORD_SOUND : (enum member_word)sim_below(3);
    }
    replica->config.write_timeout_ms = SITUATION_ELECTION_MS;
    struct member_change change = member_change_of(&caller, &call, &replica->config, sim_now_ms());
    struct change_action action = member_change_step(&change, &event, sim_now_ms(), &error);
    if (action.kind == CHANGE_PROBE) {
        event.report = &report;
        action = member_change_step(&change, &event, sim_now_ms(), &error);
    }
    RULE(call.operation != CALL_REMOVE || change.keeps == call.arguments[1],
         "a removal keeps the copies that it names");
    if (action.kind == CHANGE_ASK_LEADER) {
        RULE(call.operation != CALL_JOIN || (event.report != NULL && report.level >= view->level),
             "only a node that answers and has the cluster's level joins");
        judge_request(&change, &event);
    }
    /* A runner deletes its copy on this answer. */
    if (action.kind == CHANGE_REPLY && action.code == WALRUS_OK && call.operation != CALL_TRANSFER)
        RULE(view->role == ROLE_LEADER && view->membership_settled && call.operation == CALL_REMOVE &&
                 view_member(view, id) == NULL,
             "a change is done only once the leader has committed it");
}

/* ---- a peer's report ---- */

static void take_report(struct replica *replica, const struct report *report, const struct roster *roster,
                        bool had_joined)
{
    struct monitor_actions actions;
    const unsigned slot = (unsigned)report->id - 1;
    monitor_init(&monitor, replica);
    monitor.peers[slot] = (struct watched_peer){.is_awaited = true, .probe.id = report->id, .had_joined = had_joined};
    const struct monitor_event event = {MONITOR_ANSWER, .slot = slot, .report = report, .roster = roster};
    monitor_step(&monitor, &event, clocks_own(), &actions);
    RULE(replica->reports[slot].answers == (report->answers && report->generation.id == 0),
         "only the report of a running peer of the same generation counts");
}

static struct report report_of_peer(struct replica *replica)
{
    struct report report = *situation_report(replica, replica->config.node_id % replica->view.member_count + 1);
    report.answers = !seldom();
    if (seldom())
        report.generation = (struct generation){.number = 1, .id = 1};
    return report;
}

/* Whether most voters are known not to have left this leader's term since the node joined. */
static bool has_kept_voters(struct replica *replica, const struct report *leader, const struct roster *roster)
{
    int lead = 0;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct report *voter = situation_report(replica, roster->members[i].id);
        const bool may_know_more = !voter->is_after_join || voter->in_doubt || voter->term > leader->term;
        if (roster->members[i].is_voter)
            lead += (roster->members[i].id == leader->id ? leader->in_doubt : may_know_more) ? -1 : 1;
    }
    return lead > 0;
}

static void judge_removal(void)
{
    struct replica *replica = situation_replica();
    struct report report = report_of_peer(replica);
    struct roster roster = replica->identity.roster;
    const bool had_joined = !seldom();
    const bool is_listed = seldom();
    if (report.id == 0)
        return;
    report.is_leader = !seldom();
    report.is_settled = !seldom();
    report.term = around(SITUATION_TERM);
    roster.index = around(SITUATION_INDEX);
    if (!is_listed)
        roster.members[replica->config.node_id - 1] = roster.members[--roster.count];
    replica->identity.joined = had_joined || sim_percent(50);
    replica->view.role = sim_percent(50) ? ROLE_CANDIDATE : ROLE_FOLLOWER;
    replica->state.vote = sim_percent(30) ? VOTE_CATCHING_UP : VOTE_TRUSTED;
    const bool is_current =
        report.term >= SITUATION_TERM ||
        (replica->view.role == ROLE_CANDIDATE && !replica_in_doubt(replica) && roster.index > SITUATION_INDEX);
    const bool counts = report.answers && report.generation.id == 0 && had_joined;
    const bool is_certain = !replica_in_doubt(replica) || has_kept_voters(replica, &report, &roster);
    take_report(replica, &report, &roster, had_joined);
    RULE(situation_has_left() == (counts && !is_listed && report.is_leader && report.is_settled && is_current &&
                                  is_certain && roster.index >= SITUATION_INDEX),
         "a node leaves on the committed roster of a current leader, and on no other");
    RULE(replica->identity.roster.index ==
             SITUATION_INDEX + (counts && replica_in_doubt(replica) && roster.index > SITUATION_INDEX),
         "a node in doubt takes a peer's roster if it is newer");
}

static void judge_address(void)
{
    struct replica *replica = situation_replica();
    struct report report = report_of_peer(replica);
    struct roster roster = replica->identity.roster;
    unsigned confirming = 0;
    if (report.id == 0)
        return;
    report.is_leader = report.is_settled = true;
    report.term = SITUATION_TERM + sim_below(2);
    memcpy(roster.members[replica->config.node_id - 1].address, NEW_ADDRESS, sizeof NEW_ADDRESS);
    replica->state.vote = sim_percent(30) ? VOTE_CATCHING_UP : VOTE_TRUSTED;
    for (const struct roster_member *member = roster.members; member < roster.members + roster.count; member++) {
        const struct report *voter = situation_report(replica, member->id);
        if (member->id == replica->config.node_id)
            confirming += member->is_voter && !replica_in_doubt(replica);
        else if (member->id == report.id)
            confirming += member->is_voter && !report.in_doubt;
        else
            confirming += member->is_voter && voter->is_after_join && !voter->in_doubt && voter->term <= report.term;
    }
    take_report(replica, &report, &roster, true);
    RULE(replica_has_failed(replica) ==
             (report.answers && report.generation.id == 0 && 2 * confirming > roster_voters(&roster)),
         "another address stops a node only if a majority has stayed in the leader's term");
}

static void judge_epoch(void)
{
    struct replica *replica = situation_replica();
    struct report report = report_of_peer(replica);
    if (report.id == 0)
        return;
    replica->state.vote = sim_percent(70) ? VOTE_CAUTIOUS : VOTE_CLEARED;
    replica->previous_epoch = 2;
    replica->first_epoch = 4;
    report.our_epoch = sim_below(6);
    take_report(replica, &report, &replica->identity.roster, true);
    RULE(replica_in_doubt(replica) == (report.answers && report.generation.id == 0 && report.our_epoch % 2 == 1 &&
                                       report.our_epoch > replica->previous_epoch),
         "a node falls into doubt if a peer knows a run that its files do not");
}

static void judge_roster(void)
{
    struct replica *replica = situation_replica();
    struct monitor_actions actions;
    replica->state.vote = sim_percent(50) ? VOTE_CATCHING_UP : VOTE_TRUSTED;
    replica->view.members_index = around(SITUATION_INDEX);
    replica->identity.joined = sim_percent(50);
    monitor_init(&monitor, replica);
    monitor_step(&monitor, &(struct monitor_event){MONITOR_WAKE}, clocks_own(), &actions);
    const bool is_old = replica_in_doubt(replica) && replica->view.members_index < SITUATION_INDEX;
    RULE(replica->identity.roster.index == (is_old ? SITUATION_INDEX : replica->view.members_index),
         "the roster follows the Raft log, but a node in doubt does not go back to old members");
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++)
        RULE(replica->identity.joined || !monitor.peers[slot].had_joined, "an answer from before the join is marked");
}

static void judge_digests(void)
{
    struct replica *replica = situation_replica();
    unsigned holders[3] = {0}; /* the voters with each sum; the first is this node's */
    replica->machine.applied_index = seldom() ? SITUATION_INDEX - 1 : SITUATION_INDEX;
    replica->machine.digests[0] = (struct digest){SITUATION_INDEX, 0};
    replica->repair.diverged_index = seldom() ? SITUATION_INDEX : 0;
    for (uint64_t id = 1; id <= replica->view.member_count; id++) {
        const struct digest digest = {SITUATION_INDEX + seldom(), sim_percent(60) ? 1 : sim_below(3)};
        if (id == replica->config.node_id)
            continue;
        situation_report(replica, id)->digests[0] = digest;
        situation_report(replica, id)->copied_index = seldom();
        if (situation_report(replica, id)->copied_index != 0)
            continue;
        holders[digest.sum] += replica->view.members[id - 1].is_voter && digest.index == SITUATION_INDEX;
    }
    const unsigned voters = roster_voters(&replica->identity.roster);
    const bool is_due = replica->machine.applied_index == SITUATION_INDEX && replica->repair.diverged_index == 0;
    agreement_check(replica);
    RULE(replica->repair.has_diverged == (is_due && (2 * holders[1] > voters || 2 * holders[2] > voters)),
         "a node gives its state up if a majority of independent voters agrees on another one, and only then");
    RULE(replica->identity.keeps_nothing == replica->repair.has_diverged, "an outvoted node keeps none of its blocks");
}

/* ---- a peer's greeting ---- */

static void judge_greeting(void)
{
    struct replica *replica = situation_replica();
    struct walrus_error error;
    struct greeting greeting = {.purpose = PURPOSE_RAFT + sim_below(4), .group_id = SITUATION_GROUP + seldom()};
    greeting.from_id = 1 + sim_below(replica->view.member_count + 1);
    greeting.to_id = replica->config.node_id + seldom();
    greeting.generation_id = seldom();
    const struct member *member = view_member(&replica->view, greeting.from_id);
    const bool is_elsewhere = member != NULL && seldom();
    (void)snprintf(greeting.address, ADDRESS_MAX, "%s", member == NULL || is_elsewhere ? NEW_ADDRESS : member->address);
    replica->view.leader = 1;
    replica->recovery.frozen_for = seldom();
    bool is_welcome = greeting.group_id == SITUATION_GROUP && greeting.to_id == replica->config.node_id;
    if (greeting.purpose != PURPOSE_CALLS)
        is_welcome &= greeting.generation_id == 0 && !is_elsewhere &&
                      (greeting.purpose == PURPOSE_RAFT ? replica->recovery.frozen_for == 0 : member != NULL);
    RULE((peer_server_check(replica, &greeting, &error) == WALRUS_OK) == is_welcome,
         "a replica takes entries and commands only from its own group and generation");
}

void situations_of_members(void)
{
    for (unsigned i = 0; i < 2; i++) {
        judge_change();
        judge_removal();
    }
    judge_address();
    judge_epoch();
    judge_roster();
    judge_digests();
    judge_greeting();
}
