/*
 * simulation.h - three nodes in one thread, on libraft's fixture and its simulated time.
 *
 * Each node has the real outbox, state machine and images, and a log on disk. The simulation stands in for the threads
 * and sockets of service/cluster: it forwards chunks, applies committed entries at a random pace, and copies images.
 */
#ifndef WALRUS_TESTS_SIMULATION_H
#define WALRUS_TESTS_SIMULATION_H

#include <raft.h>
#include <raft/fixture.h>

#include "service/replica/image.h"
#include "support/random.h"

#define NODES 3
#define PACKETS_MAX 256

struct committed {
    uint64_t index;
    struct buffer bytes;
};

struct node {
    char directory[200];
    struct raft_fsm fsm;
    bool is_up;
    uint64_t epoch;
    struct outbox *outbox;
    struct service *service;
    struct machine machine;
    struct image *image;         /* the stored one, while the node is up */
    struct buffer stored;        /* its bytes */
    struct committed *committed; /* what Raft has delivered; it outlasts a restart, as the Raft log does */
    size_t committed_count;
    size_t committed_bytes;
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
    bool is_calm; /* forwarding loses, repeats and delays nothing */
    struct {
        unsigned restarts, installs, repeats, terms;
    } seen;
};

extern struct simulation simulation;

void simulation_start(uint64_t seed);
void simulation_stop(void);
uint64_t simulation_now_ms(void);

/* Lets about `ms` pass. */
void simulation_advance(unsigned ms);

/* Starts or ends one fault: a stopped node, a one-way or two-way partition, a slow node, a saved or copied image. */
void simulation_disturb(void);

/* Ends all faults. */
void simulation_heal(void);

/* Whether all nodes have applied the same entries, and nothing else is on its way. */
bool simulation_is_settled(void);

#endif
