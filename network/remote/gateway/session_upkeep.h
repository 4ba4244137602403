/*
 * session_upkeep.h - keeps the sessions of a shard's clients alive, and ends those of silent clients.
 *
 * A node reports the clients that it has heard from, four times in each claim timeout. The leader ends the claims and
 * then the sessions of the clients that no node has reported. Time without a majority does not count. The
 * leader also ends the claims from before a recovery, unless their client has done that by resuming.
 *
 * The step asks for one action at a time, and served_shard.c carries it out.
 */
#ifndef WALRUS_GATEWAY_SESSION_UPKEEP_H
#define WALRUS_GATEWAY_SESSION_UPKEEP_H

#include "network/remote/gateway/gateway.h"

enum session_action_kind {
    SESSIONS_WAIT,         /* for `wait_ms` */
    SESSIONS_CATCH_UP,     /* wait until this node has every change that was acknowledged */
    SESSIONS_ANNOUNCE,     /* send `command`, which has this node's address */
    SESSIONS_REPORT_HEARD, /* send SESSION_TOUCH for the clients that this node has heard from */
    SESSIONS_END_SILENT,   /* send `command`, which releases or ends a session */
    SESSIONS_END_OBSTACLES /* end the silent sessions whose cursor handles have blocked a change */
};

struct session_action {
    enum session_action_kind kind;
    uint64_t wait_ms;
    struct session_command command;
};

/* The end of an action. */
struct session_event {
    enum session_action_kind done;
    enum walrus_code code;
    enum node_standing standing; /* after SESSIONS_WAIT */
    uint64_t history;            /* of the shard; a recovery changes it */
    bool has_clients;            /* some are connected to this node */
};

/* The caller sets the first five fields, and zeroes the rest. */
struct session_upkeep {
    struct client_sessions *sessions;
    uint64_t claim_timeout_ms;
    uint64_t node;
    const char *client_address; /* NULL on a single server */
    bool must_catch_up;         /* once */
    struct session_action last;
    enum node_standing standing; /* at the beginning of this round */
    uint64_t history;            /* at the last event */
    uint64_t reported_ms;
};

/* The first event is the end of a SESSIONS_WAIT. */
struct session_action session_upkeep_step(struct session_upkeep *upkeep, const struct session_event *event,
                                          uint64_t now_ms);

#endif
