/* A revival counts the lookups that were answered without a log. Too few would free a node that the kernel uses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/ops/known_directories.h"
#include "fs/revive/ledger.h"
#include "fs/revive/pending.h"
#include "fs/state/node_table.h"

static void record(struct node_table *nodes)
{
    ledger_begin_generation();
    node_table_keep_all(nodes);
    ledger_commit_generation();
}

/* Frees `nodes`, and returns those that a successor finds. */
static struct node_table *crash(struct node_table *nodes)
{
    const int fd = dup(ledger_fd());
    ledger_pause();
    known_directories_free(nodes);
    ledger_detach();
    assert_int_equal(ledger_attach(fd), 0);
    nodes = known_directories_load();
    assert_non_null(nodes);
    return nodes;
}

/* The node that the kernel gets, or 0. */
static uint64_t confirm(struct node_table *nodes, const char *name)
{
    struct pending request = {.header = {.opcode = FUSE_LOOKUP, .nodeid = NODE_ROOT_ID}};
    struct {
        struct fuse_out_header header;
        struct fuse_entry_out body;
    } answer = {0};
    int device[2];
    request.header.len = (uint32_t)(sizeof request.header + strlen(name) + 1);
    memcpy(request.head + sizeof request.header, name, strlen(name) + 1);
    assert_int_equal(pipe(device), 0);
    const uint64_t node_id = known_directories_confirm(nodes, device[1], &request);
    close(device[1]);
    assert_int_equal(read(device[0], &answer, sizeof answer), node_id != 0 ? sizeof answer : 0);
    close(device[0]);
    assert_int_equal(answer.body.nodeid, node_id);
    return node_id;
}

static uint64_t look_up(struct node_table *nodes, enum walrus_node_kind kind, uint64_t id, const char *name)
{
    return node_table_look_up(nodes, &(struct node_place){.kind = kind, .id = id, .name = name}, 1)->node_id;
}

static void check_lookups(struct node_table *nodes, uint64_t node_id, uint64_t count)
{
    node_table_forget(nodes, node_id, count - 1);
    assert_non_null(node_table_find(nodes, node_id));
    node_table_forget(nodes, node_id, 1);
    assert_null(node_table_find(nodes, node_id));
}

static void test_each_confirmed_lookup_counts_once(void **state)
{
    struct node_table *nodes = malloc(sizeof *nodes);
    (void)state;
    assert_int_equal(node_table_init(nodes), 0);
    assert_int_equal(ledger_create(), 0);
    const uint64_t shop = look_up(nodes, WALRUS_NODE_NAMESPACE, 5, "shop");
    const uint64_t idle = look_up(nodes, WALRUS_NODE_NAMESPACE, 6, "idle");
    (void)look_up(nodes, WALRUS_NODE_TOPIC, 7, "topic");
    record(nodes);

    /* Two successors die while they wait for a node. */
    for (unsigned i = 0; i < 2; i++) {
        nodes = crash(nodes);
        assert_int_equal(confirm(nodes, "shop"), shop);
        assert_int_equal(confirm(nodes, "topic"), 0);
        assert_int_equal(confirm(nodes, "missing"), 0);
    }

    /* The third revives the mount, and its own successor must not add those lookups again. */
    nodes = crash(nodes);
    record(nodes);
    nodes = crash(nodes);
    check_lookups(nodes, shop, 3);
    check_lookups(nodes, idle, 1);
    known_directories_free(nodes);
    ledger_detach();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_confirmed_lookup_counts_once)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
