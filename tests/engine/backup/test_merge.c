/*
 * test_merge.c - a replica that is behind or damaged merges a point, and is then equal to its donor.
 *
 * The two replicas have different block sizes. Both get the same stamped calls, also after each merge.
 */
#include <glob.h>
#include <walrus/walrus_broker.h>
#include <walrus/walrus_repair.h>
#include <walrus/walrus_replica.h>
#include <walrus/walrus_undo.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "format/cursor_slot.h"
#include "packed.h"
#include "store/state/log_state.h"

#define TOPICS 3
#define ROUNDS 60
#define ROUNDS_WITH_PACKS 30
#define BATCH_MAX 12
#define ENTRY_MAX 20000
#define LEVEL_5_STEP 230 /* soon after the stamps are first set back */
#define QUEUES 5
#define JOBS 100
#define SECOND_NS UINT64_C(1000000000)

static const char *const names[TOPICS] = {"a", "b", "c"};
static uint64_t first_time_ns; /* the present, because old blocks would be packed in the background */

struct replica {
    char directory[300];
    struct walrus_options options;
    struct walrus_log *log;
    bool packs;
    bool starts_at_level_4; /* apply() raises the level */
};

struct pair {
    struct replica donor, node;
    uint64_t seed;
    uint64_t copied_bytes;
    struct walrus_point_source source;
    uint64_t read_count;        /* from the donor, in the last merge */
    struct walrus_point *image; /* of the node, or NULL; it keeps plain blocks beside their packs */
};

static void open_replica(struct replica *replica)
{
    OK(walrus_open_replica(&replica->options, &replica->log, &failure));
    pack_only_on_demand(replica->log);
    if (!replica->starts_at_level_4)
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

static void begin_at_level(void **state, struct pair *pair, unsigned level)
{
    *pair = (struct pair){.seed = random_seed("merge")};
    pair->donor.starts_at_level_4 = pair->node.starts_at_level_4 = level == 4;
    begin_replica(*state, &pair->donor, "donor", 4096);
    begin_replica(*state, &pair->node, "node", 16384);
}

static void begin(void **state, struct pair *pair)
{
    begin_at_level(state, pair, 5);
}

static void end(struct pair *pair)
{
    OK(walrus_close(pair->donor.log, &failure));
    OK(walrus_close(pair->node.log, &failure));
}

static bool exists(struct replica *replica, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(replica->log, name, &node, NULL) == WALRUS_OK;
}

static struct walrus_topic *topic_of(struct replica *replica, size_t index)
{
    struct walrus_topic *topic = NULL;
    const struct walrus_topic_settings settings = {.attributes = {.mode = 0644}, .framing = WALRUS_FRAMING_WRITE};
    const char *name = index == 2 && exists(replica, "c/0") ? "c/0" : names[index];
    if (!exists(replica, name))
        (void)walrus_topic_restore(replica->log, name, 0, NULL, NULL);
    OK(walrus_topic_open(replica->log, name, WALRUS_CREATE, &settings, &topic, &failure));
    return topic;
}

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
        OK(walrus_topic_rename(replica->log, "b", "a", &failure));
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
        walrus_replica_enable_level_5(replica->log);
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

static enum walrus_code read_counted(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                     struct walrus_error *error)
{
    struct pair *pair = context;
    pair->read_count++;
    return pair->source.read(pair->source.context, segment, offset, buffer, size, error);
}

static void restart_at(struct replica *replica, struct walrus_slice manifest)
{
    OK(walrus_close(replica->log, &failure));
    OK(walrus_point_restore(replica->directory, manifest, &failure));
    open_replica(replica);
    OK(walrus_point_check(replica->log, manifest, &failure));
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
    OK(walrus_point_source_open(pair->donor.directory, NULL, &pair->source, &failure));
    request.copy.source = (struct walrus_point_source){.read = read_counted, .context = pair};
    pair->read_count = 0;
    enum walrus_code code = walrus_point_merge(&request, &manifest, &size, &failure);
    walrus_point_source_close(&pair->source);
    if (code == WALRUS_OK)
        walrus_point_preserve(pair->node.log);
    walrus_point_release(donated);
    walrus_point_release(own);
    walrus_point_release(pair->image);
    pair->image = NULL;
    if (code != WALRUS_OK)
        return code;
    restart_at(&pair->node, (struct walrus_slice){manifest, size});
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
    struct pair pair;
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, false);
    append_at(&pair.donor, first_time_ns + SECOND_NS, true);
    OK(merge(&pair, false)); /* the node has no block */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 2 * SECOND_NS, true);
    OK(merge(&pair, false)); /* it lacks the last entry */
    OK(merge(&pair, false)); /* it has only the empty block */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 3 * SECOND_NS, true);
    append_at(&pair.node, first_time_ns + 3 * SECOND_NS, true);
    OK(merge(&pair, true)); /* it has the entry */
    assert_equal_times_behind(&pair);

    append_at(&pair.donor, first_time_ns + 4 * SECOND_NS, true);
    OK(merge(&pair, false));
    struct pair next = {.donor = pair.node};
    begin_replica(*state, &next.node, "new", 4096);
    OK(merge(&next, false)); /* the donor has only the empty block */
    assert_int_equal(append_at(&next.node, first_time_ns + 1, false), append_at(&pair.donor, first_time_ns + 1, false));
    OK(walrus_close(next.node.log, &failure));
    end(&pair);
}

