#include "tests/simulation/shard_names.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/cluster/shards/directory.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/shard_checks.h"

static const char *const names[] = {"n0", "n1", "n2"};

#define NAME_COUNT (sizeof names / sizeof names[0])

/* As of the last entry that any replica of the shard has applied. Bit N of `names` stands for names[N]. */
static struct holding {
    uint64_t group_id;
    uint64_t generation;
    uint64_t index;
    unsigned names;
} holdings[SIM_SHARDS_MAX + 1];

static uint64_t last_shards[NAME_COUNT];

/* ---- the clients ---- */

/* The clients compete, so any request may fail. */
static void change_name(struct service *service, const char *name)
{
    struct service_topic *topic = NULL;
    uint64_t choice = sim_below(10);
    if (choice < 4) {
        if (service_topic_open(service, name, WALRUS_CREATE, NULL, &topic, NULL) == WALRUS_OK)
            service_topic_close(topic);
    } else if (choice < 8) {
        (void)service_topic_delete(service, name, NULL);
    } else if (choice == 8) {
        (void)service_topic_unlink(service, name, NULL, NULL);
    } else if (sim_percent(50)) {
        (void)service_topic_restore(service, name, 0, NULL, NULL);
    } else {
        (void)service_topic_purge(service, name, 0, NULL, NULL);
    }
}

void shard_names_run_client(void)
{
    struct sim_node *node = sim_own_node();
    const uint64_t election_ms = sim.settings.config.election_timeout_ms;
    while (!sim.is_set_up)
        sim_sleep_ms(election_ms);
    for (sim_sleep_ms(election_ms); !sim.is_calm && node_enter(node); sim_sleep_ms(sim_below(4 * election_ms))) {
        change_name(node->service, names[sim_below(NAME_COUNT)]);
        node_leave(node);
    }
}

/* ---- slow threads ---- */

/* The floor protects against threads that stand still for several rounds of a janitor, which others rarely do. */
static void hold_up(unsigned percent)
{
    if (!sim.is_calm && sim_percent(percent))
        sim_sleep_ms(sim_below(16 * sim.settings.config.election_timeout_ms));
}

/* Between the assignment and the creation. */
REPLACE(enum walrus_code, directory_assign, struct service *directory, const struct assignment_wish *wish,
        struct assignment *assignment, struct walrus_error *error)
{
    enum walrus_code code = REAL(directory_assign)(directory, wish, assignment, error);
    hold_up(50);
    return code;
}

/* Between the janitor's look at its shard and the retirement. */
REPLACE(enum walrus_code, directory_retire, struct service *directory, struct service *shard, const char *unit,
        uint64_t ticket, uint64_t *least_ticket, struct walrus_error *error)
{
    hold_up(20);
    return REAL(directory_retire)(directory, shard, unit, ticket, least_ticket, error);
}

/* ---- the checks ---- */

static bool is_newer(const struct holding *seen, const struct holding *known)
{
    if (seen->group_id != known->group_id)
        return true;
    return seen->generation != known->generation ? seen->generation > known->generation : seen->index > known->index;
}

static void note_names(const struct replica *replica, struct holding *holding)
{
    for (unsigned i = 0; i < NAME_COUNT; i++) {
        struct walrus_node found;
        if (walrus_lookup(replica->service->log, names[i], &found, NULL) != WALRUS_OK)
            continue;
        holding->names |= 1U << i;
        if (last_shards[i] != 0 && last_shards[i] != replica->id)
            sim_count("names that came back on another shard");
        last_shards[i] = replica->id;
    }
}

void shard_names_follow(void)
{
    const struct layout *layout = shard_checks_layout();
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        struct replica *replica = own->replica;
        struct holding seen = {replica->group_id, replica->stored_identity.generation.number,
                               replica->machine.applied_index};
        if (replica->id == DIRECTORY_SHARD || !is_newer(&seen, &holdings[replica->id]) || !replica_is_loaded(replica) ||
            replica_is_repairing(replica) ||
            (layout->version != 0 && seen.group_id != layout->shards[replica->id].group_id))
            continue;
        note_names(replica, &seen);
        holdings[replica->id] = seen;
    }
}

const char *shard_names_find_double(void)
{
    static char reason[80];
    unsigned held = 0;
    for (unsigned shard = FIRST_SHARD; shard <= SIM_SHARDS_MAX; shard++) {
        unsigned doubled = held & holdings[shard].names;
        if (doubled != 0) {
            (void)snprintf(reason, sizeof reason, "'%s' is on shard %u and on an earlier one",
                           names[__builtin_ctz(doubled)], shard);
            return reason;
        }
        held |= holdings[shard].names;
    }
    return NULL;
}

static bool is_held(unsigned name)
{
    unsigned held = 0;
    for (unsigned shard = FIRST_SHARD; shard <= SIM_SHARDS_MAX; shard++)
        held |= holdings[shard].names;
    return (held >> name & 1) != 0;
}

/* A janitor may still be registering a name, so a wrong answer counts only if it lasts. */
static void look_up(struct sim_node *node, void *argument)
{
    const uint64_t deadline_ms = sim_now_ms() + sim.settings.settle_ms;
    (void)argument;
    for (unsigned i = 0; i < NAME_COUNT; i++) {
        struct walrus_node found;
        while (service_lookup(node->service, names[i], &found, NULL) != (is_held(i) ? WALRUS_OK : WALRUS_E_NOT_FOUND)) {
            SIM_CHECK(sim_now_ms() < deadline_ms, "node %" PRIu64 " and the shards disagree on whether '%s' exists",
                      node->id, names[i]);
            sim_sleep_ms(sim.settings.config.election_timeout_ms);
        }
    }
}

void shard_names_check_lookups(void)
{
    FOR_EACH_NODE(node)
    (void)node_run(node, look_up, NULL);
}
