/*
 * status_json.c - prints a status as JSON, and reads that. No other file knows the fields that decisions use.
 *
 * The tables at the end list the fields in the order in which they are printed. A node of an earlier level leaves some
 * out, so each function that reads a field also accepts NULL.
 */
#include "network/cluster/monitor/status.h"

#include <inttypes.h>
#include <stdio.h>

#include "service/report/json_value.h"

struct status_field {
    const char *name;
    json_t *(*print)(const void *member);            /* NULL without memory */
    void (*read)(const json_t *value, void *member); /* NULL if the field is only shown */
    size_t offset;                                   /* in struct status; 0 for functions that get all of it */
    bool omits_zero;
};

/* ---- numbers and flags ---- */

static json_t *json_of(uint64_t number)
{
    return json_integer((json_int_t)number);
}

static uint64_t number_of(const json_t *value)
{
    return (uint64_t)json_integer_value(value);
}

static json_t *print_number(const void *member)
{
    return json_of(*(const uint64_t *)member);
}

static void read_number(const json_t *value, void *member)
{
    *(uint64_t *)member = number_of(value);
}

static void read_level(const json_t *value, void *member)
{
    *(uint64_t *)member = number_of(value) > LEVEL_1 ? number_of(value) : LEVEL_1;
}

static json_t *print_flag(const void *member)
{
    return json_boolean(*(const bool *)member);
}

static void read_flag(const json_t *value, void *member)
{
    *(bool *)member = json_is_true(value);
}

static json_t *print_negated(const void *member)
{
    return json_boolean(!*(const bool *)member);
}

/* A node that does not say "votes": false is not in doubt. */
static void read_votes(const json_t *value, void *in_doubt)
{
    *(bool *)in_doubt = json_is_false(value);
}

/* A node that does not say "starting": true counts as answering. */
static void read_starting(const json_t *value, void *answers)
{
    *(bool *)answers = !json_is_true(value);
}

/* ---- the role and the health: they are printed from the view, and the report keeps one fact of each ---- */

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

static json_t *print_role(const void *whole)
{
    const struct status *status = whole;
    return json_string(role_name(status->view.role));
}

static void read_role(const json_t *value, void *whole)
{
    struct status *status = whole;
    status->report.is_leader = is_text(value, role_name(ROLE_LEADER));
}

static json_t *print_health(const void *whole)
{
    const struct status *status = whole;
    return json_string(health_name(status->view.health));
}

static void read_health(const json_t *value, void *whole)
{
    struct status *status = whole;
    status->report.is_sound = is_text(value, health_name(HEALTH_OK));
}

/* ---- what is only shown ---- */

static json_t *print_text(const void *member)
{
    return json_string(*(const char *const *)member);
}

static json_t *print_fetched(const void *member)
{
    const struct replica_view *view = member;
    return json_of(view->fetch_total_bytes > 0 ? view->fetch_done_bytes : 0);
}

static json_t *print_scrubbed(const void *member)
{
    const struct replica_view *view = member;
    return json_of(view->scrub_total_bytes > 0 ? view->scrub_done_bytes : 0);
}

static json_t *print_ns_as_ms(const void *member)
{
    return json_integer(*(const int64_t *)member / 1000000);
}

static json_t *print_sum(const void *member)
{
    const struct digest *digest = member;
    char sum[17];
    (void)snprintf(sum, sizeof sum, "%016" PRIx64, digest->sum);
    return digest->index != 0 ? json_string(sum) : json_null();
}

/* ---- lists ---- */

static json_t *print_members(const void *member)
{
    const struct roster *roster = member;
    json_t *members = json_array();
    for (unsigned i = 0; i < roster->count; i++)
        (void)json_array_append_new(members, json_pack("[I, s, b]", (json_int_t)roster->members[i].id,
                                                       roster->members[i].address, roster->members[i].is_voter));
    return members;
}

