/* watch.h - node 1 of three voters, without threads of its own. Its peers are made up, and its time is virtual. */
#ifndef WALRUS_TESTS_WATCH_H
#define WALRUS_TESTS_WATCH_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/replica/peer.h"
#include "tests/support/stand_in.h"

#define NODE_COUNT 6
#define GROUP_ID 7
#define MEMBERS_INDEX 10
#define BEGIN_MS 1000000
#define PATIENCE_MS 100000 /* the replica stops after so long */

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define WATCH_TEST(name) cmocka_unit_test_setup_teardown(name, rig_set_up, rig_tear_down)

/* What a call to the address "nodeN" gives. */
struct fake_peer {
    enum walrus_code code;
    int system_errno;
    uint64_t group_id;
    struct report report;
    struct roster roster;
};

struct rig {
    struct replica replica;
    struct fake_peer peers[NODE_COUNT + 1]; /* by id; at first, all refuse the connection */
    uint64_t now_ms;
    uint64_t dialed_id;
    void (*on_wait)(void); /* after each wait; may be NULL */
    char folder[PATH_MAX]; /* of replica.files */
};

extern struct rig rig;

int rig_set_up(void **state);
int rig_tear_down(void **state);

/* A new replica and new peers, for the next row of a table. The folder stays. */
void rig_reset(void);

uint64_t rig_waited_ms(void);

/* The voters 1 to `count`. */
struct roster rig_roster(unsigned count, uint64_t index);

/* Gives the replica these voters, and an answer of each. */
void rig_set_voters(unsigned count);

void rig_add_seed(uint64_t id);

/* Lets the node answer as a member of the group, or as an empty node if `group_id` is 0. */
struct fake_peer *rig_answer(uint64_t id, uint64_t group_id);
void rig_fail(uint64_t id, enum walrus_code code, int system_errno);

/* Each returns the number of its tests that have failed. */
int run_comparisons(void);
int run_copies(void);
int run_forwarding(void);
int run_healths(void);
int run_lives(void);
int run_rounds(void);
int run_starts(void);
int run_witnesses(void);

#endif
