/* votes.c - whom a replica supports in an election, and how its doubt ends. */
#include "network/cluster/raft/votes.h"

#include "tests/simulation/situations/situations.h"

static struct raft_node node;
static struct raft_server servers[SITUATION_NODES_MAX];
static raft_term stored_term;

static int set_term(struct raft_io *io, raft_term term)
{
    (void)io;
    node.stored_vote = term > stored_term ? 0 : node.stored_vote;
    node.replica->term = stored_term = term;
    return 0;
}

static int set_vote(struct raft_io *io, raft_id vote)
{
    (void)io;
    RULE(node.stored_vote == 0 || node.stored_vote == vote, "a node that abstains keeps its vote of that term");
    node.stored_vote = vote;
    return 0;
}

static raft_time get_time(struct raft_io *io)
{
    (void)io;
    return sim_now_ms();
}

static struct replica *make_node(void)
{
    struct replica *replica = situation_replica();
    struct raft *raft = &node.raft;
    node = (struct raft_node){.replica = replica, .last_term = SITUATION_TERM, .witness.fd = -1};
    node.io = (struct raft_io){.set_term = set_term, .set_vote = set_vote, .time = get_time};
    node.caution.started_ms = sim_now_ms() - sim_below(7 * SITUATION_ELECTION_MS);
    node.caution.led_ms = sim_now_ms() - sim_below(7 * SITUATION_ELECTION_MS);
    raft->id = replica->config.node_id;
    raft->state = RAFT_FOLLOWER;
    raft->current_term = stored_term = SITUATION_TERM + sim_below(3);
    replica->term = stored_term;
    raft->voted_for = node.stored_vote = sim_below(3);
    raft->trail.offset = raft->trail.snapshot.index = SITUATION_INDEX;
    raft->configuration = (struct raft_configuration){servers, replica->view.member_count};
    for (unsigned i = 0; i < replica->view.member_count; i++)
        servers[i] = (struct raft_server){i + 1, NULL, replica->view.members[i].is_voter ? RAFT_VOTER : RAFT_STANDBY};
    replica->state.vote = (unsigned char)sim_below(VOTE_TRUSTED + 1);
    replica->recovery.frozen_for = sim_percent(5);
    replica->recovery.leads_in = sim_percent(5);
    replica->recovery.generation_term = seldom() ? around(SITUATION_TERM) : 0;
    return replica;
}

static bool is_frozen(const struct replica *replica)
{
    return replica->recovery.frozen_for != 0 || replica->recovery.leads_in != 0;
}

/* The voters other than this node and a candidate. */
struct others {
    unsigned unasked, silent, sound;
    unsigned ahead; /* they answer, and have a better log than the candidate */
    uint64_t highest_term;
};

static struct others count_others(struct replica *replica, const struct raft_request_vote *request)
{
    struct others others = {0};
    for (uint64_t id = 1; id <= replica->view.member_count; id++) {
        const struct report *report = situation_report(replica, id);
        if (!replica->view.members[id - 1].is_voter || id == replica->config.node_id || id == request->candidate_id)
            continue;
        others.unasked += !report->is_asked;
        others.silent += !report->answers;
        others.sound += report->answers && !report->in_doubt;
        if (!report->answers)
            continue;
        others.ahead += report->last_term != request->last_log_term ? report->last_term > request->last_log_term
                                                                    : report->last_index > request->last_log_index;
        others.highest_term = report->term > others.highest_term ? report->term : others.highest_term;
    }
    return others;
}

static void judge_support(struct replica *replica, const struct raft_request_vote *request)
{
    const struct others others = count_others(replica, request);
    const uint64_t running_ms = sim_now_ms() - node.caution.started_ms;
    RULE(request->last_log_term >= replica->recovery.generation_term, "no log from before a recovery gets a vote");
    RULE(!replica->recovery.sees_successor, "a replaced directory takes part in no election");
    RULE(!replica_in_doubt(replica) || others.silent + others.ahead == 0,
         "a node in doubt supports only the best log of all voters");
    if (replica->state.vote == VOTE_TRUSTED)
        return;
    RULE(running_ms > 4 * SITUATION_ELECTION_MS || others.ahead == 0,
         "a node that has just started supports no log while it knows a better one");
    RULE(running_ms >= SITUATION_ELECTION_MS || others.unasked == 0, "a node asks its peers before its first vote");
}

