/* A committed append must be applied, so the node that is asked admits only what fits. */
#include "network/cluster/replica/space.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "rig.h"
#include "network/cluster/replica/spares.h"

#define RESERVE_BYTES (40 * MIB)
#define BALLAST_BYTES (10 * MIB)
#define SEGMENT_BYTES (4 * MIB)
#define LATE_MS (UINT64_MAX / 2)
#define CLOSED_PATH ".shard-1/raft/0000000000000002-0000000000000009"
#define COPY_PATH ".shard-1/raft/tmp-shortened"

static _Thread_local uint64_t free_bytes; /* 0: ask the real disk */
static _Thread_local uint64_t disk_bytes;
static _Thread_local unsigned negative_looks; /* so many calls show a negative count first */
static _Thread_local uint64_t taken_bytes;    /* another program takes so much once COPY_PATH exists */

// NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
REPLACE(int, fstatvfs64, int fd, struct statvfs64 *status)
{
    if (free_bytes == 0)
        return REAL(fstatvfs64)(fd, status);
    *status = (struct statvfs64){
        .f_frsize = 1, .f_blocks = disk_bytes, .f_bfree = free_bytes + 1000 * MIB, .f_bavail = free_bytes};
    if (taken_bytes > 0 && exists(COPY_PATH))
        status->f_bavail -= taken_bytes;
    if (negative_looks > 0) {
        negative_looks--;
        status->f_bavail = (fsblkcnt_t)-32;
    }
    return 0;
}

static bool reaches_libraft;

bool spares_reach_libraft(void)
{
    return reaches_libraft;
}

static int set_up(void **state)
{
    (void)rig_set_up(state);
    replica->space.segment_bytes = SEGMENT_BYTES;
    replica->space.reserve_bytes = RESERVE_BYTES;
    replica->space.ballast_bytes = BALLAST_BYTES;
    replica->space.held_bytes = BALLAST_BYTES;
    disk_bytes = 100000 * MIB;
    free_bytes = RESERVE_BYTES + 100 * MIB;
    set_voters(3);
    report_of(2)->room_bytes = report_of(3)->room_bytes = 1000 * MIB;
    return 0;
}

static int tear_down(void **state)
{
    free_bytes = taken_bytes = 0;
    reaches_libraft = false;
    spares_end(replica);
    return rig_tear_down(state);
}

/* A large entry is in the Raft log, in its topic, and perhaps in an image. */
static void assert_room_mib(uint64_t room)
{
    assert_int_equal(space_admit(replica, (room - 1) * MIB / 3, NULL), WALRUS_OK);
    assert_int_equal(space_admit(replica, (room + 1) * MIB / 3, NULL), WALRUS_E_NO_SPACE);
}

static void an_append_leaves_all_reserves_alone(void **state)
{
    static const _Atomic unsigned replica_count = 3;
    (void)state;
    assert_room_mib(100);
    replica->space.held_bytes = 0;
    assert_room_mib(90);
    replica->config.order.replica_count = &replica_count;
    replica->config.raft_log_bytes = 3 * MIB;
    assert_room_mib(70);
    (void)buffer_extend(&replica->image->bytes, 2 * MIB);
    assert_room_mib(66);
    rig.is_cut_off = true;
    outbox_add(replica->outbox, proposal_create(COMMAND_BARRIER, 3 * MIB), NULL, false, 0);
    assert_room_mib(60);
}

static void an_append_must_fit_on_a_majority(void **state)
{
    (void)state;
    report_of(2)->room_bytes = 10 * MIB;
    assert_room_mib(100);
    report_of(3)->room_bytes = 50 * MIB;
    assert_room_mib(50);
    report_of(3)->our_free_bytes = free_bytes + 20 * MIB; /* it has stored as much since its report */
    assert_room_mib(30);
    report_of(3)->answers = false;
    assert_room_mib(50);
    replica->identity.roster.members[2].is_voter = false;
    assert_room_mib(10);
    report_of(2)->level = 0; /* it has not reported yet */
    assert_room_mib(100);
}