/* Damages the record header of each entry of append_at() that has this time. */
static void damage_entry_at(const struct replica *replica, uint64_t time_ns)
{
    static uint8_t bytes[256 << 10];
    uint8_t wanted[] = "........entry";
    char pattern[320];
    glob_t found;
    unsigned count = 0;
    store_le64(wanted, time_ns);
    (void)snprintf(pattern, sizeof pattern, "%s/segment-*", replica->directory);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        int fd = open(found.gl_pathv[i], O_RDWR | O_CLOEXEC);
        if (fd < 0)
            continue;
        ssize_t size = pread(fd, bytes, sizeof bytes, 0);
        const uint8_t *place = size > 0 ? memmem(bytes, (size_t)size, wanted, sizeof wanted - 1) : NULL;
        count += place && pwrite(fd, "damaged!", 8, place - bytes) == 8;
        close(fd);
    }
    globfree(&found);
    assert_int_not_equal(count, 0);
}

/* The scrub skips trimmed entries, so a donor can have this damage for a long time. */
static void a_catch_up_needs_no_trimmed_entry(void **state)
{
    struct pair pair;
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, false);
    uint64_t last_ns = append_at(&pair.donor, first_time_ns + SECOND_NS, true);
    damage_entry_at(&pair.donor, last_ns);
    assert_int_equal(count_findings(&pair.donor), 0);
    OK(merge(&pair, false));
    assert_equal_times_behind(&pair);
    end(&pair);
}

static void a_repair_needs_no_trimmed_entry(void **state)
{
    struct pair pair;
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, false);
    OK(merge(&pair, false));
    for (uint64_t i = 1; i <= 2; i++) {
        append_at(&pair.donor, first_time_ns + i * SECOND_NS, true);
        append_at(&pair.node, first_time_ns + i * SECOND_NS, true);
    }
    damage_entry_at(&pair.donor, first_time_ns + 2 * SECOND_NS);
    damage_entry_at(&pair.node, first_time_ns + 2 * SECOND_NS);
    OK(merge(&pair, true));
    assert_equal_times_behind(&pair);
    end(&pair);
}

/* Restarts from a point of the present state, and damages the entry of that time meanwhile. */
static void restart_with_damage_at(struct replica *replica, uint64_t time_ns)
{
    struct walrus_point *point = NULL;
    OK(walrus_point_create(replica->log, &point, &failure));
    const struct walrus_slice manifest = walrus_point_manifest(point);
    void *copy = malloc(manifest.length);
    if (!copy)
        abort();
    memcpy(copy, manifest.data, manifest.length);
    walrus_point_preserve(replica->log);
    walrus_point_release(point);
    damage_entry_at(replica, time_ns);
    restart_at(replica, (struct walrus_slice){copy, manifest.length});
    free(copy);
}