static void judge_message(void)
{
    static const int types[] = {RAFT_REQUEST_VOTE, RAFT_REQUEST_VOTE, RAFT_REQUEST_VOTE_RESULT, RAFT_TIMEOUT_NOW,
                                RAFT_APPEND_ENTRIES};
    struct replica *replica = make_node();
    struct raft_message message = {.type = types[sim_below(sizeof types / sizeof types[0])], .server_address = ""};
    struct raft_request_vote request = {
        .candidate_id = node.raft.id, .last_log_index = SITUATION_INDEX, .last_log_term = SITUATION_TERM};
    const bool stands = message.type == RAFT_REQUEST_VOTE_RESULT || message.type == RAFT_TIMEOUT_NOW;
    if (message.type == RAFT_REQUEST_VOTE) {
        request.candidate_id = node.raft.id % replica->view.member_count + 1;
        request.last_log_index = around(SITUATION_INDEX);
        request.last_log_term = around(SITUATION_TERM);
        message.request_vote = request;
    }
    replica->recovery.sees_successor = sim_percent(5);
    replica->is_full = seldom();
    const struct others others = count_others(replica, &request);
    const bool was_led = sim_now_ms() < node.caution.led_ms + 3 * SITUATION_ELECTION_MS;
    const bool is_deaf = is_frozen(replica) || replica->state.vote == VOTE_IN_DOUBT;
    if (!votes_admit(&node, &message)) {
        bool is_hindered = replica->recovery.sees_successor || others.silent + others.ahead > 0 ||
                           request.last_log_term < replica->recovery.generation_term ||
                           (stands && (replica->is_full || (replica_in_doubt(replica) && others.sound > 0)));
        RULE(is_deaf || (is_hindered && message.type != RAFT_APPEND_ENTRIES),
             "a node drops no message without a reason");
        return;
    }
    RULE(!is_deaf, "a node takes no Raft message while it is frozen, or before it knows the term");
    if (message.type != RAFT_APPEND_ENTRIES)
        judge_support(replica, &request);
    RULE(!stands || !replica->is_full || !was_led, "an unfit node lets the others stand first");
    RULE(!stands || !replica_in_doubt(replica) || 2 * others.sound <= roster_voters(&replica->identity.roster),
         "a node in doubt leaves the election to a sound majority");
}

static bool is_only_voter(const struct replica *replica)
{
    const struct roster *roster = &replica->identity.roster;
    return roster_voters(roster) == 1 && roster_find(roster, replica->config.node_id)->is_voter;
}

static void judge_only_voter(void)
{
    struct replica *replica = make_node();
    struct roster *roster = &replica->identity.roster;
    uint64_t highest_term = node.raft.current_term;
    bool all_answer = true;
    for (struct roster_member *member = roster->members; member < roster->members + roster->count; member++) {
        const struct report *report = replica_report_locked(replica, member->id);
        member->is_voter = member->id == replica->config.node_id;
        all_answer &= member->is_voter || report->answers;
        highest_term = report->term > highest_term ? report->term : highest_term;
    }
    replica->view.members_index = around(roster->index);
    replica->state.vote = VOTE_IN_DOUBT;
    replica->is_confirmed_alone = sim_percent(50);
    replica->config.order.is_placed = sim_percent(50);
    const bool has_layout = replica->id != 0 && replica_has_siblings(replica);
    all_answer &= roster->count > 1 || replica->is_confirmed_alone || !has_layout;
    RULE(!votes_allow_lead_at_start(&node), "a node in doubt does not lead at its start");
    votes_work(&node, sim_now_ms());
    RULE((node.caution.own_term != 0) ==
             (all_answer && !is_frozen(replica) && replica->view.members_index <= roster->index),
         "the only voter waits for all members of its log and its roster, and without any for the layout");
    RULE(node.caution.own_term == 0 || stored_term > highest_term, "the only voter leads in a new term");
}

