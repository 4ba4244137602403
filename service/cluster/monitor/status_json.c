/* status_json.c - prints a status as JSON, and reads that. No other file knows the fields that decisions use. */
#include "service/cluster/monitor/status.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/report/json_value.h"

/* ---- printing ---- */

static void set_number(json_t *object, const char *name, uint64_t number)
{
    (void)json_object_set_new(object, name, json_integer((json_int_t)number));
}

static void set_ids(json_t *object, const char *name, const uint64_t *ids, unsigned count)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < count; i++)
        (void)json_array_append_new(array, json_integer((json_int_t)ids[i]));
    (void)json_object_set_new(object, name, array);
}

static void print_recovery(const struct report *report, json_t *peer)
{
    const struct generation *generation = &report->generation;
    unsigned ancestor_count = 0;
    while (ancestor_count < ANCESTORS_KEPT && generation->ancestors[ancestor_count] != 0)
        ancestor_count++;
    set_number(peer, "generation", generation->number);
    set_number(peer, "generation_id", generation->id);
    set_number(peer, "generation_term", generation->term);
    set_number(peer, "promised", report->promised);
    set_number(peer, "replaced_id", report->replaced_id);
    set_number(peer, "state_index", report->state_index);
    (void)json_object_set_new(peer, "loaded", json_boolean(report->is_loaded));
    (void)json_object_set_new(peer, "refounds", json_boolean(report->refounds));
    set_ids(peer, "survivors", generation->survivors, generation->survivor_count);
    set_ids(peer, "ancestors", generation->ancestors, ancestor_count);
    set_ids(peer, "hears", report->heard, report->heard_count);
}

static json_t *print_for_peers(const struct report *report, const struct roster *roster)
{
    json_t *members = json_array();
    json_t *digests = json_array();
    for (unsigned i = 0; i < roster->count; i++)
        (void)json_array_append_new(members, json_pack("[I, s, b]", (json_int_t)roster->members[i].id,
                                                       roster->members[i].address, roster->members[i].is_voter));
    for (unsigned i = 0; i < DIGESTS_KEPT; i++)
        (void)json_array_append_new(
            digests, json_pack("[I, I]", (json_int_t)report->digests[i].index, (json_int_t)report->digests[i].sum));
    json_t *peer =
        json_pack("{s:I, s:I, s:o, s:I, s:b, s:b, s:b, s:b, s:b, s:I}", "id", (json_int_t)report->id, "clock_ns",
                  (json_int_t)report->wall_ns, "members", members, "members_index", (json_int_t)roster->index,
                  "settled", report->is_settled, "unfit", report->is_unfit, "starting", !report->answers, "empty",
                  report->is_empty, "has_log", report->has_log, "run", (json_int_t)report->run);
    if (report->our_epoch != 0)
        set_number(peer, "your_epoch", report->our_epoch);
    (void)json_object_set_new(peer, "digests", digests);
    print_recovery(report, peer);
    return peer;
}

json_t *status_print(const struct status *own)
{
    const struct replica_view *view = &own->view;
    const struct report *report = &own->report;
    char sum[17];
    json_t *status =
        json_pack("{s:s, s:b, s:s, s:b, s:s}", "role", role_name(view->role), "stale", report->is_stale, "health",
                  health_name(view->health), "votes", !report->in_doubt, "client_address", own->client_address);
    const struct {
        const char *name;
        uint64_t value;
    } numbers[] = {
        {"change_index", view->change_index},
        {"term", report->term},
        {"commit_index", view->commit_index},
        {"applied_index", view->applied_index},
        {"last_index", report->last_index},
        {"last_term", report->last_term},
        {"catch_up_bytes", view->fetch_total_bytes > 0 ? view->fetch_done_bytes : 0},
        {"catch_up_total_bytes", view->fetch_total_bytes},
        {"level", report->level},
        {"damages", view->damages},
        {"repairs", view->repairs},
        {"scrubs", view->scrubs},
        {"scrub_bytes", view->scrub_total_bytes > 0 ? view->scrub_done_bytes : 0},
        {"scrub_total_bytes", view->scrub_total_bytes},
        {"room_bytes", report->room_bytes},
        {"clock_offset_ms", (uint64_t)(view->clock_offset_ns / 1000000)},
        {"digest_index", own->newest_digest.index},
    };
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        set_number(status, numbers[i].name, numbers[i].value);
    (void)snprintf(sum, sizeof sum, "%016" PRIx64, own->newest_digest.sum);
    (void)json_object_set_new(status, "digest", own->newest_digest.index != 0 ? json_string(sum) : json_null());
    (void)json_object_set_new(status, "peer", print_for_peers(report, &own->roster));
    return status;
}

void status_encode(const struct status *status, struct buffer *to)
{
    json_add(to, status_print(status));
}

/* ---- reading ---- */

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static bool flag_of(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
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
    *report = (struct report){.id = number_of(peer, "id"),
                              .is_asked = true,
                              .answers = !flag_of(peer, "starting"),
                              .level = number_of(status, "level") > LEVEL_1 ? number_of(status, "level") : LEVEL_1,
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
                              .wall_ns = number_of(peer, "clock_ns"),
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

json_t *status_decode_json(struct walrus_slice answer)
{
    return json_loadb(answer.data, answer.length, 0, NULL);
}

bool status_decode(struct walrus_slice answer, struct report *report, struct roster *roster)
{
    json_t *status = status_decode_json(answer);
    if (status == NULL)
        return false;
    status_read(status, report, roster);
    json_decref(status);
    return true;
}
