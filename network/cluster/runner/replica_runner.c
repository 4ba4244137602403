#include "network/cluster/runner/replica_runner.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/random_id.h"
#include "service/base/say.h"
#include "network/cluster/monitor/monitor.h"
#include "network/cluster/monitor/status.h"
#include "network/cluster/monitor/refound_check.h"
#include "network/cluster/shards/backup_points.h"
#include "network/cluster/replica/majority.h"
#include "network/cluster/shards/folder_aside.h"
#include "network/cluster/shards/reconciler.h"
#include "network/cluster/runner/reconciler_rounds.h"
#include "network/cluster/shards/letter_courier.h"
#include "network/cluster/shards/levels.h"
#include "network/cluster/shards/lost_shards.h"
#include "network/cluster/shards/restored_part.h"
#include "network/cluster/shards/shared_retention.h"
#include "network/cluster/runner/runner_facts.h"
#include "network/cluster/runner/runner_step.h"
#include "network/remote/router/router.h"

struct replica_runner {
    struct cluster_node *node;
    uint64_t id;
    pthread_t thread;
    bool has_thread;
    _Atomic enum run_end end;
    /* The rest is the thread's. */
    struct runner_state state;
    struct runner_event event;
    uint64_t seen_news;
    struct replica *replica; /* NULL while it is closed */
    bool is_attached;
    bool is_served;
    bool has_skipped_ids; /* in the restored log that it is preparing */
    uint64_t old_ticket;  /* of the reconciler */
    struct courier *courier;
    struct shared_retention retention;
    enum walrus_code close_code;
    struct walrus_error close_error;
    struct neighbors seeds;
    char log_dir[PATH_MAX];
};

/* ---- opening and closing ---- */

static void on_ended(void *context, const struct walrus_error *error)
{
    struct replica_runner *runner = context;
    struct cluster_node *node = runner->node;
    if (!node_is_sharded(node) && (error != NULL || !node->has_directory))
        node->config.failed(node->config.context, error);
    runner->end = error != NULL ? RUN_FAILED : RUN_REMOVED;
    node_tell(node);
}

static bool is_cancelled(void *context)
{
    struct replica_runner *runner = context;
    struct cluster_node *node = runner->node;
    struct layout_shard place;
    if (!runner->has_thread)
        return node->config.is_cancelled != NULL && node->config.is_cancelled(node->config.context);
    return node->stopping || (node_place(node, runner->id, &place) && runner_cancels_open(&runner->state, &place));
}

static enum walrus_code note_copy(const struct replica_runner *runner, uint64_t group_id, struct walrus_error *error)
{
    return own_copies_note(runner->node->dir, runner->id, group_id, error);
}

static enum walrus_code open_with(struct replica_runner *runner, struct cluster_config *config,
                                  struct walrus_error *error)
{
    struct cluster_node *node = runner->node;
    INVARIANT(runner->replica == NULL);
    config->failed = on_ended;
    config->is_cancelled = is_cancelled;
    config->context = runner;
    runner->end = RUN_GOES_ON;
    runner->old_ticket = 0;
    runner->retention = (struct shared_retention){0};
    node->replica_count++;
    enum walrus_code code = replica_open(config, node->port, &runner->replica, error);
    /* Founding and recovering give a group a new id. The runner also knows that group by its former entry. */
    if (code == WALRUS_OK)
        (void)note_copy(runner, runner->replica->group_id, NULL);
    else
        node->replica_count--;
    return code;
}

/* Without a key, only the nodes of a sharded cluster use the gateway. */
static enum walrus_code attach(struct replica_runner *runner, struct walrus_error *error)
{
    struct cluster_node *node = runner->node;
    struct replica *replica = runner->replica;
    enum walrus_code code = WALRUS_OK;
    if (node_is_sharded(node))
        code = backup_points_offer(replica, error);
    if (code == WALRUS_OK && node_is_sharded(node))
        code = shared_retention_offer(replica, error);
    if (code == WALRUS_OK && !runner->is_served && (node->config.key != NULL || node_is_sharded(node))) {
        code = gateway_add_shard(node->gateway, runner->id, replica->service, replica_for_gateway(replica), error);
        runner->is_served = code == WALRUS_OK;
    }
    if (!runner->is_attached && code == WALRUS_OK) {
        code = router_attach(node->router, runner->id, replica->service, error);
        runner->is_attached = code == WALRUS_OK;
    }
    return code;
}

static void stop_serving(struct replica_runner *runner)
{
    if (runner->is_served)
        gateway_remove_shard(runner->node->gateway, runner->id);
    runner->is_served = false;
}

