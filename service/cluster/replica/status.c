#include "service/cluster/replica/status.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "service/base/clock.h"
#include "service/cluster/replica/health.h"

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static bool flag_of(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

static void set_number(json_t *object, const char *name, uint64_t number)
{
    (void)json_object_set_new(object, name, json_integer((json_int_t)number));
}

static void describe_machine(struct replica *replica, uint64_t asker, json_t *status, json_t *peer)
{
    struct machine *machine = &replica->machine;
    json_t *digests = json_array();
    char sum[17];
    pthread_mutex_lock(&machine->mutex);
    const struct digest newest = machine->digests[0];
    for (unsigned i = 0; i < DIGESTS_KEPT; i++)
        (void)json_array_append_new(
            digests, json_pack("[I, I]", (json_int_t)machine->digests[i].index, (json_int_t)machine->digests[i].sum));
    for (size_t i = 0; i < machine->session_count; i++) {
        if (machine->sessions[i].origin.node == asker)
            set_number(peer, "your_epoch", machine->sessions[i].origin.epoch);
    }
    pthread_mutex_unlock(&machine->mutex);
    (void)json_object_set_new(peer, "digests", digests);
    (void)snprintf(sum, sizeof sum, "%016" PRIx64, newest.sum);
    set_number(status, "digest_index", newest.index);
    (void)json_object_set_new(status, "digest", newest.index != 0 ? json_string(sum) : json_null());
}

static void describe_recovery(struct replica *replica, json_t *peer)
{
    json_t *survivors = json_array();
    json_t *ancestors = json_array();
    json_t *heard = json_array();
    struct identity identity;
    replica_stored_identity(replica, &identity);
    for (unsigned i = 0; i < identity.generation.survivor_count; i++)
        (void)json_array_append_new(survivors, json_integer((json_int_t)identity.generation.survivors[i]));
    for (unsigned i = 0; i < ANCESTORS_KEPT && identity.generation.ancestors[i] != 0; i++)
        (void)json_array_append_new(ancestors, json_integer((json_int_t)identity.generation.ancestors[i]));
    pthread_mutex_lock(&replica->mutex);
    for (unsigned i = 0; i < MEMBERS_MAX; i++) {
        if (replica->reports[i].answers)
            (void)json_array_append_new(heard, json_integer((json_int_t)replica->reports[i].id));
    }
    pthread_mutex_unlock(&replica->mutex);
    set_number(peer, "generation", identity.generation.number);
    set_number(peer, "generation_id", identity.generation.id);
    set_number(peer, "generation_term", identity.generation.term);
    set_number(peer, "promised", identity.promised);
    set_number(peer, "replaced_id", identity.replaced_id);
    set_number(peer, "state_index", replica_is_loaded(replica) ? replica->machine.applied_index : 0);
    (void)json_object_set_new(peer, "loaded", json_boolean(replica_is_loaded(replica)));
    (void)json_object_set_new(
        peer, "refounds",
        json_boolean(replica->config.recover_from != 0 && replica->config.recover_from == replica->group_id));
    (void)json_object_set_new(peer, "survivors", survivors);
    (void)json_object_set_new(peer, "ancestors", ancestors);
    (void)json_object_set_new(peer, "hears", heard);
}

static json_t *describe_for_peers(struct replica *replica, const struct replica_view *view)
{
    struct roster roster;
    json_t *members = json_array();
    roster_of_view(view, &roster);
    pthread_mutex_lock(&replica->mutex);
    if (view->role != ROLE_LEADER && replica->identity.roster.index > roster.index)
        roster = replica->identity.roster;
    pthread_mutex_unlock(&replica->mutex);
    for (unsigned i = 0; i < roster.count; i++)
        (void)json_array_append_new(members, json_pack("[I, s, b]", (json_int_t)roster.members[i].id,
                                                       roster.members[i].address, roster.members[i].is_voter));
    return json_pack("{s:I, s:I, s:o, s:I, s:b, s:b, s:b, s:b, s:b, s:I}", "id", (json_int_t)replica->config.node_id,
                     "clock_ns", (json_int_t)realtime_ns(), "members", members, "members_index",
                     (json_int_t)roster.index, "settled", view->membership_settled, "unfit", health_is_unfit(replica),
                     "starting", !replica_is_running(replica), "empty",
                     replica->group_id == 0 && replica->awaits_founder, "has_log", replica->has_single_log, "run",
                     (json_int_t)replica->first_epoch);
}

json_t *status_describe(struct replica *replica, uint64_t asker)
{
    struct replica_view view;
    bool is_running = replica_is_running(replica);
    replica_view(replica, &view);
    json_t *peer = describe_for_peers(replica, &view);
    json_t *status =
        json_pack("{s:s, s:b, s:s, s:b, s:s}", "role", role_name(view.role), "stale", view.stale, "health",
                  health_name(view.health), "votes", !view.in_doubt, "client_address", replica->config.client_address);
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"change_index", view.change_index},
        {"term", view.term},
        {"commit_index", view.commit_index},
        {"applied_index", view.applied_index},
        {"last_index", view.last_index},
        {"last_term", view.last_term},
        {"catch_up_bytes", view.fetch_total_bytes > 0 ? view.fetch_done_bytes : 0},
        {"catch_up_total_bytes", view.fetch_total_bytes},
        {"level", LEVEL_NEWEST},
        {"damages", view.damages},
        {"repairs", view.repairs},
        {"scrubs", view.scrubs},
        {"scrub_bytes", view.scrub_total_bytes > 0 ? view.scrub_done_bytes : 0},
        {"scrub_total_bytes", view.scrub_total_bytes},
        {"room_bytes", view.room_bytes},
        {"clock_offset_ms", (uint64_t)(view.clock_offset_ns / 1000000)},
    };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        set_number(status, numbers[i].name, numbers[i].value);
    if (!is_running) /* the view may be from before the Raft log was loaded */
        (void)json_object_set_new(peer, "starting", json_true());
    describe_machine(replica, asker, status, peer);
    describe_recovery(replica, peer);
    (void)json_object_set_new(status, "peer", peer);
    return status;
}

