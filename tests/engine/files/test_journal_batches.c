/*
 * test_journal_batches.c - durable batches over several topics, which the journal takes record by record. After any one
 * fault and a power cut, the log has exactly the batches that succeeded. On the simulated disk.
 */
#include "journaled_topics.h"

#include <walrus/walrus_metadata.h>

#define PER_TOPIC 2U
#define ENTRIES ((size_t)TOPICS * PER_TOPIC)
#define UNCOPIED_LENGTH 33000U /* the engine writes such a payload from where it lies */

struct writer {
    struct temp_log *temp;
    struct walrus_topic *topics[TOPICS];
    unsigned attempts;
    uint64_t count;         /* of each topic's entries */
    uint64_t bytes[TOPICS]; /* of their payloads, which tell a failed batch from the one that took its sequences */
    size_t first_length;    /* of each batch's first entry; 0: as short as the others */
};

/* The entries have all kinds of padding. Some are empty, and some have a key. */
static enum walrus_code append_batch(struct writer *writer)
{
    static uint8_t data[ENTRIES][UNCOPIED_LENGTH];
    struct walrus_batch_entry entries[ENTRIES];
    const struct walrus_field key = {.kind = WALRUS_FIELD_KEY, .value = {"some key", 1 + writer->attempts % 8}};
    uint8_t metadata[32];
    size_t metadata_bytes = 0;

    OK(walrus_metadata_add(metadata, sizeof(metadata), &metadata_bytes, &key, &failure));
    writer->attempts++;
    for (unsigned i = 0; i < ENTRIES; i++) {
        const size_t length =
            i == 0 && writer->first_length > 0 ? writer->first_length : (size_t)(writer->attempts + i) % 9 * 31;
        const bool has_key = (writer->attempts + i) % 3 == 0;
        payload_fill(data[i], length, key_of(i % TOPICS, writer->count + i / TOPICS));
        entries[i] = (struct walrus_batch_entry){
            writer->topics[i % TOPICS], data[i], length, {metadata, has_key ? metadata_bytes : 0}};
    }
    enum walrus_code code =
        walrus_append_batch_topics(writer->temp->log, entries, ENTRIES, WALRUS_WITH_METADATA, NULL, NULL);
    for (unsigned i = 0; code == WALRUS_OK && i < ENTRIES; i++)
        writer->bytes[i % TOPICS] += entries[i].length;
    writer->count += code == WALRUS_OK ? PER_TOPIC : 0;
    return code;
}

/* The journal has room for three frames. With small files, the topics soon lie in different ones. */
static struct writer begin_writing(struct temp_log *temp, bool has_small_files)
{
    struct writer writer = {.temp = temp};

    temp_log_erase(temp);
    set_options(temp, 16 << 10);
    if (has_small_files) {
        temp->options.segment_bytes = 65536;
        temp->options.block_bytes_max = 8192;
    }
    open_topics(temp, writer.topics);
    assert_int_equal(append_batch(&writer), WALRUS_OK);
    return writer;
}

static void end_writing(struct writer *writer)
{
    for (unsigned i = 0; i < TOPICS; i++)
        walrus_topic_close(writer->topics[i]);
    (void)walrus_close(writer->temp->log, NULL);
    writer->temp->log = NULL;
}

/* The writer can go on, because the power fails on a copy of its disk. */
static void expect_after_power_cut(const struct writer *writer, enum memory_crash_mode mode)
{
    struct temp_log copy = {.options = writer->temp->options,
                            .disk = memory_disk_crash_as(writer->temp->disk, writer->attempts, mode)};
    struct walrus_topic *topics[TOPICS];

    open_topics(&copy, topics);
    assert_int_equal(log_info_of(&copy).recovered_damages, 0);
    for (unsigned i = 0; i < TOPICS; i++) {
        assert_topic(topics[i], i, writer->count);
        assert_int_equal(info_of(topics[i]).next_offset, writer->bytes[i]);
    }
    close_topics(&copy, topics);
    memory_disk_destroy(copy.disk);
}

static void each_batch_outlasts_a_power_cut(void **state)
{
    enum { BATCHES = 150 };
    struct temp_log *temp = *state;

    for (unsigned has_small_files = 0; has_small_files < 2; has_small_files++) {
        struct writer writer = begin_writing(temp, has_small_files);
        unsigned journaled = 0;

        for (unsigned i = 0; i < BATCHES; i++) {
            writer.first_length = i % 25 == 24 && !has_small_files ? UNCOPIED_LENGTH : 0;
            assert_int_equal(append_batch(&writer), WALRUS_OK);
            journaled += memory_disk_unsynced(temp->disk) > 0;
            expect_after_power_cut(&writer, MEMORY_CRASH_LOSES_ALL);
            expect_after_power_cut(&writer, MEMORY_CRASH_RANDOM);
        }
        assert_in_range(journaled, BATCHES / 3, BATCHES);
        end_writing(&writer);
    }
}

