#include "fs/ops/known_directories.h"

#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/revive/ledger.h"
#include "fs/revive/pending.h"
#include "fs/state/node_table.h"
#include "fs/views/attributes.h"
#include "fs/views/view.h"
#include "service/core/handover.h"

static bool restore(struct node_table *nodes)
{
    struct handover *state = handover_create();
    if (state == NULL) {
        return false;
    }
    for (enum ledger_type type = LEDGER_NODE_IDS; type <= LEDGER_NODE; type++) {
        size_t count = 0;
        struct ledger_block *const *blocks = ledger_found(type, &count);
        for (size_t i = 0; i < count; i++) {
            handover_put_draft(state, blocks[i]->bytes, blocks[i]->length);
        }
    }
    const bool is_restored = handover_seal(state) == 0 && node_table_restore(nodes, state, view_count()) == 0;
    handover_free(state);
    return is_restored;
}

struct node_table *known_directories_load(void)
{
    struct node_table *nodes = malloc(sizeof *nodes);
    if (nodes != NULL && (node_table_init(nodes) != 0 || !restore(nodes))) {
        known_directories_free(nodes);
        return NULL;
    }
    return nodes;
}

void known_directories_free(struct node_table *nodes)
{
    if (nodes != NULL) {
        node_table_fini(nodes);
    }
    free(nodes);
}

static const struct node *find(struct node_table *nodes, const struct node *parent, const char *name)
{
    char joined[WALRUS_NAME_MAX + 1];
    struct node_place place = {.view = view_find(parent, name), .name = ""};
    if (place.view != VIEW_NONE) {
        return node_table_look_up_directory(nodes, &place);
    }
    place.view = parent->view;
    if (name[0] == '@' && view_holds_groups(parent)) {
        place.group = name + 1;
        return node_table_look_up_directory(nodes, &place);
    }
    place.group = parent->group;
    place.name = joined;
    return name_join(parent, name, joined) == 0 ? node_table_look_up_directory(nodes, &place) : NULL;
}

/* The revival adds these to the node's lookups, because it must never count fewer than the kernel. */
static void count_lookup(uint64_t node_id)
{
    size_t count = 0;
    struct ledger_block *const *blocks = ledger_found(LEDGER_NODE, &count);
    for (size_t i = 0; i < count; i++) {
        if (blocks[i]->key == node_id) {
            blocks[i]->marks.read++;
        }
    }
}

uint64_t known_directories_confirm(struct node_table *nodes, int device_fd, const struct pending *request)
{
    const struct fuse_in_header *header = &request->header;
    if (nodes == NULL || header->opcode != FUSE_LOOKUP || header->len > sizeof request->head) {
        return 0;
    }
    const struct node *parent = node_table_find(nodes, header->nodeid);
    const struct node *node = parent != NULL ? find(nodes, parent, (const char *)request->head + sizeof *header) : NULL;
    if (node == NULL) {
        return 0;
    }
    const struct {
        struct fuse_out_header header;
        struct fuse_entry_out body;
    } answer = {.header = {.len = sizeof answer, .unique = header->unique},
                .body = {.nodeid = node->node_id, .attr = {.ino = node->inode_number, .mode = S_IFDIR, .nlink = 1}}};
    count_lookup(node->node_id);
    (void)!write(device_fd, &answer, sizeof answer);
    return node->node_id;
}
