/* test_packs.c - backups, plain backups, merges and scrubs of logs with packs. */
#include <glob.h>
#include <walrus/walrus_repair.h>
#include <walrus/walrus_replica.h>

#include "backing_up.h"
#include "packed.h"
#include "store/pack/pack_builder.h"
#include "store/files/rollback.h"
#include "store/files/segment_set.h"

#define BLOCK_BYTES (64U << 10)
#define ENTRIES 400

struct pair {
    struct temp_log *source;
    struct temp_log copy;
    char directory[300];
    struct walrus_copy_progress last;
    uint64_t peak_bytes; /* of the copy's segment files and incoming files, during a merge */
    void (*meanwhile)(struct pair *pair);
};

/* The source has ENTRIES in topic "t", all plain. */
static void begin(void **state, struct pair *pair)
{
    struct temp_log *source = *state;
    source->options.retention.mode = WALRUS_RETAIN_ALL;
    source->options.block_bytes_max = BLOCK_BYTES;
    source->options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    *pair = (struct pair){.source = source, .copy.options = source->options};
    (void)snprintf(pair->directory, sizeof(pair->directory), "%s/copy", source->dir);
    pair->copy.options.data_dir = pair->directory;
    temp_log_open(source);
    turn_compression_on(source->log);
    add_compressible(source, "t", ENTRIES);
}

static uint64_t segment_space(const char *directory)
{
    char pattern[320];
    glob_t found = {0};
    uint64_t bytes = 0;
    (void)snprintf(pattern, sizeof(pattern), "%s/{segment,.incoming}-*", directory);
    (void)glob(pattern, GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat status;
        if (stat(found.gl_pathv[i], &status) == 0) /* an open log may have removed it */
            bytes += (uint64_t)status.st_size;
    }
    globfree(&found);
    return bytes;
}

static enum walrus_code note_progress(void *context, const struct walrus_copy_progress *progress,
                                      struct walrus_error *error)
{
    struct pair *pair = context;
    uint64_t bytes = segment_space(pair->directory);
    (void)error;
    pair->last = *progress;
    pair->peak_bytes = bytes > pair->peak_bytes ? bytes : pair->peak_bytes;
    if (pair->meanwhile)
        pair->meanwhile(pair);
    return WALRUS_OK;
}

static enum walrus_code back_up(struct pair *pair, unsigned flags)
{
    struct walrus_point *point = NULL;
    struct walrus_backup backup = {.copy = {.destination = pair->directory, .progress = note_progress, .context = pair},
                                   .flags = flags};
    OK(walrus_point_create_source(pair->source->log, &point, &backup.copy.source, &failure));
    backup.copy.manifest = walrus_point_manifest(point);
    enum walrus_code code = walrus_backup_run(&backup, NULL, &failure);
    walrus_point_release(point);
    return code;
}

/* Leaves the copy's files as they are. */
static struct walrus_compression_info assert_copy(struct pair *pair, uint64_t first, uint64_t end)
{
    struct temp_log reader = pair->copy;
    reader.options.access = WALRUS_READ_ONLY;
    check_and_open(&reader);
    assert_compressible(&reader, "t", first, end);
    struct walrus_compression_info info = compression_of(reader.log);
    temp_log_close(&reader);
    return info;
}

