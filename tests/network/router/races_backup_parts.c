/* Shard 1 is lost, and `near` fits an old backup of it to the cluster. No entry of the backup may be lost or hidden. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "races.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/restored_part.h"
#include "service/core/local.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define BACKUP_ID 0xb1
#define CLUSTER_ID 0xc1

static char folder[PATH_MAX];
static struct layout_shard place;
static bool has_skipped_ids;

/* ---- the backup ---- */

static struct walrus_options options_of_part(void)
{
    struct walrus_options options;
    OK(walrus_options_init(&options, &error));
    options.data_dir = folder;
    options.sync.mode = WALRUS_SYNC_NONE;
    return options;
}

static struct service *open_part(void)
{
    const struct walrus_options options = options_of_part();
    struct service *part = NULL;
    OK(service_open_local(&options, &part, &error));
    return part;
}

static struct service *begin_part(const char *name)
{
    lagging_make_folder(name, folder);
    place = (struct layout_shard){.awaits_restore = true};
    has_skipped_ids = false;
    near->node.dir = folder;
    near->node.layout.cluster_id = CLUSTER_ID;
    far->copies[1].is_cut_off = true;
    return open_part();
}

static void write_label(const char *name, const char *text)
{
    char path[PATH_MAX + 32];
    (void)snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static void label_part(struct backup_part part)
{
    char text[128];
    (void)snprintf(text, sizeof text, "%016" PRIx64 "\n", part.backup_id);
    write_label(PART_ID_FILE, text);
    (void)snprintf(text, sizeof text, PART_LABEL_FORMAT, part.backup_id, part.cluster_id, part.shard, part.last_group);
    write_label(PART_LABEL_FILE, text);
}

static enum walrus_code prepare(void)
{
    const struct cluster_config config = {.log = options_of_part(), .order.shard_id = 1};
    return restored_part_prepare(&near->node, &config, &place, true, &has_skipped_ids, &error);
}

static void try_to_prepare(struct lagging_node *node)
{
    (void)node;
    (void)prepare();
}

/* ---- names ---- */

struct count {
    const char *name;
    uint32_t partitions;
};

static const struct count backup_counts[] = {{"home", 3},  {"copy", 3},  {"renewed", 2},
                                             {"empty", 2}, {"grown", 1}, {"orphan", 2}};
static const struct count counts_on_second[] = {{"home", 3},  {"copy", 2}, {"renewed", 2}, {"later", 4},
                                                {"grown", 3}, {"now", 2},  {"was", 2}};
static const struct count restored_counts[] = {{"home", 3},  {"copy", 3}, {"later", 4},
                                               {"grown", 3}, {"now", 2},  {"orphan", 2}};

static const char *const units_of_first[] = {"own",    "home",  "home/0", "copy/0", "copy/1",
                                             "copy/2", "later", "grown",  "now",    "was"};
static const char *const topics_on_second[] = {"taken", "n",      "twice",   "twice.restored", "u",    "gone",
                                               "d",     "home/1", "later/1", "grown/2",        "now/0"};
static const char *const other_units_of_second[] = {"copy", "renewed", "home/2", "was/0"};

/* The topics of the backup. Each has a letter of its own. */
static const struct fate {
    const char *name;
    const char *new_name; /* NULL: it keeps its name */
    bool is_deleted;
} fates[] = {
    {"own"},
    {"unassigned"},
    {"taken", "taken.restored"},
    {"n/deep/t", "n.restored/deep/t"},
    {"n/other", "n.restored/other"},
    {"twice", "twice.restored-2"},
    {"u/t", "u.restored-2/t"},
    {"u.restored/mine"},
    {"kept", NULL, true},
    {"gone", "gone.restored", true},
    {"d/t", "d.restored/t", true},
    {"home/0"},
    {"home/1", "home.restored/1"},
    {"home/2"}, /* the other shard has its assignment, but no such topic */
    {"copy/0"},
    {"copy/1", NULL, true},
    {"copy/2", "copy.restored/2"},       /* the topic was created again, with fewer partitions */
    {"renewed/0", "renewed.restored/0"}, /* likewise, and this partition is not in use yet */
    {"orphan/1"},                        /* the whole topic was deleted */
    {"now", "now.restored"},             /* the name is now the home of a partition on the other shard */
    {"was"},                             /* that partition is gone again */
};

static void set_up_names(void)
{
    struct service *part = begin_part("part");
    for (size_t i = 0; i < COUNT(backup_counts); i++)
        plant_namespace(part, backup_counts[i].name, backup_counts[i].partitions);
    for (size_t i = 0; i < COUNT(fates); i++) {
        plant_topic(part, fates[i].name, (char)('a' + i));
        if (fates[i].is_deleted)
            unlink_topic(part, fates[i].name);
    }
    OK(service_namespace_remove(part, "d", &error));
    OK(service_close(part, &error));

    for (size_t i = 0; i < COUNT(units_of_first); i++)
        assign_unit(units_of_first[i], 1);
    for (size_t i = 0; i < COUNT(other_units_of_second); i++)
        assign_unit(other_units_of_second[i], 2);
    for (size_t i = 0; i < COUNT(counts_on_second); i++)
        plant_namespace(copy_of(far, 2), counts_on_second[i].name, counts_on_second[i].partitions);
    for (size_t i = 0; i < COUNT(topics_on_second); i++) {
        assign_unit(topics_on_second[i], 2);
        plant_topic(copy_of(far, 2), topics_on_second[i], '2');
    }
}

/* A router looks for a name on the shard of its own assignment, and then on that of its first component. */
static void expect_within_reach(const char *name)
{
    char top[WALRUS_NAME_MAX + 1];
    (void)snprintf(top, sizeof top, "%.*s", (int)strcspn(name, "/"), name);
    if (assigned_shard(name) != 1 && assigned_shard(top) != 1)
        fail_msg("the directory does not lead to '%s'", name);
}

static void expect_fate(struct service *part, const struct fate *fate)
{
    const char *name = fate->new_name != NULL ? fate->new_name : fate->name;
    const char letter[] = {(char)('a' + (fate - fates)), '\0'};
    if (fate->is_deleted)
        OK(service_topic_restore(part, name, 0, NULL, &error));
    if (strcmp(read_letters(part, name), letter) != 0)
        fail_msg("the backup's '%s' is not called '%s'", fate->name, name);
    expect_within_reach(name);
}

static void judge_names(void)
{
    static const char *const absent[] = {"taken", "n", "u", "renewed", "empty", "d.restored", "gone.restored"};
    struct walrus_node found;
    OK(prepare());
    struct service *part = open_part();
    for (size_t i = 0; i < COUNT(absent); i++)
        assert_false(has_name(part, absent[i]));
    assert_int_equal(assigned_shard("empty"), 0);
    for (size_t i = 0; i < COUNT(fates); i++)
        expect_fate(part, &fates[i]);
    for (size_t i = 0; i < COUNT(restored_counts); i++) {
        OK(service_lookup(part, restored_counts[i].name, &found, &error));
        assert_int_equal(found.partitions, restored_counts[i].partitions);
    }
    OK(service_close(part, &error));
}

void test_each_restored_name_gets_its_place(void **state)
{
    (void)state;
    set_up_names();
    judge_names();
}

/* Only the shards can tell which partitions exist, so the restore must wait for them. */
void test_a_restore_waits_for_an_unavailable_shard(void **state)
{
    (void)state;
    set_up_names();
    lagging_hide_shard(near, 2);
    FAILS(WALRUS_E_IO, prepare());
    lagging_show_shard(near, 2);
    judge_names();
}

void test_two_lost_shards_do_not_wait_for_each_other(void **state)
{
    (void)state;
    set_up_names();
    lagging_hide_shard(near, 2);
    near->node.layout.shards[2].awaits_restore = true;
    OK(prepare());

    struct service *part = open_part();
    assert_true(has_name(part, "copy/0") && has_name(part, "home/0") && has_name(part, "home.restored/1"));
    OK(service_close(part, &error));
}

/* Every shard has a namespace of this name, whatever the directory says about it. */
void test_a_restore_keeps_letters_in_transit(void **state)
{
    struct service *part = begin_part("part");
    (void)state;
    plant_topic(part, WALRUS_TRANSIT_NAMESPACE "/1", 'l');
    OK(service_close(part, &error));
    assign_unit(WALRUS_TRANSIT_NAMESPACE, 2);
    OK(prepare());

    part = open_part();
    assert_true(has_name(part, WALRUS_TRANSIT_NAMESPACE "/1"));
    OK(service_close(part, &error));
}

/* ---- interruptions ---- */

static bool is_replaced;

static void set_up_two_topics(void)
{
    struct service *part = begin_part("part");
    OK(service_undo_configure(part, &(struct walrus_undo_settings){0}, &error));
    plant_topic(part, "a", 'a');
    plant_topic(part, "taken", 't');
    OK(service_close(part, &error));
    assert_true(put_letter(far, "taken", '2'));
}

static void must_prepare(struct lagging_node *node)
{
    (void)node;
    OK(prepare());
}

static void create_again(struct lagging_node *node)
{
    is_replaced = put_letter(node, "a", '2');
}

static void judge_two_topics(void)
{
    const char *name = is_replaced ? "a.restored" : "a";
    struct service *part = open_part();
    assert_string_equal(read_letters(part, name), "a");
    assert_string_equal(read_letters(part, "taken.restored"), "t");
    assert_int_equal(assigned_shard(name), 1);
    assert_int_equal(assigned_shard("taken.restored"), 1);
    OK(service_close(part, &error));
}

static void judge_second_attempt(void)
{
    OK(prepare());
    judge_two_topics();
}

static void judge_first_attempt(void)
{
    struct walrus_undo_info undo;
    judge_two_topics();
    struct service *part = open_part();
    OK(service_undo_info(part, &undo, &error));
    assert_int_equal(undo.settings.time_ms, 0);
    OK(service_close(part, &error));
}

void test_an_interrupted_restore_loses_no_topic(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_PAUSE, set_up_two_topics, must_prepare, create_again, judge_first_attempt});
    race_run((struct race){MISHAP_LOST_REPLY | MISHAP_TIMEOUT, set_up_two_topics, try_to_prepare, create_again,
                           judge_second_attempt});
}