enum walrus_code status_ask(struct peer *peer, json_t **status, struct walrus_error *error)
{
    struct walrus_slice answer = {0};
    enum walrus_code code =
        peer_call(peer, &(struct peer_call){.operation = CALL_STATUS}, PEER_TIMEOUT_MS, &answer, error);
    *status = code == WALRUS_OK ? json_loadb(answer.data, answer.length, 0, NULL) : NULL;
    if (code == WALRUS_OK && *status == NULL)
        return service_fail(error, WALRUS_E_IO, EPROTO, "%s sent a malformed status", peer->address);
    return code;
}

static void read_roster(const json_t *peer, struct roster *roster)
{
    const json_t *members = json_object_get(peer, "members");
    roster->index = number_of(peer, "members_index");
    roster->count = 0;
    for (size_t i = 0; i < json_array_size(members) && i < MEMBERS_MAX; i++) {
        const json_t *member = json_array_get(members, i);
        const char *address = json_string_value(json_array_get(member, 1));
        struct roster_member *added = &roster->members[roster->count++];
        *added = (struct roster_member){.id = (uint64_t)json_integer_value(json_array_get(member, 0)),
                                        .is_voter = json_is_true(json_array_get(member, 2))};
        (void)snprintf(added->address, sizeof added->address, "%s", address != NULL ? address : "");
    }
}

static unsigned read_ids(const json_t *array, uint64_t *ids, unsigned count_max)
{
    unsigned count = 0;
    for (; count < json_array_size(array) && count < count_max; count++)
        ids[count] = (uint64_t)json_integer_value(json_array_get(array, count));
    return count;
}

static void read_recovery(const json_t *peer, struct report *report)
{
    struct generation *generation = &report->generation;
    generation->number = number_of(peer, "generation");
    generation->id = number_of(peer, "generation_id");
    generation->term = number_of(peer, "generation_term");
    generation->survivor_count = read_ids(json_object_get(peer, "survivors"), generation->survivors, MEMBERS_MAX);
    (void)read_ids(json_object_get(peer, "ancestors"), generation->ancestors, ANCESTORS_KEPT);
    report->promised = number_of(peer, "promised");
    report->replaced_id = number_of(peer, "replaced_id");
    report->state_index = number_of(peer, "state_index");
    report->is_loaded = flag_of(peer, "loaded");
    report->refounds = flag_of(peer, "refounds");
    report->heard_count = read_ids(json_object_get(peer, "hears"), report->heard, MEMBERS_MAX);
}

void status_read(const json_t *status, struct report *report, struct roster *roster)
{
    const json_t *peer = json_object_get(status, "peer");
    const json_t *digests = json_object_get(peer, "digests");
    const char *role = json_string_value(json_object_get(status, "role"));
    const char *health = json_string_value(json_object_get(status, "health"));
    *report =
        (struct report){.id = number_of(peer, "id"),
                        .is_asked = true,
                        .answers = !flag_of(peer, "starting"),
                        .level = number_of(status, "level") > LEVEL_FIRST ? number_of(status, "level") : LEVEL_FIRST,
                        .is_leader = role != NULL && strcmp(role, role_name(ROLE_LEADER)) == 0,
                        .is_settled = flag_of(peer, "settled"),
                        .in_doubt = json_is_false(json_object_get(status, "votes")),
                        .is_unfit = flag_of(peer, "unfit"),
                        .is_sound = health != NULL && strcmp(health, health_name(HEALTH_OK)) == 0,
                        .is_empty = flag_of(peer, "empty"),
                        .has_log = flag_of(peer, "has_log"),
                        .run = number_of(peer, "run"),
                        .term = number_of(status, "term"),
                        .last_index = number_of(status, "last_index"),
                        .last_term = number_of(status, "last_term"),
                        .our_epoch = number_of(peer, "your_epoch"),
                        .clock_ns = (int64_t)(number_of(peer, "clock_ns") - monotonic_ns()),
                        .room_bytes = number_of(status, "room_bytes")};
    for (size_t i = 0; i < DIGESTS_KEPT; i++) {
        const json_t *digest = json_array_get(digests, i);
        report->digests[i] = (struct digest){(uint64_t)json_integer_value(json_array_get(digest, 0)),
                                             (uint64_t)json_integer_value(json_array_get(digest, 1))};
    }
    report->is_stale = flag_of(status, "stale");
    read_recovery(peer, report);
    if (roster != NULL)
        read_roster(peer, roster);
}

enum walrus_code status_fetch(struct replica *replica, const char *address, uint64_t id, struct report *report,
                              struct roster *roster, uint64_t *group_id, struct walrus_error *error)
{
    struct peer peer;
    json_t *status = NULL;
    enum walrus_code code = peer_dial(replica, address, id, PURPOSE_CALLS, &peer, error);
    if (code == WALRUS_OK)
        code = status_ask(&peer, &status, error);
    if (code == WALRUS_OK)
        status_read(status, report, roster);
    if (group_id != NULL)
        *group_id = peer.group_id;
    json_decref(status);
    peer_close(&peer);
    return code;
}