static bool may_elect_itself(void)
{
    node.raft.election_timer_start = 0;
    votes_before_tick(&node);
    return node.raft.election_timer_start == 0;
}

/* The Raft log has this node as its only voter. In half of the cases the roster is later, and has more voters. */
static void judge_lone_lead(void)
{
    struct replica *replica = make_node();
    struct roster *roster = &replica->identity.roster;
    const bool has_lost_promotion = sim_percent(50) && roster->count > 1;
    bool must_wait = false;
    replica->is_confirmed_alone = true;
    replica->recovery = (struct recovery_state){0};
    replica->state.vote = VOTE_IN_DOUBT;
    roster->index = replica->view.members_index + has_lost_promotion;
    for (unsigned i = 0; i < roster->count; i++) {
        struct report *report = situation_report(replica, i + 1);
        const bool is_self = i + 1 == replica->config.node_id;
        servers[i].role = is_self ? RAFT_VOTER : RAFT_STANDBY;
        replica->view.members[i].is_voter = is_self;
        roster->members[i].is_voter = is_self || has_lost_promotion;
        if (is_self)
            continue;
        report->last_term = SITUATION_TERM;
        report->last_index = seldom() ? SITUATION_INDEX + 1 : sim_below(SITUATION_INDEX + 1);
        report->state_index = SITUATION_INDEX + seldom();
        bool has_more = report->last_index > SITUATION_INDEX || report->state_index > SITUATION_INDEX;
        must_wait |= !report->answers || (has_lost_promotion && (has_more || report->in_doubt));
    }
    votes_work(&node, sim_now_ms());
    RULE(may_elect_itself() == !must_wait, "the only voter leads unless a member is silent, or may have more");
    if (must_wait)
        return;
    const raft_term foreign_term = node.raft.current_term + 1;
    (void)set_term(&node.io, foreign_term);
    node.raft.current_term = foreign_term;
    node.raft.voted_for = 0;
    RULE(!may_elect_itself(), "the only voter does not lead in a term that another node has begun");
    votes_work(&node, sim_now_ms());
    RULE(may_elect_itself() && stored_term > foreign_term, "the only voter takes a new term after it has lost its own");
}

static void judge_abstention(void)
{
    struct replica *replica = make_node();
    const struct others others = count_others(replica, &(struct raft_request_vote){0});
    const unsigned voters = roster_voters(&replica->identity.roster);
    const bool knows_term = others.silent == 0 || others.sound + voters / 2 + 1 > voters;
    const bool leads = seldom();
    if (!leads && is_only_voter(replica))
        return;
    replica->state.vote = VOTE_IN_DOUBT;
    node.raft.state = leads ? RAFT_LEADER : RAFT_FOLLOWER;
    votes_work(&node, sim_now_ms());
    RULE((replica->state.vote != VOTE_IN_DOUBT) == (knows_term && !is_frozen(replica) && (!leads || voters == 1)),
         "a node in doubt takes Raft messages again once each majority has told it its term");
    if (replica->state.vote == VOTE_IN_DOUBT || leads)
        return;
    RULE(replica_in_doubt(replica), "the term alone ends no doubt");
    RULE(stored_term == node.raft.current_term && stored_term >= others.highest_term && node.stored_vote != 0 &&
             node.stored_vote == node.raft.voted_for,
         "a node in doubt gives its vote up in the highest term of its peers");
}

