/*
 * gateway.c - whom a real gateway admits, and when it ends a connection.
 *
 * The drill plays both the client and the replicas. The directory and the first shard share one local log.
 */
#include "service/base/clock.h"
#include "service/core/request.h"
#include "service/core/rows.h"
#include "service/net/listener.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/puppets/puppet.h"

#define ADDRESS "node8:3"
#define CLAIM_MS UINT64_C(8000)
#define REQUEST_MS UINT64_C(2000)
#define NOTICE_MS UINT64_C(1500) /* a connection notices a change of its shard within this time */
#define CLUSTER 5
#define LOG 6
#define GROUP 10
#define MEMBER 1
#define FORMER_MEMBER 2

/* These exceed the limits of a connection. */
#define SLOW_REQUESTS 300
#define SLOW_REPLY_BYTES 40000
#define FLOOD_CHANGES 15000

struct fake_replica {
    struct client_sessions sessions;
    enum node_standing standing;
    bool gives_way;
    uint64_t history;
    struct gateway_generation generation;
    enum walrus_code failure;    /* of each command */
    void (*during_attach)(void); /* runs once */
};

static struct fake_replica replicas[2];
static struct fake_replica *const directory = &replicas[GATEWAY_DIRECTORY_SHARD];
static struct fake_replica *const first = &replicas[GATEWAY_FIRST_SHARD];
static struct sim_node *machine;
static struct gateway *gateway;
static struct credential credential = {.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
static atomic_bool read_only;

/* ---- the replicas ---- */

static enum walrus_code let_go(void *context, uint64_t id, bool keeps_handles, struct walrus_error *error)
{
    (void)context, (void)id, (void)keeps_handles, (void)error;
    return WALRUS_OK;
}

static enum walrus_code execute(struct fake_replica *replica, const struct session_command *command,
                                struct walrus_error *error)
{
    return sessions_command(&replica->sessions, command, &(struct session_effects){.let_go = let_go}, error);
}

static enum walrus_code replicate(void *context, struct buffer *bytes, struct walrus_error *error)
{
    struct fake_replica *replica = context;
    struct session_command command;
    SIM_CHECK(session_command_decode(bytes->bytes, bytes->length, &command), "a session command is malformed");
    if (replica->failure != WALRUS_OK)
        return service_fail(error, replica->failure, EIO, "the command has failed");

