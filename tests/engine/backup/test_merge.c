/*
 * test_merge.c - a replica that is behind or damaged merges a point, and is then equal to its donor.
 *
 * The two replicas have different block sizes. Both get the same stamped calls, also after each merge.
 */
#include <glob.h>
#include <walrus/walrus_broker.h>

#include "base/clock.h"
#include "replica_pair.h"

#define ROUNDS 60
#define ROUNDS_WITH_PACKS 30
#define BATCH_MAX 12
#define ENTRY_MAX 20000
#define LEVEL_5_STEP 230 /* soon after the stamps are first set back */
#define QUEUES 5
#define JOBS 100

static uint64_t first_time_ns; /* the present, because old blocks would be packed in the background */

static void unlink_topic(struct replica *replica, const char *name)
{
    bool is_restorable = false;
    OK(walrus_undo_configure(replica->log, &(struct walrus_undo_settings){3600000, 1 << 30}, &failure));
    OK(walrus_topic_unlink(replica->log, name, &is_restorable, &failure));
    assert_true(is_restorable);
}

static void change_names(struct replica *replica, uint64_t choice)
{
    if (choice == 0) {
        unlink_topic(replica, "a"); /* topic_of() restores it, which may be after a merge */
    } else if (choice == 1) {
        unlink_topic(replica, "a");
        OK(walrus_topic_rename(replica->log, "b", "a", 0, NULL, &failure));
        OK(walrus_topic_restore(replica->log, "a", 0, "b", &failure));
    } else if (choice == 2 && !exists(replica, "c/0")) {
        OK(walrus_topic_split(replica->log, "c", 2, &failure));
    }
}

/* The call follows from the seed and the step. */
static void apply(struct replica *replica, uint64_t seed, uint64_t step, bool may_trim)
{
    static uint8_t payload[ENTRY_MAX];
    uint64_t random = seed + step * 7919;
    /* The clocks are set back now and then, so an entry's time often depends on the one before it. */
    const struct walrus_stamp stamp = {.time_ns = first_time_ns + 1000 * (step % 200), .first_id = 2};
    struct walrus_topic *topics[TOPICS];
    struct walrus_slice slices[BATCH_MAX];
    struct walrus_batch_entry shared[BATCH_MAX];
    if (step >= LEVEL_5_STEP)
        walrus_replica_set_level(replica->log, 5);
    (void)walrus_stamp_use(&stamp);
    for (size_t i = 0; i < TOPICS; i++)
        topics[i] = topic_of(replica, i);
    struct walrus_topic *topic = topics[random_next(&random) % TOPICS];
    uint64_t kind = random_next(&random) % 10;
    size_t count = 1 + random_next(&random) % BATCH_MAX;
    payload_fill(payload, sizeof payload, random);
    for (size_t i = 0; replica->packs && i < sizeof payload; i++)
        payload[i] = 'a' + payload[i] % 4;
    for (size_t i = 0; i < count; i++) {
        slices[i] = (struct walrus_slice){payload + i, random_next(&random) % 900};
        shared[i] =
            (struct walrus_batch_entry){topics[random_next(&random) % TOPICS], slices[i].data, slices[i].length};
    }
    struct walrus_topic_info info = info_of(topic);
    uint64_t until = info.first_sequence + random_next(&random) % (info.next_sequence - info.first_sequence + 1);
    if (kind == 0 && may_trim && step % 4 == 0)
        OK(walrus_topic_trim(topic, count > 9 ? info.next_sequence : until, &failure));
    else if (kind == 1)
        OK(walrus_append(topic, payload, random_next(&random) % ENTRY_MAX, 0, NULL, &failure));
    else if (kind < 4)
        OK(walrus_append_batch_topics(replica->log, shared, count, 0, NULL, &failure));
    else
        OK(walrus_append_batch(topic, slices, kind < 7 ? count : 1, 0, NULL, &failure));
    for (size_t i = 0; i < TOPICS; i++)
        walrus_topic_close(topics[i]);
    if (may_trim && step >= LEVEL_5_STEP)
        change_names(replica, random_next(&random) % 16);
    (void)walrus_stamp_use(NULL);
}

static void apply_steps(struct replica *replica, uint64_t seed, uint64_t from, uint64_t until, bool may_trim)
{
    for (uint64_t step = from; step < until; step++)
        apply(replica, seed, step, may_trim);
}

