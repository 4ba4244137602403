/*
 * scripted_node.h - one node's libraft, with its guards and real files, whose peers and clock are the test.
 *
 * The node has id 1. Members are written as text: "123s" is the voters 1 and 2, and the standby 3.
 */
#ifndef WALRUS_TESTS_SCRIPTED_NODE_H
#define WALRUS_TESTS_SCRIPTED_NODE_H

#include "network/cluster/raft/raft_node.h"

#define SCRIPT_ELECTION_MS 1000

struct script {
    struct raft_node node;
    struct replica replica;
    char path[64];
    raft_time now_ms;
    bool holds_image;         /* the node's own snapshot waits for its image */
    uint64_t backlog_bytes;   /* of the applier */
    unsigned save_count;      /* the images that were asked for */
    bool skips_settling;      /* after a message or a tick */
    struct raft_message sent; /* the last one, without its pointers */
    unsigned sent_count;
    raft_index probed_index;                /* the one before the entries of the last message to node 3 */
    char sent_members[2 * MEMBERS_MAX + 1]; /* of the last snapshot that was sent */
    bool holds_entries;                     /* the next message with entries waits for its connection */
    struct raft_append_entries held;        /* that message; its bytes are libraft's */
    unsigned batch_frees;                   /* how often the bytes of the last received entries were freed */
};

extern struct script script;

/* For cmocka: an empty directory, in which no node runs yet. */
int script_set_up(void **state);
int script_tear_down(void **state);

/* Returns libraft's status. */
int script_start(void);
void script_stop(void);
void script_restart(void);

/* The first halves of script_start() and script_stop(). raft_start() and script_stop() do the rest. */
void script_prepare(void);
void script_close(raft_close_cb closed);

/* Call it between script_prepare() and raft_start(). */
void script_set_segment_bytes(size_t bytes);

/* Waits until the files have all entries and snapshots. */
void script_settle(void);

/* Takes a snapshot at the next chance. */
void script_want_snapshot(void);

/* Lets time pass, and gives libraft one tick. */
void script_tick(unsigned ms);

/* Passes the message through the guards, and settles. */
void script_receive(struct raft_message message);

/* The held message has been sent. */
void script_release_entries(void);

/* On some errors libraft loses one entry's memory. LeakSanitizer ignores what is allocated while this is on. */
void script_excuse_leaks(bool excused);

struct script_entries {
    raft_term term; /* of the leader, and of the entries */
    raft_index after;
    raft_term after_term;
    raft_index commit;
    /* Words: "-" is an entry without effect, "?" an invalid change, and any other a change to those members. */
    const char *entries;
    raft_term old_term; /* of the entries, if it is another */
};

/* These two come from node 2. */
void script_append(struct script_entries message);
struct raft_message script_snapshot(raft_term term, raft_index index, const char *members, raft_index members_index);

/* The text is valid until the next call. */
const char *script_members(const struct raft_configuration *configuration);

#endif
