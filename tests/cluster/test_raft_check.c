/* Leftover, mixed and repeated Raft files never become entries of the log, and an ordinary crash is no loss. */
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>
#include <isa-l/crc.h>

#include "network/cluster/raft_log/raft_check.h"
#include "network/cluster/raft_log/raft_files.h"
#include "network/cluster/machine/chunk.h"

#define FILES_MAX 6
#define TERM 3
#define EXAMPLE_COUNT (sizeof examples / sizeof examples[0])
#define STAMP(index) (1000 + (uint64_t)(index))

enum kind { END, CLOSED, OPEN, SNAPSHOT };

/* Entry `i` of the node's own log has the term TERM and the stamp STAMP(i). */
struct file {
    enum kind kind;
    unsigned first; /* of a snapshot, its index */
    unsigned last;
    unsigned term;     /* 0: TERM */
    int stamp_shift;   /* not 0: the entries are other ones */
    bool has_barriers; /* in place of chunks */
    unsigned flipped;  /* the entry with a wrong bit, or 0. Of a snapshot: 1 is its content, and 2 its other file */
    unsigned zeroed;   /* a sector that is zero, or 0 */
    unsigned cut;      /* the last entry that a closed segment still has, or 0 */
};

enum ending { STOPPED, CRASHED, CRASHED_IN_0_2_2 };

struct example {
    const char *name;
    struct file files[FILES_MAX]; /* the open segments in their order */
    enum ending ending;
    enum witness_state state;
    unsigned witnessed; /* the last index, and the last landmark */
    int stamp_shift;    /* of that landmark */
    unsigned limit;     /* the newest snapshot that the witness knows of */
    unsigned last_index;
    bool is_loss;
};

#define C(from, to, ...)                                                                                               \
    {                                                                                                                  \
        .kind = CLOSED, .first = (from), .last = (to), __VA_ARGS__                                                     \
    }
#define O(from, to, ...)                                                                                               \
    {                                                                                                                  \
        .kind = OPEN, .first = (from), .last = (to), __VA_ARGS__                                                       \
    }
#define S(index, ...)                                                                                                  \
    {                                                                                                                  \
        .kind = SNAPSHOT, .first = (index), __VA_ARGS__                                                                \
    }
#define COPY .state = WITNESS_COPIED