static void a_disk_that_has_filled_since_the_last_look_is_noticed(void **state)
{
    (void)state;
    assert_room_mib(100);
    free_bytes = RESERVE_BYTES;
    FAILS(WALRUS_E_NO_SPACE, space_admit(replica, 1, NULL));
    replica->id = 0; /* a full cluster needs its directory to move shards away */
    OK(space_admit(replica, 1, &error));
}

static uint64_t ballast_size(void)
{
    struct stat file = {0};
    (void)stat(path_of(".shard-1/ballast"), &file);
    return (uint64_t)file.st_size;
}

/* Whatever has filled the disk would take space that is released early. */
static void the_ballast_goes_when_the_raft_log_needs_its_space(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    free_bytes = MIB;
    assert_int_equal(space_step(replica, free_bytes, LATE_MS), BALLAST_RELEASE_FIRST_PART);
    space_change_ballast(replica, BALLAST_RELEASE_FIRST_PART);
    assert_int_equal(space_step(replica, free_bytes, LATE_MS), BALLAST_KEEP);
    assert_int_equal(space_step(replica, free_bytes, LATE_MS + HOUR_MS), BALLAST_KEEP);
    replica->state.progress.marks[PROGRESS_RAFT_LOG] = 7;
    assert_int_equal(space_step(replica, free_bytes, LATE_MS + HOUR_MS), BALLAST_KEEP);
    assert_int_equal(space_step(replica, 2 * SEGMENT_BYTES, LATE_MS + 2 * HOUR_MS), BALLAST_KEEP);
    assert_int_equal(space_step(replica, free_bytes, LATE_MS + 2 * HOUR_MS), BALLAST_RELEASE);
    space_change_ballast(replica, BALLAST_RELEASE);
    assert_int_equal(ballast_size(), BALLAST_BYTES - BALLAST_BYTES / 4 - SEGMENT_BYTES);
}

static void a_truncation_takes_from_the_ballast_only_if_that_suffices(void **state)
{
    (void)state;
    replica->space.ballast_bytes = SEGMENT_BYTES;
    space_change_ballast(replica, BALLAST_CREATE);
    assert_true(space_allows_truncation(replica, 1, 1));
    free_bytes = SEGMENT_BYTES;
    assert_false(space_allows_truncation(replica, 1, 1));
    assert_int_equal(ballast_size(), SEGMENT_BYTES);
    free_bytes = 2 * SEGMENT_BYTES;
    assert_false(space_allows_truncation(replica, 1, 1)); /* another program has taken what it released */
    assert_int_equal(ballast_size(), SEGMENT_BYTES - MIB);
}

static void a_failed_write_gets_a_part_of_the_ballast(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    struct space_draw draw = {.replica = replica};
    free_bytes = 1;
    assert_true(space_retry(&draw, true));
    assert_in_range(ballast_size(), BALLAST_BYTES - MIB / 2, BALLAST_BYTES - 1);
    const uint64_t size = ballast_size();
    free_bytes = 2 * MIB;
    assert_true(space_retry(&draw, true));
    assert_int_equal(ballast_size(), size - 2 * MIB);
    while (space_retry(&draw, true))
        continue;
    assert_false(exists(".shard-1/ballast"));
}

/* A full XFS shows such a count while it refuses another program's allocation. */
static void a_negative_count_of_free_blocks_means_a_full_disk(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    struct space_draw draw = {.replica = replica};
    free_bytes = (uint64_t)-32;
    assert_true(space_retry(&draw, true));
    assert_in_range(ballast_size(), BALLAST_BYTES - MIB / 2, BALLAST_BYTES - 1);
    FAILS(WALRUS_E_NO_SPACE, space_admit(replica, 1, NULL));
}