static void detach(struct replica_runner *runner)
{
    stop_serving(runner);
    if (runner->is_attached)
        router_detach(runner->node->router, runner->id);
    runner->is_attached = false;
}

/* The copy stays in use if an outage keeps the node's consumers from taking their jobs along. */
static enum walrus_code hand_over(struct replica_runner *runner, struct walrus_error *error)
{
    /* The gateway goes first, or the router's client could connect to this very copy. */
    stop_serving(runner);
    if (!runner->is_attached)
        return WALRUS_OK;
    enum walrus_code code = router_hand_over(runner->node->router, runner->id, error);
    if (code == WALRUS_OK)
        runner->is_attached = false;
    return code;
}

static void close_replica(struct replica_runner *runner)
{
    if (runner->replica == NULL)
        return;
    courier_end(&runner->courier);
    shared_retention_end(&runner->retention);
    detach(runner);
    runner->close_code = service_close(runner->replica->service, &runner->close_error);
    runner->replica = NULL;
    runner->node->replica_count--;
}

enum walrus_code runner_open_first(struct replica_runner *runner, struct walrus_error *error)
{
    struct cluster_config config = runner->node->config;
    int before = say_of_shard(SAY_ONLY_SHARD);
    enum walrus_code code = open_with(runner, &config, error);
    (void)say_of_shard(before);
    return code == WALRUS_OK ? attach(runner, error) : code;
}

static void configure(struct replica_runner *runner, struct cluster_config *config)
{
    node_configure_replica(runner->node, runner->id, runner->log_dir, config);
    config->seed_count = 0;
}

/* Any node may still have the shard, but the wanted ones are the likeliest. */
static void add_seeds(struct replica_runner *runner, const struct layout_shard *place, struct cluster_config *config)
{
    const struct roster *roster = &runner->seeds.roster;
    for (int wanted = 1; wanted >= 0; wanted--) {
        for (unsigned i = 0; i < roster->count; i++) {
            if (roster->members[i].id != config->node_id && layout_wants(place, roster->members[i].id) == wanted)
                config->seeds[config->seed_count++] = roster->members[i].address;
        }
    }
}

enum walrus_code runner_recover(struct replica_runner *runner, struct walrus_error *error)
{
    struct cluster_config config;
    configure(runner, &config);
    struct peer_visit visit;
    struct replica *directory = peer_port_borrow(runner->node->port, DIRECTORY_SHARD, &visit);
    if (directory != NULL)
        refound_find_nodes(directory, &runner->seeds.roster);
    peer_port_return(runner->node->port, &visit);
    add_seeds(runner, &(struct layout_shard){0}, &config);
    config.recover_from = runner->node->config.recover_from;
    int before = say_of_shard((int)runner->id);
    enum walrus_code code = open_with(runner, &config, error);
    (void)say_of_shard(before);
    return code;
}

/* ---- the actions for a closed replica ---- */

/* A member without a usable copy stays in here until a peer has healed it. */
static enum walrus_code open_group(struct replica_runner *runner, uint64_t group_id, struct walrus_error *error)
{
    struct cluster_config config;
    configure(runner, &config);
    config.order.group_id = group_id;
    node_neighbors(runner->node, &runner->seeds);
    add_seeds(runner, &runner->event.facts.place, &config);
    return open_with(runner, &config, error);
}

static enum walrus_code join(struct replica_runner *runner, uint64_t group_id, struct walrus_error *error)
{
    say(SAY_INFO, "this node gets a copy");
    enum walrus_code code = note_copy(runner, group_id, error);
    return code == WALRUS_OK ? open_group(runner, group_id, error) : code;
}

/* Without an identity, the log of a founder that was killed would look like a part of a backup. */
static enum walrus_code mark_unfinished(struct replica_runner *runner, struct walrus_error *error)
{
    const struct cluster_node *node = runner->node;
    const struct identity identity = {.group_id = random_id(), .node_id = node->config.node_id, .is_founder = true};
    struct node_files files;
    enum walrus_code code = node_files_open(&files, node->dir, runner->id, runner->log_dir, error);
    if (code == WALRUS_OK)
        code = node_files_write_identity(&files, &identity, error);
    node_files_close(&files);
    return code;
}

