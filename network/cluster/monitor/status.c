#include "network/cluster/monitor/status.h"

#include <errno.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "network/cluster/replica/health.h"

static void report_machine(struct replica *replica, uint64_t asker, struct status *status)
{
    struct machine *machine = &replica->machine;
    struct report *report = &status->report;
    machine_final_digests(machine, report->digests);
    pthread_mutex_lock(&machine->mutex);
    status->newest_digest = machine->digests[0];
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == asker)
            report->our_epoch = machine->sessions[i].origin.epoch;
    }
    pthread_mutex_unlock(&machine->mutex);
    /* After the digests, so that none of a copied state goes out without this mark. */
    pthread_mutex_lock(&replica->mutex);
    report->copied_index = replica->identity.copied_index;
    pthread_mutex_unlock(&replica->mutex);
    report->is_loaded = replica_is_loaded(replica);
    report->state_index = report->is_loaded ? machine->applied_index : 0;
}

/* A peer acts on these, so it hears only what this replica would still know after a crash. */
static void report_recovery(struct replica *replica, struct report *report)
{
    struct identity identity;
    replica_stored_identity(replica, &identity);
    report->generation = identity.generation;
    report->promised = identity.promised;
    report->replaced_id = identity.replaced_id;
    report->refounds = replica->config.recover_from != 0 && replica->config.recover_from == replica->group_id;
}

static void report_members(struct replica *replica, const struct replica_view *view, struct report *report,
                           struct roster *roster)
{
    roster_of_view(view, roster);
    pthread_mutex_lock(&replica->mutex);
    if (view->role != ROLE_LEADER && replica->identity.roster.index > roster->index)
        *roster = replica->identity.roster;
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (replica->reports[i].answers)
            report->heard[report->heard_count++] = replica->reports[i].id;
    }
    pthread_mutex_unlock(&replica->mutex);
    for (unsigned i = 0; i < roster->count; i++)
        roster->members[i].resolved[0] = '\0'; /* each node resolves the names for itself */
}

void status_gather(struct replica *replica, uint64_t asker, uint64_t wall_ns, struct status *status)
{
    struct replica_view *view = &status->view;
    struct report *report = &status->report;
    status->client_address = replica->config.client_address;
    bool was_running = replica_is_running(replica); /* otherwise the view may be from before the Raft log was loaded */
    replica_view(replica, view);
    health_correct_leader(replica, view);
    *report = (struct report){.id = replica->config.node_id,
                              .is_asked = true,
                              .answers = was_running && replica_is_running(replica),
                              .level = LEVEL_NEWEST,
                              .is_leader = view->role == ROLE_LEADER,
                              .is_settled = view->membership_settled,
                              .in_doubt = view->in_doubt,
                              .is_unfit = health_is_unfit(replica) || health_is_stalled(replica),
                              .is_sound = view->health == HEALTH_OK,
                              .is_empty = replica->group_id == 0 && replica->awaits_founder,
                              .has_log = replica->has_single_log,
                              .run = replica->first_epoch,
                              .term = view->term,
                              .last_index = view->last_index,
                              .last_term = view->last_term,
                              .wall_ns = wall_ns,
                              .room_bytes = view->room_bytes,
                              .is_stale = view->stale};
    report_members(replica, view, report, &status->roster);
    report_machine(replica, asker, status);
    report_recovery(replica, report);
    /* A peer that is missing from a leader's roster deletes its copy. */
    INVARIANT(!report->is_leader || status->roster.index == view->members_index);
}

json_t *status_describe(struct replica *replica, uint64_t asker)
{
    struct status status;
    status_gather(replica, asker, realtime_ns(), &status);
    return status_print(&status);
}

enum walrus_code status_call(struct peer *peer, struct walrus_slice *answer, struct walrus_error *error)
{
    return peer_call(peer, &(struct peer_call){.operation = CALL_STATUS}, PEER_TIMEOUT_MS, answer, error);
}

enum walrus_code status_fetch(struct replica *replica, const char *address, uint64_t id, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error)
{
    struct peer peer;
    struct walrus_slice answer = {0};
    enum walrus_code code = peer_dial(replica, address, id, PURPOSE_CALLS, &peer, error);
    if (code == WALRUS_OK)
        code = status_call(&peer, &answer, error);
    if (code == WALRUS_OK && !status_decode(answer, report, roster))
        code = service_fail(error, WALRUS_E_IO, EPROTO, "%s sent a malformed status", peer.address);
    if (group_id != NULL)
        *group_id = peer.group_id;
    peer_close(&peer);
    return code;
}
