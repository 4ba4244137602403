#include "tests/simulation/situations/situations.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "network/cluster/replica/identity_store.h"

static struct replica made_up;
static bool is_running;
static bool has_left;

bool seldom(void)
{
    return sim_percent(12);
}

uint64_t around(uint64_t number)
{
    return number - 1 + sim_below(3);
}

bool situation_is_running(void)
{
    return is_running;
}

bool situation_has_left(void)
{
    return has_left;
}

static void on_failed(void *context, const struct walrus_error *error)
{
    (void)context;
    has_left = error == NULL;
}

REPLACE(enum walrus_code, node_files_write_identity, const struct node_files *files, const struct identity *identity,
        struct walrus_error *error)
{
    return files == &made_up.files ? WALRUS_OK : REAL(node_files_write_identity)(files, identity, error);
}

static void add_member(struct replica *replica, uint64_t id)
{
    struct member *member = &replica->view.members[replica->view.member_count++];
    *member = (struct member){.id = id, .is_voter = id == 1 || !seldom(), .match_index = SITUATION_INDEX};
    memcpy(member->address, "node0:1", sizeof "node0:1");
    member->address[strlen("node")] += (char)id;
    if (id == replica->config.node_id) {
        memcpy(replica->config.address, member->address, ADDRESS_MAX);
        return;
    }
    struct report *report = &replica->reports[id - 1];
    *report = (struct report){.id = id, .level = LEVEL_NEWEST, .is_settled = true, .is_sound = true};
    report->is_asked = !seldom();
    report->answers = report->is_asked && !seldom();
    report->is_after_join = report->answers;
    report->in_doubt = seldom();
    report->term = around(SITUATION_TERM + 1);
    report->last_term = sim_percent(70) ? SITUATION_TERM : around(SITUATION_TERM);
    report->last_index = around(SITUATION_INDEX);
}

struct replica *situation_replica(void)
{
    struct replica *replica = &made_up;
    const uint64_t count = 1 + sim_below(SITUATION_NODES_MAX);
    const uint64_t id = 1 + sim_below(count);
    outbox_destroy(replica->outbox);
    memset(replica, 0, sizeof *replica);
    has_left = false;
    replica->id = FIRST_SHARD;
    replica->config.node_id = replica->view.id = replica->identity.node_id = id;
    replica->config.election_timeout_ms = SITUATION_ELECTION_MS;
    replica->config.failed = on_failed;
    replica->outbox = outbox_create(&(struct outbox_config){.origin = {id, 1, 1}});
    SIM_CHECK(replica->outbox != NULL, "out of memory");
    replica->wake_pending = true; /* there is no loop to wake */
    replica->state = (struct replica_state){PHASE_RUNNING, COPY_SERVING, VOTE_TRUSTED};
    replica->group_id = replica->identity.group_id = SITUATION_GROUP;
    replica->identity.joined = true;
    replica->term = replica->view.term = SITUATION_TERM;
    replica->members_index = replica->view.members_index = replica->view.last_index = SITUATION_INDEX;
    replica->machine.level = LEVEL_NEWEST;
    replica->view.role = ROLE_FOLLOWER;
    replica->view.membership_settled = true;
    for (uint64_t member = 1; member <= count; member++)
        add_member(replica, member);
    roster_of_view(&replica->view, &replica->identity.roster);
    return replica;
}

struct report *situation_report(struct replica *replica, uint64_t id)
{
    return &replica->reports[id - 1];
}

void situation_begin_run(struct replica *replica)
{
    struct buffer chunk = {0};
    struct proposal *proposal = proposal_create(COMMAND_BARRIER, 0);
    SIM_CHECK(proposal != NULL, "out of memory");
    outbox_add(replica->outbox, proposal, NULL, false, sim_now_ms());
    (void)outbox_next(replica->outbox, SITUATION_TERM, &chunk);
    outbox_passed(replica->outbox, 1, 1, sim_now_ms());
    buffer_free(&chunk);
}

/* ---- the identity ---- */

static void change_identity(struct replica *replica)
{
    struct identity *identity = &replica->identity;
    switch (sim_below(7)) {
    case 0:
        identity->epoch++;
        break;
    case 1:
        replica->state.vote = replica_in_doubt(replica) ? VOTE_TRUSTED : VOTE_IN_DOUBT;
        break;
    case 2:
        identity->keeps_nothing = !identity->keeps_nothing;
        break;
    case 3:
        identity->promised++;
        break;
    case 4:
        identity->generation = (struct generation){1, identity->generation.id + 1, 3, 1, {4}, {5}};
        break;
    case 5:
        identity->copied_index++;
        break;
    default:
        identity->roster.members[0].is_voter = !identity->roster.members[0].is_voter;
    }
}

