#include "network/cluster/monitor/discover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/majority.h"

#define MAJORITY_AFTER_MS 5000
#define CALLER_PATIENCE_MS 10000

/* The answers of one round. */
struct poll {
    unsigned others; /* seeds that are not this node */
    unsigned empty;
    unsigned absent;
    uint64_t answered_ids[CLUSTER_SEEDS_MAX + 1];
    unsigned answered;
    bool lists_self;
    bool is_first;
    enum walrus_code code; /* of the failure that matters most */
    struct walrus_error error;
};

/* Two seeds may be the same node. */
static bool is_new_answer(struct poll *poll, uint64_t id)
{
    for (unsigned i = 0; i < poll->answered; i++) {
        if (poll->answered_ids[i] == id)
            return false;
    }
    poll->answered_ids[poll->answered++] = id;
    return true;
}

static bool is_given_up(const struct replica *replica, const struct discovery *found)
{
    const struct false_start *known = &replica->false_start;
    return known->group_id != 0 && found->group_id == known->group_id &&
           found->generation.number <= known->generation_number;
}

/*
 * Returns true if the node at `address` belongs to a cluster. Sets *may_exist unless the connection is refused: a node
 * that is slow, starting or cut off may belong to one too.
 */
static bool ask(struct replica *replica, const char *address, bool *may_exist, struct poll *poll,
                struct discovery *found)
{
    struct report report = {0};
    struct walrus_error own;
    uint64_t own_id = replica->config.node_id;
    enum walrus_code code = status_fetch(replica, address, 0, &report, &found->roster, &found->group_id, &own);
    (void)snprintf(found->address, sizeof found->address, "%s", address);
    found->generation = report.generation;
    found->replaced_id = report.replaced_id;
    if (code == WALRUS_OK && is_given_up(replica, found))
        code = service_fail(&own, WALRUS_E_WOULD_BLOCK, EAGAIN, "a recovery has given that node up");
    if (code == WALRUS_OK && found->group_id != 0)
        return true;
    if (code != WALRUS_OK && own.system_errno == EXDEV && !replica->config.order.is_placed)
        code = WALRUS_E_EXISTS; /* the node must join the directory instead */
    else if (code != WALRUS_OK && replica->config.order.group_id != 0)
        code = WALRUS_E_IO; /* another node may have the group */
    if (code == WALRUS_OK && report.id == own_id && report.run == replica->first_epoch) {
        poll->lists_self = true;
        return false;
    }
    if (code == WALRUS_OK && report.id == own_id)
        code = service_fail(&own, WALRUS_E_EXISTS, EEXIST,
                            "duplicate node id: that node is node %" PRIu64 " too; choose another --node-id", own_id);
    if (code == WALRUS_OK) {
        *may_exist = true;
        if (!is_new_answer(poll, report.id))
            return false;
        poll->empty += report.is_empty;
        poll->is_first &= report.has_log != replica->has_single_log ? replica->has_single_log : own_id < report.id;
    } else {
        *may_exist |= own.system_errno != ECONNREFUSED;
        poll->absent += !*may_exist;
        if (poll->code == WALRUS_OK || peer_may_recover(poll->code))
            poll->code =
                service_fail(&poll->error, code, own.system_errno, "cannot join through %s: %s", address, own.message);
    }
    poll->others++;
    return false;
}

/* After a false start, the survivors are among the members that the given-up node has named. */
static bool ask_former_members(struct replica *replica, struct poll *poll, struct discovery *found)
{
    const struct roster *roster = &replica->false_start.roster;
    for (unsigned i = 0; i < roster->count; i++) {
        bool may_exist = false;
        if (roster->members[i].id != replica->config.node_id &&
            ask(replica, roster->members[i].address, &may_exist, poll, found))
            return true;
    }
    return false;
}

/* Whether this node is the founder if no cluster exists. */
static bool is_founder(const struct replica *replica, const struct poll *poll)
{
    return poll->others == 0 || (poll->is_first && (replica->config.node_id == 1 || poll->lists_self));
}

static bool knows_of_no_cluster(const struct replica *replica, const struct poll *poll, uint64_t waited_ms)
{
    /* The members of a cluster that has this node would have called it by now. */
    if (poll->others == 0)
        return replica->has_single_log || waited_ms >= replica->config.election_timeout_ms / 2;
    if (poll->empty == poll->others)
        return true;
    return replica->config.node_id == 1 && poll->empty + poll->absent == poll->others && poll->empty >= poll->absent &&
           waited_ms >= MAJORITY_AFTER_MS;
}

/* Says why the node cannot go on, if every seed has answered. */
static void explain(const struct replica *replica, struct poll *poll)
{
    if (poll->others == 0 && replica->config.must_join)
        (void)service_fail(&poll->error, WALRUS_E_INVALID, EINVAL,
                           "--join names this node's own address; give the address of a member, or leave out --join "
                           "to found a new cluster");
    else
        (void)service_fail(&poll->error, WALRUS_E_IO, EAGAIN, "no peer belongs to a cluster");
}

