#include "network/cluster/steward/steward.h"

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
#include "network/cluster/shards/janitor.h"
#include "network/cluster/steward/janitor_rounds.h"
#include "network/cluster/shards/letter_courier.h"
#include "network/cluster/shards/levels.h"
#include "network/cluster/shards/lost_shards.h"
#include "network/cluster/shards/restored_part.h"
#include "network/cluster/shards/shared_retention.h"
#include "network/cluster/steward/steward_facts.h"
#include "network/cluster/steward/steward_step.h"
#include "network/remote/router/router.h"

struct steward {
    struct cluster_node *node;
    uint64_t id;
    pthread_t thread;
    bool has_thread;
    _Atomic enum run_end end;
    /* The rest is the thread's. */
    struct steward_state state;
    struct steward_event event;
    uint64_t seen_news;
    struct replica *replica; /* NULL while it is closed */
    bool is_attached;
    bool is_served;
    bool has_skipped_ids; /* in the restored log that it is preparing */
    uint64_t old_ticket;  /* of the janitor */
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
    struct steward *steward = context;
    struct cluster_node *node = steward->node;
    if (!node_is_sharded(node) && (error != NULL || !node->has_directory))
        node->config.failed(node->config.context, error);
    steward->end = error != NULL ? RUN_FAILED : RUN_REMOVED;
    node_tell(node);
}

static bool is_cancelled(void *context)
{
    struct steward *steward = context;
    struct cluster_node *node = steward->node;
    struct layout_shard place;
    if (!steward->has_thread)
        return node->config.is_cancelled != NULL && node->config.is_cancelled(node->config.context);
    return node->stopping || (node_place(node, steward->id, &place) && steward_cancels_open(&steward->state, &place));
}

static enum walrus_code note_copy(const struct steward *steward, uint64_t group_id, struct walrus_error *error)
{
    return own_copies_note(steward->node->dir, steward->id, group_id, error);
}

static enum walrus_code open_with(struct steward *steward, struct cluster_config *config, struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    INVARIANT(steward->replica == NULL);
    config->failed = on_ended;
    config->is_cancelled = is_cancelled;
    config->context = steward;
    steward->end = RUN_GOES_ON;
    steward->old_ticket = 0;
    steward->retention = (struct shared_retention){0};
    node->replica_count++;
    enum walrus_code code = replica_open(config, node->port, &steward->replica, error);
    /* Founding and recovering give a group a new id. The steward also knows that group by its former entry. */
    if (code == WALRUS_OK)
        (void)note_copy(steward, steward->replica->group_id, NULL);
    else
        node->replica_count--;
    return code;
}

/* Without a key, only the nodes of a sharded cluster use the gateway. */
static enum walrus_code attach(struct steward *steward, struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    struct replica *replica = steward->replica;
    enum walrus_code code = WALRUS_OK;
    if (node_is_sharded(node))
        code = backup_points_offer(replica, error);
    if (code == WALRUS_OK && node_is_sharded(node))
        code = shared_retention_offer(replica, error);
    if (code == WALRUS_OK && !steward->is_served && (node->config.key != NULL || node_is_sharded(node))) {
        code = gateway_add_shard(node->gateway, steward->id, replica->service, replica_for_gateway(replica), error);
        steward->is_served = code == WALRUS_OK;
    }
    if (!steward->is_attached && code == WALRUS_OK) {
        code = router_attach(node->router, steward->id, replica->service, error);
        steward->is_attached = code == WALRUS_OK;
    }
    return code;
}

static void stop_serving(struct steward *steward)
{
    if (steward->is_served)
        gateway_remove_shard(steward->node->gateway, steward->id);
    steward->is_served = false;
}

static void detach(struct steward *steward)
{
    stop_serving(steward);
    if (steward->is_attached)
        router_detach(steward->node->router, steward->id);
    steward->is_attached = false;
}

