/* state_checks.c - what must hold for the state machine and its images. */
#include <inttypes.h>
#include <sys/param.h>

#include "network/cluster/machine/digest.h"
#include "network/cluster/machine/replicated.h"
#include "network/cluster/replica/fetch.h"
#include "service/core/holders.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/groups.h"
#include "tests/simulation/history.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/majority_checks.h"
#include "tests/simulation/old_chunks.h"
#include "tests/simulation/readers.h"
#include "tests/simulation/packs.h"
#include "tests/simulation/stored_checks.h"

#define DIGEST_EVERY 16 /* entries; a digest of the log costs more than the other checks together */

static struct replica *replica_of(struct machine *machine)
{
    return CONTAINER_OF(machine, struct replica, machine);
}

static struct sim_replica *find_own(const struct machine *machine)
{
    struct sim_replica *own = sim.replicas;
    while (own != NULL && &own->replica->machine != machine)
        own = own->next;
    return own;
}

/* Of the open cursor handles of a session, or of all with 0. */
static size_t count_handle_bytes(struct machine *machine, uint64_t session)
{
    struct buffer opens = {0};
    machine_save_handles(machine, session, &opens);
    size_t size = opens.length;
    buffer_free(&opens);
    return size;
}

static uint64_t sum_of_state(struct machine *machine, bool with_log)
{
    uint64_t sum = 0;
    if (with_log && digest_log(machine->service->log, NULL, &sum, NULL) != WALRUS_OK)
        return 0;
    sum = DIGEST_OF(sum, machine->input_sum, machine->time_ns, machine->policy_version, machine->level,
                    sessions_digest(&machine->clients), machine->fence.floor, machine->fence.directory_id,
                    with_log ? count_handle_bytes(machine, 0) : 0);
    for (size_t i = 0; i < machine->session_count; i++) {
        const struct session *session = &machine->sessions[i];
        sum += DIGEST_OF(session->origin.session, session->origin.epoch, session->serial, session->commands,
                         session->state, session->partial.length);
    }
    return sum | 1;
}

/* ---- applying ---- */

/* Zeros if the node has none. */
static struct session session_of(const struct machine *machine, uint64_t node)
{
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == node)
            return machine->sessions[i];
    }
    return (struct session){0};
}

/* Returns true if the chunk was accepted. */
static bool check_admission(struct machine *machine, const struct chunk *chunk, const struct session *before)
{
    const struct session after = session_of(machine, chunk->origin.node);
    const bool begins = chunk->serial == 1 && chunk->origin.epoch > before->origin.epoch;
    const bool is_next = chunk->origin.session == before->origin.session && chunk->serial == before->serial + 1;
    if (!begins && !is_next) {
        SIM_CHECK(after.origin.session == before->origin.session && after.serial == before->serial &&
                      after.commands == before->commands && after.state == before->state,
                  "a chunk of node %" PRIu64 " counts, though it is old or early", chunk->origin.node);
        return false;
    }
    SIM_CHECK(after.origin.session == chunk->origin.session && after.serial == chunk->serial,
              "the next chunk of node %" PRIu64 " is not accepted", chunk->origin.node);
    /* The leader releases only active sessions, so the jobs that the node takes from now on would never come back. */
    SIM_CHECK(after.state == SESSION_ACTIVE, "node %" PRIu64 " is heard again, but its session stays ended",
              chunk->origin.node);
    SIM_CHECK(!begins || before->origin.session == 0 || count_handle_bytes(machine, before->origin.session) == 0,
              "the handles of an earlier run of node %" PRIu64 " stay open", chunk->origin.node);
    return true;
}

static void check_state(struct machine *machine, uint64_t index)
{
    uint64_t sum = sum_of_state(machine, index % DIGEST_EVERY == 0);
    SIM_CHECK(sum == 0 || table_agrees(&group_of(replica_of(machine))->states, index, sum),
              "the replicas of shard %" PRIu64 " have different states after entry %" PRIu64, replica_of(machine)->id,
              index);
}

enum walrus_code REAL(machine_apply)(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                                     uint64_t now_ms, struct walrus_error *error);

/* Raft delivers a chunk once. So it counts as lost from the start, until it is applied. */
static enum walrus_code apply_watched(struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
                                      uint64_t now_ms, struct walrus_error *error)
{
    struct sim_replica *own = find_own(machine);
    if (own == NULL)
        return REAL(machine_apply)(machine, index, bytes, size, now_ms, error);
    const uint64_t lost_index = own->lost_index;
    readers_before_apply();
    own->lost_index = index;
    enum walrus_code code = REAL(machine_apply)(machine, index, bytes, size, now_ms, error);
    readers_after_apply();
    own = find_own(machine);
    if (code == WALRUS_OK && own != NULL)
        own->lost_index = lost_index;
    return code;
}

REPLACE(enum walrus_code, machine_apply, struct machine *machine, uint64_t index, const uint8_t *bytes, size_t size,
        uint64_t now_ms, struct walrus_error *error)
{
    struct chunk chunk = {0};
    const bool is_new = index > machine->applied_index && chunk_decode(bytes, size, &chunk);
    const bool is_comparable = !sim_own_node()->may_differ;
    const struct session before = session_of(machine, chunk.origin.node);
    const uint64_t time_ns = machine->time_ns;
    history_note_stamp(replica_of(machine)->id, chunk.time_ns);
    enum walrus_code code = apply_watched(machine, index, bytes, size, now_ms, error);
    if (code != WALRUS_OK || !is_new)
        return code;
    SIM_CHECK(machine->time_ns > time_ns || machine->time_ns + TIME_STEP_NS <= time_ns,
              "the time of the state stands still, or goes back by less than a step");
    const bool is_accepted = check_admission(machine, &chunk, &before);
    struct group *group = group_of(replica_of(machine));
    if (index > group->applied_index && is_comparable) {
        group->applied_index = index;
        if (is_accepted)
            old_chunks_note(replica_of(machine), &chunk, bytes, size);
    }
    if (is_comparable)
        check_state(machine, index);
    if (machine->partial_bytes > 0) {
        sim.applied_part = sim_own_node();
        sim_wake(&sim.applied_part);
    }
    return code;
}