static enum walrus_code found(struct replica_runner *runner, bool is_on_part, struct walrus_error *error)
{
    const struct runner_facts *facts = &runner->event.facts;
    bool has_part = facts->files.has_log && !facts->files.was_member;
    struct cluster_config config;
    struct walrus_error cause;
    configure(runner, &config);
    config.order.founds = true;
    node_copy_rules(runner->node->directory, &config);
    bool is_empty = !facts->files.has_log && !facts->files.was_member && !facts->files.is_unreadable;
    enum walrus_code code = note_copy(runner, OWN_COPY_FOUNDING, error);
    if (code == WALRUS_OK)
        code = is_empty ? mark_unfinished(runner, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    if (is_on_part)
        code = restored_part_prepare(runner->node, &config, &facts->place, has_part, &runner->has_skipped_ids, &cause);
    if (code != WALRUS_OK)
        return service_fail(error, code, cause.system_errno, "cannot restore shard %" PRIu64 ": %s", runner->id,
                            cause.message);
    return open_with(runner, &config, error);
}

static enum walrus_code offer_part(struct replica_runner *runner, struct walrus_error *error)
{
    struct cluster_config config;
    struct backup_part part;
    struct walrus_error cause;
    configure(runner, &config);
    enum walrus_code code = restored_part_check(runner->node, &config, &runner->event.facts.place, &part, &cause);
    if (code == WALRUS_OK)
        code = lost_shards_mark_missing(runner->node, runner->id, &cause);
    if (code == WALRUS_OK)
        return code;
    return service_fail(error, code, cause.system_errno,
                        "'%s' holds a log that is no member of the shard, and cannot restore it: %s", runner->log_dir,
                        cause.message);
}

static enum walrus_code refuse_log(struct replica_runner *runner, struct walrus_error *error)
{
    replica_files_log_dir(runner->node->dir, runner->id, runner->log_dir);
    return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                        "'%s' holds a log that is no member of the running shard; move its folder away",
                        runner->log_dir);
}

static enum walrus_code delete_copy(struct replica_runner *runner, struct walrus_error *error)
{
    struct peer_visit visit;
    const struct replica *running = peer_port_borrow(runner->node->port, runner->id, &visit);
    peer_port_return(runner->node->port, &visit);
    INVARIANT(running == NULL);
    enum walrus_code code = replica_files_delete(runner->node->dir, runner->id, error);
    return code == WALRUS_OK ? note_copy(runner, 0, error) : code;
}

static enum walrus_code set_aside(struct replica_runner *runner, uint64_t group_id, struct walrus_error *error)
{
    const struct runner_facts *facts = &runner->event.facts;
    const struct identity *identity = &facts->files.identity;
    const uint64_t former_id = facts->place.former_id;
    const bool was_recovered =
        identity->given_up_by != 0 || (former_id != 0 && (former_id == group_id || former_id == identity->former_id));
    const char *subject = was_recovered ? "the shard was recovered on another node; this node's old copy"
                                        : "the shard's folder holds a copy that this cluster does not use; it";
    enum walrus_code code = folder_set_aside(runner->node->dir, runner->id, group_id, subject, error);
    return code == WALRUS_OK ? note_copy(runner, 0, error) : code;
}

static enum walrus_code act_while_closed(struct replica_runner *runner, const struct runner_action *action,
                                         struct walrus_error *error)
{
    if (runner->event.facts.place.group_id != 0)
        runner->has_skipped_ids = false; /* the restore has ended */
    switch (action->verb) {
    case RUNNER_JOIN:
        return join(runner, action->group_id, error);
    case RUNNER_RESUME:
        return open_group(runner, action->group_id, error);
    case RUNNER_FOUND:
    case RUNNER_FOUND_ON_PART:
        return found(runner, action->verb == RUNNER_FOUND_ON_PART, error);
    case RUNNER_OFFER_PART:
        return offer_part(runner, error);
    case RUNNER_REFUSE_LOG:
        return refuse_log(runner, error);
    case RUNNER_DELETE:
        return delete_copy(runner, error);
    default:
        INVARIANT(action->verb == RUNNER_SET_ASIDE);
        return set_aside(runner, action->group_id, error);
    }
}

/* ---- the actions for an open replica ---- */

static enum walrus_code ask_leader(struct replica *replica, const struct peer_call *call, struct walrus_error *error)
{
    enum walrus_code code = peer_call_leader(replica, replica->config.address, call, error);
    if (code != WALRUS_OK)
        say(SAY_DEBUG, "%s", error->message);
    return code;
}

static enum walrus_code ask_member(struct replica *replica, const struct runner_action *action)
{
    struct report report;
    struct roster roster;
    enum walrus_code code = status_fetch(replica, action->call.address, action->node_id, &report, &roster, NULL, NULL);
    if (code == WALRUS_OK && report.answers)
        monitor_check_membership(replica, &report, &roster);
    return code;
}