/* The refused allocation may have been a very large one. */
static void a_count_that_is_negative_for_a_moment_is_read_again(void **state)
{
    (void)state;
    negative_looks = 2;
    assert_int_equal(space_measure(replica), free_bytes);
}

static void the_ballast_takes_back_what_a_write_has_left(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    space_change_ballast(replica, BALLAST_RELEASE_FIRST_PART);
    const uint64_t size = ballast_size();
    struct space_draw draw = {.replica = replica};
    free_bytes = 1;
    assert_true(space_retry(&draw, true) && space_retry(&draw, true));
    assert_true(ballast_size() < size);
    assert_false(space_retry(&draw, false));
    assert_int_equal(ballast_size(), size);
}

static void the_ballast_leaves_what_another_thread_has_released(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    struct space_draw draw = {.replica = replica};
    free_bytes = 1;
    assert_true(space_retry(&draw, true));
    node_ballast_release_ahead(replica, MIB);
    const uint64_t size = ballast_size();
    assert_false(space_retry(&draw, false));
    assert_int_equal(ballast_size(), size);
}

static void the_ballast_holds_what_a_rollback_frees_for_a_while(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    assert_int_equal(node_ballast_take(replica, MIB), 0);
    free_bytes = MIB;
    assert_int_equal(node_ballast_take(replica, MIB), MIB);
    assert_int_equal(space_step(replica, 1, replica->space.released_ms + 1), BALLAST_KEEP);
    assert_int_equal(ballast_size(), BALLAST_BYTES + MIB);
    space_change_ballast(replica, space_step(replica, 1, replica->space.released_ms + HOUR_MS));
    assert_int_equal(ballast_size(), BALLAST_BYTES);
}

static void a_write_that_fails_at_a_quota_gets_the_whole_ballast(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    assert_true(space_retry(&(struct space_draw){.replica = replica}, true));
    assert_false(exists(".shard-1/ballast"));
}

static void a_node_at_a_quota_refuses_appends_until_a_trial_finds_room(void **state)
{
    (void)state;
    space_note_lack(replica);
    space_check(replica);
    FAILS(WALRUS_E_NO_SPACE, space_admit(replica, 1, NULL));
    assert_true(space_lacks_segment(replica));
    replica->space.released_ms = 0;
    space_check(replica);
    OK(space_admit(replica, 1, &error));
}

static void a_truncation_at_a_quota_asks_the_file_system(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    space_note_lack(replica);
    assert_true(space_allows_truncation(replica, 1, 1));
    assert_int_equal(ballast_size(), BALLAST_BYTES);
}

/* Otherwise it would never learn of the trim that makes the room. */
static void a_node_starves_while_it_cannot_replace_entries(void **state)
{
    (void)state;
    replica->view.leader = LEADER_ID;
    report_of(LEADER_ID)->answers = true;
    report_of(LEADER_ID)->last_index = replica->view.commit_index + 100;
    replica->space.held_bytes = MIB;
    free_bytes = SEGMENT_BYTES + 2 * MIB;
    (void)space_step(replica, free_bytes, LATE_MS);
    assert_false(space_allows_truncation(replica, 1, 1));
    (void)space_step(replica, free_bytes, LATE_MS + HOUR_MS);
    assert_true(replica->space.is_starved);
    replica->view.commit_index++;
    (void)space_step(replica, free_bytes, LATE_MS + 2 * HOUR_MS);
    (void)space_step(replica, free_bytes, LATE_MS + 3 * HOUR_MS);
    assert_false(replica->space.is_starved);
}

