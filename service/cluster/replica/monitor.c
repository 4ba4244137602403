#include "service/cluster/replica/monitor.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/agreement.h"
#include "service/cluster/replica/clocks.h"
#include "service/cluster/replica/generation.h"
#include "service/cluster/replica/known_hosts.h"
#include "service/cluster/replica/space.h"
#include "service/cluster/replica/status.h"

#define TICK_MS 50
#define JOINING_INTERVAL_MS 20
#define STORE_RETRY_MS 1000
#define QUIET_AFTER_MS 500
#define QUIET_PROBE_FACTOR 40

/* Asks the peer whose id is in replica->reports[slot]. */
struct prober {
    struct replica *replica;
    unsigned slot;
    pthread_t thread;
    bool is_running;
    char address[ADDRESS_MAX]; /* guarded by the replica's mutex */
    uint64_t connected_id;
    struct peer peer;
};

struct monitor {
    struct replica *replica;
    pthread_t thread;
    struct prober probers[MEMBERS_MAX];
    uint64_t store_at_ms;
};

/* ---- one peer ---- */

void monitor_check_membership(struct replica *replica, const struct report *report, const struct roster *roster)
{
    const struct roster_member *self = roster_find(roster, replica->config.node_id);
    struct walrus_error error;
    if (!generation_compare(replica, report))
        return;
    pthread_mutex_lock(&replica->mutex);
    bool counts = replica->identity.joined && report->is_leader && report->is_settled &&
                  report->term >= replica->term && roster->count > 0 && roster->index >= replica->identity.roster.index;
    if (replica_in_doubt(replica) && roster->index > replica->identity.roster.index)
        replica->identity.roster = *roster;
    pthread_mutex_unlock(&replica->mutex);
    if (counts && self == NULL) {
        replica_leave(replica);
    } else if (counts && strcmp(self->address, replica->config.address) != 0) {
        (void)service_fail(&error, WALRUS_E_INVALID, EINVAL,
                           "the cluster now expects node %" PRIu64 " at %s; start it with that address", self->id,
                           self->address);
        replica_fail(replica, &error);
    }
}

static void check_epoch(struct replica *replica, const struct report *report)
{
    if (report->our_epoch <= replica->previous_epoch || report->our_epoch == replica->first_epoch ||
        outbox_has_begun(replica->outbox) || !replica_note(replica, VOTE_DOUBTED))
        return;
    say(SAY_WARN, "this node's directory is older than its last run; the node does not vote until it has caught up");
}

