#include "network/cluster/monitor/refound_check.h"

#include <errno.h>

#include "network/cluster/monitor/discover.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/majority.h"

#define ASKED_PEERS_MAX (CLUSTER_SEEDS_MAX + 4 * MEMBERS_MAX)

struct asked_peer {
    char address[ADDRESS_MAX];
    bool answers; /* as a replica of this group */
    bool in_doubt;
};

struct inquiry {
    struct replica *replica;
    uint64_t generation_number;
    struct roster latest; /* the members may have changed while this node was stopped */
    unsigned count;
    struct asked_peer peers[ASKED_PEERS_MAX];
};

static const struct asked_peer *find_peer(const struct inquiry *inquiry, const char *address)
{
    for (unsigned i = 0; i < inquiry->count; i++) {
        if (strcmp(inquiry->peers[i].address, address) == 0)
            return &inquiry->peers[i];
    }
    return NULL;
}

static void add_peer(struct inquiry *inquiry, const char *address)
{
    if (inquiry->count < ASKED_PEERS_MAX && strcmp(address, inquiry->replica->config.address) != 0 &&
        find_peer(inquiry, address) == NULL)
        (void)snprintf(inquiry->peers[inquiry->count++].address, ADDRESS_MAX, "%s", address);
}

static void take_roster(struct inquiry *inquiry, const struct roster *roster)
{
    if (roster->count > 0 && roster->index >= inquiry->latest.index)
        inquiry->latest = *roster;
    for (unsigned i = 0; i < roster->count; i++) {
        if (roster->members[i].id != inquiry->replica->config.node_id)
            add_peer(inquiry, roster->members[i].address);
    }
}

static enum walrus_code check_report(const struct inquiry *inquiry, const char *address, const struct report *report,
                                     struct walrus_error *error)
{
    if (report->is_leader)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: the cluster still has a leader at %s; start this node without "
                            "--recover, or first stop all other nodes",
                            address);
    if (report->refounds)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: %s is starting with --recover too; give the flag to one node only",
                            address);
    if (report->generation.number > inquiry->generation_number || report->promised > report->generation.number)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: 'walrus cluster recover' has begun on %s; start this node without "
                            "--recover",
                            address);
    return WALRUS_OK;
}

static enum walrus_code ask(struct inquiry *inquiry, struct asked_peer *peer, struct walrus_error *error)
{
    struct replica *replica = inquiry->replica;
    const char *address = peer->address;
    struct report report;
    struct roster roster;
    struct walrus_error own;
    uint64_t group_id = 0;
    enum walrus_code code = discover_ask(replica, address, &report, &roster, &group_id, &own);
    if (code != WALRUS_OK && own.system_errno == PEER_REPLACED)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: %s already belongs to a recovered directory; delete this node's folder "
                            ".shard-0 and nothing else, and start it with --join %s",
                            address, address);
    /* With shards, the layout admits only the first of two successors. */
    if (code != WALRUS_OK && own.system_errno == PEER_REFOUNDED && !replica->config.order.is_placed)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: %s has recovered this cluster already; start this node with an empty "
                            "data directory and --join %s, or first stop all other nodes",
                            address, address);
    if (code != WALRUS_OK && peer_may_hide_group(&own))
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "cannot recover: the node at %s may be running the cluster (%s); correct that, or first "
                            "stop it",
                            address, own.message);
    /* A seed can be an empty node, or this node under another name. */
    if (code != WALRUS_OK || group_id != replica->group_id || report.id == replica->config.node_id)
        return WALRUS_OK;
    peer->answers = true;
    peer->in_doubt = report.in_doubt;
    take_roster(inquiry, &roster);
    return check_report(inquiry, address, &report, error);
}

/* A working group has no leader during an election, and the lead can pass between two answers. */
static enum walrus_code check_no_majority(const struct inquiry *inquiry, struct walrus_error *error)
{
    const struct roster *roster = &inquiry->latest;
    struct majority live = majority_of_roster(MAJORITY_ON_LEADER, roster);
    for (unsigned i = 0; i < roster->count; i++) {
        const struct asked_peer *peer = find_peer(inquiry, roster->members[i].address);
        if (peer != NULL && peer->answers)
            majority_add(&live, roster->members[i].id, &(struct report){.in_doubt = peer->in_doubt});
    }
    if (!majority_confirms(&live))
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "cannot recover: the cluster still has a majority, %u of its %u voters; start this node "
                        "without --recover, or first stop all other nodes",
                        live.confirming_count, live.voter_count);
}

static void begin(struct inquiry *inquiry, struct replica *replica)
{
    *inquiry = (struct inquiry){.replica = replica};
    pthread_mutex_lock(&replica->mutex);
    inquiry->generation_number = replica->identity.generation.number;
    take_roster(inquiry, &replica->identity.roster);
    pthread_mutex_unlock(&replica->mutex);
    for (unsigned i = 0; i < replica->config.seed_count; i++)
        add_peer(inquiry, replica->config.seeds[i]);
}

enum walrus_code refound_check(struct replica *replica, struct walrus_error *error)
{
    struct inquiry inquiry;
    enum walrus_code code = WALRUS_OK;
    begin(&inquiry, replica);
    for (unsigned i = 0; code == WALRUS_OK && i < inquiry.count; i++)
        code = ask(&inquiry, &inquiry.peers[i], error);
    return code == WALRUS_OK ? check_no_majority(&inquiry, error) : code;
}

void refound_find_nodes(struct replica *directory, struct roster *nodes)
{
    struct inquiry inquiry;
    begin(&inquiry, directory);
    for (unsigned i = 0; i < inquiry.count; i++)
        (void)ask(&inquiry, &inquiry.peers[i], NULL);
    *nodes = inquiry.latest;
}