static void the_ballast_returns_only_when_nothing_needs_its_space(void **state)
{
    enum { SPARE, TIGHT, FULL, LOST, FETCHING, JUST_RELEASED, CASE_COUNT };
    (void)state;
    replica->space.held_bytes = 0;
    for (unsigned i = SPARE; i < CASE_COUNT; i++) {
        replica->is_full = i == FULL;
        replica->state.copy = i == LOST ? COPY_ABSENT : COPY_SERVING;
        replica->fetch_total_bytes = i == FETCHING;
        replica->space.released_ms = i == JUST_RELEASED ? LATE_MS - 1 : 0;
        assert_int_equal(space_step(replica, i == TIGHT ? RESERVE_BYTES + BALLAST_BYTES : free_bytes, LATE_MS),
                         i == SPARE ? BALLAST_CREATE : BALLAST_KEEP);
    }
}

static void a_node_starves_only_while_the_leader_goes_on_without_it(void **state)
{
    enum { STARVES, HAS_BALLAST, HAS_ROOM, LEADER_IS_SILENT, LEADER_IS_IDLE, COMMITS, CASE_COUNT };
    uint64_t now_ms = 0;
    (void)state;
    replica->view.leader = LEADER_ID;
    for (unsigned i = STARVES; i < CASE_COUNT; i++) {
        const uint64_t left_bytes = i == HAS_ROOM ? 2 * SEGMENT_BYTES : MIB;
        replica->space.held_bytes = i == HAS_BALLAST ? BALLAST_BYTES : 0;
        replica->repair_pending = false;
        report_of(LEADER_ID)->answers = i != LEADER_IS_SILENT;
        report_of(LEADER_ID)->last_index = replica->view.commit_index + (i == LEADER_IS_IDLE ? 0 : 100);
        (void)space_step(replica, free_bytes, now_ms += HOUR_MS);
        (void)space_step(replica, left_bytes, now_ms + 1);
        assert_false(replica->space.is_starved);
        replica->view.commit_index += i == COMMITS;
        (void)space_step(replica, left_bytes, now_ms += HOUR_MS);
        assert_int_equal(replica->space.is_starved, i == STARVES);
        assert_int_equal(replica->repair_pending, i == STARVES);
    }
}

static void the_reserve_holds_the_raft_log_and_leaves_most_of_a_small_disk(void **state)
{
    const struct space *space = &replica->space;
    (void)state;
    for (unsigned i = 0; i < 8; i++) {
        disk_bytes = (128 * MIB) << (3 * (i / 2));
        replica->config.order.is_placed = i % 2;
        replica->config.raft_log_bytes = 256 * MIB;
        space_init(replica);
        assert_true(space->reserve_bytes >= 2 * (replica->config.raft_log_bytes + space->segment_bytes));
        assert_true(space->reserve_bytes <= disk_bytes / 8);
        assert_true(space->segment_bytes == 4 * MIB || space->segment_bytes == 16 * MIB);
        if (replica->config.order.is_placed)
            assert_true(space->ballast_bytes == 0 && 16 * replica->config.raft_log_bytes <= disk_bytes / 32);
        else
            assert_in_range(space->ballast_bytes, 2 * space->segment_bytes, 64 * MIB);
    }
}

/* A copied data directory may have a ballast without blocks. */
static void a_start_renews_the_ballast_only_if_raft_has_room_besides(void **state)
{
    static const uint64_t free_mibs[] = {2, 14, 100};
    (void)state;
    disk_bytes = 512 * MIB;
    for (size_t i = 0; i < COUNT_OF(free_mibs); i++) {
        struct stat file = {0};
        FILE *old = fopen(path_of(".shard-1/ballast"), "we");
        assert_true(old != NULL && ftruncate(fileno(old), 9 * MIB) == 0 && fclose(old) == 0);
        replica->space.held_bytes = 0;
        replica->config.raft_log_bytes = MIB;
        free_bytes = free_mibs[i] * MIB;
        space_init(replica);
        assert_int_equal(stat(path_of(".shard-1/ballast"), &file) == 0, free_mibs[i] == 100);
        assert_int_equal(replica->space.held_bytes > 0, free_mibs[i] == 100);
        assert_int_equal((uint64_t)file.st_blocks * 512 >= replica->space.ballast_bytes, free_mibs[i] == 100);
    }
}

