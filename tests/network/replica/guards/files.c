/* The files of a replica keep its promises across a crash, a failed step or damage. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "rig.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/replica/generation.h"
#include "network/cluster/replica/identity_store.h"
#include "network/cluster/replica/replica_files.h"
#include "network/cluster/replica/space.h"

static void touch(const char *name)
{
    int fd = open(path_of(name), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    close(fd);
}

static void make_folder(const char *name)
{
    assert_int_equal(mkdir(path_of(name), 0700), 0);
}

enum harm { SOUND, MISSING, DAMAGED, HARM_COUNT };

static void harm_file(const char *name, enum harm harm)
{
    if (harm == MISSING)
        assert_int_equal(unlink(path_of(name)), 0);
    if (harm != DAMAGED)
        return;
    int fd = open(path_of(name), O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "?", 1, 17), 1);
    close(fd);
}

static void fail_step(unsigned step, int failure)
{
    disk = (struct disk){.failing_step = step, .failure = failure};
}

/* ---- the identity ---- */

static void the_identity_keeps_every_field(void **state)
{
    static const struct identity full = {.group_id = 1,
                                         .node_id = 2,
                                         .epoch = 3,
                                         .address = "here:1",
                                         .roster = {4, 2, {{5, true, "a:1", "127.0.0.1:1"}, {6, false, "b:1", ""}}},
                                         .former_id = 7,
                                         .generation = {8, 9, 10, 2, {11, 12}, {13, 14, [ANCESTORS_KEPT - 1] = 15}},
                                         .promised = 16,
                                         .given_up_by = 17,
                                         .replaced_id = 18};
    struct identity written = full;
    struct identity read;
    bool *const flags[] = {&written.is_founder, &written.joined, &written.has_witness, &written.in_doubt,
                           &written.keeps_nothing};
    bool is_damaged = true;
    (void)state;
    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        *flags[i] = true;
        OK(node_files_write_identity(&replica->files, &written, &error));
        OK(node_files_read_identity(&replica->files, &read, &is_damaged, &error));
        assert_false(is_damaged);
        assert_true(read.group_id == 1 && read.node_id == 2 && read.epoch == 3 && read.former_id == 7);
        assert_true(read.promised == 16 && read.given_up_by == 17 && read.replaced_id == 18);
        assert_string_equal(read.address, full.address);
        assert_true(roster_equals(&read.roster, &full.roster));
        assert_true(read.generation.number == 8 && read.generation.id == 9 && read.generation.term == 10);
        assert_int_equal(read.generation.survivor_count, 2);
        assert_memory_equal(read.generation.survivors, full.generation.survivors, sizeof full.generation.survivors);
        assert_memory_equal(read.generation.ancestors, full.generation.ancestors, sizeof full.generation.ancestors);
        const bool read_flags[] = {read.is_founder, read.joined, read.has_witness, read.in_doubt, read.keeps_nothing};
        for (size_t k = 0; k < COUNT_OF(flags); k++)
            assert_int_equal(read_flags[k], k == i);
        *flags[i] = false;
    }
}

static uint64_t version_of(struct identity identity)
{
    uint8_t bytes[16];
    OK(node_files_write_identity(&replica->files, &identity, &error));
    int fd = open(path_of(".shard-1/identity"), O_RDONLY | O_CLOEXEC);
    assert_int_equal(read(fd, bytes, sizeof bytes), sizeof bytes);
    close(fd);
    return wire_load64(bytes + 8);
}

static void a_version_that_knows_no_recovery_does_not_start_after_one(void **state)
{
    (void)state;
    assert_int_equal(version_of((struct identity){.group_id = 1}), 1);
    assert_int_equal(version_of((struct identity){.generation.number = 1}), 2);
    assert_int_equal(version_of((struct identity){.promised = 1}), 2);
    assert_int_equal(version_of((struct identity){.given_up_by = 1}), 2);
}

