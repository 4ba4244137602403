/* test_rename.c - what goes with a renamed topic, what is refused, and what other threads see meanwhile. */
#include <pthread.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_replica.h>

#include "queueing.h"
#include "undoing.h"

static uint64_t id_of(struct walrus_log *log, const char *name)
{
    struct walrus_node node;
    return walrus_lookup(log, name, &node, NULL) == WALRUS_OK ? node.id : 0;
}

static void count_wake(void *context)
{
    atomic_fetch_add((_Atomic unsigned *)context, 1);
}

static void a_split_wakes_the_watches(void **state)
{
    _Atomic unsigned wakes = 0;
    struct temp_log *temp = *state;
    struct jobs jobs = open_jobs(temp, 0);
    struct walrus_watch *watching = watch(jobs.topic, count_wake, &wakes);
    OK(walrus_topic_split(temp->log, "jobs", 2, &failure));
    assert_true(wakes > 0);
    walrus_watch_destroy(watching);
    close_jobs(temp, jobs);
}

static void everything_goes_with_the_topic(void **state)
{
    const struct walrus_topic_settings kept = {.retention = {WALRUS_RETAIN_AGE, HOUR_MS}};
    _Atomic unsigned wakes = 0;
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct jobs jobs = open_jobs(temp, 5);
    struct walrus_watch *watching = watch(jobs.topic, count_wake, &wakes);
    const char *former_name = walrus_topic_name(jobs.topic);
    uint64_t id = id_of(temp->log, "jobs");
    take_job(jobs.cursor, &no_settings, 0, 1);
    take_job(jobs.cursor, &no_settings, 1, 1);

    OK(walrus_topic_rename(temp->log, "jobs", "jobs.1", 0, NULL, &failure));
    assert_string_equal(walrus_topic_name(jobs.topic), "jobs.1");
    assert_string_equal(former_name, "jobs");
    assert_int_equal(id_of(temp->log, "jobs"), 0);
    OK(walrus_cursor_acknowledge(jobs.cursor, 0, 1, &failure));
    OK(walrus_topic_configure(jobs.topic, &kept, WALRUS_SET_RETENTION, &failure));
    append_keyed(jobs.topic, ENTRY_BYTES, 10);
    assert_true(wakes > 0);
    walrus_topic_close(filled_topic(temp, "jobs", 2));
    walrus_watch_destroy(watching);
    add_obsolete_records(temp);
    close_jobs(temp, jobs);

    /* The first open rewrites the catalog, and the second reads the result. */
    for (int round = 0; round < 2; round++) {
        temp_log_open(temp);
        assert_false(catalog_has(&temp->log->catalog, FORMAT_UNLINKED));
        assert_int_equal(id_of(temp->log, "jobs.1"), id);
        struct walrus_topic *topic = line_topic(temp, "jobs.1");
        struct walrus_topic *successor = line_topic(temp, "jobs");
        assert_keyed(topic, 0, 15);
        assert_int_equal(info_of(topic).settings.retention.limit, HOUR_MS);
        struct walrus_cursor_info cursor;
        OK(walrus_cursor_find(topic, NULL, &cursor, NULL, &failure));
        assert_int_equal(cursor.sequence, 1);
        assert_keyed(successor, 0, 2);
        OK(walrus_cursor_find(successor, NULL, &cursor, NULL, &failure));
        assert_int_equal(cursor.sequence, 0);
        walrus_topic_close(topic);
        walrus_topic_close(successor);
        temp_log_close(temp);
    }
}

