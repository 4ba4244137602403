/*
 * test_journal.c - synced appends to several topics that became durable in the journal: they are found there when their
 * places lack them, whatever is broken; and it is empty as soon as it is not needed any more.
 */
#include "journaled_topics.h"

#include <pthread.h>

#include "base/bytes.h"
#include "format/file_header.h"
#include "format/journal_frame.h"
#include "format/record_header.h"

#define FRAME_BYTES (32 + TOPICS * (16 + 32 + LENGTH))

/* The first round makes the topics' blocks, for which the file itself is synced; the others go to the journal. */
static void append_rounds(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[TOPICS];
    (void)context;
    temp_log_close(temp);
    open_topics(temp, topics);
    for (unsigned i = 0; i < ROUNDS; i++)
        append_round(topics);
}

static uint64_t place_of(const struct temp_log *temp, unsigned topic, uint64_t sequence)
{
    uint8_t data[LENGTH];
    payload_fill(data, LENGTH, key_of(topic, sequence));
    return file_find(temp, SEGMENT, data, LENGTH) - RECORD_HEADER_BYTES;
}

/* As a power cut that came before the entries from `round` on had come to their places. */
static void lose_places(const struct temp_log *temp, unsigned round)
{
    static const uint8_t zeros[RECORD_HEADER_BYTES + LENGTH];
    for (; round < ROUNDS; round++) {
        for (unsigned i = 0; i < TOPICS; i++)
            file_write(temp, SEGMENT, zeros, sizeof(zeros), place_of(temp, i, round));
    }
}

/* A log whose entries but for the first round are in the journal only. */
static void leave_journal(struct temp_log *temp)
{
    set_options(temp, 60 << 10);
    in_child(temp, append_rounds, NULL);
    lose_places(temp, 1);
}

static void what_is_not_in_its_place_is_in_the_journal(void **state)
{
    struct temp_log *temp = *state;
    leave_journal(temp);
    assert_true(journal_holds_something(temp));
    assert_rounds(temp, ROUNDS);
    assert_false(journal_holds_something(temp));
    assert_rounds(temp, ROUNDS);
}

static void append_batches(struct temp_log *temp, void *context)
{
    struct walrus_topic *topics[TOPICS];
    struct walrus_batch_entry entries[2 * TOPICS];
    uint8_t data[2 * TOPICS][LENGTH];
    (void)context;
    temp_log_close(temp);
    open_topics(temp, topics);
    for (unsigned round = 0; round < ROUNDS; round += 2) {
        for (unsigned i = 0; i < 2 * TOPICS; i++) {
            payload_fill(data[i], LENGTH, key_of(i % TOPICS, round + i / TOPICS));
            entries[i] = (struct walrus_batch_entry){topics[i % TOPICS], data[i], LENGTH};
        }
        /* The journal needs the whole of a write that was resumed. */
        for (unsigned nth = 1; temp->disk && round == 4 && nth <= TOPICS; nth++)
            memory_disk_fail(temp->disk, MEMORY_DISK_REQUEST, nth, EIO, MEMORY_FAULT_SHORT);
        OK(walrus_append_batch_topics(temp->log, entries, 2 * TOPICS, 0, NULL, &failure));
    }
}

/* The first batch makes the blocks. The others are lost with their marks, which follow each pair of entries. */
static void a_batch_over_several_topics_is_in_the_journal(void **state)
{
    static const uint8_t zeros[2048];
    struct temp_log *temp = *state;
    set_options(temp, 60 << 10);
    in_child(temp, append_batches, NULL);
    for (unsigned i = 0; i < TOPICS; i++)
        file_write(temp, SEGMENT, zeros, sizeof(zeros), place_of(temp, i, 2));
    assert_rounds(temp, ROUNDS);
}

