/*
 * test_backup_crash.c - a backup with a power cut or an error at every operation of the destination's disk.
 *
 * meson.build compiles api_backup*.c into this test with the three calls that open a directory renamed, so that the
 * destination is a simulated disk.
 */
#include <walrus/walrus_replica.h>

#include "packed.h"
#include "undoing.h"

#define EARLIER 20
#define LATER 70
#define TRIMMED 9
#define CUTS_PER_OPERATION 3

static struct memory_disk *destination;

int simulated_open(const char *directory, const char *key, bool create, bool uring_wanted, struct io **io)
{
    (void)directory, (void)key, (void)create, (void)uring_wanted;
    *io = memory_disk_open(destination);
    return 0;
}

int simulated_keep_others_out(struct io *io, bool make, unsigned *mode)
{
    (void)io, (void)make;
    *mode = 0700;
    return 0;
}

enum walrus_code simulated_open_log(const struct walrus_options *options, struct walrus_log **log,
                                    struct walrus_error *error)
{
    return log_open_on(memory_disk_open(destination), options, log, error);
}

enum state { NO_LOG, EARLIER_BACKUP, LATER_BACKUP };

/* With packs, the earlier point has plain blocks, and the later one has their packs. */
enum variant { WITHOUT_PACKS, WITH_PACKS, MERGING };

struct script {
    enum variant variant;
    struct temp_log *temp;
    struct walrus_point *points[3]; /* by enum state */
    struct walrus_point_source source;
    enum state before;
    uint64_t cuts;
};

static uint64_t taken_bytes;

static uint64_t take_all(void *context, uint64_t bytes)
{
    (void)context;
    taken_bytes += bytes;
    return bytes;
}

static enum walrus_code merge_and_restore(const struct walrus_copy *copy)
{
    void *manifest = NULL;
    size_t size = 0;
    enum walrus_code code =
        walrus_point_merge(&(struct walrus_merge){.state = copy->manifest, .copy = *copy}, &manifest, &size, NULL);
    if (code == WALRUS_OK)
        code = walrus_replica_restore(copy->destination, (struct walrus_slice){manifest, size}, take_all, NULL, NULL);
    free(manifest);
    return code;
}

static enum walrus_code copy_point(struct script *script, enum state which)
{
    struct walrus_copy copy = {
        .manifest = walrus_point_manifest(script->points[which]), .source = script->source, .destination = "copy"};
    if (script->variant == MERGING && which == LATER_BACKUP)
        return merge_and_restore(&copy);
    return walrus_point_copy(&copy, NULL);
}

/* Opens the log on the disk, and checks that it is one of the backups, whole. */
static enum state state_of(struct script *script, struct memory_disk *disk)
{
    struct temp_log copy = {.options = script->temp->options, .disk = disk};
    copy.options.create = false;
    enum walrus_code code = log_open_on(memory_disk_open(disk), &copy.options, &copy.log, &failure);
    if (code == WALRUS_E_NOT_FOUND)
        return NO_LOG;
    check_code(code, WALRUS_OK, "open the copy", __FILE__, __LINE__);
    assert_string_equal(log_info_of(&copy).recovery_note, "");
    struct walrus_node node;
    bool later = walrus_lookup(copy.log, "old", &node, NULL) != WALRUS_OK;
    struct walrus_topic *other = line_topic(&copy, later ? "new" : "old");
    assert_compressible(&copy, "t", later ? TRIMMED : 0, later ? LATER : EARLIER);
    assert_keyed(other, 0, 4);
    bool has_packs = later && (script->variant == WITH_PACKS || script->variant == MERGING);
    assert_int_equal(compression_of(copy.log).space.packed_bytes > 0, has_packs);
    assert_int_equal(compression_of(copy.log).may_have_packs, has_packs);
    walrus_topic_close(other);
    temp_log_close(&copy);
    return later ? LATER_BACKUP : EARLIER_BACKUP;
}

