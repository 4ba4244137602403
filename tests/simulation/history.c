#include "tests/simulation/history.h"

#include <inttypes.h>

#include "tests/simulation/kernel.h"

#define APPENDS_MAX 65536
#define HOLDS_KEPT 8

struct append {
    unsigned topic;
    size_t length;
    uint64_t least_sequence; /* the appends before it were acknowledged before it began */
    uint64_t sequence;
    bool is_seen, is_refused;
    uint64_t partner; /* the other append of its batch, or 0 */
};

struct slot {
    uint64_t append; /* 0: no client has seen this entry */
    uint64_t finished_ns;
    unsigned hold_count;
    const struct hold *holds[HOLDS_KEPT];
};

static struct append appends[APPENDS_MAX];
static uint64_t append_count;
static struct {
    uint64_t end;
    struct slot slots[APPENDS_MAX];
} topics[SIM_TOPICS_MAX];

static uint8_t byte_of(uint64_t append, size_t at)
{
    return (uint8_t)(append + at + (at >> 8));
}

uint64_t history_begin_append(unsigned topic, uint8_t *payload, size_t length)
{
    uint64_t number = ++append_count;
    SIM_CHECK(number < APPENDS_MAX, "too many appends");
    appends[number] = (struct append){.topic = topic, .length = length, .least_sequence = topics[topic].end};
    wire_store64(payload, number);
    for (size_t i = PAYLOAD_BYTES_MIN; i < length; i++)
        payload[i] = byte_of(number, i);
    return number;
}

void history_join(uint64_t append, uint64_t other)
{
    appends[append].partner = other;
    appends[other].partner = append;
}

static void place(uint64_t number, uint64_t sequence)
{
    struct append *append = &appends[number];
    const char *name = sim.settings.topics[append->topic];
    SIM_CHECK(sequence < append_count, "topic %s has more entries than were appended", name);
    struct slot *slot = &topics[append->topic].slots[sequence];
    SIM_CHECK(!append->is_refused, "append %" PRIu64 " was refused, but topic %s has it", number, name);
    SIM_CHECK(!append->is_seen || append->sequence == sequence,
              "append %" PRIu64 " is doubled or has moved: topic %s has it at %" PRIu64 " and at %" PRIu64, number,
              name, append->sequence, sequence);
    SIM_CHECK(slot->append == 0 || slot->append == number,
              "append %" PRIu64 " is lost: append %" PRIu64 " has its place, %" PRIu64 " of topic %s", slot->append,
              number, sequence, name);
    SIM_CHECK(sequence >= append->least_sequence,
              "append %" PRIu64 " comes before an entry of topic %s that was acknowledged before it began", number,
              name);
    append->is_seen = true;
    append->sequence = sequence;
    slot->append = number;
    sim_trace(number);
}

void history_acknowledge(uint64_t append, uint64_t sequence)
{
    uint64_t *end = &topics[appends[append].topic].end;
    place(append, sequence);
    *end = sequence >= *end ? sequence + 1 : *end;
    sim_count("appends acknowledged");
    sim_wake(topics);
}

void history_await_acknowledgement(uint64_t deadline_ms)
{
    (void)sim_wait(topics, deadline_ms);
}

void history_refuse(uint64_t append)
{
    SIM_CHECK(!appends[append].is_seen, "append %" PRIu64 " is refused, but a client has read it", append);
    appends[append].is_refused = true;
    sim_count("appends refused");
}

uint64_t history_end(unsigned topic)
{
    return topics[topic].end;
}

void history_see(unsigned topic, const struct walrus_entry *entry)
{
    const uint8_t *payload = entry->data;
    uint64_t number = entry->length >= PAYLOAD_BYTES_MIN ? wire_load64(payload) : 0;
    bool is_whole = number != 0 && number <= append_count && appends[number].topic == topic &&
                    appends[number].length == entry->length;
    for (size_t i = PAYLOAD_BYTES_MIN; is_whole && i < entry->length; i++)
        is_whole = payload[i] == byte_of(number, i);
    SIM_CHECK(is_whole, "nobody has appended entry %" PRIu64 " of topic %s", entry->sequence,
              sim.settings.topics[topic]);
    place(number, entry->sequence);
}

void history_check_batches(void)
{
    for (uint64_t number = 1; number <= append_count; number++) {
        const struct append *append = &appends[number];
        SIM_CHECK(append->partner == 0 || append->is_seen == appends[append->partner].is_seen,
                  "only a part of the batch with append %" PRIu64 " was applied", number);
    }
}

/* ---- jobs ---- */

bool history_is_certain(const struct hold *hold)
{
    bool has_timeouts = sim.settings.lease_ms != 0 || sim.settings.config.claim_timeout_ms != SIM_LONG_MS;
    if (has_timeouts || hold->node == NULL || hold->asked_ns < hold->node->unsafe_jobs_ns)
        return false;
    return hold->node->end_count == hold->end_count && hold->node->state == NODE_RUNNING && !hold->node->may_be_removed;
}

void history_take(struct hold *hold)
{
    struct slot *slot = &topics[hold->topic].slots[hold->sequence];
    const char *name = sim.settings.topics[hold->topic];
    hold->taken_ns = sim.now_ns;
    SIM_CHECK(slot->finished_ns == 0 || hold->asked_ns < slot->finished_ns,
              "job %" PRIu64 " of topic %s is delivered after its acknowledgement", hold->sequence, name);
    for (unsigned i = 0; i < slot->hold_count && i < HOLDS_KEPT; i++) {
        /* The reply to an earlier take can be late. */
        SIM_CHECK(slot->holds[i]->answered_ns != 0 || !history_is_certain(slot->holds[i]) ||
                      hold->asked_ns < slot->holds[i]->taken_ns,
                  "job %" PRIu64 " of topic %s has two holders", hold->sequence, name);
    }
    slot->holds[slot->hold_count++ % HOLDS_KEPT] = hold;
    sim_count(slot->hold_count == 1 ? "jobs taken" : "jobs taken again");
}

void history_finish(const struct hold *hold)
{
    struct slot *slot = &topics[hold->topic].slots[hold->sequence];
    const char *name = sim.settings.topics[hold->topic];
    SIM_CHECK(slot->finished_ns == 0, "job %" PRIu64 " of topic %s has two holders, and both have acknowledged it",
              hold->sequence, name);
    slot->finished_ns = sim.now_ns;
    sim_count("jobs acknowledged");
}