/* The copy stays in use if an outage keeps the node's consumers from taking their jobs along. */
static enum walrus_code hand_over(struct steward *steward, struct walrus_error *error)
{
    /* The gateway goes first, or the router's client could connect to this very copy. */
    stop_serving(steward);
    if (!steward->is_attached)
        return WALRUS_OK;
    enum walrus_code code = router_hand_over(steward->node->router, steward->id, error);
    if (code == WALRUS_OK)
        steward->is_attached = false;
    return code;
}

static void close_replica(struct steward *steward)
{
    if (steward->replica == NULL)
        return;
    courier_end(&steward->courier);
    shared_retention_end(&steward->retention);
    detach(steward);
    steward->close_code = service_close(steward->replica->service, &steward->close_error);
    steward->replica = NULL;
    steward->node->replica_count--;
}

enum walrus_code steward_open_first(struct steward *steward, struct walrus_error *error)
{
    struct cluster_config config = steward->node->config;
    int before = say_of_shard(SAY_ONLY_SHARD);
    enum walrus_code code = open_with(steward, &config, error);
    (void)say_of_shard(before);
    return code == WALRUS_OK ? attach(steward, error) : code;
}

static void configure(struct steward *steward, struct cluster_config *config)
{
    node_configure_replica(steward->node, steward->id, steward->log_dir, config);
    config->seed_count = 0;
}

/* Any node may still have the shard, but the wanted ones are the likeliest. */
static void add_seeds(struct steward *steward, const struct layout_shard *place, struct cluster_config *config)
{
    const struct roster *roster = &steward->seeds.roster;
    for (int wanted = 1; wanted >= 0; wanted--) {
        for (unsigned i = 0; i < roster->count; i++) {
            if (roster->members[i].id != config->node_id && layout_wants(place, roster->members[i].id) == wanted)
                config->seeds[config->seed_count++] = roster->members[i].address;
        }
    }
}

enum walrus_code steward_recover(struct steward *steward, struct walrus_error *error)
{
    struct cluster_config config;
    configure(steward, &config);
    struct peer_visit visit;
    struct replica *directory = peer_port_borrow(steward->node->port, DIRECTORY_SHARD, &visit);
    if (directory != NULL)
        refound_find_nodes(directory, &steward->seeds.roster);
    peer_port_return(steward->node->port, &visit);
    add_seeds(steward, &(struct layout_shard){0}, &config);
    config.recover_from = steward->node->config.recover_from;
    int before = say_of_shard((int)steward->id);
    enum walrus_code code = open_with(steward, &config, error);
    (void)say_of_shard(before);
    return code;
}

/* ---- the actions for a closed replica ---- */

/* A member without a usable copy stays in here until a peer has healed it. */
static enum walrus_code open_group(struct steward *steward, uint64_t group_id, struct walrus_error *error)
{
    struct cluster_config config;
    configure(steward, &config);
    config.order.group_id = group_id;
    node_neighbors(steward->node, &steward->seeds);
    add_seeds(steward, &steward->event.facts.place, &config);
    return open_with(steward, &config, error);
}

static enum walrus_code join(struct steward *steward, uint64_t group_id, struct walrus_error *error)
{
    say(SAY_INFO, "this node gets a copy");
    enum walrus_code code = note_copy(steward, group_id, error);
    return code == WALRUS_OK ? open_group(steward, group_id, error) : code;
}

/* Without an identity, the log of a founder that was killed would look like a part of a backup. */
static enum walrus_code mark_unfinished(struct steward *steward, struct walrus_error *error)
{
    const struct cluster_node *node = steward->node;
    const struct identity identity = {.group_id = random_id(), .node_id = node->config.node_id, .is_founder = true};
    struct node_files files;
    enum walrus_code code = node_files_open(&files, node->dir, steward->id, steward->log_dir, error);
    if (code == WALRUS_OK)
        code = node_files_write_identity(&files, &identity, error);
    node_files_close(&files);
    return code;
}