enum walrus_code discover_cluster(struct replica *replica, bool may_found, struct discovery *found,
                                  struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    uint64_t began_ms = monotonic_ms();
    bool may_exist[CLUSTER_SEEDS_MAX + 1] = {false}; /* for each seed, and the caller */
    for (;;) {
        struct poll poll = {.lists_self = config->lists_self, .is_first = true};
        char caller[ADDRESS_MAX];
        for (unsigned i = 0; i < config->seed_count; i++) {
            if (ask(replica, config->seeds[i], &may_exist[i], &poll, found))
                return WALRUS_OK;
        }
        if (ask_former_members(replica, &poll, found))
            return WALRUS_OK;
        uint64_t waited_ms = monotonic_ms() - began_ms;
        pthread_mutex_lock(&replica->mutex);
        memcpy(caller, replica->caller_address, sizeof caller);
        pthread_mutex_unlock(&replica->mutex);
        bool is_called = caller[0] != '\0';
        if (is_called && ask(replica, caller, &may_exist[CLUSTER_SEEDS_MAX], &poll, found))
            return WALRUS_OK;
        found->group_id = 0;
        bool would_found = may_found && !is_called && is_founder(replica, &poll);
        /* A node that knows of a cluster must not let another node found one. */
        bool knows_cluster = is_called || replica->has_lost_identity || replica->false_start.group_id != 0;
        replica->awaits_founder = !would_found && !knows_cluster;
        if (would_found && knows_of_no_cluster(replica, &poll, waited_ms))
            return WALRUS_OK;
        bool waits_for_all = may_found && (poll.lists_self || config->node_id == 1);
        bool gives_up = (!waits_for_all && waited_ms >= (poll.others > 0 ? JOIN_PATIENCE_MS : CALLER_PATIENCE_MS)) ||
                        !peer_may_recover(poll.code != WALRUS_OK ? poll.code : WALRUS_E_IO);
        if (poll.code == WALRUS_OK)
            explain(replica, &poll);
        if (gives_up || replica_is_cancelled(replica))
            return service_fail(error, poll.error.code, poll.error.system_errno, "%s", poll.error.message);
        if (poll.code != WALRUS_OK && (config->order.group_id == 0 || waited_ms >= MAJORITY_AFTER_MS))
            replica_complain(replica, "%s; waiting for %s", poll.error.message,
                             waits_for_all ? "the listed peers, which may belong to a cluster already" : "it");
        else if (poll.error.code == WALRUS_E_INVALID)
            replica_complain(replica, "%s (waiting for a member to call)", poll.error.message);
        else if (would_found && poll.others > 0 && waited_ms >= MAJORITY_AFTER_MS)
            replica_complain(replica, "waiting for a listed peer that has lost its cluster, or may found one itself");
        sleep_ms(poll.others > 0 ? JOIN_RETRY_MS : JOIN_RETRY_MS / 4);
    }
}

enum walrus_code discover_ask(struct replica *replica, const char *address, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error)
{
    enum walrus_code code;
    unsigned attempt = 0;
    do
        code = status_fetch(replica, address, 0, report, roster, group_id, error);
    while (code != WALRUS_OK && peer_deserves_retry(error, attempt++));
    return code;
}

enum walrus_code discover_none(struct replica *replica, struct walrus_error *error)
{
    const struct cluster_config *config = &replica->config;
    for (unsigned i = 0; i < config->seed_count;) {
        struct report report;
        struct walrus_error own;
        uint64_t group_id = 0;
        enum walrus_code code = discover_ask(replica, config->seeds[i], &report, NULL, &group_id, &own);
        /* A member refuses the greeting of a new node that has another member's id. */
        if (group_id != 0 || code == WALRUS_E_EXISTS)
            return service_fail(error, WALRUS_E_NOT_EMPTY, ENOTEMPTY,
                                "cannot found a cluster on the backup in '%s': the peer %s belongs to a running "
                                "cluster; stop that cluster, or leave out --initial-peer",
                                config->order.node_dir, config->seeds[i]);
        if (code != WALRUS_OK && peer_may_hide_group(&own))
            return service_fail(error, code, own.system_errno,
                                "cannot found a cluster on the backup in '%s': the peer %s may belong to a running "
                                "cluster (%s); correct that, stop it, or leave out --initial-peer",
                                config->order.node_dir, config->seeds[i], own.message);
        if (code == WALRUS_OK || own.system_errno != ETIMEDOUT) {
            i++;
            continue;
        }
        if (replica_is_cancelled(replica))
            return service_fail(error, code, own.system_errno, "%s", own.message);
        replica_complain(replica, "%s; waiting for it, because it may belong to a cluster", own.message);
    }
    return WALRUS_OK;
}

