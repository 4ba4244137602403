/*
 * simulation.h - three nodes in one thread, on libraft's fixture and its simulated time.
 *
 * Each node has the real outbox, state machine and images, and a log on disk. The simulation stands in for the threads
 * and sockets of service/cluster/raft: it forwards chunks, applies committed entries at a random pace, and copies
 * images. As on a real node, a Raft snapshot is a ticket that stands for a stored image.
 */
#ifndef WALRUS_TESTS_SIMULATION_H
#define WALRUS_TESTS_SIMULATION_H

#include <raft.h>
#include <raft/fixture.h>

#include "service/cluster/machine/image.h"
#include "support/random.h"

#define NODES 3
#define PACKETS_MAX 256

/* A mistake that the simulation makes on purpose. The checks must notice each one. */
enum flaw {
    FLAW_NONE,
    FLAW_DROPS_PARTIAL,  /* loading an image loses the beginning of a command */
    FLAW_IGNORES_TICKET, /* a node accepts a Raft snapshot without copying an image */
    FLAW_FORGETS_POLICY  /* loading an image loses a change of the policy version */
};

/* An entry, or without bytes a snapshot from the leader. */
struct committed {
    uint64_t index;
    struct buffer bytes;
};

struct node {
    char directory[200];
    struct raft_fsm fsm;
    struct raft_io unguarded; /* the fixture's own functions */
    raft_io_recv_cb receive;
    bool takes_snapshot;
    bool is_up;
    uint64_t epoch;
    struct outbox *outbox;
    struct service *service;
    struct machine machine;
    struct image *image;         /* the stored one, while the node is up */
    struct buffer stored;        /* its bytes */
    struct committed *committed; /* what Raft has delivered since the node's last snapshot; it outlasts a restart */
    size_t committed_count;
    size_t committed_bytes; /* since the start */
    size_t applied_count;
    uint64_t paused_until_ms; /* it applies nothing before */
};

/* A chunk on its way to a leader. */
struct packet {
    unsigned to;
    uint64_t due_ms;
    struct buffer bytes;
};

struct simulation {
    struct random_source random;
    struct raft_fixture fixture;
    struct node nodes[NODES];
    struct packet packets[PACKETS_MAX];
    size_t packet_count;
    bool is_calm;      /* forwarding loses, repeats and delays nothing */
    unsigned splitter; /* this node restarts from a new image in the middle of each large command of another node */
    enum flaw flaw;
    struct {
        unsigned restarts, installs, repeats, terms, snapshots, tickets, splits;
    } seen;
};

extern struct simulation simulation;

void simulation_start(uint64_t seed, enum flaw flaw);
void simulation_stop(void);
uint64_t simulation_now_ms(void);

/* Lets about `ms` pass. */
void simulation_advance(unsigned ms);

/* Starts or ends one fault: a stopped node, a one-way or two-way partition, a slow node, a saved or copied image. */
void simulation_disturb(void);

/* Stores an image and starts the node again from it. */
void simulation_reload(unsigned number);

/* Ends all faults. */
void simulation_heal(void);

/* Whether all nodes have applied the same entries, and nothing else is on its way. */
bool simulation_is_settled(void);

#endif