static enum walrus_code found(struct steward *steward, bool is_on_part, struct walrus_error *error)
{
    const struct steward_facts *facts = &steward->event.facts;
    bool has_part = facts->files.has_log && !facts->files.was_member;
    struct cluster_config config;
    struct walrus_error cause;
    configure(steward, &config);
    config.order.founds = true;
    node_copy_rules(steward->node->directory, &config);
    bool is_empty = !facts->files.has_log && !facts->files.was_member && !facts->files.is_unreadable;
    enum walrus_code code = note_copy(steward, OWN_COPY_FOUNDING, error);
    if (code == WALRUS_OK)
        code = is_empty ? mark_unfinished(steward, error) : WALRUS_OK;
    if (code != WALRUS_OK)
        return code;
    if (is_on_part)
        code =
            restored_part_prepare(steward->node, &config, &facts->place, has_part, &steward->has_skipped_ids, &cause);
    if (code != WALRUS_OK)
        return service_fail(error, code, cause.system_errno, "cannot restore shard %" PRIu64 ": %s", steward->id,
                            cause.message);
    return open_with(steward, &config, error);
}

static enum walrus_code offer_part(struct steward *steward, struct walrus_error *error)
{
    struct cluster_config config;
    struct backup_part part;
    struct walrus_error cause;
    configure(steward, &config);
    enum walrus_code code = restored_part_check(steward->node, &config, &steward->event.facts.place, &part, &cause);
    if (code == WALRUS_OK)
        code = lost_shards_mark_missing(steward->node, steward->id, &cause);
    if (code == WALRUS_OK)
        return code;
    return service_fail(error, code, cause.system_errno,
                        "'%s' holds a log that is no member of the shard, and cannot restore it: %s", steward->log_dir,
                        cause.message);
}

static enum walrus_code refuse_log(struct steward *steward, struct walrus_error *error)
{
    replica_files_log_dir(steward->node->dir, steward->id, steward->log_dir);
    return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                        "'%s' holds a log that is no member of the running shard; move its folder away",
                        steward->log_dir);
}

static enum walrus_code delete_copy(struct steward *steward, struct walrus_error *error)
{
    struct peer_visit visit;
    const struct replica *running = peer_port_borrow(steward->node->port, steward->id, &visit);
    peer_port_return(steward->node->port, &visit);
    INVARIANT(running == NULL);
    enum walrus_code code = replica_files_delete(steward->node->dir, steward->id, error);
    return code == WALRUS_OK ? note_copy(steward, 0, error) : code;
}

static enum walrus_code set_aside(struct steward *steward, uint64_t group_id, struct walrus_error *error)
{
    const struct steward_facts *facts = &steward->event.facts;
    const struct identity *identity = &facts->files.identity;
    const uint64_t former_id = facts->place.former_id;
    const bool was_recovered =
        identity->given_up_by != 0 || (former_id != 0 && (former_id == group_id || former_id == identity->former_id));
    const char *subject = was_recovered ? "the shard was recovered on another node; this node's old copy"
                                        : "the shard's folder holds a copy that this cluster does not use; it";
    enum walrus_code code = folder_set_aside(steward->node->dir, steward->id, group_id, subject, error);
    return code == WALRUS_OK ? note_copy(steward, 0, error) : code;
}

