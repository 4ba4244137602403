#include "network/cluster/replica/health.h"

#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/base/say.h"
#include "service/base/wait_scope.h"

void health_report_damage(struct replica *replica, const struct walrus_error *error)
{
    struct suspects *suspects = &replica->repair.suspects;
    pthread_mutex_lock(&replica->mutex);
    bool is_new = !suspects_include(suspects, error->segment);
    if (is_new && (error->segment == WALRUS_NOWHERE || suspects->count == SUSPECTS_MAX))
        suspects->all = true;
    else if (is_new)
        suspects->segments[suspects->count++] = error->segment;
    replica->repair.damages += is_new;
    replica->repair_pending = true;
    pthread_mutex_unlock(&replica->mutex);
    if (is_new)
        say(SAY_WARN, "this node's copy is damaged, and will be healed from a peer: %s", error->message);
}

bool health_await_repair(void *context, const struct walrus_error *error, bool waits)
{
    struct replica *replica = context;
    const struct repair_state *repair = &replica->repair;
    uint64_t deadline_ms = monotonic_ms() + replica->config.write_timeout_ms;
    INVARIANT(!waits || !wait_scope_is_loop());
    /* A load that lacks space is tried again, and the log is closed in between. */
    if (replica_is_loaded(replica) && !error_is_outage(error))
        health_report_damage(replica, error);
    pthread_mutex_lock(&replica->mutex);
    /* After a repair has failed, reads fail at once until the next one is due. */
    while (waits && !replica_is_stopping(replica) &&
           (!replica_is_loaded(replica) || suspects_exist(&repair->suspects)) &&
           (!replica_is_loaded(replica) || replica_is_repairing(replica) || monotonic_ms() >= repair->retry_at_ms) &&
           wait_until_ms(&replica->changed, &replica->mutex, deadline_ms) == 0) {
    }
    bool is_healed = replica_is_loaded(replica) && !suspects_exist(&repair->suspects);
    pthread_mutex_unlock(&replica->mutex);
    return waits && is_healed;
}

void health_lose_state(struct replica *replica, uint64_t index, const char *why)
{
    struct repair_state *repair = &replica->repair;
    pthread_mutex_lock(&replica->mutex);
    repair->required_index = index > repair->required_index ? index : repair->required_index;
    repair->suspects.all = true;
    repair->damages += why != NULL;
    (void)replica_note(replica, COPY_LOST);
    replica->repair_pending = true;
    pthread_mutex_unlock(&replica->mutex);
    if (why != NULL)
        say(SAY_WARN, "this node's copy is damaged, and will be healed from a peer: %s", why);
}

void health_report_divergence(struct replica *replica, uint64_t index)
{
    pthread_mutex_lock(&replica->mutex);
    bool is_new = !replica->identity.keeps_nothing;
    replica->identity.keeps_nothing = true;
    replica->repair.has_diverged = true;
    replica->repair.damages += is_new;
    replica->repair_pending = true;
    pthread_mutex_unlock(&replica->mutex);
    if (is_new)
        say(SAY_ERROR,
            "this node's state at Raft entry %" PRIu64 " differs from the majority's; it stops serving and "
            "copies the log again",
            index);
}

bool health_set_disputed_entries(struct replica *replica, bool are_disputed)
{
    pthread_mutex_lock(&replica->mutex);
    bool changes = replica->repair.has_disputed_entries != are_disputed;
    replica->repair.has_disputed_entries = are_disputed;
    pthread_mutex_unlock(&replica->mutex);
    return changes;
}

void health_count_repair(struct replica *replica, const char *what)
{
    pthread_mutex_lock(&replica->mutex);
    replica->repair.damages++;
    replica->repair.repairs++;
    pthread_mutex_unlock(&replica->mutex);
    say(SAY_WARN, "repaired damage to this node's files: %s", what);
}

void health_set_full(struct replica *replica, bool is_full)
{
    if (replica->is_full == is_full || atomic_exchange(&replica->is_full, is_full) == is_full)
        return;
    if (is_full)
        say(SAY_WARN, "the disk is full; this node waits for free space");
    else
        say(SAY_INFO, "the disk has room again");
}

static bool others_form_majority(struct replica *replica)
{
    const struct replica_view *view = &replica->view;
    unsigned voter_count = 0;
    unsigned fit_count = 0;
    pthread_mutex_lock(&replica->mutex);
    for (const struct member *member = view->members; member < view->members + view->member_count; member++) {
        const struct report *report = replica_report_locked(replica, member->id);
        bool is_fit = member->id != replica->config.node_id && report->answers && !report->is_unfit;
        voter_count += member->is_voter;
        fit_count += member->is_voter && is_fit;
    }
    pthread_mutex_unlock(&replica->mutex);
    return 2 * fit_count > voter_count;
}

void health_set_stalled(struct replica *replica, bool is_stalled)
{
    replica->state.progress.gives_way = is_stalled && others_form_majority(replica);
    if (health_is_stalled(replica) == is_stalled)
        return;
    replica->state.progress.is_stalled = is_stalled;
    if (is_stalled)
        say(SAY_WARN, "the disk has stalled: it completes no writes, so other nodes take over if they can");
    else
        say(SAY_INFO, "the disk completes writes again");
}

bool health_is_stalled(const struct replica *replica)
{
    return replica->state.progress.is_stalled;
}

bool health_gives_way(const struct replica *replica)
{
    return replica->state.progress.gives_way;
}

void health_correct_leader(struct replica *replica, struct replica_view *view)
{
    uint64_t term = view->term;
    if (!health_is_stalled(replica))
        return;
    pthread_mutex_lock(&replica->mutex);
    for (const struct report *report = replica->reports; report < replica->reports + MEMBERS_MAX; report++) {
        if (report->answers && report->is_leader && report->term > term) {
            term = report->term;
            view->leader = report->id;
        }
    }
    pthread_mutex_unlock(&replica->mutex);
    if (view->role == ROLE_LEADER && term > view->term)
        view->role = ROLE_FOLLOWER;
}

bool health_is_unfit(struct replica *replica)
{
    return !replica_is_loaded(replica) || replica_is_blocked(replica) || replica->is_full ||
           replica->space.is_starved || replica->has_wrong_clock || health_gives_way(replica);
}