static void a_restart_needs_no_trimmed_entry(void **state)
{
    struct pair pair;
    begin(state, &pair);
    for (uint64_t i = 0; i <= 1; i++) {
        append_at(&pair.donor, first_time_ns + i * SECOND_NS, true);
        append_at(&pair.node, first_time_ns + i * SECOND_NS, true);
    }
    restart_with_damage_at(&pair.node, first_time_ns + SECOND_NS);
    assert_equal_times_behind(&pair);
    end(&pair);
}

static int note_expiry(const struct walrus_expiry *expiry, void *context)
{
    *(uint64_t *)context = expiry->sequence;
    return 0;
}

static uint64_t expired_at(struct replica *replica, uint64_t now_ns)
{
    uint64_t until = 0;
    OK(walrus_expiry_list(replica->log, now_ns, note_expiry, &until, &failure));
    return until;
}

/* A merge puts an empty block after a batch over several topics, and an open then reads no entry of them. */
static void new_entries_do_not_expire_after_a_merge(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair;
    struct replica *const both[] = {&pair.donor, &pair.node};
    const struct walrus_stamp stamp = {.time_ns = first_time_ns};
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns - 7200 * SECOND_NS, true);
    OK(merge(&pair, false));
    (void)walrus_stamp_use(&stamp);
    for (size_t i = 0; i < 2; i++) {
        const struct walrus_batch_entry batch[] = {{topic_of(both[i], 0), "new", 3}, {topic_of(both[i], 1), "new", 3}};
        OK(walrus_append_batch_topics(both[i]->log, batch, 2, 0, NULL, &failure));
        walrus_topic_close(batch[0].topic);
        walrus_topic_close(batch[1].topic);
    }
    (void)walrus_stamp_use(NULL);
    OK(merge(&pair, false));
    assert_int_equal(expired_at(&pair.node, first_time_ns), 0);
    end(&pair);
}

/* The leader decides for its peers, whose copies are intact. */
static void a_damaged_entry_does_not_expire_early(void **state)
{
    struct temp_log *temp = *state;
    struct replica leader = {0};
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    begin_replica(temp, &leader, "leader", 4096);
    append_at(&leader, first_time_ns, false);
    uint64_t damaged_ns = append_at(&leader, first_time_ns + 2 * SECOND_NS, false);
    append_at(&leader, first_time_ns + 3000 * SECOND_NS, false); /* begins a block */
    damage_entry_at(&leader, damaged_ns);
    assert_in_range(expired_at(&leader, first_time_ns + 3601 * SECOND_NS), 0, 1);
    assert_int_equal(expired_at(&leader, first_time_ns + 6601 * SECOND_NS), 3);
    OK(walrus_close(leader.log, &failure));
}

/* The commit mark shows where the topic ends, so the node starts, and it can lead before it has healed. */
static void a_damaged_last_batch_does_not_expire_early(void **state)
{
    struct temp_log *temp = *state;
    struct replica leader = {0};
    const struct walrus_stamp stamp = {.time_ns = first_time_ns + 2 * SECOND_NS};
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    begin_replica(temp, &leader, "leader", 4096);
    append_at(&leader, first_time_ns, false);
    (void)walrus_stamp_use(&stamp);
    const struct walrus_batch_entry batch[] = {{topic_of(&leader, 0), "entry", 5}, {topic_of(&leader, 1), "other", 5}};
    OK(walrus_append_batch_topics(leader.log, batch, 2, 0, NULL, &failure));
    walrus_topic_close(batch[0].topic);
    walrus_topic_close(batch[1].topic);
    (void)walrus_stamp_use(NULL);
    restart_with_damage_at(&leader, stamp.time_ns);
    assert_in_range(expired_at(&leader, first_time_ns + 3601 * SECOND_NS), 0, 1);
    OK(walrus_close(leader.log, &failure));
}

