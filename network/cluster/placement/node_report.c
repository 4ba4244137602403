#include "network/cluster/placement/node_report.h"

#include <stdio.h>
#include <stdlib.h>

#include "network/cluster/monitor/status.h"
#include "network/remote/router/directory_calls.h"

/* A node has one replica of each shard and of the directory. The limit bounds what a peer can make this node allocate.
 */
#define COPIES_ON_NODE_MAX (SHARDS_MAX + 1)

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static size_t count_copies(const json_t *array)
{
    return json_array_size(array) < COPIES_ON_NODE_MAX ? json_array_size(array) : COPIES_ON_NODE_MAX;
}

static void read_open(json_t *status, struct open_copy *copy)
{
    copy->shard = number_of(status, "shard");
    copy->group_id = number_of(status, "group");
    copy->bytes = number_of(status, "bytes");
    copy->topic_count = number_of(status, "topics");
    copy->level = number_of(json_object_get(status, "peer"), "group_level");
    copy->status = status;
    status_read(status, &copy->report, &copy->roster);
}

/* A census lists numbers, and a survey lists objects. */
static struct stored_copy read_stored(const json_t *item)
{
    if (json_is_integer(item))
        return (struct stored_copy){(uint64_t)json_integer_value(item)};
    return (struct stored_copy){number_of(item, "shard"), number_of(item, "group")};
}

bool node_report_read(json_t *answer, struct node_report *report)
{
    const char *zone = json_string_value(json_object_get(answer, "zone"));
    const char *address = json_string_value(json_object_get(answer, "client_address"));
    const json_t *open = json_object_get(answer, "replicas");
    const json_t *stored = json_object_get(answer, "stored");
    *report = (struct node_report){.answer = answer,
                                   .is_complete = zone != NULL && address != NULL,
                                   .is_sharded = json_is_true(json_object_get(answer, "sharded")),
                                   .free_bytes = number_of(answer, "free_bytes"),
                                   .total_bytes = number_of(answer, "total_bytes"),
                                   .open = calloc(count_copies(open) + 1, sizeof *report->open),
                                   .stored = calloc(count_copies(stored) + 1, sizeof *report->stored)};
    if (report->open == NULL || report->stored == NULL)
        return false;
    if (report->is_complete) {
        (void)snprintf(report->zone, sizeof report->zone, "%s", zone);
        (void)snprintf(report->client_address, sizeof report->client_address, "%s", address);
    }
    report->open_count = count_copies(open);
    for (size_t i = 0; i < report->open_count; i++)
        read_open(json_array_get(open, i), &report->open[i]);
    report->stored_count = count_copies(stored);
    for (size_t i = 0; i < report->stored_count; i++)
        report->stored[i] = read_stored(json_array_get(stored, i));
    return true;
}

void node_report_free(struct node_report *report)
{
    json_decref(report->answer);
    free(report->open);
    free(report->stored);
    *report = (struct node_report){0};
}

static bool lists_shard(const struct node_report *report, const char *name, uint64_t shard)
{
    const json_t *shards = json_object_get(report->answer, name);
    for (size_t i = 0; i < count_copies(shards); i++) {
        if ((uint64_t)json_integer_value(json_array_get(shards, i)) == shard)
            return true;
    }
    return false;
}

bool node_report_is_opening(const struct node_report *report, uint64_t shard)
{
    return lists_shard(report, "opening", shard);
}

bool node_report_awaits_layout(const struct node_report *report, uint64_t shard)
{
    return lists_shard(report, "awaiting_layout", shard);
}

const struct open_copy *node_report_find(const struct node_report *report, uint64_t shard, uint64_t group_id)
{
    for (size_t i = 0; group_id != 0 && i < report->open_count; i++) {
        if (report->open[i].shard == shard && report->open[i].group_id == group_id)
            return &report->open[i];
    }
    return NULL;
}
