#include "network/cluster/recovery/recovery.h"

#include <errno.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/random_id.h"
#include "network/cluster/recovery/survey.h"
#include "service/report/json_value.h"

/* ---- the actions of recovery_step.h ---- */

/* The step tries again after WALRUS_E_WOULD_BLOCK. */
static enum walrus_code read_layout(const struct recovery_host *host, struct recovery *recovery)
{
    struct peer_visit visit;
    struct replica *directory = recovery_borrow_widest(host, &visit);
    const enum read_mode mode = recovery->action.is_current ? READ_FRESH : READ_STALE;
    enum walrus_code code = directory != NULL
                                ? layout_read(directory->service, mode, &recovery->layout, recovery->error)
                                : service_fail(recovery->error, WALRUS_E_WOULD_BLOCK, EAGAIN, "this node is stopping");
    peer_port_return(*host->port, &visit);
    return code == WALRUS_E_TIMED_OUT ? WALRUS_E_WOULD_BLOCK : code;
}

static enum walrus_code mark_lost(const struct recovery_host *host, struct recovery *recovery)
{
    struct peer_visit visit;
    struct replica *directory = recovery_borrow_widest(host, &visit);
    enum walrus_code code = WALRUS_OK;
    if (directory != NULL)
        code = layout_update(directory->service, recovery_mark_lost, &recovery->plan, recovery->error);
    peer_port_return(*host->port, &visit);
    return code == WALRUS_E_TIMED_OUT ? WALRUS_E_WOULD_BLOCK : code;
}

static enum walrus_code call_node(const struct recovery_host *host, struct recovery *recovery)
{
    enum walrus_code code = recovery_call(host, recovery->action.member, &recovery->action.call, NULL, recovery->error);
    return peer_may_recover(code) ? WALRUS_E_WOULD_BLOCK : code;
}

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
    const bool may_be_incomplete = recovery_plan_may_be_incomplete(&recovery->survey, plan, recovery->config->node_id);
    return json_pack("{s:b, s:b, s:b, s:o, s:o, s:o}", "needed", plan->has_work, "may_be_incomplete", may_be_incomplete,
                     "sharded", recovery->survey.widest_shard == DIRECTORY_SHARD, "given_up",
                     describe_ids(plan->given_up, plan->given_up_count), "groups", groups, "lost_shards", lost);
}

static enum walrus_code carry_out(const struct recovery_host *host, struct recovery *recovery, struct buffer *reply)
{
    switch (recovery->action.deed) {
    case RECOVER_SURVEY:
        return survey_take(host, &recovery->survey, recovery->error);
    case RECOVER_READ_LAYOUT:
        return read_layout(host, recovery);
    case RECOVER_CALL:
        return call_node(host, recovery);
    case RECOVER_MARK_LOST:
        return mark_lost(host, recovery);
    case RECOVER_REPLY:
        json_add(reply, describe_plan(recovery));
        return WALRUS_OK;
    default:
        sleep_ms(recovery->action.sleep_ms);
        return WALRUS_OK;
    }
}

static enum walrus_code run(const struct recovery_host *host, struct recovery *recovery, struct buffer *reply)
{
    enum walrus_code code = WALRUS_OK;
    for (;;) {
        const struct recovery_event event = {code, *host->stopping, random_id()};
        const struct recovery_action *action = recovery_step(recovery, &event, monotonic_ms());
        if (action->deed == RECOVER_END)
            return action->code;
        code = carry_out(host, recovery, reply);
    }
}

/* ---- the requests ---- */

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
    recovery->config = host->config;
    recovery->error = error;
    recovery->only_plans = allowed == NULL;
    enum walrus_code code = allowed != NULL ? parse_allowed(recovery, allowed) : WALRUS_OK;
    if (code == WALRUS_OK)
        code = run(host, recovery, &text);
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
