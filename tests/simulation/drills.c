#include "tests/simulation/drills.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "network/remote/router/directory_calls.h"

#define READ_BYTES (1 << 20)

void drill_begin(void)
{
    sim.settings.pause_odds = 0;
    sim.settings.spike_percent = 0;
    sim.settings.mishap_percent = 0;
    sim_sleep_ms(2 * sim_election_ms());
    sim_settle();
}

struct replica *drill_replica(const struct sim_node *node)
{
    for (const struct sim_replica *own = sim.replicas; own != NULL; own = own->next) {
        if (own->node == node)
            return own->replica;
    }
    return NULL;
}

struct sim_node *drill_leader(void)
{
    DRILL_AWAIT(sim_leader(FIRST_SHARD) != NULL, sim.settings.settle_ms, "no node leads");
    return sim_leader(FIRST_SHARD)->node;
}

struct sim_node *drill_next(const struct sim_node *node)
{
    return &sim.nodes[node->id % sim.settings.first_node_count];
}

void drill_isolate(const struct sim_node *node)
{
    sim_note("machine %" PRIu64 " is cut off", node != NULL ? node->id : 0);
    FOR_EACH_NODE(other)
    {
        if (other == node)
            continue;
        network_cut(node, other);
        network_cut(other, node);
    }
}

void drill_hold_down(struct sim_node *node)
{
    node_crash(node);
    node->restart_at_ms = SIM_NEVER;
}

/* ---- topics ---- */

struct topic_call {
    const char *name;
    const struct walrus_topic_settings *settings; /* to create it */
    enum walrus_code (*run)(struct service_topic *topic, struct topic_call *call);
    const char *text;
    uint64_t number;
    struct walrus_topic_info info;
    struct walrus_error error;
    enum walrus_code code;
};

static void run_call(struct sim_node *node, void *argument)
{
    struct topic_call *call = argument;
    struct service_topic *topic = NULL;
    call->code = service_topic_open(node->service, call->name, call->settings != NULL ? WALRUS_CREATE : 0,
                                    call->settings, &topic, &call->error);
    if (call->code != WALRUS_OK)
        return;
    if (call->run != NULL)
        call->code = call->run(topic, call);
    service_topic_close(topic);
}

static enum walrus_code call_on(struct sim_node *node, struct topic_call *call)
{
    if (!node_run(node, run_call, call))
        call->code = service_fail(&call->error, WALRUS_E_TIMED_OUT, ETIMEDOUT, "the node does not run");
    if (call->code != WALRUS_OK)
        sim_note("node %" PRIu64 " fails on topic %s: %s", node->id, call->name, call->error.message);
    return call->code;
}

/* An election can make a call time out even in a healthy cluster. Only for calls that may be repeated. */
static void insist_on(struct sim_node *node, struct topic_call *call)
{
    DRILL_AWAIT(call_on(node, call) != WALRUS_E_TIMED_OUT, sim.settings.settle_ms, "%s", call->error.message);
    SIM_CHECK(call->code == WALRUS_OK, "node %" PRIu64 " fails on topic %s: %s", node->id, call->name,
              call->error.message);
}

void drill_create_topic(const char *name, struct walrus_retention retention)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0600, .retention = retention};
    insist_on(node_pick_running(), &(struct topic_call){.name = name, .settings = &settings});
}

static enum walrus_code append(struct service_topic *topic, struct topic_call *call)
{
    char payload[DRILL_ENTRY_BYTES];
    memset(payload, '.', sizeof payload);
    (void)snprintf(payload, sizeof payload, "%s", call->text);
    return service_append(topic, payload, sizeof payload, 0, NULL, &call->error);
}

enum walrus_code drill_append(struct sim_node *node, const char *topic, const char *text)
{
    return call_on(node, &(struct topic_call){.name = topic, .run = append, .text = text});
}

static enum walrus_code trim(struct service_topic *topic, struct topic_call *call)
{
    return service_topic_trim(topic, call->number, &call->error);
}

enum walrus_code drill_trim(struct sim_node *node, const char *topic, uint64_t sequence)
{
    return call_on(node, &(struct topic_call){.name = topic, .run = trim, .number = sequence});
}

static enum walrus_code get_info(struct service_topic *topic, struct topic_call *call)
{
    return service_topic_info(topic, &call->info, &call->error);
}

struct walrus_topic_info drill_info(struct sim_node *node, const char *topic)
{
    struct topic_call call = {.name = topic, .run = get_info};
    insist_on(node, &call);
    return call.info;
}

static enum walrus_code read_all(struct service_topic *topic, struct topic_call *call)
{
    struct walrus_position position;
    struct walrus_entries entries = {0};
    enum walrus_code code = service_seek_sequence(topic, 0, &position, &call->error);
    call->number = 0;
    for (bool has_more = true; code == WALRUS_OK && has_more; has_more = entries.count > 0) {
        code = service_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = READ_BYTES}, &entries,
                                    &call->error);
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++, call->number++)
            SIM_CHECK(entries.items[i].length == DRILL_ENTRY_BYTES &&
                          strncmp(entries.items[i].data, call->text, DRILL_ENTRY_BYTES) == 0,
                      "entry %" PRIu64 " of topic %s is not what was appended", entries.items[i].sequence, call->name);
    }
    walrus_entries_free(&entries);
    return code;
}

uint64_t drill_read(struct sim_node *node, const char *topic, const char *text)
{
    struct topic_call call = {.name = topic, .run = read_all, .text = text};
    insist_on(node, &call);
    return call.number;
}
