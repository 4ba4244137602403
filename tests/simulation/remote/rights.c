/* rights.c - a credential is held to its rights and to the modes, also by a node that lags behind. */
#include <stdio.h>

#include "service/base/clock.h"
#include "service/core/operation.h"
#include "tests/simulation/remote/remote.h"

#define USER 1000
#define PATH_BYTES 40
#define STICKY_MODE 01777 /* only its owner may delete a name in such a folder */

static void revoke_credential(struct caller *admin, const struct caller *caller)
{
    struct service_reply reply = {0};
    const struct walrus_slice name = {caller->credential.name, strlen(caller->credential.name)};
    MUST(service_request(admin->service, GATEWAY_REVOKE_REQUEST, &name, &reply, &caller_error));
    free(reply.data);
}

static struct caller *start_user(const struct sim_node *host, unsigned rights)
{
    struct caller *caller = caller_create();
    caller->credential.uid = USER;
    caller->credential.rights = rights;
    MUST(caller_connect(caller, host));
    return caller;
}

static struct service_topic *open_existing(struct caller *caller, const char *name)
{
    struct service_topic *topic = NULL;
    MUST(service_topic_open(caller->service, name, 0, NULL, &topic, &caller_error));
    return topic;
}

void drill_rights(struct sim_node *host, struct caller *admin)
{
    const char *name = caller_new_name();
    struct service_topic *seen = caller_open(admin, name);
    struct caller *reader = start_user(host, RIGHT_READ);
    struct task refused = {task_append, .topic = open_existing(reader, name)};
    SIM_CHECK(task_append(&refused) == WALRUS_E_PERMISSION, "a client appends without the right to write");
    caller_end(reader);

    /* The repeat of an applied change keeps its result, though a new change would be refused. */
    struct caller *writer = start_user(host, RIGHT_ANY);
    struct task append = {task_append, .topic = open_existing(writer, name)};
    writer->is_deaf = true;
    task_start(&append);
    DRILL_AWAIT(caller_end_of(seen) == 1, CALLER_BOUND_MS, "a remote append is not applied");
    caller_leave(writer);
    MUST(service_set_attributes(admin->service, name, &(struct walrus_attributes){.mode = 0644}, &caller_error));
    caller_return(writer);
    task_must_succeed(&append);
    SIM_CHECK(task_append(&append) == WALRUS_E_PERMISSION, "an open handle outlasts a chmod");

    revoke_credential(admin, writer);
    sim_sleep_ms(sim_election_ms());
    SIM_CHECK(service_topic_info_with(append.topic, &(struct walrus_topic_info){0}, READ_STALE, NULL) ==
                  WALRUS_E_PERMISSION,
              "a client does not hear that its credential was revoked");
    caller_end(writer);
    SIM_CHECK(caller_connect(writer, host) == WALRUS_E_PERMISSION, "a revoked credential connects");

    struct caller *guest = caller_create();
    guest->credential.expires_s = realtime_ns() / 1000000000 + 2;
    MUST(caller_connect(guest, host));
    sim_sleep_ms(2300);
    SIM_CHECK(service_lookup(guest->service, name, &(struct walrus_node){0}, NULL) == WALRUS_E_PERMISSION,
              "a connection outlasts its credential");
    caller_end(guest);
}

/* ---- a lagging node ---- */

struct lag {
    struct sim_node *leader, *follower;
    struct caller *admin, *user;
    const char *folder;
    char topic[PATH_BYTES];
    struct service_topic *handle; /* the user's */
};

static int visit_node(const struct walrus_node *node, void *context)
{
    (void)node, (void)context;
    return 0;
}

static int visit_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    (void)cursor, (void)context;
    return 0;
}

static enum walrus_code list_names(struct lag *lag)
{
    return service_list(lag->user->service, lag->folder, visit_node, NULL, &caller_error);
}

static enum walrus_code look_up(struct lag *lag)
{
    return service_lookup(lag->user->service, lag->topic, &(struct walrus_node){0}, &caller_error);
}

static enum walrus_code open_anew(struct lag *lag)
{
    struct service_topic *topic = NULL;
    return service_topic_open(lag->user->service, lag->topic, 0, NULL, &topic, &caller_error);
}

static enum walrus_code list_cursors(struct lag *lag)
{
    return service_cursor_list(lag->handle, visit_cursor, NULL, &caller_error);
}