/* One page each here. What is torn is the last one only: the others were durable before it was written. */
static void a_frame_that_is_torn_anywhere_takes_only_itself(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    uint8_t last[FRAME_BYTES], torn[FRAME_BYTES];
    uint64_t place = JOURNAL_FIRST_FRAME + (ROUNDS - 2) * (uint64_t)JOURNAL_FRAME_ALIGNMENT;
    leave_journal(temp);
    file_read(temp, JOURNAL, last, sizeof(last), place);
    assert_int_equal(load_le32(last + 4), FRAME_BYTES);
    image_take(temp, &image);
    for (size_t torn_at = 0; torn_at < sizeof(last); torn_at += temp->disk ? 1 : 37) {
        image_put(temp, &image);
        memset(torn, 0, sizeof(torn));
        memcpy(torn, last, torn_at);
        file_write(temp, JOURNAL, torn, sizeof(torn), place);
        struct walrus_topic *topics[TOPICS];
        open_topics(temp, topics);
        /* The last bytes may have been zero anyway. */
        uint64_t count = memcmp(torn, last, sizeof(last)) == 0 ? ROUNDS : ROUNDS - 1;
        for (unsigned i = 0; i < TOPICS; i++)
            assert_topic(topics[i], i, count);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        close_topics(temp, topics);
    }
    image_free(&image);
}

static void assert_damage(struct temp_log *temp, const char *note)
{
    struct walrus_log_info info = log_info_of(temp);
    assert_int_equal(info.recovered_damages, 1);
    if (!strstr(info.recovery_note, note))
        fail_msg("'%s' and not '%s'", info.recovery_note, note);
    assert_true(file_exists(temp, "journal.damaged"));
}

/* Of any frame, the newest too: nothing behind it would tell that it had held. */
static void one_wrong_bit_costs_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    struct image image;
    leave_journal(temp);
    image_take(temp, &image);
    for (unsigned bit = 0; bit < FRAME_BYTES * 8; bit += temp->disk ? 7 : 997) {
        uint64_t frame = bit % 2 ? ROUNDS - 2 : 1;
        image_put(temp, &image);
        file_flip(temp, JOURNAL, JOURNAL_FIRST_FRAME + frame * JOURNAL_FRAME_ALIGNMENT + bit / 8, bit % 8);
        open_topics(temp, topics);
        for (unsigned i = 0; i < TOPICS; i++)
            assert_topic(topics[i], i, ROUNDS);
        assert_damage(temp, "one wrong bit, which was corrected");
        close_topics(temp, topics);
    }
    image_free(&image);
}

/* Its frames say which journal they are of. */
static void without_its_header_it_still_counts(void **state)
{
    static const uint8_t zeros[JOURNAL_FIRST_FRAME];
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    struct image image;
    leave_journal(temp);
    image_take(temp, &image);
    for (unsigned i = 0; i < 3; i++) {
        image_put(temp, &image);
        if (i == 0)
            file_flip(temp, JOURNAL, 48, 0);
        else
            file_write(temp, JOURNAL, zeros, i == 1 ? 512 : sizeof(zeros), 0);
        open_topics(temp, topics);
        for (unsigned topic = 0; topic < TOPICS; topic++)
            assert_topic(topics[topic], topic, ROUNDS);
        assert_damage(temp, "journal: damaged at 0: its header is invalid, but its frames are valid");
        close_topics(temp, topics);
    }
    image_free(&image);
}

/* As a crash leaves one that was just being made: nobody has written frames yet. */
static void one_that_was_never_finished_is_no_damage(void **state)
{
    static const uint8_t zeros[3 * JOURNAL_FRAME_ALIGNMENT];
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    open_topics(temp, topics);
    close_topics(temp, topics);
    for (size_t size = 0; size <= sizeof(zeros); size += JOURNAL_FRAME_ALIGNMENT / 2) {
        file_put(temp, JOURNAL, zeros, size);
        open_topics(temp, topics);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        close_topics(temp, topics);
        assert_false(file_exists(temp, "journal.damaged"));
    }
}

static void one_that_is_cut_off_is_damage(void **state)
{
    static const uint8_t garbage[2 * JOURNAL_FRAME_ALIGNMENT] = {[JOURNAL_FIRST_FRAME + 5] = 1};
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    leave_journal(temp);
    file_truncate(temp, JOURNAL, JOURNAL_FIRST_FRAME + 2 * JOURNAL_FRAME_ALIGNMENT);
    open_topics(temp, topics);
    assert_damage(temp, "journal: damaged at 12288: it was truncated");
    close_topics(temp, topics);
    file_put(temp, JOURNAL, garbage, sizeof(garbage));
    open_topics(temp, topics);
    assert_damage(temp, "its header and frames are invalid");
    close_topics(temp, topics);
}

