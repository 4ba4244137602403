/*
 * test_torn_tail.c - the last thing that was written, torn at every byte: what is left is exactly what was there before
 * it, or all of it when no byte is missing. For single appends, batches, batches over two topics, and each of them
 * where it goes on in a new block.
 *
 * Where its bytes are is not asked of the format: the files are compared before and after.
 */
#include "quick_log.h"

#define SECOND_TOPIC_KEYS 1000000u
#define CHANGES_MAX 4096u

struct tail_log {
    struct temp_log *temp;
    const char *torn; /* how, for messages */
    bool garbage; /* bytes that no power cut leaves: of a block's header they are reported, though nothing is lost */
    struct walrus_topic *a, *b;
};

/* ---- what is written ---- */

static size_t slice_of(struct walrus_slice *slice, uint8_t *bytes, size_t length, uint64_t key)
{
    payload_fill(bytes, length, key);
    *slice = (struct walrus_slice){bytes, length};
    return length;
}

static void append_one(struct tail_log *log, size_t length)
{
    uint8_t bytes[4096];
    payload_fill(bytes, length, info_of(log->a).next_sequence);
    OK(walrus_append(log->a, bytes, length, 0, NULL, &failure));
}

static void append_three(struct tail_log *log, size_t length)
{
    uint8_t bytes[3][4096];
    struct walrus_slice slices[3];
    uint64_t next = info_of(log->a).next_sequence;
    for (size_t i = 0; i < 3; i++)
        slice_of(&slices[i], bytes[i], length, next + i);
    OK(walrus_append_batch(log->a, slices, 3, 0, NULL, &failure));
}

static void append_to_both(struct tail_log *log, size_t length)
{
    uint8_t bytes[4][4096];
    struct walrus_batch_entry entries[4];
    uint64_t a = info_of(log->a).next_sequence, b = info_of(log->b).next_sequence + SECOND_TOPIC_KEYS;
    for (size_t i = 0; i < 4; i++) {
        payload_fill(bytes[i], length, i % 2 ? b++ : a++);
        entries[i] = (struct walrus_batch_entry){i % 2 ? log->b : log->a, bytes[i], length};
    }
    OK(walrus_append_batch_topics(log->temp->log, entries, 4, 0, NULL, &failure));
}

/* `before`: how long the entries are that fill the first blocks; each block of 4,096 bytes then has little room left.
 */
static const struct tail {
    const char *name;
    void (*write)(struct tail_log *log, size_t length);
    size_t before, length;
} tails[] = {
    {"one entry", append_one, 100, 61},
    {"one empty entry", append_one, 100, 0},
    {"one entry in a new block", append_one, 3800, 200},
    {"a batch", append_three, 100, 45},
    {"a batch, in the old block and a new one", append_three, 3700, 70},
    {"a batch over two topics", append_to_both, 100, 37},
    {"a batch over two topics, in new blocks", append_to_both, 3850, 50},
};

struct counts {
    uint64_t a, b;
};

static void open_both(struct tail_log *log)
{
    log->a = line_topic(log->temp, "a");
    log->b = line_topic(log->temp, "b");
}

static void close_both(struct tail_log *log)
{
    walrus_topic_close(log->a);
    walrus_topic_close(log->b);
    temp_log_close(log->temp);
}

/* ---- images ---- */

/* One byte of a segment file that the tail changed. */
struct changed {
    size_t file; /* of the image after it */
    size_t offset;
    uint8_t before;
    uint8_t older; /* what stood a little before it then: never a whole record at a place for one */
};

static size_t file_of(const struct image *image, const char *name)
{
    size_t i = 0;
    while (i < image->count && strcmp(image->names[i], name) != 0)
        i++;
    return i;
}

/* In the order of the files' names, which is that of their making. */
static size_t compare_images(const struct image *before, const struct image *after, struct changed *changes)
{
    size_t count = 0;
    for (unsigned segment = 1; segment < 10; segment++) {
        char name[64];
        snprintf(name, sizeof(name), "segment-%016x", segment);
        size_t i = file_of(after, name), old = file_of(before, name);
        if (i == after->count)
            continue;
        for (size_t at = 0; at < after->sizes[i]; at++) {
            uint8_t was = old < before->count && at < before->sizes[old] ? before->bytes[old][at] : 0;
            if (was == after->bytes[i][at])
                continue;
            assert_true(count < CHANGES_MAX);
            bool had = old < before->count && at >= 4096 + 69 && at - 69 < before->sizes[old];
            uint8_t older = had ? before->bytes[old][at - 69] : 0x5a;
            changes[count++] = (struct changed){i, at, was, older};
        }
    }
    return count;
}

enum fill { FILL_STALE, FILL_ZERO, FILL_ONES, FILL_OLDER, FILLS };

static uint8_t filling(enum fill fill, const struct changed *change)
{
    switch (fill) {
    case FILL_ZERO:
        return 0;
    case FILL_ONES:
        return 0xff;
    case FILL_OLDER:
        return change->older;
    default:
        return change->before;
    }
}

/* ---- what is left ---- */

/* A reader takes any other time for a sign that the log has lost entries. */
static void assert_time_of_last_entry(struct tail_log *log, struct walrus_topic *topic)
{
    const struct walrus_topic_info info = info_of(topic);
    struct walrus_position position = {.sequence = info.next_sequence - 1};
    struct walrus_entries last = {0};
    OK(walrus_read_entries(topic, &position, &(struct walrus_read_limits){0}, &last, &failure));
    if (info.appended_ns != last.items[0].time_ns)
        fail_msg("%s: appended_ns is off by %" PRId64, log->torn, (int64_t)(info.appended_ns - last.items[0].time_ns));
    walrus_entries_free(&last);
}

