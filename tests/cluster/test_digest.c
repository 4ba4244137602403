/* The digest by which the nodes compare their logs. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_consume.h>

#include "network/cluster/machine/digest.h"
#include "../support/short_calls.h"

enum { OPEN_FOLDERS_MAX = 8 };

static int remove_file(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

static uint64_t digest_with_order(struct walrus_log *log, bool is_ordered)
{
    uint64_t digest = 0;
    assert_int_equal(group_set_ordered(log, "workers", is_ordered, NULL), WALRUS_OK);
    assert_int_equal(digest_log(log, NULL, &digest, NULL), WALRUS_OK);
    return digest;
}

static struct walrus_log *open_log(char *path)
{
    struct walrus_options options;
    struct walrus_log *log = NULL;
    assert_int_equal(walrus_options_init(&options, NULL), WALRUS_OK);
    options.data_dir = mkdtemp(path);
    assert_non_null(options.data_dir);
    assert_int_equal(walrus_open(&options, &log, NULL), WALRUS_OK);
    return log;
}

static void remove_log(struct walrus_log *log, const char *path)
{
    assert_int_equal(walrus_close(log, NULL), WALRUS_OK);
    assert_int_equal(nftw(path, remove_file, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS), 0);
}

static void the_order_of_a_group_counts(void **state)
{
    char path[] = "/tmp/walrus-digest-XXXXXX";
    struct walrus_log *log = open_log(path);
    (void)state;
    assert_int_equal(walrus_group_create(log, "workers", NULL, NULL), WALRUS_OK);
    uint64_t unordered = digest_with_order(log, false);
    assert_int_not_equal(digest_with_order(log, true), unordered);
    assert_int_equal(digest_with_order(log, false), unordered);
    remove_log(log, path);
}

static uint64_t digest_after_split(struct walrus_log *log, const char *name, unsigned flags)
{
    struct walrus_topic *topic = NULL;
    uint64_t digest = 0;
    assert_int_equal(walrus_topic_open(log, name, WALRUS_CREATE, NULL, &topic, NULL), WALRUS_OK);
    walrus_topic_close(topic);
    assert_int_equal(walrus_topic_split_with(log, name, 2, flags, NULL), WALRUS_OK);
    assert_int_equal(digest_splits(log, &digest, NULL), WALRUS_OK);
    return digest;
}

static void only_a_remembered_split_counts(void **state)
{
    char path[] = "/tmp/walrus-digest-XXXXXX";
    struct walrus_log *log = open_log(path);
    (void)state;
    assert_int_equal(digest_after_split(log, "undated", WALRUS_SPLIT_UNDATED), 0);
    assert_int_not_equal(digest_after_split(log, "dated", 0), 0);
    remove_log(log, path);
}

static void each_topic_is_progress(void **state)
{
    char path[] = "/tmp/walrus-digest-XXXXXX";
    struct walrus_log *log = open_log(path);
    _Atomic uint64_t progress = 0;
    uint64_t digest = 0;
    (void)state;
    (void)digest_after_split(log, "one", 0);
    (void)digest_after_split(log, "two", 0);
    assert_int_equal(digest_log(log, &progress, &digest, NULL), WALRUS_OK);
    assert_int_equal(progress, 2);
    remove_log(log, path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_order_of_a_group_counts),
                                       cmocka_unit_test(only_a_remembered_split_counts),
                                       cmocka_unit_test(each_topic_is_progress)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
