#include "service/cluster/recovery/recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/random_id.h"
#include "service/base/say.h"
#include "service/cluster/recovery/survey.h"
#include "service/report/json_value.h"

#define LOOK_INTERVAL_MS 100
#define ELECTION_TIMEOUTS 3 /* in which a group with a majority elects a leader by itself */
#define PATIENCE_MS 15000   /* for answers that may change; a peer notices within this time that a node is silent */
#define ATTEMPTS_MAX 8

struct recovery {
    const struct recovery_host *host;
    struct walrus_error *error;
    unsigned allowed_count;
    uint64_t allowed[MEMBERS_MAX]; /* the nodes that the operator has agreed to give up */
    bool has_frozen;               /* some replica, perhaps */
    uint64_t frozen_for[SHARDS_MAX + 1];
    struct survey survey;
    struct layout layout;
    struct recovery_plan plan;
};

/* ---- looking ---- */

/* Without a leader, the directory has only this node's last layout. That is good enough for the first step. */
static enum walrus_code make_plan(struct recovery *recovery, bool is_current)
{
    const struct recovery_host *host = recovery->host;
    struct peer_visit visit;
    struct replica *directory = recovery_borrow_widest(host, &visit);
    enum walrus_code code = directory != NULL
                                ? layout_read(directory->service, is_current, &recovery->layout, recovery->error)
                                : service_fail(recovery->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "this node is stopping");
    peer_port_return(*host->port, &visit);
    if (code != WALRUS_OK)
        return code == WALRUS_E_TIMED_OUT ? WALRUS_E_WOULD_BLOCK : code;
    return recovery_plan_make(&recovery->survey, &recovery->layout, &recovery->plan, recovery->error);
}

static enum walrus_code look_once(struct recovery *recovery)
{
    enum walrus_code code = survey_take(recovery->host, &recovery->survey, recovery->error);
    if (code == WALRUS_OK)
        code = recovery_plan_make(&recovery->survey, NULL, &recovery->plan, recovery->error);
    if (code != WALRUS_OK || recovery->survey.widest_shard != DIRECTORY_SHARD)
        return code;
    return make_plan(recovery, !recovery->plan.has_work);
}

/* Returns false if the node is stopping, or the time has come. */
static bool pause_until(const struct recovery *recovery, uint64_t end_ms)
{
    if (*recovery->host->stopping || monotonic_ms() >= end_ms)
        return false;
    sleep_ms(LOOK_INTERVAL_MS);
    return true;
}

static enum walrus_code look(struct recovery *recovery)
{
    uint64_t end_ms = monotonic_ms() + PATIENCE_MS;
    enum walrus_code code = look_once(recovery);
    while (code == WALRUS_E_WOULD_BLOCK && pause_until(recovery, end_ms))
        code = look_once(recovery);
    return code;
}

/* Gives elections, a node that is restarting and another operator's recovery the time to end. */
static enum walrus_code look_after_elections(struct recovery *recovery)
{
    uint64_t end_ms = monotonic_ms() + ELECTION_TIMEOUTS * recovery->host->config->election_timeout_ms;
    enum walrus_code code = look(recovery);
    while (code == WALRUS_OK && recovery->plan.has_work && pause_until(recovery, end_ms))
        code = look(recovery);
    return code;
}

/* ---- the steps ---- */

static enum walrus_code check_allowed(const struct recovery *recovery)
{
    const struct recovery_plan *plan = &recovery->plan;
    for (unsigned i = 0; i < plan->given_up_count; i++) {
        bool is_allowed = false;
        for (unsigned j = 0; j < recovery->allowed_count; j++)
            is_allowed |= recovery->allowed[j] == plan->given_up[i];
        if (!is_allowed)
            return service_fail(recovery->error, WALRUS_E_INVALID, EINVAL,
                                "node %" PRIu64 " has dropped out, and the plan did not give it up; start it again if "
                                "you can, and repeat this command",
                                plan->given_up[i]);
    }
    return WALRUS_OK;
}