static void cut_power(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)kind;
    struct script *script = context;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        struct memory_disk *after = memory_disk_crash(disk, ++script->cuts);
        assert_in_range(state_of(script, after), script->before, script->before + 1);
        memory_disk_destroy(after);
    }
}

static struct script prepare(void **state, enum variant variant)
{
    ((struct temp_log *)*state)->options.segment_bytes = 64 << 10;
    struct script script = {.variant = variant, .temp = undo_log(state, 1 << 20)};
    if (variant != WITHOUT_PACKS) { /* no pack is smaller than a page */
        script.temp->options.block_bytes_max = 16384;
        reopen(script.temp);
    }
    struct walrus_topic *topic = line_topic(script.temp, "t");
    add_compressible(script.temp, "t", EARLIER);
    walrus_topic_close(filled_topic(script.temp, "old", 4));
    OK(walrus_point_create(script.temp->log, &script.points[EARLIER_BACKUP], &failure));
    add_compressible(script.temp, "t", LATER - EARLIER);
    if (variant != WITHOUT_PACKS) {
        turn_compression_on(script.temp->log);
        pack_all(script.temp->log);
    }
    OK(walrus_topic_trim(topic, TRIMMED, &failure));
    walrus_topic_close(topic);
    OK(walrus_topic_delete(script.temp->log, "old", &failure));
    walrus_topic_close(filled_topic(script.temp, "new", 4));
    OK(walrus_point_create(script.temp->log, &script.points[LATER_BACKUP], &failure));
    OK(walrus_point_source_open(script.temp->options.data_dir, NULL, &script.source, &failure));
    destination = memory_disk_create();
    return script;
}

static void finish(struct script *script)
{
    walrus_point_source_close(&script->source);
    walrus_point_release(script->points[EARLIER_BACKUP]);
    walrus_point_release(script->points[LATER_BACKUP]);
    temp_log_close(script->temp);
    memory_disk_destroy(destination);
}

static void cut_with_capacity(void **state, enum variant variant, uint64_t capacity_bytes)
{
    struct script script = prepare(state, variant);
    memory_disk_knobs(destination)->capacity_bytes = capacity_bytes;
    taken_bytes = 0;
    memory_disk_knobs(destination)->on_operation = cut_power;
    memory_disk_knobs(destination)->on_operation_context = &script;
    for (; script.before < LATER_BACKUP; script.before++)
        assert_int_equal(copy_point(&script, script.before + 1), WALRUS_OK);
    cut_power(destination, MEMORY_DISK_ANY, &script);
    assert_true(script.cuts > 100);
    finish(&script);
}

static void cut_at_each_operation(void **state, enum variant variant)
{
    cut_with_capacity(state, variant, 0);
    assert_int_equal(taken_bytes, 0);
}

static void fail_each_operation(void **state, enum variant variant)
{
    struct script script = prepare(state, variant);
    assert_int_equal(copy_point(&script, EARLIER_BACKUP), WALRUS_OK);
    struct memory_disk *earlier = destination;
    bool hit = true;
    for (uint64_t nth = 1; hit; nth++) {
        destination = memory_disk_clone(earlier);
        memory_disk_fail(destination, MEMORY_DISK_ANY_CHANGE, nth, ENOSPC,
                         nth % 2 ? MEMORY_FAULT_FOR_GOOD : MEMORY_FAULT_ONCE);
        script.before = copy_point(&script, LATER_BACKUP) == WALRUS_OK ? LATER_BACKUP : EARLIER_BACKUP;
        hit = memory_disk_fault_hits(destination, MEMORY_DISK_ANY) > 0;
        memory_disk_clear_faults(destination);
        cut_power(destination, MEMORY_DISK_ANY, &script);
        assert_int_equal(copy_point(&script, LATER_BACKUP), WALRUS_OK);
        assert_int_equal(state_of(&script, destination), LATER_BACKUP);
        memory_disk_destroy(destination);
    }
    destination = earlier;
    finish(&script);
}

static uint64_t prepared_id;

static enum walrus_code complete_prepared(void)
{
    return walrus_backup_complete(&(struct walrus_backup){.copy.destination = "copy"}, prepared_id, NULL, NULL);
}

