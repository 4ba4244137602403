/*
 * scenario_puppets.c - each end of the network protocol by itself, while a drill plays the other end.
 *
 * The drill orders every message, so one seed reaches races that real nodes show too seldom.
 */
#include "tests/simulation/puppets/puppet.h"

static void configure(void)
{
    struct sim_settings *settings = &sim.settings;
    settings->first_node_count = settings->node_count = 1;
    settings->has_common_faults = settings->changes_members = settings->loses_files = false;
    settings->stops_in_founding = settings->loses_unsynced_writes = false;
    settings->fault_ms = 0;
    settings->topic_count = settings->situation_count = settings->pause_odds = 0;
}

static void finish(void)
{
    drill_begin();
    drill_hold_down(&sim.nodes[0]);
    drill_client_calls();
    drill_client_cursors();
    drill_client_links();
    drill_client_reading();
    drill_client_topics();
    drill_gateway();
}

const struct scenario puppets_scenario = {.name = "puppets", .configure = configure, .finish = finish};