/* A leader of level 1 never sends again what this node had acknowledged. Any new leader does. */
static void unseat_old_leader(struct prober *prober, const struct report *report)
{
    struct replica *replica = prober->replica;
    const struct roster *roster = &replica->identity.roster;
    struct peer_call call = {.operation = CALL_TRANSFER};
    struct walrus_slice result;
    pthread_mutex_lock(&replica->mutex);
    const struct roster_member *self = roster_find(roster, replica->config.node_id);
    for (unsigned i = 0; self != NULL && self->is_voter && i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        if (member->is_voter && member->id != report->id && replica_report_locked(replica, member->id)->answers)
            call.arguments[0] = member->id;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (call.arguments[0] != 0 && !atomic_exchange(&replica->has_unseated, true))
        (void)peer_call(&prober->peer, &call, replica->config.write_timeout_ms + PEER_TIMEOUT_MS, &result, NULL);
}

static void disconnect(struct prober *prober)
{
    if (prober->connected_id != 0)
        peer_close(&prober->peer);
    prober->connected_id = 0;
}

static void probe(struct prober *prober, uint64_t id, const char *address)
{
    struct replica *replica = prober->replica;
    struct report report = {0};
    struct roster roster = {0};
    struct walrus_error error;
    json_t *status = NULL;
    enum walrus_code code = WALRUS_OK;
    pthread_mutex_lock(&replica->mutex);
    bool had_joined = replica->identity.joined; /* an answer from before the join would look like a removal */
    pthread_mutex_unlock(&replica->mutex);
    if (prober->connected_id != id || strcmp(prober->peer.address, address) != 0) {
        disconnect(prober);
        prober->connected_id = id;
        code = peer_dial(replica, address, id, PURPOSE_CALLS, &prober->peer, &error);
    }
    if (code != WALRUS_OK && error.system_errno == PEER_REPLACED)
        generation_give_way(replica, id);
    const struct clock_pair asked_at = clocks_own();
    if (code == WALRUS_OK && status_ask(&prober->peer, &status, NULL) == WALRUS_OK)
        status_read(status, &report, &roster);
    else
        disconnect(prober);
    json_decref(status);
    report.id = id;
    report.asked_at = asked_at;
    report.our_free_bytes = replica->space.free_bytes;
    report.answers = report.answers && generation_compare(replica, &report);
    if (report.answers)
        check_epoch(replica, &report); /* before the report can let a vote pass */
    pthread_mutex_lock(&replica->mutex);
    struct report *kept = &replica->reports[prober->slot];
    bool is_news = kept->answers != report.answers || kept->in_doubt != report.in_doubt || !kept->is_asked;
    is_news |= clocks_await(replica, kept);
    if (kept->id == id && strcmp(prober->address, address) == 0) {
        *kept = report.answers ? report : *kept;
        kept->is_asked = true;
        kept->answers = report.answers;
    }
    pthread_mutex_unlock(&replica->mutex);
    if (is_news)
        replica_wake_loop(replica);
    if (report.answers && had_joined)
        monitor_check_membership(replica, &report, &roster);
    if (report.answers && report.is_leader && report.level == LEVEL_FIRST && replica_in_doubt(replica))
        unseat_old_leader(prober, &report);
}

/* The directory's reports tell a node which others are alive, so they stay fresh. */
static uint64_t pause_ms(const struct replica *replica, uint64_t interval_ms)
{
    return interval_ms * (!replica->is_quiet ? 1 : replica->id == 0 ? 3 : QUIET_PROBE_FACTOR);
}

static void *run_prober(void *argument)
{
    struct prober *prober = argument;
    struct replica *replica = prober->replica;
    const struct report *report = &replica->reports[prober->slot];
    char address[ADDRESS_MAX];
    pthread_mutex_lock(&replica->mutex);
    while (!replica_is_stopping(replica)) {
        uint64_t id = report->id;
        memcpy(address, prober->address, sizeof address);
        pthread_mutex_unlock(&replica->mutex);
        if (id != 0)
            probe(prober, id, address);
        else
            disconnect(prober);
        pthread_mutex_lock(&replica->mutex);
        /* A new member votes as soon as the leader has heard that it is ready. */
        const struct roster_member *member = roster_find(&replica->identity.roster, id);
        bool is_joining = member != NULL && !member->is_voter && report->answers;
        uint64_t interval_ms = is_joining ? (replica_has_siblings(replica) ? 4 : 1) * JOINING_INTERVAL_MS
                                          : replica->config.election_timeout_ms / HEARTBEATS_PER_ELECTION;
        uint64_t asked_ms = monotonic_ms();
        while (!replica_is_stopping(replica) && (report->id == 0 || report->is_asked) &&
               !clocks_await(replica, report) &&
               wait_until_ms(&replica->changed, &replica->mutex, asked_ms + pause_ms(replica, interval_ms)) == 0) {
        }
    }
    pthread_mutex_unlock(&replica->mutex);
    disconnect(prober);
    return NULL;
}

/* ---- this node ---- */

static void assign_probers_locked(struct monitor *monitor)
{
    struct replica *replica = monitor->replica;
    const struct roster *roster = &replica->identity.roster;
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        const struct roster_member *member = roster_find(roster, replica->reports[slot].id);
        if (member == NULL || strcmp(member->address, monitor->probers[slot].address) != 0)
            replica->reports[slot] = (struct report){0};
    }
    for (unsigned i = 0, slot = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        if (member->id == replica->config.node_id || replica_report_locked(replica, member->id)->id != 0)
            continue;
        while (replica->reports[slot].id != 0)
            slot++;
        struct prober *prober = &monitor->probers[slot];
        prober->is_running = prober->is_running || replica_start_thread(&prober->thread, "walrus-probe", run_prober,
                                                                        prober, NULL) == WALRUS_OK;
        replica->reports[slot].id = prober->is_running ? member->id : 0;
        memcpy(prober->address, member->address, sizeof prober->address);
        pthread_cond_broadcast(&replica->changed);
    }
}

/* While the node is in doubt, its Raft log may list members of long ago. */
static void update_roster(struct monitor *monitor)
{
    struct replica *replica = monitor->replica;
    struct roster *roster = &replica->identity.roster;
    pthread_mutex_lock(&replica->mutex);
    if (replica->view.member_count > 0 && (!replica_in_doubt(replica) || replica->view.members_index > roster->index))
        roster_of_view(&replica->view, roster);
    for (unsigned i = 0; i < roster->count; i++)
        known_hosts_get(roster->members[i].address, roster->members[i].resolved);
    assign_probers_locked(monitor);
    pthread_mutex_unlock(&replica->mutex);
}

