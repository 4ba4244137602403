/*
 * puppet.h - a made-up node for a real client. A drill decides what it answers, and in which order.
 *
 * By itself, a puppet answers only greetings, pings, watches and farewells. It queues all other requests for the drill.
 */
#ifndef WALRUS_SIMULATION_PUPPETS_PUPPET_H
#define WALRUS_SIMULATION_PUPPETS_PUPPET_H

#include "service/base/wait_scope.h"
#include "service/core/operation.h"
#include "service/net/link.h"
#include "tests/simulation/remote/remote.h"

#define PUPPET_TOPICS 3 /* the ids start at 1 */
#define PUPPET_TIMEOUT_MS 40000
#define PUPPET_RETURN_MS 700 /* a client connects again within this time */

/* Names the promise in the message. */
#define PROMISE(condition, text) SIM_CHECK(condition, "%s:%d: broken promise: %s", __FILE_NAME__, __LINE__, text)

struct message {
    struct gateway_header header;
    struct buffer body;
    uint64_t serial;    /* these two only for an operation */
    uint64_t operation; /* a kind of mutation, or READ_OPERATION() */
    struct message *next;
};

struct puppet {
    /* A drill may set these at any time. */
    const char *version;
    uint32_t greeting_flags;
    bool is_cluster;
    struct gateway_names names;
    struct gateway_generations generations;
    enum walrus_code refusal; /* of each HELLO */
    uint32_t refusal_flags;
    uint64_t expired_session;
    bool is_silent;
    bool queues_watches;
    bool refuses_bye;
    struct walrus_topic_info topics[PUPPET_TOPICS];
    bool holds_callers; /* a caller that waits stands still, also after its reply has come */

    /* What it has heard. */
    unsigned connection_count; /* that it has accepted with a greeting */
    uint64_t session;
    struct gateway_names wanted_names;
    struct gateway_generations met;

    struct client_config config;
    struct client_family family;
    struct service *client;
    char url[sizeof CLIENT_SCHEME + ADDRESS_MAX];
    int listener;
    struct link *link; /* NULL without a connection */
    struct message *queue;
};

/* ---- messages, for both ends ---- */

/* NULL at the end of the connection, or at the deadline. */
struct message *message_receive(struct link *link, uint64_t deadline_ms);

/* Frees the body. */
void message_send(struct link *link, struct gateway_header header, struct buffer *body);

/* ---- the puppet ---- */

/* A single server. Its client is configured, but not connected. */
struct puppet *puppet_create(void);
void puppet_connect(struct puppet *puppet);

/* Both in one. */
struct puppet *puppet_start(void);

/* Closes the client, whose calls must have ended. */
void puppet_end(struct puppet *puppet);

/* Lets the client and the puppet do all that they can do at once. */
void puppet_settle(void);

/* Ends the connection, forgets its requests, and gives the client time to come back. */
void puppet_hang_up(struct puppet *puppet);

/* The oldest request in the queue, which must have one. */
struct message *puppet_next(struct puppet *puppet);
struct message *puppet_expect(struct puppet *puppet, uint64_t operation);

/* These free the body, and settle. */
void puppet_reply(struct puppet *puppet, const struct message *request, struct buffer *body);
void puppet_reply_number(struct puppet *puppet, const struct message *request, uint64_t number);
void puppet_reply_info(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info);
void puppet_reply_open(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info);
void puppet_reply_append(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info);
void puppet_refuse(struct puppet *puppet, const struct message *request, enum walrus_code code, uint32_t flags);
void puppet_push_info(struct puppet *puppet, const struct walrus_topic_info *info);
void puppet_push_change(struct puppet *puppet, enum mutation_kind kind, uint64_t topic_id);
void puppet_push_end(struct puppet *puppet, enum walrus_code code, uint32_t flags);

/* ---- calls of the client ---- */

/* These start a copy of the task, and settle. */
struct task *act(struct task task);
struct task *act_in(struct wait_scope *scope, struct task task);

bool act_has_succeeded(const struct task *task);
bool act_has_failed(const struct task *task, int number);

enum walrus_code act_open(struct task *task);
enum walrus_code act_ask_end(struct task *task); /* sets `number` */
enum walrus_code act_await_entry(struct task *task);

const char *puppet_topic_name(uint64_t id);
struct service_topic *puppet_open(struct puppet *puppet, uint64_t id);

/* ---- the drills ---- */

void drill_client_calls(void);
void drill_client_cursors(void);
void drill_client_links(void);
void drill_client_reading(void);
void drill_client_topics(void);
void drill_gateway(void);

#endif