static enum walrus_code create_name(struct lag *lag)
{
    char name[PATH_BYTES];
    (void)snprintf(name, sizeof name, "%s/%s", lag->folder, caller_new_name());
    return service_namespace_create(lag->user->service, name, &(struct walrus_attributes){.mode = 0700}, &caller_error);
}

static enum walrus_code append_one(struct lag *lag)
{
    return service_append(lag->handle, "x", 1, 0, NULL, &caller_error);
}

static enum walrus_code trim_nothing(struct lag *lag)
{
    return service_topic_trim(lag->handle, 0, &caller_error);
}

static enum walrus_code open_cursor(struct lag *lag)
{
    struct service_cursor *cursor = NULL;
    enum walrus_code code = service_cursor_open(lag->handle, "default", NULL, &cursor, &caller_error);
    return code == WALRUS_OK ? service_cursor_close(cursor, &caller_error) : code;
}

/* With shards, any node may lead. */
static void hold_follower(const struct lag *lag, uint64_t ms)
{
    network_hold(lag->leader, lag->follower, ms);
    network_hold(drill_next(lag->follower), lag->follower, ms);
}

/* The lag is too short for an election, and for the follower to call itself stale. */
static void begin_lag(const struct lag *lag)
{
    caller_catch_up(lag->user);
    hold_follower(lag, sim_election_ms() / 4);
}

static void set_mode_unseen(const struct lag *lag, uint32_t mode)
{
    begin_lag(lag);
    MUST(service_set_attributes(lag->admin->service, lag->folder, &(struct walrus_attributes){.mode = mode},
                                &caller_error));
}

static void change_modes(struct lag *lag)
{
    static enum walrus_code (*const calls[])(struct lag *) = {list_names, look_up, open_anew, list_cursors,
                                                              create_name};
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        set_mode_unseen(lag, 0700);
        SIM_CHECK(calls[i](lag) == WALRUS_E_PERMISSION, "a lagging node allows call %zu after a chmod has forbidden it",
                  i);
        set_mode_unseen(lag, 0777);
        SIM_CHECK(calls[i](lag) == WALRUS_OK, "a lagging node refuses call %zu after a chmod has allowed it: %s", i,
                  caller_error.message);
    }
}

/* A change through a handle goes by the node's own copy of the modes, but a refusal must be current. */
static void allow_changes_of_topic(struct lag *lag)
{
    static enum walrus_code (*const calls[])(struct lag *) = {append_one, trim_nothing, open_cursor};
    for (size_t i = 0; i < sizeof calls / sizeof calls[0]; i++) {
        set_mode_unseen(lag, 0700);
        set_mode_unseen(lag, 0777);
        SIM_CHECK(calls[i](lag) == WALRUS_OK, "a lagging node refuses change %zu after a chmod has allowed it: %s", i,
                  caller_error.message);
    }
}

/* What forbids the change of a name, although the follower has not applied it. */
enum unseen { UNSEEN_CHMOD, UNSEEN_CHOWN, UNSEEN_CREATION, UNSEEN_KINDS };

static void set_owner(const struct lag *lag, const char *name, uint32_t uid)
{
    MUST(service_change_attributes(lag->admin->service, name, 0, &(struct walrus_attributes){.uid = uid},
                                   WALRUS_SET_UID, &caller_error));
}

static void create_for(const struct lag *lag, unsigned kind, const char *name, uint32_t uid)
{
    if (kind == MUTATION_NAMESPACE_REMOVE || kind == MUTATION_PARTITIONS_GROW || kind == MUTATION_DIRECTORY_CONFIGURE)
        MUST(service_namespace_create(lag->admin->service, name, &(struct walrus_attributes){.mode = 0755},
                                      &caller_error));
    else
        service_topic_close(caller_open(lag->admin, name));
    set_owner(lag, name, uid);
}

static enum walrus_code change_name(const struct lag *lag, unsigned kind, const char *name)
{
    struct service_topic *topic = NULL;
    struct mutation change = {(enum mutation_kind)kind, .name = name, .result.topic = &topic};
    if (kind == MUTATION_PARTITIONS_GROW || kind == MUTATION_TOPIC_SPLIT)
        change.partitions = 2;
    char new_name[PATH_BYTES + sizeof "-new"];
    (void)snprintf(new_name, sizeof new_name, "%s-new", name);
    if (mutation_renames(kind))
        change.other_name = new_name;
    if (kind == MUTATION_TOPIC_CREATE)
        change.flags = WALRUS_CREATE;
    if (kind == MUTATION_SET_ATTRIBUTES) {
        change.flags = WALRUS_SET_MODE;
        change.has_settings = true;
        change.settings.attributes.mode = 0600;
    }
    return service_submit(lag->user->service, &change, &caller_error);
}

