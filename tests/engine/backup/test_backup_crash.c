/*
 * test_backup_crash.c - a backup with a power cut or an error at every operation of the destination's disk.
 *
 * meson.build compiles api_backup*.c into this test with the three calls that open a directory renamed, so that the
 * destination is a simulated disk.
 */
#include <walrus/walrus_backup.h>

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

struct script {
    struct temp_log *temp;
    struct walrus_point *points[3]; /* by enum state */
    struct walrus_point_source source;
    enum state before;
    uint64_t cuts;
};

static enum walrus_code copy_point(struct script *script, enum state which)
{
    struct walrus_copy copy = {
        .manifest = walrus_point_manifest(script->points[which]), .source = script->source, .destination = "copy"};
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
    struct walrus_topic *topic = line_topic(&copy, "t");
    struct walrus_topic *other = line_topic(&copy, later ? "new" : "old");
    assert_int_equal(info_of(topic).first_sequence, later ? TRIMMED : 0);
    assert_keyed(topic, later ? TRIMMED : 0, later ? LATER : EARLIER);
    assert_keyed(other, 0, 4);
    walrus_topic_close(topic);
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

static struct script prepare(void **state)
{
    ((struct temp_log *)*state)->options.segment_bytes = 64 << 10;
    struct script script = {.temp = undo_log(state, 1 << 20)};
    struct walrus_topic *topic = filled_topic(script.temp, "t", EARLIER);
    walrus_topic_close(filled_topic(script.temp, "old", 4));
    OK(walrus_point_create(script.temp->log, &script.points[EARLIER_BACKUP], &failure));
    append_keyed(topic, ENTRY_BYTES, LATER - EARLIER);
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

static void a_power_cut_leaves_one_whole_backup(void **state)
{
    struct script script = prepare(state);
    memory_disk_knobs(destination)->on_operation = cut_power;
    memory_disk_knobs(destination)->on_operation_context = &script;
    for (; script.before < LATER_BACKUP; script.before++)
        assert_int_equal(copy_point(&script, script.before + 1), WALRUS_OK);
    cut_power(destination, MEMORY_DISK_ANY, &script);
    assert_true(script.cuts > 100);
    finish(&script);
}

static void an_error_leaves_one_whole_backup_and_the_next_run_succeeds(void **state)
{
    struct script script = prepare(state);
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

int main(void)
{
    const struct CMUnitTest tests[] = {LOG_TEST(a_power_cut_leaves_one_whole_backup),
                                       LOG_TEST(an_error_leaves_one_whole_backup_and_the_next_run_succeeds)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
