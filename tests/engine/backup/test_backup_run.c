/* test_backup_run.c - which destinations a backup refuses, verification, and a hold that ends during the copy. */
#include "backing_up.h"

#include "store/files/rollback.h"

#define SMALL_BYTES 100
#define FIRST_SEGMENT "segment-0000000000000001"
#define SECOND_SEGMENT "segment-0000000000000002"

/* A log in a directory below the test's own. */
struct place {
    struct temp_log temp;
    char directory[300];
};

struct backup {
    struct temp_log *source;
    struct walrus_point *point;
    struct walrus_copy_progress last;
    struct walrus_backup_report report;
    void (*meanwhile)(struct backup *backup); /* runs once, before the read with the number `at_read` */
    unsigned at_read, reads, renewals;
    struct walrus_point_source files;
};

static struct temp_log *begin(void **state)
{
    ((struct temp_log *)*state)->options.segment_bytes = 64 << 10;
    return undo_log(state, 1 << 20);
}

static struct temp_log *place_beside(const struct temp_log *first, const char *name, struct place *place)
{
    *place = (struct place){.temp.options = first->options};
    (void)snprintf(place->directory, sizeof(place->directory), "%s/%s", first->dir, name);
    place->temp.options.data_dir = place->directory;
    return &place->temp;
}

static enum walrus_code read_source(void *context, uint64_t segment, uint64_t offset, void *buffer, size_t size,
                                    struct walrus_error *error)
{
    struct backup *backup = context;
    if (++backup->reads == backup->at_read)
        backup->meanwhile(backup);
    return backup->files.read(backup->files.context, segment, offset, buffer, size, error);
}

static enum walrus_code checksum_source(void *context, uint64_t segment, uint64_t offset, uint64_t size, uint32_t *crc,
                                        struct walrus_error *error)
{
    const struct backup *backup = context;
    return backup->files.checksum(backup->files.context, segment, offset, size, crc, error);
}

static enum walrus_code note_progress(void *context, const struct walrus_copy_progress *progress,
                                      struct walrus_error *error)
{
    (void)error;
    ((struct backup *)context)->last = *progress;
    return WALRUS_OK;
}

static enum walrus_code renew(void *context, struct walrus_slice *manifest, struct walrus_error *error)
{
    struct backup *backup = context;
    if (backup->point)
        return WALRUS_OK;
    backup->renewals++;
    enum walrus_code code = walrus_point_create(backup->source->log, &backup->point, error);
    *manifest = walrus_point_manifest(backup->point);
    return code;
}

static enum walrus_code run(struct backup *backup, const struct temp_log *to, unsigned flags)
{
    struct walrus_error error;
    assert_int_equal(walrus_point_create(backup->source->log, &backup->point, NULL), WALRUS_OK);
    struct walrus_slice held = walrus_point_manifest(backup->point);
    void *manifest = memcpy(malloc(held.length), held.data, held.length);
    struct walrus_backup request = {.copy = {.manifest = {manifest, held.length},
                                             .source = {read_source, checksum_source, backup},
                                             .destination = to->options.data_dir,
                                             .progress = note_progress,
                                             .context = backup},
                                    .flags = flags,
                                    .renew = renew};
    assert_int_equal(walrus_point_source_open(backup->source->options.data_dir, NULL, &backup->files, NULL), WALRUS_OK);
    enum walrus_code code = walrus_backup_run(&request, &backup->report, &error);
    if (code != WALRUS_OK)
        failure = error;
    walrus_point_source_close(&backup->files);
    walrus_point_release(backup->point);
    free(manifest);
    return code;
}

static enum walrus_code back_up(struct temp_log *from, const struct temp_log *to)
{
    return run(&(struct backup){.source = from}, to, 0);
}

static void free_entries(struct temp_log *temp, const char *name, uint64_t end)
{
    struct walrus_topic *topic = line_topic(temp, name);
    OK(walrus_topic_trim(topic, end, &failure));
    walrus_topic_close(topic);
}

/* ---- histories ---- */

enum wednesday { KEEPS_ENTRIES, FREES_ENTRIES, DELETES_TOPIC };