static const struct example examples[] = {
    {"a kill", {C(1, 9), O(10, 20)}, CRASHED, .witnessed = 20, .last_index = 20},
    {"a power cut", {C(1, 9), O(10, 20), O(21, 30)}, CRASHED, .witnessed = 5, .last_index = 30},
    {"a power cut after barriers",
     {C(1, 9), O(10, 11, .has_barriers = true)},
     CRASHED,
     .witnessed = 9,
     .last_index = 11},
    {"a crash after the time was set back",
     {C(1, 9), O(10, 20, .stamp_shift = -500)},
     CRASHED,
     .witnessed = 10,
     .stamp_shift = -500,
     .last_index = 20},
    {"a crash in an install", {C(1, 9), S(50)}, CRASHED, .witnessed = 9, .limit = 50, .last_index = 50},
    {"a crash in an install over other entries",
     {C(1, 9, .term = 2), C(10, 12, .term = 2), S(5)},
     CRASHED,
     .limit = 5,
     .last_index = 5},
    {"a copy after a power cut", {C(1, 9), O(10, 20)}, CRASHED, COPY, .witnessed = 5, .last_index = 20},
    {"a copy without a witness", {C(1, 9), O(10, 20)}, CRASHED, WITNESS_LOST, .last_index = 20},
    {"an open segment that was closed since", {C(1, 20), O(1, 15)}, STOPPED, COPY, .witnessed = 20, .last_index = 20},
    {"the same, of version 0.2.2",
     {C(1, 20), O(1, 15)},
     CRASHED_IN_0_2_2,
     COPY,
     .witnessed = 20,
     .last_index = 20,
     .is_loss = true},
    {"the same, before the present one",
     {C(1, 20), O(1, 15), O(21, 25)},
     CRASHED,
     COPY,
     .witnessed = 25,
     .last_index = 25,
     .is_loss = true},
    {"the same, after the present one and a power cut",
     {C(1, 20), O(21, 25), O(20, 20)},
     CRASHED,
     .witnessed = 10,
     .last_index = 25,
     .is_loss = true},
    {"the same, with only barriers",
     {C(1, 20), O(1, 2, .has_barriers = true)},
     CRASHED,
     COPY,
     .witnessed = 20,
     .last_index = 20},
    {"an open segment from before an install",
     {S(50), O(1, 15)},
     CRASHED,
     COPY,
     .witnessed = 15,
     .limit = 50,
     .last_index = 50,
     .is_loss = true},
    {"an open segment of an earlier term",
     {C(1, 20), O(21, 22, .term = 2)},
     CRASHED,
     .witnessed = 20,
     .last_index = 20,
     .is_loss = true},
    {"a later open segment of another node", {C(1, 20), O(40, 50)}, STOPPED, .witnessed = 20, .last_index = 20},
    {"a closed segment from before an install",
     {C(1, 9), S(50), O(51, 60)},
     CRASHED,
     COPY,
     .witnessed = 60,
     .limit = 50,
     .last_index = 60},
    {"old segments and snapshots",
     {C(1, 9), S(5), C(30, 60), S(50)},
     STOPPED,
     COPY,
     .witnessed = 60,
     .limit = 50,
     .last_index = 60},
    {"closed segments that overlap",
     {C(1, 9), C(10, 14), C(10, 19, .stamp_shift = 1), C(15, 22)},
     STOPPED,
     COPY,
     .witnessed = 22,
     .last_index = 9,
     .is_loss = true},
    {"closed segments that overlap after a gap below the snapshot",
     {C(1, 9), S(25), C(26, 30), C(26, 35, .stamp_shift = 1)},
     CRASHED,
     .limit = 25,
     .last_index = 25,
     .is_loss = true},
    {"another cluster's snapshot, and segments that no landmark confirms",
     {C(1, 20, .stamp_shift = 7), S(90)},
     CRASHED,
     .is_loss = true},
    {"a closed segment that was truncated away",
     {C(1, 9), C(10, 19, .term = 2)},
     STOPPED,
     COPY,
     .witnessed = 9,
     .last_index = 9,
     .is_loss = true},
    {"another cluster's segments", {C(1, 30, .stamp_shift = 7)}, STOPPED, .witnessed = 20, .is_loss = true},
    {"another cluster's open segment",
     {C(1, 1), O(2, 30, .stamp_shift = 7)},
     CRASHED,
     .witnessed = 20,
     .is_loss = true},
    {"another cluster's longer log", {S(90), C(80, 99, .stamp_shift = 7)}, STOPPED, .witnessed = 20, .is_loss = true},
    {"another cluster's snapshot", {C(1, 20), S(90)}, STOPPED, .witnessed = 20, .last_index = 20},
    {"an older snapshot with a higher term",
     {C(1, 20), S(15), S(10, .term = 9)},
     STOPPED,
     .witnessed = 20,
     .limit = 15,
     .is_loss = true},
    /* After a power cut the witness lags, so only the files show whether an acknowledged entry is gone. */
    {"a torn write", {C(1, 9), O(10, 21, .zeroed = 2)}, CRASHED, .witnessed = 5, .last_index = 20},
    {"zeros before sound entries",
     {C(1, 9), O(10, 50, .zeroed = 2)},
     CRASHED,
     .witnessed = 5,
     .last_index = 20,
     .is_loss = true},
    {"a wrong bit in the last entry",
     {C(1, 9), O(10, 20, .flipped = 20)},
     CRASHED,
     .witnessed = 5,
     .last_index = 19,
     .is_loss = true},
    {"an open segment after a torn one",
     {C(1, 9), O(10, 21, .zeroed = 2), O(22, 30)},
     CRASHED,
     .witnessed = 5,
     .last_index = 20,
     .is_loss = true},
    {"a damaged closed segment",
     {C(1, 9), C(10, 19, .flipped = 15), C(20, 29), O(30, 35)},
     CRASHED,
     .witnessed = 5,
     .last_index = 14,
     .is_loss = true},
    {"a closed segment without its end",
     {C(1, 9), C(10, 19, .cut = 15)},
     CRASHED,
     .witnessed = 5,
     .last_index = 15,
     .is_loss = true},
    {"a missing closed segment",
     {C(1, 9), C(20, 29), C(30, 39), O(40, 45)},
     CRASHED,
     .witnessed = 5,
     .last_index = 9,
     .is_loss = true},
    {"a missing segment before an open one",
     {C(1, 9), O(20, 25, .has_barriers = true)},
     CRASHED_IN_0_2_2,
     .witnessed = 25,
     .last_index = 9,
     .is_loss = true},
    {"a log that ends before its witness", {C(1, 9)}, CRASHED, .witnessed = 10, .last_index = 9, .is_loss = true},
    {"damage before the snapshot",
     {C(1, 9), C(10, 19, .flipped = 15), C(20, 29), S(25)},
     CRASHED,
     .witnessed = 29,
     .limit = 25,
     .last_index = 29},
    {"damage around the snapshot",
     {C(1, 29, .flipped = 15), C(30, 39), S(25)},
     CRASHED,
     .limit = 25,
     .last_index = 25,
     .is_loss = true},
    {"a damaged snapshot", {C(20, 29), S(25, .flipped = 1)}, CRASHED, .limit = 25, .is_loss = true},
    {"damaged members of a snapshot", {C(20, 29), S(25, .flipped = 2)}, CRASHED, .limit = 25, .is_loss = true},
    {"a snapshot right at the limit", {C(1, 20), S(25)}, STOPPED, .witnessed = 20, .limit = 24, .last_index = 20},
};

