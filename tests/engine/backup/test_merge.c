/*
 * test_merge.c - a replica that is behind or damaged merges a point, and is then equal to its donor.
 *
 * The two replicas have different block sizes. Both get the same stamped calls, also after each merge.
 */
#include <glob.h>
#include <walrus/walrus_replica.h>

#include "base/clock.h"
#include "packed.h"

#define TOPICS 3
#define ROUNDS 60
#define ROUNDS_WITH_PACKS 30
#define BATCH_MAX 12
#define ENTRY_MAX 20000

static const char *const names[TOPICS] = {"a", "b", "c"};
static uint64_t first_time_ns; /* the present, because old blocks would be packed in the background */

struct replica {
    char directory[300];
    struct walrus_options options;
    struct walrus_log *log;
    bool packs;
};

struct pair {
    struct replica donor, node;
    uint64_t seed;
    uint64_t copied_bytes;
    struct walrus_point *image; /* of the node, or NULL; it keeps plain blocks beside their packs */
};

static void open_replica(struct replica *replica)
{
    OK(walrus_open_replica(&replica->options, &replica->log, &failure));
    pack_only_on_demand(replica->log);
    walrus_replica_enable_level_5(replica->log);
}

static void begin_replica(struct temp_log *temp, struct replica *replica, const char *name, uint64_t block_bytes)
{
    (void)snprintf(replica->directory, sizeof replica->directory, "%s/%s", temp->dir, name);
    replica->options = temp->options;
    replica->options.data_dir = replica->directory;
    replica->options.block_bytes_max = block_bytes;
    replica->options.segment_bytes = 256 << 10;
    open_replica(replica);
}

static void begin(void **state, struct pair *pair)
{
    *pair = (struct pair){.seed = random_seed("merge")};
    begin_replica(*state, &pair->donor, "donor", 4096);
    begin_replica(*state, &pair->node, "node", 16384);
}

static void end(struct pair *pair)
{
    OK(walrus_close(pair->donor.log, &failure));
    OK(walrus_close(pair->node.log, &failure));
}

static struct walrus_topic *topic_of(struct replica *replica, size_t index)
{
    struct walrus_topic *topic = NULL;
    const struct walrus_topic_settings settings = {.attributes = {.mode = 0644}, .framing = WALRUS_FRAMING_WRITE};
    OK(walrus_topic_open(replica->log, names[index], WALRUS_CREATE, &settings, &topic, &failure));
    return topic;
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

static unsigned count_findings(struct replica *replica)
{
    unsigned count = 0;
    for (struct walrus_scrub scrub = {0}; !scrub.complete;)
        count += walrus_scrub_step(replica->log, &scrub, 10000, NULL) != WALRUS_OK;
    return count;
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

static enum walrus_code note_progress(void *context, const struct walrus_copy_progress *progress,
                                      struct walrus_error *error)
{
    (void)error;
    ((struct pair *)context)->copied_bytes = progress->total_bytes;
    return WALRUS_OK;
}

static bool distrusts_all(void *context, uint64_t segment)
{
    (void)context, (void)segment;
    return true;
}

/* A repair keeps the node's state. Otherwise the node gets the donor's. */
static enum walrus_code merge(struct pair *pair, bool repairs)
{
    struct walrus_point *donated = NULL, *own = NULL;
    void *manifest = NULL;
    size_t size = 0;
    OK(walrus_point_create(pair->donor.log, &donated, &failure));
    OK(walrus_point_create(pair->node.log, &own, &failure));
    struct walrus_merge request = {.state = walrus_point_manifest(repairs ? own : donated),
                                   .copy = {.manifest = walrus_point_manifest(donated),
                                            .destination = pair->node.directory,
                                            .progress = note_progress,
                                            .context = pair},
                                   .distrusts = repairs ? distrusts_all : NULL};
    OK(walrus_point_source_open(pair->donor.directory, NULL, &request.copy.source, &failure));
    enum walrus_code code = walrus_point_merge(&request, &manifest, &size, &failure);
    walrus_point_source_close(&request.copy.source);
    if (code == WALRUS_OK)
        walrus_point_preserve(pair->node.log);
    walrus_point_release(donated);
    walrus_point_release(own);
    walrus_point_release(pair->image);
    pair->image = NULL;
    if (code != WALRUS_OK)
        return code;
    const struct walrus_slice merged = {manifest, size};
    OK(walrus_close(pair->node.log, &failure));
    OK(walrus_point_restore(pair->node.directory, merged, &failure));
    open_replica(&pair->node);
    OK(walrus_point_check(pair->node.log, merged, &failure));
    free(manifest);
    return code;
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
    begin(state, &pair);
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
    OK(walrus_topic_rename(pair.donor.log, "a", "spare", &failure));
    OK(walrus_topic_rename(pair.donor.log, "b", "a", &failure));
    OK(walrus_topic_rename(pair.donor.log, "spare", "b", &failure));
    apply_steps(&pair.donor, pair.seed, 300, 330, false);
    OK(merge(&pair, false));
    assert_equal_replicas(&pair);
    end(&pair);
}

/* Appends to the first topic, and returns the entry's time. */
static uint64_t append_at(struct replica *replica, uint64_t stamp_ns, bool empties)
{
    const struct walrus_stamp stamp = {.time_ns = stamp_ns, .first_id = 2};
    (void)walrus_stamp_use(&stamp);
    struct walrus_topic *topic = topic_of(replica, 0);
    OK(walrus_append(topic, "entry", 5, 0, NULL, &failure));
    const struct walrus_topic_info info = info_of(topic);
    if (empties)
        OK(walrus_topic_trim(topic, info.next_sequence, &failure));
    walrus_topic_close(topic);
    (void)walrus_stamp_use(NULL);
    return info.appended_ns;
}

static void assert_equal_times_behind(struct pair *pair)
{
    assert_int_equal(append_at(&pair->node, first_time_ns + 1, false),
                     append_at(&pair->donor, first_time_ns + 1, false));
}

static void an_empty_topic_keeps_its_time(void **state)
{
    const uint64_t second_ns = 1000000000;
    struct pair pair;
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, false);
    append_at(&pair.donor, first_time_ns + second_ns, true);
    OK(merge(&pair, false)); /* the node has no block */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 2 * second_ns, true);
    OK(merge(&pair, false)); /* it lacks the last entry */
    OK(merge(&pair, false)); /* it has only the empty block */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 3 * second_ns, true);
    append_at(&pair.node, first_time_ns + 3 * second_ns, true);
    OK(merge(&pair, true)); /* it has the entry */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 4 * second_ns, true);
    OK(merge(&pair, false));
    struct pair next = {.donor = pair.node};
    begin_replica(*state, &next.node, "new", 4096);
    OK(merge(&next, false)); /* the donor has only the empty block */
    assert_int_equal(append_at(&next.node, first_time_ns + 1, false), append_at(&pair.donor, first_time_ns + 1, false));
    OK(walrus_close(next.node.log, &failure));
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
        LOG_TEST(a_merged_replica_equals_its_donor),   LOG_TEST(a_merged_replica_equals_its_donor_with_packs),
        LOG_TEST(a_merge_copies_only_what_is_missing), LOG_TEST(a_merge_follows_renames),
        LOG_TEST(an_empty_topic_keeps_its_time),       LOG_TEST(a_scrub_finds_damage_and_a_merge_refuses_to_copy_it),
    };
    first_time_ns = clock_realtime_ns();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
