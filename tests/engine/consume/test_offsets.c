/* test_offsets.c - committed offsets, reservations and brokers, with a power cut or a disk error at every operation. */
#include <pthread.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_replica.h>

#include "undoing.h"

#define CUTS_PER_OPERATION 4
#define ENTRIES 6
#define WEEK_MS ((uint32_t)HOUR_MS * 24 * 7)

static enum walrus_code commit(struct walrus_topic *topic, const char *group, int64_t offset, const char *text)
{
    const struct walrus_commit one = {topic, offset, {text, strlen(text)}};
    return walrus_offsets_commit(topic->log, group, 0, &one, 1, NULL, &failure);
}

static void expect_offset(struct walrus_topic *topic, int64_t offset, const char *text)
{
    struct walrus_offset found;
    OK(walrus_offset_find(topic, "g", &found, &failure));
    assert_int_equal(found.offset, offset);
    assert_string_equal(found.text, text);
}

static void one_sync_commits_many_topics(void **state)
{
    enum { TOPICS = 100 };
    struct temp_log *temp = *state;
    struct walrus_commit commits[TOPICS + 1];
    bool keeps_more = false;
    temp_log_open(temp);
    for (int i = 0; i < TOPICS; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "%d", i);
        commits[i] = (struct walrus_commit){filled_topic(temp, name, 3), 1};
    }
    OK(walrus_offsets_commit(temp->log, "g", 0, commits, TOPICS, &keeps_more, &failure));
    assert_true(keeps_more);
    for (int i = 0; i < TOPICS; i++)
        commits[i].offset = 2;
    commits[TOPICS] = (struct walrus_commit){commits[0].topic, 3};
    uint64_t syncs = memory_disk_operations(temp->disk, MEMORY_DISK_SYNC);
    for (int round = 0; round < 2; round++) {
        OK(walrus_offsets_commit(temp->log, "g", 0, commits, TOPICS + 1, &keeps_more, &failure));
        assert_int_equal(memory_disk_operations(temp->disk, MEMORY_DISK_SYNC), syncs + 1);
        assert_false(keeps_more);
    }
    assert_false(file_exists(temp, ".notes"));
    for (int i = 0; i < TOPICS; i++) {
        expect_offset(commits[i].topic, i == 0 ? 3 : 2, "");
        walrus_topic_close(commits[i].topic);
    }
    temp_log_close(temp);
}

static struct walrus_cursor *cursor_of_group(struct walrus_topic *topic)
{
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, "g", NULL, &cursor, &failure));
    return cursor;
}

static void set_cursor(struct walrus_topic *topic, uint64_t sequence)
{
    struct walrus_cursor *cursor = cursor_of_group(topic);
    OK(walrus_cursor_set(cursor, sequence, &failure));
    OK(walrus_cursor_close(cursor, &failure));
}

static void a_text_lasts_until_the_cursor_moves(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    OK(commit(topic, "g", 2, "two"));
    set_cursor(topic, 3);
    set_cursor(topic, 2);
    expect_offset(topic, 2, "");
    OK(commit(topic, "g", 0, "zero"));
    OK(walrus_cursor_delete(topic, "g", &failure));
    set_cursor(topic, 0);
    expect_offset(topic, 0, "");

    /* A commit replaces what a work queue has acknowledged out of order. */
    struct walrus_cursor *cursor = cursor_of_group(topic);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, 0, 0, &entries, &failure));
    OK(walrus_cursor_acknowledge(cursor, 3, 2, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    expect_offset(topic, 0, "");
    OK(commit(topic, "g", 0, ""));
    cursor = cursor_of_group(topic);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, 0, 0, &entries, &failure));
    assert_int_equal(entries.count, ENTRIES);
    OK(walrus_cursor_close(cursor, &failure));

    OK(walrus_topic_trim(topic, 4, &failure));
    OK(commit(topic, "g", 1, "early"));
    expect_offset(topic, 1, "early");
    OK(walrus_topic_trim(topic, 5, &failure));
    expect_offset(topic, 5, "");
    FAILS(WALRUS_E_INVALID, commit(topic, "a/b", 1, ""));
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void expect_resume(struct walrus_topic *topic, int64_t offset, const char *text, uint64_t repeats)
{
    struct walrus_offset found;
    uint64_t counted = UINT64_MAX;
    OK(walrus_offset_resume(topic, "g", &found, &counted, &failure));
    assert_int_equal(found.offset, offset);
    assert_string_equal(found.text, text);
    assert_int_equal(counted, repeats);
}

