#include "service/cluster/replica/health.h"

#include <inttypes.h>

#include "service/base/clock.h"
#include "service/base/say.h"

void health_report_damage(struct shard *shard, const struct walrus_error *error)
{
    struct suspects *suspects = &shard->trouble.suspects;
    pthread_mutex_lock(&shard->mutex);
    bool is_new = !suspects_include(suspects, error->segment);
    if (is_new && (error->segment == WALRUS_NOWHERE || suspects->count == SUSPECTS_MAX))
        suspects->all = true;
    else if (is_new)
        suspects->segments[suspects->count++] = error->segment;
    shard->trouble.damages += is_new;
    shard->needs_care = true;
    pthread_mutex_unlock(&shard->mutex);
    if (is_new)
        say(SAY_WARN, "this node's copy is damaged, and will be healed from a peer: %s", error->message);
}

bool health_await_repair(void *context, const struct walrus_error *error, bool waits)
{
    struct shard *shard = context;
    const struct trouble *trouble = &shard->trouble;
    uint64_t deadline_ms = monotonic_ms() + shard->config.write_timeout_ms;
    if (shard->is_loaded)
        health_report_damage(shard, error);
    pthread_mutex_lock(&shard->mutex);
    /* After a repair has failed, reads fail at once until the next one is due. */
    while (waits && !shard->stopping && (!shard->is_loaded || suspects_exist(&trouble->suspects)) &&
           (!shard->is_loaded || trouble->is_healing || monotonic_ms() >= trouble->retry_at_ms) &&
           wait_until_ms(&shard->changed, &shard->mutex, deadline_ms) == 0) {
    }
    bool is_healed = shard->is_loaded && !suspects_exist(&trouble->suspects);
    pthread_mutex_unlock(&shard->mutex);
    return waits && is_healed;
}

void health_lose_state(struct shard *shard, uint64_t index, const char *why)
{
    struct trouble *trouble = &shard->trouble;
    pthread_mutex_lock(&shard->mutex);
    trouble->required_index = index > trouble->required_index ? index : trouble->required_index;
    trouble->suspects.all = true;
    trouble->damages += why != NULL;
    shard->is_loaded = false;
    shard->needs_care = true;
    pthread_mutex_unlock(&shard->mutex);
    if (why != NULL)
        say(SAY_WARN, "this node's copy is damaged, and will be healed from a peer: %s", why);
}

void health_report_divergence(struct shard *shard, uint64_t index)
{
    pthread_mutex_lock(&shard->mutex);
    bool is_new = !shard->identity.keeps_nothing;
    shard->identity.keeps_nothing = true;
    shard->trouble.has_diverged = true;
    shard->trouble.damages += is_new;
    shard->needs_care = true;
    pthread_mutex_unlock(&shard->mutex);
    if (is_new)
        say(SAY_ERROR,
            "this node's state at Raft entry %" PRIu64 " differs from the majority's; it stops serving and "
            "copies the log again",
            index);
}

void health_count_repair(struct shard *shard, const char *what)
{
    pthread_mutex_lock(&shard->mutex);
    shard->trouble.damages++;
    shard->trouble.repairs++;
    pthread_mutex_unlock(&shard->mutex);
    say(SAY_WARN, "repaired damage to this node's files: %s", what);
}

void health_set_full(struct shard *shard, bool is_full)
{
    if (shard->is_full == is_full || atomic_exchange(&shard->is_full, is_full) == is_full)
        return;
    if (is_full)
        say(SAY_WARN, "the disk is full; this node waits for free space");
    else
        say(SAY_INFO, "the disk has room again");
}

bool health_is_unfit(struct shard *shard)
{
    return !shard->is_loaded || shard->is_full || shard->space.is_starved || shard->is_blocked ||
           shard->has_wrong_clock;
}
