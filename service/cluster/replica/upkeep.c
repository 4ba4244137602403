#include "service/cluster/replica/upkeep.h"

#include <inttypes.h>
#include <stdio.h>

#include <walrus/walrus_replica.h>

#include "service/cluster/replica/clocks.h"
#include "service/core/mutation_codec.h"
#include "service/base/clock.h"
#include "service/base/say.h"

#define LOOK_INTERVAL_MS 50
#define DIGEST_INTERVAL_MS 10000
#define FULL_RETENTION_INTERVAL_MS 500

struct expiries {
    struct replica *replica;
    uint64_t policy_version;
    upkeep_trim_filter *filter; /* NULL: all expiries that need no other shard */
    void *context;
    bool sent;
};

bool upkeep_keeps_until_consumed(struct walrus_log *log, const char *name, struct walrus_topic_info *info)
{
    struct walrus_topic *topic = NULL;
    *info = (struct walrus_topic_info){.settings.retention.mode = WALRUS_RETAIN_CONSUMED};
    if (walrus_topic_open(log, name, 0, NULL, &topic, NULL) == WALRUS_OK)
        (void)walrus_topic_info(topic, info, NULL);
    walrus_topic_close(topic);
    return info->settings.retention.mode == WALRUS_RETAIN_CONSUMED ||
           info->settings.retention.mode == WALRUS_RETAIN_DEFAULT;
}

/* The partitions of a top-level topic spread over shards, and a group of any of them holds all of them back. */
static bool needs_other_shards(struct replica *replica, const struct walrus_expiry *expiry)
{
    struct walrus_log *log = replica->service->log;
    char top[WALRUS_NAME_COMPONENT_MAX + 1];
    struct walrus_node node;
    struct walrus_topic_info info;
    if (expiry->kind != WALRUS_EXPIRY_TRIM || replica->machine.fence.floor == 0)
        return false;
    (void)snprintf(top, sizeof top, "%.*s", (int)strcspn(expiry->topic, "/"), expiry->topic);
    return (walrus_lookup(log, top, &node, NULL) != WALRUS_OK || node.partitions != 0) &&
           upkeep_keeps_until_consumed(log, expiry->topic, &info);
}

static int send_expiry(const struct walrus_expiry *expiry, void *context)
{
    struct expiries *expiries = context;
    struct service_topic topic = {.id = expiry->topic_id, .name = expiry->topic};
    struct mutation mutation = {.kind = MUTATION_TOPIC_PURGE, .id = expiry->topic_id};
    uint64_t sequence = expiry->sequence;
    if (needs_other_shards(expiries->replica, expiry) != (expiries->filter != NULL))
        return 0;
    if (expiries->filter != NULL && (sequence = expiries->filter(expiry->topic, sequence, expiries->context)) == 0)
        return 0;
    if (expiry->kind == WALRUS_EXPIRY_TRIM)
        mutation = (struct mutation){.kind = MUTATION_TOPIC_TRIM, .topic = &topic, .sequence = sequence};
    struct proposal *proposal = proposal_create(COMMAND_EXPIRY, 8 + mutation_encoded_size(&mutation));
    if (proposal == NULL)
        return 1;
    wire_store64(proposal_body(proposal), expiries->policy_version);
    (void)mutation_encode(&mutation, proposal_body(proposal) + 8);
    outbox_add(expiries->replica->outbox, proposal, NULL, false, monotonic_ms());
    expiries->sent = true;
    return 0;
}

static void apply_retention(struct replica *replica, upkeep_trim_filter *filter, void *context)
{
    struct service *service = replica->service;
    struct expiries expiries = {replica, replica->machine.policy_version, filter, context};
    uint64_t now_ns = clocks_agreed_ns(replica);
    points_use_log(service->points);
    if (service->log != NULL && now_ns != 0)
        (void)walrus_expiry_list(service->log, now_ns, send_expiry, &expiries, NULL);
    points_leave_log(service->points);
    if (expiries.sent)
        (void)replicated_command(service, COMMAND_BARRIER, NULL, 0, NULL);
}

/* A leader that is behind would decide by an old state. */
static bool may_decide(const struct replica *replica)
{
    return replica_leads(replica) && replica_is_loaded(replica) && !replica_is_blocked(replica);
}

void upkeep_trim_partitions(struct replica *replica, upkeep_trim_filter *filter, void *context)
{
    if (may_decide(replica))
        apply_retention(replica, filter, context);
}