/* ---- in place of the C library ---- */

static int removals_left = -1; /* until the next one fails, as if the node had crashed; -1: none fails */

int unlinkat(int fd, const char *name, int flag)
{
    if (removals_left != 0) {
        removals_left -= removals_left > 0;
        return (int)syscall(SYS_unlinkat, fd, name, flag);
    }
    removals_left = -1;
    errno = EIO;
    return -1;
}

/* ---- the files ---- */

static void put_file(int directory, const char *name, const void *bytes, size_t size)
{
    int fd = openat(directory, name, O_WRONLY | O_CREAT | O_EXCL, 0600);
    assert_int_equal(write(fd, bytes, size), size);
    close(fd);
}

static uint32_t sum_of(const uint8_t *bytes, size_t size)
{
    return ~crc32_ieee(~0U, bytes, size);
}

/* Each entry is a batch. */
static void put_segment(int directory, const char *name, const struct file *file)
{
    uint8_t bytes[8192] = {1};
    size_t size = 8;
    uint32_t entry_bytes = file->has_barriers ? 8 : CHUNK_HEADER_BYTES;
    for (unsigned index = file->first; index <= file->last; index++, size += 32 + entry_bytes) {
        uint8_t *batch = bytes + size;
        wire_store64(batch + 8, 1);
        wire_store64(batch + 16, file->term != 0 ? file->term : TERM);
        batch[24] = file->has_barriers ? 2 : 1;
        wire_store32(batch + 28, entry_bytes);
        if (!file->has_barriers) {
            chunk_finish(batch + 32, &(struct origin){1, 1, 1}, index, 0);
            chunk_stamp(batch + 32, 1, STAMP(index) + (uint64_t)file->stamp_shift);
        }
        wire_store32(batch, sum_of(batch + 8, 24));
        wire_store32(batch + 4, sum_of(batch + 32, entry_bytes));
        batch[32 + entry_bytes - 1] ^= index == file->flipped;
    }
    if (file->zeroed != 0)
        memset(bytes + (size_t)file->zeroed * 512, 0, 512);
    if (file->cut != 0)
        size -= (size_t)(file->last - file->cut) * (32 + entry_bytes);
    put_file(directory, name, bytes, file->kind == OPEN ? sizeof bytes : size);
}

static void put_snapshot(int directory, const struct file *file)
{
    uint64_t term = file->term != 0 ? file->term : TERM;
    uint8_t ticket[16];
    uint8_t meta[40] = {[0] = 1, [24] = 8};
    char name[64];
    wire_store64(ticket, file->first);
    wire_store64(ticket + 8, term);
    wire_store64(meta + 8, sum_of(meta + 16, sizeof meta - 16));
    ticket[0] ^= file->flipped == 1;
    meta[sizeof meta - 1] ^= file->flipped == 2;
    (void)snprintf(name, sizeof name, "snapshot-%u-%u-1", (unsigned)term, file->first);
    put_file(directory, name, ticket, sizeof ticket);
    (void)snprintf(name, sizeof name, "snapshot-%u-%u-1.meta", (unsigned)term, file->first);
    put_file(directory, name, meta, sizeof meta);
}

