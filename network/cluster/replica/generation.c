#include "network/cluster/replica/generation.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/say.h"
#include "network/cluster/replica/identity_store.h"

#define AWAIT_STEP_MS 2

static enum walrus_code refuse_overtaken(const struct replica *replica, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "node %" PRIu64 " is taking part in another recovery",
                        replica->config.node_id);
}

enum walrus_code generation_freeze(struct replica *replica, uint64_t number, struct walrus_error *error)
{
    struct identity *identity = &replica->identity;
    pthread_mutex_lock(&replica->mutex);
    /*
     * A replica freezes only once for each number, and never for a lower one. So two recoveries that share a replica
     * cannot both have it frozen for their own number at the same time.
     */
    bool is_new = number > identity->promised && number > identity->generation.number && identity->given_up_by == 0;
    if (is_new)
        identity->promised = number;
    pthread_mutex_unlock(&replica->mutex);
    if (!is_new)
        return refuse_overtaken(replica, error);
    enum walrus_code code = replica_store_identity(replica, error);
    if (code != WALRUS_OK)
        return code;
    struct identity stored;
    replica_stored_identity(replica, &stored);
    /* A promise that a crash could take back would let two recoveries use this replica. */
    INVARIANT(stored.promised >= number);
    replica_wake_loop(replica);
    for (uint64_t end_ms = monotonic_ms() + replica->config.write_timeout_ms; replica->recovery.still_for != number;) {
        if (replica->recovery.frozen_for != number)
            return refuse_overtaken(replica, error);
        if (monotonic_ms() >= end_ms || !replica_wait(replica, AWAIT_STEP_MS))
            return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "node %" PRIu64 " cannot pause its Raft log",
                                replica->config.node_id);
    }
    return WALRUS_OK;
}

static enum walrus_code store_generation(struct replica *replica, const struct generation *generation,
                                         const char *whose, struct walrus_error *error)
{
    enum walrus_code code = replica_store_identity(replica, error);
    if (code == WALRUS_OK)
        say(SAY_WARN, "recovery %" PRIu64 " goes on with %u of the nodes, and with %s Raft log", generation->number,
            generation->survivor_count, whose);
    replica_wake_loop(replica);
    return code;
}

enum walrus_code generation_lead(struct replica *replica, const struct generation *generation, uint64_t last_index,
                                 struct walrus_error *error)
{
    struct identity *identity = &replica->identity;
    pthread_mutex_lock(&replica->mutex);
    /* A later recovery may have frozen this replica or given it up, and may choose another log. */
    bool is_promised = identity->promised == generation->number && identity->generation.number < generation->number &&
                       identity->given_up_by == 0;
    bool is_frozen = replica->recovery.still_for == generation->number;
    /* A restart since the freeze may have shortened the log that the recovery chose. */
    bool has_chosen_log = replica->view.term < generation->term && replica->view.last_index == last_index;
    bool is_unchanged = is_promised && is_frozen && has_chosen_log;
    if (is_unchanged) {
        identity->generation = *generation;
        replica->recovery.leads_in = generation->id; /* before the store ends the freeze */
        (void)replica_note(replica, VOTE_FOUNDED);   /* what the node may have lost no longer counts */
    }
    pthread_mutex_unlock(&replica->mutex);
    return is_unchanged ? store_generation(replica, generation, "this node's", error)
                        : refuse_overtaken(replica, error);
}

enum walrus_code generation_follow(struct replica *replica, const struct generation *generation,
                                   struct walrus_error *error)
{
    struct identity *identity = &replica->identity;
    pthread_mutex_lock(&replica->mutex);
    bool is_new = identity->generation.id != generation->id;
    /*
     * Being listed is not enough. A replica that did not freeze for this recovery, such as an old copy of a survivor's
     * directory, has a log that the recovery never compared with the winner's.
     */
    bool is_survivor = identity->given_up_by == 0 && generation_includes(generation, replica->config.node_id,
                                                                         &identity->generation, identity->promised);
    if (is_survivor)
        identity->generation = *generation;
    pthread_mutex_unlock(&replica->mutex);
    if (!is_survivor)
        return refuse_overtaken(replica, error);
    return is_new ? store_generation(replica, generation, "another node's", error) : WALRUS_OK;
}

enum walrus_code generation_check_kept(struct replica *replica, struct walrus_error *error)
{
    pthread_mutex_lock(&replica->mutex);
    uint64_t given_up_by = replica->identity.given_up_by;
    pthread_mutex_unlock(&replica->mutex);
    if (given_up_by == 0)
        return WALRUS_OK;
    if (given_up_by == replica->group_id)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "this node's directory was given up, because another node has replaced it with --recover; "
                            "delete the folder .shard-0 and nothing else, and start this node with --join");
    if (replica->id != 0 && replica->config.order.is_placed)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM, "this copy was given up by 'walrus cluster recover'");
    return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                        "node %" PRIu64 " was given up by 'walrus cluster recover', and its data is no part of the "
                        "cluster any more; to add it again, start it with an empty data directory and --join%s",
                        replica->config.node_id, replica->config.order.is_placed ? ". " KEEP_OLD_COPIES : "");
}

/* The replica stops even if it cannot store the reason. It then hears it again at its next start. */
void generation_give_up(struct replica *replica, uint64_t by)
{
    struct walrus_error error;
    pthread_mutex_lock(&replica->mutex);
    replica->identity.given_up_by = by;
    pthread_mutex_unlock(&replica->mutex);
    (void)replica_store_identity(replica, NULL);
    if (generation_check_kept(replica, &error) != WALRUS_OK)
        replica_fail(replica, &error);
}

bool generation_must_give_way(struct replica *replica, uint64_t peer)
{
    bool is_new = !outbox_has_begun(replica->outbox);
    replica->recovery.sees_successor = is_new;
    if (is_new && outbox_has_timed_out(replica->outbox))
        return true;
    replica_complain(replica, "node %" PRIu64 " has replaced this directory with --recover, and is another cluster now",
                     peer);
    return false;
}

enum generation_verdict generation_judge(struct replica *replica, const struct report *report)
{
    const struct generation *theirs = &report->generation;
    pthread_mutex_lock(&replica->mutex);
    const struct generation own = replica->identity.generation;
    bool is_survivor = generation_includes(theirs, replica->config.node_id, &own, replica->identity.promised);
    bool is_given_up = replica->identity.given_up_by != 0;
    pthread_mutex_unlock(&replica->mutex);
    if (theirs->id == own.id)
        return GENERATION_SAME;
    if (is_survivor)
        return is_given_up ? GENERATION_OTHER : GENERATION_FOLLOW;
    if (generation_replaces(theirs, &own))
        return GENERATION_GIVE_UP;
    if (!generation_replaces(&own, theirs))
        replica_complain(replica, "node %" PRIu64 " was recovered apart from this node, and is another cluster now",
                         report->id);
    return GENERATION_OTHER;
}

bool generation_compare(struct replica *replica, const struct report *report)
{
    enum generation_verdict verdict = generation_judge(replica, report);
    if (verdict == GENERATION_FOLLOW)
        return generation_follow(replica, &report->generation, NULL) == WALRUS_OK;
    if (verdict == GENERATION_GIVE_UP)
        generation_give_up(replica, report->generation.id);
    return verdict == GENERATION_SAME;
}