bool upkeep_is_retention_due(const struct replica *replica, uint64_t last_ms)
{
    uint64_t waited_ms = monotonic_ms() - last_ms;
    return waited_ms >= replica->config.retention_interval_ms ||
           (replica->space.room_bytes < replica->space.reserve_bytes && waited_ms >= FULL_RETENTION_INTERVAL_MS);
}

/* Returns true if a lease ends soon. */
static bool end_leases(struct replica *replica)
{
    struct service *service = replica->service;
    uint64_t now_ns = clocks_next_stamp(replica);
    points_use_log(service->points);
    uint64_t due_ns = service->log != NULL ? walrus_consumers_next_deadline(service->log) : UINT64_MAX;
    points_leave_log(service->points);
    /* Leases learn from a Raft entry that the clocks were set back, and an idle cluster writes none. */
    if (now_ns != 0 && due_ns != UINT64_MAX && now_ns + 2 * TIME_STEP_NS < replica->stamp_ns)
        (void)replicated_command(service, COMMAND_BARRIER, NULL, 0, NULL);
    else if (due_ns <= now_ns)
        (void)service_submit(service, &(struct mutation){.kind = MUTATION_EXPIRE}, NULL);
    return due_ns <= now_ns + 2 * replica_pace_ms(replica, LOOK_INTERVAL_MS) * 1000000;
}

/* Ends one session whose node is silent or has been removed. */
static void end_session(struct replica *replica)
{
    struct machine *machine = &replica->machine;
    struct replica_view view;
    struct origin origin = {0};
    enum command_type type = COMMAND_RELEASE;
    uint8_t body[8];
    replica_view(replica, &view);
    pthread_mutex_lock(&machine->mutex);
    for (size_t i = 0; i < machine->session_count && origin.node == 0; i++) {
        const struct session *session = &machine->sessions[i];
        const struct member *member = view_member(&view, session->origin.node);
        type = member != NULL ? COMMAND_RELEASE : COMMAND_FORGET;
        if (member != NULL ? member->silent_ms >= replica->config.claim_timeout_ms && session->state == SESSION_ACTIVE
                           : view.membership_settled && session->state != SESSION_FORGOTTEN)
            origin = session->origin;
    }
    pthread_mutex_unlock(&machine->mutex);
    if (origin.node == 0 || view.role != ROLE_LEADER)
        return;
    say(SAY_INFO, "node %" PRIu64 " %s; giving back the entries that its consumers hold", origin.node,
        type == COMMAND_RELEASE ? "is silent" : "was removed");
    wire_store64(body, origin.session);
    (void)replicated_command(replica->service, type, body, sizeof body, NULL);
}

/* A digest is a change too, but none follows it, so an idle cluster writes nothing. */
static void request_digest(struct replica *replica)
{
    struct machine *machine = &replica->machine;
    pthread_mutex_lock(&machine->mutex);
    bool is_due = machine->level >= LEVEL_DIGESTS && machine->applied_index > machine->digests[0].index;
    pthread_mutex_unlock(&machine->mutex);
    if (is_due)
        (void)replicated_command(replica->service, COMMAND_DIGEST, NULL, 0, NULL);
}

/* Repeats a barrier until one gets through. The first one also ends the session of this node's previous run. */
static void await_majority(struct replica *replica)
{
    bool warned = false;
    while (!replica_is_stopping(replica)) {
        if (!warned && outbox_is_stalled(replica->outbox)) {
            say(SAY_WARN, "a majority of the cluster does not answer: writes fail, and reads may be out of date");
            warned = true;
        }
        if (replicated_command(replica->service, COMMAND_BARRIER, NULL, 0, NULL) == WALRUS_OK) {
            if (warned)
                say(SAY_INFO, "a majority of the cluster answers again");
            return;
        }
    }
}

void *upkeep_run(void *argument)
{
    struct replica *replica = argument;
    uint64_t retention_ms = monotonic_ms();
    uint64_t digest_ms = retention_ms;
    bool hurries = false;
    await_majority(replica);
    while (replica_wait(replica, hurries ? LOOK_INTERVAL_MS : replica_pace_ms(replica, LOOK_INTERVAL_MS))) {
        hurries = false;
        if (outbox_is_stalled(replica->outbox))
            await_majority(replica);
        if (!may_decide(replica))
            continue;
        hurries = end_leases(replica);
        end_session(replica);
        if (monotonic_ms() >= digest_ms + DIGEST_INTERVAL_MS) {
            request_digest(replica);
            digest_ms = monotonic_ms();
        }
        if (upkeep_is_retention_due(replica, retention_ms)) {
            apply_retention(replica, NULL, NULL);
            retention_ms = monotonic_ms();
        }
    }
    return NULL;
}