static void put_files(const char *path, const struct example *example)
{
    const uint8_t metadata[32] = {[0] = 1, [8] = 1, [16] = TERM};
    int directory = open(path, O_RDONLY | O_DIRECTORY);
    put_file(directory, "metadata1", metadata, sizeof metadata);
    for (const struct file *file = example->files; file->kind != END; file++) {
        char name[64];
        if (file->kind == OPEN)
            (void)snprintf(name, sizeof name, "open-%d", (int)(file - example->files) + 1);
        else
            (void)snprintf(name, sizeof name, "%016u-%016u", file->first, file->last);
        if (file->kind == SNAPSHOT)
            put_snapshot(directory, file);
        else
            put_segment(directory, name, file);
    }
    close(directory);
}

static struct raft_position position_of(const struct example *example)
{
    struct raft_position stored = {.last_index = example->witnessed, .term = example->witnessed != 0 ? TERM : 0};
    if (example->ending == CRASHED_IN_0_2_2 || example->state == WITNESS_LOST)
        return stored;
    stored.is_final = example->ending == STOPPED;
    stored.snapshot_limit = example->limit + 1;
    stored.landmarks[LANDMARK_LAST] =
        (struct landmark){example->witnessed, STAMP(example->witnessed) + (uint64_t)example->stamp_shift};
    return stored;
}

/* The last index as libraft counts it: the open segments follow the last closed one, or else the snapshot. */
static uint64_t count_as_libraft(const char *path)
{
    struct raft_listing listing;
    uint64_t snapshot = 0, first = 0, last = 0, open_entries = 0;
    int directory = open(path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(raft_files_list(path, &listing), 0);
    for (int i = 0; i < listing.count; i++) {
        const char *name = listing.entries[i]->d_name;
        uint8_t bytes[8192];
        (void)raft_files_is_closed(name, &first, &last);
        if (strchr(name, '.') == NULL && raft_files_snapshot_index(name) > snapshot)
            snapshot = raft_files_snapshot_index(name);
        if (strncmp(name, "open-", 5) != 0)
            continue;
        int fd = openat(directory, name, O_RDONLY);
        ssize_t size = read(fd, bytes, sizeof bytes);
        for (ssize_t at = 8; at < size; at += 32 + wire_load32(bytes + at + 28))
            open_entries++;
        close(fd);
    }
    raft_files_free_listing(&listing);
    close(directory);
    return (last != 0 ? last : snapshot) + open_entries;
}

static void try_example(void **state)
{
    const struct example *example = *state;
    const struct raft_position stored = position_of(example);
    struct raft_verdict verdict;
    char path[] = "/dev/shm/walrus-raft-check-XXXXXX";
    assert_non_null(mkdtemp(path));
    put_files(path, example);
    for (int repairs = 0; repairs < 2; repairs++) {
        assert_int_equal(raft_check(path, 1, &stored, example->state, repairs, &verdict), 0);
        assert_int_equal(verdict.last_index, example->last_index);
        assert_int_equal(verdict.loss[0] != '\0', example->is_loss);
    }
    assert_int_equal(count_as_libraft(path), example->last_index);
    /* Nothing is left to repair. */
    const struct raft_position next = {.landmarks = {verdict.landmarks[0], verdict.landmarks[1]}};
    assert_int_equal(raft_check(path, 1, &next, WITNESS_SOUND, false, &verdict), 0);
    assert_int_equal(verdict.last_index, example->last_index);
    assert_string_equal(verdict.loss, "");
    assert_int_equal(raft_files_remove_all(path), 0);
    assert_int_equal(rmdir(path), 0);
}

/* Returns false if the repair needs no more removals than that. */
static bool interrupt_repair(const struct example *example, int removal_count)
{
    const struct raft_position stored = position_of(example);
    struct raft_verdict verdict;
    char path[] = "/dev/shm/walrus-raft-check-XXXXXX";
    assert_non_null(mkdtemp(path));
    put_files(path, example);
    removals_left = removal_count;
    const int status = raft_check(path, 1, &stored, example->state, true, &verdict);
    const bool has_failed = removals_left < 0;
    removals_left = -1;
    assert_int_equal(status, has_failed ? EIO : 0);
    assert_int_equal(raft_check(path, 1, &stored, example->state, true, &verdict), 0);
    if (verdict.last_index != example->last_index || count_as_libraft(path) != example->last_index)
        fail_msg("%s: the log ends at entry %u after a crash at removal %d", example->name,
                 (unsigned)verdict.last_index, removal_count);
    assert_int_equal(raft_files_remove_all(path), 0);
    assert_int_equal(rmdir(path), 0);
    return has_failed;
}

static void a_crash_in_a_repair_changes_nothing_in_its_outcome(void **state)
{
    (void)state;
    for (size_t i = 0; i < EXAMPLE_COUNT; i++) {
        for (int count = 0; interrupt_repair(&examples[i], count); count++) {
        }
    }
}

static void a_node_that_may_have_forgotten_its_vote_has_none_left(void **state)
{
    /* The second file of each row: its format, count, term and vote. The witness has voted for node 2 in term 5. */
    static const struct {
        uint64_t numbers[4];
        bool is_loss;
    } rows[] = {{{1, 2, 5, 2}, false}, {{1, 2, 6, 0}, false}, {{1, 2, 4, 2}, true},
                {{1, 2, 5, 0}, true},  {{1, 2, 5, 3}, true},  {{1, 2, UINT64_C(1) << 40, 2}, true},
                {{1, 4, 5, 2}, true},  {{9, 2, 5, 2}, true},  {{0}, true}};
    const struct raft_position stored = {.term = 5, .vote = 2};
    struct raft_verdict verdict;
    char path[] = "/dev/shm/walrus-raft-check-XXXXXX";
    (void)state;
    assert_non_null(mkdtemp(path));
    int directory = open(path, O_RDONLY | O_DIRECTORY);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint8_t bytes[32];
        for (size_t j = 0; j < 4; j++)
            wire_store64(bytes + 8 * j, rows[i].numbers[j]);
        put_files(path, &(struct example){0});
        put_file(directory, "metadata2", bytes, sizeof bytes);
        assert_int_equal(raft_check(path, 1, &stored, WITNESS_SOUND, true, &verdict), 0);
        assert_int_equal(verdict.loss[0] != '\0', rows[i].is_loss);
        assert_int_equal(raft_check_vote(path, &(struct raft_position){.term = 5, .vote = 1}), rows[i].is_loss);
        assert_int_equal(raft_files_remove_all(path), 0);
    }
    close(directory);
    assert_int_equal(rmdir(path), 0);
}