static void either_copy_of_the_identity_serves_and_a_loss_is_noticed(void **state)
{
    const struct identity written = {.group_id = 7, .has_witness = true};
    (void)state;
    for (enum harm first = SOUND; first < HARM_COUNT; first++) {
        for (enum harm copy = SOUND; copy < HARM_COUNT; copy++) {
            struct identity read;
            bool is_damaged = false;
            OK(node_files_write_identity(&replica->files, &written, &error));
            harm_file(".shard-1/identity", first);
            harm_file(".shard-1/identity.copy", copy);
            OK(node_files_read_identity(&replica->files, &read, &is_damaged, &error));
            assert_int_equal(read.group_id, first == SOUND || copy == SOUND ? 7 : 0);
            if (first != MISSING || copy == SOUND)
                assert_int_equal(is_damaged, first != SOUND || copy != SOUND);
        }
    }
}

/* The copy is never the older of the two, so the loss of the other file takes no promise back. */
static void a_promise_counts_only_once_both_copies_have_it(void **state)
{
    struct identity read;
    bool is_damaged = false;
    (void)state;
    OK(replica_store_identity(replica, &error));
    assert_string_equal(disk.steps, "frdfrd");
    for (unsigned step = 1; step <= 6; step++) {
        fail_step(step, EIO);
        FAILS(WALRUS_E_IO, generation_freeze(replica, step, &error));
        assert_int_equal(replica->recovery.frozen_for, 0);
        assert_false(replica_identity_is_stored(replica));
        OK(node_files_read_identity(&replica->files, &read, &is_damaged, &error));
        assert_false(is_damaged);
        assert_int_equal(read.promised == step, step == 6);
    }
}

static void a_full_disk_does_not_hold_up_a_recovery(void **state)
{
    (void)state;
    replica->space.ballast_bytes = 4096;
    space_change_ballast(replica, BALLAST_CREATE);
    replica->recovery.still_for = 1;
    fail_step(1, EDQUOT);
    OK(generation_freeze(replica, 1, &error));
    assert_int_equal(replica->stored_identity.promised, 1);
}

static void assert_needs_store(void)
{
    assert_false(replica_identity_is_stored(replica));
    OK(replica_store_identity(replica, &error));
    assert_true(replica_identity_is_stored(replica));
}

static void each_change_of_the_identity_needs_a_store(void **state)
{
    struct identity *identity = &replica->identity;
    struct roster_member *member = &identity->roster.members[1];
    uint64_t *const numbers[] = {&identity->epoch, &identity->promised, &identity->generation.id,
                                 &identity->roster.index, &member->id};
    (void)state;
    set_voters(3);
    assert_needs_store();
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        *numbers[i] += 10;
        assert_needs_store();
    }
    identity->keeps_nothing = true;
    assert_needs_store();
    member->is_voter = false;
    assert_needs_store();
    member->address[0] = 'x';
    assert_needs_store();
    member->resolved[0] = 'x';
    assert_needs_store();
    identity->roster.count--;
    assert_needs_store();
    replica->state.vote = VOTE_CATCHING_UP;
    assert_needs_store();
}

/* Peers promote or remove members by this, and a crash would bring the doubt back. */
static void a_doubt_is_reported_until_its_end_is_stored(void **state)
{
    struct replica_view view;
    (void)state;
    replica->state.vote = VOTE_IN_DOUBT;
    replica_view(replica, &view);
    assert_true(view.in_doubt);
    assert_needs_store();
    replica->state.vote = VOTE_TRUSTED;
    replica_view(replica, &view);
    assert_true(view.in_doubt);
    assert_needs_store();
    replica_view(replica, &view);
    assert_false(view.in_doubt);
}

/* ---- the other files ---- */

static enum walrus_code set_unchecked(const struct node_files *files, struct walrus_error *failure)
{
    return node_files_set_unchecked(files, true, failure);
}

static enum walrus_code mark_sharded(const struct node_files *files, struct walrus_error *failure)
{
    (void)files;
    return replica_files_mark(rig.directory, failure);
}

static void markers_and_removals_are_durable(void **state)
{
    enum walrus_code (*const steps[])(const struct node_files *, struct walrus_error *) = {
        set_unchecked, node_files_mark_replica, mark_sharded, node_files_remove_image};
    (void)state;
    touch(".shard-1/image");
    assert_false(node_files_are_unchecked(&replica->files));
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        fail_step(1, EIO);
        FAILS(WALRUS_E_IO, steps[i](&replica->files, &error));
        OK(steps[i](&replica->files, &error));
        assert_string_equal(disk.steps, "dd");
    }
    assert_true(node_files_are_unchecked(&replica->files) && replica_files_are_marked(rig.directory));
    assert_false(exists(".shard-1/image"));
    for (unsigned i = 0; i < 2; i++)
        OK(node_files_set_unchecked(&replica->files, false, &error));
    assert_false(node_files_are_unchecked(&replica->files));
}

