#include "service/node/discover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "service/node/status.h"

#define MAJORITY_AFTER_MS 5000
#define CALLER_PATIENCE_MS 10000

/* The answers of one round. */
struct poll {
    unsigned others; /* seeds that are not this node */
    unsigned empty;
    bool lists_self;
    bool is_first;
    enum walrus_code code; /* of the failure that matters most */
    struct walrus_error error;
};

/* Returns true if the node at `address` belongs to a cluster. */
static bool ask(struct shard *shard, const char *address, struct poll *poll, struct discovery *found)
{
    struct report report = {0};
    struct walrus_error own;
    uint64_t own_id = shard->config.node_id;
    enum walrus_code code = status_fetch(shard, address, 0, &report, &found->roster, &found->cluster_id, &own);
    (void)snprintf(found->address, sizeof found->address, "%s", address);
    found->generation = report.generation;
    found->replaced_id = report.replaced_id;
    if (code == WALRUS_OK && found->cluster_id != 0)
        return true;
    if (code != WALRUS_OK && own.system_errno == EXDEV && !shard->config.order.is_placed)
        code = WALRUS_E_EXISTS; /* the node must join the directory instead */
    else if (code != WALRUS_OK && shard->config.order.group_id != 0)
        code = WALRUS_E_IO; /* another node may have the group */
    if (code == WALRUS_OK && report.id == own_id) {
        poll->lists_self = true;
        return false;
    }
    poll->others++;
    if (code == WALRUS_OK) {
        poll->empty += report.is_empty;
        poll->is_first &= report.has_log != shard->has_single_log ? shard->has_single_log : own_id < report.id;
    } else if (poll->code == WALRUS_OK || peer_may_recover(poll->code)) {
        poll->code =
            service_fail(&poll->error, code, own.system_errno, "cannot join through %s: %s", address, own.message);
    }
    return false;
}

static bool may_found_now(const struct shard *shard, const struct poll *poll, uint64_t waited_ms)
{
    bool is_node_1 = shard->config.node_id == 1;
    /* The members of a cluster that has this node would have called it by now. */
    if (poll->others == 0)
        return shard->has_single_log || waited_ms >= shard->config.election_timeout_ms / 2;
    if (!poll->is_first || !(is_node_1 || poll->lists_self))
        return false;
    return poll->empty == poll->others ||
           (is_node_1 && 2 * (poll->empty + 1) > poll->others + 1 && waited_ms >= MAJORITY_AFTER_MS);
}

enum walrus_code discover_cluster(struct shard *shard, bool may_found, struct discovery *found,
                                  struct walrus_error *error)
{
    const struct cluster_config *config = &shard->config;
    uint64_t began_ms = monotonic_ms();
    for (;;) {
        struct poll poll = {.lists_self = config->lists_self, .is_first = true};
        char caller[ADDRESS_MAX];
        for (unsigned i = 0; i < config->seed_count; i++) {
            if (ask(shard, config->seeds[i], &poll, found))
                return WALRUS_OK;
        }
        uint64_t waited_ms = monotonic_ms() - began_ms;
        pthread_mutex_lock(&shard->mutex);
        memcpy(caller, shard->caller_address, sizeof caller);
        pthread_mutex_unlock(&shard->mutex);
        if (caller[0] != '\0' && ask(shard, caller, &poll, found))
            return WALRUS_OK;
        found->cluster_id = 0;
        if (may_found && caller[0] == '\0' && may_found_now(shard, &poll, waited_ms))
            return WALRUS_OK;
        bool waits_for_all = may_found && (poll.lists_self || config->node_id == 1);
        bool gives_up = (!waits_for_all && waited_ms >= (poll.others > 0 ? JOIN_PATIENCE_MS : CALLER_PATIENCE_MS)) ||
                        !peer_may_recover(poll.code != WALRUS_OK ? poll.code : WALRUS_E_IO);
        if (poll.code == WALRUS_OK)
            (void)service_fail(&poll.error, WALRUS_E_IO, EAGAIN, "no peer belongs to a cluster");
        if (gives_up || shard_is_cancelled(shard))
            return service_fail(error, poll.error.code, poll.error.system_errno, "%s", poll.error.message);
        if (poll.code != WALRUS_OK && (config->order.group_id == 0 || waited_ms >= MAJORITY_AFTER_MS))
            shard_complain(shard, "%s; waiting for %s", poll.error.message,
                           waits_for_all ? "the listed peers, which may belong to a cluster already" : "it");
        sleep_ms(poll.others > 0 ? JOIN_RETRY_MS : JOIN_RETRY_MS / 4);
    }
}