static void a_scrub_finds_the_index_that_makes_damage_needless(void **state)
{
    static const struct example rows[] = {
        {.files = {C(10, 19), C(20, 29), S(5, .flipped = 1), S(25)}},
        {.files = {C(1, 9, .flipped = 9), C(10, 19, .flipped = 10), C(20, 29)}, .last_index = 19},
        {.files = {C(1, 9, .cut = 5), C(10, 19)}, .last_index = 9},
        {.files = {C(1, 9), C(11, 19)}, .last_index = 10},
        {.files = {C(1, 9, .flipped = 9), S(5), S(25, .flipped = 2)}, .last_index = 26},
    };
    char path[] = "/dev/shm/walrus-raft-check-XXXXXX";
    char finding[RAFT_FINDING_MAX];
    (void)state;
    assert_non_null(mkdtemp(path));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        put_files(path, &rows[i]);
        assert_int_equal(raft_check_closed(path, finding), rows[i].last_index);
        assert_int_equal(raft_files_remove_all(path), 0);
    }
    assert_int_equal(rmdir(path), 0);
}

int main(void)
{
    struct CMUnitTest tests[EXAMPLE_COUNT + 3] = {
        [EXAMPLE_COUNT] = cmocka_unit_test(a_crash_in_a_repair_changes_nothing_in_its_outcome),
        cmocka_unit_test(a_node_that_may_have_forgotten_its_vote_has_none_left),
        cmocka_unit_test(a_scrub_finds_the_index_that_makes_damage_needless),
    };
    for (size_t i = 0; i < EXAMPLE_COUNT; i++)
        tests[i] = (struct CMUnitTest){examples[i].name, try_example, .initial_state = (void *)&examples[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
