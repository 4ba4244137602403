/* test_merge_runs.c - merges of replicas whose runs of lines begin and end at different entries. */
#include "replica_pair.h"

#include <walrus/walrus_lines.h>

#include "format/record_header.h"

constexpr size_t LINE_BYTES = 20; /* with its newline */
constexpr uint64_t LINES = 6000;

static struct walrus_topic *lines_of(struct replica *replica)
{
    struct walrus_topic *topic = nullptr;
    OK(walrus_topic_open(replica->log, "t", WALRUS_CREATE, nullptr, &topic, &failure));
    return topic;
}

static void make_line(uint64_t sequence, char line[LINE_BYTES + 1])
{
    (void)snprintf(line, LINE_BYTES + 1, "line %14" PRIu64 "\n", sequence);
}

static enum walrus_code append_until(struct replica *replica, uint64_t end, uint64_t batch_lines)
{
    static char text[LINES * LINE_BYTES + 1];
    struct walrus_topic *topic = lines_of(replica);
    enum walrus_code code = WALRUS_OK;
    for (uint64_t next; code == WALRUS_OK && (next = info_of(topic).next_sequence) < end;) {
        const uint64_t count = min_u64(batch_lines, end - next);
        for (uint64_t i = 0; i < count; i++)
            make_line(next + i, text + i * LINE_BYTES);
        const struct walrus_slice lines = {text, count * LINE_BYTES - 1};
        code = walrus_append_batch(topic, &lines, 1, WALRUS_LINES, nullptr, nullptr);
    }
    walrus_topic_close(topic);
    return code;
}

static void trim(struct replica *replica, uint64_t head)
{
    struct walrus_topic *topic = lines_of(replica);
    OK(walrus_topic_trim(topic, head, &failure));
    walrus_topic_close(topic);
}

static void assert_has(struct replica *replica, uint64_t first, uint64_t end)
{
    struct walrus_topic *topic = lines_of(replica);
    struct walrus_position position = {.sequence = first};
    struct walrus_entries entries = {};
    char line[LINE_BYTES + 1];
    assert_int_equal(info_of(topic).first_sequence, first);
    assert_int_equal(info_of(topic).next_sequence, end);
    while (first < end) {
        OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 5000}, &entries, &failure));
        for (const struct walrus_entry *entry = entries.items; entry < entries.items + entries.count; entry++) {
            make_line(first, line);
            assert_int_equal(entry->offset, first++ * LINE_BYTES);
            assert_int_equal(entry->length, LINE_BYTES - 1);
            assert_memory_equal(entry->data, line, entry->length);
        }
    }
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    assert_int_equal(count_findings(replica), 0);
}

/* Flips a bit of the line, or of the header of its run, of which it must then be the first line. */
static void damage(struct replica *replica, uint64_t sequence, bool hits_header)
{
    struct temp_log files = {.options = replica->options, .data_dir = replica->directory};
    char line[LINE_BYTES + 1];
    make_line(sequence, line);
    const uint64_t at = file_find(&files, "segment-0000000000000001", line, LINE_BYTES - 1);
    file_flip(&files, "segment-0000000000000001", hits_header ? at - RECORD_HEADER_BYTES : at, 0);
}

static void begin_with_runs(void **state, struct pair *pair)
{
    begin(state, pair);
    assert_int_equal(append_until(&pair->donor, 10, 10), WALRUS_E_INVALID); /* an older replica would refuse it too */
    OK(merge(pair, false));                                                 /* so that both are one log */
    walrus_replica_set_level(pair->donor.log, 8);
    walrus_replica_set_level(pair->node.log, 8);
}

static void test_a_node_ends_within_a_run_of_the_donor(void **state)
{
    struct pair pair;
    begin_with_runs(state, &pair);
    assert_int_equal(append_until(&pair.donor, LINES, 1000), WALRUS_OK);
    assert_int_equal(append_until(&pair.node, 2503, 333), WALRUS_OK);
    trim(&pair.donor, 7);
    OK(merge(&pair, false));
    assert_has(&pair.node, 7, LINES);
    end(&pair);
}

static void test_the_wanted_state_ends_within_a_run_of_the_node(void **state)
{
    struct pair pair;
    begin_with_runs(state, &pair);
    assert_int_equal(append_until(&pair.donor, 2503, 333), WALRUS_OK);
    assert_int_equal(append_until(&pair.node, LINES, 1000), WALRUS_OK);
    OK(merge(&pair, false));
    assert_has(&pair.node, 0, 2503);
    end(&pair);
}

static void test_a_damaged_block_is_replaced(void **state)
{
    struct pair pair;
    begin_with_runs(state, &pair);
    assert_int_equal(append_until(&pair.donor, LINES, 1000), WALRUS_OK);
    assert_int_equal(append_until(&pair.node, LINES, 333), WALRUS_OK);
    damage(&pair.node, 3000, false);
    assert_int_equal(count_findings(&pair.node), 1);
    OK(merge(&pair, true));
    assert_has(&pair.node, 0, LINES);
    end(&pair);
}

static void test_damage_before_a_head_within_a_run_is_harmless(void **state)
{
    struct pair pair;
    begin_with_runs(state, &pair);
    assert_int_equal(append_until(&pair.donor, LINES, 1000), WALRUS_OK);
    trim(&pair.donor, 60);
    damage(&pair.donor, 0, true);
    assert_int_equal(count_findings(&pair.donor), 0);
    OK(merge(&pair, false));
    assert_has(&pair.node, 60, LINES);
    end(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(test_a_node_ends_within_a_run_of_the_donor),
        LOG_TEST(test_the_wanted_state_ends_within_a_run_of_the_node),
        LOG_TEST(test_a_damaged_block_is_replaced),
        LOG_TEST(test_damage_before_a_head_within_a_run_is_harmless),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