static void read_members(const json_t *members, void *member)
{
    struct roster *roster = member;
    for (size_t i = 0; i < json_array_size(members) && i < MEMBERS_MAX; i++) {
        const json_t *listed = json_array_get(members, i);
        const char *address = json_string_value(json_array_get(listed, 1));
        struct roster_member *added = &roster->members[roster->count++];
        added->id = number_of(json_array_get(listed, 0));
        added->is_voter = json_is_true(json_array_get(listed, 2));
        (void)snprintf(added->address, sizeof added->address, "%s", address != NULL ? address : "");
    }
}

static json_t *print_digests(const void *member)
{
    const struct digest *digests = member;
    json_t *array = json_array();
    for (unsigned i = 0; i < DIGESTS_KEPT; i++)
        (void)json_array_append_new(array,
                                    json_pack("[I, I]", (json_int_t)digests[i].index, (json_int_t)digests[i].sum));
    return array;
}

static void read_digests(const json_t *array, void *member)
{
    struct digest *digests = member;
    for (size_t i = 0; i < DIGESTS_KEPT; i++) {
        const json_t *pair = json_array_get(array, i);
        digests[i] = (struct digest){number_of(json_array_get(pair, 0)), number_of(json_array_get(pair, 1))};
    }
}

static json_t *print_ids(const uint64_t *ids, unsigned count)
{
    json_t *array = json_array();
    for (unsigned i = 0; i < count; i++)
        (void)json_array_append_new(array, json_of(ids[i]));
    return array;
}

static unsigned read_ids(const json_t *array, uint64_t *ids, unsigned count_max)
{
    unsigned count = 0;
    for (; count < json_array_size(array) && count < count_max; count++)
        ids[count] = number_of(json_array_get(array, count));
    return count;
}

static json_t *print_survivors(const void *member)
{
    const struct generation *generation = member;
    return print_ids(generation->survivors, generation->survivor_count);
}

static void read_survivors(const json_t *array, void *member)
{
    struct generation *generation = member;
    generation->survivor_count = read_ids(array, generation->survivors, MEMBERS_MAX);
}

static json_t *print_ancestors(const void *member)
{
    const uint64_t *ancestors = member;
    unsigned count = 0;
    while (count < ANCESTORS_KEPT && ancestors[count] != 0)
        count++;
    return print_ids(ancestors, count);
}

static void read_ancestors(const json_t *array, void *member)
{
    (void)read_ids(array, member, ANCESTORS_KEPT);
}

static json_t *print_heard(const void *member)
{
    const struct report *report = member;
    return print_ids(report->heard, report->heard_count);
}

static void read_heard(const json_t *array, void *member)
{
    struct report *report = member;
    report->heard_count = read_ids(array, report->heard, MEMBERS_MAX);
}

/* ---- the tables ---- */

#define AT(member) offsetof(struct status, member)

/* These do not compile if the member has another type. */
#define NUMBER_AT(member) _Generic(((struct status *)NULL)->member, uint64_t : AT(member))
#define FLAG_AT(member) _Generic(((struct status *)NULL)->member, bool : AT(member))

#define NUMBER(member) print_number, read_number, NUMBER_AT(member)
#define SHOWN_NUMBER(member) print_number, NULL, NUMBER_AT(member)
#define FLAG(member) print_flag, read_flag, FLAG_AT(member)

