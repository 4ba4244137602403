/*
 * restart.h - replaces the daemon with the installed program while the mount stays up.
 *
 *   1. A client sends the request "restart". The mounter starts the successor, which reads its options and enters the
 *      sandbox. The daemon still serves, so a failure up to here pauses nobody.
 *   2. The daemon stops reading requests, saves its state and closes the log. The log stays locked.
 *   3. The successor opens the log, restores the state and says that it is ready. It has not served anyone yet.
 *   4. The daemon tells the successor to go on, and exits. If the successor failed instead, the daemon waits until it
 *      is gone and then restores the same state itself.
 *
 * After a crash with -o revive, the keeper (fs/revive/keeper.h) takes the daemon's part in these steps.
 *
 * A remote mount has no control socket, so its requests come through the mount (service/mounted/request_file.h).
 *
 * The client learns the outcome from the request "restart.status": "pending", "serving PID" or "failed: REASON".
 */
#ifndef WALRUSFS_RESTART_H
#define WALRUSFS_RESTART_H

#include <pthread.h>
#include <stdbool.h>
#include <sys/types.h>

#include "fs/daemon/mounted.h"
#include "fs/daemon/server.h"
#include "service/core/handover.h"

#define RESTART_LOCKS_MAX 2

enum restart_stage { RESTART_IDLE, RESTART_STARTING, RESTART_DUE };

struct restart {
    struct server *server;
    struct mounted *mounted; /* NULL without a mount */
    int metrics_fd;          /* or -1; not owned */
    int predecessor_fd;      /* in a successor until it has taken over; else -1 */
    int stand_in_fds[2];     /* the pipe of stand_in.h; -1 for an end that this process lacks */
    int locks[RESTART_LOCKS_MAX];
    size_t lock_count;
    bool has_messages; /* restart_take_messages() */

    /* Set by the thread that moved the stage to STARTING; the main thread's from DUE on. */
    struct handover *state;
    pid_t successor;
    int channel_fd;
    int messages_fd;
    int timeout_ms;

    pthread_mutex_t mutex; /* guards the rest */
    enum restart_stage stage;
    char failure[400]; /* of the last attempt; empty if there was none */
};

void restart_init(struct restart *restart, struct server *server, struct mounted *mounted, int metrics_fd);

/* Cancels a restart that has begun. If `handed_over`, this process may stand in. Returns the code to exit with. */
int restart_finish(struct restart *restart, bool handed_over, int exit_code);

/* ---- the running daemon ---- */

/* Offers the requests on the open log. */
void restart_offer(struct restart *restart);

/* With -o revive, once the first daemon has mounted: gives the keeper its descriptors. False after a reported failure.
 */
bool restart_enlist(struct restart *restart);

/* This daemon is about to end the mount, so the keeper must close its descriptors and start no successor. */
void restart_dismiss(struct restart *restart);

/* True if a successor waits for the state. */
bool restart_is_due(struct restart *restart);

/* Stops the control socket and the mount's threads, and saves them. NULL after a reported failure. The caller frees. */
struct handover *restart_save(struct restart *restart);

/* After the log is closed. True if the successor has taken over; false if it is gone and this process must go on. */
bool restart_hand_over(struct restart *restart, const struct handover *state);

/* ---- restoring, in the successor or after its failure ---- */

/* In the successor, after the sandbox: waits for the state. NULL after a reported failure. The caller frees. */
struct handover *restart_receive(struct restart *restart);

/* With -o revive: creates the ledger, or attaches that of `state`. False after a reported failure. */
bool restart_open_ledger(struct restart *restart, const struct handover *state);

/* Call these before and after the log is opened. */
void restart_adopt(struct restart *restart, const struct handover *state);
void restart_drop_locks(struct restart *restart);

/* A successor's messages go to its predecessor until this call, or restart_commit(), and then to the mount's log. */
void restart_take_messages(struct restart *restart);

/* The state is restored. True if this process may serve now. */
bool restart_commit(struct restart *restart, const struct handover *state);

#endif