static enum walrus_code tell(struct recovery *recovery, uint64_t node, const struct peer_call *call)
{
    enum walrus_code code =
        recovery_call(recovery->host, &survey_find_node(&recovery->survey, node)->member, call, NULL, recovery->error);
    return peer_may_recover(code) ? WALRUS_E_WOULD_BLOCK : code;
}

/* All recoveries ask in the order of the ids, so the first node decides between two of them. */
static enum walrus_code freeze(struct recovery *recovery, const struct group_plan *group)
{
    const struct peer_call call = {CALL_RECOVERY, {RECOVERY_FREEZE, group->shard, group->group_id, group->next.number}};
    enum walrus_code code = WALRUS_OK;
    recovery->has_frozen = true;
    for (unsigned i = 0; code == WALRUS_OK && i < group->copy_count; i++)
        code = tell(recovery, group->copies[i], &call);
    recovery->frozen_for[group->shard] = code == WALRUS_OK ? group->next.number : 0;
    return code;
}

/* The recovery is decided once the winner has stored the generation. The others would also hear of it from there. */
static enum walrus_code conclude(struct recovery *recovery, const struct group_plan *group)
{
    const struct report *winner = &group->winner->report;
    struct peer_call call = {CALL_RECOVERY, {RECOVERY_LEAD, group->shard, group->group_id, winner->last_index}};
    if (group->frozen_for != recovery->frozen_for[group->shard])
        return service_fail(recovery->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "another recovery is running");
    call.generation = group->next;
    call.generation.number = group->frozen_for;
    call.generation.id = random_id();
    enum walrus_code code = tell(recovery, winner->id, &call);
    call.arguments[0] = RECOVERY_FOLLOW;
    for (unsigned i = 0; code == WALRUS_OK && i < group->next.survivor_count; i++) {
        if (group->next.survivors[i] != winner->id)
            (void)tell(recovery, group->next.survivors[i], &call);
    }
    return code;
}

static bool is_ours(const struct recovery *recovery, const struct group_plan *group)
{
    return group->need == GROUP_NEEDS_RECOVERY && recovery->frozen_for[group->shard] != 0;
}

static enum walrus_code await_leaders(struct recovery *recovery)
{
    uint64_t end_ms = monotonic_ms() + recovery->host->config->write_timeout_ms;
    enum walrus_code code = WALRUS_OK;
    bool waits = true;
    while (code == WALRUS_OK && waits && pause_until(recovery, end_ms)) {
        code = look(recovery);
        waits = false;
        for (unsigned i = 0; code == WALRUS_OK && i < recovery->plan.group_count; i++)
            waits |= is_ours(recovery, &recovery->plan.groups[i]);
    }
    return code;
}

/* The logs are compared again after the freeze, because only then they cannot change. */
static enum walrus_code recover_groups(struct recovery *recovery, unsigned count)
{
    struct recovery_plan *plan = &recovery->plan;
    enum walrus_code code = WALRUS_OK;
    memset(recovery->frozen_for, 0, sizeof recovery->frozen_for);
    for (unsigned i = 0; code == WALRUS_OK && i < count; i++) {
        if (plan->groups[i].need == GROUP_NEEDS_RECOVERY)
            code = freeze(recovery, &plan->groups[i]);
    }
    if (code == WALRUS_OK)
        code = look(recovery);
    if (code == WALRUS_OK)
        code = check_allowed(recovery);
    for (unsigned i = 0; code == WALRUS_OK && i < plan->group_count; i++) {
        if (is_ours(recovery, &plan->groups[i]))
            code = conclude(recovery, &plan->groups[i]);
    }
    return code == WALRUS_OK ? await_leaders(recovery) : code;
}