static struct script prepare_later_backup(void **state, enum variant variant)
{
    struct script script = prepare(state, variant);
    const struct walrus_backup later = {.copy = {.manifest = walrus_point_manifest(script.points[LATER_BACKUP]),
                                                 .source = script.source,
                                                 .destination = "copy"}};
    assert_int_equal(copy_point(&script, EARLIER_BACKUP), WALRUS_OK);
    OK(walrus_backup_prepare(&later, &prepared_id, NULL, &failure));
    return script;
}

/* `before` is the worst state that a completion may leave. It must fail unless it leaves the later one. */
static void cut_power_and_complete(struct memory_disk *disk, enum memory_disk_kind kind, void *context)
{
    (void)kind;
    struct script *script = context;
    for (unsigned i = 0; i < CUTS_PER_OPERATION; i++) {
        destination = memory_disk_crash(disk, ++script->cuts);
        enum walrus_code code = complete_prepared();
        assert_true(code == WALRUS_OK || (code == WALRUS_E_NOT_FOUND && script->before == EARLIER_BACKUP));
        assert_int_equal(state_of(script, destination), code == WALRUS_OK ? LATER_BACKUP : EARLIER_BACKUP);
        memory_disk_destroy(destination);
    }
    destination = disk;
}

static void complete_after_each_cut(struct script *script, enum state worst)
{
    script->before = worst;
    memory_disk_knobs(destination)->on_operation = cut_power_and_complete;
    memory_disk_knobs(destination)->on_operation_context = script;
}

static void a_prepared_backup_completes_after_any_power_cut(void **state)
{
    struct script script = prepare_later_backup(state, WITH_PACKS);
    complete_after_each_cut(&script, LATER_BACKUP);
    assert_int_equal(complete_prepared(), WALRUS_OK);
    assert_int_equal(complete_prepared(), WALRUS_OK);
    assert_true(script.cuts > 30);
    finish(&script);
}

static void a_discarded_backup_completes_wholly_or_not_at_all(void **state)
{
    struct script script = prepare_later_backup(state, WITH_PACKS);
    complete_after_each_cut(&script, EARLIER_BACKUP);
    OK(walrus_backup_discard("copy", &failure));
    memory_disk_knobs(destination)->on_operation = NULL;
    assert_int_equal(complete_prepared(), WALRUS_E_NOT_FOUND);
    assert_int_equal(state_of(&script, destination), EARLIER_BACKUP);
    finish(&script);
}

static void a_power_cut_leaves_one_whole_backup(void **state)
{
    cut_at_each_operation(state, WITHOUT_PACKS);
}

static void a_power_cut_while_packs_replace_blocks(void **state)
{
    cut_at_each_operation(state, WITH_PACKS);
}

static void a_power_cut_in_a_merge_that_writes_packs(void **state)
{
    cut_at_each_operation(state, MERGING);
}

static void a_power_cut_while_a_rollback_hands_its_space_over(void **state)
{
    cut_with_capacity(state, MERGING, 4 << 20);
    assert_true(taken_bytes > 0);
}

static void an_error_leaves_one_whole_backup_and_the_next_run_succeeds(void **state)
{
    fail_each_operation(state, WITHOUT_PACKS);
}

static void an_error_while_packs_replace_blocks(void **state)
{
    fail_each_operation(state, WITH_PACKS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_power_cut_leaves_one_whole_backup),
        LOG_TEST(a_power_cut_while_packs_replace_blocks),
        LOG_TEST(a_power_cut_in_a_merge_that_writes_packs),
        LOG_TEST(a_power_cut_while_a_rollback_hands_its_space_over),
        LOG_TEST(an_error_leaves_one_whole_backup_and_the_next_run_succeeds),
        LOG_TEST(an_error_while_packs_replace_blocks),
        LOG_TEST(a_prepared_backup_completes_after_any_power_cut),
        LOG_TEST(a_discarded_backup_completes_wholly_or_not_at_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
