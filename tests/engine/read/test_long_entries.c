/* test_long_entries.c - small reads of the stream within a long entry: what they cost, and that they notice damage. */
#include "../backup/packed.h"

#include <sys/param.h>

#include <walrus/walrus_metadata.h>

#include "store/state/log_state.h"

#define SHORT_BYTES 100U
#define START (SHORT_BYTES + 1U) /* of the long entry in the stream */
#define READ_BYTES 8192U

struct stream {
    struct walrus_topic *topic;
    uint8_t *bytes;
    size_t size;
};

/* A short entry, a long one and a short one, each with a key. They compress, and no part equals another. */
static struct stream write_stream(struct temp_log *temp, size_t long_bytes)
{
    const size_t lengths[] = {SHORT_BYTES, long_bytes, SHORT_BYTES};
    struct stream stream = {.size = long_bytes + (2 * (size_t)START) + 1};
    stream.bytes = malloc(stream.size);
    payload_fill(stream.bytes, stream.size, 1);
    for (size_t i = 0; i < stream.size; i++)
        stream.bytes[i] = 'a' + (stream.bytes[i] % 4);
    memory_disk_knobs(temp->disk)->threads = false;
    temp_log_open(temp);
    stream.topic = line_topic(temp, "t");
    uint8_t key[16];
    struct walrus_slice metadata = {key, 0};
    OK(walrus_metadata_add(key, sizeof(key), &metadata.length,
                           &(struct walrus_field){.kind = WALRUS_FIELD_KEY, .value = {"key", 3}}, &failure));
    uint8_t *at = stream.bytes;
    for (size_t i = 0; i < 3; at += lengths[i++] + 1) {
        OK(walrus_append_with_metadata(stream.topic, &(struct walrus_slice){at, lengths[i]}, &metadata, 1, 0, NULL, NULL,
                                       &failure));
        at[lengths[i]] = '\n';
    }
    return stream;
}

static void end_stream(struct temp_log *temp, struct stream *stream)
{
    free(stream->bytes);
    walrus_topic_close(stream->topic);
    temp_log_close(temp);
}

static void expect_read(const struct stream *stream, struct walrus_position *position, size_t offset, size_t size)
{
    uint8_t *buffer = malloc(size);
    size_t got = 0;
    OK(walrus_read_stream(stream->topic, position, offset, buffer, size, &got, &failure));
    assert_int_equal(got, MIN(size, stream->size - offset));
    assert_memory_equal(buffer, stream->bytes + offset, got);
    free(buffer);
}

/* As `tail` does. A remote reader brings a new position each time. */
static void read_backwards(const struct stream *stream, bool keeps_position)
{
    struct walrus_position position = {0};
    for (size_t end = stream->size; end > 0; end -= MIN(end, READ_BYTES)) {
        if (!keeps_position)
            position = (struct walrus_position){0};
        expect_read(stream, &position, end - MIN(end, READ_BYTES), MIN(end, READ_BYTES));
    }
}

static void read_forwards(const struct stream *stream, size_t from)
{
    struct walrus_position position = {0};
    for (size_t offset = from; offset < stream->size; offset += READ_BYTES)
        expect_read(stream, &position, offset, READ_BYTES);
}

static uint64_t new_disk_reads(const struct temp_log *temp, uint64_t *before)
{
    uint64_t earlier = *before;
    *before = memory_disk_operations(temp->disk, MEMORY_DISK_READ);
    return *before - earlier;
}

/* A pass over this entry takes at least 16 reads of the disk. */
static void a_read_of_a_plain_entry_costs_a_few_reads_of_the_disk(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream = write_stream(temp, 4 << 20);
    const uint64_t calls = stream.size / READ_BYTES;
    uint64_t reads = 0;
    (void)new_disk_reads(temp, &reads);
    read_backwards(&stream, true);
    assert_in_range(new_disk_reads(temp, &reads), calls, 3 * calls);
    read_backwards(&stream, false);
    assert_in_range(new_disk_reads(temp, &reads), calls, 8 * calls);
    read_forwards(&stream, 0);
    read_forwards(&stream, START + 1);
    assert_in_range(new_disk_reads(temp, &reads), calls, 5 * calls);
    end_stream(temp, &stream);
}