/* A shard that another operator has restored meanwhile has another Raft group. */
static enum walrus_code mark_lost(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct recovery_plan *plan = context;
    enum walrus_code code = WALRUS_E_EXISTS;
    (void)error;
    for (const struct group_plan *group = plan->groups; group < plan->groups + plan->group_count; group++) {
        if (group->need != GROUP_IS_LOST || layout->shards[group->shard].group_id != group->group_id)
            continue;
        layout_give_up_copies(&layout->shards[group->shard]);
        code = WALRUS_OK;
    }
    return code;
}

/* The survey must be newer than the layout, or a shard that was founded in between would look lost. */
static enum walrus_code give_up_lost_shards(struct recovery *recovery)
{
    struct peer_visit visit;
    enum walrus_code code = survey_take(recovery->host, &recovery->survey, recovery->error);
    if (code == WALRUS_OK)
        code = recovery_plan_make(&recovery->survey, &recovery->layout, &recovery->plan, recovery->error);
    if (code != WALRUS_OK || recovery->plan.given_up_count > 0)
        return code;
    struct replica *directory = recovery_borrow_widest(recovery->host, &visit);
    if (directory != NULL)
        code = layout_update(directory->service, mark_lost, &recovery->plan, recovery->error);
    peer_port_return(*recovery->host->port, &visit);
    return code == WALRUS_E_TIMED_OUT ? WALRUS_E_WOULD_BLOCK : code;
}

/* The group of all nodes comes first: it shuts the lost nodes out, and has the current list of shards. */
static enum walrus_code take_step(struct recovery *recovery)
{
    const struct recovery_plan *plan = &recovery->plan;
    enum walrus_code code = check_allowed(recovery);
    if (code != WALRUS_OK)
        return code;
    if (plan->groups[0].need == GROUP_NEEDS_RECOVERY)
        return recover_groups(recovery, 1);
    for (unsigned i = 0; i < plan->group_count; i++) {
        if (plan->groups[i].need == GROUP_NEEDS_RECOVERY)
            return recover_groups(recovery, plan->group_count);
    }
    code = give_up_lost_shards(recovery);
    return code == WALRUS_OK ? look(recovery) : code;
}

/* Until the other survivors vote, a write is on one disk only. One that has much to copy is not waited for. */
static void await_votes(struct recovery *recovery)
{
    uint64_t end_ms = monotonic_ms() + recovery->host->config->write_timeout_ms;
    bool is_settled = false;
    while (!is_settled && pause_until(recovery, end_ms) && look_once(recovery) == WALRUS_OK) {
        is_settled = true;
        for (unsigned i = 0; i < recovery->plan.group_count; i++)
            is_settled &= recovery->plan.groups[i].is_settled || recovery->plan.groups[i].need == GROUP_IS_MISSING;
    }
}

static enum walrus_code carry_out(struct recovery *recovery)
{
    enum walrus_code code = look_after_elections(recovery);
    for (unsigned attempt = 0; code == WALRUS_OK && recovery->plan.has_work; attempt++) {
        if (attempt == ATTEMPTS_MAX || *recovery->host->stopping)
            return service_fail(recovery->error, WALRUS_E_WOULD_BLOCK, EAGAIN,
                                "the recovery has not ended; see the nodes' messages, and repeat this command");
        code = take_step(recovery);
        if (code != WALRUS_E_WOULD_BLOCK)
            continue;
        say(SAY_INFO, "the recovery will try again: %s", recovery->error->message);
        sleep_ms(random_id() % recovery->host->config->election_timeout_ms); /* so that two operators take turns */
        code = look_after_elections(recovery);
    }
    return code;
}

/* ---- the requests ---- */

static json_t *describe_ids(const uint64_t *ids, unsigned count)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < count; i++)
        (void)json_array_append_new(array, json_integer((json_int_t)ids[i]));
    return array;
}

static json_t *describe_group(const struct group_plan *group)
{
    const struct report *winner = &group->winner->report;
    return json_pack("{s:I, s:I, s:I, s:I, s:o}", "shard", (json_int_t)group->shard, "winner", (json_int_t)winner->id,
                     "last_index", (json_int_t)winner->last_index, "last_term", (json_int_t)winner->last_term, "nodes",
                     describe_ids(group->next.survivors, group->next.survivor_count));
}