static void assert_counts(struct tail_log *log, const struct counts *wanted)
{
    struct walrus_log_info info = log_info_of(log->temp);
    if (info.recovered_damages > 0 && !(log->garbage && strstr(info.recovery_note, "a damaged block header")))
        fail_msg("%s: %s", log->torn, info.recovery_note);
    assert_int_equal(info_of(log->a).next_sequence, wanted->a);
    assert_int_equal(info_of(log->b).next_sequence, wanted->b);
    struct survey survey;
    survey_topic(log->a, 0, &survey);
    assert_int_equal(survey.readable, wanted->a);
    survey_topic(log->b, SECOND_TOPIC_KEYS, &survey);
    assert_int_equal(survey.readable, wanted->b);
    assert_time_of_last_entry(log, log->a);
    assert_time_of_last_entry(log, log->b);
}

/* Exactly that much is there, appending goes on behind it, and it stays so. */
static void assert_left(struct temp_log *temp, const char *torn, bool garbage, struct counts wanted)
{
    struct tail_log log = {.temp = temp, .torn = torn, .garbage = garbage};
    OK(quick_open(temp));
    open_both(&log);
    assert_counts(&log, &wanted);
    append_one(&log, 33);
    wanted.a++;
    close_both(&log);
    OK(quick_open(temp));
    open_both(&log);
    assert_counts(&log, &wanted);
    close_both(&log);
}

/* The changes with numbers in [from, to) are missing. */
static void tear(struct temp_log *temp, struct image *after, const struct changed *changes, size_t from, size_t to,
                 enum fill fill, const struct counts wanted[2])
{
    bool whole = true;
    uint8_t kept[CHANGES_MAX];
    for (size_t i = from; i < to; i++)
        kept[i] = after->bytes[changes[i].file][changes[i].offset];
    for (size_t i = to; i-- > from;) {
        uint8_t byte = filling(fill, &changes[i]);
        whole = whole && byte == kept[i];
        after->bytes[changes[i].file][changes[i].offset] = byte;
    }
    image_put(temp, after);
    for (size_t i = from; i < to; i++)
        after->bytes[changes[i].file][changes[i].offset] = kept[i];
    static const char *const fills[] = {"stale", "zeros", "ones", "older bytes"};
    char torn[80];
    snprintf(torn, sizeof(torn), "changed bytes %zu to %zu are %s", from, to, fills[fill]);
    assert_left(temp, torn, fill == FILL_ONES || fill == FILL_OLDER, wanted[whole]);
}

static void write_tail_and_die(struct temp_log *temp, void *context)
{
    const struct tail *tail = context;
    struct tail_log log = {.temp = temp};
    log.a = line_topic(temp, "a");
    log.b = line_topic(temp, "b");
    tail->write(&log, tail->length);
}

static bool begins_a_sector(const struct changed *last, const struct changed *change)
{
    return last->file != change->file || last->offset / MEMORY_SECTOR_BYTES != change->offset / MEMORY_SECTOR_BYTES;
}

static void tear_everywhere(struct temp_log *temp, const struct tail *tail)
{
    static struct changed changes[CHANGES_MAX];
    struct image before, after;
    struct tail_log log = {.temp = temp};
    temp->options.sync.mode = WALRUS_SYNC_NONE;
    temp->options.block_bytes_max = 4096;
    temp_log_open(temp);
    open_both(&log);
    uint8_t bytes[4096];
    for (uint64_t i = 0; i < 2; i++) {
        payload_fill(bytes, tail->before, i);
        OK(walrus_append(log.a, bytes, tail->before, 0, NULL, &failure));
        payload_fill(bytes, tail->before, SECOND_TOPIC_KEYS + i);
        OK(walrus_append(log.b, bytes, tail->before, 0, NULL, &failure));
    }
    close_both(&log);
    file_remove(temp, "mark"); /* what stands in the blocks must tell */
    struct counts wanted[2] = {{2, 2}, {2, 2}};
    image_take(temp, &before);
    in_child(temp, write_tail_and_die, (void *)(uintptr_t)tail);
    image_take(temp, &after);
    wanted[1].a += tail->write == append_one ? 1 : tail->write == append_three ? 3 : 2;
    wanted[1].b += tail->write == append_to_both ? 2 : 0;

    size_t count = compare_images(&before, &after, changes);
    assert_true(count >= 12);
    size_t states = (count + 1) * FILLS;
    for (size_t at = 0; at <= count; at++) {
        for (enum fill fill = 0; fill < FILLS; fill++)
            tear(temp, &after, changes, at, count, fill, wanted);
        /* Later sectors reached the disk and earlier ones did not. */
        if (at == 0 || at == count || begins_a_sector(&changes[at - 1], &changes[at])) {
            tear(temp, &after, changes, 0, at, FILL_STALE, wanted);
            states++;
        }
    }
    print_message("%s: %zu bytes, %zu states\n", tail->name, count, states);
    image_free(&before);
    image_free(&after);
    temp_log_erase(temp);
}

static void what_is_left_of_a_torn_tail_is_the_exact_prefix(void **state)
{
    struct temp_log *temp = *state;
    for (size_t i = 0; i < sizeof(tails) / sizeof(*tails); i++)
        tear_everywhere(temp, &tails[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(what_is_left_of_a_torn_tail_is_the_exact_prefix),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
