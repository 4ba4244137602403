/*
 * Writers and consumers on three simulated nodes, under leader changes, partitions, restarts, Raft snapshots, copied
 * images, and chunks that are lost, repeated and reordered. WALRUS_TEST_SEED repeats a run. An argument sets the number
 * of runs, and a second one picks tests. WALRUS_TEST_FLAW makes the simulation err on purpose, for controls.sh.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "service/core/mutation_codec.h"
#include "../core/replica.h"
#include "simulation.h"

#define STEPS 900
#define STEP_MS 30
#define SETTLING_STEPS_MAX 1000
#define OPERATIONS_MAX 3000
#define LARGE_BYTES (CHUNK_PAYLOAD_MAX + 3000)
#define NOWHERE UINT64_MAX
#define KNOWN_SEED 1

enum outcome { PENDING, SUCCEEDED, REFUSED, NOT_APPLIED, UNKNOWN };

/* Its number in `operations` is the start of each payload that it appends. */
struct operation {
    struct mutation mutation; /* first, so that complete() finds the rest */
    unsigned node;
    enum outcome outcome;
    uint64_t began, ended; /* on one counter, which orders all operations */
    size_t length;
    bool is_moved;     /* an acknowledgement that follows an exchange */
    uint64_t found[2]; /* its sequence in "a" and "b" */
    struct walrus_receipt receipts[2];
    struct walrus_entries entries;
    struct walrus_error error;
};

/* One on each node, in the default group of "a". */
struct consumer {
    uint64_t session;
    uint64_t last_number;
    struct holder_id holder;
    struct holder_id spare; /* a second handle, which holds nothing */
    struct operation *spare_open;
    struct operation *last;
};

static struct operation operations[OPERATIONS_MAX];
static size_t operation_count;
static uint64_t events;
static struct consumer consumers[NODES];
static struct service_topic topics[2] = {{.name = "a"}, {.name = "b"}};
static unsigned long runs = 1;
static enum flaw flaw;
static unsigned outcomes[UNKNOWN + 1];
static unsigned acknowledgements;
static unsigned moved_acknowledgements; /* of entries that were taken through another handle */

static uint64_t below(uint64_t bound)
{
    return random_below(&simulation.random, bound);
}

/* ---- clients ----------------------------------------------------------------------------------------------------- */

static void complete(struct mutation *mutation)
{
    struct operation *operation = (struct operation *)mutation;
    assert_int_equal(operation->outcome, PENDING);
    operation->ended = ++events;
    if (mutation->result.code != WALRUS_E_TIMED_OUT)
        operation->outcome = mutation->result.code == WALRUS_OK ? SUCCEEDED : REFUSED;
    else
        operation->outcome = strstr(operation->error.message, "not applied") != NULL ? NOT_APPLIED : UNKNOWN;
    outcomes[operation->outcome]++;
}

static struct operation *submit(unsigned node, struct mutation mutation)
{
    assert_true(operation_count < OPERATIONS_MAX);
    struct operation *operation = &operations[operation_count++];
    *operation = (struct operation){.mutation = mutation, .node = node, .began = ++events, .found = {NOWHERE, NOWHERE}};
    operation->mutation.complete = complete;
    operation->mutation.result = (struct mutation_result){
        .error = &operation->error, .receipts = operation->receipts, .entries = &operation->entries};
    mutation_resolve(&mutation, 1);
    struct proposal *proposal = proposal_create(COMMAND_MUTATION, mutation_encoded_size(&mutation));
    assert_non_null(proposal);
    (void)mutation_encode(&mutation, proposal_body(proposal));
    outbox_add(simulation.nodes[node].outbox, proposal, &operation->mutation, false, simulation_now_ms());
    return operation;
}

static void fill_payload(uint8_t *payload, uint64_t number, size_t length)
{
    wire_store64(payload, number);
    for (size_t i = 8; i < length; i++)
        payload[i] = (uint8_t)(number + i + (i >> 8));
}

static void append(unsigned node, bool is_large)
{
    static uint8_t payload[LARGE_BYTES];
    size_t length = is_large ? LARGE_BYTES : 8 + below(60);
    const struct walrus_slice slice = {payload, length};
    const struct service_batch_entry batch[] = {{&topics[0], payload, length}, {&topics[1], payload, length}};
    fill_payload(payload, operation_count, length);
    struct mutation single = {.kind = MUTATION_APPEND, .topic = topics, .slices = &slice, .count = 1};
    /* The producers must survive restarts and copied images too. */
    single.has_producer = operation_count % 2 == 0;
    single.producer.id = single.has_producer ? operation_count : 0;
    if (is_large || below(3) != 0)
        submit(node, single)->length = length;
    else
        submit(node, (struct mutation){.kind = MUTATION_APPEND_TOPICS, .batch = batch, .count = 2})->length = length;
}