static json_t *describe_plan(const struct recovery *recovery)
{
    const struct recovery_plan *plan = &recovery->plan;
    json_t *groups = json_array();
    json_t *lost = json_array();
    for (const struct group_plan *group = plan->groups; group < plan->groups + plan->group_count; group++) {
        if (group->need == GROUP_NEEDS_RECOVERY)
            (void)json_array_append_new(groups, describe_group(group));
        else if (group->need != GROUP_WORKS)
            (void)json_array_append_new(lost, json_integer((json_int_t)group->shard));
    }
    return json_pack("{s:b, s:b, s:o, s:o, s:o}", "needed", plan->has_work, "sharded",
                     recovery->survey.widest_shard == DIRECTORY_SHARD, "given_up",
                     describe_ids(plan->given_up, plan->given_up_count), "groups", groups, "lost_shards", lost);
}

static enum walrus_code parse_allowed(struct recovery *recovery, const struct walrus_slice *argument)
{
    char text[MEMBERS_MAX * 24];
    char *rest = NULL;
    if (argument->length >= sizeof text)
        return service_fail(recovery->error, WALRUS_E_INVALID, EINVAL, "the list of nodes is too long");
    memcpy(text, argument->data, argument->length);
    text[argument->length] = '\0';
    enum walrus_code code = WALRUS_OK;
    for (char *word = strtok_r(text, " ", &rest);
         code == WALRUS_OK && word != NULL && recovery->allowed_count < MEMBERS_MAX; word = strtok_r(NULL, " ", &rest))
        code = walrus_count_parse(word, &recovery->allowed[recovery->allowed_count++], recovery->error);
    return code;
}

/* Without `allowed`, it only plans. Either way, the reply is the plan that remains. */
static enum walrus_code answer(const struct recovery_host *host, const struct walrus_slice *allowed,
                               struct service_reply *reply, struct walrus_error *error)
{
    struct buffer text = {0};
    struct recovery *recovery = calloc(1, sizeof *recovery);
    if (recovery == NULL)
        return service_fail_memory(error, "plan a recovery");
    recovery->host = host;
    recovery->error = error;
    enum walrus_code code = allowed != NULL ? parse_allowed(recovery, allowed) : look_after_elections(recovery);
    if (code == WALRUS_OK && allowed != NULL)
        code = carry_out(recovery);
    if (code != WALRUS_OK && recovery->has_frozen) {
        const struct walrus_error cause = *error;
        (void)service_fail(error, code, cause.system_errno, "%s; writes may fail until this command succeeds",
                           cause.message);
    }
    if (code == WALRUS_OK)
        json_add(&text, describe_plan(recovery));
    if (code == WALRUS_OK && allowed != NULL)
        await_votes(recovery);
    survey_clear(&recovery->survey);
    free(recovery);
    reply->data = text.bytes;
    reply->length = text.length;
    if (code != WALRUS_OK)
        error->code = code;
    return text.failed ? service_fail_memory(error, "plan a recovery") : code;
}

static enum walrus_code on_plan(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                struct walrus_error *error)
{
    (void)argument;
    return answer(context, NULL, reply, error);
}

static enum walrus_code on_recover(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                   struct walrus_error *error)
{
    return answer(context, argument, reply, error);
}

enum walrus_code recovery_offer(struct recovery_host *host, struct service *service, struct walrus_error *error)
{
    const struct service_offer plan = {CLUSTER_PLAN_REQUEST, .handle = on_plan, .context = host};
    const struct service_offer recover = {CLUSTER_RECOVER_REQUEST, .changes = true, .handle = on_recover,
                                          .context = host};
    enum walrus_code code = service_offer(service, &plan, error);
    return code == WALRUS_OK ? service_offer(service, &recover, error) : code;
}