static void new_namespaces_are_no_more_open_than_the_old_path(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_node node;
    temp->options.topics_max = 4;
    temp_log_open(temp);
    OK(walrus_namespace_create(temp->log, "private", &(struct walrus_attributes){0710, 7, 8}, &failure));
    walrus_topic_close(line_topic(temp, "private/t"));
    FAILS(WALRUS_E_NO_SPACE, walrus_topic_rename(temp->log, "private/t", "a/b/c/t", 0, NULL, &failure));
    assert_int_equal(id_of(temp->log, "a"), 0);
    OK(walrus_topic_rename(temp->log, "private/t", "a/b/t", 0, NULL, &failure));
    OK(walrus_topic_rename(temp->log, "a/b/t", "a/b/u", 0, NULL, &failure)); /* at the limit, but it adds no name */
    OK(walrus_namespace_remove(temp->log, "private", &failure));
    FAILS(WALRUS_E_NOT_EMPTY, walrus_namespace_remove(temp->log, "a/b", &failure));
    reopen(temp);
    OK(walrus_lookup(temp->log, "a", &node, &failure));
    assert_int_equal(node.attributes.mode, 0710);
    assert_int_equal(node.attributes.uid, 7);
    temp_log_close(temp);
}

static void clone_at_sync(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct memory_disk **clone = context;
    if (kind != MEMORY_DISK_SYNC)
        return;
    if (*clone)
        memory_disk_destroy(*clone);
    *clone = memory_disk_clone(disk);
}

/* A namespace without a record would get the permissions of the one above it. */
static void a_power_cut_that_keeps_the_new_name_keeps_its_namespace(void **state)
{
    struct temp_log *temp = *state;
    struct memory_disk *at_last_sync = NULL;
    struct walrus_node node;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    knobs->threads = false;
    temp_log_open(temp);
    OK(walrus_namespace_create(temp->log, "private", &(struct walrus_attributes){0710, 7, 8}, &failure));
    walrus_topic_close(line_topic(temp, "private/t"));
    knobs->on_operation_context = &at_last_sync;
    knobs->on_operation = clone_at_sync;
    OK(walrus_topic_rename(temp->log, "private/t", "new/t", 0, NULL, &failure));
    knobs->on_operation = NULL;
    temp_log_close(temp);
    /* Some seeds write whole sectors, and so keep the earlier records too. */
    for (uint64_t seed = 1; seed <= 8; seed++) {
        memory_disk_destroy(temp->disk);
        temp->disk = memory_disk_crash_as(at_last_sync, seed, MEMORY_CRASH_ONLY_LAST);
        temp_log_open(temp);
        assert_int_not_equal(id_of(temp->log, "new/t"), 0);
        OK(walrus_lookup(temp->log, "new", &node, &failure));
        assert_int_equal(node.attributes.mode, 0710);
        temp_log_close(temp);
    }
    memory_disk_destroy(at_last_sync);
}

static uint64_t changed_ns_of(struct walrus_log *log, const char *name)
{
    struct walrus_node node;
    OK(walrus_lookup(log, name, &node, &failure));
    return node.changed_ns;
}

static void both_namespaces_show_the_change(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "from/t"));
    OK(walrus_namespace_create(temp->log, "to", NULL, &failure));
    uint64_t before_ns = changed_ns_of(temp->log, "to");
    EVENTUALLY(clock_realtime_ns() > before_ns);
    OK(walrus_topic_rename(temp->log, "from/t", "to/t", 0, NULL, &failure));
    assert_true(changed_ns_of(temp->log, "from") > before_ns);
    assert_true(changed_ns_of(temp->log, "to") > before_ns);
    temp_log_close(temp);
}

static void the_topic_remembers_when_it_got_its_name(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "a"));
    const uint64_t before_ns = clock_realtime_ns();
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    const uint64_t renamed_ns = changed_ns_of(temp->log, "b");
    assert_in_range(renamed_ns, before_ns, clock_realtime_ns());
    reopen(temp);
    assert_int_equal(changed_ns_of(temp->log, "b"), renamed_ns);
    temp_log_close(temp);
}

static bool looks_renamed_after_restore(struct temp_log *temp, const char *name, const char *new_name)
{
    struct walrus_node node;
    walrus_topic_close(line_topic(temp, name));
    assert_true(unlink_topic(temp, name));
    OK(walrus_topic_restore(temp->log, name, 0, new_name, &failure));
    OK(walrus_lookup(temp->log, new_name, &node, &failure));
    return node.changed_ns > node.created_ns;
}