/* What a router does when its way to a shard changes. Here both handles stay open. */
static void exchange_handles(unsigned node, struct consumer *consumer)
{
    const struct holder_id ids[] = {consumer->holder, consumer->spare};
    struct proposal *proposal = proposal_create(COMMAND_EXCHANGE, sizeof ids);
    assert_non_null(proposal);
    for (size_t i = 0; i < 2; i++) {
        wire_store64(proposal_body(proposal) + 16 * i, ids[i].session);
        wire_store64(proposal_body(proposal) + 16 * i + 8, ids[i].number);
    }
    outbox_add(simulation.nodes[node].outbox, proposal, NULL, false, simulation_now_ms());
    consumer->holder = ids[1];
    consumer->spare = ids[0];
}

/* Returns true if the entry that the consumer holds is on its way to the other handle. */
static bool move_now_and_then(unsigned node, struct consumer *consumer, uint64_t sequence)
{
    if (consumer->spare_open == NULL || consumer->spare_open->outcome > SUCCEEDED) {
        consumer->spare = (struct holder_id){consumer->session, ++consumer->last_number};
        consumer->spare_open = submit(
            node, (struct mutation){
                      .kind = MUTATION_CURSOR_OPEN, .holder = consumer->spare, .topic = topics, .name = "default"});
    }
    if (consumer->spare_open->outcome != SUCCEEDED || sequence % 2 != 0)
        return false;
    exchange_handles(node, consumer);
    return true;
}

/* Opens a cursor, then takes an entry and acknowledges it, over and over. */
static void consume(unsigned node)
{
    struct consumer *consumer = &consumers[node];
    uint64_t session = outbox_origin(simulation.nodes[node].outbox)->session;
    if (consumer->session != session)
        *consumer = (struct consumer){.session = session};
    const struct operation *last = consumer->last;
    struct mutation next = {.kind = MUTATION_CURSOR_TAKE, .holder = consumer->holder, .lease_ms = 3000};
    bool is_moved = false;
    if (last != NULL && last->outcome == PENDING)
        return;
    if (last == NULL || (last->mutation.kind == MUTATION_CURSOR_OPEN && last->outcome != SUCCEEDED)) {
        consumer->holder = (struct holder_id){session, ++consumer->last_number};
        next = (struct mutation){
            .kind = MUTATION_CURSOR_OPEN, .holder = consumer->holder, .topic = topics, .name = "default"};
    } else if (last->outcome == SUCCEEDED && last->entries.count > 0) {
        is_moved = move_now_and_then(node, consumer, last->entries.items[0].sequence);
        next = (struct mutation){.kind = MUTATION_ACKNOWLEDGE,
                                 .holder = consumer->holder,
                                 .sequence = last->entries.items[0].sequence,
                                 .count = 1};
    } else if (last->mutation.kind == MUTATION_CURSOR_TAKE) {
        assert_int_not_equal(last->outcome, REFUSED); /* its handle must survive a release and a copied image */
    }
    consumer->last = submit(node, next);
    consumer->last->is_moved = is_moved;
}

/* What a leader does about a node that seems silent. */
static void release_session(unsigned node)
{
    struct proposal *proposal = proposal_create(COMMAND_RELEASE, 8);
    assert_non_null(proposal);
    wire_store64(proposal_body(proposal), consumers[below(NODES)].session);
    outbox_add(simulation.nodes[node].outbox, proposal, NULL, false, simulation_now_ms());
}

static void act(unsigned step)
{
    unsigned node = (unsigned)below(NODES);
    if (!simulation.nodes[node].is_up)
        return;
    bool is_large = step % (STEPS / 3) == STEPS / 6;
    if (is_large || below(2) == 0)
        append(node, is_large);
    if (below(100) == 0)
        release_session(node);
    consume(node);
}

/* ---- checks ------------------------------------------------------------------------------------------------------ */