static void restore_from_monday(void **state, enum wednesday wednesday, bool is_on_record)
{
    struct place places[3];
    struct temp_log *first = begin(state), *monday = place_beside(first, "monday", &places[0]);
    struct temp_log *tuesday = place_beside(first, "tuesday", &places[1]);
    add_entries(first, "t", 10);
    OK(back_up(first, monday));
    add_entries(first, "t", 20);
    OK(back_up(first, tuesday));
    temp_log_close(first);

    if (!is_on_record) /* as in a snapshot of the log's own directory */
        file_remove(monday, ROLLBACK_DONE_NAME);
    temp_log_open(monday);
    add_entries(monday, "t", 40);
    if (wednesday == FREES_ENTRIES)
        free_entries(monday, "t", 45);
    if (wednesday == DELETES_TOPIC)
        OK(walrus_topic_delete(monday->log, "t", &failure));
    FAILS(WALRUS_E_EXISTS, back_up(monday, tuesday));
    assert_non_null(strstr(failure.message, "another history"));

    /* The new history has backups of its own, also after another open. */
    struct temp_log *thursday = place_beside(first, "thursday", &places[2]);
    OK(back_up(monday, thursday));
    temp_log_close(monday);
    temp_log_open(monday);
    add_entries(monday, "new", 5);
    OK(back_up(monday, thursday));
    OK(back_up(monday, thursday));
    temp_log_close(monday);
    check_and_open(tuesday);
    assert_topic(tuesday, "t", 0, 30);
    temp_log_close(tuesday);
}

static void another_history_is_refused(void **state)
{
    restore_from_monday(state, KEEPS_ENTRIES, true);
}

static void another_history_is_refused_after_its_entries_were_freed(void **state)
{
    restore_from_monday(state, FREES_ENTRIES, true);
}

static void another_history_is_refused_after_its_topic_was_deleted(void **state)
{
    restore_from_monday(state, DELETES_TOPIC, true);
}

static void a_fork_that_is_not_on_record_shows_in_the_entries(void **state)
{
    restore_from_monday(state, KEEPS_ENTRIES, false);
}

static void a_restored_log_continues_the_backups_from_before_its_fork(void **state)
{
    struct place places[3];
    struct temp_log *first = begin(state), *older = place_beside(first, "older", &places[0]);
    struct temp_log *same = place_beside(first, "same", &places[1]),
                    *restored = place_beside(first, "restored", &places[2]);
    add_entries(first, "t", 10);
    OK(back_up(first, older));
    add_entries(first, "t", 10);
    OK(back_up(first, restored));
    OK(back_up(first, same));
    temp_log_open(restored);
    add_entries(restored, "t", 10);
    free_entries(restored, "t", 25);
    OK(back_up(restored, older));
    OK(back_up(restored, same));
    temp_log_close(restored);

    /* The first log goes on too, and must leave the backups of the other history alone. */
    add_entries(first, "t", 40);
    free_entries(first, "t", 55);
    FAILS(WALRUS_E_EXISTS, back_up(first, same));
    temp_log_close(first);
    check_and_open(same);
    assert_topic(same, "t", 25, 30);
    temp_log_close(same);
}

/* ---- a source that is only read ---- */

