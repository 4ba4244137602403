/* A truncation that a crash has interrupted is completed. Any other set of Raft files is left alone. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "network/cluster/raft_log/raft_files.h"

#define FILES_MAX 4

struct example {
    unsigned snapshot;
    unsigned segments[FILES_MAX][2];
    unsigned kept; /* so many of the first segments remain after a truncation at 15 */
};

static const struct example examples[] = {
    {5, {{1, 9}, {10, 14}, {10, 19}, {20, 29}}, 2}, /* the copy is written */
    {5, {{1, 9}, {10, 14}, {20, 29}, {30, 39}}, 2}, /* the original is removed */
    {14, {{20, 29}}, 0},                            /* the same, where the original began at the index */
    {5, {{1, 9}, {10, 19}, {20, 29}}, 3},           /* not begun */
    {5, {{1, 9}, {10, 14}, {15, 22}, {23, 29}}, 4}, /* completed, and the log has grown again */
    {25, {{23, 29}, {30, 39}}, 2},                  /* completed, and compacted since */
    {15, {{16, 22}, {23, 29}}, 2},                  /* the same, right up to the index */
    {5, {{1, 9}, {10, 14}, {10, 15}}, 2},           /* the original ends at the index */
    {5, {{1, 9}, {10, 14}, {15, 15}, {16, 29}}, 4}, /* one entry has replaced the others */
    {5, {{1, 9}, {10, 14}, {15, 22}, {30, 39}}, 4}, /* a gap elsewhere is damage */
};

static void name_segment(const unsigned range[2], char name[40])
{
    (void)snprintf(name, 40, "%016u-%016u", range[0], range[1]);
}

static void try_example(const struct example *example)
{
    char path[] = "/tmp/walrus-raft-files-XXXXXX";
    char snapshot[40];
    char name[40];
    assert_non_null(mkdtemp(path));
    int directory = open(path, O_RDONLY | O_DIRECTORY);
    (void)snprintf(snapshot, sizeof snapshot, "snapshot-99-%u-123456", example->snapshot);
    assert_int_equal(close(openat(directory, snapshot, O_WRONLY | O_CREAT, 0600)), 0);
    for (unsigned i = 0; i < FILES_MAX && example->segments[i][0] != 0; i++) {
        name_segment(example->segments[i], name);
        assert_int_equal(close(openat(directory, name, O_WRONLY | O_CREAT, 0600)), 0);
    }
    assert_int_equal(raft_files_finish_truncation(path, 15), 0);
    for (unsigned i = 0; i < example->kept; i++) {
        name_segment(example->segments[i], name);
        assert_int_equal(unlinkat(directory, name, 0), 0);
    }
    assert_int_equal(unlinkat(directory, snapshot, 0), 0);
    close(directory);
    assert_int_equal(rmdir(path), 0);
}

static void only_an_interrupted_truncation_removes_segments(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++)
        try_example(&examples[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(only_an_interrupted_truncation_removes_segments)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