static void find_entry(size_t which, const struct walrus_entry *entry)
{
    static uint8_t wanted[LARGE_BYTES];
    uint64_t number = wire_load64(entry->data);
    assert_true(number < operation_count);
    struct operation *operation = &operations[number];
    if (operation->found[which] != NOWHERE)
        fail_msg("append %" PRIu64 " was applied twice", number);
    operation->found[which] = entry->sequence;
    fill_payload(wanted, number, operation->length);
    assert_int_equal(entry->length, operation->length);
    assert_memory_equal(entry->data, wanted, entry->length);
}

static void find_entries(size_t which)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_position position = {0};
    struct walrus_entries entries = {0};
    struct service_topic *topic = NULL;
    assert_int_equal(service_topic_open(simulation.nodes[0].service, topics[which].name, 0, NULL, &topic, NULL),
                     WALRUS_OK);
    do {
        assert_int_equal(service_read_entries(topic, &position, &limits, &entries, NULL), WALRUS_OK);
        for (size_t i = 0; i < entries.count; i++)
            find_entry(which, &entries.items[i]);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    service_topic_close(topic);
}

static void check_append(const struct operation *operation)
{
    bool is_batch = operation->mutation.kind == MUTATION_APPEND_TOPICS;
    bool is_found = operation->found[0] != NOWHERE;
    assert_int_not_equal(operation->outcome, REFUSED);
    assert_int_equal(operation->found[1] != NOWHERE, is_batch && is_found);
    if (operation->outcome == NOT_APPLIED)
        assert_false(is_found);
    if (operation->outcome != SUCCEEDED)
        return;
    if (operation->found[0] != operation->receipts[0].sequence)
        fail_msg("the acknowledged append %td is missing or has moved", operation - operations);
    if (is_batch)
        assert_int_equal(operation->found[1], operation->receipts[1].sequence);
    /* What began after it was acknowledged, or after it on the same node, comes after it. */
    for (const struct operation *later = operation + 1; later < operations + operation_count; later++) {
        if (later->began > operation->ended || later->node == operation->node)
            assert_true(later->found[0] > operation->found[0]);
    }
}

static void check_history(void)
{
    bool *is_acknowledged = calloc(OPERATIONS_MAX, sizeof *is_acknowledged);
    if (is_acknowledged == NULL)
        abort();
    find_entries(0);
    find_entries(1);
    for (size_t i = 0; i < operation_count; i++) {
        const struct operation *operation = &operations[i];
        if (operation->length > 0)
            check_append(operation);
        if (operation->mutation.kind == MUTATION_ACKNOWLEDGE && operation->outcome == SUCCEEDED) {
            assert_false(is_acknowledged[operation->mutation.sequence]);
            is_acknowledged[operation->mutation.sequence] = true;
            acknowledgements++;
            moved_acknowledgements += operation->is_moved;
        }
        if (operation->outcome == SUCCEEDED && operation->entries.count > 0) {
            const struct walrus_entry *taken = &operation->entries.items[0];
            assert_int_equal(operations[wire_load64(taken->data)].found[0], taken->sequence);
        }
    }
    free(is_acknowledged);
}

/* The log as text, then what the state machine keeps beside it. */
static struct buffer describe(struct node *node)
{
    char *log = replica_describe(&(struct replica){.service = node->service});
    const struct machine *machine = &node->machine;
    struct buffer all = {0};
    buffer_append(&all, log, strlen(log));
    free(log);
    wire_put_number(&all, machine->time_ns);
    wire_put_number(&all, machine->policy_version);
    segments_save(&machine->segments, &all);
    machine_save_handles(&node->machine, 0, &all);
    for (size_t i = 0; i < machine->session_count; i++) {
        wire_put_number(&all, machine->sessions[i].origin.session);
        wire_put_number(&all, machine->sessions[i].serial);
        wire_put_number(&all, machine->sessions[i].commands);
        wire_put_number(&all, machine->sessions[i].state);
    }
    return all;
}

static void check_replicas(void)
{
    struct buffer first = describe(&simulation.nodes[0]);
    for (unsigned i = 1; i < NODES; i++) {
        struct buffer other = describe(&simulation.nodes[i]);
        size_t at = 0;
        while (at < first.length && at < other.length && first.bytes[at] == other.bytes[at])
            at++;
        size_t from = at > 60 ? at - 60 : 0;
        if (at < first.length || at < other.length)
            fail_msg("nodes 1 and %u differ at byte %zu:\n%.*s\n%.*s", i + 1, at,
                     (int)(at - from + (at < first.length)), first.bytes + from, (int)(at - from + (at < other.length)),
                     other.bytes + from);
        buffer_free(&other);
    }
    buffer_free(&first);
}