static void open_and_die(struct temp_log *temp, void *context)
{
    (void)temp;
    (void)context;
}

/* What was acknowledged last was in it only. Closed, a log has nothing in it, and nobody misses it. */
static void a_missing_journal_is_told(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    leave_journal(temp);
    file_remove(temp, JOURNAL);
    for (unsigned opens = 0; opens < 2; opens++) {
        open_topics(temp, topics);
        assert_int_equal(log_info_of(temp).recovered_damages, opens == 0);
        assert_true(opens > 0 || strstr(log_info_of(temp).recovery_note, "journal is missing"));
        close_topics(temp, topics);
        in_child(temp, open_and_die, NULL);
    }
    temp_log_open(temp);
    temp_log_close(temp);
    file_remove(temp, JOURNAL);
    for (unsigned opens = 0; opens < 2; opens++) {
        temp_log_open(temp);
        assert_int_equal(log_info_of(temp).recovered_damages, 0);
        temp_log_close(temp);
        in_child(temp, open_and_die, NULL);
    }
}

/* What it holds is not for us to throw away. */
static void one_of_a_newer_version_is_refused(void **state)
{
    struct temp_log *temp = *state;
    uint8_t bytes[FILE_HEADER_BYTES];
    struct file_header header;
    struct walrus_log *log;
    leave_journal(temp);
    file_read(temp, JOURNAL, bytes, sizeof(bytes), 0);
    assert_int_equal(file_header_decode(bytes, FILE_JOURNAL, &header), FILE_HEADER_OK);
    header.incompatible |= 1u << 31;
    file_header_encode(&header, bytes);
    file_write(temp, JOURNAL, bytes, sizeof(bytes), 0);
    FAILS(WALRUS_E_VERSION, temp_log_try_open(temp, &log, &failure));
    assert_true(journal_holds_something(temp));
}

static void a_frame_in_the_middle_that_does_not_hold_is_damage(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    set_options(temp, 256 << 10); /* far from full */
    in_child(temp, append_rounds, NULL);
    file_flip(temp, JOURNAL, JOURNAL_FIRST_FRAME + 2 * JOURNAL_FRAME_ALIGNMENT + 100, 3);
    file_flip(temp, JOURNAL, JOURNAL_FIRST_FRAME + 2 * JOURNAL_FRAME_ALIGNMENT + 200, 5);
    open_topics(temp, topics);
    assert_damage(temp, "journal: damaged at 12288: a frame is invalid");
    close_topics(temp, topics);
}

/* Of a first frame of several pages one came to the disk, over an old frame that was in its place by then. */
static void a_torn_new_beginning_is_no_damage(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    uint8_t page[JOURNAL_FRAME_ALIGNMENT];
    set_options(temp, 60 << 10);
    in_child(temp, append_rounds, NULL);
    payload_fill(page, sizeof(page), 1);
    file_write(temp, JOURNAL, page, sizeof(page), JOURNAL_FIRST_FRAME + 2 * JOURNAL_FRAME_ALIGNMENT);
    open_topics(temp, topics);
    assert_int_equal(log_info_of(temp).recovered_damages, 0);
    for (unsigned i = 0; i < TOPICS; i++)
        assert_topic(topics[i], i, ROUNDS);
    close_topics(temp, topics);
}

/* What failed is blotted out in its place, and must not come back. */
static void a_blot_stays(void **state)
{
    struct temp_log *temp = *state;
    uint8_t blot[RECORD_HEADER_BYTES];
    struct walrus_topic *topics[TOPICS];
    leave_journal(temp);
    memset(blot, RECORD_BLOT_BYTE, sizeof(blot));
    /* The places are zero by now: the last entry of the first topic stood behind the one before it. */
    uint64_t first = place_of(temp, 0, 0), step = round_up(RECORD_HEADER_BYTES + LENGTH, RECORD_ALIGNMENT);
    file_write(temp, SEGMENT, blot, sizeof(blot), first + (ROUNDS - 1) * step);
    open_topics(temp, topics);
    assert_topic(topics[0], 0, ROUNDS - 1);
    for (unsigned i = 1; i < TOPICS; i++)
        assert_topic(topics[i], i, ROUNDS);
    close_topics(temp, topics);
}

