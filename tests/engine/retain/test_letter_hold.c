/* test_letter_hold.c - a dead letter is not consumed until the group "default" has finished it. */
#include "undoing.h"

#include <limits.h>

#include <walrus/walrus_jobs.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>

#define SEGMENT "segment-0000000000000001"
#define DAMAGED 4U
#define PLAIN_COUNT 9U /* before the letter, and after it */
#define LETTER PLAIN_COUNT
#define ENTRY_COUNT (2 * PLAIN_COUNT + 1)

enum way { BY_MOVE, BY_APPEND, BY_BATCH, WAY_COUNT };

static void move_letter(struct temp_log *temp)
{
    struct walrus_topic *queue = filled_topic(temp, "queue", 1);
    struct walrus_cursor *cursor = cursor_on(queue, NULL);
    struct walrus_entries entries = {0};
    OK(walrus_cursor_take(cursor, &(struct walrus_read_limits){0}, 0, 0, &entries, &failure));
    OK(walrus_cursor_dead_letter(cursor, entries.items[0].sequence, "failed", NULL, &failure));
    walrus_entries_free(&entries);
    OK(walrus_cursor_close(cursor, &failure));
    walrus_topic_close(queue);
}

/* A letter from another shard arrives by an append. */
static void add_letter(struct temp_log *temp, struct walrus_topic *topic, enum way way)
{
    static const char payload[ENTRY_BYTES] = "letter";
    const struct walrus_field fields[] = {{WALRUS_FIELD_HEADER, .name = {"walrus.topic", 12}, .value = {"q", 1}},
                                          {WALRUS_FIELD_HEADER, .name = {"walrus.group", 12}, .value = {"g", 1}}};
    const struct walrus_slice entries[] = {{payload, sizeof payload}, {"", 0}};
    uint8_t bytes[64];
    struct walrus_slice metadata[] = {{bytes, 0}, {NULL, 0}};
    for (size_t i = 0; i < 2; i++)
        OK(walrus_metadata_add(bytes, sizeof bytes, &metadata[0].length, &fields[i], &failure));
    if (way == BY_MOVE)
        move_letter(temp);
    else
        OK(walrus_append_with_metadata(topic, entries, metadata, way == BY_BATCH ? 2 : 1, 0, NULL, NULL, &failure));
}

static void alert_reads_all(struct walrus_topic *topic)
{
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, "alert", NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, info_of(topic).next_sequence, &failure));
    OK(walrus_cursor_close(cursor, &failure));
}

static struct walrus_topic *topic_with_letter(struct temp_log *temp, enum way way)
{
    struct walrus_topic *topic = filled_topic(temp, "failed", PLAIN_COUNT);
    add_letter(temp, topic, way);
    append_keyed(topic, ENTRY_BYTES, PLAIN_COUNT);
    OK(walrus_group_create(temp->log, "alert", NULL, &failure));
    alert_reads_all(topic);
    return topic;
}

static uint64_t first_after_undo(struct temp_log *temp, struct walrus_topic *topic)
{
    take_room_from_undo(temp);
    return info_of(topic).first_sequence;
}

