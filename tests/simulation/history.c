#include "tests/simulation/history.h"

#include <inttypes.h>
#include <stdio.h>

#include <walrus/walrus_metadata.h>

#include "service/base/clock.h"
#include "network/remote/router/directory_calls.h"
#include "tests/simulation/kernel.h"

#define APPENDS_MAX 65536
#define HOLDS_KEPT 8
#define METADATA_BYTES 64
#define SECOND_NS (1000 * MS_NS)

struct append {
    unsigned topic;
    size_t length;
    uint64_t least_sequence; /* the appends before it were acknowledged before it began */
    uint64_t sequence;
    bool is_seen, is_refused;
    uint64_t partner; /* the other append of its batch, or 0 */
    char key;         /* 0: none */
    uint64_t due_ns;  /* in virtual time; 0: at once */
};

struct slot {
    uint64_t append;     /* 0: no client has seen this entry */
    uint64_t started_ns; /* when its first take returned */
    bool may_be_finished;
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
static uint64_t stamps_ns[SIM_SHARDS_MAX + 1];  /* the newest that a replica of the shard has applied */
static uint64_t released_ns[SIM_NODES_MAX + 1]; /* by node; at 0, of any client's session */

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

bool history_orders_jobs(void)
{
    return sim.settings.has_jobs && sim.seed % 2 == 0;
}

static void add_field(uint8_t *metadata, size_t *length, struct walrus_field field)
{
    SIM_CHECK(walrus_metadata_add(metadata, METADATA_BYTES, length, &field, NULL) == WALRUS_OK, "too much metadata");
}

struct walrus_slice history_metadata(uint64_t number)
{
    struct append *append = &appends[number];
    size_t length = 0;
    if (!history_orders_jobs())
        return (struct walrus_slice){0};
    uint8_t *metadata = sim_allocate(METADATA_BYTES);
    append->key = "\0aabc"[sim_below(5)];
    if (append->key != 0)
        add_field(metadata, &length, (struct walrus_field){WALRUS_FIELD_KEY, .value = {&append->key, 1}});
    if (sim_percent(20)) {
        const struct sim_node *node = sim_own_node();
        uint64_t delay_ns = sim_below(6 * sim_election_ms()) * MS_NS;
        uint64_t true_ns = realtime_ns() - (uint64_t)(node != NULL ? node->wall_offset_ns : 0) + delay_ns;
        char time[32];
        (void)snprintf(time, sizeof time, "@%" PRIu64 ".%09" PRIu64, true_ns / SECOND_NS, true_ns % SECOND_NS);
        add_field(metadata, &length,
                  (struct walrus_field){WALRUS_FIELD_HEADER, .name = {WALRUS_NOT_BEFORE, strlen(WALRUS_NOT_BEFORE)},
                                        .value = {time, strlen(time)}});
        append->due_ns = sim.now_ns + delay_ns;
    }
    return (struct walrus_slice){metadata, length};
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

void history_begin_take(struct hold *hold, const struct sim_node *node, unsigned topic)
{
    *hold = (struct hold){
        .node = node, .end_count = node != NULL ? node->end_count : 0, .topic = topic, .asked_ns = sim.now_ns};
    memcpy(hold->stamps_ns, stamps_ns, sizeof stamps_ns);
}

void history_note_stamp(uint64_t shard, uint64_t time_ns)
{
    if (shard <= SIM_SHARDS_MAX && time_ns > stamps_ns[shard])
        stamps_ns[shard] = time_ns;
}

void history_note_release(const struct sim_node *node)
{
    released_ns[node != NULL ? node->id : 0] = sim.now_ns;
}

/* The lease has begun with a stamp after those that were known before the take. */
static bool may_have_expired(const struct hold *hold)
{
    for (unsigned shard = FIRST_SHARD; sim.settings.lease_ms != 0 && shard <= SIM_SHARDS_MAX; shard++) {
        if (stamps_ns[shard] - hold->stamps_ns[shard] >= sim.settings.lease_ms * MS_NS)
            return true;
    }
    return false;
}

/* Without a claim timeout, nothing but a removal is a reason to release a node or a client. */
static bool may_be_released(const struct hold *hold)
{
    const struct sim_node *node = hold->node;
    if (sim.settings.config.claim_timeout_ms == SIM_LONG_MS)
        return false;
    /* A node is itself the client of each shard of which it has no copy. */
    const bool is_client = node == NULL || stamps_ns[DIRECTORY_SHARD] != 0;
    return (is_client && released_ns[0] >= hold->asked_ns) || (node != NULL && released_ns[node->id] >= hold->asked_ns);
}

static bool has_lived(const struct hold *hold)
{
    const struct sim_node *node = hold->node;
    return node == NULL || (node->end_count == hold->end_count && node->state == NODE_RUNNING &&
                            !node->may_be_removed && hold->asked_ns >= node->unsafe_jobs_ns);
}

bool history_is_certain(const struct hold *hold)
{
    return has_lived(hold) && !may_have_expired(hold) && !may_be_released(hold);
}

/* An earlier job that no client has seen yet fails this check when it is taken. */
static void check_turn(const struct hold *hold)
{
    const struct slot *slots = topics[hold->topic].slots;
    const struct append *append = &appends[slots[hold->sequence].append];
    const char *name = sim.settings.topics[hold->topic];
    /* The leader estimates the other clocks from their reports, which may be delayed. */
    SIM_CHECK(sim.now_ns + sim_election_ms() * MS_NS >= append->due_ns,
              "job %" PRIu64 " of topic %s starts %" PRIu64 " ms before it is due", hold->sequence, name,
              (append->due_ns - sim.now_ns) / MS_NS);
    if (append->due_ns != 0)
        sim_count("jobs taken with a due time");
    for (uint64_t other = 0; append->key != 0 && other < append_count; other++) {
        const struct slot *slot = &slots[other];
        if (other == hold->sequence || appends[slot->append].key != append->key)
            continue;
        bool is_in_order =
            other < hold->sequence ? slot->may_be_finished : slot->started_ns == 0 || hold->asked_ns < slot->started_ns;
        SIM_CHECK(is_in_order, "jobs %" PRIu64 " and %" PRIu64 " of topic %s have one key, and run out of order", other,
                  hold->sequence, name);
    }
    if (append->key != 0)
        sim_count("jobs taken in the order of a key");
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
    check_turn(hold);
    if (slot->started_ns == 0)
        slot->started_ns = sim.now_ns;
    slot->holds[slot->hold_count++ % HOLDS_KEPT] = hold;
    sim_count(slot->hold_count == 1 ? "jobs taken" : "jobs taken again");
}

void history_begin_finish(const struct hold *hold)
{
    topics[hold->topic].slots[hold->sequence].may_be_finished = true;
}

void history_finish(const struct hold *hold)
{
    struct slot *slot = &topics[hold->topic].slots[hold->sequence];
    const char *name = sim.settings.topics[hold->topic];
    SIM_CHECK(slot->finished_ns == 0, "job %" PRIu64 " of topic %s has two holders, and both have acknowledged it",
              hold->sequence, name);
    slot->finished_ns = sim.now_ns;
    if (history_is_certain(hold))
        sim_count("jobs that could not have had another holder");
    sim_count("jobs acknowledged");
}
