/*
 * fuzz_log.c - recovery, inspection and repair of files that somebody has written by hand.
 *
 * An input is a list of changes to the files of a small log: a byte that says which file and how long (1 to 32 bytes),
 * two bytes of offset, the bytes. Its first byte says which checksums are put right afterwards, so that what lies
 * behind them is reached. FUZZ_FILE says which file the changes are mostly of: 's' segments, 'c' catalogue, 'u'
 * cursors, 'm' clean mark, 'j' journal, of which FUZZ_SAMPLE must have one, 'p' the packs of that log, 'r' segments
 * that have runs of lines.
 *
 * Whatever the files say: nothing is read beyond them, nothing loops, an open that succeeds can read and append, and a
 * repair that succeeds leaves a log that is clean and in which a second one finds nothing.
 */
#include <stdbool.h>
#include <string.h>
#include <sys/random.h>

#include <walrus/walrus_metadata.h>

#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "fuzz_sums.h"
#include "store/check/inspect.h"
#include "store/check/repair.h"
#include "store/state/log_state.h"
#include "crash/packing.h"

/* The same log in each run: what an input changes must be the same. */
ssize_t getrandom(void *buffer, size_t size, unsigned flags)
{
    static uint64_t state = 88172645463325252u;
    (void)flags;
    for (size_t i = 0; i < size; i++) {
        state = state * 6364136223846793005u + 1442695040888963407u;
        ((uint8_t *)buffer)[i] = (uint8_t)(state >> 56);
    }
    return (ssize_t)size;
}

static char packs_name[SEGMENT_NAME_BYTES];

/* Leaves no clean mark of its own, so an open has to find the packs, and to prefer them to what the old mark lists. */
static void pack(struct sample *sample)
{
    struct walrus_log *log = NULL;
    MUST(sample_open(sample->disk, &log, NULL) == WALRUS_OK);
    MUST(packing_turn_on(log, NULL) == WALRUS_OK && packing_finish(log, NULL, NULL) == WALRUS_OK);
    MUST(packing_space(log).packed_bytes > 0);
    segment_name(log->segments.active[SEGMENT_LANE_PACKS]->id, packs_name);
    struct memory_disk *killed = memory_disk_clone(sample->disk);
    MUST(walrus_close(log, NULL) == WALRUS_OK);
    memory_disk_destroy(sample->disk);
    sample->disk = killed;
}

static struct sample *base(void)
{
    static struct sample sample;
    if (!sample.disk) {
        payload_shrinks = FUZZ_FILE == 'p';
        payload_is_line = FUZZ_FILE == 'r';
        sample_make(&sample, FUZZ_SAMPLE, false);
        if (FUZZ_FILE == 'p') {
            pack(&sample);
        }
    }
    return &sample;
}

static const char *file_name(uint8_t selector)
{
    static const char *const others[] = {"segment-0000000000000001", "catalog", "cursors", "mark"};
    static const char *const of_kind = FUZZ_FILE == 'c'   ? "catalog"
                                       : FUZZ_FILE == 'u' ? "cursors"
                                       : FUZZ_FILE == 'm' ? "mark"
                                       : FUZZ_FILE == 'j' ? "journal"
                                       : FUZZ_FILE == 'p' ? packs_name
                                                          : "segment-0000000000000001";
    return selector < 7 ? of_kind : others[selector - 7 < 4 ? selector - 7 : 0];
}

static void apply(struct memory_disk *disk, const uint8_t *data, size_t size)
{
    struct io *io = memory_disk_open(disk);
    while (size > 3) {
        struct io_file *file = NULL;
        size_t length = (data[0] & 31) + 1u;
        uint64_t offset = data[1] | (uint64_t)data[2] << 8;
        length = length < size - 3 ? length : size - 3;
        if (io->ops->open(io, file_name(data[0] >> 5), 0, &file) == 0) {
            (void)io_full_write_bytes(file, data + 3, length, offset);
            file->ops->close(file);
        }
        data += 3 + length;
        size -= 3 + length;
    }
    io->ops->destroy(io);
}

static void read_all(struct walrus_topic *topic)
{
    struct walrus_read_limits limits = {.max_bytes = 1 << 16};
    struct walrus_entries entries = {0};
    struct walrus_position position = {0};
    struct walrus_topic_info info;
    struct walrus_error error;
    MUST(walrus_topic_info(topic, &info, &error) == WALRUS_OK);
    MUST(info.first_sequence <= info.next_sequence && info.first_offset <= info.next_offset);
    enum walrus_code code = walrus_seek_sequence(topic, info.first_sequence, &position, &error);
    for (unsigned guard = 0; code == WALRUS_OK; guard++) {
        uint64_t skipped;
        MUST(guard < 20000);
        code = walrus_read_entries(topic, &position, &limits, &entries, &error);
        if (code == WALRUS_E_DAMAGED) {
            code = walrus_skip_damage(topic, &position, &skipped, &error);
        } else if (entries.count == 0) {
            break;
        }
        for (size_t i = 0; i < entries.count; i++) {
            struct walrus_slice metadata = walrus_entry_metadata(&entries.items[i]);
            MUST((const uint8_t *)metadata.data >= entries.buffer && metadata.length <= WALRUS_METADATA_BUFFER_BYTES);
        }
    }
    walrus_entries_free(&entries);
    char piece[700];
    size_t got = 1;
    for (uint64_t offset = info.first_offset; got > 0 && offset - info.first_offset < 100000; offset += got) {
        if (walrus_read_stream(topic, &position, offset, piece, sizeof piece, &got, &error) != WALRUS_OK) {
            break;
        }
    }
}

static void use(struct memory_disk *disk)
{
    struct walrus_log *log;
    struct walrus_error error;
    if (sample_open(disk, &log, &error) != WALRUS_OK) {
        return;
    }
    for (size_t i = 0; i < SAMPLE_TOPICS; i++) {
        struct walrus_topic *topic = NULL;
        struct walrus_cursor *cursor = NULL;
        struct walrus_entries entries = {0};
        struct walrus_read_limits limits = {.max_bytes = 1000};
        if (walrus_topic_open(log, base()->topics[i].name, 0, NULL, &topic, &error) != WALRUS_OK) {
            continue;
        }
        read_all(topic);
        (void)walrus_append(topic, "x", 1, 0, NULL, &error);
        if (walrus_cursor_open(topic, NULL, NULL, &cursor, &error) == WALRUS_OK) {
            (void)walrus_cursor_read(cursor, &limits, 0, &entries, &error);
            walrus_entries_free(&entries);
            (void)walrus_cursor_close(cursor, &error);
        }
        walrus_topic_close(topic);
    }
    (void)walrus_close(log, &error);
}

static bool repair(struct memory_disk *disk, struct walrus_repair_summary *summary)
{
    struct walrus_error error;
    struct io *io = memory_disk_open(disk);
    enum walrus_code code = repair_on(io, 0, NULL, NULL, summary, &error);
    io->ops->destroy(io);
    return code == WALRUS_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 5) {
        return 0;
    }
    struct memory_disk *disk = memory_disk_clone(base()->disk);
    apply(disk, data + 1, size - 1);
    fuzz_put_sums_right(disk, data[0]);

    struct memory_disk *used = memory_disk_clone(disk);
    use(used);
    memory_disk_destroy(used);

    struct walrus_repair_summary first = {0}, second = {0};
    if (repair(disk, &first)) {
        MUST(first.after.damaged + first.after.missing == 0);
        MUST(repair(disk, &second) && second.steps == 0);
        use(disk);
    }
    memory_disk_destroy(disk);
    return 0;
}