static void a_start_on_a_full_disk_keeps_the_ballast(void **state)
{
    (void)state;
    disk_bytes = 512 * MIB;
    space_change_ballast(replica, BALLAST_CREATE);
    replica->config.raft_log_bytes = 2 * MIB;
    free_bytes = 1;
    space_init(replica);
    assert_int_equal(ballast_size(), BALLAST_BYTES);
}

static void create_segment(const char *path, const char *entries)
{
    int fd = open(path_of(path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    assert_int_equal(fallocate(fd, 0, 0, SEGMENT_BYTES), 0);
    assert_int_equal(write(fd, entries, strlen(entries)), strlen(entries));
    close(fd);
}

static void assert_file(const char *path, const char *beginning, uint64_t size)
{
    char bytes[16] = "";
    struct stat file;
    int fd = open(path_of(path), O_RDONLY | O_CLOEXEC);
    assert_true(fstat(fd, &file) == 0 && read(fd, bytes, sizeof bytes - 1) > 0);
    assert_string_equal(bytes, beginning);
    assert_int_equal(file.st_size, size);
    close(fd);
}

static void only_a_full_disk_keeps_the_space_of_a_segment(void **state)
{
    (void)state;
    create_segment(".shard-1/raft/open-1", "entries");
    assert_false(spares_keep(replica, "open-1"));
    spares_keep_rest(replica, "open-1", strlen("entries"));
    assert_file(".shard-1/raft/open-1", "entries", SEGMENT_BYTES);
    assert_int_equal(spares_take(replica, "open-2", SEGMENT_BYTES), -1);
}

static void a_used_segment_comes_back_without_its_entries(void **state)
{
    (void)state;
    free_bytes = 1;
    create_segment(".shard-1/raft/open-1", "entries");
    spares_keep_rest(replica, "open-1", strlen("entries"));
    assert_file(".shard-1/raft/open-1", "entries", SEGMENT_BYTES);
    assert_int_equal(spares_take(replica, ".probe", 4096), -1);
    assert_int_equal(close(spares_take(replica, "open-2", SEGMENT_BYTES)), 0);
    assert_file(".shard-1/raft/open-2", "", SEGMENT_BYTES);
    assert_int_equal(spares_take(replica, "open-3", SEGMENT_BYTES), -1);
}

static void a_snapshot_gets_room_although_a_segment_is_ready(void **state)
{
    (void)state;
    space_change_ballast(replica, BALLAST_CREATE);
    create_segment(".shard-1/raft/open-1", "");
    free_bytes = 1;
    space_change_ballast(replica, BALLAST_RELEASE);
    assert_in_range(ballast_size(), 0, BALLAST_BYTES - MIB / 2);
}

/* A write of libraft into a hole would stop the node, and one into a linked file would change a copy of the node. */
static void a_spare_that_was_copied_is_not_used(void **state)
{
    char link_path[PATH_MAX];
    (void)state;
    free_bytes = 1;
    create_segment(".shard-1/raft/open-1", "");
    create_segment(".shard-1/raft/open-2", "");
    assert_true(spares_keep(replica, "open-1") && spares_keep(replica, "open-2"));
    assert_int_equal(truncate(path_of(".shard-1/raft/.spare-1"), 0), 0);
    assert_int_equal(truncate(path_of(".shard-1/raft/.spare-1"), SEGMENT_BYTES), 0);
    (void)snprintf(link_path, sizeof link_path, "%s", path_of("link"));
    assert_int_equal(link(path_of(".shard-1/raft/.spare-2"), link_path), 0);
    assert_int_equal(spares_take(replica, "open-3", SEGMENT_BYTES), -1);
    assert_false(exists(".shard-1/raft/.spare-1") || exists(".shard-1/raft/.spare-2"));
}

static void begin_spares_on_a_full_disk(void)
{
    reaches_libraft = true;
    spares_begin(replica);
    space_change_ballast(replica, BALLAST_CREATE);
    assert_false(space_truncation_draws(replica));
    free_bytes = 1;
}

/* Beyond the margin for its small files. */
static void assert_truncation_needs(uint64_t index, uint64_t bytes)
{
    bytes += MIB + 4 * space_least_step_bytes(replica);
    replica->space.held_bytes = bytes - free_bytes - 1;
    assert_false(space_allows_truncation(replica, index, index));
    replica->space.held_bytes = bytes - free_bytes;
    assert_true(space_allows_truncation(replica, index, index));
}

static void a_truncation_needs_its_copy_and_a_next_segment(void **state)
{
    (void)state;
    begin_spares_on_a_full_disk();
    create_segment(CLOSED_PATH, "entries");
    assert_int_equal(truncate(path_of(CLOSED_PATH), 5000), 0);
    assert_truncation_needs(2, SEGMENT_BYTES); /* the whole segment goes */
    assert_false(exists(COPY_PATH));
    create_segment(".shard-1/raft/.spare-1", "");
    assert_truncation_needs(9, 5000);
    assert_file(COPY_PATH, "", 5000);
    assert_int_equal(ballast_size(), BALLAST_BYTES); /* another program would take what is released ahead */
}

/* The segment is copied twice, and its old file is the next one. */
static void a_truncation_of_an_open_segment_needs_its_used_part(void **state)
{
    const uint64_t used_bytes = 16384;
    (void)state;
    begin_spares_on_a_full_disk();
    assert_false(space_allows_truncation(replica, 10, 10));
    create_segment(CLOSED_PATH, "entries");
    create_segment(".shard-1/raft/open-1", "entries");
    assert_false(space_allows_truncation(replica, 10, 9));
    assert_truncation_needs(10, 2 * used_bytes);
    assert_file(COPY_PATH, "", used_bytes);
    spares_drop_copy(replica);
    assert_false(exists(COPY_PATH));
}

static void the_shorter_copy_gives_back_the_rest_of_its_reserved_space(void **state)
{
    (void)state;
    begin_spares_on_a_full_disk();
    assert_true(spares_reserve_copy(replica, MIB + strlen("entries")));
    assert_true(spares_write_segment(replica, "1-2", "entries", strlen("entries")));
    assert_file(".shard-1/raft/1-2", "entries", strlen("entries"));
    assert_int_equal(ballast_size(), BALLAST_BYTES + MIB);
}

/* libraft may reject the message that was admitted, and the leader then sends another. */
static void a_reserved_copy_needs_no_second_margin(void **state)
{
    (void)state;
    begin_spares_on_a_full_disk();
    create_segment(CLOSED_PATH, "entries");
    create_segment(".shard-1/raft/.spare-1", "");
    assert_true(space_allows_truncation(replica, 9, 9));
    replica->space.held_bytes = MIB / 2 + 4 * space_least_step_bytes(replica) - free_bytes;
    assert_true(space_allows_truncation(replica, 9, 9));
    replica->space.held_bytes--;
    assert_false(space_allows_truncation(replica, 9, 9));
}

static void a_truncation_waits_if_its_margin_goes_during_the_reservation(void **state)
{
    (void)state;
    begin_spares_on_a_full_disk();
    create_segment(CLOSED_PATH, "entries");
    create_segment(".shard-1/raft/.spare-1", "");
    free_bytes = 2 * SEGMENT_BYTES;
    for (unsigned missing_bytes = 0; missing_bytes < 2; missing_bytes++) {
        replica->space.held_bytes = 0;
        taken_bytes = free_bytes - (MIB / 2 + 4 * space_least_step_bytes(replica)) + missing_bytes;
        assert_int_equal(space_allows_truncation(replica, 9, 9), missing_bytes == 0);
        assert_int_equal(unlink(path_of(COPY_PATH)), 0);
    }
}

static void a_start_returns_reserved_space_to_the_ballast(void **state)
{
    (void)state;
    begin_spares_on_a_full_disk();
    assert_true(spares_reserve_copy(replica, MIB));
    assert_true(replica->space.has_reserved_copy);
    spares_prepare_start(replica);
    assert_false(exists(COPY_PATH));
    assert_int_equal(ballast_size(), BALLAST_BYTES + MIB);
}

static void the_shorter_copy_of_a_segment_replaces_no_file(void **state)
{
    (void)state;
    assert_true(spares_write_segment(replica, "1-2", "entries", strlen("entries")));
    assert_false(spares_write_segment(replica, "1-2", "others", strlen("others")));
    assert_file(".shard-1/raft/1-2", "entries", strlen("entries"));
    assert_false(exists(".shard-1/raft/tmp-shortened"));
}

#define SPACE_CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int run_space_tests(void)
{
    const struct CMUnitTest tests[] = {
        SPACE_CASE(an_append_leaves_all_reserves_alone),
        SPACE_CASE(an_append_must_fit_on_a_majority),
        SPACE_CASE(a_disk_that_has_filled_since_the_last_look_is_noticed),
        SPACE_CASE(the_ballast_goes_when_the_raft_log_needs_its_space),
        SPACE_CASE(a_truncation_takes_from_the_ballast_only_if_that_suffices),
        SPACE_CASE(a_truncation_needs_its_copy_and_a_next_segment),
        SPACE_CASE(a_truncation_of_an_open_segment_needs_its_used_part),
        SPACE_CASE(the_shorter_copy_gives_back_the_rest_of_its_reserved_space),
        SPACE_CASE(a_reserved_copy_needs_no_second_margin),
        SPACE_CASE(a_truncation_waits_if_its_margin_goes_during_the_reservation),
        SPACE_CASE(a_start_returns_reserved_space_to_the_ballast),
        SPACE_CASE(the_shorter_copy_of_a_segment_replaces_no_file),
        SPACE_CASE(a_failed_write_gets_a_part_of_the_ballast),
        SPACE_CASE(a_negative_count_of_free_blocks_means_a_full_disk),
        SPACE_CASE(a_count_that_is_negative_for_a_moment_is_read_again),
        SPACE_CASE(the_ballast_takes_back_what_a_write_has_left),
        SPACE_CASE(the_ballast_leaves_what_another_thread_has_released),
        SPACE_CASE(the_ballast_holds_what_a_rollback_frees_for_a_while),
        SPACE_CASE(a_write_that_fails_at_a_quota_gets_the_whole_ballast),
        SPACE_CASE(a_node_at_a_quota_refuses_appends_until_a_trial_finds_room),
        SPACE_CASE(a_truncation_at_a_quota_asks_the_file_system),
        SPACE_CASE(a_node_starves_while_it_cannot_replace_entries),
        SPACE_CASE(the_ballast_returns_only_when_nothing_needs_its_space),
        SPACE_CASE(a_node_starves_only_while_the_leader_goes_on_without_it),
        SPACE_CASE(the_reserve_holds_the_raft_log_and_leaves_most_of_a_small_disk),
        SPACE_CASE(a_start_on_a_full_disk_keeps_the_ballast),
        SPACE_CASE(a_start_renews_the_ballast_only_if_raft_has_room_besides),
        SPACE_CASE(only_a_full_disk_keeps_the_space_of_a_segment),
        SPACE_CASE(a_used_segment_comes_back_without_its_entries),
        SPACE_CASE(a_snapshot_gets_room_although_a_segment_is_ready),
        SPACE_CASE(a_spare_that_was_copied_is_not_used),
    };
    return cmocka_run_group_tests_name("space", tests, NULL, NULL);
}