/* False if the node may have a copy that this replica's roster does not show. */
static bool has_asked_node(struct replica *replica, const struct roster_member *member)
{
    struct report report;
    struct roster roster;
    struct walrus_error error;
    if (status_fetch(replica, member->address, member->id, &report, &roster, NULL, &error) != WALRUS_OK)
        return !peer_is_silent(&error) && !peer_may_hide_group(&error);
    if (report.answers)
        monitor_check_membership(replica, &report, &roster);
    return report.answers;
}

/*
 * For a shard's only copy whose files may be old. The current layout is the word of the directory's majority, and names
 * the nodes to which the shard can have spread. The replica takes a later roster from any of them.
 */
static void confirm_only_copy(const struct replica_runner *runner)
{
    const struct runner_facts *facts = &runner->event.facts;
    const struct layout_shard *place = &facts->place;
    struct replica *replica = runner->replica;
    if (runner->id == DIRECTORY_SHARD || !facts->has_place || !majority_is_unknown(replica))
        return;
    for (unsigned i = 0; i < place->wanted_count; i++) {
        const struct roster_member *member = roster_find(&facts->neighbors.roster, place->wanted[i]);
        if (member == NULL || member->id == replica->config.node_id || has_asked_node(replica, member))
            continue;
        replica_complain(replica, "this copy may be old, so it waits for node %" PRIu64 ", which may have a newer one",
                         member->id);
        return;
    }
    replica->is_confirmed_alone = true;
    replica_wake_loop(replica);
}

static enum walrus_code check_empty(struct replica *replica)
{
    struct walrus_log_info info;
    struct walrus_undo_info undo;
    bool is_empty = service_log_info(replica->service, &info, NULL) == WALRUS_OK && info.topic_count == 0 &&
                    service_undo_info(replica->service, &undo, NULL) == WALRUS_OK && undo.deleted_topics == 0;
    return is_empty ? WALRUS_OK : WALRUS_E_NOT_EMPTY;
}

static enum walrus_code update_layout(struct replica_runner *runner, layout_editor *edit, struct walrus_error *error)
{
    struct runner_claim claim = {runner->id, runner->node->config.node_id, &runner->event.facts.replica};
    return layout_update(runner->node->directory->service, edit, &claim, error);
}

static enum walrus_code act_while_open(struct replica_runner *runner, const struct runner_action *action,
                                       struct walrus_error *error)
{
    struct cluster_node *node = runner->node;
    struct replica *replica = runner->replica;
    switch (action->verb) {
    case RUNNER_CLOSE:
        close_replica(runner);
        runner->close_code = WALRUS_OK;
        return WALRUS_OK;
    case RUNNER_STOP_NODE:
        node->config.failed(node->config.context, NULL);
        return WALRUS_OK;
    case RUNNER_ATTACH:
        return attach(runner, error);
    case RUNNER_DETACH:
        detach(runner);
        return WALRUS_OK;
    case RUNNER_HAND_OVER:
        return hand_over(runner, error);
    case RUNNER_LEAVE:
    case RUNNER_CHANGE_MEMBER:
        return ask_leader(replica, &action->call, error);
    case RUNNER_ASK_MEMBER:
        return ask_member(replica, action);
    case RUNNER_RAISE_FLOOR:
        return restored_part_raise_floor(node, replica, error);
    case RUNNER_CLAIM:
        return update_layout(runner, runner_claim_shard, error);
    case RUNNER_CHECK_EMPTY:
        return check_empty(replica);
    case RUNNER_WARN_OF_GROUP:
        replica_complain(replica,
                         "this node's replica belongs to the Raft group %016" PRIx64 ", which the cluster does not "
                         "use; stop the node and move the folder .shard-%" PRIu64 " away",
                         runner->event.facts.replica.group_id, runner->id);
        return WALRUS_OK;
    case RUNNER_START_HELPERS:
        courier_send(node, replica, &runner->courier);
        shared_retention_tend(node, replica, &runner->retention);
        return WALRUS_OK;
    case RUNNER_ALIGN_LEVELS:
        return levels_align(node->directory, replica, error);
    case RUNNER_END_CONVERSION:
        return reconciler_end_conversion(node, replica, &runner->old_ticket, error);
    case RUNNER_COPY_SETTINGS:
        return reconciler_copy_settings(node->directory->service, replica->service, error);
    case RUNNER_ADMIT_NAMES:
        return update_layout(runner, runner_admit_names, error);
    default:
        INVARIANT(action->verb == RUNNER_CHECK_NAMES);
        return reconciler_run_round(node, replica, runner->state.duties.generation_ids, &runner->old_ticket, error);
    }
}