/* The entry is larger than the cache of frames. */
static void a_frame_is_decoded_a_few_times(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream = write_stream(temp, FRAME_CACHE_BYTES + (2 << 20));
    const uint64_t frames = stream.size / FRAME_PLAIN_MAX;
    turn_compression_on(temp->log);
    pack_all(temp->log);
    uint64_t before = atomic_load(&temp->log->frames.decoded_frames);
    struct walrus_position position = {0};
    for (size_t offset = stream.size - READ_BYTES; offset > FRAME_PLAIN_MAX; offset -= FRAME_PLAIN_MAX / 4)
        expect_read(&stream, &position, offset, READ_BYTES);
    read_forwards(&stream, START + 1);
    assert_in_range(atomic_load(&temp->log->frames.decoded_frames) - before, frames, 4 * frames);
    end_stream(temp, &stream);
}

static void any_part_has_the_right_bytes(void **state)
{
    struct temp_log *temp = *state;
    uint64_t random = random_seed("parts of long entries");
    struct stream stream = write_stream(temp, (600 << 10) + (random_next(&random) % READ_BYTES));
    struct walrus_position position = {0};
    for (unsigned i = 0; i < 400; i++) {
        if (i == 200) {
            turn_compression_on(temp->log);
            pack_all(temp->log);
        }
        size_t size = 1 + (random_next(&random) % (i % 10 == 0 ? stream.size : 20000));
        expect_read(&stream, &position, random_next(&random) % stream.size, size);
        expect_read(&stream, &position, stream.size - START - 1 - (i % 3), 1 + (i % 4)); /* around the delimiter */
    }
    end_stream(temp, &stream);
}

static void expect_damage(const struct stream *stream, struct walrus_position *position, size_t offset)
{
    uint8_t byte;
    size_t got;
    FAILS(WALRUS_E_DAMAGED, walrus_read_stream(stream->topic, position, offset, &byte, 1, &got, &failure));
}

static void flip_stream_byte(const struct temp_log *temp, const struct stream *stream, size_t offset)
{
    const char *segment = "segment-0000000000000001";
    file_flip(temp, segment, file_find(temp, segment, stream->bytes + offset, 64), 0);
}

static void no_part_of_a_damaged_entry_is_returned(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream = write_stream(temp, 1 << 20);
    struct walrus_position position = {0};
    flip_stream_byte(temp, &stream, 500000);
    expect_damage(&stream, &position, 900000);
    expect_damage(&stream, &position, 1000);
    expect_damage(&stream, &position, stream.size - START - 1);
    end_stream(temp, &stream);
}

static void a_jump_notices_damage_that_is_newer_than_the_first_read(void **state)
{
    struct temp_log *temp = *state;
    struct stream stream = write_stream(temp, 1 << 20);
    struct walrus_position position = {0};
    expect_read(&stream, &position, 900000, READ_BYTES);
    expect_read(&stream, &position, START, READ_BYTES);
    flip_stream_byte(temp, &stream, 500000);
    expect_damage(&stream, &position, 500000);
    expect_damage(&stream, &(struct walrus_position){0}, 500000);
    expect_damage(&stream, &(struct walrus_position){0}, START); /* a reader of the whole line gets none of it */
    end_stream(temp, &stream);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_read_of_a_plain_entry_costs_a_few_reads_of_the_disk),
        LOG_TEST(a_frame_is_decoded_a_few_times),
        LOG_TEST(any_part_has_the_right_bytes),
        LOG_TEST(no_part_of_a_damaged_entry_is_returned),
        LOG_TEST(a_jump_notices_damage_that_is_newer_than_the_first_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
