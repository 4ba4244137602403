/* test_merge_times.c - a replica keeps the times of its topics through merges and damage, so nothing expires early. */
#include <glob.h>
#include <walrus/walrus_repair.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "format/cursor_slot.h"
#include "replica_pair.h"
#include "store/state/log_state.h"

#define SECOND_NS UINT64_C(1000000000)

static uint64_t first_time_ns; /* the present, because old blocks would be packed in the background */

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

int main(void)
{
    const struct CMUnitTest tests[] = {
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
    };
    first_time_ns = clock_realtime_ns();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
