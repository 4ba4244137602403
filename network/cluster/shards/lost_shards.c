#include "network/cluster/shards/lost_shards.h"

#include <errno.h>
#include <inttypes.h>

#include "network/cluster/replica/replica_files.h"
#include "network/cluster/shards/census.h"

struct loss {
    struct cluster_node *node;
    uint64_t id; /* of the node or the shard */
    bool *is_missing;
    bool abandons;
};

/* The census follows the layout that it judges, and the update fails if the layout has changed since. */
static enum walrus_code take_census(const struct loss *loss, const struct layout *layout, struct census **census,
                                    struct walrus_error *error)
{
    *census = census_take(loss->node, layout);
    return *census != NULL ? WALRUS_OK : service_fail_memory(error, "look for the copies of a shard");
}

/* A node that answers and has files of the shard, or 0. A node may have files without being wanted. */
static uint64_t find_holder(const struct census *census, uint64_t shard)
{
    for (unsigned i = 0; i < census->roster.count; i++) {
        const uint64_t member = census->roster.members[i].id;
        const struct node_report *report = &census->reports[i];
        for (size_t k = 0; k < report->stored_count; k++) {
            if (report->stored[k].shard == shard)
                return member;
        }
    }
    return 0;
}

/* A wanted node that does not answer, or 0. One that is no member may be a survivor that has not joined again yet. */
static uint64_t find_silent(const struct census *census, const struct layout_shard *place)
{
    for (unsigned i = 0; i < place->wanted_count; i++) {
        if (!census_has_answer(census, place->wanted[i]))
            return place->wanted[i];
    }
    return 0;
}

/* ---- a lost node ---- */

static void drop_wanted(struct layout_shard *place, uint64_t node)
{
    unsigned count = 0;
    for (unsigned i = 0; i < place->wanted_count; i++) {
        if (place->wanted[i] != node)
            place->wanted[count++] = place->wanted[i];
    }
    place->wanted_count = count;
}

static enum walrus_code forget_node(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct loss *loss = context;
    struct census *census = NULL;
    enum walrus_code code = take_census(loss, layout, &census, error);
    if (code != WALRUS_OK)
        return code;
    struct layout_node *gone = (struct layout_node *)layout_find_node(layout, loss->id);
    bool is_known = gone != NULL;
    if (gone != NULL)
        *gone = layout->nodes[--layout->node_count];
    for (unsigned id = FIRST_SHARD; id <= layout->shard_count; id++) {
        struct layout_shard *place = &layout->shards[id];
        loss->is_missing[id] = false;
        if (!layout_wants(place, loss->id))
            continue;
        is_known = true;
        uint64_t holder = find_holder(census, id);
        drop_wanted(place, loss->id);
        /* The shard was moving to the lost node, and stays where it is. */
        if (place->wanted_count == 0 && holder != 0 && place->group_id != 0)
            place->wanted[place->wanted_count++] = holder;
        /*
         * A missing shard may be restored or founded again, without the entries of its old Raft group. So it becomes
         * missing only if no node reports a copy, and no wanted node is silent and may still have one.
         */
        if (place->group_id != 0 && holder == 0 && find_silent(census, place) == 0) {
            layout_give_up_copies(place);
            loss->is_missing[id] = place->awaits_restore;
        }
    }
    census_free(census);
    return is_known ? WALRUS_OK
                    : service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no node %" PRIu64, loss->id);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): forget_node() writes to the array */
enum walrus_code lost_shards_forget_node(struct cluster_node *node, uint64_t lost, bool is_missing[SHARDS_MAX + 1],
                                         struct walrus_error *error)
{
    return layout_update(node->directory->service, forget_node, &(struct loss){node, lost, is_missing}, error);
}

/* ---- a lost shard ---- */

static enum walrus_code check_no_copy(const struct loss *loss, const struct layout *layout, struct walrus_error *error)
{
    struct census *census = NULL;
    enum walrus_code code = take_census(loss, layout, &census, error);
    if (code != WALRUS_OK)
        return code;
    uint64_t holder = find_holder(census, loss->id);
    uint64_t silent = find_silent(census, &layout->shards[loss->id]);
    census_free(census);
    if (holder != 0)
        return service_fail(error, WALRUS_E_BUSY, EBUSY, "node %" PRIu64 " has a copy of shard %" PRIu64, holder,
                            loss->id);
    if (silent != 0)
        return service_fail(error, WALRUS_E_BUSY, EBUSY,
                            "node %" PRIu64 " may have a copy of shard %" PRIu64 "; start it, or run 'walrus cluster "
                            "remove --force %" PRIu64 "' if it is lost",
                            silent, loss->id, silent);
    return WALRUS_OK;
}

static enum walrus_code give_up_shard(struct layout *layout, void *context, struct walrus_error *error)
{
    const struct loss *loss = context;
    if (loss->id < FIRST_SHARD || loss->id > layout->shard_count)
        return service_fail(error, WALRUS_E_NOT_FOUND, ENOENT, "the cluster has no shard %" PRIu64, loss->id);
    struct layout_shard *place = &layout->shards[loss->id];
    if (!place->awaits_restore) {
        if (place->group_id == 0)
            return service_fail(error, WALRUS_E_BUSY, EBUSY, "shard %" PRIu64 " is still starting", loss->id);
        enum walrus_code code = check_no_copy(loss, layout, error);
        if (code != WALRUS_OK)
            return code;
        layout_give_up_copies(place);
    }
    if (loss->abandons && place->awaits_restore) {
        place->wanted_count = 1;
        place->wanted[0] = loss->node->config.node_id;
    }
    return WALRUS_OK;
}

enum walrus_code lost_shards_mark_missing(struct cluster_node *node, uint64_t shard, struct walrus_error *error)
{
    return layout_update(node->directory->service, give_up_shard, &(struct loss){node, shard}, error);
}

enum walrus_code lost_shards_abandon(struct cluster_node *node, uint64_t shard, struct walrus_error *error)
{
    struct replica_files files;
    struct layout_shard place;
    replica_files_examine(node->dir, shard, &files);
    bool is_missing = node_place(node, shard, &place) && place.awaits_restore;
    bool is_under_way = is_missing && layout_wants(&place, node->config.node_id);
    if (!is_under_way && (files.was_member ? is_missing : files.has_log))
        return service_fail(error, WALRUS_E_BUSY, EBUSY,
                            "this node has a log of shard %" PRIu64 "; move its folder .shard-%" PRIu64
                            " away, or ask another node",
                            shard, shard);
    return layout_update(node->directory->service, give_up_shard, &(struct loss){node, shard, .abandons = true}, error);
}