static void a_reader_resumes_where_it_has_committed(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_entries entries = {0};
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    OK(commit(topic, "g", 1, "one"));
    for (uint64_t first = 2; first <= 3; first++) {
        OK(walrus_topic_trim(topic, first, &failure));
        expect_resume(topic, 1, "one", 0);
        walrus_topic_close(topic);
        reopen(temp);
        topic = line_topic(temp, "t");
        expect_resume(topic, 1, "one", 0);
    }
    struct walrus_cursor *cursor = cursor_of_group(topic);
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_bytes = SIZE_MAX}, 0, 0, &entries, &failure));
    OK(walrus_cursor_acknowledge(cursor, 3, 1, &failure));
    OK(walrus_cursor_acknowledge(cursor, 5, 1, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    expect_resume(topic, 4, "", 1);
    OK(commit(topic, "g", 3, ""));
    expect_resume(topic, 3, "", 0);
    walrus_entries_free(&entries);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void members_come_back_whole_or_not_at_all(void **state)
{
    static uint8_t stored[10000];
    static uint8_t loaded[sizeof(stored)];
    struct temp_log *temp = *state;
    size_t size = 1;
    for (size_t i = 0; i < sizeof(stored); i++)
        stored[i] = (uint8_t)(i % 251);
    temp_log_open(temp);
    for (size_t length = sizeof(stored); length > 0; length /= 3) {
        OK(walrus_members_store(temp->log, 5, (struct walrus_slice){stored, length}, &failure));
        reopen(temp);
        FAILS(WALRUS_E_EXISTS, walrus_members_store(temp->log, 4, (struct walrus_slice){0}, &failure));
        FAILS(WALRUS_E_TOO_LARGE, walrus_members_load(temp->log, loaded, length - 1, &size, &failure));
        OK(walrus_members_load(temp->log, loaded, length, &size, &failure));
        assert_int_equal(size, length);
        assert_memory_equal(loaded, stored, length);
    }
    FAILS(WALRUS_E_TOO_LARGE,
          walrus_members_store(temp->log, 5, (struct walrus_slice){stored, WALRUS_MEMBERS_BYTES_MAX + 1}, &failure));
    OK(walrus_members_store(temp->log, 5, (struct walrus_slice){0}, &failure));
    reopen(temp);
    OK(walrus_members_load(temp->log, loaded, sizeof(loaded), &size, &failure));
    assert_int_equal(size, 0);
    OK(walrus_members_store(temp->log, 5, (struct walrus_slice){stored, sizeof(stored)}, &failure));
    temp_log_close(temp);
    file_flip(temp, ".notes", file_size(temp, ".notes") / 2, 0);
    temp_log_open(temp);
    OK(walrus_members_load(temp->log, loaded, sizeof(loaded), &size, &failure));
    assert_int_equal(size, 0);
    temp_log_close(temp);
}

static void count_group(const char *group, void *count)
{
    (void)group;
    ++*(unsigned *)count;
}

static unsigned expire(struct temp_log *temp)
{
    unsigned count = 0;
    OK(walrus_groups_expire(temp->log, WEEK_MS, count_group, &count, &failure));
    return count;
}

static void idle_groups_expire(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
    uint64_t digest = 1;
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    (void)walrus_stamp_use(&stamp);
    OK(commit(topic, "idle", 1, "text"));
    OK(commit(topic, "committing", 1, ""));
    OK(commit(topic, "reserved", 1, ""));
    OK(commit(topic, "g", 1, ""));
    stamp.time_ns += 24 * HOUR_NS;
    OK(commit(topic, "committing", 1, ""));
    OK(walrus_group_reserve(temp->log, "reserved", 0, 1000, &failure));
    set_cursor(topic, 2);
    walrus_topic_close(topic);
    reopen(temp);
    stamp.time_ns += HOUR_NS * 24 * 6 - 1;
    assert_int_equal(expire(temp), 0);
    stamp.time_ns++;
    assert_int_equal(expire(temp), 1);
    stamp.time_ns += 24 * HOUR_NS;
    assert_int_equal(expire(temp), 3);
    OK(walrus_broker_digest(temp->log, &digest, &failure));
    assert_int_equal(digest, 0);
    (void)walrus_stamp_use(NULL);
    temp_log_close(temp);
}

static void leases_end_by_the_stamp(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_stamp stamp = {.time_ns = clock_realtime_ns()};
    struct walrus_cursor *cursor = NULL;
    uint64_t first = 0;
    uint64_t second = 0;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    (void)walrus_stamp_use(&stamp);
    OK(walrus_group_reserve(temp->log, "default", 0, 1000, &failure));
    OK(walrus_broker_announce(temp->log, 1, "a", 1000, &first, &failure));
    stamp.time_ns += 999999999;
    FAILS(WALRUS_E_BUSY, walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
    OK(walrus_broker_announce(temp->log, 2, "b", 1000, &second, &failure));
    assert_int_equal(second, 0);
    stamp.time_ns++;
    OK(walrus_cursor_close(cursor_on(topic, NULL), &failure));
    OK(walrus_broker_announce(temp->log, 2, "b", 1000, &second, &failure));
    assert_true(second > first);
    OK(walrus_broker_announce(temp->log, 1, "a", 1000, &first, &failure));
    assert_int_equal(first, 0);
    (void)walrus_stamp_use(NULL);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- threads ---- */

struct rival {
    struct walrus_topic *topic;
    pthread_t thread;
    int64_t offset;
};

static void *commit_often(void *argument)
{
    const struct rival *rival = argument;
    const struct walrus_commit one = {rival->topic, rival->offset, {"text", (size_t)rival->offset}};
    for (int i = 0; i < 300; i++) {
        enum walrus_code code = walrus_offsets_commit(rival->topic->log, "g", 0, &one, 1, NULL, NULL);
        REQUIRE(code == WALRUS_OK || code == WALRUS_E_BUSY);
    }
    return NULL;
}

static void commits_and_handles_take_turns(void **state)
{
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    struct rival rivals[2] = {{topic, .offset = 1}, {topic, .offset = 2}};
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_create(&rivals[i].thread, NULL, commit_often, &rivals[i]), 0);
    for (int i = 0; i < 300; i++) {
        struct walrus_cursor *cursor = NULL;
        struct walrus_offset found;
        if (walrus_offset_find(topic, "g", &found, NULL) == WALRUS_OK && found.offset != ENTRIES)
            assert_int_equal(strlen(found.text), found.offset);
        if (walrus_cursor_open(topic, "g", NULL, &cursor, NULL) != WALRUS_OK)
            continue;
        OK(walrus_cursor_set(cursor, ENTRIES, &failure));
        assert_int_equal(cursor_position(cursor), ENTRIES);
        OK(walrus_cursor_close(cursor, &failure));
    }
    for (int i = 0; i < 2; i++)
        assert_int_equal(pthread_join(rivals[i].thread, NULL), 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* ---- crashes ---- */

static const struct {
    int64_t offset;
    const char *text;
} steps[] = {{1, ""}, {2, "a"}, {3, "b"},  {2, ""}, {2, "c"},     {2, "d"},
             {2, ""}, {99, ""}, {98, "e"}, {3, ""}, {ENTRIES, ""}};

#define STEP_COUNT (sizeof(steps) / sizeof(steps[0]))

static const char *const names[2] = {"t", "u"};

struct script {
    struct temp_log *temp;
    size_t done; /* steps */
    uint64_t cuts;
};

static bool is_step(const struct walrus_offset *found, size_t step)
{
    return step < STEP_COUNT && found->offset == steps[step].offset && strcmp(found->text, steps[step].text) == 0;
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct script *script = context;
    (void)kind;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct memory_disk *after = memory_disk_crash(disk, ++script->cuts);
        struct walrus_log *log = NULL;
        struct walrus_log_info info;
        OK(log_open_on(memory_disk_open(after), &script->temp->options, &log, &failure));
        OK(walrus_log_info(log, &info, &failure));
        assert_int_equal(info.recovered_damages, 0);
        for (size_t n = 0; n < 2; n++) {
            struct walrus_topic *topic = NULL;
            struct walrus_offset found;
            OK(walrus_topic_open(log, names[n], 0, NULL, &topic, &failure));
            if (walrus_offset_find(topic, "g", &found, NULL) != WALRUS_OK)
                assert_int_equal(script->done, 0);
            else if (!is_step(&found, script->done - 1) && !is_step(&found, script->done))
                fail_msg("after %zu steps: %" PRId64 " '%s'", script->done, found.offset, found.text);
            walrus_topic_close(topic);
        }
        if (script->done > 1)
            assert_int_equal(walrus_coordinator_fence(log, script->done - 1, NULL), WALRUS_E_EXISTS);
        OK(walrus_close(log, &failure));
        memory_disk_destroy(after);
    }
}

static struct script prepare(struct temp_log *temp)
{
    temp_log_erase(temp);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    for (size_t n = 0; n < 2; n++)
        walrus_topic_close(filled_topic(temp, names[n], ENTRIES));
    OK(walrus_sync(temp->log, &failure));
    return (struct script){.temp = temp};
}

/* Stops at the first failure. Only every third step raises the epoch, which would sync the notes anyway. */
static void run_steps(struct script *script)
{
    struct walrus_commit commits[2] = {{line_topic(script->temp, names[0])}, {line_topic(script->temp, names[1])}};
    for (; script->done < STEP_COUNT; script->done++) {
        size_t step = script->done;
        for (size_t n = 0; n < 2; n++) {
            commits[n].offset = steps[step].offset;
            commits[n].text = (struct walrus_slice){steps[step].text, strlen(steps[step].text)};
        }
        if (walrus_offsets_commit(script->temp->log, "g", step / 3 * 3 + 3, commits, 2, NULL, NULL) != WALRUS_OK)
            break;
    }
    walrus_topic_close(commits[0].topic);
    walrus_topic_close(commits[1].topic);
}

static void a_power_cut_leaves_the_commit_before_or_after(void **state)
{
    struct script script = prepare(*state);
    struct memory_disk_knobs *knobs = memory_disk_knobs(script.temp->disk);
    knobs->on_operation = cut_power;
    knobs->on_operation_context = &script;
    run_steps(&script);
    assert_int_equal(script.done, STEP_COUNT);
    temp_log_close(script.temp);
    knobs->on_operation = NULL;
}

static void a_disk_error_leaves_the_commit_before_or_after(void **state)
{
    struct temp_log *temp = *state;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        struct script script = prepare(temp);
        memory_disk_fail(temp->disk, MEMORY_DISK_ANY_CHANGE, nth, nth % 2 == 0 ? EIO : ENOSPC, MEMORY_FAULT_ONCE);
        run_steps(&script);
        hit = memory_disk_fault_hits(temp->disk, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(temp->disk);
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
        (void)walrus_close(temp->log, NULL);
        temp->log = NULL;
        cut_power(temp->disk, MEMORY_DISK_ANY, &script);
    }
}

static void the_notes_stay_small(void **state)
{
    static char text[WALRUS_COMMIT_TEXT_MAX + 2];
    struct temp_log *temp = *state;
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    memset(text, 'x', WALRUS_COMMIT_TEXT_MAX + 1);
    FAILS(WALRUS_E_TOO_LARGE, commit(topic, "g", 0, text));
    for (int i = 0; i < 100; i++)
        OK(commit(topic, "g", i % ENTRIES, text + 1));
    assert_in_range(file_size(temp, ".notes"), WALRUS_COMMIT_TEXT_MAX, 80000);
    expect_offset(topic, 99 % ENTRIES, text + 1);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void commits_with_a_text_go_on_when_the_disk_is_full(void **state)
{
    static char text[1000];
    struct temp_log *temp = *state;
    struct memory_disk_knobs *knobs = memory_disk_knobs(temp->disk);
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    OK(commit(topic, "g", 0, "first"));
    memset(text, 'x', sizeof(text) - 1);
    knobs->capacity_bytes = 1;
    for (int i = 0; i < 30; i++) {
        OK(commit(topic, "g", i % ENTRIES, text));
        expect_offset(topic, i % ENTRIES, text);
    }

    struct memory_disk *after = memory_disk_crash(temp->disk, 1);
    struct walrus_log *log = NULL;
    struct walrus_topic *recovered = NULL;
    memory_disk_knobs(after)->capacity_bytes = 0;
    OK(log_open_on(memory_disk_open(after), &temp->options, &log, &failure));
    OK(walrus_topic_open(log, "t", 0, NULL, &recovered, &failure));
    expect_offset(recovered, 29 % ENTRIES, "");
    walrus_topic_close(recovered);
    OK(walrus_close(log, &failure));
    memory_disk_destroy(after);

    knobs->capacity_bytes = 0;
    walrus_topic_close(topic);
    reopen(temp);
    topic = line_topic(temp, "t");
    expect_offset(topic, 29 % ENTRIES, text);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* Returns the topic "t", whose offset -1 is only in the notes. Commits on the topic "u" have used up their space. */
static struct walrus_topic *open_with_full_notes(struct temp_log *temp)
{
    char text[1000] = {0};
    memset(text, 'x', sizeof(text) - 1);
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    struct walrus_topic *other = filled_topic(temp, "u", ENTRIES);
    OK(commit(topic, "g", -1, ""));
    OK(commit(other, "g", 0, ""));
    memory_disk_knobs(temp->disk)->capacity_bytes = 1;
    for (int i = 0; i < 30; i++)
        OK(commit(other, "g", 0, text));
    walrus_topic_close(other);
    return topic;
}

/* Closes the topic and the log. */
static void expect_commit_once_there_is_room(struct temp_log *temp, struct walrus_topic *topic)
{
    memory_disk_knobs(temp->disk)->capacity_bytes = 0;
    OK(commit(topic, "g", 0, ""));
    walrus_topic_close(topic);
    reopen(temp);
    topic = line_topic(temp, "t");
    expect_offset(topic, 0, "");
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_full_disk_never_brings_back_a_replaced_offset(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_with_full_notes(temp);
    struct walrus_topic *other = line_topic(temp, "u");

    for (int retry = 1; retry <= 4; retry++) {
        const struct walrus_commit commits[] = {{topic, 0, {"x", retry > 2}}, {other, retry}};
        FAILS(WALRUS_E_NO_SPACE, walrus_offsets_commit(temp->log, "g", 0, commits, 2, NULL, &failure));
        expect_offset(topic, -1, "");
        expect_offset(other, retry, "");
    }
    OK(commit(topic, "g", -1, "the same offset"));
    walrus_topic_close(other);

    expect_commit_once_there_is_room(temp, topic);
}

static void a_cursor_does_not_return_to_an_offset_that_only_the_file_has(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topic = open_with_full_notes(temp);

    OK(commit(topic, "g", 5, ""));
    FAILS(WALRUS_E_NO_SPACE, commit(topic, "g", 0, ""));
    expect_offset(topic, 5, "");
    OK(commit(topic, "g", 4, "four"));
    OK(commit(topic, "g", 3, "three"));
    FAILS(WALRUS_E_NO_SPACE, commit(topic, "g", 0, "zero"));
    expect_offset(topic, 3, "three");

    expect_commit_once_there_is_room(temp, topic);
}

static void damaged_notes_never_move_a_cursor(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    temp_log_open(temp);
    struct walrus_topic *topic = filled_topic(temp, "t", ENTRIES);
    OK(commit(topic, "g", 2, "text"));
    walrus_topic_close(topic);
    temp_log_close(temp);
    image_take(temp, &image);
    for (uint64_t at = 0, size = file_size(temp, ".notes"); at < size; at++) {
        file_flip(temp, ".notes", at, (unsigned)(at % 8));
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 1);
        topic = line_topic(temp, "t");
        expect_offset(topic, 2, at < FILE_HEADER_BYTES ? "text" : "");
        walrus_topic_close(topic);
        temp_log_close(temp);
        image_put(temp, &image);
    }
    image_free(&image);
}

static int add_length(const char *name, void *sum)
{
    *(size_t *)sum += strlen(name);
    return 0;
}

static size_t revoked_bytes(struct walrus_log *log)
{
    size_t sum = 0;
    OK(walrus_revocation_list(log, add_length, &sum, &failure));
    return sum;
}

static void each_revoked_name_is_stored_once(void **state)
{
    static const char *const twins[] = {"edknxurb", "vrsvxkqp"}; /* they have the same CRC-32C */
    struct temp_log *temp = *state;
    char name[WALRUS_REVOKED_NAME_MAX + 2] = "";
    temp_log_open(temp);
    FAILS(WALRUS_E_INVALID, walrus_revocation_add(temp->log, NULL, &failure));
    FAILS(WALRUS_E_INVALID, walrus_revocation_add(temp->log, name, &failure));
    memset(name, 'n', sizeof(name) - 1);
    FAILS(WALRUS_E_INVALID, walrus_revocation_add(temp->log, name, &failure));
    FAILS(WALRUS_E_INVALID, walrus_revocation_list(temp->log, NULL, NULL, &failure));
    assert_int_equal(revoked_bytes(temp->log), 0);
    OK(walrus_revocation_add(temp->log, name + 1, &failure));
    assert_true(file_size(temp, ".notes") > WALRUS_REVOKED_NAME_MAX);
    for (size_t i = 0; i < 4; i++) {
        OK(walrus_revocation_add(temp->log, twins[i % 2], &failure));
        reopen(temp);
    }
    assert_int_equal(revoked_bytes(temp->log), WALRUS_REVOKED_NAME_MAX + strlen(twins[0]) + strlen(twins[1]));
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(one_sync_commits_many_topics),
        LOG_TEST(a_text_lasts_until_the_cursor_moves),
        LOG_TEST(a_reader_resumes_where_it_has_committed),
        LOG_TEST(members_come_back_whole_or_not_at_all),
        LOG_TEST(idle_groups_expire),
        LOG_TEST(leases_end_by_the_stamp),
        LOG_TEST(commits_and_handles_take_turns),
        LOG_TEST(a_power_cut_leaves_the_commit_before_or_after),
        LOG_TEST(a_disk_error_leaves_the_commit_before_or_after),
        LOG_TEST(the_notes_stay_small),
        LOG_TEST(commits_with_a_text_go_on_when_the_disk_is_full),
        LOG_TEST(a_full_disk_never_brings_back_a_replaced_offset),
        LOG_TEST(a_cursor_does_not_return_to_an_offset_that_only_the_file_has),
        LOG_TEST(damaged_notes_never_move_a_cursor),
        LOG_TEST(each_revoked_name_is_stored_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
