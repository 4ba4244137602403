#include "tests/simulation/apply_faults.h"

#include <errno.h>

#include "network/cluster/replica/saver.h"
#include "service/core/local.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/majority_checks.h"
#include "tests/simulation/shard_names.h"
#include "tests/simulation/stored_checks.h"

static struct {
    unsigned mutation_count;
    enum walrus_code code;
    bool store, load;
} failing[SIM_NODES_MAX + 1];

void apply_faults_fail_mutations(const struct sim_node *node)
{
    failing[node->id].mutation_count = 1 + (unsigned)sim_below(5);
    failing[node->id].code = sim_percent(70) ? WALRUS_E_DAMAGED : WALRUS_E_NO_MEMORY;
}

void apply_faults_fail_image(const struct sim_node *node)
{
    failing[node->id].store = true;
}

REPLACE(enum walrus_code, mutation_apply, struct service *service, struct mutation *mutation)
{
    const struct sim_node *node = sim_own_node();
    shard_names_check_removal(service, mutation);
    if (node == NULL || sim.is_calm || failing[node->id].mutation_count == 0 || mutation->result.error == NULL)
        return REAL(mutation_apply)(service, mutation);
    failing[node->id].mutation_count--;
    sim_count("mutations that fail on one node");
    (void)service_fail(mutation->result.error, failing[node->id].code, EIO, "a simulated mutation has failed");
    mutation->result.error->segment = WALRUS_NOWHERE;
    return failing[node->id].code;
}

/* Only the healer's calls come here. */
REPLACE(enum walrus_code, saver_write, struct replica *replica, const struct image *image, struct walrus_error *error)
{
    const uint64_t id = replica->config.node_id;
    SIM_CHECK(!replica_is_blocked(replica), "an image from within a chunk is stored");
    check_fetched_image(replica, image);
    if (sim.is_calm || !failing[id].store)
        return REAL(saver_write)(replica, image, error);
    failing[id].store = false;
    failing[id].load = sim_percent(70);
    sim_count("fetched images that cannot be stored");
    return service_fail(error, WALRUS_E_IO, EIO, "a simulated image cannot be stored");
}

REPLACE(enum walrus_code, machine_load, struct machine *machine, struct image *image, uint64_t now_ms,
        struct walrus_error *error)
{
    const uint64_t id = sim_own_node()->id;
    check_image_to_load(machine, image);
    majority_check_image(CONTAINER_OF(machine, struct replica, machine), image);
    if (!failing[id].load || !replica_is_running(CONTAINER_OF(machine, struct replica, machine)))
        return REAL(machine_load)(machine, image, now_ms, error);
    failing[id].load = false;
    replica_unload(machine->service);
    return service_fail(error, WALRUS_E_IO, EIO, "a simulated image cannot be loaded");
}
