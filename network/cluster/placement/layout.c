#include "network/cluster/placement/layout.h"

#include <errno.h>
#include <stdlib.h>

#include "service/base/invariant.h"
#include "service/core/rows.h"

#define LAYOUT_TOPIC "layout"
#define LAYOUT_FORMAT 1
#define ATTEMPTS_MAX 64

/* These end an entry only while a cluster is being restored. */
static void encode_backups(const struct layout *layout, struct buffer *to)
{
    unsigned last = layout->shard_count;
    while (last > 0 && layout->shards[last].backup_id == 0)
        last--;
    for (unsigned id = 1; id <= last; id++)
        wire_put_number(to, layout->shards[id].backup_id);
}

static void encode(const struct layout *layout, uint64_t sequence, struct buffer *to)
{
    wire_put_number(to, sequence);
    wire_put_number(to, LAYOUT_FORMAT);
    wire_put_number(to, layout->directory_id);
    wire_put_number(to, layout->cluster_id);
    wire_put_number(to, layout->is_ready);
    wire_put_number(to, layout->copies);
    wire_put_number(to, layout->node_count);
    for (const struct layout_node *node = layout->nodes; node < layout->nodes + layout->node_count; node++) {
        wire_put_number(to, node->id);
        wire_put_number(to, node->duty);
        wire_put_block(to, node->zone, strlen(node->zone));
        wire_put_block(to, node->client_address, strlen(node->client_address));
    }
    wire_put_number(to, layout->shard_count);
    for (const struct layout_shard *shard = layout->shards + 1; shard <= layout->shards + layout->shard_count;
         shard++) {
        wire_put_number(to, shard->group_id);
        wire_put_number(to, shard->former_id);
        wire_put_number(to, shard->bytes);
        wire_put_number(to, shard->takes_names);
        wire_put_number(to, shard->awaits_restore);
        wire_put_number(to, shard->wanted_count);
        for (unsigned i = 0; i < shard->wanted_count; i++)
            wire_put_number(to, shard->wanted[i]);
    }
    encode_backups(layout, to);
}

static bool decode(struct wire_reader *from, struct layout *layout)
{
    from->failed |= wire_number(from) != LAYOUT_FORMAT;
    layout->directory_id = wire_number(from);
    layout->cluster_id = wire_number(from);
    layout->is_ready = wire_number(from) != 0;
    layout->copies = (unsigned)row_get_bounded(from, COPIES_MAX);
    layout->node_count = (unsigned)row_get_bounded(from, MEMBERS_MAX);
    for (unsigned i = 0; i < layout->node_count && !from->failed; i++) {
        struct layout_node *node = &layout->nodes[i];
        node->id = wire_number(from);
        node->duty = (enum node_duty)row_get_bounded(from, DUTY_LEAVING);
        wire_text(from, node->zone, sizeof node->zone);
        wire_text(from, node->client_address, sizeof node->client_address);
    }
    layout->shard_count = (unsigned)row_get_bounded(from, SHARDS_MAX);
    for (unsigned id = 1; id <= layout->shard_count && !from->failed; id++) {
        struct layout_shard *shard = &layout->shards[id];
        shard->group_id = wire_number(from);
        shard->former_id = wire_number(from);
        shard->bytes = wire_number(from);
        shard->takes_names = wire_number(from) != 0;
        shard->awaits_restore = wire_number(from) != 0;
        shard->wanted_count = (unsigned)row_get_bounded(from, COPIES_MAX);
        for (unsigned i = 0; i < shard->wanted_count && !from->failed; i++)
            shard->wanted[i] = wire_number(from);
    }
    for (unsigned id = 1; id <= layout->shard_count && !from->failed && from->left > 0; id++)
        layout->shards[id].backup_id = wire_number(from);
    return !from->failed;
}

static enum walrus_code take_valid(const struct walrus_entries *entries, struct layout *layout,
                                   struct walrus_error *error)
{
    for (size_t i = entries->count; i-- > 0;) {
        const struct walrus_entry *entry = &entries->items[i];
        struct wire_reader from = {.at = entry->data, .left = entry->length};
        if (wire_number(&from) != entry->sequence)
            continue;
        *layout = (struct layout){.version = entry->sequence + 1};
        if (decode(&from, layout))
            break;
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "the layout of the shards needs a newer version of walrus");
    }
    return WALRUS_OK;
}

/* WALRUS_E_RANGE if a writer has trimmed the topic meanwhile. */
static enum walrus_code read_topic(struct service_topic *topic, struct layout *layout, uint64_t *next_sequence,
                                   enum read_mode mode, struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = (size_t)1 << 20};
    struct walrus_entries entries = {0};
    struct walrus_topic_info info;
    struct walrus_position position = {0};
    *layout = (struct layout){0};
    enum walrus_code code = service_topic_info_with(topic, &info, mode, error);
    if (code == WALRUS_OK)
        code = service_seek_sequence_with(topic, info.first_sequence, &position, mode, error);
    while (code == WALRUS_OK &&
           (code = service_read_entries_with(topic, &position, &limits, &entries, mode, error)) == WALRUS_OK &&
           entries.count > 0)
        code = take_valid(&entries, layout, error);
    walrus_entries_free(&entries);
    *next_sequence = position.sequence;
    return code;
}