/* Appends to several topics that wait together become durable in the journal. */
static void append_durably(struct temp_log *temp, void *context)
{
    (void)context;
    struct walrus_topic *topics[] = {line_topic(temp, "t"), line_topic(temp, "u"), line_topic(temp, "v")};
    struct walrus_pending pending[3];
    struct walrus_receipt receipt;
    uint8_t entry[SMALL_BYTES];
    for (uint64_t key = 0; key < 10; key++) {
        payload_fill(entry, sizeof(entry), key);
        for (size_t i = 0; i < 3; i++)
            OK(walrus_append_start(topics[i], &(struct walrus_slice){entry, sizeof(entry)}, 1, 0, &pending[i], &receipt,
                                   &failure));
        for (size_t i = 0; i < 3; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
}

static void a_log_that_was_recovered_in_memory_is_copied_through_its_source(void **state)
{
    struct place place;
    struct temp_log *temp = *state;
    struct walrus_point *point = NULL;
    struct temp_log *to = place_beside(temp, "copy", &place);
    struct walrus_copy copy = {.destination = to->options.data_dir};
    uint8_t entry[SMALL_BYTES];
    temp->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    temp->options.journal_bytes = 64 << 10; /* so small that it is created at once */
    in_child(temp, append_durably, NULL);
    /* After a power cut, only the journal may have the last entry. */
    payload_fill(entry, sizeof(entry), 9);
    uint64_t at = file_find(temp, FIRST_SEGMENT, entry, sizeof(entry));
    file_write(temp, FIRST_SEGMENT, memset(entry, 0, sizeof(entry)), sizeof(entry), at);

    temp->options.access = WALRUS_READ_ONLY;
    temp_log_open(temp);
    FAILS(WALRUS_E_READ_ONLY, walrus_point_create(temp->log, &point, &failure));
    OK(walrus_point_create_source(temp->log, &point, &copy.source, &failure));
    copy.manifest = walrus_point_manifest(point);
    OK(walrus_point_copy(&copy, &failure));
    walrus_point_release(point);
    temp_log_close(temp);
    check_and_open(to);
    assert_topic(to, "t", 0, 10);
    temp_log_close(to);
}

/* ---- verification ---- */

static void flip_entry(const struct temp_log *temp, uint64_t key)
{
    uint8_t entry[ENTRY_BYTES];
    payload_fill(entry, sizeof(entry), key);
    file_flip(temp, FIRST_SEGMENT, file_find(temp, FIRST_SEGMENT, entry, sizeof(entry)) + 100, 3);
}

enum harm { ENTRY, BLOCK_HEADER, FILE_HEADER, SHORT_FILE, NO_FILE, CATALOG_HEADER, NO_CATALOG, LAST_POINT, HARM_END };

static void do_harm(const struct temp_log *temp, enum harm harm)
{
    static const uint8_t zeros[128];
    if (harm == ENTRY)
        flip_entry(temp, 4);
    else if (harm == BLOCK_HEADER)
        file_write(temp, FIRST_SEGMENT, zeros, sizeof(zeros), 8192);
    else if (harm == FILE_HEADER)
        file_write(temp, SECOND_SEGMENT, zeros, 40, 20);
    else if (harm == SHORT_FILE)
        file_truncate(temp, FIRST_SEGMENT, 10000);
    else if (harm == NO_FILE || harm == NO_CATALOG)
        file_remove(temp, harm == NO_FILE ? SECOND_SEGMENT : "catalog");
    else
        file_write(temp, harm == LAST_POINT ? ROLLBACK_DONE_NAME : "catalog", zeros, 40, 20);
}

static void verification_copies_again_what_is_damaged(void **state)
{
    struct place place;
    struct temp_log *temp = begin(state), *to = place_beside(temp, "copy", &place);
    add_entries(temp, "t", 200);
    OK(back_up(temp, to));
    to->options.access = WALRUS_READ_ONLY;
    for (enum harm harm = 0; harm <= HARM_END; harm++) {
        struct backup backup = {.source = temp};
        if (harm != HARM_END)
            do_harm(to, harm);
        OK(run(&backup, to, WALRUS_BACKUP_VERIFY));
        assert_int_equal(backup.report.verified_entries, 200);
        if (harm == ENTRY || harm == HARM_END) {
            assert_int_equal(backup.report.repaired_bytes, harm == ENTRY ? 4096 : 0);
            assert_int_equal(backup.last.copied_bytes, backup.report.repaired_bytes);
        }
        check_and_open(to);
        assert_topic(to, "t", 0, 200);
        temp_log_close(to);
    }
    temp_log_close(temp);
}

static void refuses_a_damaged_source(void **state, enum harm harm)
{
    struct place place;
    struct temp_log *temp = begin(state), *to = place_beside(temp, "copy", &place);
    add_entries(temp, "t", 20);
    OK(back_up(temp, to));
    add_entries(temp, "t", 20);
    do_harm(temp, harm);
    FAILS(WALRUS_E_DAMAGED, run(&(struct backup){.source = temp}, to, WALRUS_BACKUP_VERIFY));
    assert_non_null(strstr(failure.message, "the source is damaged"));
    temp_log_close(temp);
    check_and_open(to);
    assert_topic(to, "t", 0, 20);
    temp_log_close(to);
}

static void a_damaged_source_leaves_the_copy_alone(void **state)
{
    refuses_a_damaged_source(state, ENTRY);
}

static void damage_that_looks_like_a_crash_is_found(void **state)
{
    ((struct temp_log *)*state)->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    refuses_a_damaged_source(state, BLOCK_HEADER);
}

static void an_ordinary_backup_spreads_no_damage_to_what_the_copy_has(void **state)
{
    struct place place;
    struct temp_log *temp = begin(state), *to = place_beside(temp, "copy", &place);
    add_entries(temp, "t", 200);
    OK(back_up(temp, to));
    to->options.access = WALRUS_READ_ONLY;
    uint8_t entry[ENTRY_BYTES];
    payload_fill(entry, sizeof(entry), 199);
    const char *last = "segment-0000000000000005";
    uint64_t at = file_find(temp, last, entry, sizeof(entry));
    file_flip(temp, last, at, 0);
    FAILS(WALRUS_E_DAMAGED, back_up(temp, to));
    file_flip(temp, last, at, 0);

    temp_log_close(temp);
    file_remove(temp, FIRST_SEGMENT);
    temp->options.access = WALRUS_READ_ONLY;
    temp_log_open(temp);
    assert_true(log_info_of(temp).recovered_damages > 0);
    FAILS(WALRUS_E_DAMAGED, run(&(struct backup){.source = temp}, to, WALRUS_BACKUP_SUSPECT));
    check_and_open(to);
    assert_topic(to, "t", 0, 200);
    temp_log_close(to);
    OK(run(&(struct backup){.source = temp}, place_beside(temp, "new", &place), WALRUS_BACKUP_SUSPECT));
    temp_log_close(temp);
}

static void a_damaged_copy_that_was_used_is_refused(void **state)
{
    struct place place;
    struct temp_log *temp = begin(state), *to = place_beside(temp, "copy", &place);
    add_entries(temp, "t", 20);
    OK(back_up(temp, to));
    temp_log_open(to);
    add_entries(to, "t", 1);
    temp_log_close(to);
    do_harm(to, NO_CATALOG);
    FAILS(WALRUS_E_DAMAGED, run(&(struct backup){.source = temp}, to, WALRUS_BACKUP_VERIFY));
    temp_log_close(temp);
}

/* ---- a hold that ends ---- */

/* The log frees blocks and whole files, of which the backup has read only some. */
static void restart_and_free(struct backup *backup)
{
    walrus_point_release(backup->point);
    backup->point = NULL;
    free_entries(backup->source, "t", 150);
    temp_log_close(backup->source);
    temp_log_open(backup->source);
    add_entries(backup->source, "t", 10);
}

static void outlives_its_hold(void **state, unsigned at_read, unsigned flags, bool has_earlier)
{
    struct place place;
    struct temp_log *temp = begin(state), *to = place_beside(temp, "copy", &place);
    struct backup backup = {.source = temp, .meanwhile = restart_and_free, .at_read = at_read};
    add_entries(temp, "t", 20);
    if (has_earlier)
        OK(back_up(temp, to));
    add_entries(temp, "t", 580);
    OK(run(&backup, to, flags));
    assert_int_equal(backup.renewals, 1);
    if (!has_earlier) /* the 200 blocks are read about once */
        assert_in_range(backup.reads, 150, 215);
    temp_log_close(temp);
    check_and_open(to);
    assert_topic(to, "t", 150, 610);
    temp_log_close(to);
}

static void a_hold_ends_before_freed_bytes_are_read(void **state)
{
    outlives_its_hold(state, 5, 0, false);
}

static void a_hold_ends_near_the_end(void **state)
{
    outlives_its_hold(state, 180, 0, false);
}

static void a_hold_ends_near_the_end_of_a_later_backup(void **state)
{
    outlives_its_hold(state, 180, 0, true);
}

static void a_hold_ends_during_verification(void **state)
{
    outlives_its_hold(state, 10, WALRUS_BACKUP_VERIFY, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(another_history_is_refused),
        LOG_TEST(another_history_is_refused_after_its_entries_were_freed),
        LOG_TEST(another_history_is_refused_after_its_topic_was_deleted),
        LOG_TEST(a_fork_that_is_not_on_record_shows_in_the_entries),
        LOG_TEST(a_restored_log_continues_the_backups_from_before_its_fork),
        LOG_TEST(a_log_that_was_recovered_in_memory_is_copied_through_its_source),
        LOG_TEST(verification_copies_again_what_is_damaged),
        LOG_TEST(a_damaged_source_leaves_the_copy_alone),
        LOG_TEST(damage_that_looks_like_a_crash_is_found),
        LOG_TEST(an_ordinary_backup_spreads_no_damage_to_what_the_copy_has),
        LOG_TEST(a_damaged_copy_that_was_used_is_refused),
        LOG_TEST(a_hold_ends_before_freed_bytes_are_read),
        LOG_TEST(a_hold_ends_near_the_end),
        LOG_TEST(a_hold_ends_near_the_end_of_a_later_backup),
        LOG_TEST(a_hold_ends_during_verification),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
