/*
 * plain_status.c - nodes send their status as structs, because printing and parsing JSON would take much of a run.
 *
 * One answer in so many still goes through the JSON, and must come out as it went in.
 */
#include "network/cluster/monitor/status.h"
#include "tests/simulation/kernel.h"

#define COMPARE_EVERY 256

/* Unused members are left out. All nodes are in one process, so the pointer to the client address stays valid. */
#define SHOWN_BYTES (offsetof(struct status, view.members) - offsetof(struct status, client_address))
#define ROSTER_AT (sizeof(struct report) + SHOWN_BYTES)

static void decode(struct walrus_slice answer, struct status *status)
{
    const uint8_t *bytes = answer.data;
    struct wire_reader from = {.at = bytes + ROSTER_AT, .left = answer.length - ROSTER_AT};
    memcpy(&status->report, bytes, sizeof status->report);
    memcpy((char *)status + offsetof(struct status, client_address), bytes + sizeof status->report, SHOWN_BYTES);
    roster_load(&status->roster, &from);
}

static bool are_equal(const struct report *a, const struct report *b)
{
#define SAME(field) (memcmp(&a->field, &b->field, sizeof a->field) == 0)
    return SAME(id) && SAME(is_asked) && SAME(answers) && SAME(level) && SAME(is_leader) && SAME(is_settled) &&
           SAME(in_doubt) && SAME(is_unfit) && SAME(is_sound) && SAME(is_empty) && SAME(has_log) && SAME(run) &&
           SAME(term) && SAME(last_index) && SAME(last_term) && SAME(our_epoch) && SAME(wall_ns) && SAME(room_bytes) &&
           SAME(digests) && SAME(generation.number) && SAME(generation.id) && SAME(generation.term) &&
           SAME(generation.survivor_count) && SAME(generation.survivors) && SAME(generation.ancestors) &&
           SAME(promised) && SAME(replaced_id) && SAME(state_index) && SAME(is_loaded) && SAME(is_stale) &&
           SAME(refounds) && SAME(heard_count) && SAME(heard);
#undef SAME
}

static void compare_with_json(const struct status *status)
{
    struct report report;
    struct roster roster;
    json_t *printed = status_print(status);
    status_read(printed, &report, &roster);
    json_decref(printed);
    SIM_CHECK(are_equal(&report, &status->report) && roster_equals(&roster, &status->roster),
              "a status changes on its way through JSON");
}

REPLACE(void, status_encode, const struct status *status, struct buffer *to)
{
    static unsigned count;
    if (++count % COMPARE_EVERY == 0)
        compare_with_json(status);
    buffer_append(to, &status->report, sizeof status->report);
    buffer_append(to, (const char *)status + offsetof(struct status, client_address), SHOWN_BYTES);
    roster_save(&status->roster, to);
}

REPLACE(bool, status_decode, struct walrus_slice answer, struct report *report, struct roster *roster)
{
    struct status status;
    decode(answer, &status);
    *report = status.report;
    if (roster != NULL)
        *roster = status.roster;
    return true;
}

REPLACE(json_t *, status_decode_json, struct walrus_slice answer)
{
    struct status status;
    decode(answer, &status);
    return status_print(&status);
}