static void assert_equal_topics(struct walrus_topic *wanted, struct walrus_topic *got)
{
    const struct walrus_read_limits limits = {.max_bytes = SIZE_MAX, .max_entries = 1};
    struct walrus_position places[2];
    struct walrus_entries a = {0}, b = {0};
    struct walrus_topic_info info = info_of(wanted);
    assert_int_equal(info_of(got).first_sequence, info.first_sequence);
    assert_int_equal(info_of(got).next_sequence, info.next_sequence);
    assert_int_equal(info_of(got).appended_ns, info.appended_ns);
    OK(walrus_seek_sequence(wanted, info.first_sequence, &places[0], &failure));
    OK(walrus_seek_sequence(got, info.first_sequence, &places[1], &failure));
    for (uint64_t sequence = info.first_sequence; sequence < info.next_sequence; sequence++) {
        OK(walrus_read_entries(wanted, &places[0], &limits, &a, &failure));
        OK(walrus_read_entries(got, &places[1], &limits, &b, &failure));
        assert_int_equal(b.count, 1);
        assert_int_equal(b.items[0].sequence, sequence);
        assert_int_equal(b.items[0].offset, a.items[0].offset);
        assert_int_equal(b.items[0].time_ns, a.items[0].time_ns);
        assert_int_equal(b.items[0].length, a.items[0].length);
        assert_true(a.items[0].length == 0 || memcmp(b.items[0].data, a.items[0].data, a.items[0].length) == 0);
    }
    walrus_entries_free(&a);
    walrus_entries_free(&b);
}

static void assert_equal_replicas(struct pair *pair)
{
    for (size_t i = 0; i < TOPICS; i++) {
        struct walrus_topic *wanted = topic_of(&pair->donor, i), *got = topic_of(&pair->node, i);
        assert_equal_topics(wanted, got);
        walrus_topic_close(wanted);
        walrus_topic_close(got);
    }
    assert_int_equal(count_findings(&pair->node), 0);
}

/* Changes one byte that is not zero, if it finds one. */
static void damage(const struct replica *replica, uint64_t *random)
{
    char pattern[320];
    glob_t found;
    (void)snprintf(pattern, sizeof pattern, "%s/segment-*", replica->directory);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    int fd = open(found.gl_pathv[random_next(random) % found.gl_pathc], O_RDWR | O_CLOEXEC);
    uint8_t byte = 0;
    off_t offset = 0;
    /* The log may just have removed the file. */
    for (unsigned i = 0; fd >= 0 && byte == 0 && i < 1000; i++) {
        offset = (off_t)(random_next(random) % (256 << 10));
        assert_true(pread(fd, &byte, 1, offset) >= 0);
    }
    uint8_t changed = byte ^ 4;
    assert_true(byte == 0 || pwrite(fd, &changed, 1, offset) == 1);
    if (fd >= 0)
        close(fd);
    globfree(&found);
}

static void pack_by_chance(struct replica *replica, uint64_t *random)
{
    if (replica->packs && random_next(random) % 2 == 0)
        pack_all(replica->log);
}

static void merge_at_random(void **state, bool packs)
{
    struct pair pair;
    begin_at_level(state, &pair, 4);
    pair.donor.packs = pair.node.packs = packs;
    if (packs)
        turn_compression_on(pair.donor.log);
    uint64_t random = pair.seed, step = 1;
    unsigned damaged_rounds = 0;
    apply(&pair.donor, pair.seed, 0, false);
    OK(merge(&pair, false));
    for (unsigned round = 0; round < (packs ? ROUNDS_WITH_PACKS : ROUNDS); round++) {
        bool repairs = random_next(&random) % 2 == 0;
        uint64_t common = step + random_next(&random) % 20, ahead = common + random_next(&random) % 20;
        apply_steps(&pair.donor, pair.seed, step, common, true);
        apply_steps(&pair.node, pair.seed, step, common, true);
        apply_steps(&pair.donor, pair.seed, common, ahead, !repairs);
        pack_by_chance(&pair.donor, &random);
        if (packs && random_next(&random) % 2 == 0)
            OK(walrus_point_create(pair.node.log, &pair.image, &failure));
        pack_by_chance(&pair.node, &random);
        for (uint64_t count = repairs ? random_next(&random) % 8 : 0; count > 0; count--)
            damage(&pair.node, &random);
        damaged_rounds += count_findings(&pair.node) > 0;
        OK(merge(&pair, repairs));
        if (repairs)
            apply_steps(&pair.node, pair.seed, common, ahead, false);
        assert_equal_replicas(&pair);
        step = ahead;
    }
    print_message("%u rounds repaired damage\n", damaged_rounds);
    assert_int_not_equal(damaged_rounds, 0);
    end(&pair);
}