/* ---- runs -------------------------------------------------------------------------------------------------------- */

/* Ends once an append from each node has succeeded, and everything is applied everywhere. */
static void settle(void)
{
    const struct operation *last[NODES] = {0};
    unsigned done = 0;
    simulation_heal();
    for (unsigned step = 0; done < NODES || !simulation_is_settled(); step++) {
        if (step == SETTLING_STEPS_MAX)
            fail_msg("the healed cluster makes no progress");
        done = 0;
        for (unsigned i = 0; i < NODES; i++) {
            if (last[i] == NULL || last[i]->outcome > SUCCEEDED) {
                append(i, false);
                last[i] = &operations[operation_count - 1];
            }
            done += last[i]->outcome == SUCCEEDED;
        }
        simulation_advance(STEP_MS);
    }
    for (size_t i = 0; i < operation_count; i++)
        assert_int_not_equal(operations[i].outcome, PENDING);
}

static void begin(uint64_t seed)
{
    struct walrus_node node;
    simulation_start(seed, flaw);
    operation_count = 0;
    memset(consumers, 0, sizeof consumers);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(service_lookup(simulation.nodes[0].service, topics[i].name, &node, NULL), WALRUS_OK);
        topics[i].id = node.id;
    }
}

static void end(void)
{
    check_replicas();
    simulation_stop();
    for (size_t i = 0; i < operation_count; i++)
        walrus_entries_free(&operations[i].entries);
}

static void run(uint64_t seed)
{
    print_message("WALRUS_TEST_SEED=%" PRIu64 "\n", seed);
    begin(seed);
    for (unsigned step = 0; step < STEPS; step++) {
        act(step);
        if (below(25) == 0)
            simulation_disturb();
        simulation_advance(STEP_MS);
    }
    settle();
    check_history();
    print_message("%zu operations, %u terms, %u restarts, %u snapshots, %u images copied, %u chunks repeated\n",
                  operation_count, simulation.seen.terms, simulation.seen.restarts, simulation.seen.snapshots,
                  simulation.seen.installs + simulation.seen.tickets, simulation.seen.repeats);
    end();
}

static void test_random_runs(void **state)
{
    uint64_t seed = test_seed();
    (void)state;
    for (unsigned long i = 0; i < runs; i++)
        run(seed + i);
}

/* A fixed run, so that the test can insist that it meets every kind of fault and outcome. */
static void test_known_run(void **state)
{
    (void)state;
    run(KNOWN_SEED);
    assert_true(simulation.seen.terms > 2 && simulation.seen.restarts > 0 && simulation.seen.installs > 0);
    assert_true(simulation.seen.repeats > 0 && acknowledgements > 10 && moved_acknowledgements > 0);
    assert_true(simulation.seen.snapshots > 5 && simulation.seen.tickets > 0 && simulation.seen.splits > 0);
    assert_true(outcomes[SUCCEEDED] > 100 && outcomes[NOT_APPLIED] > 0 && outcomes[UNKNOWN] > 0);
}

/* ---- single situations, without faults --------------------------------------------------------------------------- */

static void test_an_image_keeps_a_half_received_command(void **state)
{
    (void)state;
    begin(KNOWN_SEED);
    settle();
    for (unsigned i = 0; i < NODES; i++) {
        simulation.splitter = i;
        append((i + 1) % NODES, true);
        const struct operation *large = &operations[operation_count - 1];
        settle();
        assert_int_equal(large->outcome, SUCCEEDED);
        assert_int_equal(simulation.seen.splits, i + 1);
    }
    check_history();
    end();
}

static void change(struct mutation mutation)
{
    const struct operation *operation = submit(0, mutation);
    settle();
    if (operation->outcome != SUCCEEDED)
        fail_msg("%s: %s", mutation_name(mutation.kind), operation->error.message);
}

/* Sends the trim of a leader that looked at this version of the policy. Returns how many nodes have trimmed. */
static unsigned expire(uint64_t policy_version, uint64_t sequence)
{
    const struct mutation trim = {.kind = MUTATION_TOPIC_TRIM, .topic = topics, .sequence = sequence};
    struct proposal *proposal = proposal_create(COMMAND_EXPIRY, 8 + mutation_encoded_size(&trim));
    unsigned trimmed = 0;
    assert_non_null(proposal);
    wire_store64(proposal_body(proposal), policy_version);
    (void)mutation_encode(&trim, proposal_body(proposal) + 8);
    outbox_add(simulation.nodes[0].outbox, proposal, NULL, true, simulation_now_ms());
    settle();
    for (unsigned i = 0; i < NODES; i++) {
        struct service_topic *topic = NULL;
        struct walrus_topic_info info;
        assert_int_equal(service_topic_open(simulation.nodes[i].service, "a", 0, NULL, &topic, NULL), WALRUS_OK);
        assert_int_equal(service_topic_info(topic, &info, NULL), WALRUS_OK);
        service_topic_close(topic);
        trimmed += info.first_sequence == sequence;
    }
    return trimmed;
}

