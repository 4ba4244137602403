/*
 * monitor.h - watches the other nodes and this one. It never waits for a majority or for the disk.
 *
 * The monitor asks each peer for its status at every heartbeat, and leaves the report in the replica. It keeps the
 * roster up to date, judges this node's digests and clock by those reports, and notices a stalled disk.
 *
 * It is a step function, which reads no clock and waits for nothing. monitor_thread.h drives it: after each step, it
 * passes the work on files to disk_worker.h and sends the probes.
 */
#ifndef WALRUS_MONITOR_MONITOR_H
#define WALRUS_MONITOR_MONITOR_H

#include "network/cluster/monitor/stalls.h"

/* One request for a peer's status. */
struct probe {
    uint64_t id;
    char address[ADDRESS_MAX];
};

/* The peer whose report is in replica->reports[slot]. */
struct watched_peer {
    char address[ADDRESS_MAX];
    bool is_awaited; /* `probe` is under way, and its end is the next event for this slot */
    struct probe probe;
    struct clock_pair asked_at;
    bool had_joined;   /* this node, at `asked_at` */
    uint64_t ended_ms; /* of the last probe */
    bool is_urgent;    /* the next probe does not wait for a heartbeat */
};

struct monitor {
    struct replica *replica;
    struct watched_peer peers[MEMBERS_MAX];
    uint64_t looked_ms;     /* of the last MONITOR_WAKE */
    uint64_t members_index; /* of the view at that time */
    uint64_t inquire_at_ms; /* the earliest time for the next inquiry */
    struct probe unlisted;  /* a node that only a peer's later roster has, for the next inquiry; its id may be 0 */
    unsigned inquiry_count;
    struct stalls stalls;
};

enum monitor_event_kind {
    MONITOR_WAKE,    /* the deadline has come, or the replica has changed */
    MONITOR_ANSWER,  /* a probe has ended with a status */
    MONITOR_SILENCE, /* it has ended without one */
    MONITOR_REPLACED /* the peer has refused it with PEER_REPLACED */
};

struct monitor_event {
    enum monitor_event_kind kind;
    unsigned slot;               /* for the end of a probe */
    const struct report *report; /* for MONITOR_ANSWER */
    const struct roster *roster; /* likewise */
};

struct monitor_actions {
    uint32_t probed_slots; /* a bit for each slot whose `probe` must be sent */
    uint32_t unused_slots; /* a bit for each slot that needs no connection */
    struct probe inquiry;  /* if its id is not 0, fetch that node's status for monitor_check_membership() */
    /* The rest is for disk_worker_take(). */
    bool checks_files; /* a round of the worker is due */
    bool follows;      /* this replica is a survivor of `generation` */
    struct generation generation;
    bool gives_up;
    uint64_t given_up_by;
};

void monitor_init(struct monitor *monitor, struct replica *replica);

/* The first event is MONITOR_WAKE. */
void monitor_step(struct monitor *monitor, const struct monitor_event *event, struct clock_pair now,
                  struct monitor_actions *actions);

/* When the next MONITOR_WAKE is due. A change of the replica can bring that forward, so ask just before each wait. */
uint64_t monitor_deadline_ms_locked(const struct monitor *monitor, struct clock_pair now);

/* Takes the status of a node that the monitor does not watch. It may store the identity. For any thread. */
void monitor_check_membership(struct replica *replica, const struct report *report, const struct roster *roster);

#endif
