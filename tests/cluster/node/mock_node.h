/*
 * mock_node.h - node 1 of a cluster, in one thread and in virtual time. Its folders are real.
 *
 * The linker replaces its replicas, its peers, its router and its gateway. Each call of those is a step with a name,
 * such as "open 2" or "barrier 1", where the number is a shard. A test can make a step fail, or act just before it.
 */
#ifndef WALRUS_TESTS_MOCK_NODE_H
#define WALRUS_TESTS_MOCK_NODE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/shards/node_state.h"
#include "service/core/backend.h"
#include "network/remote/client/client.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)
#define FAILS(call) assert_int_not_equal(call, WALRUS_OK)
#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])

#define MOCK_SHARDS 2
#define MOCK_NODES 4
#define GROUP_OF(shard) (0x100 + (shard))
#define NEW_GROUP 0x200 /* of a replica that founds or recovers its shard */
#define OTHER_GROUP 0x300

struct mock_copy {
    struct replica replica;
    struct service service;
    struct cluster_config config; /* of the last attempt to open it */
    bool is_open;
    bool has_begun;
    bool is_stalled;
    bool is_served;
    bool is_attached;
    bool has_courier;
    bool has_retention;
    unsigned borrower_count;
    unsigned topic_count;
    unsigned deleted_count;
};

/* What the other nodes have of a shard. */
struct mock_shard {
    const char *voters; /* a digit for each node */
    uint64_t leader;
    uint64_t doubter; /* this node may have lost entries */
    uint64_t damaged;
    uint64_t level;
    bool is_unsettled;
};

struct mock_peer {
    struct walrus_error refusal; /* of each connection, unless its code is WALRUS_OK */
};

extern struct mock {
    struct cluster_node *node;
    char dir[64];
    struct layout layout;       /* as the directory has committed it */
    struct layout stale_layout; /* stale reads get this one, unless its version is 0 */
    struct mock_copy copies[MOCK_SHARDS + 1];
    struct mock_shard shards[MOCK_SHARDS + 1];
    struct mock_peer peers[MOCK_NODES + 1];
    struct client_config client; /* the last one that the node has made */
    struct walrus_error error;   /* for any call of a test */
    bool is_converted;           /* the directory answers lookups */
    bool has_sound_backup;       /* the check of a part passes without a real log */
    bool lacks_notes;            /* this node's copy of the directory has not applied them yet */
} mock;

/* ---- the cluster ---- */

/* Each ends the previous node. The first leaves the data directory empty, and opens no replica. */
void mock_begin(void);
void mock_begin_unsharded(void); /* the first shard is open on nodes 1 to 3 */
void mock_begin_sharded(void);   /* the directory is open on nodes 1 to 4, and both shards are on 2 and 3 */
int mock_end(void **state);

/* Nodes are given as digits, such as "123". */
void mock_set_members(uint64_t shard, const char *nodes);
void mock_want(uint64_t shard, const char *nodes);
void mock_lead(uint64_t shard);
void mock_stop_peer(uint64_t id);

/* Makes `mock.layout` the node's current one, as its manager would. */
void mock_publish_layout(void);

/* ---- files ---- */

/* A folder with a log. Without an identity it looks like a part of a backup. */
void mock_make_folder(uint64_t shard, const struct identity *identity);
void mock_make_member(uint64_t shard, uint64_t group_id);
void mock_write_file(const char *name, const char *text);
bool mock_has_file(const char *name);

/* ---- steps ---- */

/* For the stand-ins. Returns the step's result. */
__attribute__((format(printf, 2, 3))) enum walrus_code mock_step(struct walrus_error *error, const char *format, ...);

/* From now on the step fails. NULL ends that. */
void mock_fail(const char *step);
void mock_fail_with(const char *step, enum walrus_code code, int system_errno);

/* Calls `action` once, before the step's next occurrence. */
void mock_before(const char *step, void (*action)(void));

unsigned mock_count(const char *step);

/* Whether both have happened, and the first occurrences were in this order. */
bool mock_in_order(const char *earlier, const char *later);
void mock_forget_steps(void);

/* ---- threads and offers ---- */

/* Runs a thread's function, and stops the node at the wait with that number. Steps after that are not counted. */
void mock_run(void *(*run)(void *), void *argument, unsigned wait_count);

/* The same for the thread that the node has started last. */
void mock_run_last_thread(unsigned wait_count);

/* Sends a named request to the node. mock_reply() is valid until the next one. */
enum walrus_code mock_request(const char *name, const char *text);
const char *mock_reply(void);

/* For the stand-ins. */
bool mock_is_running(void);
void mock_wait_until(uint64_t end_ms);
uint64_t mock_now_ms(void);
void mock_add_thread(void *(*run)(void *), void *argument);
void mock_add_offer(const struct service_offer *offer);

/* ---- the tests ---- */

int run_conversion_tests(void);
int run_manager_tests(void);
int run_placement_tests(void);
int run_request_tests(void);
int run_start_tests(void);
int run_runner_tests(void);
int run_stored_tests(void);

#endif
