/* scenario_full_disks.c - another program fills the disks. Appends are refused in time, and none is lost. */
#include <errno.h>
#include <inttypes.h>

#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define TOPIC "bulk"
#define PLENTY_BYTES ((uint64_t)32 << 30)
#define SHORT_BYTES ((uint64_t)24 << 20) /* less than the reserve, but every write works */

/* The image is written with stdio, which the linker cannot replace. files.c refuses the engine's blocks. */
REPLACE(enum walrus_code, node_files_write_image, const struct node_files *files, const struct buffer *bytes,
        struct walrus_error *error)
{
    if (sim_own_node() != NULL && sim_own_node()->free_bytes == 0)
        return service_fail(error, WALRUS_E_NO_SPACE, ENOSPC, "cannot write the image: %s", strerror(ENOSPC));
    return REAL(node_files_write_image)(files, bytes, error);
}

static void set_free(struct sim_node *node, uint64_t bytes)
{
    sim_note("node %" PRIu64 " has %" PRIu64 " free bytes", node->id, bytes);
    node->free_bytes = bytes;
    node->lacks_raft_segment = bytes == 0 && !sim.is_calm && sim_percent(40);
}

static void fill_disk(void)
{
    struct sim_node *node = &sim.nodes[sim_below(sim.settings.node_count)];
    set_free(node, sim_percent(75) ? 0 : SHORT_BYTES);
    sim_count("full disks");
    sim_sleep_ms(sim_below(12 * sim_election_ms()));
    set_free(node, PLENTY_BYTES);
}

static void append_some(void)
{
    for (struct sim_node *node; !sim.is_calm && sim_percent(85) && (node = node_pick_running()) != NULL;)
        (void)drill_append(node, TOPIC, TOPIC);
}

static bool is_lack_of_space(const struct walrus_error *error)
{
    return error->code == WALRUS_E_NO_SPACE;
}

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->changes_members = settings->loses_files = false;
    settings->has_common_faults = sim_percent(50);
    settings->tolerates = is_lack_of_space;
}

static void set_up(void)
{
    drill_create_topic(TOPIC, (struct walrus_retention){WALRUS_RETAIN_ALL});
}

/* Each node has heard of the change after an election timeout. */
static void change_space(struct sim_node *node, uint64_t bytes)
{
    set_free(node, bytes);
    sim_sleep_ms(sim_election_ms());
}

static void expect_append(struct sim_node *node, enum walrus_code expected, const char *situation)
{
    enum walrus_code code = drill_append(node, TOPIC, TOPIC);
    SIM_CHECK(code == expected, "an append through node %" PRIu64 " ends with %s %s", node->id, walrus_code_name(code),
              situation);
}

/* A deposed leader has an entry that no other node has. A truncation would fail on its full disk, so it must wait. */
static void depose_full_leader(void)
{
    struct sim_node *deposed = drill_leader();
    drill_isolate(deposed);
    (void)drill_append(deposed, TOPIC, TOPIC);
    set_free(deposed, 0);
    DRILL_AWAIT(drill_append(drill_next(deposed), TOPIC, TOPIC) == WALRUS_OK, sim.settings.settle_ms,
                "a majority takes no append");
    network_heal();
    for (uint64_t end_ms = sim_now_ms() + 6 * sim_election_ms(); sim_wait(&sim.truncated, end_ms);)
        SIM_CHECK(sim.truncated != deposed, "node %" PRIu64 " truncates its Raft log on a full disk", deposed->id);
    set_free(deposed, PLENTY_BYTES);
    sim_settle();
}

static void finish(void)
{
    struct sim_node *one = node_pick_running();
    struct sim_node *two = drill_next(one);
    struct sim_node *three = drill_next(two);
    drill_begin();
    uint64_t count = drill_read(one, TOPIC, TOPIC);
    change_space(one, SHORT_BYTES);
    expect_append(one, WALRUS_E_NO_SPACE, "although its disk is full");
    expect_append(three, WALRUS_OK, "although a majority has room");
    change_space(two, SHORT_BYTES);
    expect_append(three, WALRUS_E_NO_SPACE, "although only a minority has room");
    SIM_CHECK(drill_info(two, TOPIC).next_sequence == count + 1, "a refused append was applied");
    SIM_CHECK(drill_trim(one, TOPIC, count) == WALRUS_OK, "a full node refuses the trim that would make room");
    set_free(two, PLENTY_BYTES);
    change_space(one, 0);
    change_space(one, PLENTY_BYTES);
    sim_settle();
    expect_append(one, WALRUS_OK, "although all disks have room again");
    depose_full_leader();
}

const struct scenario full_disks_scenario = {
    .name = "full-disks",
    .weight = 2,
    .configure = configure,
    .set_up = set_up,
    .faults = (const struct fault[]){{"full disk", 15, fill_disk}, {"large appends", 15, append_some}, {0}},
    .finish = finish};