/* The sync for the batch must cover them, because recovery drops all that follows a gap. */
static void earlier_entries_that_nobody_synced_come_along(void **state)
{
    struct writer writer = begin_writing(*state, false);
    const struct walrus_topic_settings never = {.sync.mode = WALRUS_SYNC_NONE};
    uint8_t data[LENGTH];

    assert_int_equal(append_batch(&writer), WALRUS_OK);
    for (unsigned i = 0; i < TOPICS; i++) {
        if (i > 0)
            OK(walrus_topic_configure(writer.topics[i], &never, WALRUS_SET_SYNC, &failure));
        payload_fill(data, LENGTH, key_of(i, writer.count));
        OK(walrus_append(writer.topics[i], data, LENGTH, 0, NULL, &failure));
        writer.bytes[i] += LENGTH;
    }
    writer.count++;
    assert_int_equal(append_batch(&writer), WALRUS_OK);
    expect_after_power_cut(&writer, MEMORY_CRASH_LOSES_ALL);
    end_writing(&writer);
}

struct neighbor {
    struct walrus_topic *topic;
    bool is_armed; /* until the batch writes its records; the writes before those are headers of blocks */
    unsigned syncs;
};

static void sync_before_a_header(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    struct neighbor *neighbor = context;

    (void)disk;
    if (!neighbor->is_armed || (kind != MEMORY_DISK_WRITE && kind != MEMORY_DISK_REQUEST))
        return;
    neighbor->is_armed = false;
    if (kind == MEMORY_DISK_REQUEST)
        return;
    REQUIRE(walrus_append(neighbor->topic, "x", 1, 0, NULL, NULL) == WALRUS_OK);
    neighbor->syncs++;
    neighbor->is_armed = true;
}

/* Another topic's sync can come between a block's allocation and its header. The batch must then sync the file again.
 */
static void a_new_block_is_durable_with_its_batch(void **state)
{
    struct temp_log *temp = *state;

    temp->options.block_bytes_max = 4096;
    struct writer writer = begin_writing(temp, false);
    struct neighbor neighbor = {.topic = line_topic(temp, "neighbor")};

    append_keyed(neighbor.topic, 1, 1);
    memory_disk_knobs(temp->disk)->on_operation_context = &neighbor;
    memory_disk_knobs(temp->disk)->on_operation = sync_before_a_header;
    writer.first_length = 3000; /* so that this entry begins a block */
    for (unsigned i = 0; i < ROUNDS; i++) {
        neighbor.is_armed = true;
        assert_int_equal(append_batch(&writer), WALRUS_OK);
        expect_after_power_cut(&writer, MEMORY_CRASH_LOSES_ALL);
    }
    memory_disk_knobs(temp->disk)->on_operation = NULL;
    assert_true(neighbor.syncs >= ROUNDS / 2);
    walrus_topic_close(neighbor.topic);
    end_writing(&writer);
}

struct fault {
    enum memory_disk_kind kind;
    int error;
    enum memory_fault_mode mode;
};

/* The batches create the journal, fill it and begin it anew. Returns false if they end before the fault. */
static bool write_through(struct temp_log *temp, struct fault fault, unsigned nth)
{
    struct writer writer = begin_writing(temp, false);

    memory_disk_fail(temp->disk, fault.kind, nth, fault.error, fault.mode);
    for (unsigned i = 0; i < 6; i++) {
        const enum walrus_code code = append_batch(&writer);

        assert_true(code == WALRUS_OK || fault.mode != MEMORY_FAULT_SHORT);
        expect_after_power_cut(&writer, MEMORY_CRASH_LOSES_ALL);
        expect_after_power_cut(&writer, MEMORY_CRASH_KEEPS_ALL);
    }
    const bool has_hit = memory_disk_fault_hits(temp->disk, fault.kind) > 0;
    memory_disk_clear_faults(temp->disk);
    end_writing(&writer);
    return has_hit;
}

static void one_fault_costs_at_most_the_batches_that_fail(void **state)
{
    static const struct fault faults[] = {
        {MEMORY_DISK_REQUEST, EIO, MEMORY_FAULT_SHORT},
        {MEMORY_DISK_REQUEST, EAGAIN, MEMORY_FAULT_ONCE},
        {MEMORY_DISK_REQUEST, EIO, MEMORY_FAULT_ONCE},
        {MEMORY_DISK_REQUEST, ENOSPC, MEMORY_FAULT_SHORT_THEN_ERROR},
        {MEMORY_DISK_SUBMIT, ENOMEM, MEMORY_FAULT_ONCE},
        {MEMORY_DISK_WRITE, EIO, MEMORY_FAULT_SHORT},
        {MEMORY_DISK_WRITE, ENOSPC, MEMORY_FAULT_SHORT_THEN_ERROR},
        {MEMORY_DISK_WRITE, ENOSPC, MEMORY_FAULT_FOR_GOOD},
        {MEMORY_DISK_ALLOCATE, ENOSPC, MEMORY_FAULT_FOR_GOOD},
        {MEMORY_DISK_SYNC, EIO, MEMORY_FAULT_ONCE},
    };

    for (size_t i = 0; i < sizeof(faults) / sizeof(*faults); i++) {
        unsigned nth = 1;

        print_message("fault %zu, of %s\n", i, memory_disk_kind_name(faults[i].kind));
        while (write_through(*state, faults[i], nth))
            nth++;
        assert_true(nth > 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(each_batch_outlasts_a_power_cut),
        LOG_TEST(earlier_entries_that_nobody_synced_come_along),
        LOG_TEST(a_new_block_is_durable_with_its_batch),
        LOG_TEST(one_fault_costs_at_most_the_batches_that_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