/* The recovered directory may lack names of shard 2, which the restore would otherwise claim. */
void test_a_restore_waits_for_a_recovered_directory(void **state)
{
    (void)state;
    set_up_two_topics();
    near->node.directory->recovery.generation_id = 7;
    near->node.layout.shards[2].group_id = 2;
    near->node.config.write_timeout_ms = 0;
    FAILS(WALRUS_E_IO, prepare());
    assert_int_equal(assigned_shard("a"), 0);
}

/* ---- labels, groups and ids ---- */

void test_a_restore_refuses_a_foreign_part(void **state)
{
    static const struct backup_part foreign[] = {
        {BACKUP_ID, CLUSTER_ID + 1, 1}, {BACKUP_ID, CLUSTER_ID, 2}, {BACKUP_ID + 1, CLUSTER_ID, 1}};
    (void)state;
    set_up_two_topics();
    place.backup_id = BACKUP_ID;
    for (size_t i = 0; i < COUNT(foreign); i++) {
        label_part(foreign[i]);
        FAILS(WALRUS_E_DAMAGED, prepare());
        assert_int_equal(assigned_shard("a"), 0);
    }

    /* A part of the same backup as the directory stays as it is. */
    label_part((struct backup_part){BACKUP_ID, CLUSTER_ID, 1});
    OK(prepare());
    struct service *part = open_part();
    assert_string_equal(read_letters(part, "taken"), "t");
    OK(service_close(part, &error));
}