static const struct status_field public_fields[] = {
    {"role", print_role, read_role},
    {"stale", FLAG(report.is_stale)},
    {"health", print_health, read_health},
    {"votes", print_negated, read_votes, AT(report.in_doubt)},
    {"client_address", print_text, NULL, AT(client_address)},
    {"change_index", SHOWN_NUMBER(view.change_index)},
    {"term", NUMBER(report.term)},
    {"commit_index", SHOWN_NUMBER(view.commit_index)},
    {"applied_index", SHOWN_NUMBER(view.applied_index)},
    {"last_index", NUMBER(report.last_index)},
    {"last_term", NUMBER(report.last_term)},
    {"catch_up_bytes", print_fetched, NULL, AT(view)},
    {"catch_up_total_bytes", SHOWN_NUMBER(view.fetch_total_bytes)},
    {"level", print_number, read_level, AT(report.level)},
    {"damages", SHOWN_NUMBER(view.damages)},
    {"repairs", SHOWN_NUMBER(view.repairs)},
    {"scrubs", SHOWN_NUMBER(view.scrubs)},
    {"scrub_bytes", print_scrubbed, NULL, AT(view)},
    {"scrub_total_bytes", SHOWN_NUMBER(view.scrub_total_bytes)},
    {"room_bytes", NUMBER(report.room_bytes)},
    {"clock_offset_ms", print_ns_as_ms, NULL, AT(view.clock_offset_ns)},
    {"digest_index", SHOWN_NUMBER(newest_digest.index)},
    {"digest", print_sum, NULL, AT(newest_digest)},
    {NULL},
};

/* The fields of the object "peer". */
static const struct status_field peer_fields[] = {
    {"id", NUMBER(report.id)},
    {"clock_ns", NUMBER(report.wall_ns)},
    {"members", print_members, read_members, AT(roster)},
    {"members_index", NUMBER(roster.index)},
    {"settled", FLAG(report.is_settled)},
    {"unfit", FLAG(report.is_unfit)},
    {"starting", print_negated, read_starting, AT(report.answers)},
    {"empty", FLAG(report.is_empty)},
    {"has_log", FLAG(report.has_log)},
    {"run", NUMBER(report.run)},
    {"your_epoch", NUMBER(report.our_epoch), .omits_zero = true},
    {"digests", print_digests, read_digests, AT(report.digests)},
    {"copied_index", NUMBER(report.copied_index), .omits_zero = true},
    {"generation", NUMBER(report.generation.number)},
    {"generation_id", NUMBER(report.generation.id)},
    {"generation_term", NUMBER(report.generation.term)},
    {"promised", NUMBER(report.promised)},
    {"replaced_id", NUMBER(report.replaced_id)},
    {"state_index", NUMBER(report.state_index)},
    {"loaded", FLAG(report.is_loaded)},
    {"refounds", FLAG(report.refounds)},
    {"survivors", print_survivors, read_survivors, AT(report.generation)},
    {"ancestors", print_ancestors, read_ancestors, AT(report.generation.ancestors)},
    {"hears", print_heard, read_heard, AT(report)},
    {NULL},
};

/* Returns NULL rather than an object that lacks a field, because a reader would take its default for the truth. */
static json_t *print_fields(const struct status_field *fields, const struct status *status)
{
    json_t *object = json_object();
    for (const struct status_field *field = fields; field->name != NULL; field++) {
        const void *member = (const char *)status + field->offset;
        if (field->omits_zero && *(const uint64_t *)member == 0)
            continue;
        if (json_object_set_new(object, field->name, field->print(member)) != 0) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

static void read_fields(const struct status_field *fields, const json_t *object, struct status *status)
{
    for (const struct status_field *field = fields; field->name != NULL; field++) {
        if (field->read != NULL)
            field->read(json_object_get(object, field->name), (char *)status + field->offset);
    }
}

json_t *status_print(const struct status *own)
{
    json_t *status = print_fields(public_fields, own);
    if (json_object_set_new(status, "peer", print_fields(peer_fields, own)) != 0) {
        json_decref(status);
        return NULL;
    }
    return status;
}

void status_encode(const struct status *status, struct buffer *to)
{
    json_add(to, status_print(status));
}

void status_read(const json_t *status, struct report *report, struct roster *roster)
{
    struct status got = {.report.is_asked = true};
    read_fields(public_fields, status, &got);
    read_fields(peer_fields, json_object_get(status, "peer"), &got);
    *report = got.report;
    if (roster != NULL)
        *roster = got.roster;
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