static void a_damaged_file_is_not_believed(void **state)
{
    struct buffer bytes = {0};
    (void)state;
    OK(node_files_write_image(&replica->files, &replica->image->bytes, &error));
    harm_file(".shard-1/image", DAMAGED);
    FAILS(WALRUS_E_DAMAGED, node_files_read_image(&replica->files, &bytes, &error));
    buffer_free(&bytes);
    OK(node_files_write_truncation(&replica->files, 12, &error));
    assert_int_equal(node_files_read_truncation(&replica->files), 12);
    harm_file(".shard-1/truncation", DAMAGED);
    assert_int_equal(node_files_read_truncation(&replica->files), 0);
}

static void the_rest_of_a_crashed_write_does_no_harm(void **state)
{
    (void)state;
    touch(".shard-1/truncation.new");
    assert_int_equal(truncate(path_of(".shard-1/truncation.new"), 100), 0);
    OK(node_files_write_truncation(&replica->files, 12, &error));
    assert_int_equal(node_files_read_truncation(&replica->files), 12);
}

static void new_folders_are_durable_and_have_one_user(void **state)
{
    struct node_files files;
    char log_dir[PATH_MAX];
    (void)state;
    FAILS(WALRUS_E_BUSY, node_files_open(&files, rig.directory, FIRST_SHARD, rig.directory, &error));
    node_files_close(&files);
    replica_files_log_dir(rig.directory, 2, log_dir);
    OK(node_files_open(&files, rig.directory, 2, log_dir, &error));
    assert_string_equal(disk.steps, "ddd");
    assert_false(node_files_are_gone(&files));
    OK(replica_files_delete(rig.directory, 2, &error));
    assert_true(node_files_are_gone(&files));
    node_files_close(&files);
}

/* ---- the folders of shards ---- */

static struct replica_files examine(uint64_t shard)
{
    struct replica_files files;
    replica_files_examine(rig.directory, shard, &files);
    return files;
}

/* Otherwise it could found a second cluster, or vote as a new node. */
static void a_member_that_has_lost_its_identity_is_recognized(void **state)
{
    const char *const traces[] = {".shard-2/raft/metadata1", ".shard-2/raft/metadata2", ".shard-2/log/replica",
                                  ".shard-2/identity"};
    (void)state;
    make_folder(".shard-2");
    make_folder(".shard-2/raft");
    make_folder(".shard-2/log");
    for (size_t i = 0; i < COUNT_OF(traces); i++) {
        assert_false(examine(2).was_member);
        touch(traces[i]);
        assert_true(examine(2).was_member);
        harm_file(traces[i], MISSING);
    }
    /* A founder that crashed before it began its Raft log may found again. */
    touch(".shard-2/log/replica");
    touch(".shard-2/image");
    assert_false(examine(2).was_member);
}

static void a_folder_that_cannot_be_read_does_not_pass_for_empty(void **state)
{
    (void)state;
    make_folder(".shard-2");
    assert_false(examine(2).is_unreadable);
    touch(".shard-2/log");
    assert_true(examine(2).is_unreadable);
    make_folder(".shard-3");
    assert_int_equal(symlink("elsewhere", path_of(".shard-3/identity")), 0);
    assert_true(examine(3).is_unreadable);
}

static bool has_log_at_top(const char *directory)
{
    char log_dir[PATH_MAX];
    replica_files_log_dir(directory, FIRST_SHARD, log_dir);
    return strcmp(log_dir, directory) == 0;
}