static enum walrus_code act_while_closed(struct steward *steward, const struct steward_action *action,
                                         struct walrus_error *error)
{
    if (steward->event.facts.place.group_id != 0)
        steward->has_skipped_ids = false; /* the restore has ended */
    switch (action->verb) {
    case STEWARD_JOIN:
        return join(steward, action->group_id, error);
    case STEWARD_RESUME:
        return open_group(steward, action->group_id, error);
    case STEWARD_FOUND:
    case STEWARD_FOUND_ON_PART:
        return found(steward, action->verb == STEWARD_FOUND_ON_PART, error);
    case STEWARD_OFFER_PART:
        return offer_part(steward, error);
    case STEWARD_REFUSE_LOG:
        return refuse_log(steward, error);
    case STEWARD_DELETE:
        return delete_copy(steward, error);
    default:
        INVARIANT(action->verb == STEWARD_SET_ASIDE);
        return set_aside(steward, action->group_id, error);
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

static enum walrus_code ask_member(struct replica *replica, const struct steward_action *action)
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
static void confirm_only_copy(const struct steward *steward)
{
    const struct steward_facts *facts = &steward->event.facts;
    const struct layout_shard *place = &facts->place;
    struct replica *replica = steward->replica;
    if (steward->id == DIRECTORY_SHARD || !facts->has_place || !majority_is_unknown(replica))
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

static enum walrus_code update_layout(struct steward *steward, layout_editor *edit, struct walrus_error *error)
{
    struct steward_claim claim = {steward->id, steward->node->config.node_id, &steward->event.facts.replica};
    return layout_update(steward->node->directory->service, edit, &claim, error);
}

static enum walrus_code act_while_open(struct steward *steward, const struct steward_action *action,
                                       struct walrus_error *error)
{
    struct cluster_node *node = steward->node;
    struct replica *replica = steward->replica;
    switch (action->verb) {
    case STEWARD_CLOSE:
        close_replica(steward);
        steward->close_code = WALRUS_OK;
        return WALRUS_OK;
    case STEWARD_STOP_NODE:
        node->config.failed(node->config.context, NULL);
        return WALRUS_OK;
    case STEWARD_ATTACH:
        return attach(steward, error);
    case STEWARD_DETACH:
        detach(steward);
        return WALRUS_OK;
    case STEWARD_HAND_OVER:
        return hand_over(steward, error);
    case STEWARD_LEAVE:
    case STEWARD_CHANGE_MEMBER:
        return ask_leader(replica, &action->call, error);
    case STEWARD_ASK_MEMBER:
        return ask_member(replica, action);
    case STEWARD_RAISE_FLOOR:
        return restored_part_raise_floor(node, replica, error);
    case STEWARD_CLAIM:
        return update_layout(steward, steward_claim_shard, error);
    case STEWARD_CHECK_EMPTY:
        return check_empty(replica);
    case STEWARD_WARN_OF_GROUP:
        replica_complain(replica,
                         "this node's replica belongs to the Raft group %016" PRIx64 ", which the cluster does not "
                         "use; stop the node and move the folder .shard-%" PRIu64 " away",
                         steward->event.facts.replica.group_id, steward->id);
        return WALRUS_OK;
    case STEWARD_START_HELPERS:
        courier_send(node, replica, &steward->courier);
        shared_retention_tend(node, replica, &steward->retention);
        return WALRUS_OK;
    case STEWARD_ALIGN_LEVELS:
        return levels_align(node->directory, replica, error);
    case STEWARD_END_CONVERSION:
        return janitor_end_conversion(node, replica, &steward->old_ticket, error);
    case STEWARD_COPY_SETTINGS:
        return janitor_copy_settings(node->directory->service, replica->service, error);
    case STEWARD_ADMIT_NAMES:
        return update_layout(steward, steward_admit_names, error);
    default:
        INVARIANT(action->verb == STEWARD_CHECK_NAMES);
        return janitor_run_round(node, replica, steward->state.duties.generation_ids, &steward->old_ticket, error);
    }
}

static void complain(struct replica *replica, enum steward_verb verb, const struct walrus_error *error)
{
    if (verb == STEWARD_ATTACH || verb == STEWARD_HAND_OVER)
        replica_complain(replica, "%s", error->message);
    else if (verb == STEWARD_RAISE_FLOOR)
        replica_complain(replica, "cannot restore the shard yet: %s", error->message);
    else if (verb == STEWARD_ALIGN_LEVELS)
        replica_complain(replica, "the shard and the directory still differ in their level: %s", error->message);
    else if (verb >= STEWARD_END_CONVERSION)
        replica_complain(replica, "cannot bring the shard in step with the directory yet: %s", error->message);
}

/* ---- the thread ---- */

static void examine_folder(const struct steward *steward, struct steward_facts *facts)
{
    replica_files_examine(steward->node->dir, steward->id, &facts->files);
    if (own_copies_read(steward->node->dir, steward->id, &facts->own, NULL) != WALRUS_OK)
        facts->own = (struct own_copy){.is_unknown = true};
}

static void gather_facts(struct steward *steward, struct steward_facts *facts)
{
    steward_facts_of_node(steward->node, steward->id, facts);
    facts->is_open = steward->replica != NULL;
    facts->is_attached = steward->is_attached;
    facts->is_served = steward->is_served;
    facts->end = steward->end;
    if (facts->is_open)
        steward_facts_of_replica(steward->replica, &facts->replica);
    else
        examine_folder(steward, facts);
}

static enum walrus_code carry_out(struct steward *steward, const struct steward_action *action,
                                  struct walrus_error *error)
{
    steward->node->awaits_layout[steward->id] = action->awaits_layout;
    if (action->verb == STEWARD_WAIT) {
        /* A folder that stays closed, such as a stranger's, must not count as a copy that is opening. */
        if (steward->replica == NULL)
            steward->node->has_tried_copy[steward->id] = true;
        else
            confirm_only_copy(steward);
        node_wait_until(steward->node, &steward->seen_news, action->until_ms);
        return WALRUS_OK;
    }
    if (steward->replica == NULL) {
        enum walrus_code code = act_while_closed(steward, action, error);
        steward->node->has_tried_copy[steward->id] = true;
        return code;
    }
    enum walrus_code code = act_while_open(steward, action, error);
    if (code != WALRUS_OK)
        complain(steward->replica, action->verb, error);
    return code;
}

static void *run(void *argument)
{
    struct steward *steward = argument;
    struct steward_event *event = &steward->event;
    (void)say_of_shard(steward->id == FIRST_SHARD ? SAY_ONLY_SHARD : (int)steward->id);
    for (;;) {
        gather_facts(steward, &event->facts);
        const struct steward_action *action = steward_step(&steward->state, event, monotonic_ms());
        if (action->verb == STEWARD_EXIT)
            break;
        event->code = carry_out(steward, action, &event->error);
    }
    close_replica(steward); /* here, so that all replicas hand over their leadership at once */
    return NULL;
}

enum walrus_code steward_create(struct cluster_node *node, uint64_t id, struct walrus_error *error)
{
    node->stewards[id] = calloc(1, sizeof *node->stewards[id]);
    if (node->stewards[id] == NULL)
        return service_fail_memory(error, "start a replica");
    node->stewards[id]->node = node;
    node->stewards[id]->id = id;
    return WALRUS_OK;
}

enum walrus_code steward_start(struct steward *steward, struct walrus_error *error)
{
    if (steward->has_thread)
        return WALRUS_OK;
    steward_state_init(&steward->state, &steward->node->config, steward->id, steward->replica != NULL);
    steward->has_thread = true;
    enum walrus_code code = replica_start_thread(&steward->thread, "walrus-steward", run, steward, error);
    if (code != WALRUS_OK)
        steward->has_thread = false;
    return code;
}

enum walrus_code steward_free(struct steward *steward, struct walrus_error *error)
{
    if (steward == NULL)
        return WALRUS_OK;
    if (steward->has_thread)
        pthread_join(steward->thread, NULL);
    close_replica(steward);
    enum walrus_code code = steward->close_code;
    if (code != WALRUS_OK && error != NULL)
        *error = steward->close_error;
    free(steward);
    return code;
}
