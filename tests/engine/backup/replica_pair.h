/* replica_pair.h - a donor and a node with different block sizes, for tests of merges. */
#ifndef WALRUS_TESTS_REPLICA_PAIR_H
#define WALRUS_TESTS_REPLICA_PAIR_H

#include <walrus/walrus_replica.h>
#include <walrus/walrus_undo.h>

#include "packed.h"

#define TOPICS 3

static const char *const names[TOPICS] = {"a", "b", "c"};

struct replica {
    char directory[300];
    struct walrus_options options;
    struct walrus_log *log;
    bool packs;
    bool starts_at_level_4; /* the test raises the level later */
};

struct pair {
    struct replica donor, node;
    uint64_t seed;
    uint64_t copied_bytes;
    struct walrus_point_source source;
    uint64_t read_count;        /* from the donor, in the last merge */
    struct walrus_point *image; /* of the node, or NULL; it keeps plain blocks beside their packs */
};

HELPER void open_replica(struct replica *replica)
{
    OK(walrus_open_replica(&replica->options, &replica->log, &failure));
    pack_only_on_demand(replica->log);
    if (!replica->starts_at_level_4)
        walrus_replica_set_level(replica->log, 5);
}

HELPER void begin_replica(struct temp_log *temp, struct replica *replica, const char *name, uint64_t block_bytes)
{
    (void)snprintf(replica->directory, sizeof replica->directory, "%s/%s", temp->dir, name);
    replica->options = temp->options;
    replica->options.data_dir = replica->directory;
    replica->options.block_bytes_max = block_bytes;
    replica->options.segment_bytes = 256 << 10;
    open_replica(replica);
}

HELPER void begin_at_level(void **state, struct pair *pair, unsigned level)
{
    *pair = (struct pair){.seed = random_seed("merge")};
    pair->donor.starts_at_level_4 = pair->node.starts_at_level_4 = level == 4;
    begin_replica(*state, &pair->donor, "donor", 4096);
    begin_replica(*state, &pair->node, "node", 16384);
}

HELPER void begin(void **state, struct pair *pair)
{
    begin_at_level(state, pair, 5);
}

HELPER void end(struct pair *pair)
{
    OK(walrus_close(pair->donor.log, &failure));
    OK(walrus_close(pair->node.log, &failure));
}

HELPER bool exists(struct replica *replica, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(replica->log, name, &node, NULL) == WALRUS_OK;
}

HELPER struct walrus_topic *topic_of(struct replica *replica, size_t index)
{
    struct walrus_topic *topic = NULL;
    const struct walrus_topic_settings settings = {.attributes = {.mode = 0644}, .framing = WALRUS_FRAMING_WRITE};
    const char *name = index == 2 && exists(replica, "c/0") ? "c/0" : names[index];
    if (!exists(replica, name))
        (void)walrus_topic_restore(replica->log, name, 0, NULL, NULL);
    OK(walrus_topic_open(replica->log, name, WALRUS_CREATE, &settings, &topic, &failure));
    return topic;
}

HELPER unsigned count_findings(struct replica *replica)
{
    unsigned count = 0;
    for (struct walrus_scrub scrub = {0}; !scrub.complete;)
        count += walrus_scrub_step(replica->log, &scrub, 10000, NULL) != WALRUS_OK;
    return count;
}

HELPER enum walrus_code note_progress(void *context, const struct walrus_copy_progress *progress,
                                      struct walrus_error *error)
{
    (void)error;
    ((struct pair *)context)->copied_bytes = progress->total_bytes;
    return WALRUS_OK;
}

HELPER bool distrusts_all(void *context, uint64_t segment)
{
    (void)context, (void)segment;
    return true;
}

HELPER enum walrus_code read_counted(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                     struct walrus_error *error)
{
    struct pair *pair = context;
    pair->read_count++;
    return pair->source.read(pair->source.context, segment, offset, buffer, size, error);
}

HELPER void restart_at(struct replica *replica, struct walrus_slice manifest)
{
    OK(walrus_close(replica->log, &failure));
    OK(walrus_point_restore(replica->directory, manifest, &failure));
    open_replica(replica);
    OK(walrus_point_check(replica->log, manifest, &failure));
}

/* A repair keeps the node's state. Otherwise the node gets the donor's. */
HELPER enum walrus_code merge(struct pair *pair, bool repairs)
{
    struct walrus_point *donated = NULL, *own = NULL;
    void *manifest = NULL;
    size_t size = 0;
    OK(walrus_point_create(pair->donor.log, &donated, &failure));
    OK(walrus_point_create(pair->node.log, &own, &failure));
    struct walrus_merge request = {.state = walrus_point_manifest(repairs ? own : donated),
                                   .copy = {.manifest = walrus_point_manifest(donated),
                                            .destination = pair->node.directory,
                                            .progress = note_progress,
                                            .context = pair},
                                   .distrusts = repairs ? distrusts_all : NULL};
    OK(walrus_point_source_open(pair->donor.directory, NULL, &pair->source, &failure));
    request.copy.source = (struct walrus_point_source){.read = read_counted, .context = pair};
    pair->read_count = 0;
    enum walrus_code code = walrus_point_merge(&request, &manifest, &size, &failure);
    walrus_point_source_close(&pair->source);
    if (code == WALRUS_OK)
        walrus_point_preserve(pair->node.log);
    walrus_point_release(donated);
    walrus_point_release(own);
    walrus_point_release(pair->image);
    pair->image = NULL;
    if (code != WALRUS_OK)
        return code;
    restart_at(&pair->node, (struct walrus_slice){manifest, size});
    free(manifest);
    return code;
}

#endif