    enum walrus_code code = execute(replica, &command, error);
    if (command.verb == SESSION_CREATE && replica->during_attach != NULL) {
        replica->during_attach();
        replica->during_attach = NULL;
    }
    return code;
}

static enum node_standing standing_of(void *replica)
{
    return ((struct fake_replica *)replica)->standing;
}

static bool is_member(void *replica, uint64_t node)
{
    (void)replica;
    return node == MEMBER;
}

static uint64_t history_of(void *replica)
{
    return ((struct fake_replica *)replica)->history;
}

static struct gateway_names names_of(void *replica)
{
    return (struct gateway_names){LOG, GROUP, history_of(replica)};
}

static struct gateway_generation generation_of(void *replica)
{
    return ((struct fake_replica *)replica)->generation;
}

static bool gives_way(void *replica)
{
    return ((struct fake_replica *)replica)->gives_way;
}

static void add_shard(struct sim_node *node, void *argument)
{
    struct fake_replica *replica = argument;
    const struct gateway_cluster cluster = {.sessions = &replica->sessions,
                                            .node = MEMBER,
                                            .send = replicate,
                                            .standing = standing_of,
                                            .is_member = is_member,
                                            .names = names_of,
                                            .history = history_of,
                                            .generation = generation_of,
                                            .gives_way = gives_way,
                                            .context = replica};
    MUST(gateway_add_shard(gateway, (uint64_t)(replica - replicas), node->service, cluster, &caller_error));
}

static void remove_shard(struct sim_node *node, void *replica)
{
    (void)node;
    gateway_remove_shard(gateway, (uint64_t)((struct fake_replica *)replica - replicas));
}

/* ---- the node ---- */

static void locate(void *context, uint64_t shard, struct buffer *addresses)
{
    (void)context, (void)shard;
    row_put_text(addresses, "elsewhere:1");
}

static bool is_sharded(void *context)
{
    (void)context;
    return true;
}

static uint64_t cluster_id(void *context)
{
    (void)context;
    return CLUSTER;
}

static void serve_client(int fd, void *context)
{
    (void)context;
    gateway_serve(gateway, &(struct link){.fd = fd}, &credential);
}

static void start_gateway(struct sim_node *node, void *argument)
{
    const struct gateway_config config = {.service = node->service,
                                          .locate = locate,
                                          .is_sharded = is_sharded,
                                          .cluster_id = cluster_id,
                                          .read_only = &read_only,
                                          .claim_timeout_ms = CLAIM_MS,
                                          .request_timeout_ms = REQUEST_MS};
    const struct listener_config listening = {
        .fd = network_listen(ADDRESS), .name = "walrus-client", .connections_max = 64, .serve = serve_client};
    struct listener *listener = NULL;
    (void)argument;
    MUST(gateway_start(&config, &gateway, &caller_error));
    MUST(listener_start(&listening, &listener, &caller_error));
}

/* ---- the client ---- */

struct hello {
    uint64_t shard;
    uint64_t session; /* to resume; 0: a new one */
    struct gateway_names names;
    struct gateway_generations met;
    uint64_t wishes;
};

struct guest {
    struct link link;
    uint64_t session;
    struct message *greeting;
};

static struct guest *dial(void)
{
    struct guest *guest = sim_allocate(sizeof *guest);
    MUST(link_connect(&guest->link, ADDRESS, NULL, CALLER_BOUND_MS, &caller_error));
    return guest;
}

static struct message *ask(struct guest *guest, enum gateway_call call, struct buffer *body)
{
    message_send(&guest->link, (struct gateway_header){.kind = call, .number = 1}, body);
    struct message *reply = message_receive(&guest->link, monotonic_ms() + CALLER_BOUND_MS);
    SIM_CHECK(reply != NULL, "the gateway does not answer");
    return reply;
}

static struct guest *greet(struct hello hello)
{
    static uint64_t last_session;
    struct guest *guest = dial();
    struct buffer body = {0};
    guest->session = hello.session != 0 ? hello.session : ++last_session;
    wire_put_number(&body, GATEWAY_VERSION);
    wire_put_number(&body, guest->session);
    wire_put_number(&body, hello.session != 0);
    wire_put_number(&body, GATEWAY_IS_CURRENT | hello.wishes);
    wire_put_number(&body, hello.shard);
    wire_put_number(&body, hello.names.log);
    wire_put_number(&body, hello.names.cluster);
    gateway_generations_put(&body, &hello.met);
    guest->greeting = ask(guest, GATEWAY_HELLO, &body);
    return guest;
}

static struct guest *enter(uint64_t shard)
{
    struct guest *guest = greet((struct hello){shard});
    PROMISE(guest->greeting->header.kind == WALRUS_OK, "a healthy node admits a client");
    return guest;
}

static bool is_admitted(struct hello hello)
{
    struct guest *guest = greet(hello);
    link_close(&guest->link);
    return guest->greeting->header.kind == WALRUS_OK;
}

/* The client then tries other nodes, and keeps its session. */
static bool is_sent_on(struct hello hello, uint32_t flags)
{
    struct guest *guest = greet(hello);
    const struct gateway_header header = guest->greeting->header;
    link_close(&guest->link);
    return header.kind != WALRUS_OK && header.number != 0 && header.flags == (GATEWAY_SHARDED | GATEWAY_RETRY | flags);
}

static bool ends_within(struct guest *guest, uint64_t ms, uint32_t flags)
{
    const struct message *end = message_receive(&guest->link, monotonic_ms() + ms);
    link_close(&guest->link);
    return end != NULL && end->header.number == 0 && end->header.kind == GATEWAY_PUSH_END && end->header.flags == flags;
}

static uint32_t change(struct guest *guest, const struct mutation *mutation)
{
    struct operation_request request;
    struct buffer body = {0};
    request_from_mutation(&request, mutation);
    wire_put_number(&body, 1); /* the serial */
    wire_put_number(&body, 0); /* no topics */
    request_encode(&body, &request);
    return ask(guest, GATEWAY_OPERATE, &body)->header.kind;
}

static uint32_t revoke_name(struct guest *guest, const char *name)
{
    struct buffer body = {0};
    row_put_text(&body, GATEWAY_REVOKE_REQUEST);
    buffer_append(&body, name, strlen(name));
    return ask(guest, GATEWAY_REQUEST, &body)->header.kind;
}

/* ---- the drills ---- */

/* The sessions are unknown here, and the client must not take that for their expiry. */
static void send_on_clients_of_others(void)
{
    const uint64_t unknown = 1000;
    const struct gateway_generation recovered = {GROUP, 1, 1};
    const struct gateway_generation refounded = {.group = GROUP + 5, .former_group = GROUP};
    const struct gateway_generation of_shard = {GROUP + 1, 1, 1};
    PROMISE(is_sent_on((struct hello){1, unknown, .met.directory = recovered}, GATEWAY_FOREIGN) &&
                is_sent_on((struct hello){1, unknown, .met.directory = refounded}, GATEWAY_FOREIGN) &&
                is_sent_on((struct hello){1, unknown, .met.shard = of_shard}, GATEWAY_FOREIGN),
            "a node from before a recovery sends on a client that has met the recovery");
    PROMISE(is_sent_on((struct hello){2, unknown, .met.directory = recovered}, GATEWAY_FOREIGN),
            "a node from before a recovery gives no addresses");
    PROMISE(is_sent_on((struct hello){1, unknown, {LOG + 1, CLUSTER + 1}}, GATEWAY_FOREIGN) &&
                is_sent_on((struct hello){1, unknown, {.cluster = CLUSTER + 1}}, GATEWAY_FOREIGN) &&
                is_sent_on((struct hello){2, unknown, {.cluster = CLUSTER + 1}}, GATEWAY_FOREIGN),
            "a node sends on the clients of another cluster");
    PROMISE(is_admitted((struct hello){1, .names = {LOG, CLUSTER + 1}}), "a client follows its log into a new cluster");
    PROMISE(is_admitted((struct hello){0, .names = {LOG, CLUSTER}}), "a client reaches every shard of its cluster");
    PROMISE(is_sent_on((struct hello){2, unknown, {LOG, CLUSTER}}, GATEWAY_ELSEWHERE),
            "a node without the shard names the nodes that have it");
}

static void recover(void)
{
    first->history++;
}

static void leave_with_shard(void)
{
    struct guest *guest = enter(1);
    recover();
    PROMISE(ends_within(guest, NOTICE_MS, GATEWAY_RETRY), "a client hears of the recovery that ends its claims");
    first->during_attach = recover;
    PROMISE(ends_within(enter(1), NOTICE_MS, GATEWAY_RETRY), "a client hears of a recovery during its greeting");

    guest = enter(1);
    first->gives_way = true;
    PROMISE(ends_within(guest, NOTICE_MS, GATEWAY_RETRY), "a node with a stalled disk lets its clients go");
    PROMISE(is_sent_on((struct hello){1}, 0), "a node with a stalled disk admits nobody");
    first->gives_way = false;

    guest = enter(1);
    first->standing = NODE_CUT_OFF;
    PROMISE(ends_within(guest, NOTICE_MS, GATEWAY_RETRY), "a node without a majority lets its clients go");
    PROMISE(is_sent_on((struct hello){1}, 0), "a node without a majority admits nobody");
    first->standing = NODE_FOLLOWING;
    sim_sleep_ms(NOTICE_MS);

    first->failure = WALRUS_E_TIMED_OUT;
    PROMISE(is_sent_on((struct hello){1}, 0), "a greeting that the shard has not committed is repeated elsewhere");
    first->failure = WALRUS_OK;

    guest = enter(1);
    PROMISE(is_admitted((struct hello){1, guest->session}), "a session can be resumed");
    PROMISE(ends_within(guest, NOTICE_MS, GATEWAY_RETRY), "a session has one connection");

    guest = enter(1);
    const uint64_t began_ms = sim_now_ms();
    (void)node_run(machine, remove_shard, first);
    PROMISE(ends_within(guest, 1, GATEWAY_RETRY) && sim_now_ms() < began_ms + CLAIM_MS / 2,
            "the clients of a shard that leaves go before their claims end");
    (void)node_run(machine, add_shard, first);
}

static void end_stalled_connections(void)
{
    PROMISE(ends_within(dial(), REQUEST_MS + NOTICE_MS, GATEWAY_RETRY), "a connection without a greeting ends");
    struct guest *guest = enter(1);
    (void)link_write(&guest->link, "half", 4, LINK_NEVER);
    PROMISE(ends_within(guest, REQUEST_MS + NOTICE_MS, GATEWAY_RETRY), "a request that stalls ends its connection");

    guest = enter(1);
    sim_sleep_ms(CLAIM_MS - NOTICE_MS);
    PROMISE(ask(guest, GATEWAY_PING, &(struct buffer){0})->header.number == 1, "an idle connection is not stalled");
    PROMISE(ends_within(guest, CLAIM_MS + NOTICE_MS, GATEWAY_RETRY), "a silent connection ends");
}

static void name_only_members(void)
{
    MUST(execute(first, &(struct session_command){SESSION_ADDRESS, MEMBER, .text = "member:1"}, &caller_error));
    MUST(execute(first, &(struct session_command){SESSION_ADDRESS, FORMER_MEMBER, .text = "gone:1"}, &caller_error));
    const struct message *reply = ask(enter(1), GATEWAY_PING, &(struct buffer){0});
    struct wire_reader list = {reply->body.bytes, reply->body.length};
    PROMISE(strcmp(row_get_text(&list), "member:1") == 0 && list.left == 0, "clients learn only the present members");
}

static void refuse_changes(void)
{
    const struct mutation create = {MUTATION_NAMESPACE_CREATE, .name = "folder"};
    PROMISE(change(enter(0), &create) == WALRUS_E_PERMISSION, "no client changes the names in the directory");
    read_only = true;
    PROMISE(change(enter(1), &create) == WALRUS_E_READ_ONLY && revoke_name(enter(1), "other") == WALRUS_E_READ_ONLY,
            "a read-only server changes nothing");
    read_only = false;
}

static bool holds_requests;

static enum walrus_code answer_slowly(const struct walrus_slice *argument, struct service_reply *reply, void *context,
                                      struct walrus_error *error)
{
    (void)argument, (void)context, (void)error;
    while (holds_requests)
        (void)sim_wait(&holds_requests, SIM_NEVER);
    *reply = (struct service_reply){.data = sim_allocate(SLOW_REPLY_BYTES), .length = SLOW_REPLY_BYTES};
    return WALRUS_OK;
}

/* The gateway stops reading, so it does not get the client's pings. */
static void keep_busy_client(void)
{
    struct session_command end;
    struct guest *guest = enter(1);
    MUST(service_offer(machine->service, &(struct service_offer){"slow", .handle = answer_slowly}, &caller_error));
    holds_requests = true;
    for (uint32_t number = 1; number <= SLOW_REQUESTS; number++) {
        struct buffer body = {0};
        row_put_text(&body, "slow");
        message_send(&guest->link, (struct gateway_header){.kind = GATEWAY_REQUEST, .number = number}, &body);
    }
    first->standing = NODE_LEADING;
    sim_sleep_ms(2 * CLAIM_MS);
    first->standing = NODE_FOLLOWING;
    PROMISE(!sessions_end_if_silent(&first->sessions, guest->session | CLIENT_SESSION_BIT, 0, &end),
            "a client keeps its jobs while the gateway does not read from it");

    holds_requests = false;
    sim_wake(&holds_requests);
    for (unsigned count = 0; count < SLOW_REQUESTS; count++) {
        struct message *reply = message_receive(&guest->link, monotonic_ms() + NOTICE_MS);
        PROMISE(reply != NULL && reply->header.number != 0, "a client that sends too much gets all its replies");
        buffer_free(&reply->body);
    }
    link_close(&guest->link);
}

static void append_to_topics(struct sim_node *node, void *argument)
{
    struct service_topic one = {.id = 1, .name = "a"};
    struct service_topic other = {.id = 2, .name = "b"};
    const struct service_batch_entry batch[] = {{&one}, {&one}, {&other}};
    (void)argument;
    service_tell_applied(node->service, &(struct mutation){MUTATION_APPEND_TOPICS, .batch = batch, .count = 3});
}

static void create_many_names(struct sim_node *node, void *argument)
{
    (void)argument;
    for (unsigned i = 0; i < FLOOD_CHANGES; i++)
        service_tell_applied(node->service, &(struct mutation){MUTATION_TOPIC_CREATE, .name = "name"});
}

static bool hears_of(struct guest *guest, enum mutation_kind kind, uint64_t topic_id)
{
    const struct message *push = message_receive(&guest->link, monotonic_ms() + NOTICE_MS);
    return push != NULL && push->header.kind == GATEWAY_PUSH_CHANGE && wire_load64(push->body.bytes) == kind &&
           wire_load64(push->body.bytes + 4 * sizeof(uint64_t)) == topic_id;
}

static void tell_of_every_change(void)
{
    struct guest *guest = greet((struct hello){1, .wishes = GATEWAY_HEAR_CHANGES | GATEWAY_HEAR_APPENDS});
    struct guest *of_directory = greet((struct hello){0, .wishes = GATEWAY_HEAR_CHANGES});
    (void)node_run(machine, append_to_topics, NULL);
    PROMISE(hears_of(guest, MUTATION_APPEND, 1) && hears_of(guest, MUTATION_APPEND, 2),
            "a client hears of each topic of a batch");
    (void)node_run(machine, create_many_names, NULL);
    PROMISE(hears_of(guest, MUTATION_RELOADED, 0), "a client that falls behind hears that it has missed changes");
    PROMISE(ask(of_directory, GATEWAY_PING, &(struct buffer){0})->header.number == 1,
            "no client hears of the names in the directory");
}

static void revoke_in_directory(void)
{
    MUST(execute(directory, &(struct session_command){SESSION_REVOKE, .text = credential.name}, &caller_error));
}

static void use_new_credential(void)
{
    credential.name[0]++;
}

static void honour_revocations(void)
{
    struct guest *guest = enter(1);
    directory->failure = WALRUS_E_TIMED_OUT;
    PROMISE(revoke_name(guest, "other") != WALRUS_OK, "a revocation that was not committed fails");
    directory->failure = WALRUS_OK;
    PROMISE(revoke_name(guest, "other") == WALRUS_OK && sessions_is_revoked(&directory->sessions, "other"),
            "a revocation goes to the directory, which every node has");

    (void)node_run(machine, remove_shard, directory);
    PROMISE(revoke_name(guest, "another") != WALRUS_OK, "a node without the directory takes no revocation");
    PROMISE(is_sent_on((struct hello){1}, 0), "a node that cannot know the revocations admits nobody");
    PROMISE(is_sent_on((struct hello){1, 1000, .met.directory = {GROUP, 1, 1}}, GATEWAY_FOREIGN),
            "a node that cannot know its generation sends on a client that has met a recovery");
    (void)node_run(machine, add_shard, directory);

    guest = enter(1);
    revoke_in_directory();
    PROMISE(ends_within(guest, 5, 0), "a revocation ends the connections to all shards at once");

    use_new_credential();
    first->during_attach = revoke_in_directory;
    PROMISE(!is_admitted((struct hello){1}), "a revocation during the greeting counts");

    use_new_credential();
    MUST(execute(first, &(struct session_command){SESSION_REVOKE, .text = credential.name}, &caller_error));
    PROMISE(!is_admitted((struct hello){0}), "a revocation from before the conversion counts on every shard");
}

void drill_gateway(void)
{
    machine = server_create();
    server_start_local();
    credential.name[0] = 'a';
    (void)node_run(machine, start_gateway, NULL);
    for (uint64_t id = 0; id < 2; id++) {
        replicas[id] = (struct fake_replica){.standing = NODE_FOLLOWING, .history = 1, .generation.group = GROUP + id};
        sessions_init(&replicas[id].sessions);
        (void)node_run(machine, add_shard, &replicas[id]);
    }
    send_on_clients_of_others();
    leave_with_shard();
    end_stalled_connections();
    name_only_members();
    refuse_changes();
    keep_busy_client();
    tell_of_every_change();
    honour_revocations();
}