static bool has_packs_feature(const struct temp_log *temp, const char *name)
{
    uint8_t bytes[FILE_HEADER_BYTES];
    char path[600];
    file_path(temp, name, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = read(fd, bytes, sizeof(bytes));
    close(fd);
    return size == sizeof(bytes) && memcmp(bytes, "walrus", 6) == 0 && bytes[6] != 'P' && (bytes[16] & FORMAT_PACKS);
}

/* Where the pack of a sequence of topic "t" is. */
struct spot {
    char file[SEGMENT_NAME_BYTES];
    uint64_t offset;
    uint64_t bytes;
};

static struct spot pack_at(struct temp_log *temp, uint64_t sequence)
{
    struct walrus_topic *topic = line_topic(temp, "t");
    struct block *block = NULL;
    uint64_t end = 0;
    assert_true(topic_find_block(topic, sequence, &block, &end));
    assert_non_null(block->pack);
    struct spot spot = {.offset = block->segment_offset, .bytes = block->disk_bytes};
    segment_name(block->segment->id, spot.file);
    topic_block_release(topic, block);
    walrus_topic_close(topic);
    return spot;
}

enum harm { FRAME_BIT, FRAME_BYTES, HEADER, INDEX, INDEX_COPY, HEADER_COPY, FOOTER, HARM_END };

/* The packs of these tests have one frame. A second call takes the harm back. */
static void harm_pack(const struct temp_log *temp, const struct spot *spot, enum harm harm)
{
    const uint64_t header_bytes = block_header_bytes(1);
    const uint64_t frame = header_bytes + pack_index_bytes(1);
    const uint64_t trailer = spot->bytes - pack_trailer_bytes(header_bytes, 1);
    const uint64_t places[] = {
        [FRAME_BIT] = frame + 100,  [FRAME_BYTES] = frame + 100, [HEADER] = 40,
        [INDEX] = header_bytes + 8, [INDEX_COPY] = trailer + 8,  [HEADER_COPY] = trailer + pack_index_bytes(1) + 40,
        [FOOTER] = spot->bytes - 6};
    for (unsigned i = 0; i < (harm == FRAME_BYTES ? 8 : 1); i++)
        file_flip(temp, spot->file, spot->offset + places[harm] + i, 2);
}

/* ---- backups ---- */

static void a_block_is_copied_twice_at_most(void **state)
{
    struct pair pair;
    begin(state, &pair);
    OK(back_up(&pair, 0));
    add_compressible(pair.source, "t", 10); /* the copy's last block is now the beginning of a pack */
    pack_all(pair.source->log);
    OK(back_up(&pair, 0));
    uint64_t packed_bytes = compression_of(pair.source->log).space.packed_bytes;
    assert_in_range(pair.last.copied_bytes, packed_bytes, packed_bytes + BLOCK_ALIGNMENT);
    assert_int_equal(assert_copy(&pair, 0, ENTRIES + 10).space.packed_bytes, packed_bytes);

    add_compressible(pair.source, "t", 1);
    OK(back_up(&pair, 0));
    assert_in_range(pair.last.copied_bytes, 1, BLOCK_ALIGNMENT);
    OK(back_up(&pair, WALRUS_BACKUP_VERIFY));
    assert_int_equal(pair.last.copied_bytes, 0);
    (void)assert_copy(&pair, 0, ENTRIES + 11);
    temp_log_close(pair.source);
}

static struct pair *interrupted; /* its source is backed up between the steps of packing; may be NULL */
static unsigned interruptions;

static void interrupt_packing(void)
{
    if (!interrupted)
        return;
    OK(back_up(interrupted, 0));
    (void)assert_copy(interrupted, 0, ENTRIES);
    interruptions++;
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker defines these names */
__typeof__(pack_builder_write) __real_pack_builder_write, __wrap_pack_builder_write;
__typeof__(topic_replace_block) __real_topic_replace_block, __wrap_topic_replace_block;
/* NOLINTEND(bugprone-reserved-identifier) */

int __wrap_pack_builder_write(struct pack_builder *builder, struct io_file *file, uint64_t segment_id,
                              uint64_t segment_offset)
{
    int rc = __real_pack_builder_write(builder, file, segment_id, segment_offset);
    interrupt_packing();
    return rc;
}

bool __wrap_topic_replace_block(struct walrus_topic *topic, struct block *plain, struct block *pack)
{
    interrupt_packing();
    return __real_topic_replace_block(topic, plain, pack);
}

static void a_backup_may_come_between_the_steps_of_packing(void **state)
{
    struct pair pair;
    begin(state, &pair);
    interrupted = &pair;
    pack_all(pair.source->log);
    interrupt_packing();
    interrupted = NULL;
    assert_in_range(interruptions, 10, 30);
    temp_log_close(pair.source);
}

static void a_copy_that_has_packed_itself_is_updated(void **state)
{
    struct pair pair;
    begin(state, &pair);
    for (unsigned round = 1; round <= 3; round++) {
        OK(back_up(&pair, 0));
        (void)assert_copy(&pair, 0, (uint64_t)round * ENTRIES);
        temp_log_open(&pair.copy);
        pack_all(pair.copy.log);
        temp_log_close(&pair.copy);
        add_compressible(pair.source, "t", ENTRIES);
        if (round == 2)
            pack_all(pair.source->log);
    }
    temp_log_close(pair.source);
}

static void a_fork_shows_in_packed_entries(void **state)
{
    struct pair pair;
    begin(state, &pair);
    OK(back_up(&pair, 0));
    temp_log_open(&pair.copy);
    add_compressible(&pair.copy, "t", 5);
    pack_all(pair.copy.log);
    temp_log_close(&pair.copy);
    file_remove(&pair.copy, ".point");
    file_remove(&pair.copy, ".history");
    add_compressible(pair.source, "t", 50);
    pack_all(pair.source->log);
    FAILS(WALRUS_E_EXISTS, back_up(&pair, 0));
    (void)assert_copy(&pair, 0, ENTRIES + 5);
    temp_log_close(pair.source);
}

static void a_damaged_pack_does_not_replace_its_intact_block(void **state)
{
    struct pair pair;
    begin(state, &pair);
    OK(back_up(&pair, 0));
    pack_all(pair.source->log);
    const struct spot spot = pack_at(pair.source, ENTRIES / 2);
    harm_pack(pair.source, &spot, FRAME_BYTES);
    FAILS(WALRUS_E_DAMAGED, back_up(&pair, 0));
    assert_int_equal(assert_copy(&pair, 0, ENTRIES).space.packed_bytes, 0);
    harm_pack(pair.source, &spot, FRAME_BYTES);
    OK(back_up(&pair, 0));

    harm_pack(&pair.copy, &spot, FRAME_BYTES);
    OK(back_up(&pair, WALRUS_BACKUP_VERIFY));
    assert_int_equal(pair.last.copied_bytes, spot.bytes);
    (void)assert_copy(&pair, 0, ENTRIES);
    temp_log_close(pair.source);
}

static void damage_does_not_replace_other_blocks_with_its_entries(void **state)
{
    struct pair pair;
    char file[SEGMENT_NAME_BYTES];
    begin(state, &pair);
    OK(back_up(&pair, 0));
    temp_log_open(&pair.copy);
    pack_all(pair.copy.log);
    temp_log_close(&pair.copy);
    segment_name(1, file);
    file_flip(pair.source, file, BLOCK_BYTES + 2000, 2);
    FAILS(WALRUS_E_DAMAGED, back_up(&pair, 0));
    (void)assert_copy(&pair, 0, ENTRIES);
    temp_log_close(pair.source);
}

static void repair_source(struct pair *pair)
{
    struct walrus_repair_summary summary;
    temp_log_close(pair->source);
    OK(walrus_repair(pair->source->options.data_dir, NULL, 0, NULL, NULL, &summary, &failure));
    temp_log_open(pair->source);
    pack_only_on_demand(pair->source->log);
}

static void a_copy_keeps_what_a_repair_of_the_source_gave_up(void **state)
{
    struct pair pair;
    begin(state, &pair);
    OK(back_up(&pair, 0));
    pack_all(pair.source->log);
    const struct spot spot = pack_at(pair.source, ENTRIES / 2);
    harm_pack(pair.source, &spot, FRAME_BYTES);
    repair_source(&pair);
    FAILS(WALRUS_E_EXISTS, back_up(&pair, 0));
    FAILS(WALRUS_E_EXISTS, back_up(&pair, WALRUS_BACKUP_VERIFY));
    assert_non_null(strstr(failure.message, "still has entries"));
    (void)assert_copy(&pair, 0, ENTRIES);

    struct walrus_topic *topic = line_topic(pair.source, "t");
    uint64_t gap_end = topic->gaps.items[0].next_sequence;
    OK(walrus_topic_trim(topic, gap_end, &failure));
    walrus_topic_close(topic);
    OK(back_up(&pair, 0));
    (void)assert_copy(&pair, gap_end, ENTRIES);
    temp_log_close(pair.source);
}

/* The log no longer opens. A second call takes the harm back. */
static void harm_catalog(const struct temp_log *temp)
{
    for (unsigned i = 0; i < 8; i++)
        file_flip(temp, "catalog", 24 + i, 2);
}

static void a_copy_that_does_not_open_is_kept_after_a_repair_of_the_source(void **state)
{
    struct pair pair;
    begin(state, &pair);
    OK(back_up(&pair, 0));
    pack_all(pair.source->log);
    const struct spot spot = pack_at(pair.source, ENTRIES / 2);
    harm_pack(pair.source, &spot, FRAME_BYTES);
    repair_source(&pair);
    harm_catalog(&pair.copy);
    FAILS(WALRUS_E_EXISTS, back_up(&pair, WALRUS_BACKUP_VERIFY));
    assert_non_null(strstr(failure.message, "does not open"));
    harm_catalog(&pair.copy);
    (void)assert_copy(&pair, 0, ENTRIES);

    /* A copy that was made after the repair has nothing more than the source. */
    (void)snprintf(pair.directory, sizeof(pair.directory), "%s/later", pair.source->dir);
    OK(back_up(&pair, 0));
    harm_catalog(&pair.copy);
    OK(back_up(&pair, WALRUS_BACKUP_VERIFY));
    temp_log_close(pair.source);
}

static void a_copy_with_the_same_damage_is_updated_after_a_repair(void **state)
{
    struct pair pair;
    begin(state, &pair);
    pack_all(pair.source->log);
    for (unsigned round = 0; round < 2; round++) { /* the second round meets the gap of the first */
        const struct spot spot = pack_at(pair.source, round == 1 ? ENTRIES / 4 : ENTRIES / 2);
        OK(back_up(&pair, 0));
        harm_pack(pair.source, &spot, FRAME_BYTES);
        harm_pack(&pair.copy, &spot, FRAME_BYTES);
        repair_source(&pair);
        OK(back_up(&pair, 0));
    }
    temp_log_close(pair.source);
}

static void damage_that_costs_no_entry_stops_no_backup(void **state)
{
    struct pair pair;
    uint64_t end = ENTRIES;
    begin(state, &pair);
    for (enum harm harm = 0; harm < HARM_END; harm++) {
        if (harm == FRAME_BYTES)
            continue;
        OK(back_up(&pair, WALRUS_BACKUP_VERIFY));
        pack_all(pair.source->log);
        const struct spot spot = pack_at(pair.source, end - 1);
        harm_pack(pair.source, &spot, harm);
        add_compressible(pair.source, "t", 50);
        end += 50;
        FAILS(WALRUS_E_DAMAGED, back_up(&pair, WALRUS_BACKUP_VERIFY));
        assert_non_null(strstr(failure.message, "no entry is lost"));
        failure.message[0] = '\0';
        assert_int_equal(back_up(&pair, WALRUS_BACKUP_WARN), WALRUS_OK);
        assert_non_null(strstr(failure.message, "no entry is lost"));
        struct temp_log reader = pair.copy;
        reader.options.access = WALRUS_READ_ONLY;
        temp_log_open(&reader);
        assert_compressible(&reader, "t", 0, end);
        temp_log_close(&reader);
        harm_pack(pair.source, &spot, harm);
    }
    temp_log_close(pair.source);
}

static void packs_of_one_block_differ_by_their_size(void **state)
{
    (void)state;
    assert_int_not_equal(manifest_pack_identity(1, 2, 4096), manifest_block_identity(1, 2));
    assert_int_not_equal(manifest_pack_identity(1, 2, 4096), manifest_pack_identity(1, 2, 8192));
}

/* ---- plain backups ---- */

static void backups_follow_packing_and_trims(void **state)
{
    struct pair pair;
    uint64_t random = random_seed("mixed backups");
    uint64_t first = 0;
    uint64_t end = ENTRIES;
    begin(state, &pair);
    for (unsigned round = 0; round < 30; round++) {
        OK(back_up(&pair, random_next(&random) % 4 == 0 ? WALRUS_BACKUP_VERIFY : 0));
        assert_int_equal(assert_copy(&pair, first, end).setting, WALRUS_COMPRESSION_ON);
        if (random_next(&random) % 3 == 0) {
            temp_log_open(&pair.copy);
            pack_all(pair.copy.log);
            temp_log_close(&pair.copy);
        }
        size_t count = random_next(&random) % 100;
        add_compressible(pair.source, "t", count);
        end += count;
        if (random_next(&random) % 2 == 0)
            pack_all(pair.source->log);
        struct walrus_topic *topic = line_topic(pair.source, "t");
        first += random_next(&random) % 4 == 0 ? random_next(&random) % (end - first + 1) : 0;
        OK(walrus_topic_trim(topic, first, &failure));
        walrus_topic_close(topic);
    }
    temp_log_close(pair.source);
}

/* ---- merges and scrubs ---- */

static bool distrusts_all(void *context, uint64_t segment)
{
    (void)context;
    (void)segment;
    return true;
}

/* Gives the copy the state of `wanted`, which it releases, and opens the copy as a replica. */
static void merge_state(struct pair *pair, struct walrus_point *wanted, bool repairs)
{
    struct walrus_point *donated = NULL;
    void *manifest = NULL;
    size_t size = 0;
    struct walrus_merge request = {.state = walrus_point_manifest(wanted),
                                   .copy = {.destination = pair->directory, .progress = note_progress, .context = pair},
                                   .distrusts = repairs ? distrusts_all : NULL};
    OK(walrus_point_create_source(pair->source->log, &donated, &request.copy.source, &failure));
    request.copy.manifest = walrus_point_manifest(donated);
    OK(walrus_point_merge(&request, &manifest, &size, &failure));
    if (pair->copy.log)
        walrus_point_preserve(pair->copy.log);
    walrus_point_release(donated);
    walrus_point_release(wanted);
    OK(walrus_close(pair->copy.log, &failure));
    OK(walrus_point_restore(pair->directory, (struct walrus_slice){manifest, size}, &failure));
    OK(walrus_open_replica(&pair->copy.options, &pair->copy.log, &failure));
    pack_only_on_demand(pair->copy.log);
    OK(walrus_point_check(pair->copy.log, (struct walrus_slice){manifest, size}, &failure));
    assert_string_equal(log_info_of(&pair->copy).recovery_note, "");
    free(manifest);
}

static void catch_up(struct pair *pair)
{
    merge_state(pair, point_of(pair->source), false);
}

static unsigned count_findings(struct temp_log *temp)
{
    unsigned count = 0;
    for (struct walrus_scrub scrub = {0}; !scrub.complete;)
        count += walrus_scrub_step(temp->log, &scrub, 10000, NULL) != WALRUS_OK;
    return count;
}

static void needs_the_space_of_its_donor(void **state, bool is_on)
{
    const size_t count = 16000; /* four new blocks */
    const uint64_t working_bytes = (4 << 20) + BLOCK_BYTES;
    struct pair pair;
    begin(state, &pair);
    add_compressible(pair.source, "t", count - ENTRIES);
    pack_all(pair.source->log);
    OK(walrus_compression_set(pair.source->log, is_on, &failure));
    uint64_t donor_bytes = compression_of(pair.source->log).space.disk_bytes;
    catch_up(&pair);
    assert_in_range(pair.last.total_bytes, donor_bytes / 2, donor_bytes + BLOCK_ALIGNMENT);
    assert_in_range(pair.peak_bytes, 1, donor_bytes + working_bytes);
    assert_in_range(segment_space(pair.directory), 1, donor_bytes);
    assert_compressible(&pair.copy, "t", 0, count);

    add_compressible(pair.source, "t", 1);
    catch_up(&pair);
    assert_in_range(pair.last.total_bytes, 1, 2 * BLOCK_ALIGNMENT);
    assert_compressible(&pair.copy, "t", 0, count + 1);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

static void a_merge_needs_the_space_of_its_donor(void **state)
{
    needs_the_space_of_its_donor(state, true);
}

static void a_merge_needs_the_space_of_its_donor_with_compression_off(void **state)
{
    needs_the_space_of_its_donor(state, false);
}

static void a_scrub_finds_each_fault_of_a_pack_and_a_merge_heals_it(void **state)
{
    struct pair pair;
    begin(state, &pair);
    pack_all(pair.source->log);
    catch_up(&pair);
    for (enum harm harm = 0; harm < HARM_END; harm++) {
        const struct spot spot = pack_at(&pair.copy, ENTRIES / 2);
        assert_compressible(&pair.copy, "t", 0, ENTRIES); /* fills the frame cache */
        assert_int_equal(count_findings(&pair.copy), 0);
        harm_pack(&pair.copy, &spot, harm);
        assert_int_equal(count_findings(&pair.copy), 1);
        merge_state(&pair, point_of(&pair.copy), true);
    }
    assert_int_equal(count_findings(&pair.copy), 0);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

static void a_mended_header_says_that_its_file_has_packs(void **state)
{
    struct pair pair;
    begin(state, &pair);
    catch_up(&pair);
    const struct spot spot = pack_at(&pair.copy, 0);
    file_flip(&pair.copy, spot.file, 0, 1);
    struct walrus_point *point = point_of(&pair.copy);
    struct manifest manifest;
    assert_int_equal(manifest_decode(walrus_point_manifest(point).data, walrus_point_manifest(point).length, &manifest),
                     0);
    assert_int_equal(manifest.segment_count, 1);
    assert_true(manifest.segments[0].header[16] & FORMAT_PACKS);
    manifest_free(&manifest);
    merge_state(&pair, point, true);
    assert_int_equal(pair.last.total_bytes, 0);
    assert_true(has_packs_feature(&pair.copy, spot.file));
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

/* The copy is open, and the result holds its plain blocks. */
static struct walrus_point *hold_plain_copy(struct pair *pair)
{
    OK(walrus_compression_set(pair->source->log, false, &failure)); /* so that no open begins to pack */
    OK(back_up(pair, 0));
    OK(walrus_open_replica(&pair->copy.options, &pair->copy.log, &failure));
    struct walrus_point *held = point_of(&pair->copy);
    turn_compression_on(pair->copy.log);
    return held;
}

static void a_merge_takes_the_plain_twin_only_for_a_damaged_pack(void **state)
{
    struct pair pair;
    begin(state, &pair);
    struct walrus_point *held = hold_plain_copy(&pair);
    pack_all(pair.copy.log);
    const struct spot spot = pack_at(&pair.copy, ENTRIES / 2);
    uint64_t packed_bytes = compression_of(pair.copy.log).space.packed_bytes;
    harm_pack(&pair.copy, &spot, FRAME_BYTES);
    merge_state(&pair, held, true);
    assert_in_range(pair.last.total_bytes, 0, BLOCK_ALIGNMENT); /* at most an empty last block */
    assert_int_equal(compression_of(pair.copy.log).space.packed_bytes, packed_bytes - spot.bytes);
    assert_compressible(&pair.copy, "t", 0, ENTRIES);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

static void a_merge_keeps_no_pack_that_goes_beyond_its_state(void **state)
{
    struct pair pair;
    begin(state, &pair);
    struct walrus_point *held = hold_plain_copy(&pair);
    add_compressible(&pair.copy, "t", 1);
    pack_all(pair.copy.log);
    merge_state(&pair, held, false);
    assert_in_range(pair.last.total_bytes, 0, BLOCK_ALIGNMENT);
    assert_compressible(&pair.copy, "t", 0, ENTRIES);
    temp_log_close(&pair.copy);
    temp_log_close(pair.source);
}

static void pack_copy(struct pair *pair)
{
    if (pair->last.total_bytes > 0) /* the merge has chosen its blocks */
        pack_all(pair->copy.log);
}

static void a_held_log_may_pack_during_a_merge(void **state)
{
    struct pair pair;
    begin(state, &pair);
    struct walrus_point *held = hold_plain_copy(&pair);
    add_compressible(pair.source, "t", ENTRIES);
    struct walrus_point *wanted = point_of(pair.source);
    struct walrus_merge request = {.state = walrus_point_manifest(wanted),
                                   .copy = {.manifest = walrus_point_manifest(wanted),
                                            .destination = pair.directory,
                                            .progress = note_progress,
                                            .context = &pair}};
    void *manifest = NULL;
    size_t size = 0;
    pair.meanwhile = pack_copy;
    OK(walrus_point_source_open(pair.source->options.data_dir, NULL, &request.copy.source, &failure));
    OK(walrus_point_merge(&request, &manifest, &size, &failure));
    walrus_point_source_close(&request.copy.source);
    assert_int_not_equal(compression_of(pair.copy.log).space.packed_bytes, 0);
    walrus_point_preserve(pair.copy.log);
    walrus_point_release(held);
    walrus_point_release(wanted);
    temp_log_close(&pair.copy);
    OK(walrus_point_restore(pair.directory, (struct walrus_slice){manifest, size}, &failure));
    free(manifest);
    (void)assert_copy(&pair, 0, 2 * (uint64_t)ENTRIES);
    temp_log_close(pair.source);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_block_is_copied_twice_at_most),
        LOG_TEST(a_backup_may_come_between_the_steps_of_packing),
        LOG_TEST(a_copy_that_has_packed_itself_is_updated),
        LOG_TEST(a_fork_shows_in_packed_entries),
        LOG_TEST(a_damaged_pack_does_not_replace_its_intact_block),
        LOG_TEST(damage_does_not_replace_other_blocks_with_its_entries),
        LOG_TEST(a_copy_keeps_what_a_repair_of_the_source_gave_up),
        LOG_TEST(a_copy_that_does_not_open_is_kept_after_a_repair_of_the_source),
        LOG_TEST(a_copy_with_the_same_damage_is_updated_after_a_repair),
        LOG_TEST(damage_that_costs_no_entry_stops_no_backup),
        cmocka_unit_test(packs_of_one_block_differ_by_their_size),
        LOG_TEST(backups_follow_packing_and_trims),
        LOG_TEST(a_merge_needs_the_space_of_its_donor),
        LOG_TEST(a_merge_needs_the_space_of_its_donor_with_compression_off),
        LOG_TEST(a_scrub_finds_each_fault_of_a_pack_and_a_merge_heals_it),
        LOG_TEST(a_mended_header_says_that_its_file_has_packs),
        LOG_TEST(a_merge_takes_the_plain_twin_only_for_a_damaged_pack),
        LOG_TEST(a_merge_keeps_no_pack_that_goes_beyond_its_state),
        LOG_TEST(a_held_log_may_pack_during_a_merge),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