static void complain(struct replica *replica, enum runner_verb verb, const struct walrus_error *error)
{
    if (verb == RUNNER_ATTACH || verb == RUNNER_HAND_OVER)
        replica_complain(replica, "%s", error->message);
    else if (verb == RUNNER_RAISE_FLOOR)
        replica_complain(replica, "cannot restore the shard yet: %s", error->message);
    else if (verb == RUNNER_ALIGN_LEVELS)
        replica_complain(replica, "the shard and the directory still differ in their level: %s", error->message);
    else if (verb >= RUNNER_END_CONVERSION)
        replica_complain(replica, "cannot bring the shard in step with the directory yet: %s", error->message);
}

/* ---- the thread ---- */

static void examine_folder(const struct replica_runner *runner, struct runner_facts *facts)
{
    replica_files_examine(runner->node->dir, runner->id, &facts->files);
    if (own_copies_read(runner->node->dir, runner->id, &facts->own, NULL) != WALRUS_OK)
        facts->own = (struct own_copy){.is_unknown = true};
}

static void gather_facts(struct replica_runner *runner, struct runner_facts *facts)
{
    runner_facts_of_node(runner->node, runner->id, facts);
    facts->is_open = runner->replica != NULL;
    facts->is_attached = runner->is_attached;
    facts->is_served = runner->is_served;
    facts->end = runner->end;
    if (facts->is_open)
        runner_facts_of_replica(runner->replica, &facts->replica);
    else
        examine_folder(runner, facts);
}

static enum walrus_code carry_out(struct replica_runner *runner, const struct runner_action *action,
                                  struct walrus_error *error)
{
    runner->node->awaits_layout[runner->id] = action->awaits_layout;
    if (action->verb == RUNNER_WAIT) {
        /* A folder that stays closed, such as a stranger's, must not count as a copy that is opening. */
        if (runner->replica == NULL)
            runner->node->has_tried_copy[runner->id] = true;
        else
            confirm_only_copy(runner);
        node_wait_until(runner->node, &runner->seen_news, action->until_ms);
        return WALRUS_OK;
    }
    if (runner->replica == NULL) {
        enum walrus_code code = act_while_closed(runner, action, error);
        runner->node->has_tried_copy[runner->id] = true;
        return code;
    }
    enum walrus_code code = act_while_open(runner, action, error);
    if (code != WALRUS_OK)
        complain(runner->replica, action->verb, error);
    return code;
}

static void *run(void *argument)
{
    struct replica_runner *runner = argument;
    struct runner_event *event = &runner->event;
    (void)say_of_shard(runner->id == FIRST_SHARD ? SAY_ONLY_SHARD : (int)runner->id);
    for (;;) {
        gather_facts(runner, &event->facts);
        const struct runner_action *action = runner_step(&runner->state, event, monotonic_ms());
        if (action->verb == RUNNER_EXIT)
            break;
        event->code = carry_out(runner, action, &event->error);
    }
    close_replica(runner); /* here, so that all replicas hand over their leadership at once */
    return NULL;
}

enum walrus_code runner_create(struct cluster_node *node, uint64_t id, struct walrus_error *error)
{
    node->runners[id] = calloc(1, sizeof *node->runners[id]);
    if (node->runners[id] == NULL)
        return service_fail_memory(error, "start a replica");
    node->runners[id]->node = node;
    node->runners[id]->id = id;
    return WALRUS_OK;
}

enum walrus_code runner_start(struct replica_runner *runner, struct walrus_error *error)
{
    if (runner->has_thread)
        return WALRUS_OK;
    runner_state_init(&runner->state, &runner->node->config, runner->id, runner->replica != NULL);
    runner->has_thread = true;
    enum walrus_code code = replica_start_thread(&runner->thread, "walrus-steward", run, runner, error);
    if (code != WALRUS_OK)
        runner->has_thread = false;
    return code;
}

enum walrus_code runner_free(struct replica_runner *runner, struct walrus_error *error)
{
    if (runner == NULL)
        return WALRUS_OK;
    if (runner->has_thread)
        pthread_join(runner->thread, NULL);
    close_replica(runner);
    enum walrus_code code = runner->close_code;
    if (code != WALRUS_OK && error != NULL)
        *error = runner->close_error;
    free(runner);
    return code;
}
