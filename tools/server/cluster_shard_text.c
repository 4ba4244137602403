#include "tools/server/cluster_shard_text.h"

#include <stdio.h>

#include "tools/cli/output.h"
#include "tools/server/cluster_ask.h"

#define NUMBER_MAX 24

static const char *id_text(long long id, char text[NUMBER_MAX])
{
    (void)snprintf(text, NUMBER_MAX, "%lld", id);
    return id != 0 ? text : "-";
}

/* The width of a column with this member of each object. */
static int width_of(const json_t *objects, const char *name, const char *heading)
{
    size_t width = strlen(heading);
    for (size_t i = 0; i < json_array_size(objects); i++) {
        size_t length = strlen(text_of(json_array_get(objects, i), name));
        width = length > width ? length : width;
    }
    return (int)width;
}

static long long count_shards(const json_t *status, const char *health)
{
    const json_t *shards = json_object_get(status, "shards");
    long long count = 0;
    for (size_t i = 0; i < json_array_size(shards); i++)
        count += has_text(json_array_get(shards, i), "health", health);
    return count;
}

static void print_heading(const json_t *status)
{
    static const char *const troubles[] = {"unavailable", "missing", "degraded", "starting", "moving"};
    long long count = (long long)json_array_size(json_object_get(status, "shards"));
    long long copies = number_of(status, "copies");
    out_printf(&std_out, "cluster %s, %lld %s with %lld %s: %lld ok", text_of(status, "cluster"), count,
               noun_for(count, "shard", "shards"), copies, noun_for(copies, "copy", "copies"),
               count_shards(status, "ok"));
    for (size_t i = 0; i < sizeof troubles / sizeof troubles[0]; i++) {
        if (count_shards(status, troubles[i]) > 0)
            out_printf(&std_out, ", %lld %s", count_shards(status, troubles[i]), troubles[i]);
    }
    out_printf(&std_out, "\ndirectory %s, term %lld, ", text_of(status, "directory"), number_of(status, "term"));
    if (number_of(status, "leader") != 0)
        out_printf(&std_out, "led by node %lld\n", number_of(status, "leader"));
    else
        out_printf(&std_out, "no leader\n");
}

/* What is wrong with a replica that answers, or NULL. */
static const char *trouble_of(const json_t *replica)
{
    if (!has_text(replica, "health", "ok"))
        return text_of(replica, "health");
    if (!flag_of(replica, "votes"))
        return "no vote";
    return flag_of(replica, "stale") ? "stale" : NULL;
}

/* ---- nodes ---- */

static long long count_led(const json_t *status, long long node)
{
    const json_t *shards = json_object_get(status, "shards");
    long long count = 0;
    for (size_t i = 0; i < json_array_size(shards); i++)
        count += number_of(json_array_get(shards, i), "leader") == node;
    return count;
}

static void print_nodes(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    int address_width = width_of(nodes, "address", "ADDRESS");
    int zone_width = width_of(nodes, "zone", "ZONE");
    out_printf(&std_out, "\n%-4s %-*s  %-*s  %-8s %6s %5s %6s %6s  %s\n", "NODE", address_width, "ADDRESS", zone_width,
               "ZONE", "DUTY", "SHARDS", "LEADS", "BYTES", "FREE", "CLIENTS");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        char bytes[NUMBER_TEXT_MAX];
        char free_bytes[NUMBER_TEXT_MAX];
        out_printf(&std_out, "%-4lld %-*s  %-*s  %-8s ", number_of(node, "id"), address_width, text_of(node, "address"),
                   zone_width, text_of(node, "zone"), text_of(node, "duty"));
        if (!node_answers(node)) {
            out_printf(&std_out, "%s\n", json_object_get(node, "shards") != NULL ? "starting" : "unreachable");
            continue;
        }
        const char *trouble = flag_of(node, "voter") ? trouble_of(node) : "joining";
        out_printf(&std_out, "%6lld %5lld %6s %6s  %s%s%s\n", number_of(node, "shards"),
                   count_led(status, number_of(node, "id")), bytes_text((double)number_of(node, "bytes"), bytes),
                   bytes_text((double)number_of(node, "free_bytes"), free_bytes), text_of(node, "client_address"),
                   trouble != NULL ? "  " : "", trouble != NULL ? trouble : "");
    }
}

/* ---- shards ---- */

static bool is_up(const json_t *status, long long id)
{
    const json_t *nodes = json_object_get(status, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (number_of(json_array_get(nodes, i), "id") == id)
            return node_answers(json_array_get(nodes, i));
    }
    return false;
}

