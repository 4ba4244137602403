/*
 * rig.h - one replica with real files, whose peers and other threads are the test.
 *
 * The tests put it into the states that only a crash, a loss or a race produces. No outcome depends on the clock.
 */
#ifndef WALRUS_TESTS_PROMISES_RIG_H
#define WALRUS_TESTS_PROMISES_RIG_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "network/cluster/replica/peer.h"
#include "tests/support/stand_in.h"

#define RIG_GROUP 7
#define RIG_NODES_MAX 6
#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_set_up, rig_tear_down)
#define COUNT_OF(array) (sizeof(array) / sizeof(array)[0])

/* What status_fetch() gets from a node. */
struct rig_peer {
    bool is_silent;
    struct report report;
    struct roster roster;
};

struct rig {
    struct replica replica; /* node 1 of the voters 1 to 3; it is loaded, and has not started Raft */
    char dir[48];
    struct walrus_error error;
    struct rig_peer peers[RIG_NODES_MAX + 1];
    bool (*on_wait)(void);    /* in place of replica_wait(), which otherwise returns false */
    void (*on_barrier)(void); /* what the replica learns with a barrier */
    enum walrus_code barrier_code;
    unsigned barrier_count;
    unsigned command_count; /* of the other commands */
    uint64_t command_end;   /* the last 8 bytes of the last one */
};

extern struct rig rig;

/* These two include script_set_up() and script_tear_down(). */
int rig_set_up(void **state);
int rig_tear_down(void **state);

/* Begins again, for the next row of a table. */
void rig_reset(void);

/* "123s" is the voters 1 and 2, and the standby 3. Node N has the address "node-N". */
struct roster rig_roster(const char *members);

/* Gives them to the identity and to the view. */
void rig_set_members(const char *members);

/* Lets every later store of the identity fail. */
void rig_block_identity(void);

/* What the next start would read. */
struct identity rig_read_identity(void);

void rig_put_file(const char *folder, const char *name, const char *text);
bool rig_has_file(const char *folder, const char *name);

/* Each runs the tests of one file, and returns the number of failures. */
int test_calls(void);
int test_enrolling(void);
int test_following(void);
int test_leading(void);
int test_recovering(void);
int test_scrubbing(void);
int test_serving(void);
int test_starting(void);
int test_surveying(void);

#endif
