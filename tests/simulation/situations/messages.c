/* messages.c - which Raft messages the guards pass on to libraft, and how. */
#include "network/cluster/raft/raft_receive.h"
#include "tests/simulation/situations/situations.h"

static struct raft_node node;
static struct raft_message passed;
static bool is_passed;

static void receive(struct raft_io *io, struct raft_message *message)
{
    (void)io;
    is_passed = true;
    passed = *message;
}

/* Its log is a snapshot, which is committed. */
static struct replica *make_node(void)
{
    struct replica *replica = situation_replica();
    struct raft *raft = &node.raft;
    node = (struct raft_node){.replica = replica, .receive = receive};
    raft->id = replica->config.node_id;
    raft->state = seldom() ? RAFT_LEADER : RAFT_FOLLOWER;
    node.last_term = raft->current_term = raft->trail.snapshot.term = SITUATION_TERM;
    node.append_index = SITUATION_INDEX + 1;
    raft->commit_index = raft->trail.offset = raft->trail.snapshot.index = SITUATION_INDEX;
    is_passed = false;
    return replica;
}

static void judge_snapshot(void)
{
    struct replica *replica = make_node();
    struct raft_message message = {.type = RAFT_INSTALL_SNAPSHOT, .server_address = ""};
    struct raft_install_snapshot *install = &message.install_snapshot;
    const uint64_t stored_term = SITUATION_TERM - seldom();
    uint8_t *content = raft_malloc(SNAPSHOT_BYTES);
    SIM_CHECK(content != NULL, "out of memory");
    *install = (struct raft_install_snapshot){.term = around(SITUATION_TERM), .last_term = SITUATION_TERM};
    install->last_index = SITUATION_INDEX + 1;
    install->data = (struct raft_buffer){content, SNAPSHOT_BYTES};
    wire_store64(content, install->last_index);
    wire_store64(content + 8, stored_term);
    node.raft.state = RAFT_FOLLOWER;
    node.raft.last_applied = SITUATION_INDEX + seldom();
    node.own_snapshot.taking = seldom();
    replica->stored_index = SITUATION_INDEX + sim_below(2);
    const bool is_usable =
        install->term >= SITUATION_TERM && stored_term == SITUATION_TERM && !node.own_snapshot.taking;
    const bool has_state = replica->stored_index > SITUATION_INDEX || node.raft.last_applied > SITUATION_INDEX;
    raft_receive(&node, &message, false);
    RULE(is_passed == (is_usable && has_state), "libraft gets only a current snapshot whose state the node has");
    RULE(node.catch_up.running == (is_usable && !has_state), "a node fetches the state of a usable snapshot");
    if (node.catch_up.running) {
        RULE(replica->repair.offered_index == install->last_index, "a catch-up reaches the snapshot's index");
        replica->repair.offered_index = 0;
        raft_receive_work(&node);
        RULE(!is_passed && !node.catch_up.running, "a snapshot is dropped if its state could not be fetched");
    } else if (is_passed) {
        raft_free(content);
    }
}

static void judge_heartbeat(void)
{
    struct replica *replica = make_node();
    const struct raft_append_entries append = {.term = around(SITUATION_TERM),
                                               .prev_log_index = around(SITUATION_INDEX),
                                               .prev_log_term = SITUATION_TERM - seldom(),
                                               .leader_commit = around(SITUATION_INDEX)};
    const bool is_rival = node.raft.state == RAFT_LEADER && append.term == SITUATION_TERM;
    const bool contradicts = append.term >= SITUATION_TERM && append.prev_log_index == SITUATION_INDEX &&
                             append.prev_log_term != SITUATION_TERM;
    raft_receive(&node, &(struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = append}, false);
    RULE(replica_has_failed(replica) == (is_rival || contradicts) && is_passed != replica_has_failed(replica),
         "a node stops if a leader shows a second history");
    RULE(!is_passed || append.prev_log_index >= SITUATION_INDEX ||
             passed.append_entries.leader_commit <= SITUATION_INDEX,
         "no message takes the commit index back");
}

/* The log has one entry after its snapshot, and the message has one for the same index. */
static void judge_replacement(void)
{
    static struct raft_io_snapshot_put waiting;
    (void)make_node();
    __typeof__(*node.raft.trail.records) records[2] = {{SITUATION_INDEX + 1, SITUATION_TERM}};
    node.raft.trail.records = records;
    node.raft.trail.size = 2;
    node.raft.trail.back = 1;
    node.append_index++;
    node.raft.state = RAFT_FOLLOWER;
    node.own_snapshot.taking = sim_percent(70);
    node.own_snapshot.request = node.own_snapshot.taking && seldom() ? &waiting : NULL;
    const bool replaces = sim_percent(50);
    const bool must_wait = replaces && node.own_snapshot.taking && node.own_snapshot.request == NULL;
    struct raft_entry *entry = raft_calloc(1, sizeof *entry);
    SIM_CHECK(entry != NULL, "out of memory");
    *entry = (struct raft_entry){.term = SITUATION_TERM + replaces, .type = RAFT_BARRIER};
    const struct raft_append_entries append = {.term = SITUATION_TERM + 1,
                                               .prev_log_index = SITUATION_INDEX,
                                               .prev_log_term = SITUATION_TERM,
                                               .entries = entry,
                                               .n_entries = 1};
    raft_receive(&node, &(struct raft_message){.type = RAFT_APPEND_ENTRIES, .append_entries = append}, false);
    const bool has_entry = is_passed && passed.append_entries.n_entries == 1;
    RULE(has_entry != must_wait, "an entry is replaced unless libraft is storing a snapshot");
    if (has_entry)
        raft_free(entry);
    node.raft.trail = (struct raft_trail){0};
}

static void judge_result(void)
{
    const struct raft_append_entries_result result = {.term = SITUATION_TERM + seldom(),
                                                      .last_log_index = around(SITUATION_INDEX)};
    (void)make_node();
    node.leadership.forgetful = 1;
    raft_receive(&node, &(struct raft_message){.type = RAFT_APPEND_ENTRIES_RESULT, .append_entries_result = result},
                 false);
    RULE(is_passed == (result.term > SITUATION_TERM || result.last_log_index <= SITUATION_INDEX),
         "a leader counts no acknowledgement beyond its log");
}

static void judge_vote(void)
{
    (void)make_node();
    if (sim_percent(50))
        node.raft.state = RAFT_CANDIDATE;
    raft_receive(&node, &(struct raft_message){.type = RAFT_REQUEST_VOTE_RESULT}, false);
    RULE(is_passed == (node.raft.state == RAFT_CANDIDATE), "only a candidate gets the result of a vote");
}

void situations_of_messages(void)
{
    judge_snapshot();
    judge_heartbeat();
    judge_replacement();
    judge_result();
    judge_vote();
}