enum walrus_code discover_later_roster(struct replica *replica, struct walrus_error *error)
{
    for (unsigned i = 0; i < replica->config.seed_count && !replica_is_stopping(replica); i++) {
        struct report report;
        struct roster roster;
        uint64_t group_id = 0;
        struct walrus_error own;
        const char *seed = replica->config.seeds[i];
        enum walrus_code code = discover_ask(replica, seed, &report, &roster, &group_id, &own);
        /* Such a peer may as well belong to another cluster, and nobody has asked this start to replace anything. */
        if (code != WALRUS_OK && peer_may_hide_group(&own))
            replica_complain(replica, "this node's files may be old, and it cannot ask %s for newer ones: %s", seed,
                             own.message);
        if (code != WALRUS_OK || group_id != replica->group_id || report.id == replica->config.node_id ||
            !generation_compare(replica, &report))
            continue;
        pthread_mutex_lock(&replica->mutex);
        if (roster.index > replica->identity.roster.index)
            replica->identity.roster = roster;
        pthread_mutex_unlock(&replica->mutex);
    }
    return generation_check_kept(replica, error);
}

/* ---- the question at a start ---- */

struct question {
    struct standing_probe *probe;
    const char *address;
    pthread_t thread;
    bool has_thread;
    bool is_answered; /* by another replica of this Raft group */
    bool leads_self;  /* it leads this replica, and has a majority without it */
    struct report report;
    struct question *next_ended;
};

struct standing_probe {
    struct replica *replica;
    struct addresses peers;
    pthread_mutex_t mutex; /* guards `ended` */
    pthread_cond_t changed;
    struct question *ended; /* those that have not been judged yet */
    struct question questions[];
};

static void *ask_briefly(void *argument)
{
    struct question *question = argument;
    struct standing_probe *probe = question->probe;
    struct replica *replica = probe->replica;
    const uint32_t timeout_ms =
        (uint32_t)MIN(replica->config.election_timeout_ms / HEARTBEATS_PER_ELECTION, PEER_TIMEOUT_MS);
    const struct peer_call call = {.operation = CALL_STATUS};
    struct walrus_slice answer = {0};
    struct roster roster;
    struct peer peer;
    question->is_answered = peer_dial_briefly(replica, question->address, 0, timeout_ms, &peer, NULL) == WALRUS_OK &&
                            peer_call(&peer, &call, timeout_ms, &answer, NULL) == WALRUS_OK &&
                            status_decode(answer, &question->report, &roster) &&
                            question->report.id != replica->config.node_id;
    /* The leader may still count an answer of this node's previous run. */
    question->leads_self = question->is_answered && roster_find(&roster, replica->config.node_id) != NULL &&
                           majority_backs_leader(&question->report, &roster, replica->config.node_id);
    peer_close(&peer);
    pthread_mutex_lock(&probe->mutex);
    question->next_ended = probe->ended;
    probe->ended = question;
    pthread_cond_signal(&probe->changed);
    pthread_mutex_unlock(&probe->mutex);
    return NULL;
}

static struct standing_probe *begin_probe(struct replica *replica)
{
    struct addresses peers;
    replica_peer_addresses(replica, false, &peers);
    struct standing_probe *probe = calloc(1, sizeof *probe + peers.count * sizeof *probe->questions);
    if (probe == NULL)
        return NULL;
    probe->replica = replica;
    probe->peers = peers;
    pthread_mutex_init(&probe->mutex, NULL);
    pthread_cond_init(&probe->changed, NULL);
    for (unsigned i = 0; i < peers.count; i++) {
        struct question *question = &probe->questions[i];
        *question = (struct question){.probe = probe, .address = probe->peers.items[i]};
        question->has_thread =
            replica_start_thread(&question->thread, "walrus-probe", ask_briefly, question, NULL) == WALRUS_OK;
        if (!question->has_thread)
            (void)ask_briefly(question);
    }
    return probe;
}

static const struct question *await_question(struct standing_probe *probe)
{
    pthread_mutex_lock(&probe->mutex);
    while (probe->ended == NULL)
        pthread_cond_wait(&probe->changed, &probe->mutex);
    const struct question *question = probe->ended;
    probe->ended = question->next_ended;
    pthread_mutex_unlock(&probe->mutex);
    return question;
}

enum walrus_code discover_standing(struct replica *replica, struct standing_probe **probe, bool *has_leader,
                                   struct walrus_error *error)
{
    *has_leader = false;
    *probe = begin_probe(replica);
    if (*probe == NULL)
        return service_fail_memory(error, "start the node");
    for (unsigned left = (*probe)->peers.count; left > 0 && !*has_leader; left--) {
        const struct question *question = await_question(*probe);
        if (!question->is_answered)
            continue;
        if (question->report.level < LEVEL_OLDEST)
            return service_fail(error, WALRUS_E_VERSION, ENOEXEC,
                                "node %" PRIu64 " runs a version before " LAST_RELEASE
                                ", which is too old to work with "
                                "this one; stop all nodes, and then start them with this version",
                                question->report.id);
        enum generation_verdict verdict = generation_judge(replica, &question->report);
        if (verdict == GENERATION_GIVE_UP) {
            generation_give_up(replica, question->report.generation.id);
            break;
        }
        *has_leader = verdict == GENERATION_SAME && question->leads_self;
    }
    return generation_check_kept(replica, error);
}

void discover_end_probe(struct standing_probe *probe)
{
    for (unsigned i = 0; probe != NULL && i < probe->peers.count; i++) {
        if (probe->questions[i].has_thread)
            pthread_join(probe->questions[i].thread, NULL);
    }
    free(probe);
}
