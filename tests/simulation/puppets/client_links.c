/* client_links.c - which nodes a client leaves, which it refuses, and what its calls do meanwhile. */
#include "tests/simulation/puppets/puppet.h"

#define PATIENCE_MS 3000     /* these three are in docs/internals/remote-client.md */
#define UNAVAILABLE_MS 15000 /* of a shard */
#define REFUSED_MS 1000

static void leave_silent_node(void)
{
    struct puppet *puppet = puppet_start();
    const struct task *append = act((struct task){task_append, .topic = puppet_open(puppet, 1)});
    const uint64_t serial = puppet_next(puppet)->serial;
    sim_sleep_ms(3 * (uint64_t)PATIENCE_MS);
    PROMISE(puppet->connection_count == 1, "a client stays with a slow node that answers its pings");

    puppet->is_silent = true;
    DRILL_AWAIT(puppet->connection_count == 2, PATIENCE_MS + 2000, "a client stays with a silent node");
    sim_sleep_ms(PATIENCE_MS + 2000);
    PROMISE(puppet->connection_count == 2, "a client gives the next node more time");
    const struct message *again = puppet_next(puppet);
    puppet->is_silent = false;
    puppet_reply_append(puppet, again, &puppet->topics[1]);
    PROMISE(again->serial == serial && act_has_succeeded(append), "a change outlasts a silent node");
    puppet_end(puppet);
}

static void end_only_when_refused_for_good(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    const struct task *waiter = act((struct task){act_await_entry, .topic = topic});
    const struct task *append = act((struct task){task_append, .topic = topic});
    puppet_push_end(puppet, WALRUS_E_PERMISSION, GATEWAY_RETRY);
    puppet_push_end(puppet, WALRUS_E_INVALID, 0);
    PROMISE(puppet->connection_count == 3 && !append->is_done, "a client comes back unless its credential is refused");

    puppet->refusal = WALRUS_E_PERMISSION;
    puppet_hang_up(puppet);
    PROMISE(append->is_done && append->code == WALRUS_E_PERMISSION, "a revocation during an outage ends the calls");
    PROMISE(waiter->is_done && waiter->code == WALRUS_E_PERMISSION, "a revocation wakes the readers");
    PROMISE(act((struct task){task_append, .topic = topic})->code == WALRUS_E_PERMISSION, "later calls fail at once");
    puppet_end(puppet);
}

static enum walrus_code recall_info(struct task *task)
{
    return service_topic_info_with(task->topic, &(struct walrus_topic_info){0}, READ_STALE, &task->error);
}

static void outlast_wrong_version(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    const struct task *waiter = act((struct task){act_await_entry, .topic = topic});
    const struct task *sent = act((struct task){task_append, .topic = topic});
    puppet->refusal = WALRUS_E_VERSION;
    puppet_hang_up(puppet);
    const struct task *unsent = act((struct task){task_append, .topic = topic});
    PROMISE(!sent->is_done && !unsent->is_done && !waiter->is_done, "a short refusal fails no call");

    sim_sleep_ms(2 * (uint64_t)REFUSED_MS);
    PROMISE(act_has_failed(sent, ETIMEDOUT), "a change that was sent has an unknown outcome, also after a refusal");
    PROMISE(unsent->code == WALRUS_E_VERSION, "a change that was not sent gets the reason of the refusal");
    PROMISE(waiter->code == WALRUS_E_VERSION, "a lasting refusal wakes the readers");
    PROMISE(act((struct task){recall_info, .topic = topic})->code == WALRUS_E_VERSION,
            "a refused client does not answer from memory");

    puppet->refusal = WALRUS_OK;
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(puppet->queue == NULL, "a call that has failed is not sent later");
    (void)puppet_open(puppet, 2);
    puppet_end(puppet);
}

static void note_shards(void *context)
{
    (void)context;
    sim_fail("a client believes a node of another log that its cluster is sharded");
}

static void keep_session_despite_strangers(void)
{
    static const struct {
        enum walrus_code code;
        uint32_t flags;
    } refusals[] = {{WALRUS_E_DELETED, GATEWAY_RETRY},
                    {WALRUS_E_PERMISSION, GATEWAY_RETRY},
                    {WALRUS_E_NOT_FOUND, GATEWAY_RETRY | GATEWAY_FOREIGN | GATEWAY_SHARDED},
                    {WALRUS_E_TOO_MANY, 0},
                    {WALRUS_E_IO, 0}};
    struct puppet *puppet = puppet_create();
    puppet->config.found_shards = note_shards;
    puppet->names.cluster = 2;
    puppet_connect(puppet);
    const uint64_t session = puppet->session;
    const struct task *append = act((struct task){task_append, .topic = puppet_open(puppet, 1)});
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        puppet->refusal = refusals[i].code;
        puppet->refusal_flags = refusals[i].flags;
        puppet_hang_up(puppet);
        sim_sleep_ms(2 * (uint64_t)REFUSED_MS);
        puppet->refusal = WALRUS_OK;
        sim_sleep_ms(PUPPET_RETURN_MS);
        PROMISE(puppet->session == session && !append->is_done, "a passing refusal costs no call and no session");
    }
    puppet_reply_append(puppet, puppet_next(puppet), &puppet->topics[1]);

    puppet->names.log = puppet->names.cluster = 0;
    puppet_hang_up(puppet);
    puppet_hang_up(puppet);
    PROMISE(puppet->wanted_names.log == 1 && puppet->wanted_names.cluster == 2,
            "a client names its log and its cluster, also after it has met a node that names none");
    puppet_end(puppet);
}