/* Each change can make retention keep more, so a trim that was computed before the change must have no effect. */
static void test_a_stale_trim_is_dropped(void **state)
{
    (void)state;
    begin(KNOWN_SEED);
    settle();
    const struct holder_id holder = {outbox_origin(simulation.nodes[0].outbox)->session, 1};
    const struct walrus_topic_settings keep_all = {.retention.mode = WALRUS_RETAIN_ALL};
    const struct mutation changes[] = {
        {.kind = MUTATION_TOPIC_CONFIGURE,
         .topic = topics,
         .has_settings = true,
         .settings = keep_all,
         .flags = WALRUS_SET_RETENTION},
        {.kind = MUTATION_LOG_CONFIGURE, .has_settings = true, .settings = keep_all, .flags = WALRUS_SET_RETENTION},
        {.kind = MUTATION_UNDO_CONFIGURE},
        {.kind = MUTATION_GROUP_CREATE, .name = "late"},
        {.kind = MUTATION_CURSOR_OPEN, .holder = holder, .topic = topics, .name = "late"},
        {.kind = MUTATION_CURSOR_SET, .holder = holder, .sequence = 5},
    };
    for (uint64_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        uint64_t before = simulation.nodes[0].machine.policy_version;
        change(changes[i]);
        simulation_reload(1);
        if (expire(before, i + 1) != 0)
            fail_msg("a stale trim was applied after '%s'", mutation_name(changes[i].kind));
        uint64_t current = simulation.nodes[0].machine.policy_version;
        settle(); /* appends cancel no trim */
        assert_int_equal(expire(current, i + 1), NODES);
    }
    end();
}

static void test_an_exchange_keeps_held_entries(void **state)
{
    (void)state;
    begin(KNOWN_SEED);
    settle();
    uint64_t session = outbox_origin(simulation.nodes[0].outbox)->session;
    struct consumer consumer = {.holder = {session, 1}, .spare = {session + 1, 1}};
    const struct holder_id rival = {session + 2, 1};
    const struct holder_id all[] = {consumer.holder, consumer.spare, rival};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        change((struct mutation){.kind = MUTATION_CURSOR_OPEN, .holder = all[i], .topic = topics, .name = "default"});
    change((struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = consumer.holder, .limits.max_entries = 1});
    exchange_handles(0, &consumer);
    settle();
    for (unsigned i = 0; i < NODES; i++)
        simulation_reload(i);
    settle(); /* the node's new run closes the handles of its earlier session */
    const struct operation *take =
        submit(0, (struct mutation){.kind = MUTATION_CURSOR_TAKE, .holder = rival, .limits.max_entries = 1});
    settle();
    assert_int_equal(take->entries.count, 1);
    assert_int_equal(take->entries.items[0].sequence, 1);
    change((struct mutation){.kind = MUTATION_ACKNOWLEDGE, .holder = consumer.holder, .count = 1});
    end();
}

int main(int argc, char **argv)
{
    static const char *const flaws[] = {[FLAW_DROPS_PARTIAL] = "drops-partial",
                                        [FLAW_IGNORES_TICKET] = "ignores-ticket",
                                        [FLAW_FORGETS_POLICY] = "forgets-policy"};
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_an_image_keeps_a_half_received_command),
                                       cmocka_unit_test(test_a_stale_trim_is_dropped),
                                       cmocka_unit_test(test_an_exchange_keeps_held_entries),
                                       cmocka_unit_test(test_known_run), cmocka_unit_test(test_random_runs)};
    const char *wanted = getenv("WALRUS_TEST_FLAW");
    for (size_t i = FLAW_NONE + 1; wanted != NULL && i < sizeof flaws / sizeof flaws[0]; i++)
        flaw = strcmp(wanted, flaws[i]) == 0 ? (enum flaw)i : flaw;
    if (argc > 1)
        runs = strtoul(argv[1], NULL, 10);
    if (argc > 2)
        cmocka_set_test_filter(argv[2]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
