/*
 * scenario_remote.c - drills of remote clients, first with the cluster and then with a single server.
 *
 * The run has no random faults, because each drill needs one exact fault at one moment of a call.
 */
#include "tests/simulation/remote/remote.h"
#include "tests/simulation/shard_checks.h"
#include "tests/simulation/shard_faults.h"

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 3;
    settings->has_common_faults = settings->changes_members = settings->loses_files = false;
    settings->stops_in_founding = settings->loses_unsynced_writes = false;
    settings->fault_ms = 0;
    settings->topic_count = 0;
    settings->remote_client_count = 1; /* the nodes then serve clients */
    settings->config.claim_timeout_ms = REMOTE_CLAIM_MS;
    settings->config.election_timeout_ms = 250;
    settings->config.write_timeout_ms = 2500;
    settings->config.raft_log_bytes = 1 << 20;
    settings->config.segment_entries = 0;
}

static void set_up(void)
{
    if (!sim_percent(40))
        return;
    operator_convert(2, 3);
    shard_checks_await_balance();
}

static void drill_any_host(struct sim_node *host, struct caller *admin)
{
    drill_retries(host, admin);
    drill_reads(host, admin);
    drill_rights(host, admin);
    drill_silence(host, admin);
}

static void finish(void)
{
    drill_begin();
    drill_lagging_node();
    struct caller *admin = caller_start(node_pick_running());
    drill_any_host(node_pick_running(), admin);
    caller_end(admin);
    drill_minority();
    FOR_EACH_NODE(node)
    drill_hold_down(node);

    struct sim_node *server = server_create();
    sim.settings.loses_unsynced_writes = true; /* for the checks of the session file's syncs */
    server_start();
    admin = caller_start(server);
    drill_any_host(server, admin);
    if (sim_percent(25))
        drill_expiry(server, admin);
    drill_restarts(server, admin);
}

const struct scenario remote_scenario = {.name = "remote",
                                         .weight = 2,
                                         .configure = configure,
                                         .set_up = set_up,
                                         .check = shard_checks_follow,
                                         .finish = finish};
