/* test_undo_crash.c - unlink, restore and purge, with a power cut or a disk error at every operation. */
#include "undoing.h"

#define ENTRIES 10
#define CURSOR 4
#define CUTS_PER_OPERATION 5

/* Where the topic is after each step of run_steps(). */
enum place { NAMED, UNLINKED, RESTORED, UNLINKED_AGAIN, PURGED };

struct script {
    struct temp_log *temp;
    uint64_t id;
    enum place done; /* the last step that succeeded */
    uint64_t cuts;
};

static bool has_name(struct walrus_log *log, const char *name, uint64_t id)
{
    struct walrus_node node;
    return walrus_lookup(log, name, &node, NULL) == WALRUS_OK && node.id == id;
}

/* Finds the topic, restores it if needed, and checks that it is whole. */
static enum place find_topic(struct walrus_log *log, uint64_t id)
{
    enum place place = PURGED;
    if (has_name(log, "t", id))
        place = NAMED;
    else if (has_name(log, "dir/back", id))
        place = RESTORED;
    else if (walrus_topic_restore(log, "t", id, "dir/back", NULL) == WALRUS_OK)
        place = UNLINKED;
    else if (walrus_topic_restore(log, "dir/back", id, NULL, NULL) == WALRUS_OK)
        place = UNLINKED_AGAIN;
    if (place == PURGED)
        return place;
    struct walrus_topic *topic;
    OK(walrus_topic_open(log, place == NAMED ? "t" : "dir/back", 0, NULL, &topic, &failure));
    assert_keyed(topic, 0, ENTRIES);
    struct walrus_cursor *cursor = cursor_on(topic, NULL);
    assert_int_equal(cursor_position(cursor), CURSOR);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(topic);
    return place;
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)kind;
    struct script *script = context;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct memory_disk *after = memory_disk_crash(disk, ++script->cuts);
        struct walrus_log *log;
        struct walrus_log_info info;
        OK(log_open_on(memory_disk_open(after), &script->temp->options, &log, &failure));
        OK(walrus_log_info(log, &info, &failure));
        assert_int_equal(info.recovered_damages, 0);
        assert_true(!log->names.unlinked || (log->catalog.features & FORMAT_UNLINKED));
        assert_in_range(find_topic(log, script->id), script->done, script->done + 1);
        OK(walrus_close(log, &failure));
        memory_disk_destroy(after);
    }
}

static struct script prepare(struct temp_log *temp)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    undo_log((void **)&temp, 1 << 20);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    struct script script = {.temp = temp, .id = info_of(topic).id};
    consume_to(topic, CURSOR);
    walrus_topic_close(topic);
    OK(walrus_sync(temp->log, &failure));
    return script;
}

/* An open rewrites a catalog whose records are mostly obsolete. */
static void rewrite_catalog(struct temp_log *temp)
{
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    for (unsigned i = 0; i < 1100; i++)
        OK(walrus_set_attributes(temp->log, "t", &(struct walrus_attributes){0600, i, 0}, WALRUS_SET_ALL_ATTRIBUTES,
                                 &failure));
    OK(walrus_sync(temp->log, &failure));
    memory_disk_knobs(temp->disk)->on_operation = cut_power;
    reopen(temp);
    assert_true(catalog_end(temp) < 4096);
}

/* Stops at the first failure. */
static void run_steps(struct script *script)
{
    struct walrus_log *log = script->temp->log;
    struct walrus_topic *successor;
    if (walrus_topic_unlink(log, "t", NULL, NULL) != WALRUS_OK)
        return;
    script->done = UNLINKED;
    if (walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &successor, NULL) != WALRUS_OK)
        return;
    (void)walrus_append(successor, "other", 5, 0, NULL, NULL);
    walrus_topic_close(successor);
    if (walrus_topic_restore(log, "t", 0, "dir/back", NULL) != WALRUS_OK)
        return;
    script->done = RESTORED;
    if (walrus_topic_unlink(log, "dir/back", NULL, NULL) != WALRUS_OK)
        return;
    script->done = UNLINKED_AGAIN;
    if (memory_disk_knobs(script->temp->disk)->on_operation)
        rewrite_catalog(script->temp);
    if (walrus_topic_purge(script->temp->log, "dir/back", 0, NULL, NULL) == WALRUS_OK)
        script->done = PURGED;
}

static void a_power_cut_leaves_the_step_before_or_after(void **state)
{
    struct script script = prepare(*state);
    struct memory_disk_knobs *knobs = memory_disk_knobs(script.temp->disk);
    knobs->on_operation = cut_power;
    knobs->on_operation_context = &script;
    run_steps(&script);
    assert_int_equal(script.done, PURGED);
    temp_log_close(script.temp);
    knobs->on_operation = NULL;
}

static void a_disk_error_leaves_the_step_before_or_after(void **state)
{
    struct temp_log *temp = *state;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        struct script script = prepare(temp);
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, EIO, MEMORY_FAULT_ONCE);
        run_steps(&script);
        hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(temp->disk);
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
        assert_true(hit || (nth > 10 && script.done == PURGED));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_power_cut_leaves_the_step_before_or_after),
                                       LOG_TEST(a_disk_error_leaves_the_step_before_or_after)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