static void a_merged_replica_equals_its_donor(void **state)
{
    merge_at_random(state, false);
}

static void a_merged_replica_equals_its_donor_with_packs(void **state)
{
    merge_at_random(state, true);
}

static void begin_with_entries(void **state, struct pair *pair)
{
    begin(state, pair);
    apply(&pair->donor, pair->seed, 0, false);
    OK(merge(pair, false));
    apply_steps(&pair->donor, pair->seed, 1, 300, false);
}

static void a_merge_copies_only_what_is_missing(void **state)
{
    struct pair pair;
    struct walrus_log_info info;
    begin_with_entries(state, &pair);
    apply_steps(&pair.node, pair.seed, 1, 295, false);
    OK(merge(&pair, false));
    OK(walrus_log_info(pair.donor.log, &info, &failure));
    assert_in_range(pair.copied_bytes, 1, info.block_bytes / 5);
    assert_equal_replicas(&pair);
    end(&pair);
}

static void a_merge_follows_renames(void **state)
{
    struct pair pair;
    begin_with_entries(state, &pair);
    apply_steps(&pair.node, pair.seed, 1, 150, false);
    OK(walrus_topic_rename(pair.donor.log, "a", "spare", 0, NULL, &failure));
    OK(walrus_topic_rename(pair.donor.log, "b", "a", 0, NULL, &failure));
    OK(walrus_topic_rename(pair.donor.log, "spare", "b", 0, NULL, &failure));
    apply_steps(&pair.donor, pair.seed, 300, 330, false);
    OK(merge(&pair, false));
    assert_equal_replicas(&pair);
    end(&pair);
}

static void drain_queues(struct replica *replica)
{
    static uint8_t payload[1000];
    for (unsigned i = 0; i < QUEUES; i++) {
        char name[16];
        struct walrus_topic *topic = NULL;
        (void)snprintf(name, sizeof name, "q%u", i);
        OK(walrus_topic_open(replica->log, name, WALRUS_CREATE, NULL, &topic, &failure));
        for (unsigned job = 0; job < JOBS; job++)
            OK(walrus_append(topic, payload, sizeof payload, 0, NULL, &failure));
        OK(walrus_topic_trim(topic, info_of(topic).next_sequence, &failure));
        walrus_topic_close(topic);
    }
}

static void drained_queues_cost_only_their_headers(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair = {0};
    temp->options.sync = (struct walrus_sync_policy){WALRUS_SYNC_NONE, 0};
    begin_replica(temp, &pair.donor, "donor", 128 << 10);
    begin_replica(temp, &pair.node, "node", 128 << 10);
    drain_queues(&pair.donor);
    OK(merge(&pair, false));
    assert_in_range(pair.read_count, 1, QUEUES);
    drain_queues(&pair.donor);
    OK(merge(&pair, false));
    assert_int_equal(pair.read_count, 0);
    end(&pair);
}

static void a_scrub_finds_damage_and_a_merge_refuses_to_copy_it(void **state)
{
    struct pair pair;
    begin_with_entries(state, &pair);
    uint64_t random = pair.seed;
    assert_int_equal(count_findings(&pair.donor), 0);
    for (unsigned i = 0; i < 20; i++)
        damage(&pair.donor, &random);
    assert_int_not_equal(count_findings(&pair.donor), 0);
    assert_int_equal(merge(&pair, false), WALRUS_E_DAMAGED);
    apply_steps(&pair.node, pair.seed, 1, 5, false);
    assert_int_equal(count_findings(&pair.node), 0);
    end(&pair);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_merged_replica_equals_its_donor),      LOG_TEST(a_merged_replica_equals_its_donor_with_packs),
        LOG_TEST(a_merge_copies_only_what_is_missing),    LOG_TEST(a_merge_follows_renames),
        LOG_TEST(drained_queues_cost_only_their_headers), LOG_TEST(a_scrub_finds_damage_and_a_merge_refuses_to_copy_it),
    };
    first_time_ns = clock_realtime_ns();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