static void update_identity(struct monitor *monitor)
{
    struct replica *replica = monitor->replica;
    struct machine *machine = &replica->machine;
    struct walrus_error error;
    uint64_t epoch = 0;
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.session == outbox_origin(replica->outbox)->session)
            epoch = machine->sessions[i].origin.epoch;
    }
    pthread_mutex_unlock(&machine->mutex);
    pthread_mutex_lock(&replica->mutex);
    replica->identity.epoch = epoch > replica->identity.epoch ? epoch : replica->identity.epoch;
    pthread_mutex_unlock(&replica->mutex);
    if (monotonic_ms() < monitor->store_at_ms || replica_identity_is_stored(replica) ||
        replica_store_identity(replica, &error) == WALRUS_OK)
        return;
    monitor->store_at_ms = monotonic_ms() + STORE_RETRY_MS;
    replica_complain(replica, "%s", error.message);
}

static void check_quiet(struct replica *replica)
{
    const struct roster *roster = &replica->identity.roster;
    bool is_quiet = replica_has_siblings(replica) && replica_is_loaded(replica) && !replica->repair_pending &&
                    !replica_in_doubt(replica) && monotonic_ms() >= replica->applied_ms + QUIET_AFTER_MS;
    pthread_mutex_lock(&replica->mutex);
    is_quiet &= replica->view.leader != 0;
    for (unsigned i = 0; i < replica->view.member_count; i++)
        is_quiet &= replica->view.members[i].silent_ms < replica->config.election_timeout_ms;
    for (unsigned i = 0; i < roster->count; i++) {
        const struct roster_member *member = &roster->members[i];
        is_quiet &= member->is_voter &&
                    (member->id == replica->config.node_id || replica_report_locked(replica, member->id)->answers);
    }
    pthread_mutex_unlock(&replica->mutex);
    replica_set_quiet(replica, is_quiet);
}

/* A member stays one whatever its seeds say, but the operator should know. */
static void check_seeds(struct replica *replica)
{
    struct walrus_error error;
    struct peer peer;
    for (unsigned i = 0; i < replica->config.seed_count && !replica_is_stopping(replica); i++) {
        if (peer_dial(replica, replica->config.seeds[i], 0, PURPOSE_CALLS, &peer, &error) == WALRUS_E_PERMISSION &&
            error.system_errno == EPERM)
            say(SAY_WARN, "ignoring the peer %s: %s", replica->config.seeds[i], error.message);
        peer_close(&peer);
    }
}

static void *run_seed_check(void *shard)
{
    check_seeds(shard);
    return NULL;
}

static void *run(void *argument)
{
    struct monitor *monitor = argument;
    struct replica *replica = monitor->replica;
    struct walrus_error error;
    pthread_t seed_check;
    bool checks_seeds = replica->config.order.group_id == 0 &&
                        replica_start_thread(&seed_check, "walrus-seeds", run_seed_check, replica, NULL) == WALRUS_OK;
    do {
        if (node_files_are_gone(&replica->files)) {
            (void)service_fail(
                &error, WALRUS_E_IO, ENOENT,
                "the files in '%s' were deleted; start the node again, and it copies them from its peers",
                replica->config.log.data_dir);
            replica_fail(replica, &error);
            break;
        }
        update_roster(monitor);
        space_check(replica);
        clocks_check(replica);
        agreement_check(replica);
        update_identity(monitor);
        check_quiet(replica);
    } while (replica_wait(replica, replica_pace_ms(replica, TICK_MS)));
    if (checks_seeds)
        pthread_join(seed_check, NULL);
    return NULL;
}

enum walrus_code monitor_start(struct replica *replica, struct monitor **monitor, struct walrus_error *error)
{
    struct monitor *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "start the node");
    made->replica = replica;
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++)
        made->probers[slot] = (struct prober){.replica = replica, .slot = slot};
    enum walrus_code code = replica_start_thread(&made->thread, "walrus-monitor", run, made, error);
    if (code == WALRUS_OK)
        *monitor = made;
    else
        free(made);
    return code;
}

void monitor_stop(struct monitor *monitor)
{
    if (monitor == NULL)
        return;
    pthread_join(monitor->thread, NULL);
    for (unsigned slot = 0; slot < MEMBERS_MAX; slot++) {
        if (monitor->probers[slot].is_running)
            pthread_join(monitor->probers[slot].thread, NULL);
    }
    if (!replica_identity_is_stored(monitor->replica))
        (void)replica_store_identity(monitor->replica, NULL);
    free(monitor);
}