/* A leaving voter still counts for the majority, so its trouble is the shard's. */
static const char *trouble_of_leaving(const json_t *status, const json_t *copy)
{
    if (!is_up(status, number_of(copy, "id")) || flag_of(copy, "wanted") || !flag_of(copy, "voter"))
        return NULL;
    return node_answers(copy) ? trouble_of(copy) : "no vote";
}

/* The state of a copy that is not simply in place, or NULL. */
static const char *state_of(const json_t *status, const json_t *copy)
{
    if (!is_up(status, number_of(copy, "id")))
        return "unreachable";
    if (!flag_of(copy, "wanted"))
        return "leaving";
    if (!flag_of(copy, "voter"))
        return number_of(copy, "catch_up_total_bytes") > 0 ? "copying" : "joining";
    if (!node_answers(copy))
        return "starting";
    if (trouble_of(copy) == NULL && number_of(copy, "catch_up_total_bytes") > 0)
        return "catching up";
    return trouble_of(copy);
}

static void print_copy(const json_t *status, const json_t *copy)
{
    const char *state = state_of(status, copy);
    const char *trouble = trouble_of_leaving(status, copy);
    long long total = number_of(copy, "catch_up_total_bytes");
    out_printf(&std_out, "%lld", number_of(copy, "id"));
    if (trouble != NULL)
        out_printf(&std_out, " (%s, %s)", state, trouble);
    else if (state != NULL && total > 0)
        out_printf(&std_out, " (%s %lld%%)", state, number_of(copy, "catch_up_bytes") * 100 / total);
    else if (state != NULL)
        out_printf(&std_out, " (%s)", state);
}

static void print_shards(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    out_printf(&std_out, "\n%-5s %-11s %6s %6s %6s %6s  %s\n", "SHARD", "HEALTH", "COPIES", "LEADER", "TOPICS", "BYTES",
               "NODES");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        const json_t *copies = json_object_get(shard, "nodes");
        char leader[NUMBER_MAX];
        char topics[NUMBER_MAX];
        char bytes[NUMBER_TEXT_MAX];
        bool is_known = false;
        for (size_t k = 0; k < json_array_size(copies); k++)
            is_known |= node_answers(json_array_get(copies, k));
        (void)snprintf(topics, sizeof topics, "%lld", number_of(shard, "topics"));
        out_printf(&std_out, "%-5lld %-11s %4lld/%lld %6s %6s %6s  %s", number_of(shard, "id"),
                   text_of(shard, "health"), number_of(shard, "sound_copies"), number_of(status, "copies"),
                   id_text(number_of(shard, "leader"), leader), is_known ? topics : "-",
                   is_known ? bytes_text((double)number_of(shard, "bytes"), bytes) : "-",
                   json_array_size(copies) == 0 ? "-" : "");
        for (size_t k = 0; k < json_array_size(copies); k++) {
            out_printf(&std_out, "%s", k > 0 ? ", " : "");
            print_copy(status, json_array_get(copies, k));
        }
        out_printf(&std_out, "\n");
    }
}

static void print_topics(const json_t *status)
{
    const json_t *topics = json_object_get(status, "topics");
    if (json_array_size(topics) > 0)
        out_printf(&std_out, "\n%-5s %15s  %12s  %s\n", "SHARD", "SEALED SEGMENTS", "OPEN ENTRIES", "TOPIC");
    for (size_t i = 0; i < json_array_size(topics); i++) {
        const json_t *topic = json_array_get(topics, i);
        out_printf(&std_out, "%-5lld %15lld  %12lld  %s\n", number_of(topic, "shard"),
                   number_of(topic, "sealed_segments"), number_of(topic, "open_entries"), text_of(topic, "topic"));
    }
}

/* ---- advice ---- */

/* A removal needs the directory's majority, and helps no shard that has lost its own. */
static void advise_on_silent_nodes(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    struct buffer ids = {0};
    long long count = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (json_object_get(json_array_get(nodes, i), "shards") == NULL)
            buffer_printf(&ids, "%s%lld", count++ > 0 ? ", " : "", number_of(json_array_get(nodes, i), "id"));
    }
    if (count > 0 && !ids.failed) {
        out_printf(&std_out, "\n%s %s %s again.\n", noun_for(count, "Node", "Nodes"), ids.chars,
                   noun_for(count, "does not answer, and keeps its shards. Start it",
                            "do not answer, and keep their shards. Start them"));
        if (number_of(status, "leader") != 0 && count_shards(status, "unavailable") == 0)
            out_printf(&std_out, "If %s lost for good, run 'walrus cluster remove %s' to replace its copies.\n",
                       noun_for(count, "it is", "one is"), noun_for(count, ids.chars, "ID"));
    }
    buffer_free(&ids);
}