void test_a_restore_revives_no_cursor_of_a_deleted_group(void **state)
{
    static const char *const names[] = {"deleted", "again", "live"};
    struct service *directory = copy_of(far, DIRECTORY_SHARD);
    struct service *part = begin_part("part");
    struct walrus_group_info group;
    (void)state;
    for (size_t i = 0; i < COUNT(names); i++) {
        OK(service_group_create(part, names[i], NULL, &error));
        OK(service_group_create(directory, names[i], NULL, &error));
    }
    OK(service_submit(part, &(struct mutation){MUTATION_OFFSETS_COMMIT, .name = "temporary"}, &error));
    OK(service_close(part, &error));
    OK(service_group_find(directory, "live", &group, &error));
    label_part((struct backup_part){BACKUP_ID, CLUSTER_ID, 1, group.id});

    OK(service_group_delete(directory, "deleted", &error));
    OK(service_group_delete(directory, "again", &error));
    OK(service_group_create(directory, "again", NULL, &error));
    OK(prepare());

    part = open_part();
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(part, "deleted", &group, &error));
    FAILS(WALRUS_E_NOT_FOUND, service_group_find(part, "again", &group, &error));
    OK(service_group_find(part, "live", &group, &error));
    OK(service_group_find(part, "temporary", &group, &error));
    OK(service_close(part, &error));
}

static uint64_t give_id(const char *name)
{
    struct walrus_node made;
    struct service *part = open_part();
    plant_topic(part, name, 'x');
    OK(service_lookup(part, name, &made, &error));
    OK(service_close(part, &error));
    return made.id;
}

static void set_up_empty_part(void)
{
    OK(service_close(begin_part("first"), &error));
}

/* An empty backup is restored three times, and the shard gives out a million ids before each loss. */
static void judge_ids(void)
{
    const uint64_t lost_count = 1000000;
    OK(prepare());
    uint64_t last_id = give_id("a");
    assert_true(last_id > lost_count);

    OK(prepare()); /* a further attempt must not use up the shard's ids */
    assert_true(give_id("b") < last_id + lost_count);

    for (char name[] = "2"; name[0] <= '3'; name[0]++) {
        OK(service_close(begin_part(name), &error));
        OK(prepare());
        const uint64_t id = give_id("a");
        assert_true(id > last_id + lost_count);
        last_id = id;
    }
}

void test_no_restore_gives_an_id_again(void **state)
{
    (void)state;
    race_run(
        (struct race){MISHAP_LOST_REPLY | MISHAP_TIMEOUT, set_up_empty_part, try_to_prepare, do_nothing, judge_ids});
}