static void refuse_old_server(void)
{
    struct puppet *puppet = puppet_start();
    puppet->version = "0.2.5";
    puppet_hang_up(puppet);
    const struct task *open = act((struct task){act_open, puppet->client, "first"});
    sim_sleep_ms(2 * (uint64_t)REFUSED_MS);
    PROMISE(open->is_done && strstr(open->error.message, "0.2.5, which is too old") != NULL,
            "a client refuses a server from before the last release");
    puppet_end(puppet);
}

/* ---- generations ---- */

#define GROUP UINT64_C(10)
#define FORMER_GROUP UINT64_C(20)
#define RECOVERY UINT64_C(64)

static void become(struct puppet *puppet, struct gateway_generation generation, bool is_sharded)
{
    puppet->is_cluster = true;
    puppet->greeting_flags = is_sharded ? GATEWAY_SHARDED : 0;
    puppet->generations.shard = generation;
    puppet->names.cluster = is_sharded ? 1 : generation.group;
    puppet->names.history = generation.group ^ generation.id;
}

/* These nodes accept every client, so the client alone must tell them apart. */
static void refuse_nodes_from_before_recovery(void)
{
    const struct gateway_generation first = {.group = GROUP};
    const struct gateway_generation former = {.group = FORMER_GROUP};
    const struct gateway_generation recovered = {GROUP, 1, RECOVERY};
    const struct gateway_generation twice = {GROUP, 2, 2 * RECOVERY};
    const struct gateway_generation refounded = {.group = GROUP, .former_group = FORMER_GROUP};
    const uint64_t second_ns = 1000000000;
    const struct gateway_generation old_founder = {FORMER_GROUP, .joined_ns = 1};
    const struct gateway_generation old_member = {FORMER_GROUP, .joined_ns = 5 * second_ns};
    const struct gateway_generation old_with_fast_clock = {FORMER_GROUP, .joined_ns = 99 * second_ns};
    const struct gateway_generation restored = {GROUP, .joined_ns = 10 * second_ns};
    const struct gateway_generation later_member = {GROUP, .joined_ns = 20 * second_ns};
    const struct gateway_generation timed_refounded = {GROUP, .former_group = FORMER_GROUP,
                                                       .joined_ns = 10 * second_ns};
    const struct {
        struct gateway_generation met[2]; /* in this order */
        struct gateway_generation offered;
        bool is_sharded;
        bool is_usable;
    } cases[] = {
        {{first, recovered}, first, false, false},
        {{first, recovered}, first, true, false},
        {{twice, twice}, recovered, false, false},
        {{refounded, first}, former, false, false},
        {{former, refounded}, former, true, false},
        {{first, first}, recovered, false, true},
        {{first, recovered}, recovered, false, true},
        {{recovered, twice}, twice, true, true},
        {{old_founder, restored}, old_member, false, false},
        {{later_member, restored}, old_member, false, false},
        {{later_member, later_member}, restored, false, true},
        {{old_member, old_with_fast_clock}, restored, false, true},
        {{old_with_fast_clock, timed_refounded}, restored, false, true},
        {{old_founder, old_member}, restored, false, true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct puppet *puppet = puppet_create();
        become(puppet, cases[i].met[0], cases[i].is_sharded);
        puppet_connect(puppet);
        become(puppet, cases[i].met[1], cases[i].is_sharded);
        puppet_hang_up(puppet);
        SIM_CHECK(puppet->connection_count == 2, "a client refuses a current node in case %zu", i);

        become(puppet, cases[i].offered, cases[i].is_sharded);
        puppet_hang_up(puppet);
        const struct task *open = act((struct task){act_open, puppet->client, "first"});
        SIM_CHECK((puppet->queue != NULL) == cases[i].is_usable, "a client misjudges a generation in case %zu", i);

        if (!cases[i].is_usable) {
            become(puppet, cases[i].met[1], cases[i].is_sharded);
            puppet_hang_up(puppet);
        }
        puppet_reply_open(puppet, puppet_next(puppet), &puppet->topics[1]);
        PROMISE(act_has_succeeded(open), "a call waits for a node of the newest generation");
        puppet_end(puppet);
    }
}

static struct puppet *create_shard(uint64_t shard, struct client_family *family)
{
    struct puppet *puppet = puppet_create();
    become(puppet, (struct gateway_generation){.group = GROUP + shard}, true);
    puppet->generations.directory.group = GROUP;
    puppet->config.shard = shard;
    if (family != NULL)
        puppet->config.family = family;
    MUST(client_create(&puppet->config, &puppet->client, &caller_error));
    return puppet;
}

static void leave_with_sibling(void)
{
    struct puppet *old = create_shard(2, NULL);
    struct service_topic *topic = puppet_open(old, 1);
    struct puppet *recovered = create_shard(3, &old->family);
    recovered->generations.directory = (struct gateway_generation){GROUP, 1, RECOVERY};
    (void)puppet_open(recovered, 1);
    recovered->refusal = WALRUS_E_NOT_FOUND; /* it has another shard */
    recovered->refusal_flags = GATEWAY_RETRY;

    const struct task *append = act((struct task){task_append, .topic = topic});
    PROMISE(old->queue == NULL, "once a process has met a recovery, none of its clients writes to an old node");
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(old->met.directory.number == 1 && old->met.shard.group == GROUP + 2,
            "a client names the newest generations that its process has met");
    old->generations.directory = recovered->generations.directory;
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_append(old, puppet_next(old), &old->topics[1]);
    PROMISE(act_has_succeeded(append), "the change goes to a recovered node");
    puppet_end(recovered);
    puppet_end(old);
}

static void fail_calls_to_unavailable_shard(void)
{
    struct puppet *puppet = create_shard(2, NULL);
    struct service_topic *topic = puppet_open(puppet, 1);
    const struct task *sent = act((struct task){task_append, .topic = topic});
    puppet->refusal = WALRUS_E_TIMED_OUT;
    puppet->refusal_flags = GATEWAY_RETRY | GATEWAY_SHARDED;
    puppet_hang_up(puppet);
    const struct task *unsent = act((struct task){task_append, .topic = topic});
    sim_sleep_ms(UNAVAILABLE_MS - 2000);
    PROMISE(!sent->is_done && !unsent->is_done, "calls outlast an election");
    sim_sleep_ms(4000);
    PROMISE(act_has_failed(sent, ETIMEDOUT), "a change that an unavailable shard may have has an unknown outcome");
    PROMISE(act_has_failed(unsent, EIO), "other calls to an unavailable shard fail with EIO");

    puppet->refusal = WALRUS_OK;
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(puppet->queue == NULL, "a change that has failed with EIO is never sent");
    (void)puppet_open(puppet, 2);
    puppet_end(puppet);
}

static void wait_while_no_node_answers(void)
{
    struct caller *network = caller_create();
    struct puppet *puppet = puppet_create();
    puppet->config.key = (const struct link_key *)network;
    puppet->config.shard = 2;
    puppet->refusal = WALRUS_E_TIMED_OUT;
    puppet->refusal_flags = GATEWAY_RETRY | GATEWAY_SHARDED;
    MUST(client_create(&puppet->config, &puppet->client, &caller_error));
    const struct task *open = act((struct task){act_open, puppet->client, "first"});
    network->is_offline = true;
    sim_sleep_ms(UNAVAILABLE_MS + 2000);
    PROMISE(!open->is_done, "a shard does not count as unavailable while the network is down");

    puppet->refusal = WALRUS_OK;
    network->is_offline = false;
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_open(puppet, puppet_next(puppet), &puppet->topics[1]);
    puppet_end(puppet);
}

/* The changes of the dead process must be shut out before the new one makes any. */
static void end_predecessor_first(void)
{
    const uint64_t dead_session = 77;
    static struct client_identity identity;
    struct puppet *puppet = puppet_create();
    identity.sessions[2] = dead_session;
    puppet->config.identity = &identity;
    puppet->config.shard = 2;
    puppet->refuses_bye = true;
    MUST(client_create(&puppet->config, &puppet->client, &caller_error));
    (void)act((struct task){act_open, puppet->client, "first"});
    sim_sleep_ms(PUPPET_RETURN_MS);
    PROMISE(puppet->session == dead_session && puppet->queue == NULL, "no call is sent while the dead session lives");
    PROMISE(identity.sessions[2] == dead_session, "a further successor would still find the dead session");

    puppet->refuses_bye = false;
    sim_sleep_ms(PUPPET_RETURN_MS);
    puppet_reply_open(puppet, puppet_next(puppet), &puppet->topics[1]);
    PROMISE(puppet->session != dead_session && identity.sessions[2] == puppet->session,
            "a successor has a session of its own, and stores it");
    puppet->expired_session = puppet->session;
    puppet_hang_up(puppet);
    PROMISE(identity.sessions[2] == puppet->session && puppet->session != puppet->expired_session,
            "a client stores the session that replaces an expired one");
    puppet_end(puppet);
}

void drill_client_links(void)
{
    leave_silent_node();
    end_only_when_refused_for_good();
    outlast_wrong_version();
    keep_session_despite_strangers();
    refuse_old_server();
    refuse_nodes_from_before_recovery();
    leave_with_sibling();
    fail_calls_to_unavailable_shard();
    wait_while_no_node_answers();
    end_predecessor_first();
}