static void a_restore_under_another_name_is_a_rename(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    assert_false(looks_renamed_after_restore(temp, "same", "same"));
    assert_true(looks_renamed_after_restore(temp, "a", "b"));
    const uint64_t renamed_ns = changed_ns_of(temp->log, "b");
    reopen(temp);
    assert_int_equal(changed_ns_of(temp->log, "b"), renamed_ns);
    temp_log_close(temp);
    if (temp->disk)
        OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    else
        OK(walrus_open_replica(&temp->options, &temp->log, &failure));
    assert_false(looks_renamed_after_restore(temp, "c", "d")); /* as the replicas of 0.2.4 */
    walrus_replica_set_level(temp->log, 5);
    assert_true(looks_renamed_after_restore(temp, "e", "f"));
    temp_log_close(temp);
}

static void each_refusal_has_its_reason_and_writes_nothing(void **state)
{
    static const struct {
        const char *name, *new_name;
        enum walrus_code code;
        const char *reason;
    } refusals[] = {
        {"missing", "new", WALRUS_E_NOT_FOUND, "no such topic"},
        {"t", "t", WALRUS_E_EXISTS, "name exists"},
        {"t", "dir/t", WALRUS_E_EXISTS, "name exists"},
        {"t", "dir", WALRUS_E_EXISTS, "name exists"},
        {"t", "t/a/b", WALRUS_E_NOT_NAMESPACE, "'t' is a topic"},
        {"t", "", WALRUS_E_INVALID, "name"},
        {"t", NULL, WALRUS_E_INVALID, "name"},
        {"dir", "new", WALRUS_E_NOT_TOPIC, "a namespace cannot"},
        {"split", "new", WALRUS_E_NOT_TOPIC, "a partitioned topic cannot"},
        {"split/0", "new", WALRUS_E_INVALID, "a partition cannot"},
        {"t", "split/1", WALRUS_E_INVALID, "into the partitioned topic 'split'"},
        {"t", "split/a/b", WALRUS_E_INVALID, "into the partitioned topic 'split'"},
        {"dead", "new", WALRUS_E_INVALID, "dead-letter topic of group 'default'"},
        {"t", WALRUS_TRANSIT_NAMESPACE "/t", WALRUS_E_INVALID, "reserved"},
        {WALRUS_TRANSIT_NAMESPACE "/1", "new", WALRUS_E_INVALID, "reserved"},
    };
    static const char *const topics[] = {"t", "dir/t", "split/0", "dead", (WALRUS_TRANSIT_NAMESPACE "/1")};
    struct temp_log *temp = *state;
    temp_log_open(temp);
    OK(walrus_partitions_create(temp->log, "split", NULL, 2, &failure));
    for (size_t i = 0; i < sizeof(topics) / sizeof(*topics); i++)
        walrus_topic_close(line_topic(temp, topics[i]));
    OK(walrus_group_set_queue(temp->log, NULL, &(struct walrus_queue_settings){.dead_letter = "dead"}, &failure));
    uint64_t end = catalog_end(temp);
    for (size_t i = 0; i < sizeof(refusals) / sizeof(*refusals); i++) {
        FAILS(refusals[i].code,
              walrus_topic_rename(temp->log, refusals[i].name, refusals[i].new_name, 0, NULL, &failure));
        if (!strstr(failure.message, refusals[i].reason))
            fail_msg("'%s' is not in: %s", refusals[i].reason, failure.message);
    }
    assert_int_equal(catalog_end(temp), end);
    assert_false(catalog_has(&temp->log->catalog, FORMAT_UNLINKED));

    /* As the message advises. */
    OK(walrus_group_set_queue(temp->log, NULL, &(struct walrus_queue_settings){.dead_letter = "new"}, &failure));
    OK(walrus_topic_rename(temp->log, "dead", "new", 0, NULL, &failure));
    assert_true(catalog_has(&temp->log->catalog, FORMAT_UNLINKED));
    temp->options.access = WALRUS_READ_ONLY;
    reopen(temp);
    FAILS(WALRUS_E_READ_ONLY, walrus_topic_rename(temp->log, "new", "dead", 0, NULL, &failure));
    temp_log_close(temp);
}