static void the_first_shard_finds_its_log_after_a_conversion(void **state)
{
    const char *const traces[] = {"node/catalog", "node/.shard-1/identity", "node/.shard-1/identity.copy",
                                  "node/.shard-1/image"};
    char directory[PATH_MAX];
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s", path_of("node"));
    make_folder("node");
    make_folder("node/.shard-1");
    assert_true(has_log_at_top(directory));
    OK(replica_files_mark(directory, &error));
    for (size_t i = 0; i < COUNT_OF(traces); i++) {
        assert_false(has_log_at_top(directory));
        touch(traces[i]);
        assert_true(has_log_at_top(directory));
        harm_file(traces[i], MISSING);
    }
    touch(traces[1]);
    make_folder("node/.shard-1/log");
    assert_false(has_log_at_top(directory));
}

static void an_interrupted_removal_leaves_all_of_a_replica_or_nothing(void **state)
{
    char directory[PATH_MAX];
    struct replica_files files;
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s", path_of("node"));
    make_folder("node");
    for (unsigned step = 1;; step++) {
        make_folder("node/.shard-1");
        touch("node/.shard-1/identity");
        touch("node/catalog");
        fail_step(step, EIO);
        const enum walrus_code code = replica_files_delete(directory, FIRST_SHARD, &error);
        assert_int_equal(code == WALRUS_OK, disk.count < step);
        if (code == WALRUS_OK)
            break;
        OK(replica_files_tidy(directory, &error));
        replica_files_examine(directory, FIRST_SHARD, &files);
        assert_true(files.has_folder ? files.has_log && files.was_member : !exists("node/catalog"));
        assert_false(exists("node/.shard-1.deleted"));
        if (files.has_folder)
            OK(replica_files_delete(directory, FIRST_SHARD, &error));
    }
    /* Each rename is durable before the next step relies on it. */
    assert_string_equal(disk.steps, "rdrdrdrd");
}

/* ---- closed segments of the Raft log ---- */

/* Segment n has the entries 10 n to 10 n + 9. */
static const char *segment_name(unsigned number)
{
    static char name[64];
    (void)snprintf(name, sizeof name, ".shard-1/raft/%016u-%016u", 10 * number, 10 * number + 9);
    return name;
}

static void an_interrupted_removal_of_segments_leaves_no_gap(void **state)
{
    static const struct {
        bool removes_end;
        unsigned failing_sync;
        const char *left;
    } cases[] = {{true, 1, "123-"},  {true, 2, "12--"},  {true, 0, "1---"},
                 {false, 1, "-234"}, {false, 2, "--34"}, {false, 0, "---4"}};
    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        for (unsigned number = 1; number <= 4; number++) {
            FILE *segment = fopen(path_of(segment_name(number)), "we");
            assert_true(segment != NULL && fclose(segment) == 0);
        }
        disk = (struct disk){.failing_step = cases[i].failing_sync, .failure = EIO};
        const int status = cases[i].removes_end ? raft_files_remove_from(replica->files.raft_path, 29)
                                                : raft_files_remove_until(replica->files.raft_path, 39);
        assert_int_equal(status, cases[i].failing_sync != 0 ? EIO : 0);
        for (unsigned number = 1; number <= 4; number++)
            assert_int_equal(exists(segment_name(number)), cases[i].left[number - 1] != '-');
    }
}

int run_file_tests(void)
{
    const struct CMUnitTest tests[] = {
        CASE(the_identity_keeps_every_field),
        CASE(a_version_that_knows_no_recovery_does_not_start_after_one),
        CASE(either_copy_of_the_identity_serves_and_a_loss_is_noticed),
        CASE(a_promise_counts_only_once_both_copies_have_it),
        CASE(a_full_disk_does_not_hold_up_a_recovery),
        CASE(each_change_of_the_identity_needs_a_store),
        CASE(a_doubt_is_reported_until_its_end_is_stored),
        CASE(markers_and_removals_are_durable),
        CASE(a_damaged_file_is_not_believed),
        CASE(the_rest_of_a_crashed_write_does_no_harm),
        CASE(new_folders_are_durable_and_have_one_user),
        CASE(a_member_that_has_lost_its_identity_is_recognized),
        CASE(a_folder_that_cannot_be_read_does_not_pass_for_empty),
        CASE(the_first_shard_finds_its_log_after_a_conversion),
        CASE(an_interrupted_removal_leaves_all_of_a_replica_or_nothing),
        CASE(an_interrupted_removal_of_segments_leaves_no_gap),
    };
    return cmocka_run_group_tests_name("files", tests, NULL, NULL);
}