REPLACE(enum walrus_code, sessions_change, struct client_sessions *table, const struct mutation *change,
        const struct session_effects *effects, struct walrus_error *error)
{
    sim.applied_for_client = sim_own_node();
    sim_wake(&sim.applied_for_client);
    return REAL(sessions_change)(table, change, effects, error);
}

/* ---- releases, which excuse a job's second holder ---- */

REPLACE(enum walrus_code, sessions_command, struct client_sessions *table, const struct session_command *command,
        const struct session_effects *effects, struct walrus_error *error)
{
    if (command->verb == SESSION_RELEASE || command->verb == SESSION_END)
        history_note_release(NULL);
    return REAL(sessions_command)(table, command, effects, error);
}

REPLACE(enum walrus_code, holders_end_session, struct holder_table *table, uint64_t session, uint64_t *closed,
        struct walrus_error *error)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        const struct machine *machine = &own->replica->machine;
        for (size_t i = 0; own->replica->service->holders == table && i < machine->session_count; i++) {
            if (machine->sessions[i].origin.session == session && machine->sessions[i].state == SESSION_RELEASED)
                history_note_release(&sim.nodes[machine->sessions[i].origin.node - 1]);
        }
    }
    return REAL(holders_end_session)(table, session, closed, error);
}

/* ---- replacing the log ---- */

static void note_replacing(const struct service *service, bool is_replacing)
{
    for (struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->replica->service == service)
            own->is_replacing_log = is_replacing;
    }
}

REPLACE(enum walrus_code, replica_load, struct service *service, struct walrus_slice manifest,
        const struct replica_rules *rules, enum walrus_code (*loaded)(void *context, struct walrus_error *error),
        void *context, struct walrus_error *error)
{
    check_image_fits_log(service, manifest);
    majority_check_load(service);
    check_log_keeps_blocks(service);
    note_replacing(service, true);
    enum walrus_code code = REAL(replica_load)(service, manifest, rules, loaded, context, error);
    note_replacing(service, false);
    return code;
}

REPLACE(void, replica_unload, struct service *service)
{
    note_replacing(service, true);
    REAL(replica_unload)(service);
    note_replacing(service, false);
}

/* After a load has failed, the log is gone before the replica's state says so. */
bool sim_log_is_readable(const struct sim_replica *own)
{
    return replica_is_loaded(own->replica) && !replica_is_repairing(own->replica) && !own->is_replacing_log &&
           own->replica->service->log != NULL;
}

/* ---- images ---- */

REPLACE(enum walrus_code, machine_save, struct machine *machine, uint64_t index, struct image **image,
        struct walrus_error *error)
{
    enum walrus_code code = REAL(machine_save)(machine, index, image, error);
    const struct group *group = group_of(replica_of(machine));
    for (uint64_t later = machine->applied_index + 1; code == WALRUS_OK && later <= (*image)->index; later++)
        SIM_CHECK(table_get(&group->states, later) == 0, "an image at index %" PRIu64 " lacks entry %" PRIu64,
                  (*image)->index, later);
    return code;
}

void check_image_to_load(const struct machine *machine, const struct image *image)
{
    const struct sim_replica *own = find_own(machine);
    /* Once Raft has started, images come from peers. One may still arrive while the replica stops. */
    SIM_CHECK(own == NULL || own->replica->state.phase != PHASE_OPENING || !own->replica->identity.keeps_nothing,
              "a node that was outvoted starts from its own image");
    SIM_CHECK(own == NULL || image->index >= own->lost_index,
              "an image at index %" PRIu64 " is loaded, though entry %" PRIu64 " has failed and does not come again",
              image->index, own->lost_index);
}

/* A peer may lag, and sends any image that the order allows. Runs seldom have one that is just too old. */
void check_fetch_order(const struct replica *replica, const struct fetch_order *order)
{
    const struct sim_replica *own = find_own(&replica->machine);
    if (own == NULL || order->state != NULL)
        return;
    const uint64_t needed_index = MAX(own->lost_index, replica->machine.applied_index);
    SIM_CHECK(order->least_index >= needed_index,
              "the node would take a state at index %" PRIu64 ", though entry %" PRIu64 " does not come again",
              order->least_index, needed_index);
}

/* ---- the end of a run ---- */

/* Every client has closed its cursors by now. A handle that is still open would keep its jobs from all others. */
static void check_handles_are_closed(struct replica *replica)
{
    if (replica_has_siblings(replica) || sim.settings.loses_history)
        return;
    SIM_CHECK(count_handle_bytes(&replica->machine, outbox_origin(replica->outbox)->session) == 0,
              "a cursor that a client of node %" PRIu64 " has closed stays open", replica->config.node_id);
}

void check_states(void)
{
    for (struct sim_replica *one = sim.replicas; one != NULL; one = one->next) {
        check_handles_are_closed(one->replica);
        for (struct sim_replica *other = one->next; other != NULL; other = other->next) {
            struct machine *a = &one->replica->machine;
            struct machine *b = &other->replica->machine;
            if (one->replica->group_id == other->replica->group_id && a->applied_index == b->applied_index)
                SIM_CHECK(sum_of_state(a, true) == sum_of_state(b, true),
                          "nodes %" PRIu64 " and %" PRIu64 " end with different states of shard %" PRIu64,
                          one->node->id, other->node->id, one->replica->id);
        }
    }
}