/* A node that has lost its files has no copy, but can still be a voter. */
static bool is_in_a_shard(const json_t *status, long long node)
{
    const json_t *shards = json_object_get(status, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *copies = json_object_get(json_array_get(shards, i), "nodes");
        for (size_t k = 0; k < json_array_size(copies); k++) {
            if (number_of(json_array_get(copies, k), "id") == node)
                return true;
        }
    }
    return false;
}

static void advise_on_duties(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    long long serving = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *node = json_array_get(nodes, i);
        long long id = number_of(node, "id");
        serving += has_text(node, "duty", "serving");
        if (node_answers(node) && has_text(node, "duty", "draining") && number_of(node, "shards") == 0 &&
            !is_in_a_shard(status, id))
            out_printf(&std_out, "\nNode %lld is empty. Remove it, or run 'walrus cluster drain --cancel %lld'.\n", id,
                       id);
    }
    if (serving < number_of(status, "copies"))
        out_printf(&std_out, "\n%lld copies need as many nodes, but only %lld can take shards. Add a node.\n",
                   number_of(status, "copies"), serving);
}

void advise_on_level(const json_t *status)
{
    const json_t *nodes = json_object_get(status, "nodes");
    bool can_upgrade = number_of(status, "level") > 0;
    for (size_t i = 0; i < json_array_size(nodes); i++)
        can_upgrade = can_upgrade && number_of(json_array_get(nodes, i), "level") > number_of(status, "level");
    if (can_upgrade)
        out_printf(&std_out, "\nEvery node supports a level above %lld. Run 'walrus cluster upgrade' to use it.\n",
                   number_of(status, "level"));
    const json_t *shards = json_object_get(status, "shards");
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        if (number_of(shard, "level") != 0 && number_of(shard, "level") < number_of(status, "level"))
            out_printf(&std_out, "\nShard %lld is still at level %lld. It goes to level %lld when it has a majority.\n",
                       number_of(shard, "id"), number_of(shard, "level"), number_of(status, "level"));
    }
}

static bool has_starting_copy(const json_t *shard)
{
    const json_t *copies = json_object_get(shard, "nodes");
    for (size_t i = 0; i < json_array_size(copies); i++) {
        if (flag_of(json_array_get(copies, i), "starting"))
            return true;
    }
    return false;
}

/* After --recover of the directory, a shard may still have its majority on nodes that have not joined again. */
static void advise_on_shard(const json_t *status, const json_t *shard)
{
    long long id = number_of(shard, "id");
    if (has_text(shard, "health", "missing"))
        out_printf(&std_out,
                   "\nShard %lld is waiting for a node with its part of the backup. A node that refuses its part says "
                   "why\nin its messages. To give the shard's topics up instead, run 'walrus cluster abandon %lld'.\n",
                   id, id);
    if (!has_text(shard, "health", "unavailable"))
        return;
    if (number_of(shard, "recover_node") == 0 && !has_starting_copy(shard))
        out_printf(&std_out,
                   "\nNo copy of shard %lld answers, so its topics fail. Start one of its nodes.\n"
                   "If all copies are lost, restore it from a backup, or run 'walrus cluster abandon %lld'.\n",
                   id, id);
    else
        out_printf(&std_out, "\nShard %lld has no leader, so its topics fail.\n", id);
    if ((long long)json_array_size(json_object_get(shard, "nodes")) < number_of(status, "copies"))
        out_printf(&std_out,
                   "Some of its copies may be on nodes that are not members. Let every survivor join first.\n");
}

static void print_advice(const json_t *status)
{
    const json_t *shards = json_object_get(status, "shards");
    if (flag_of(status, "converting"))
        out_printf(&std_out, "\nThe conversion to shards is under way. New top-level names wait for its end.\n");
    advise_on_level(status);
    advise_on_silent_nodes(status);
    advise_on_duties(status);
    if (number_of(status, "leader") == 0)
        out_printf(&std_out,
                   "\nThe directory has no leader, so no top-level name can be created and no shard can move.\n");
    for (size_t i = 0; i < json_array_size(shards); i++)
        advise_on_shard(status, json_array_get(shards, i));
    if (number_of(status, "leader") == 0 || count_shards(status, "unavailable") > 0)
        out_printf(&std_out, "\nIf a majority is lost for good or has lost its files, run 'walrus cluster recover'.\n");
}

void print_sharded_status(const json_t *status)
{
    print_heading(status);
    print_nodes(status);
    print_shards(status);
    print_topics(status);
    print_advice(status);
}
