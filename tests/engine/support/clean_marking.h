/*
 * clean_marking.h - a log of three topics over several segment files, closed with a clean mark, and looks at that mark.
 */
#ifndef WALRUS_TESTS_CLEAN_MARKING_H
#define WALRUS_TESTS_CLEAN_MARKING_H

#include "quick_log.h"

#include "base/bytes.h"
#include "format/mark_record.h"
#include "store/log/clean_mark.h"

#define TOPICS 3u
#define FOREIGN UINT64_C(1000000)

HELPER const char *const topic_names[TOPICS] = {"a", "ns/b", "c"};
HELPER const size_t topic_entries[TOPICS] = {400, 30, 3};

HELPER uint64_t key_base(unsigned topic)
{
    return (uint64_t)topic * 10000;
}

HELPER size_t length_of(unsigned topic, uint64_t sequence)
{
    return topic == 0 ? 150 + sequence % 100 : 20 + sequence % 7;
}

HELPER void append_to(struct walrus_topic *topic, unsigned number, uint64_t base, size_t count)
{
    uint8_t data[512];
    uint64_t next = info_of(topic).next_sequence;
    for (uint64_t i = next; i < next + count; i++) {
        payload_fill(data, length_of(number, i), base + key_base(number) + i);
        OK(walrus_append(topic, data, length_of(number, i), 0, NULL, &failure));
    }
}

HELPER struct walrus_topic *existing(struct temp_log *temp, const char *name)
{
    struct walrus_topic *topic = NULL;
    OK(walrus_topic_open(temp->log, name, 0, NULL, &topic, &failure));
    return topic;
}

/* Three topics over several segment files. */
HELPER void fill_log(struct temp_log *temp, uint64_t base)
{
    temp->options.segment_bytes = 65536;
    temp->options.block_bytes_max = 8192;
    temp->options.mark_bytes = 0;
    OK(quick_open(temp));
    for (unsigned i = 0; i < TOPICS; i++) {
        struct walrus_topic *topic = line_topic(temp, topic_names[i]);
        append_to(topic, i, base, topic_entries[i]);
        walrus_topic_close(topic);
    }
    temp_log_close(temp);
}

HELPER int mark_setup(void **state)
{
    int rc = temp_log_setup(state);
    if (rc == 0)
        fill_log(*state, 0);
    return rc;
}

#define MARK_TEST(function) cmocka_unit_test_setup_teardown(function, mark_setup, temp_log_teardown)

HELPER bool is_clean(const struct temp_log *temp)
{
    uint8_t clean[4];
    file_read(temp, MARK_NAME, clean, sizeof(clean), MARK_STATE_PLACE + 4);
    return load_le32(clean) == 1;
}

HELPER uint64_t mark_id(const struct temp_log *temp)
{
    uint8_t id[8];
    file_read(temp, MARK_NAME, id, sizeof(id), MARK_SUMMARY_PLACE + 8);
    return load_le64(id);
}

/* Every topic is whole up to `counts`, in an open log. */
HELPER void assert_whole(struct temp_log *temp, const size_t counts[TOPICS])
{
    for (unsigned i = 0; i < TOPICS; i++) {
        struct survey survey;
        struct walrus_topic *topic = existing(temp, topic_names[i]);
        survey_topic(topic, key_base(i), &survey);
        assert_int_equal(survey.next_sequence, counts[i]);
        assert_int_equal(survey.readable, counts[i]);
        walrus_topic_close(topic);
    }
}

#endif