/* Three frames have room: the segment file is synced whenever they are full. */
static void a_full_journal_begins_anew(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    set_options(temp, 16 << 10);
    open_topics(temp, topics);
    for (unsigned i = 0; i < 3 * ROUNDS; i++)
        append_round(topics);
    assert_int_equal(file_size(temp, JOURNAL), 16 << 10);
    for (unsigned i = 0; i < TOPICS; i++)
        assert_topic(topics[i], i, 3 * ROUNDS);
    close_topics(temp, topics);
    assert_false(journal_holds_something(temp));
    assert_rounds(temp, 3 * ROUNDS);
}

static void who_has_no_use_for_it_has_none(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    set_options(temp, 60 << 10);
    open_topics(temp, topics);
    for (unsigned i = 0; i < ROUNDS; i++)
        append_keyed(topics[0], LENGTH, 1);
    assert_false(journal_holds_something(temp));
    close_topics(temp, topics);
    temp_log_erase(temp);

    set_options(temp, 0);
    open_topics(temp, topics);
    for (unsigned i = 0; i < ROUNDS; i++)
        append_round(topics);
    assert_false(journal_holds_something(temp));
    close_topics(temp, topics);
}

/* Whatever fails while what it holds is put in its place: the next open finds all. */
static void an_error_of_the_replay_costs_nothing(void **state)
{
    struct temp_log *temp = *state;
    struct image image;
    NEEDS_FAULTS(temp);
    leave_journal(temp);
    image_take(temp, &image);
    for (enum memory_disk_kind kind = MEMORY_DISK_OPEN; kind <= MEMORY_DISK_SYNC_DIRECTORY; kind++) {
        uint64_t hits;
        unsigned nth = 1;
        do {
            struct walrus_log *log = NULL;
            image_put(temp, &image);
            hits = memory_disk_fault_hits(temp->disk, kind);
            memory_disk_fail(temp->disk, kind, nth++, EIO, MEMORY_FAULT_ONCE);
            if (temp_log_try_open(temp, &log, &failure) == WALRUS_OK)
                (void)walrus_close(log, &failure);
            memory_disk_clear_faults(temp->disk);
            assert_rounds(temp, ROUNDS);
        } while (memory_disk_fault_hits(temp->disk, kind) > hits);
    }
    image_free(&image);
}

/* The next open finds there what it holds all the same. */
static void one_that_cannot_be_emptied_stays(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    NEEDS_FAULTS(temp);
    set_options(temp, 60 << 10);
    for (enum memory_disk_kind kind = MEMORY_DISK_SYNC; kind <= MEMORY_DISK_TRUNCATE;
         kind += MEMORY_DISK_TRUNCATE - MEMORY_DISK_SYNC) {
        open_topics(temp, topics);
        for (unsigned i = 0; i < ROUNDS; i++)
            append_round(topics);
        assert_true(journal_holds_something(temp));
        for (unsigned i = 0; i < TOPICS; i++)
            walrus_topic_close(topics[i]);
        memory_disk_fail(temp->disk, kind, 1, EIO, MEMORY_FAULT_FOR_GOOD);
        FAILS(WALRUS_E_IO, walrus_close(temp->log, &failure));
        memory_disk_clear_faults(temp->disk);
        assert_true(journal_holds_something(temp));
        assert_rounds(temp, ROUNDS);
        assert_false(journal_holds_something(temp));
        temp_log_erase(temp);
    }
}