static void a_topic_that_a_reserved_group_consumes_keeps_its_name(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", 2);
    walrus_topic_close(line_topic(temp, "other"));
    struct walrus_cursor *cursor = NULL;
    OK(walrus_group_create(temp->log, "g", NULL, &failure));
    OK(walrus_cursor_open(topic, "g", NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, 1, &failure));
    close_cursor(cursor);
    OK(walrus_group_reserve(temp->log, "g", 0, HOUR_MS, &failure));
    FAILS(WALRUS_E_BUSY, walrus_topic_rename(temp->log, "t", "u", 0, NULL, &failure));
    assert_non_null(strstr(failure.message, "group 'g'"));
    OK(walrus_topic_rename(temp->log, "other", "another", 0, NULL, &failure));
    OK(walrus_group_reserve(temp->log, "g", 0, 0, &failure));
    OK(walrus_topic_rename(temp->log, "t", "u", 0, NULL, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void unlinked_topics_keep_their_names(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    walrus_topic_close(filled_topic(temp, "old", 1));
    walrus_topic_close(filled_topic(temp, "new", 2));
    uint64_t old_id = id_of(temp->log, "old");
    uint64_t new_id = id_of(temp->log, "new");
    assert_true(unlink_topic(temp, "old") && unlink_topic(temp, "new"));
    FAILS(WALRUS_E_NOT_FOUND, walrus_topic_rename(temp->log, "old", "x", 0, NULL, &failure));
    walrus_topic_close(filled_topic(temp, "old", 3));
    uint64_t id = id_of(temp->log, "old");
    OK(walrus_topic_rename(temp->log, "old", "new", 0, NULL, &failure));
    reopen(temp);
    FAILS(WALRUS_E_EXISTS, walrus_topic_restore(temp->log, "new", 0, NULL, &failure));
    OK(walrus_topic_restore(temp->log, "old", 0, NULL, &failure));
    assert_int_equal(id_of(temp->log, "old"), old_id);
    assert_true(unlink_topic(temp, "new"));
    OK(walrus_topic_restore(temp->log, "new", 0, "third", &failure));
    OK(walrus_topic_restore(temp->log, "new", 0, NULL, &failure));
    assert_int_equal(id_of(temp->log, "third"), id);
    assert_int_equal(id_of(temp->log, "new"), new_id);
    temp_log_close(temp);
}

/* `name` NULL: the id leads nowhere. */
static void expect_id(struct temp_log *temp, uint64_t id, const char *name)
{
    struct walrus_topic *topic = NULL;
    FAILS(name ? WALRUS_OK : WALRUS_E_NOT_FOUND, walrus_topic_open_by_id(temp->log, id, &topic, &failure));
    if (name)
        assert_string_equal(walrus_topic_name(topic), name);
    walrus_topic_close(topic);
}

static void an_id_leads_to_its_topic_while_that_has_a_name(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    expect_id(temp, 2, NULL);
    walrus_topic_close(line_topic(temp, "dir/stays"));
    expect_id(temp, id_of(temp->log, "dir"), NULL);
    walrus_topic_close(line_topic(temp, "plain"));
    const uint64_t never_renamed = id_of(temp->log, "plain");
    assert_true(unlink_topic(temp, "plain"));
    expect_id(temp, never_renamed, NULL);
    walrus_topic_close(line_topic(temp, "a"));
    uint64_t id = id_of(temp->log, "a");
    expect_id(temp, id, "a");
    OK(walrus_topic_rename(temp->log, "a", "a.1", 0, NULL, &failure));
    expect_id(temp, id, "a.1");
    assert_true(unlink_topic(temp, "a.1"));
    expect_id(temp, id, "a.1"); /* the readers of "a" need it */
    OK(walrus_topic_restore(temp->log, "a.1", 0, "c", &failure));
    expect_id(temp, id, "c");
    OK(walrus_topic_split(temp->log, "c", 2, &failure));
    expect_id(temp, id, "c/0");
    expect_id(temp, id_of(temp->log, "c"), NULL);
    OK(walrus_topic_delete(temp->log, "c/0", &failure));
    OK(walrus_namespace_remove(temp->log, "c", &failure));
    expect_id(temp, id, NULL);
    reopen(temp);
    expect_id(temp, id_of(temp->log, "dir/stays"), "dir/stays");
    temp_log_close(temp);
}

static void a_topic_that_moves_back_and_forth_collects_no_names(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "a");
    const char *first = walrus_topic_name(topic);
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    OK(walrus_topic_rename(temp->log, "b", "a", 0, NULL, &failure));
    assert_ptr_equal(walrus_topic_name(topic), first);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- other calls during the sync of a rename from "t" to "dir/new" ---- */

enum rival_call { CREATE, MAKE_NAMESPACE, DELETE, REMOVE_PARENT, GROW, SPLIT, RESTORE, RENAME, CALLS };

struct rival {
    struct walrus_log *log;
    enum rival_call call;
    pthread_t thread;
    bool has_begun;
    enum walrus_code code;
};

static enum walrus_code create(struct walrus_log *log, const char *name)
{
    struct walrus_topic *topic = NULL;
    enum walrus_code code = walrus_topic_open(log, name, WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &topic, NULL);
    walrus_topic_close(topic);
    return code;
}

static enum walrus_code call(struct walrus_log *log, enum rival_call which)
{
    switch (which) {
    case CREATE:
        return create(log, "dir/new");
    case MAKE_NAMESPACE:
        return walrus_namespace_create(log, "dir/new", NULL, NULL);
    case DELETE:
        return walrus_topic_delete(log, "t", NULL);
    case REMOVE_PARENT:
        return walrus_namespace_remove(log, "dir", NULL);
    case GROW:
        return walrus_partitions_grow(log, "dir", 2, NULL);
    case SPLIT:
        return walrus_topic_split(log, "t", 2, NULL);
    case RESTORE:
        return walrus_topic_restore(log, "unlinked", 0, "dir/new", NULL);
    default:
        return walrus_topic_rename(log, "other", "dir/new", 0, NULL, NULL);
    }
}

static void *run_rival(void *context)
{
    struct rival *rival = context;
    rival->code = call(rival->log, rival->call);
    return NULL;
}

static void begin_rival(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)disk;
    struct rival *rival = context;
    if (kind != MEMORY_DISK_SYNC || rival->has_begun)
        return;
    rival->has_begun = true;
    /* Lookups do not wait, and they see the old name until the new one is durable. */
    assert_int_equal(create(rival->log, "t"), WALRUS_E_EXISTS);
    assert_int_equal(id_of(rival->log, "dir/new"), 0);
    assert_int_equal(pthread_create(&rival->thread, NULL, run_rival, rival), 0);
    EVENTUALLY(other_threads_sleep());
}

static void other_changes_of_names_come_after_the_rename(void **state)
{
    static const enum walrus_code codes[CALLS] = {
        [CREATE] = WALRUS_E_EXISTS,           [MAKE_NAMESPACE] = WALRUS_E_EXISTS,
        [DELETE] = WALRUS_E_NOT_FOUND,        [GROW] = WALRUS_E_NOT_EMPTY,
        [REMOVE_PARENT] = WALRUS_E_NOT_EMPTY, [SPLIT] = WALRUS_E_NOT_FOUND,
        [RESTORE] = WALRUS_E_EXISTS,          [RENAME] = WALRUS_E_EXISTS};
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    for (enum rival_call which = 0; which < CALLS; which++) {
        temp_log_erase(temp);
        struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
        knobs->threads = false;
        undo_log(state, 1 << 20);
        OK(walrus_partitions_create(temp->log, "sets-the-feature", NULL, 2, &failure));
        OK(walrus_namespace_create(temp->log, "dir", NULL, &failure));
        walrus_topic_close(line_topic(temp, "t"));
        walrus_topic_close(line_topic(temp, "other"));
        walrus_topic_close(line_topic(temp, "unlinked"));
        assert_true(unlink_topic(temp, "unlinked"));
        struct rival rival = {.log = temp->log, .call = which};
        knobs->on_operation_context = &rival;
        knobs->on_operation = begin_rival;
        OK(walrus_topic_rename(temp->log, "t", "dir/new", 0, NULL, &failure));
        assert_true(rival.has_begun);
        pthread_join(rival.thread, NULL);
        knobs->on_operation = NULL;
        assert_int_equal(rival.code, codes[which]);
        temp_log_close(temp);
    }
}

static void a_failed_write_leaves_the_old_name_and_frees_the_new_one(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    walrus_topic_close(line_topic(temp, "a"));
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    memory_disk_fail(temp->disk, MEMORY_DISK_WRITE, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_topic_rename(temp->log, "b", "c", 0, NULL, &failure));
    assert_int_equal(create(temp->log, "c"), WALRUS_OK);
    reopen(temp);
    assert_true(id_of(temp->log, "b") != 0 && id_of(temp->log, "b") < id_of(temp->log, "c"));
    temp_log_close(temp);
}

static void after_a_failed_sync_no_topic_takes_either_name(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    walrus_topic_close(filled_topic(temp, "a", 3));
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    uint64_t id = id_of(temp->log, "b");
    memory_disk_fail(temp->disk, MEMORY_DISK_SYNC, 1, EIO, MEMORY_FAULT_ONCE);
    FAILS(WALRUS_E_IO, walrus_topic_rename(temp->log, "b", "c", 0, NULL, &failure));
    expect_id(temp, id, "b");
    assert_int_equal(create(temp->log, "c"), WALRUS_E_REFUSED);
    (void)walrus_close(temp->log, NULL);
    temp_log_open(temp);
    assert_int_equal(id_of(temp->log, "b") + id_of(temp->log, "c"), id);
    temp_log_close(temp);
}

/* Only the first rename needs a new catalog file. */
static void a_full_disk_refuses_only_the_first_rename(void **state)
{
    struct temp_log *temp = *state;
    NEEDS_FAULTS(temp);
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    temp_log_open(temp);
    walrus_topic_close(filled_topic(temp, "a", 3));
    uint64_t id = id_of(temp->log, "a");
    knobs->capacity_bytes = 1;
    FAILS(WALRUS_E_NO_SPACE, walrus_topic_rename(temp->log, "a", "dir/b", 0, NULL, &failure));
    expect_id(temp, id, "a");
    assert_int_equal(id_of(temp->log, "dir"), 0);
    knobs->capacity_bytes = 0;
    OK(walrus_topic_rename(temp->log, "a", "b", 0, NULL, &failure));
    knobs->capacity_bytes = 1;
    OK(walrus_topic_rename(temp->log, "b", "c", 0, NULL, &failure));
    reopen(temp);
    expect_id(temp, id, "c");
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(everything_goes_with_the_topic),
        LOG_TEST(a_split_wakes_the_watches),
        LOG_TEST(new_namespaces_are_no_more_open_than_the_old_path),
        LOG_TEST(a_power_cut_that_keeps_the_new_name_keeps_its_namespace),
        LOG_TEST(both_namespaces_show_the_change),
        LOG_TEST(the_topic_remembers_when_it_got_its_name),
        LOG_TEST(a_restore_under_another_name_is_a_rename),
        LOG_TEST(each_refusal_has_its_reason_and_writes_nothing),
        LOG_TEST(a_topic_that_a_reserved_group_consumes_keeps_its_name),
        LOG_TEST(unlinked_topics_keep_their_names),
        LOG_TEST(an_id_leads_to_its_topic_while_that_has_a_name),
        LOG_TEST(a_topic_that_moves_back_and_forth_collects_no_names),
        LOG_TEST(other_changes_of_names_come_after_the_rename),
        LOG_TEST(a_failed_write_leaves_the_old_name_and_frees_the_new_one),
        LOG_TEST(after_a_failed_sync_no_topic_takes_either_name),
        LOG_TEST(a_full_disk_refuses_only_the_first_rename),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
