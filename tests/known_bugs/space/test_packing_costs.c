/* test_packing_costs.c - packing makes nobody wait, and wastes neither space nor work. The files are real ones. */
#include "cases.h"

#define TOPICS 64U

static uint64_t decoded_frames(struct temp_log *temp)
{
    struct walrus_compression_info info;
    walrus_compression_info(temp->log, &info);
    return info.decoded_frames;
}

/* Opens the log anew and reads all topics, `together` at a time. Stops once more than `most` frames were decoded. */
static uint64_t frames_for_reading(struct temp_log *temp, unsigned together, uint64_t most)
{
    struct walrus_topic *topics[TOPICS];
    struct walrus_position positions[TOPICS];
    char piece[4096];
    temp_log_open(temp);
    for (unsigned first = 0; first < TOPICS; first += together) {
        for (unsigned i = 0; i < together; i++) {
            (void)snprintf(piece, sizeof(piece), "host%u", first + i);
            topics[i] = line_topic(temp, piece);
            positions[i] = (struct walrus_position){0};
        }
        size_t got = 1;
        for (uint64_t offset = 0; got > 0 && decoded_frames(temp) <= most; offset += got)
            for (unsigned i = 0; i < together; i++)
                OK(walrus_read_stream(topics[i], &positions[i], offset, piece, sizeof(piece), &got, &failure));
        for (unsigned i = 0; i < together; i++)
            walrus_topic_close(topics[i]);
    }
    uint64_t count = decoded_frames(temp);
    temp_log_close(temp);
    return count;
}

static void topics_that_are_read_side_by_side_are_decoded_at_most_twice(void **state)
{
    enum { LINES = 450, LINE_BYTES = 1000 }; /* each topic fills most of one frame */
    static char line[LINE_BYTES];
    static struct walrus_slice lines[LINES];
    struct temp_log *temp = *state;
    char name[16];
    memset(line, 'x', sizeof(line));
    for (size_t i = 0; i < LINES; i++)
        lines[i] = (struct walrus_slice){line, sizeof(line)};
    open_compressed(temp);
    for (unsigned i = 0; i < TOPICS; i++) {
        (void)snprintf(name, sizeof(name), "host%u", i);
        struct walrus_topic *topic = line_topic(temp, name);
        OK(walrus_append_batch(topic, lines, LINES, 0, NULL, &failure));
        walrus_topic_close(topic);
    }
    OK(compress_all(temp, &failure));
    temp_log_close(temp);
    uint64_t one_by_one = frames_for_reading(temp, 1, UINT64_MAX);
    assert_true(one_by_one >= TOPICS);
    if (frames_for_reading(temp, TOPICS, 2 * one_by_one) > 2 * one_by_one)
        fail_msg("reading side by side decodes more than twice the %" PRIu64 " frames", one_by_one);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(topics_that_are_read_side_by_side_are_decoded_at_most_twice),
    };
    choose_case(argc, argv);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