static void judge_identity(void)
{
    struct replica *replica = situation_replica();
    const struct identity *stored = &replica->stored_identity;
    struct identity read;
    bool is_damaged = false;
    replica->identity.has_witness = true;
    replica->identity.former_id = sim_below(2);
    replica->identity.given_up_by = sim_below(2);
    replica->identity.is_founder = sim_percent(50);
    (void)replica_store_identity(replica, NULL);
    for (unsigned i = 0; i < 4; i++) {
        change_identity(replica);
        RULE(!replica_identity_is_stored(replica), "the monitor stores each change of the identity");
        (void)replica_store_identity(replica, NULL);
        RULE(stored->in_doubt == replica_in_doubt(replica), "a doubt is stored");
    }
    const struct node_files files = {.shard_fd = open(sim.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    SIM_CHECK(node_files_write_identity(&files, stored, NULL) == WALRUS_OK, "cannot write an identity");
    (void)unlinkat(files.shard_fd, sim_percent(50) ? "identity" : "identity.copy", 0);
    (void)node_files_read_identity(&files, &read, &is_damaged, NULL);
    close(files.shard_fd);
    RULE(is_damaged && read.group_id == stored->group_id && read.epoch == stored->epoch && read.joined &&
             read.is_founder == stored->is_founder && read.has_witness && read.in_doubt == stored->in_doubt &&
             read.keeps_nothing == stored->keeps_nothing && read.former_id == stored->former_id &&
             read.copied_index == stored->copied_index && read.promised == stored->promised &&
             read.given_up_by == stored->given_up_by && read.generation.id == stored->generation.id &&
             read.generation.term == stored->generation.term &&
             read.generation.ancestors[0] == stored->generation.ancestors[0] &&
             generation_lists(&read.generation, 4) == generation_lists(&stored->generation, 4) &&
             roster_equals(&read.roster, &stored->roster),
         "either copy of the identity has all of it");
}

static uint64_t read_epoch(const struct node_files *files, bool *is_damaged)
{
    struct identity read;
    RULE(node_files_read_identity(files, &read, is_damaged, NULL) == WALRUS_OK, "an identity can be read");
    return read.epoch;
}

/* A folder with the name of one of the temporary files ends the store there, as a crash would. */
static void judge_interrupted_identity(const char *obstacle)
{
    struct identity identity = situation_replica()->identity;
    const struct node_files files = {.shard_fd = open(sim.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    bool is_damaged = false;
    identity.has_witness = true;
    identity.epoch = 1;
    SIM_CHECK(node_files_write_identity(&files, &identity, NULL) == WALRUS_OK, "cannot write an identity");
    SIM_CHECK(mkdirat(files.shard_fd, obstacle, 0700) == 0, "cannot create %s", obstacle);
    identity.epoch++;
    RULE(node_files_write_identity(&files, &identity, NULL) != WALRUS_OK, "an identity counts only with both copies");
    const uint64_t epoch = read_epoch(&files, &is_damaged);
    RULE(epoch != 0 && !is_damaged, "a crash in a store is no damage");
    (void)unlinkat(files.shard_fd, "identity", 0);
    RULE(read_epoch(&files, &is_damaged) >= epoch, "the copy of the identity has all that a start has acted on");
    (void)unlinkat(files.shard_fd, obstacle, AT_REMOVEDIR);
    close(files.shard_fd);
}

/* ---- all of them ---- */

static const char *run_all(void)
{
    judge_identity();
    judge_interrupted_identity("identity.new");
    judge_interrupted_identity("identity.copy.new");
    for (unsigned i = 0; i < sim.settings.situation_count; i++) {
        situations_of_votes();
        situations_of_messages();
        situations_of_members();
        situations_of_reads();
        situations_of_upkeep();
        situations_of_clocks();
        situations_of_outages();
        situations_of_takeover();
        situations_of_sessions();
        situations_of_runner();
        situations_of_placement();
        situations_of_lost_shards();
        situations_of_removals();
        situations_of_recovery();
    }
    return NULL;
}

/* The run's own choices do not depend on how many the situations take. */
void situations_run(void)
{
    const struct random_source of_run = sim.random;
    const bool is_verbose = sim.is_verbose;
    sim.random.state = random_mix(sim.seed, 3);
    sim.is_verbose = false;
    is_running = true;
    (void)fiber_observe(run_all);
    is_running = false;
    sim.is_verbose = is_verbose;
    sim.random = of_run;
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->situation_count *= 100;
    settings->first_node_count = settings->node_count = 1;
    settings->fault_ms = 0;
    settings->topic_count = 0;
}

const struct scenario situations_scenario = {.name = "situations", .configure = configure};