static void a_letter_outlasts_other_groups_however_it_came(void **state)
{
    for (unsigned run = 0; run < 2 * WAY_COUNT; run++) {
        struct temp_log *temp = undo_log(state, 1 << 20);
        struct walrus_topic *topic = topic_with_letter(temp, run / 2);
        if (run % 2 == 1) { /* the log then knows as little as of a letter that an older version wrote */
            walrus_topic_close(topic);
            reopen(temp);
            topic = line_topic(temp, "failed");
        }
        assert_int_equal(first_after_undo(temp, topic), LETTER);
        assert_int_equal(undo_of(temp).consumed_bytes, 0);
        struct walrus_cursor *cursor = cursor_on(topic, NULL);
        OK(walrus_cursor_cancel(cursor, &(struct walrus_run){0, UINT64_MAX}, 1, NULL, &failure));
        OK(walrus_cursor_close(cursor, &failure));
        assert_in_range(first_after_undo(temp, topic), ENTRY_COUNT - BLOCK_ENTRIES, ENTRY_COUNT);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

static void the_hold_passes_to_the_next_letter_after_a_trim(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct walrus_topic *topic = topic_with_letter(temp, BY_MOVE);
    add_letter(temp, topic, BY_MOVE);
    append_keyed(topic, ENTRY_BYTES, PLAIN_COUNT);
    alert_reads_all(topic);
    assert_int_equal(first_after_undo(temp, topic), LETTER);
    OK(walrus_topic_trim(topic, LETTER + 1, &failure));
    assert_in_range(first_after_undo(temp, topic), ENTRY_COUNT - BLOCK_ENTRIES + 1, ENTRY_COUNT);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void a_limit_frees_letters(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct walrus_topic *topic = topic_with_letter(temp, BY_MOVE);
    const struct walrus_topic_settings settings = {.retention = {WALRUS_RETAIN_BYTES, 1}};
    assert_int_equal(first_after_undo(temp, topic), LETTER);
    OK(walrus_topic_configure(topic, &settings, WALRUS_SET_RETENTION, &failure));
    assert_true(first_after_undo(temp, topic) > LETTER);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void undo_does_not_count_on_a_topic_of_letters(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct walrus_topic *topic = line_topic(temp, "failed");
    for (unsigned i = 0; i < PLAIN_COUNT; i++)
        add_letter(temp, topic, BY_APPEND);
    OK(walrus_group_create(temp->log, "alert", NULL, &failure));
    alert_reads_all(topic);
    run_janitor(temp);
    assert_int_equal(undo_of(temp).consumed_bytes, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static void new_entries_without_letters_go_unread(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    walrus_topic_close(topic_with_letter(temp, BY_MOVE));
    struct walrus_topic *topic = filled_topic(temp, "plain", PLAIN_COUNT);
    alert_reads_all(topic);
    assert_int_equal(first_after_undo(temp, topic), PLAIN_COUNT - BLOCK_ENTRIES);
    assert_int_equal(topic->letters.checked_end, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* The same call repairs it. */
static void flip_entry(struct temp_log *temp, uint64_t place)
{
    file_flip(temp, SEGMENT, place + ENTRY_BYTES / 2, 0);
}

static uint64_t place_of_entry(struct temp_log *temp, uint64_t sequence)
{
    uint8_t payload[ENTRY_BYTES];
    payload_fill(payload, sizeof payload, sequence);
    return file_find(temp, SEGMENT, payload, sizeof payload);
}

static void damage_neither_holds_entries_nor_hides_a_letter(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct walrus_topic *topic = topic_with_letter(temp, BY_APPEND);
    flip_entry(temp, place_of_entry(temp, DAMAGED));
    assert_int_equal(first_after_undo(temp, topic), LETTER);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

static struct {
    struct io_ops ops;
    ssize_t (*read)(struct io_file *file, void *buffer, size_t size, uint64_t offset);
    _Atomic uint64_t first, end; /* of the bytes that cannot be read */
    _Atomic unsigned failures_left;
} bad_disk;

static ssize_t read_bad_disk(struct io_file *file, void *buffer, size_t size, uint64_t offset)
{
    if (offset >= bad_disk.end || offset + size <= bad_disk.first || bad_disk.failures_left == 0)
        return bad_disk.read(file, buffer, size, offset);
    bad_disk.failures_left--;
    return -EIO;
}

/* Returns what retention keeps while reads of the entries `first` to `last` fail, `failures` times. */
static uint64_t first_with_bad_disk(struct temp_log *temp, struct walrus_topic *topic, uint64_t first, uint64_t last,
                                    unsigned failures)
{
    struct io_file *file = topic->blocks.items[0]->segment->file;
    const struct block *from = topic->blocks.items[first / BLOCK_ENTRIES];
    const struct block *to = topic->blocks.items[last / BLOCK_ENTRIES];
    const struct io_ops *file_ops = file->ops;
    const struct io_ops *log_ops = temp->log->io->ops;
    EVENTUALLY(other_threads_sleep());
    bad_disk.ops = *file_ops;
    bad_disk.ops.read = read_bad_disk;
    bad_disk.ops.submit = io_submit_in_turn;
    bad_disk.read = file_ops->read;
    bad_disk.first = from->segment_offset;
    bad_disk.end = to->segment_offset + to->bytes;
    bad_disk.failures_left = failures;
    pthread_mutex_lock(&temp->log->janitor.round_lock);
    file->ops = temp->log->io->ops = &bad_disk.ops;
    pthread_mutex_unlock(&temp->log->janitor.round_lock);
    alert_reads_all(topic);
    uint64_t kept = first_after_undo(temp, topic);
    EVENTUALLY(other_threads_sleep());
    pthread_mutex_lock(&temp->log->janitor.round_lock);
    file->ops = file_ops;
    temp->log->io->ops = log_ops;
    pthread_mutex_unlock(&temp->log->janitor.round_lock);
    return kept;
}

static void an_unreadable_block_is_kept_only_if_it_may_hold_letters(void **state)
{
    static const struct {
        const char *blocks; /* of letters, or of plain entries */
        uint64_t first_bad, last_bad;
        unsigned failures;
        uint64_t kept;
    } cases[] = {
        {"ppppL", 3, 3, UINT_MAX, 12}, {"ppppL", 0, 6, UINT_MAX, 12}, {"LLLLL", 0, 0, UINT_MAX, 0},
        {"pLLLL", 3, 3, UINT_MAX, 3},  {"pLppL", 3, 14, UINT_MAX, 3}, {"pLppL", 3, 3, 1, 3},
        {"Lpppp", 0, 0, 1, 0},         {"Lpppp", 0, 0, 2, 0},
    };
    NEEDS_FAULTS((struct temp_log *)*state);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct temp_log *temp = undo_log(state, 0);
        struct walrus_topic *topic = line_topic(temp, "failed");
        for (size_t entry = 0; entry < strlen(cases[i].blocks) * BLOCK_ENTRIES; entry++) {
            if (cases[i].blocks[entry / BLOCK_ENTRIES] == 'L')
                add_letter(temp, topic, BY_APPEND);
            else
                append_keyed(topic, ENTRY_BYTES, 1);
        }
        OK(walrus_group_create(temp->log, "alert", NULL, &failure));
        print_message("case %zu\n", i);
        assert_int_equal(first_with_bad_disk(temp, topic, cases[i].first_bad, cases[i].last_bad, cases[i].failures),
                         cases[i].kept);
        walrus_topic_close(topic);
        temp_log_close(temp);
        temp_log_erase(temp);
    }
}

static int note_trim(const struct walrus_expiry *expiry, void *sequence)
{
    if (strcmp(expiry->topic, "failed") == 0)
        *(uint64_t *)sequence = expiry->sequence;
    return 0;
}

static void a_replica_proposes_no_trim_of_a_letter(void **state)
{
    struct temp_log *temp = *state;
    uint64_t sequence = 0;
    temp->options.retention.mode = WALRUS_RETAIN_CONSUMED;
    temp->options.block_bytes_max = 4096;
    if (temp->disk)
        OK(log_open_replica_on(memory_disk_open(temp->disk), &temp->options, &temp->log, &failure));
    else
        OK(walrus_open_replica(&temp->options, &temp->log, &failure));
    walrus_topic_close(topic_with_letter(temp, BY_APPEND));
    /* A damaged entry may be a letter, which another replica can supply. */
    const uint64_t place = place_of_entry(temp, DAMAGED);
    flip_entry(temp, place);
    OK(walrus_expiry_list(temp->log, clock_realtime_ns(), note_trim, &sequence, &failure));
    assert_in_range(sequence, 0, DAMAGED);
    flip_entry(temp, place);
    OK(walrus_expiry_list(temp->log, clock_realtime_ns(), note_trim, &sequence, &failure));
    assert_int_equal(sequence, LETTER);
    temp_log_close(temp);
}

/* ---- random steps against a model ---- */

#define MODEL_STEPS 600U

struct model {
    uint64_t random;
    struct walrus_topic *topic;
    bool is_letter[MODEL_STEPS];
    uint64_t first, end;
    uint64_t alerted;  /* the cursor of the group "alert" */
    uint64_t finished; /* that of the group "default", or UINT64_MAX */
};

static void take_step(struct temp_log *temp, struct model *model)
{
    const uint64_t drawn = random_next(&model->random) % 100;
    const uint64_t place = model->first + random_next(&model->random) % (model->end - model->first + 1);
    if (drawn < 60) {
        append_keyed(model->topic, ENTRY_BYTES, 1);
        model->end++;
    } else if (drawn < 66) {
        add_letter(temp, model->topic, drawn % 2 == 0 ? BY_MOVE : BY_APPEND);
        model->is_letter[model->end++] = true;
    } else if (drawn < 85) {
        alert_reads_all(model->topic);
        model->alerted = model->end;
    } else if (drawn < 87) {
        consume_to(model->topic, place);
        model->finished = place;
    } else if (drawn < 94 && model->finished != UINT64_MAX) {
        OK(walrus_cursor_delete(model->topic, NULL, &failure));
        model->finished = UINT64_MAX;
    } else if (drawn < 96) {
        OK(walrus_topic_trim(model->topic, place, &failure));
        model->first = place;
    } else {
        walrus_topic_close(model->topic);
        reopen(temp);
        model->topic = line_topic(temp, "failed");
    }
}

static uint64_t first_wanted(const struct model *model)
{
    uint64_t first = model->first;
    while (first < model->alerted &&
           (model->finished == UINT64_MAX ? !model->is_letter[first] : first < model->finished))
        first++;
    return first;
}

static void retention_frees_all_but_the_letters_that_wait(void **state)
{
    struct temp_log *temp = undo_log(state, 1 << 20);
    struct model model = {.random = random_seed("steps"), .topic = line_topic(temp, "failed"), .finished = UINT64_MAX};
    OK(walrus_group_create(temp->log, "alert", NULL, &failure));
    alert_reads_all(model.topic);
    for (unsigned step = 0; step < MODEL_STEPS; step++) {
        take_step(temp, &model);
        const uint64_t wanted = first_wanted(&model);
        model.first = first_after_undo(temp, model.topic);
        assert_in_range(wanted, model.first, model.first + BLOCK_ENTRIES);
    }
    walrus_topic_close(model.topic);
    temp_log_close(temp);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_letter_outlasts_other_groups_however_it_came),
        LOG_TEST(the_hold_passes_to_the_next_letter_after_a_trim),
        LOG_TEST(a_limit_frees_letters),
        LOG_TEST(undo_does_not_count_on_a_topic_of_letters),
        LOG_TEST(new_entries_without_letters_go_unread),
        LOG_TEST(damage_neither_holds_entries_nor_hides_a_letter),
        LOG_TEST(an_unreadable_block_is_kept_only_if_it_may_hold_letters),
        LOG_TEST(a_replica_proposes_no_trim_of_a_letter),
        LOG_TEST(retention_frees_all_but_the_letters_that_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
