#include "service/cluster/replica/generation.h"

#include <errno.h>
#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/cluster/replica/space.h"

#define AWAIT_STEP_MS 2

static enum walrus_code refuse_overtaken(const struct shard *shard, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "node %" PRIu64 " is taking part in another recovery",
                        shard->config.node_id);
}

static enum walrus_code store(struct shard *shard, struct walrus_error *error)
{
    enum walrus_code code = shard_store_identity(shard, error);
    return code == WALRUS_E_NO_SPACE && space_release_ballast(shard) ? shard_store_identity(shard, error) : code;
}

enum walrus_code generation_freeze(struct shard *shard, uint64_t number, struct walrus_error *error)
{
    struct identity *identity = &shard->identity;
    pthread_mutex_lock(&shard->mutex);
    bool is_new = number > identity->promised && number > identity->generation.number && identity->given_up_by == 0;
    if (is_new)
        identity->promised = number;
    pthread_mutex_unlock(&shard->mutex);
    if (!is_new)
        return refuse_overtaken(shard, error);
    enum walrus_code code = store(shard, error);
    if (code != WALRUS_OK)
        return code;
    shard_wake_loop(shard);
    for (uint64_t end_ms = monotonic_ms() + shard->config.write_timeout_ms; shard->recovery.still_for != number;) {
        if (shard->recovery.frozen_for != number)
            return refuse_overtaken(shard, error);
        if (monotonic_ms() >= end_ms || !shard_wait(shard, AWAIT_STEP_MS))
            return service_fail(error, WALRUS_E_WOULD_BLOCK, EAGAIN, "node %" PRIu64 " cannot pause its Raft log",
                                shard->config.node_id);
    }
    return WALRUS_OK;
}

static enum walrus_code store_generation(struct shard *shard, const struct generation *generation, const char *whose,
                                         struct walrus_error *error)
{
    enum walrus_code code = store(shard, error);
    if (code == WALRUS_OK)
        say(SAY_WARN, "recovery %" PRIu64 " goes on with %u of the nodes, and with %s Raft log", generation->number,
            generation->survivor_count, whose);
    shard_wake_loop(shard);
    return code;
}

enum walrus_code generation_lead(struct shard *shard, const struct generation *generation, uint64_t last_index,
                                 struct walrus_error *error)
{
    struct identity *identity = &shard->identity;
    pthread_mutex_lock(&shard->mutex);
    /* A restart since the freeze may have shortened the log that the recovery chose. */
    bool is_unchanged = identity->promised == generation->number && identity->generation.number < generation->number &&
                        identity->given_up_by == 0 && shard->recovery.still_for == generation->number &&
                        shard->view.term < generation->term && shard->view.last_index == last_index;
    if (is_unchanged) {
        identity->generation = *generation;
        shard->recovery.leads_in = generation->id; /* before the store ends the freeze */
        shard->in_doubt = false; /* this log now defines the group, so what the node may have lost no longer counts */
    }
    pthread_mutex_unlock(&shard->mutex);
    return is_unchanged ? store_generation(shard, generation, "this node's", error) : refuse_overtaken(shard, error);
}

enum walrus_code generation_follow(struct shard *shard, const struct generation *generation, struct walrus_error *error)
{
    struct identity *identity = &shard->identity;
    pthread_mutex_lock(&shard->mutex);
    bool is_new = identity->generation.id != generation->id;
    bool is_survivor = identity->given_up_by == 0 && generation_includes(generation, shard->config.node_id,
                                                                         &identity->generation, identity->promised);
    if (is_survivor)
        identity->generation = *generation;
    pthread_mutex_unlock(&shard->mutex);
    if (!is_survivor)
        return refuse_overtaken(shard, error);
    return is_new ? store_generation(shard, generation, "another node's", error) : WALRUS_OK;
}

enum walrus_code generation_check_kept(struct shard *shard, struct walrus_error *error)
{
    pthread_mutex_lock(&shard->mutex);
    uint64_t given_up_by = shard->identity.given_up_by;
    pthread_mutex_unlock(&shard->mutex);
    if (given_up_by == 0)
        return WALRUS_OK;
    if (given_up_by == shard->cluster_id)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                            "this node's directory was given up, because another node has replaced it with --recover; "
                            "delete the folder .shard-0 and nothing else, and start this node with --join");
    if (shard->id != 0 && shard->config.order.is_placed)
        return service_fail(error, WALRUS_E_PERMISSION, EPERM, "this copy was given up by 'walrus cluster recover'");
    return service_fail(error, WALRUS_E_PERMISSION, EPERM,
                        "node %" PRIu64 " was given up by 'walrus cluster recover', and its data is no part of the "
                        "cluster any more; to add it again, start it with an empty data directory and --join",
                        shard->config.node_id);
}

/* The replica stops even if it cannot store the reason. It then hears it again at its next start. */
static void give_up(struct shard *shard, uint64_t by)
{
    struct walrus_error error;
    pthread_mutex_lock(&shard->mutex);
    shard->identity.given_up_by = by;
    pthread_mutex_unlock(&shard->mutex);
    (void)shard_store_identity(shard, NULL);
    if (generation_check_kept(shard, &error) != WALRUS_OK)
        shard_fail(shard, &error);
}

void generation_give_way(struct shard *shard, uint64_t peer)
{
    bool is_new = !outbox_has_begun(shard->outbox);
    shard->recovery.sees_successor = is_new;
    if (is_new && outbox_is_stalled(shard->outbox))
        give_up(shard, shard->cluster_id);
    else
        shard_complain(shard, "node %" PRIu64 " has replaced this directory with --recover, and is another cluster now",
                       peer);
}

bool generation_compare(struct shard *shard, const struct report *report)
{
    const struct generation *theirs = &report->generation;
    pthread_mutex_lock(&shard->mutex);
    const struct generation own = shard->identity.generation;
    bool is_survivor = generation_includes(theirs, shard->config.node_id, &own, shard->identity.promised);
    pthread_mutex_unlock(&shard->mutex);
    if (theirs->id == own.id)
        return true;
    if (is_survivor)
        return generation_follow(shard, theirs, NULL) == WALRUS_OK;
    if (theirs->number > own.number)
        give_up(shard, theirs->id);
    else if (theirs->number == own.number)
        shard_complain(shard, "node %" PRIu64 " was recovered apart from this node, and is another cluster now",
                       report->id);
    return false;
}
