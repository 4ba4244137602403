/*
 * client_home.c - what a process stays with: its log, its cluster, and the newest generations that it has met.
 *
 * The clients of all shards share the home, and their link threads change it under the family's mutex. A node's own
 * client has no home, because the greeting between peers has checked all of this.
 */
#include "network/remote/client/client_state.h"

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
static bool is_in_home(uint64_t shard)
{
    return shard <= GATEWAY_FIRST_SHARD;
}

static struct gateway_generation load(const struct client *client, const struct client_home *home, uint64_t shard)
{
    const struct client_generation *met = is_in_home(shard) ? &home->generations[shard] : &client->shard_generation;
    return (struct gateway_generation){.group = met->group,
                                       .number = met->number,
                                       .id = met->id,
                                       .former_group = met->former_group,
                                       .joined_ns = is_in_home(shard) ? home->joined_ns[shard] : 0};
}

/* The earliest time is the closest to the group's founding, and leaves the most room for a wrong clock. */
static void advance_time(_Atomic uint64_t *met_ns, uint64_t offered_ns)
{
    if (offered_ns != 0 && (*met_ns == 0 || offered_ns < *met_ns))
        *met_ns = offered_ns;
}

/* With this order of the stores, a kill in between leaves nothing that would refuse `offered`. */
static void advance(struct client *client, struct client_home *home, uint64_t shard, struct gateway_generation offered)
{
    struct client_generation *met = is_in_home(shard) ? &home->generations[shard] : &client->shard_generation;
    if (offered.group == 0)
        return;
    if (offered.group != met->group) {
        if (is_in_home(shard))
            home->joined_ns[shard] = 0;
        met->number = 0;
        met->id = 0;
        met->group = offered.group;
    }
    /* Only the node that was started with --recover is sure to know the former group. */
    if (offered.former_group != 0)
        met->former_group = offered.former_group;
    met->id = offered.id;
    met->number = offered.number;
    if (is_in_home(shard))
        advance_time(&home->joined_ns[shard], offered.joined_ns);
}

static struct gateway_generations met_locked(const struct client *client, const struct client_home *home)
{
    return (struct gateway_generations){.shard = load(client, home, client->config.shard),
                                        .directory = load(client, home, GATEWAY_DIRECTORY_SHARD)};
}

static bool accept_generations(struct client *client, struct client_home *home, const struct client_greeting *greeting)
{
    lock_home(client);
    const struct gateway_generations met = met_locked(client, home);
    const struct gateway_generations offered = greeting->generations;
    bool is_accepted = !gateway_generations_are_behind(&offered, &met);
    if (is_accepted) {
        advance(client, home, client->config.shard, offered.shard);
        advance(client, home, GATEWAY_DIRECTORY_SHARD, offered.directory);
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
           gateway_generation_is_behind(client->node_directory, load(client, home, GATEWAY_DIRECTORY_SHARD));
}