/* A repair has given up all entries of the last block, so the merge finds no time in it. */
static void entries_before_a_gap_do_not_expire_after_a_merge(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair;
    struct replica *const both[] = {&pair.donor, &pair.node};
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    temp->options.sync = (struct walrus_sync_policy){WALRUS_SYNC_NONE, 0};
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns - 7200 * SECOND_NS, true);
    OK(merge(&pair, false));
    for (size_t i = 0; i < 2; i++) {
        append_at(both[i], first_time_ns, false);
        uint64_t lost_ns = append_at(both[i], first_time_ns + 3000 * SECOND_NS, false); /* begins a block */
        OK(walrus_close(both[i]->log, &failure));
        damage_entry_at(both[i], lost_ns);
        OK(walrus_repair(both[i]->directory, NULL, 0, NULL, NULL, NULL, &failure));
        open_replica(both[i]);
    }
    OK(merge(&pair, false));
    assert_int_equal(expired_at(&pair.node, first_time_ns + 3000 * SECOND_NS), 0);
    end(&pair);
}

/* The head keeps its trimmed time until the next trim. */
static void a_trimmed_time_yields_to_later_entries(void **state)
{
    struct temp_log *temp = *state;
    struct pair pair;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_AGE, 3600000};
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, true);
    OK(merge(&pair, false));
    const uint64_t later_ns = append_at(&pair.node, first_time_ns + 2 * SECOND_NS, false);
    OK(walrus_close(pair.node.log, &failure));
    open_replica(&pair.node);
    assert_int_equal(expired_at(&pair.node, later_ns + 3599 * SECOND_NS), 0);
    end(&pair);
}

/* They go on from the empty block's time, and take the owner of a damaged slot only from a copy without a time. */
static void older_versions_can_use_a_trimmed_topic(void **state)
{
    struct pair pair;
    struct cursor_record copies[2];
    uint8_t slot[CURSOR_SLOT_BYTES];
    begin(state, &pair);
    append_at(&pair.donor, first_time_ns, true);
    OK(merge(&pair, false));
    const uint64_t last_ns = append_at(&pair.node, first_time_ns + SECOND_NS, true);
    for (int round = 0; round < 2; round++) { /* the point finds a time in the older copy, then in the newer one */
        OK(merge(&pair, true));
        struct walrus_topic *topic = topic_of(&pair.node, 0);
        assert_int_equal(topic->blocks.items[0]->created_ns, last_ns);
        const uint64_t number = topic->head.slot;
        assert_int_equal(io_read_padded(pair.node.log->cursors.file, slot, sizeof slot, cursor_slot_place(number)), 0);
        for (size_t i = 0; i < 2; i++)
            assert_true(cursor_copy_decode(slot + i * CURSOR_COPY_BYTES, pair.node.log->log_id, number, &copies[i]));
        const size_t newer = copies[1].generation > copies[0].generation;
        assert_int_equal(copies[newer].trimmed_ns, last_ns);
        assert_int_equal(copies[1 - newer].trimmed_ns, 0);
        walrus_topic_close(topic);
    }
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
        LOG_TEST(a_merged_replica_equals_its_donor),
        LOG_TEST(a_merged_replica_equals_its_donor_with_packs),
        LOG_TEST(a_merge_copies_only_what_is_missing),
        LOG_TEST(a_merge_follows_renames),
        LOG_TEST(an_empty_topic_keeps_its_time),
        LOG_TEST(a_catch_up_needs_no_trimmed_entry),
        LOG_TEST(a_repair_needs_no_trimmed_entry),
        LOG_TEST(a_restart_needs_no_trimmed_entry),
        LOG_TEST(new_entries_do_not_expire_after_a_merge),
        LOG_TEST(a_damaged_entry_does_not_expire_early),
        LOG_TEST(a_damaged_last_batch_does_not_expire_early),
        LOG_TEST(entries_before_a_gap_do_not_expire_after_a_merge),
        LOG_TEST(a_trimmed_time_yields_to_later_entries),
        LOG_TEST(older_versions_can_use_a_trimmed_topic),
        LOG_TEST(drained_queues_cost_only_their_headers),
        LOG_TEST(a_scrub_finds_damage_and_a_merge_refuses_to_copy_it),
    };
    first_time_ns = clock_realtime_ns();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
