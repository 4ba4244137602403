#include "service/cluster/shards/duties.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/monitor.h"
#include "service/cluster/replica/status.h"
#include "service/cluster/shards/janitor.h"
#include "service/cluster/shards/levels.h"
#include "service/cluster/shards/registration.h"
#include "service/cluster/shards/restored_part.h"

#define SETTINGS_PAUSE_MS 500
#define LEVELS_PAUSE_MS 5000
#define ELECTIONS_PER_SEARCH 3
#define RETENTION_INTERVALS_PER_CHECK 3

/* ---- members ---- */

static bool has_all_wanted(struct replica *replica, const struct layout_shard *place)
{
    bool has_all = place->wanted_count > 0;
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < place->wanted_count; i++) {
        const struct member *member = view_member(&replica->view, place->wanted[i]);
        const struct report *report = replica_report_locked(replica, place->wanted[i]);
        has_all &=
            member != NULL && member->is_voter &&
            (member->id == replica->config.node_id || (report->answers && !report->in_doubt && report->is_sound));
    }
    pthread_mutex_unlock(&replica->mutex);
    return has_all;
}

/* The leader checks this number itself, so nodes with different layouts cannot remove too many between them. */
static uint64_t count_copies_to_keep(struct cluster_node *node, const struct layout_shard *place)
{
    pthread_mutex_lock(&node->mutex);
    unsigned most = node->layout.copies < node->layout.node_count ? node->layout.copies : node->layout.node_count;
    pthread_mutex_unlock(&node->mutex);
    return place->wanted_count > most ? place->wanted_count : most;
}

static bool ask_leader(struct replica *replica, const struct peer_call *call)
{
    struct walrus_error error;
    enum walrus_code code = peer_call_leader(replica, replica->config.address, call, &error);
    if (code != WALRUS_OK)
        say(SAY_DEBUG, "%s", error.message);
    return code == WALRUS_OK;
}

bool duties_may_leave(struct cluster_node *node, struct replica *replica, const struct layout_shard *place)
{
    struct replica_view view;
    unsigned others = 0;
    if (layout_wants(place, node->config.node_id) || !has_all_wanted(replica, place))
        return false;
    replica_view(replica, &view);
    for (unsigned i = 0; i < view.member_count; i++)
        others += view.members[i].is_voter && view.members[i].id != view.id;
    return view.leader != 0 && others >= count_copies_to_keep(node, place);
}

bool duties_leave(struct cluster_node *node, struct replica *replica, const struct layout_shard *place)
{
    return ask_leader(replica,
                      &(struct peer_call){CALL_REMOVE, {node->config.node_id, count_copies_to_keep(node, place)}});
}

/* A member that runs removes itself, after its node has stopped using it. */
static void tend_members(struct cluster_node *node, struct replica *replica, const struct replica_view *view,
                         const struct layout_shard *place)
{
    struct neighbors neighbors;
    node_neighbors(node, &neighbors);
    for (const struct member *member = view->members; member < view->members + view->member_count; member++) {
        const struct roster_member *known = roster_find(&neighbors.roster, member->id);
        struct peer_call call = {CALL_REMOVE, {member->id, count_copies_to_keep(node, place)}};
        if (known != NULL && strcmp(known->address, member->address) != 0 && member->id != view->id &&
            member->silent_ms >= 2 * node->config.election_timeout_ms) {
            call.operation = CALL_MOVE;
            memcpy(call.address, known->address, sizeof call.address);
            (void)ask_leader(replica, &call);
        } else if (!layout_wants(place, member->id) && member->silent_ms >= 2 * node->config.election_timeout_ms &&
                   has_all_wanted(replica, place) && ask_leader(replica, &call)) {
            say(SAY_INFO, "removed node %" PRIu64 ", which does not answer; the wanted nodes have their copies",
                member->id);
        }
    }
}

/* While this node was down, the shard may have moved to nodes that it does not know as members. */
static void search_leader(struct cluster_node *node, struct replica *replica, const struct layout_shard *place)
{
    struct neighbors neighbors;
    node_neighbors(node, &neighbors);
    for (unsigned i = 0; i < place->wanted_count && !node->stopping; i++) {
        int index = neighbors_find(&neighbors, place->wanted[i]);
        struct report report;
        struct roster roster;
        if (index >= 0 && neighbors.answers[index] && place->wanted[i] != node->config.node_id &&
            status_fetch(replica, neighbors.roster.members[index].address, place->wanted[i], &report, &roster, NULL,
                         NULL) == WALRUS_OK &&
            report.answers)
            monitor_check_membership(replica, &report, &roster);
    }
}

/* ---- the directory ---- */

static enum walrus_code declare_ready(struct layout *layout, void *context, struct walrus_error *error)
{
    (void)context, (void)error;
    if (layout->is_ready)
        return WALRUS_E_EXISTS;
    layout->is_ready = true;
    return WALRUS_OK;
}

static enum walrus_code declare_open(struct layout *layout, void *id, struct walrus_error *error)
{
    (void)error;
    if (layout->shards[*(const uint64_t *)id].takes_names)
        return WALRUS_E_EXISTS;
    layout->shards[*(const uint64_t *)id].takes_names = true;
    return WALRUS_OK;
}