static void judge_catch_up(void)
{
    struct replica *replica = make_node();
    struct raft *raft = &node.raft;
    const bool has_begun = !seldom();
    replica->state.vote = VOTE_CATCHING_UP;
    const uint64_t loaded_index = around(SITUATION_INDEX - 1); /* of a peer's image that is not stored yet */
    const bool is_copy = sim_percent(50);
    replica->machine.applied_index = loaded_index;
    replica->identity.copied_index = is_copy;
    raft->state = seldom() ? RAFT_CANDIDATE : RAFT_FOLLOWER;
    raft->last_applied = around(SITUATION_INDEX - 1);
    raft->commit_index = raft->last_applied + sim_below(2);
    raft->last_stored = around(SITUATION_INDEX - 1);
    if (has_begun)
        situation_begin_run(replica);
    votes_work(&node, sim_now_ms());
    const uint64_t index = raft->last_applied > loaded_index ? raft->last_applied : loaded_index;
    RULE(replica_in_doubt(replica) != (has_begun && raft->last_stored >= index && raft->commit_index >= index),
         "a doubt ends once the node has stored the log up to its own first command");
    RULE(replica_in_doubt(replica) || replica->identity.copied_index == (is_copy ? loaded_index : 0),
         "no digest from before a copy has caught up can confirm it");
    RULE(node.witness.stored.last_index == raft->last_stored && node.witness.stored.term == raft->current_term &&
             node.witness.stored.vote == raft->voted_for,
         "the witness has what libraft has stored");
}

/* libraft has a new term or vote in its memory before it stores them. */
static void judge_witness(void)
{
    make_node();
    node.raft.current_term += sim_below(2);
    if (node.raft.current_term > stored_term || node.stored_vote == 0)
        node.raft.voted_for = sim_below(3);
    votes_before_snapshot(&node, SITUATION_INDEX, false);
    RULE(node.witness.stored.term == stored_term && node.witness.stored.vote == node.stored_vote,
         "the witness has no term or vote that is not stored");
}

static void judge_tick(void)
{
    struct replica *replica = make_node();
    unsigned voters = 0;
    if (sim_percent(50))
        node.raft.configuration.n = 1;
    for (unsigned i = 0; i < node.raft.configuration.n; i++)
        voters += servers[i].role == RAFT_VOTER;
    node.caution.own_term = sim_percent(70) ? node.raft.current_term - seldom() : 0;
    const bool has_asked = node.caution.own_term == node.raft.current_term && is_only_voter(replica);
    votes_before_tick(&node);
    RULE((node.raft.election_timer_start != 0) ==
             (is_frozen(replica) || node.last_term < replica->recovery.generation_term ||
              (replica_in_doubt(replica) && voters == 1 && !has_asked)),
         "only a frozen node, or one with an outdated log, is kept from electing itself");
}

static void append_chunk(uint64_t stamp_ns)
{
    uint8_t bytes[CHUNK_HEADER_BYTES + COMMAND_HEADER_BYTES] = {0};
    chunk_finish(bytes, &(struct origin){1, 1, 1}, 1, COMMAND_HEADER_BYTES);
    chunk_stamp(bytes, 1, stamp_ns);
    votes_before_append(&node, &(struct raft_entry){.type = RAFT_COMMAND, .buf = {bytes, sizeof bytes}}, 1);
    node.append_index++;
}

/* A start drops a segment whose stamps are before the witness's, and a log that has another entry at a landmark. */
static void judge_landmarks(void)
{
    const struct landmark *stored = node.witness.stored.landmarks;
    (void)make_node();
    node.append_index = SITUATION_INDEX;
    append_chunk(20);
    votes_store_position(&node);
    append_chunk(10);
    RULE(stored[LANDMARK_FIRST].stamp_ns == 10 && stored[LANDMARK_LAST].stamp_ns == 10,
         "the witness knows of a stamp that goes back before the entry is written");
    const uint64_t index = around(SITUATION_INDEX + 1);
    votes_before_truncation(&node, index);
    RULE(stored[LANDMARK_FIRST].index < index && stored[LANDMARK_LAST].index < index,
         "the witness names no entry that is about to be replaced");
    votes_before_snapshot(&node, SITUATION_INDEX + 5, true);
    RULE(stored[LANDMARK_FIRST].index == 0 && stored[LANDMARK_LAST].index == 0,
         "the witness names no entry of a log that a snapshot replaces");
}

void situations_of_votes(void)
{
    judge_landmarks();
    for (unsigned i = 0; i < 3; i++)
        judge_message();
    judge_abstention();
    judge_only_voter();
    judge_lone_lead();
    judge_catch_up();
    judge_witness();
    judge_tick();
}
