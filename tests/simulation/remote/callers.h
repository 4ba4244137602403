/* callers.h - remote clients that a drill controls. Each has a credential, and a link that can fail by itself. */
#ifndef WALRUS_SIMULATION_REMOTE_CALLERS_H
#define WALRUS_SIMULATION_REMOTE_CALLERS_H

#include "service/net/credential.h"
#include "network/remote/client/client.h"
#include "tests/simulation/simulation.h"

#define CALLER_BOUND_MS 30000 /* for whatever a drill awaits */

/* The simulation has no TLS, so the address of this struct serves as the client's key. */
struct caller {
    struct credential credential;
    bool is_mute;    /* its requests are held up */
    bool is_deaf;    /* its replies are held up */
    bool is_offline; /* it gets no new connection */
    bool is_interrupted;
    bool keeps_session; /* it does not replace an expired one */
    struct client_identity identity;
    struct service *service;
};

/* The message of the last call that got it. Only the drill's own fiber uses it. */
extern struct walrus_error caller_error;

#define MUST(call) SIM_CHECK((call) == WALRUS_OK, "%s:%d: %s", __FILE_NAME__, __LINE__, caller_error.message)

/* With all rights, and a credential of its own. */
struct caller *caller_create(void);
enum walrus_code caller_connect(struct caller *caller, const struct sim_node *node);

/* Both in one. */
struct caller *caller_start(const struct sim_node *node);
void caller_end(struct caller *caller);

/* Ends its connection, and loses what is on its way. It stays away until caller_return(). */
void caller_leave(struct caller *caller);
void caller_return(struct caller *caller);

/* Afterwards the caller has all that its node had to tell it before. */
void caller_catch_up(struct caller *caller);

/* A name that the run has not used yet. */
const char *caller_new_name(void);

/* Creates the topic if it is missing, with the mode 0666. */
struct service_topic *caller_open(struct caller *caller, const char *name);
struct service_cursor *caller_open_cursor(struct service_topic *topic);

/* Each entry is one number. */
void caller_append(struct service_topic *topic, uint64_t number);
unsigned caller_count(struct service_topic *topic, uint64_t number);
void caller_check_entry(struct service_topic *topic, struct walrus_receipt receipt, uint64_t number);
uint64_t caller_end_of(struct service_topic *topic);

/* The sequence of the job, or WALRUS_NO_JOB. */
uint64_t caller_take(struct service_cursor *cursor);

/* A call on a fiber of its own. */
struct task {
    enum walrus_code (*run)(struct task *task);
    struct service *service;
    const char *name;
    struct service_topic *topic;
    struct service_topic *other_topic;
    struct service_cursor *cursor;
    uint64_t number;
    struct walrus_receipt receipts[3];
    struct walrus_entries entries;
    struct walrus_error error;
    enum walrus_code code;
    bool is_done;
};

void task_start(struct task *task);
enum walrus_code task_await(struct task *task);
void task_must_succeed(struct task *task);

/* Appends `number` to `topic`. */
enum walrus_code task_append(struct task *task);

/* ---- network.c ---- */

/* Delays the packets in one direction until `ms` from now. */
void network_hold(const struct sim_node *from, const struct sim_node *to, uint64_t ms);
void network_reset_caller(const struct caller *caller);

/* NULL if the connection is not that of a caller. */
const struct caller *network_caller(int fd);

#endif
