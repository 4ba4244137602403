/*
 * client_home.c - what a process stays with: its log, its cluster, and the newest generations that it has met.
 *
 * The clients of all shards share the home, and their link threads change it under the family's mutex. A node's own
 * client has no home, because the greeting between peers has checked all of this.
 */
#include "service/remote/client/client_state.h"

static struct client_home *home_of(const struct client *client)
{
    const struct client_config *config = &client->config;
    if (config->dial != NULL)
        return NULL;
    if (config->identity != NULL)
        return &config->identity->home;
    return config->family != NULL ? &config->family->home : NULL;
}

static void lock_home(const struct client *client)
{
    if (client->config.family != NULL)
        pthread_mutex_lock(&client->config.family->mutex);
}

static void unlock_home(const struct client *client)
{
    if (client->config.family != NULL)
        pthread_mutex_unlock(&client->config.family->mutex);
}

/* ---- generations ---- */

/* The home outlives the process, and has no room for every shard. */
static struct client_generation *shard_generation_of(struct client *client, struct client_home *home)
{
    if (client->config.shard <= GATEWAY_FIRST_SHARD)
        return &home->generations[client->config.shard];
    return &client->shard_generation;
}

static struct gateway_generation load(const struct client_generation *met)
{
    return (struct gateway_generation){
        .group = met->group, .number = met->number, .id = met->id, .former_group = met->former_group};
}

/* With this order of the stores, a kill in between leaves nothing that would refuse `offered`. */
static void advance(struct client_generation *met, struct gateway_generation offered)
{
    if (offered.group == 0)
        return;
    if (offered.group != met->group) {
        met->number = 0;
        met->id = 0;
        met->group = offered.group;
    }
    /* Only the node that was started with --recover is sure to know the former group. */
    if (offered.former_group != 0)
        met->former_group = offered.former_group;
    met->id = offered.id;
    met->number = offered.number;
}

static struct gateway_generations met_locked(struct client *client, struct client_home *home)
{
    return (struct gateway_generations){.shard = load(shard_generation_of(client, home)),
                                        .directory = load(&home->generations[GATEWAY_DIRECTORY_SHARD])};
}

/*
 * Version 0.2.3 names only its history, which is the id of the group XOR that of the generation. That shows whether the
 * group was ever recovered, but not how often.
 */
static struct gateway_generation infer_from_history(uint64_t group, uint64_t history, struct gateway_generation met)
{
    if (history == group)
        return (struct gateway_generation){.group = group};
    if (group == met.group && met.number > 0)
        return (struct gateway_generation){0};
    return (struct gateway_generation){.group = group, .number = 1, .id = history ^ group};
}

static struct gateway_generations offered_by(const struct client_greeting *greeting,
                                             const struct gateway_generations *met)
{
    const struct gateway_names *names = &greeting->names;
    struct gateway_generations offered = {0};
    if ((greeting->flags & GATEWAY_HAS_GENERATIONS) != 0)
        return greeting->generations;
    if (!greeting->is_cluster)
        return offered;
    if ((greeting->flags & GATEWAY_NAMED) == 0) { /* version 0.2.2 takes part in no recovery */
        offered.shard.group = met->shard.group;
        offered.directory.group = met->directory.group;
    } else if ((greeting->flags & GATEWAY_SHARDED) == 0) { /* the cluster's id is that of its only group */
        offered.shard = infer_from_history(names->cluster, names->history, met->shard);
    } else if (names->history == met->shard.group || names->history == met->shard.former_group) {
        offered.shard.group = names->history;
    }
    return offered;
}

static bool accept_generations(struct client *client, struct client_home *home, const struct client_greeting *greeting)
{
    lock_home(client);
    const struct gateway_generations met = met_locked(client, home);
    const struct gateway_generations offered = offered_by(greeting, &met);
    bool is_accepted = !gateway_generations_are_behind(&offered, &met);
    if (is_accepted) {
        advance(shard_generation_of(client, home), offered.shard);
        advance(&home->generations[GATEWAY_DIRECTORY_SHARD], offered.directory);
        client->node_directory = offered.directory;
    }
    unlock_home(client);
    return is_accepted;
}

/* ---- for the link thread ---- */

void home_put_wanted(struct client *client, struct buffer *hello)
{
    struct client_home *home = home_of(client);
    struct gateway_generations met = {0};
    if (home != NULL) {
        lock_home(client);
        met = met_locked(client, home);
        unlock_home(client);
    }
    wire_put_number(hello, home != NULL ? home->log : 0);
    wire_put_number(hello, home != NULL ? home->cluster : 0);
    gateway_generations_put(hello, &met);
}

bool home_accept(struct client *client, const struct client_greeting *greeting)
{
    const struct gateway_names *names = &greeting->names;
    struct client_home *home = home_of(client);
    if (home != NULL && !accept_generations(client, home, greeting))
        return false;
    /* The node has matched one name. The other may be new, as when a cluster was founded on the log. */
    if (home != NULL && names->log != 0)
        home->log = names->log;
    if (home != NULL && names->cluster != 0)
        home->cluster = names->cluster;
    client->has_new_history = client->has_new_history || names->history != client->history;
    client->history = names->history;
    return true;
}

/* It takes no lock, because a generation that is half stored can cost only a needless new connection. */
bool home_has_left_node(const struct client *client)
{
    const struct client_home *home = home_of(client);
    return home != NULL &&
           gateway_generation_is_behind(client->node_directory, load(&home->generations[GATEWAY_DIRECTORY_SHARD]));
}
