/* Restores of a topic with partitions on both shards, whose clocks differ. */
#include <stdio.h>

#include "races.h"
#include "service/partitions/partitions.h"
#include "service/core/partition_guard.h"

#define HOUR_NS UINT64_C(3600000000000)

/* Partition i is on shard 1 + i % 2, and gets the entry `letters[i]`. */
static void create(const char *letters, uint64_t home)
{
    const uint32_t count = (uint32_t)strlen(letters);
    char name[16];
    lagging_choose_shard(far, home);
    OK(service_partitions_create(far->router, "o", NULL, count, &error));
    for (uint32_t i = 0; i < count; i++) {
        struct service_topic *made = NULL;
        (void)snprintf(name, sizeof name, "o/%u", i);
        lagging_choose_shard(far, 1 + i % 2);
        OK(service_topic_open(far->router, name, WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &made, &error));
        OK(service_append(made, &letters[i], 1, 0, NULL, &error));
        service_topic_close(made);
        assert_int_equal(assigned_shard(name), 1 + i % 2);
    }
}

static void create_and_unlink(const char *letters, uint64_t home)
{
    create(letters, home);
    OK(partitions_unlink(far->router, "o", NULL, &error));
}

static int find_last_id(const struct walrus_deleted_topic *deleted, void *context)
{
    struct walrus_deleted_topic *wanted = context;
    if (strcmp(deleted->name, wanted->name) == 0)
        wanted->id = deleted->id;
    return 0;
}

/* Frees the last partition of this name, as its shard could. */
static void lose(const char *name)
{
    struct walrus_deleted_topic wanted = {.name = name};
    OK(service_deleted_list(far->router, find_last_id, &wanted, &error));
    OK(service_topic_purge(far->router, name, wanted.id, NULL, &error));
}

/* The entry of each partition, with '-' for an empty one and '?' for a missing one. */
static const char *letters_of(const char *name)
{
    static char letters[8];
    char partition[WALRUS_NAME_MAX + 1];
    struct partitions found;
    OK(partitions_find(far->router, name, &found, &error));
    for (uint32_t i = 0; i < found.count; i++) {
        letters[i] = read_letters(far->router, partitions_name(&found, i, partition))[0];
        if (letters[i] == '\0')
            letters[i] = has_name(far->router, partition) ? '-' : '?';
    }
    letters[found.count] = '\0';
    return letters;
}

static void expect_restore(const char *new_name, const char *letters)
{
    OK(partitions_restore(far->router, "o", new_name, &(uint32_t){0}, &error));
    assert_string_equal(letters_of(new_name), letters);
}

/* Shard 0 has no partitions, so with it all clocks that matter agree. */
static void set_up(uint64_t slow_shard)
{
    lagging_slow_ns[slow_shard] = HOUR_NS;
    OK(service_undo_configure(far->router, &(struct walrus_undo_settings){86400000, 1 << 30}, &error));
}

static void with_each_clock(void (*trial)(void))
{
    for (uint64_t slow_shard = 0; slow_shard <= LAGGING_SHARDS; slow_shard++) {
        (void)lagging_open(NULL);
        set_up(slow_shard);
        trial();
        assert_int_equal(lagging_close(NULL), 0);
    }
}

static void restore_one_topic(void)
{
    create_and_unlink("ab", 1);
    expect_restore("o", "ab");
}

void test_a_restore_lacks_no_partition_of_a_slow_shard(void **state)
{
    (void)state;
    with_each_clock(restore_one_topic);
}

static void restore_beside_an_older_topic(void)
{
    create_and_unlink("ABCD", 1);
    create_and_unlink("abc", 2);
    lose("o/1");
    expect_restore("new", "a-c");
    expect_restore("o", "ABCD");
}

void test_a_restore_takes_no_partition_of_an_older_topic(void **state)
{
    (void)state;
    with_each_clock(restore_beside_an_older_topic);
}

/* Shard 1 has both topics, and shard 2 only the older one. */
static void restore_the_last_topic(void)
{
    create_and_unlink("AB", 2);
    create_and_unlink("a", 1);
    expect_restore("new", "a");
    expect_restore("o", "AB");
}

void test_a_restore_takes_the_topic_that_was_deleted_last(void **state)
{
    (void)state;
    with_each_clock(restore_the_last_topic);
}

static void restore_into_a_newer_topic(void)
{
    create_and_unlink("AB", 1);
    create("ab", 1);
    OK(service_submit(far->router, &(struct mutation){MUTATION_TOPIC_DELETE, .name = "o/0"}, &error));
    FAILS(WALRUS_E_EXISTS, partitions_restore(far->router, "o", NULL, &(uint32_t){0}, &error));
    assert_string_equal(letters_of("o"), "?b");
}