/* Entries that no frame has room for are synced in their place; so are those of more files than it keeps in mind. */
static void what_does_not_fit_goes_its_own_way(void **state)
{
    enum { MANY = 48, LARGE = 200 << 10 };
    struct temp_log *temp = *state;
    struct walrus_topic *topics[MANY];
    struct walrus_pending pending[MANY];
    uint8_t *data = malloc(LARGE);
    set_options(temp, 4 << 20);
    temp_log_open(temp);
    for (unsigned i = 0; i < MANY; i++) {
        char name[20];
        snprintf(name, sizeof(name), "t%u", i);
        topics[i] = open_topic(temp, name, WALRUS_FRAMING_WRITE, WALRUS_SYNC_INHERIT);
    }
    for (unsigned round = 0; round < 6; round++) {
        size_t length = round == 3 ? LARGE / 2 : round == 4 ? LARGE : LENGTH;
        for (unsigned i = 0; i < MANY; i++) {
            struct walrus_receipt receipt;
            struct walrus_slice slice = {data, length};
            payload_fill(data, length, key_of(i, round));
            OK(walrus_append_start(topics[i], &slice, 1, 0, &pending[i], &receipt, &failure));
        }
        for (unsigned i = 0; i < MANY; i++)
            OK(walrus_append_complete(topics[i], &pending[i], &failure));
    }
    for (unsigned i = 0; i < MANY; i++) {
        assert_topic(topics[i], i, 6);
        walrus_topic_close(topics[i]);
    }
    temp_log_close(temp);
    assert_false(journal_holds_something(temp));
    free(data);
}

#define APPENDERS (TOPICS + 16u)

struct appender {
    pthread_t thread;
    struct walrus_topic *topic;
    unsigned number;
    enum walrus_code code;
};

static void *append_alone(void *argument)
{
    struct appender *appender = argument;
    uint8_t data[LENGTH];
    for (uint64_t i = 0; i < 5 * ROUNDS && appender->code == WALRUS_OK; i++) {
        payload_fill(data, LENGTH, key_of(appender->number, i));
        appender->code = walrus_append(appender->topic, data, LENGTH, WALRUS_DURABLE, NULL, NULL);
    }
    return NULL;
}

/* It begins anew while others write. Topics that would not sync by themselves are two in each of several files. */
static void threads_share_it(void **state)
{
    struct temp_log *temp = *state;
    struct walrus_topic *topics[TOPICS];
    struct appender appenders[APPENDERS] = {0};
    char name[20];
    set_options(temp, 20 << 10);
    open_topics(temp, topics);
    for (unsigned i = 0; i < APPENDERS; i++) {
        snprintf(name, sizeof(name), "more/%u", i);
        appenders[i].number = i;
        appenders[i].topic = i < TOPICS ? topics[i] : open_topic(temp, name, WALRUS_FRAMING_WRITE, WALRUS_SYNC_NONE);
    }
    for (unsigned i = 0; i < APPENDERS; i++)
        assert_int_equal(pthread_create(&appenders[i].thread, NULL, append_alone, &appenders[i]), 0);
    for (unsigned i = 0; i < APPENDERS; i++) {
        pthread_join(appenders[i].thread, NULL);
        assert_int_equal(appenders[i].code, WALRUS_OK);
        assert_topic(appenders[i].topic, i, 5 * ROUNDS);
        if (i >= TOPICS)
            walrus_topic_close(appenders[i].topic);
    }
    close_topics(temp, topics);
    assert_rounds(temp, 5 * ROUNDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_is_not_in_its_place_is_in_the_journal),
        LOG_TEST(a_batch_over_several_topics_is_in_the_journal),
        LOG_TEST(a_frame_that_is_torn_anywhere_takes_only_itself),
        LOG_TEST(one_wrong_bit_costs_nothing),
        LOG_TEST(without_its_header_it_still_counts),
        LOG_TEST(one_that_was_never_finished_is_no_damage),
        LOG_TEST(one_that_is_cut_off_is_damage),
        LOG_TEST(a_missing_journal_is_told),
        LOG_TEST(one_of_a_newer_version_is_refused),
        LOG_TEST(a_frame_in_the_middle_that_does_not_hold_is_damage),
        LOG_TEST(a_torn_new_beginning_is_no_damage),
        LOG_TEST(a_blot_stays),
        LOG_TEST(a_full_journal_begins_anew),
        LOG_TEST(who_has_no_use_for_it_has_none),
        LOG_TEST(an_error_of_the_replay_costs_nothing),
        LOG_TEST(one_that_cannot_be_emptied_stays),
        LOG_TEST(what_does_not_fit_goes_its_own_way),
        LOG_TEST(threads_share_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
