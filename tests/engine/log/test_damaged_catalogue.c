/*
 * test_damaged_catalogue.c - a record of the catalogue that damage has taken may have said what is to be kept: nothing
 * is freed by a policy until a repair.
 */
#include "checking.h"
#include "consuming.h"

#include <endian.h>

#include "format/catalog_record.h"
#include "format/file_header.h"
#include "store/log/log.h"
#include "../../support/short_calls.h"

#define ENTRY_BYTES 999u /* 1,000 with the delimiter: three to a block */
#define ENTRIES 60u

enum keeps { KEEPS_NOTHING, KEEPS_ALL, KEEPS_ALL_AT_LAST, LOG_KEEPS_ALL };

/* A topic, perhaps with a retention of its own that keeps all, and a group that has read a little. The log is closed.
 */
static void make(struct temp_log *temp, enum keeps keeps)
{
    struct walrus_topic_settings keep = {.retention = {.mode = WALRUS_RETAIN_ALL}};
    temp->options.block_bytes_max = 4096;
    temp->options.segment_bytes = 256 << 10;
    temp->options.retention.mode = keeps == LOG_KEEPS_ALL ? WALRUS_RETAIN_ALL : WALRUS_RETAIN_CONSUMED;
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    if (keeps == KEEPS_ALL)
        OK(walrus_topic_configure(topic, &keep, WALRUS_SET_RETENTION, &failure));
    OK(walrus_group_create(temp->log, "slow", NULL, &failure));
    append_keyed(topic, ENTRY_BYTES, ENTRIES);
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, "slow", NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, 2, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    if (keeps == KEEPS_ALL_AT_LAST) /* the last record of the catalogue, behind which nothing tells of it */
        OK(walrus_topic_configure(topic, &keep, WALRUS_SET_RETENTION, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    temp->options.retention = (struct walrus_retention){0}; /* who opens it now has no opinion */
}

/* The place and length of the first record of the type. */
static size_t find_record(struct temp_log *temp, enum catalog_record_type type, uint64_t *place)
{
    size_t size = (size_t)file_size(temp, "catalog");
    uint8_t *bytes = malloc(size);
    uint64_t log_id;
    file_read(temp, "catalog", bytes, size, 0);
    memcpy(&log_id, bytes + 24, sizeof(log_id));
    size_t taken = 0;
    for (uint64_t at = FILE_HEADER_BYTES; at < size; at += taken) {
        struct catalog_record record;
        taken = catalog_record_decode(bytes + at, size - at, le64toh(log_id), &record);
        assert_true(taken > 0);
        *place = at;
        if (record.type == type)
            break;
    }
    free(bytes);
    return taken;
}

static void assert_nothing_goes(struct temp_log *temp)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    struct walrus_cursor *cursor = NULL;
    OK(walrus_cursor_open(topic, NULL, NULL, &cursor, &failure));
    OK(walrus_cursor_set(cursor, 55, &failure));
    OK(walrus_cursor_close(cursor, &failure));
    run_janitor(temp);
    assert_int_equal(info_of(topic).first_sequence, 0);
    assert_keyed(topic, 0, ENTRIES);
    walrus_topic_close(topic);
}

static void a_lost_record_frees_nothing(void **state)
{
    struct temp_log *temp = *state;
    static const struct {
        enum keeps keeps;
        enum catalog_record_type lost;
    } cases[] = {{KEEPS_ALL, CATALOG_CHANGED},
                 {KEEPS_NOTHING, CATALOG_GROUP_CREATED},
                 {KEEPS_ALL_AT_LAST, CATALOG_CHANGED},
                 {LOG_KEEPS_ALL, CATALOG_LOG_CHANGED}};
    for (size_t i = 0; i < 4; i++) {
        uint64_t place;
        temp_log_erase(temp);
        make(temp, cases[i].keeps);
        (void)find_record(temp, cases[i].lost, &place);
        file_flip(temp, "catalog", place + 20, 3);
        for (int opens = 0; opens < 2; opens++) {
            temp_log_open(temp);
            /* Of a group that is lost the cursor tells, too: once. */
            uint64_t damages = log_info_of(temp).recovered_damages;
            uint64_t of_group = opens == 0 && cases[i].lost == CATALOG_GROUP_CREATED;
            assert_true(damages == 1 + of_group || (opens == 1 && cases[i].keeps == KEEPS_ALL_AT_LAST));
            assert_nothing_goes(temp);
            temp_log_close(temp);
        }
    }
}

static void flip_every_byte(struct temp_log *temp, enum keeps keeps, enum catalog_record_type type)
{
    uint64_t place;
    temp_log_erase(temp);
    make(temp, keeps);
    size_t size = find_record(temp, type, &place);
    for (size_t i = 0; i < size; i++) {
        file_flip(temp, "catalog", place + i, (unsigned)(i % 8));
        temp_log_open(temp);
        if (log_info_of(temp).recovered_damages != 1) {
            /* In the bytes behind a record, up to a multiple of 8, it is none. */
            struct walrus_topic *topic = line_topic(temp, "t");
            assert_true(i >= size - 7 && info_of(topic).settings.retention.mode == WALRUS_RETAIN_ALL);
            walrus_topic_close(topic);
        }
        temp_log_close(temp);
        file_flip(temp, "catalog", place + i, (unsigned)(i % 8));
    }
    temp_log_open(temp);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    temp_log_close(temp);
}

/* Whatever bit it is: a flipped one is no power cut, which leaves zeros. */
static void every_flip_in_a_record_is_damage(void **state)
{
    flip_every_byte(*state, KEEPS_ALL, CATALOG_CHANGED);
    flip_every_byte(*state, LOG_KEEPS_ALL, CATALOG_LOG_CHANGED); /* zeros stand in the midst of it, and at its end */
}

/* There is more than the policy keeps, and it stays: whoever looks must be done at some time. */
static void nobody_looks_for_ever_at_what_stays(void **state)
{
    struct temp_log *temp = *state;
    uint64_t place;
    NEEDS_FAULTS(temp); /* and does without threads */
    make(temp, KEEPS_ALL);
    (void)find_record(temp, CATALOG_CHANGED, &place);
    file_flip(temp, "catalog", place + 20, 3);
    memory_disk_knobs(temp->disk)->threads = false;
    temp->options.retention = (struct walrus_retention){WALRUS_RETAIN_BYTES, 5000};
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    append_keyed(topic, ENTRY_BYTES, 6);
    alarm(WAIT_LIMIT_MS / 1000);
    janitor_look(&temp->log->janitor, UINT64_MAX);
    alarm(0);
    assert_int_equal(info_of(topic).first_sequence, 0);
    walrus_topic_close(topic);
    temp_log_close(temp);
}

/* A piece of it was written to another place as well: what an old record says of a topic does not count again, and what
 * was lost there may have said more. */
static void an_old_record_in_the_wrong_place_changes_nothing(void **state)
{
    struct temp_log *temp = *state;
    const struct walrus_topic_settings some = {.retention = {.mode = WALRUS_RETAIN_BYTES, .limit = 100000}};
    uint8_t record[512];
    uint64_t place;
    NEEDS_FAULTS(temp); /* only there is a repair */
    make(temp, KEEPS_NOTHING);
    temp_log_open(temp);
    struct walrus_topic *topic = line_topic(temp, "t");
    OK(walrus_topic_configure(topic, &some, WALRUS_SET_RETENTION, &failure));
    walrus_topic_close(topic);
    topic = line_topic(temp, "empty");
    struct walrus_topic_extras extras = {.annotation = "kept"};
    OK(configure_with_extras(topic, &some, &extras, WALRUS_SET_RETENTION | WALRUS_SET_ANNOTATION, &failure));
    walrus_topic_close(topic);
    temp_log_close(temp);
    size_t size = find_record(temp, CATALOG_TOPIC_CREATED, &place);
    file_read(temp, "catalog", record, size, place);
    file_write(temp, "catalog", record, size, catalog_end(temp));
    for (int repaired = 0; repaired < 2; repaired++) {
        assert_true(repaired == 0 || repair_log(temp) > 0);
        temp_log_open(temp);
        for (int empty = 0; empty < 2; empty++) {
            topic = line_topic(temp, empty ? "empty" : "t");
            assert_int_equal(info_of(topic).settings.retention.mode,
                             repaired ? WALRUS_RETAIN_ALL : WALRUS_RETAIN_BYTES);
            OK(walrus_topic_get_extras(topic, &extras, &failure));
            assert_string_equal(extras.annotation, empty ? "kept" : "");
            assert_int_equal(info_of(topic).retention_inherited, 0);
            walrus_topic_close(topic);
        }
        temp_log_close(temp);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_lost_record_frees_nothing),
        LOG_TEST(every_flip_in_a_record_is_damage),
        LOG_TEST(nobody_looks_for_ever_at_what_stays),
        LOG_TEST(an_old_record_in_the_wrong_place_changes_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