void test_a_restore_fills_no_gap_of_a_newer_topic(void **state)
{
    (void)state;
    with_each_clock(restore_into_a_newer_topic);
}

void test_a_restore_reports_a_taken_place_on_a_slow_shard(void **state)
{
    struct service_topic *made = NULL;
    struct walrus_node home;
    (void)state;
    set_up(2);
    create("abc", 1);
    OK(service_lookup(far->router, "o", &home, &error));
    for (char name[] = "o/0"; name[2] < '2'; name[2]++) {
        struct mutation removal = {MUTATION_TOPIC_UNLINK, .name = name, .namespace_ns = home.created_ns};
        OK(service_submit(far->router, &removal, &error));
    }
    FAILS(WALRUS_E_DELETED, service_topic_open(far->router, "o/1", WALRUS_CREATE, NULL, &made, &error));
    OK(service_topic_open(far->router, "o/1", WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &made, &error));
    service_topic_close(made);
    FAILS(WALRUS_E_EXISTS, partitions_restore(far->router, "o", NULL, &(uint32_t){0}, &error));
    assert_string_equal(letters_of("o"), "a-c");
}

static uint64_t shard_to_hide;

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's name */
__typeof__(partitions_name) __real_partitions_name;

/* An unlink makes this call after it has found the topic, and before the first partition. */
STAND_IN(const char *, partitions_name, const struct partitions *partitions, uint32_t index,
         char buffer[WALRUS_NAME_MAX + 1])
{
    if (shard_to_hide != 0)
        lagging_hide_shard(far, shard_to_hide);
    shard_to_hide = 0;
    return __real_partitions_name(partitions, index, buffer);
}

/* A copy of the directory would give the partition another time than the rest of its topic gets later. */
void test_no_partition_is_unlinked_without_its_home(void **state)
{
    (void)state;
    set_up(0);
    create("ab", 2);
    shard_to_hide = 2;
    assert_int_not_equal(partitions_unlink(far->router, "o", NULL, &error), WALRUS_OK);
    lagging_show_shard(far, 2);
    OK(partitions_unlink(far->router, "o", NULL, &error));
    expect_restore("o", "ab");
}

/* ---- interruptions ---- */

static uint64_t slow_shard_of_race;
static const char *target_name;
static bool is_done;

static void set_up_two_topics(void)
{
    set_up(slow_shard_of_race);
    create_and_unlink("ABC", 1);
    create_and_unlink("abc", 1);
    lose("o/2");
    is_done = false;
}

static void restore(struct lagging_node *node)
{
    is_done =
        partitions_restore(node->router, "o", target_name, &(uint32_t){0}, &(struct walrus_error){0}) == WALRUS_OK;
}

/* Only a repeat under another name may be told that the topic exists, and only if it is complete. */
static void judge_repeat(void)
{
    struct walrus_node copy = {0};
    /* A home that is built again from this copy would get a new time. */
    (void)service_lookup(copy_of(far, assigned_shard(target_name) == 1 ? 2 : 1), target_name, &copy, NULL);
    assert_int_equal(copy.attributes.mode & PARTITIONS_DATED, 0);
    if (!is_done) {
        enum walrus_code code = partitions_restore(far->router, "o", target_name, &(uint32_t){0}, &error);
        if (code != WALRUS_E_EXISTS || strcmp(target_name, "o") == 0)
            OK(code);
    }
    assert_string_equal(letters_of(target_name), "ab-");
    expect_restore("old", "ABC");
}

void test_the_repeat_of_a_restore_finishes_its_topic(void **state)
{
    (void)state;
    for (slow_shard_of_race = 1; slow_shard_of_race <= LAGGING_SHARDS; slow_shard_of_race++) {
        target_name = slow_shard_of_race == 1 ? "o" : "new";
        race_run((struct race){MISHAP_DEATH, set_up_two_topics, restore, do_nothing, judge_repeat});
    }
}

static void set_up_a_live_topic(void)
{
    set_up(2);
    create_and_unlink("AB", 1);
    create("ab", 1);
}

static void unlink_and_restore(struct lagging_node *node)
{
    struct walrus_error ignored;
    if (partitions_unlink(node->router, "o", NULL, &ignored) == WALRUS_OK)
        (void)partitions_restore(node->router, "o", NULL, &(uint32_t){0}, &ignored);
}

static void judge_second_unlink(void)
{
    if (has_name(far->router, "o"))
        OK(partitions_unlink(far->router, "o", NULL, &error));
    expect_restore("o", "ab");
}

void test_a_topic_that_is_unlinked_in_two_attempts_comes_back_whole(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_DEATH, set_up_a_live_topic, unlink_and_restore, do_nothing, judge_second_unlink});
}
