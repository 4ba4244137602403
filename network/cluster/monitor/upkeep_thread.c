/* upkeep_thread.c - carries out the actions of upkeep_step(), each of which may wait for the log or for a majority. */
#include "network/cluster/monitor/upkeep.h"

#include <stdio.h>

#include <walrus/walrus_budget.h>
#include <walrus/walrus_replica.h>
#include <walrus/walrus_retention.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "network/cluster/replica/clocks.h"
#include "network/cluster/replica/space.h"
#include "service/core/mutation_codec.h"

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
    /* A filter may only keep more than retention does. */
    INVARIANT(sequence <= expiry->sequence);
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

/* Puts the expiries that are due at this time into the outbox. Returns true if there were any. */
static bool send_expiries(struct replica *replica, uint64_t time_ns, upkeep_trim_filter *filter, void *context)
{
    struct service *service = replica->service;
    /* The version is read before the log, so that any change which the listing has missed cancels the expiries. */
    struct expiries expiries = {replica, replica->machine.policy_version, filter, context};
    /* 0 means that the voters have not agreed on a time. */
    INVARIANT(time_ns != 0);
    points_use_log(service->points);
    if (service->log != NULL && replica->space.disk_bytes != 0)
        walrus_replica_set_room(service->log, replica->space.room_bytes, replica->space.least_room_bytes);
    if (service->log != NULL)
        (void)walrus_expiry_list(service->log, time_ns, send_expiry, &expiries, NULL);
    points_leave_log(service->points);
    return expiries.sent;
}

void upkeep_trim_partitions(struct replica *replica, upkeep_trim_filter *filter, void *context)
{
    uint64_t time_ns = upkeep_may_decide(replica) ? clocks_agreed_ns(replica, clocks_own()) : 0;
    if (time_ns != 0 && send_expiries(replica, time_ns, filter, context))
        (void)replicated_command(replica->service, COMMAND_BARRIER, NULL, 0, NULL);
}

static uint64_t next_lease_end_ns(struct service *service)
{
    points_use_log(service->points);
    uint64_t end_ns = service->log != NULL ? walrus_consumers_next_deadline(service->log) : UINT64_MAX;
    points_leave_log(service->points);
    return end_ns;
}

static void look_for_undo(struct service *service, bool lacks_room)
{
    struct walrus_undo_info undo = {0};
    points_use_log(service->points);
    if (service->log != NULL) {
        if (lacks_room)
            walrus_replica_close_finished_blocks(service->log);
        (void)walrus_undo_info(service->log, &undo, NULL);
    }
    points_leave_log(service->points);
    if (undo.consumed_bytes + undo.deleted_bytes > 0)
        space_note_undo();
}

static void look_at_budgets(struct replica *replica)
{
    constexpr uint64_t LEAST_ROOM_BYTES = 4 << 20;
    struct service *service = replica->service;
    const bool lacks_room = replica->space.disk_bytes != 0 && replica->space.room_bytes < LEAST_ROOM_BYTES;
    points_use_log(service->points);
    const enum walrus_budget_need need =
        service->log != NULL ? walrus_replica_check_budgets(service->log, lacks_room) : WALRUS_HAS_NO_BUDGET;
    points_leave_log(service->points);
    replica->space.exceeds_budget = need == WALRUS_BUDGET_IS_DUE;
    if (need != WALRUS_HAS_NO_BUDGET && space_is_low(replica))
        space_note_undo();
}

static struct upkeep_event carry_out(struct replica *replica, const struct upkeep_action *action)
{
    struct service *service = replica->service;
    struct upkeep_event event = {.done = action->kind};
    uint8_t body[8];
    switch (action->kind) {
    case UPKEEP_WAIT:
        if (space_is_low(replica))
            look_for_undo(service, replica->space.least_room_bytes < WALRUS_LOW_ROOM_BYTES);
        look_at_budgets(replica);
        (void)replica_wait(replica, action->wait_ms);
        break;
    case UPKEEP_SEND:
        wire_store64(body, action->session);
        event.code = replicated_command(service, action->command, body, action->session != 0 ? sizeof body : 0, NULL);
        break;
    case UPKEEP_READ_LEASES:
        event.lease_end_ns = next_lease_end_ns(service);
        break;
    case UPKEEP_END_LEASES:
        event.code = service_submit(service, &(struct mutation){.kind = MUTATION_EXPIRE}, NULL);
        break;
    case UPKEEP_SEND_EXPIRIES:
        event.has_sent = send_expiries(replica, action->time_ns, NULL, NULL);
        break;
    }
    return event;
}

void *upkeep_run(void *argument)
{
    struct replica *replica = argument;
    struct upkeep upkeep;
    struct upkeep_event event = {.done = UPKEEP_WAIT};
    upkeep_init(&upkeep, replica, monotonic_ms());
    while (!replica_is_stopping(replica)) {
        const struct upkeep_action action = upkeep_step(&upkeep, &event, clocks_own());
        event = carry_out(replica, &action);
    }
    return NULL;
}
