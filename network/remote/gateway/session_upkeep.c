#include "network/remote/gateway/session_upkeep.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/invariant.h"
#include "service/base/say.h"

#define IDLE_TICK_MS_MAX 1000U
#define TICK_MS_MAX 200U
#define REPORTS_PER_TIMEOUT 4

static uint64_t report_interval_ms(const struct session_upkeep *upkeep)
{
    return upkeep->claim_timeout_ms / REPORTS_PER_TIMEOUT;
}

/* A node may have many shards, so those without clients tick slowly. */
static struct session_action rest(const struct session_upkeep *upkeep, const struct session_event *event)
{
    bool is_idle = !event->has_clients && upkeep->standing >= NODE_FOLLOWING;
    uint64_t most_ms = is_idle ? IDLE_TICK_MS_MAX : TICK_MS_MAX;
    return (struct session_action){.kind = SESSIONS_WAIT, .wait_ms = MIN(report_interval_ms(upkeep) / 2, most_ms)};
}

static struct session_action end_silent(struct session_upkeep *upkeep)
{
    struct session_action action = {.kind = SESSIONS_END_SILENT};
    if (upkeep->standing != NODE_LEADING ||
        !sessions_find_due(upkeep->sessions, upkeep->claim_timeout_ms, upkeep->history, &action.command))
        return (struct session_action){.kind = SESSIONS_END_OBSTACLES};
    return action;
}

/* The report comes before the search for silent clients, so that a leader does not overlook its own. */
static struct session_action report_heard(struct session_upkeep *upkeep, uint64_t now_ms)
{
    if (now_ms < upkeep->reported_ms + report_interval_ms(upkeep))
        return end_silent(upkeep);
    upkeep->reported_ms = now_ms;
    return (struct session_action){.kind = SESSIONS_REPORT_HEARD};
}

static void clear_if_announced(uint64_t node, const char *address, void *context)
{
    struct session_command *announcement = context;
    if (node == announcement->id && strcmp(address, announcement->text) == 0)
        announcement->id = 0;
}

static struct session_action announce(struct session_upkeep *upkeep, uint64_t now_ms)
{
    struct session_command announcement = {SESSION_ADDRESS, upkeep->node, .text = upkeep->client_address};
    if (upkeep->client_address == NULL)
        return report_heard(upkeep, now_ms);
    sessions_list_addresses(upkeep->sessions, clear_if_announced, &announcement);
    if (announcement.id == 0)
        return report_heard(upkeep, now_ms);
    return (struct session_action){.kind = SESSIONS_ANNOUNCE, .command = announcement};
}

static struct session_action begin_round(struct session_upkeep *upkeep, const struct session_event *event,
                                         uint64_t now_ms)
{
    upkeep->standing = event->standing;
    if (upkeep->standing < NODE_FOLLOWING)
        return rest(upkeep, event);
    /* Only the planned wait counts. While this node was suspended or busy, its clients were not silent. */
    sessions_tick(upkeep->sessions, upkeep->last.wait_ms);
    if (upkeep->must_catch_up)
        return (struct session_action){.kind = SESSIONS_CATCH_UP};
    return announce(upkeep, now_ms);
}

static struct session_action decide(struct session_upkeep *upkeep, const struct session_event *event, uint64_t now_ms)
{
    switch (event->done) {
    case SESSIONS_WAIT:
        return begin_round(upkeep, event, now_ms);
    case SESSIONS_CATCH_UP:
        upkeep->must_catch_up = event->code != WALRUS_OK;
        return announce(upkeep, now_ms);
    case SESSIONS_ANNOUNCE:
        return report_heard(upkeep, now_ms);
    case SESSIONS_REPORT_HEARD:
        return end_silent(upkeep);
    case SESSIONS_END_OBSTACLES:
        return rest(upkeep, event);
    case SESSIONS_END_SILENT:
        break;
    }
    if (event->code != WALRUS_OK)
        return (struct session_action){.kind = SESSIONS_END_OBSTACLES};
    say(SAY_DEBUG, "a client is silent, or has not come back since a recovery; %s",
        upkeep->last.command.verb == SESSION_END ? "its session has expired" : "giving back the entries that it holds");
    return end_silent(upkeep);
}

struct session_action session_upkeep_step(struct session_upkeep *upkeep, const struct session_event *event,
                                          uint64_t now_ms)
{
    INVARIANT(event->done == upkeep->last.kind);
    upkeep->history = event->history;
    upkeep->last = decide(upkeep, event, now_ms);
    /* Only a leader takes a client's jobs away, and a node that waits a whole timeout lets its clients lose theirs. */
    INVARIANT(upkeep->last.kind != SESSIONS_END_SILENT || upkeep->standing == NODE_LEADING);
    INVARIANT(upkeep->last.wait_ms <= report_interval_ms(upkeep));
    return upkeep->last;
}