static void forbid_and_allow(const struct lag *lag, unsigned kind, enum unseen unseen)
{
    const struct operation_type *operation = operation_of(kind);
    char name[PATH_BYTES];
    (void)snprintf(name, sizeof name, "%s/%s", lag->folder, caller_new_name());
    if (operation->permission != PERMIT_CREATE && unseen != UNSEEN_CREATION)
        create_for(lag, kind, name, USER);

    if (unseen == UNSEEN_CHMOD) {
        set_mode_unseen(lag, 0700);
    } else {
        begin_lag(lag);
        if (unseen == UNSEEN_CREATION)
            create_for(lag, kind, name, USER + 1);
        else
            set_owner(lag, name, USER + 1);
    }
    SIM_CHECK(change_name(lag, kind, name) == WALRUS_E_PERMISSION,
              "a lagging node lets a user %s after change %d has forbidden it", operation->name, unseen);

    if (unseen == UNSEEN_CHMOD) {
        set_mode_unseen(lag, STICKY_MODE);
    } else {
        begin_lag(lag);
        set_owner(lag, name, USER);
    }
    SIM_CHECK(change_name(lag, kind, name) == WALRUS_OK, "a lagging node does not let a user %s: %s", operation->name,
              caller_error.message);
}

/* Every change of a name that the modes can allow is checked against the current ones. */
static void change_every_name(const struct lag *lag)
{
    set_mode_unseen(lag, STICKY_MODE);
    for (unsigned kind = MUTATION_APPEND; kind < MUTATION_KIND_END; kind++) {
        const struct operation_type *operation = operation_of(kind);
        if (!operation_is_change(kind) || operation->permission == PERMIT_ROOT)
            continue;

        if (operation->route == ROUTE_NEW_NAME)
            forbid_and_allow(lag, kind, UNSEEN_CHMOD);
        else if (operation->route == ROUTE_NAME)
            forbid_and_allow(lag, kind, (enum unseen)sim_below(UNSEEN_KINDS));
    }
}

/* A client that comes to a node finds all that was acknowledged before, even without a lookup. */
static void return_to_lagging_node(struct lag *lag, struct service_topic *other)
{
    struct walrus_receipt receipt;
    char byte = 0;
    size_t got = 0;
    caller_catch_up(lag->user);
    caller_leave(lag->user);
    hold_follower(lag, sim_election_ms() * 3 / 5);
    MUST(service_append(other, "y", 1, 0, &receipt, &caller_error));
    caller_return(lag->user);
    MUST(service_read_stream(lag->handle, NULL, receipt.offset, &byte, 1, &got, &caller_error));
    SIM_CHECK(byte == 'y', "a topic is shorter on the node to which a client has come");
}

/* The text protocol and the Kafka port ask in this way. */
static void admit(struct sim_node *node, void *credential)
{
    SIM_CHECK(gateway_admit(cluster_node_gateway(node->node), credential, true, &caller_error) == WALRUS_E_PERMISSION,
              "a lagging node admits a revoked credential to its other ports");
}

void drill_lagging_node(void)
{
    struct lag lag = {.leader = drill_leader(), .folder = caller_new_name()};
    lag.follower = drill_next(lag.leader);
    lag.admin = caller_start(lag.leader);
    lag.user = start_user(lag.follower, RIGHT_ANY);
    (void)snprintf(lag.topic, sizeof lag.topic, "%s/topic", lag.folder);
    MUST(service_namespace_create(lag.admin->service, lag.folder, &(struct walrus_attributes){.mode = 0777},
                                  &caller_error));
    struct service_topic *other = caller_open(lag.admin, lag.topic);
    lag.handle = open_existing(lag.user, lag.topic);
    change_modes(&lag);
    allow_changes_of_topic(&lag);
    change_every_name(&lag);
    return_to_lagging_node(&lag, other);

    struct caller *revoked = caller_create();
    begin_lag(&lag);
    revoke_credential(lag.admin, revoked);
    SIM_CHECK(caller_connect(revoked, lag.follower) == WALRUS_E_PERMISSION,
              "a lagging node admits a revoked credential");
    revoked = caller_create();
    begin_lag(&lag);
    revoke_credential(lag.admin, revoked);
    (void)node_run(lag.follower, admit, &revoked->credential);
    caller_end(lag.user);
    caller_end(lag.admin);
}
