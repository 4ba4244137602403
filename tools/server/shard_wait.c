#include "tools/server/shard_wait.h"

#include <string.h>

#include "service/base/clock.h"
#include "tools/cli/progress.h"

#define LOOK_INTERVAL_MS 200
#define STALL_MS 15000

static const json_t *find_node(const json_t *holder, uint64_t id)
{
    const json_t *nodes = json_object_get(holder, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if ((uint64_t)number_of(json_array_get(nodes, i), "id") == id)
            return json_array_get(nodes, i);
    }
    return NULL;
}

static bool is_unsettled(const json_t *shard)
{
    const json_t *copies = json_object_get(shard, "nodes");
    bool is_open = number_of(shard, "leader") == 0 || strcmp(text_of(shard, "health"), "starting") == 0;
    for (size_t i = 0; i < json_array_size(copies); i++) {
        const json_t *copy = json_array_get(copies, i);
        is_open |= !json_is_true(json_object_get(copy, "wanted")) || !json_is_true(json_object_get(copy, "voter"));
    }
    return is_open;
}

size_t count_unsettled_shards(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(shards); i++)
        count += is_unsettled(json_array_get(shards, i));
    return count;
}

/* Older nodes report neither `votes` nor `health`. */
static bool is_sound_voter(const json_t *node)
{
    if (!flag_of(node, "voter") || !node_answers(node) || flag_of(node, "stale"))
        return false;
    if (json_is_false(json_object_get(node, "votes")))
        return false;
    return json_object_get(node, "health") == NULL || has_text(node, "health", "ok");
}

/* Whether a cluster or a shard has a leader, and keeps a majority if any one node fails. */
static bool is_redundant(const json_t *group)
{
    const json_t *nodes = json_object_get(group, "nodes");
    size_t voters = 0;
    size_t sound = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        voters += flag_of(json_array_get(nodes, i), "voter");
        sound += is_sound_voter(json_array_get(nodes, i));
    }
    const size_t majority = voters / 2 + 1;
    return number_of(group, "leader") != 0 && sound > majority;
}

/* Where a shard has no leader, its members are not known for sure. */
static bool holds_back(const struct shard_wait *wait, const json_t *shard)
{
    if (wait->goal == GOAL_STARTED)
        return strcmp(text_of(shard, "health"), "starting") == 0;
    if (wait->goal == GOAL_FOUNDED)
        return (uint64_t)number_of(shard, "id") == wait->shard && number_of(shard, "leader") == 0;
    if (wait->goal == GOAL_BALANCED)
        return is_unsettled(shard);
    if (wait->goal == GOAL_REDUNDANT)
        return !is_redundant(shard);
    return find_node(shard, wait->node) != NULL || number_of(shard, "leader") == 0;
}

struct look {
    bool is_done;
    size_t shards;
    size_t open_shards;
    uint64_t bytes; /* copied so far, of the copies under way */
    const json_t *first_open;
};

static struct look look_at(const struct shard_wait *wait, const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    struct look look = {.shards = json_array_size(shards)};
    for (size_t i = 0; i < look.shards; i++) {
        const json_t *shard = json_array_get(shards, i);
        const json_t *copies = json_object_get(shard, "nodes");
        for (size_t k = 0; k < json_array_size(copies); k++)
            look.bytes += (uint64_t)number_of(json_array_get(copies, k), "catch_up_bytes");
        if (holds_back(wait, shard) && look.open_shards++ == 0)
            look.first_open = shard;
    }
    if (wait->goal == GOAL_BALANCED)
        look.is_done = json_is_true(json_object_get(status, "balanced"));
    else if (wait->goal == GOAL_REDUNDANT)
        look.is_done = is_redundant(status) && look.open_shards == 0 && !flag_of(status, "converting");
    else if (wait->goal == GOAL_REMOVED)
        look.is_done = find_node(status, wait->node) == NULL;
    else
        look.is_done = look.shards > 0 && look.open_shards == 0 && !json_is_true(json_object_get(status, "converting"));
    return look;
}

static void explain(const struct cli *cli, const struct shard_wait *wait, const struct look *look)
{
    if (wait->goal == GOAL_REDUNDANT) {
        cli_note(cli, "still waiting: too few nodes are healthy and vote, and it takes at least three; see 'walrus "
                      "cluster status'");
        return;
    }
    const json_t *copies = json_object_get(look->first_open, "nodes");
    long long id = number_of(look->first_open, "id");
    for (size_t i = 0; i < json_array_size(copies); i++) {
        if (strcmp(text_of(json_array_get(copies, i), "role"), "unreachable") == 0) {
            cli_note(cli, "shard %lld is waiting for node %lld; start that node or remove it", id,
                     number_of(json_array_get(copies, i), "id"));
            return;
        }
    }
    if (look->first_open != NULL && number_of(look->first_open, "leader") == 0) {
        cli_note(cli, "shard %lld has no leader; see 'walrus cluster status'", id);
        return;
    }
    cli_note(cli, "nothing has moved for a while; a move needs a node with room, see 'walrus cluster status'");
}

/* Leaves `*status` NULL if the node has exited as expected. */
static int ask(const struct cli *cli, const struct shard_wait *wait, json_t **status)
{
    *status = NULL;
    if (!wait->ends_with_node)
        return cluster_ask(cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, status);
    (void)cluster_try(cli, CLUSTER_STATUS_REQUEST, CLUSTER_NODES_ONLY, status);
    return CLI_OK;
}

int shard_wait(const struct cli *cli, const struct shard_wait *wait)
{
    struct progress progress;
    struct look before = {0};
    uint64_t began_ms = monotonic_ms();
    uint64_t explain_ms = began_ms + STALL_MS;
    json_t *status = NULL;
    int code;
    progress_begin(&progress, "shards", false, 0);
    while ((code = ask(cli, wait, &status)) == CLI_OK && status != NULL) {
        const struct look look = look_at(wait, status);
        if (look.is_done)
            break;
        if (look.open_shards != before.open_shards || look.bytes != before.bytes)
            explain_ms = monotonic_ms() + STALL_MS;
        bool is_late = wait->timeout_ms != 0 && monotonic_ms() >= began_ms + wait->timeout_ms;
        if (monotonic_ms() >= explain_ms) {
            progress_hide(&progress);
            explain(cli, wait, &look);
            explain_ms = UINT64_MAX;
        }
        if (is_late) {
            progress_hide(&progress);
            code =
                cli_error(cli, CLI_TIMEOUT, "the time is up; the cluster %s",
                          wait->goal == GOAL_REDUNDANT ? "cannot survive the loss of a node yet" : "goes on by itself");
            break;
        }
        progress.total = look.shards;
        if (look.shards > 0)
            progress_update(&progress, look.shards - look.open_shards);
        before = look;
        json_decref(status);
        sleep_ms(LOOK_INTERVAL_MS);
    }
    progress_end(&progress);
    json_decref(status);
    return code;
}
