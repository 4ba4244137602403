/* scenario_wrong_clocks.c - one node's clock jumps. It must decide neither the cluster's time nor retention. */
#include <inttypes.h>

#include "service/base/clock.h"
#include "network/cluster/replica/clocks.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define SECOND_NS INT64_C(1000000000)
#define SLACK_NS (2 * SECOND_NS)
#define JUMP_NS (60 * SECOND_NS)
#define YOUNG_TOPIC "young"
#define YOUNG_MS 600000 /* no entry gets so old */
#define AGING_TOPIC "aging"
#define AGING_MS 300
#define AGING_WAIT_MS 10000

static struct sim_node *victim;
static int64_t true_offset_ns; /* from the virtual time to the wall clock of the other nodes */

static void append_some(struct sim_node *node, const char *topic)
{
    for (unsigned i = 0; i < 4; i++)
        (void)drill_append(node, topic, topic);
}

static void read_true_clock(struct sim_node *node, void *argument)
{
    (void)node, (void)argument;
    true_offset_ns = (int64_t)(realtime_ns() - sim.now_ns);
}

static void set_up(void)
{
    SIM_CHECK(node_run(node_pick_running(), read_true_clock, NULL), "a node has ended");
    drill_create_topic(YOUNG_TOPIC, (struct walrus_retention){WALRUS_RETAIN_AGE, YOUNG_MS});
    drill_create_topic(AGING_TOPIC, (struct walrus_retention){WALRUS_RETAIN_AGE, AGING_MS});
    append_some(node_pick_running(), YOUNG_TOPIC);
    victim = &sim.nodes[sim_below(sim.settings.first_node_count)];
}

static void set_clock(int64_t offset_s)
{
    sim_note("the clock of node %" PRIu64 " is off by %" PRId64 " s", victim->id, offset_s);
    victim->wall_offset_ns = offset_s * SECOND_NS;
}

static void make_clock_wrong(void)
{
    int64_t offset_s = sim_percent(70) ? 3600 + (int64_t)sim_spread(10000000) : 10 + (int64_t)sim_below(50);
    set_clock(sim_percent(65) ? offset_s : -offset_s);
    sim_count("jumps of a clock");
}

static void correct_clock(void)
{
    set_clock(0);
}

/* The victim may then win an election before it has heard any other clock. */
static void restart_with_one_peer(void)
{
    uint64_t now_ms = sim_now_ms();
    FOR_EACH_NODE(node)
    node_crash(node);
    make_clock_wrong();
    victim->restart_at_ms = now_ms;
    drill_next(victim)->restart_at_ms = now_ms + sim_below(2 * sim_election_ms());
    drill_next(drill_next(victim))->restart_at_ms = now_ms + 5 * sim_election_ms();
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = settings->loses_files = false;
    settings->has_common_faults = sim_percent(70);
    settings->config.retention_interval_ms = 100;
}

static int64_t true_ns(void)
{
    return (int64_t)sim.now_ns + true_offset_ns;
}

static void check(void)
{
    for (const struct sim_replica *own = sim.replicas; victim != NULL && own != NULL; own = own->next) {
        SIM_CHECK((int64_t)own->replica->machine.time_ns <= true_ns() + SLACK_NS,
                  "one wrong clock has put the cluster's time %" PRId64 " s ahead",
                  ((int64_t)own->replica->machine.time_ns - true_ns()) / SECOND_NS);
        SIM_CHECK(own->node == victim || !own->replica->has_wrong_clock,
                  "node %" PRIu64 " takes its right clock for a wrong one", own->node->id);
    }
}

/* Retention deletes by this time. Two of the three clocks are true, so only a late report may make it differ. */
REPLACE(uint64_t, clocks_agreed_ns, struct replica *replica, struct clock_pair now)
{
    const uint64_t time_ns = REAL(clocks_agreed_ns)(replica, now);
    if (victim != NULL && time_ns != 0)
        SIM_CHECK((int64_t)time_ns <= true_ns() + SLACK_NS,
                  "one wrong clock has put retention's time %" PRId64 " s ahead",
                  ((int64_t)time_ns - true_ns()) / SECOND_NS);
    return time_ns;
}

/* As after a suspend of all machines, the reports of the peers are from before the jump. */
static void move_all_clocks(void)
{
    true_offset_ns += JUMP_NS;
    FOR_EACH_NODE(node)
    node->wall_offset_ns += JUMP_NS;
    int64_t before_ns = true_ns();
    struct sim_node *node = node_pick_running();
    if (drill_append(node, YOUNG_TOPIC, YOUNG_TOPIC) == WALRUS_OK)
        SIM_CHECK((int64_t)drill_info(node, YOUNG_TOPIC).appended_ns >= before_ns - SLACK_NS,
                  "an entry has a time from before all clocks jumped");
}

static void finish(void)
{
    uint64_t bound_ms = 20 * sim_election_ms();
    drill_begin();
    make_clock_wrong();
    DRILL_AWAIT(drill_replica(victim)->has_wrong_clock, bound_ms, "a node does not notice its wrong clock");
    DRILL_AWAIT(drill_leader() != victim, bound_ms, "a node with a wrong clock goes on leading");
    int64_t before_ns = true_ns();
    append_some(victim, AGING_TOPIC);
    SIM_CHECK((int64_t)drill_info(victim, AGING_TOPIC).appended_ns >= before_ns - SLACK_NS,
              "one wrong clock has set the time of an entry back");
    DRILL_AWAIT(drill_info(victim, AGING_TOPIC).first_sequence > 0, AGING_WAIT_MS, "retention frees no old entry");
    SIM_CHECK(drill_info(victim, YOUNG_TOPIC).first_sequence == 0, "retention has freed young entries");
    correct_clock();
    DRILL_AWAIT(!drill_replica(victim)->has_wrong_clock, bound_ms, "a node does not notice that its clock is right");
    sim_sleep_ms(sim_election_ms());
    move_all_clocks();
}

const struct scenario wrong_clocks_scenario = {
    .name = "wrong-clocks",
    .weight = 2,
    .configure = configure,
    .set_up = set_up,
    .faults = (const struct fault[]){{"wrong clock", 15, make_clock_wrong},
                                     {"corrected clock", 8, correct_clock},
                                     {"restart with one peer", 4, restart_with_one_peer},
                                     {0}},
    .check = check,
    .finish = finish};