/* Behind its fence, the first shard changes none of what is copied here. A repeat after the end would undo changes. */
static enum walrus_code complete_conversion(struct cluster_node *node, struct replica *replica, struct duties *duties,
                                            struct walrus_error *error)
{
    struct replica *directory = node->directory;
    struct assignment unused;
    if (directory_find(directory->service, "x", true, &unused, error) != WALRUS_E_WOULD_BLOCK)
        return WALRUS_OK;
    enum walrus_code code = janitor_copy_settings(replica->service, directory->service, error);
    if (code == WALRUS_OK)
        code = janitor_copy_revocations(replica, directory, error);
    if (code == WALRUS_OK)
        code = janitor_check_names(node, replica, true, &duties->old_ticket, error);
    return code == WALRUS_OK ? layout_update(directory->service, declare_ready, NULL, error) : code;
}

/* A group that only the shard has would be invisible, and would still keep entries. So the directory gets it too. */
static enum walrus_code check_names(struct cluster_node *node, struct replica *replica, struct duties *duties,
                                    struct walrus_error *error)
{
    struct service *directory = node->directory->service;
    bool is_noted[2] = {false};
    enum walrus_code code = WALRUS_OK;
    for (unsigned i = 0; code == WALRUS_OK && i < 2; i++)
        code = registration_find(directory, replica->id, duties->generation_ids[i], &is_noted[i], error);
    if (code == WALRUS_OK && !is_noted[1])
        code = restored_part_skip_ids(node, replica, error);
    if (code == WALRUS_OK && !(is_noted[0] && is_noted[1]))
        code = janitor_copy_missing_groups(replica->service, directory, error);
    /* Before the names, so that an attempt that fails there uses up no further ids. */
    if (code == WALRUS_OK && !is_noted[1])
        code = registration_note(directory, replica->id, duties->generation_ids[1], error);
    if (code == WALRUS_OK)
        code = janitor_check_names(node, replica, false, &duties->old_ticket, error);
    if (code == WALRUS_OK && !is_noted[0])
        code = registration_note(directory, replica->id, duties->generation_ids[0], error);
    return code;
}

static enum walrus_code follow_directory(struct cluster_node *node, struct replica *replica,
                                         const struct layout_shard *place, struct duties *duties,
                                         struct walrus_error *error)
{
    struct replica *directory = node->directory;
    uint64_t version = directory->machine.policy_version + 1;
    uint64_t now_ms = monotonic_ms();
    enum walrus_code code = WALRUS_OK;
    const uint64_t generation_ids[2] = {directory->recovery.generation_id, replica->recovery.generation_id};
    if (memcmp(generation_ids, duties->generation_ids, sizeof generation_ids) != 0)
        duties->names_at_ms = 0;
    memcpy(duties->generation_ids, generation_ids, sizeof generation_ids);
    if (now_ms >= duties->names_at_ms || (version != duties->settings_version && now_ms >= duties->settings_at_ms)) {
        duties->settings_at_ms = now_ms + SETTINGS_PAUSE_MS;
        code = janitor_copy_settings(directory->service, replica->service, error);
        duties->settings_version = code == WALRUS_OK ? version : 0;
    }
    if (code == WALRUS_OK && !place->takes_names && duties->settings_version != 0 && has_all_wanted(replica, place))
        code = layout_update(directory->service, declare_open, &replica->id, error);
    if (code == WALRUS_OK && now_ms >= duties->names_at_ms) {
        code = janitor_copy_revocations(replica, directory, error);
        if (code == WALRUS_OK)
            code = check_names(node, replica, duties, error);
    }
    if (now_ms >= duties->names_at_ms)
        duties->names_at_ms =
            monotonic_ms() + (code == WALRUS_OK ? RETENTION_INTERVALS_PER_CHECK * node->config.retention_interval_ms
                                                : SETTINGS_PAUSE_MS);
    return code;
}

bool duties_perform(struct cluster_node *node, struct replica *replica, const struct layout_shard *place,
                    struct duties *duties)
{
    struct replica_view view;
    struct walrus_error error;
    enum walrus_code code = WALRUS_OK;
    replica_view(replica, &view);
    bool is_due = duties->search_at_ms != 0 && monotonic_ms() >= duties->search_at_ms;
    if (is_due && (view.leader == 0 || view.stale))
        search_leader(node, replica, place);
    if (is_due || duties->search_at_ms == 0 || (view.leader != 0 && !view.stale))
        duties->search_at_ms = monotonic_ms() + ELECTIONS_PER_SEARCH * node->config.election_timeout_ms;
    bool leads = view.role == ROLE_LEADER && !view.stale && view.health == HEALTH_OK;
    if (leads)
        tend_members(node, replica, &view, place);
    if (leads && node->is_ready) {
        courier_send(node, replica, &duties->courier);
        shared_retention_tend(node, replica, &duties->retention);
    }
    if (leads && monotonic_ms() >= duties->levels_at_ms &&
        levels_align(node->directory, replica, &error) != WALRUS_OK) {
        replica_complain(replica, "the shard and the directory still differ in their level: %s", error.message);
        duties->levels_at_ms = monotonic_ms() + LEVELS_PAUSE_MS;
    }
    if (leads && !outbox_is_stalled(node->directory->outbox))
        code = node->is_ready ? follow_directory(node, replica, place, duties, &error)
                              : complete_conversion(node, replica, duties, &error);
    if (code != WALRUS_OK)
        replica_complain(replica, "cannot bring the shard in step with the directory yet: %s", error.message);
    return view.leader == 0 || !place->takes_names || view.member_count != place->wanted_count ||
           !layout_wants(place, view.id);
}