enum walrus_code layout_read(struct service *directory, enum read_mode mode, struct layout *layout,
                             struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    uint64_t next_sequence = 0;
    enum walrus_code code = service_topic_open_with(directory, LAYOUT_TOPIC, 0, NULL, &topic, mode, error);
    *layout = (struct layout){0};
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    code = WALRUS_E_RANGE;
    for (unsigned attempt = 0; code == WALRUS_E_RANGE && attempt < ATTEMPTS_MAX; attempt++)
        code = read_topic(topic, layout, &next_sequence, mode, error);
    service_topic_close(topic);
    return code;
}

/* No node could read a layout that is beyond these limits, and no node could replace it. */
static void check_limits(const struct layout *layout)
{
    INVARIANT(layout->copies <= COPIES_MAX && layout->node_count <= MEMBERS_MAX && layout->shard_count <= SHARDS_MAX);
    for (unsigned id = 1; id <= layout->shard_count; id++)
        INVARIANT(layout->shards[id].wanted_count <= COPIES_MAX);
}

/* Once the conversion has ended, a shard that has taken names stays, and is never founded as an empty one. */
static void check_edit(const struct layout *before, const struct layout *after)
{
    check_limits(after);
    if (!before->is_ready)
        return;
    INVARIANT(after->is_ready && after->cluster_id == before->cluster_id);
    INVARIANT(after->shard_count >= before->shard_count);
    for (unsigned id = 1; id <= before->shard_count; id++) {
        const struct layout_shard *old = &before->shards[id];
        const struct layout_shard *place = &after->shards[id];
        INVARIANT(place->takes_names || !old->takes_names);
        if (old->group_id == 0 || place->group_id == old->group_id)
            continue;
        /* The copies of a replaced group must learn that, and a shard without any copy waits for an operator. */
        INVARIANT(place->group_id == 0 || place->former_id == old->group_id);
        INVARIANT(place->group_id != 0 || place->awaits_restore || !old->takes_names);
    }
}

/* `layouts` gets the layout before and after the edit. WALRUS_E_RANGE if another writer came first. */
static enum walrus_code try_update(struct service_topic *topic, struct layout layouts[2], layout_editor *edit,
                                   void *context, struct walrus_error *error)
{
    struct buffer bytes = {0};
    struct walrus_receipt receipt = {0};
    uint64_t sequence = 0;
    struct layout *layout = &layouts[1];
    enum walrus_code code = read_topic(topic, &layouts[0], &sequence, READ_FRESH, error);
    *layout = layouts[0];
    if (code == WALRUS_OK)
        code = edit(layout, context, error);
    if (code != WALRUS_OK)
        return code == WALRUS_E_EXISTS ? WALRUS_OK : code;
    check_edit(&layouts[0], layout);
    encode(layout, sequence, &bytes);
    code = bytes.failed ? service_fail_memory(error, "store the layout of the shards")
                        : service_append(topic, bytes.bytes, bytes.length, 0, &receipt, error);
    buffer_free(&bytes);
    if (code == WALRUS_OK && receipt.sequence != sequence)
        return service_fail(error, WALRUS_E_RANGE, EAGAIN, "the layout of the shards keeps changing; try again");
    if (code == WALRUS_OK)
        (void)service_topic_trim(topic, sequence, NULL);
    return code;
}

enum walrus_code layout_update(struct service *directory, layout_editor *edit, void *context,
                               struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {
        .attributes.mode = 0600, .framing = WALRUS_FRAMING_WRITE, .retention.mode = WALRUS_RETAIN_ALL};
    struct service_topic *topic = NULL;
    struct layout *layouts = malloc(2 * sizeof *layouts);
    if (layouts == NULL)
        return service_fail_memory(error, "change the layout of the shards");
    enum walrus_code code = service_topic_open(directory, LAYOUT_TOPIC, WALRUS_CREATE, &settings, &topic, error);
    if (code == WALRUS_OK) {
        code = WALRUS_E_RANGE;
        for (unsigned attempt = 0; code == WALRUS_E_RANGE && attempt < ATTEMPTS_MAX; attempt++)
            code = try_update(topic, layouts, edit, context, error);
        service_topic_close(topic);
    }
    free(layouts);
    return code;
}

const struct layout_node *layout_find_node(const struct layout *layout, uint64_t id)
{
    for (unsigned i = 0; i < layout->node_count; i++) {
        if (layout->nodes[i].id == id)
            return &layout->nodes[i];
    }
    return NULL;
}

bool layout_wants(const struct layout_shard *shard, uint64_t node)
{
    for (unsigned i = 0; i < shard->wanted_count; i++) {
        if (shard->wanted[i] == node)
            return true;
    }
    return false;
}

void layout_give_up_copies(struct layout_shard *place)
{
    /* A shard that never took names has nothing to restore, and is simply placed again. */
    *place = (struct layout_shard){.takes_names = place->takes_names, .awaits_restore = place->takes_names};
}
