/*
 * The plan of `walrus copy --files` against a model of writers and rotators.
 *
 * Each log is rotated in one way, step by step, and a look can come between any two steps. Rotations can also come
 * between the listings of the logs' directory and of their olddir. In the end each log's topic must have its lines once
 * and in order, no other topic may exist, and nothing may have been reported. Three more tests only want a report for
 * each error. They destroy unsent lines, make all lines of a log equal, or save snapshots under the names of rotations.
 *
 * An argument gives the number of episodes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/tools/copy/file_world.h"

constexpr size_t WRITERS = 3;
constexpr unsigned STEPS = 150;

enum way {
    RENAME,
    LATE_WRITER,
    PACK,
    DELAYED_PACK,
    TRUNCATE,
    TRUNCATE_PACK,
    DATE,
    DATE_PACK,
    OLDDIR,
    TRUNCATE_OLDDIR,
    BY_TMP,
    RSYNC,
    WAYS
};

enum hardship { NO_HARDSHIP, EQUAL_LINES, SNAPSHOTS };

struct writer {
    char path[PATH_BYTES];
    enum way way;
    bool has_banner;
    unsigned step; /* of the rotation that is under way, or 0 */
    unsigned rotations;
    struct disk_file *open, *old, *copy, *open_when_settled;
    struct buffer written;
    bool is_reported; /* since its topic was last seen to be right */
};

static struct model {
    bool expires; /* a rotation ends by deleting the oldest one */
    enum hardship hardship;
    bool has_expired;     /* rotations were deleted */
    size_t settled_count; /* of the files, when the copy last came to rest */
    struct writer writers[WRITERS];
    unsigned reports;
    struct plan_report last_report;
} model;

static uint64_t first_seed;
static uint64_t episodes = 150;

/* ---- writers and rotators ---- */

static void put(struct writer *writer, struct disk_file *file, const char *text, size_t length)
{
    disk_append(file, text, length);
    buffer_append(&writer->written, text, length);
}

static void write_lines(struct writer *writer, struct disk_file *file)
{
    struct buffer text = {};

    if (writer->has_banner && disk_status(file)->size == 0)
        put(writer, file, "time,value\n", strlen("time,value\n"));
    for (uint64_t count = chance(10) ? 400 : random_between(&world.random, 1, 3); count > 0; count--) {
        buffer_printf(&text, "%s %zu\n", writer->path,
                      model.hardship == EQUAL_LINES ? 0 : writer->written.length + text.length);
    }
    put(writer, file, text.chars, text.length);
    buffer_free(&text);
}

static void shift(const char *base, unsigned highest)
{
    char path[PATH_BYTES + 16];

    for (unsigned i = 2 * highest + 1; i >= 2; i--) {
        (void)snprintf(path, sizeof path, "%s.%u%s", base, i / 2, i % 2 != 0 ? ".zst" : "");
        if (disk_find(path) != nullptr)
            disk_rename(disk_find(path), "%s.%u%s", base, i / 2 + 1, i % 2 != 0 ? ".zst" : "");
    }
}

/* The steps 0 to 3 of a compressor. True after the last. */
static bool pack(struct writer *writer, struct disk_file *plain, unsigned step)
{
    if (step == 0)
        disk_rename(writer->copy = disk_create(""), "%s.zst", plain->path);
    else if (step < 3)
        disk_copy(plain, writer->copy, true, step == 2);
    else
        disk_delete(plain);
    return step == 3;
}

static bool has_olddir(const struct writer *writer)
{
    return writer->way == OLDDIR || writer->way == TRUNCATE_OLDDIR;
}

/* True after the last step. */
static bool rotate_by_copy(struct writer *writer, unsigned step)
{
    char base[2 * PATH_BYTES];

    (void)snprintf(base, sizeof base, has_olddir(writer) ? "/l/old/%s" : "/l/%s", basename(writer->path));
    if (step == 0) {
        shift(base, writer->rotations);
        disk_rename(writer->old = disk_create(""), writer->way == RSYNC ? "/hidden" : "%s.1", base);
    } else if (step < 3) {
        disk_copy(writer->open, writer->old, false, step == 2);
    } else if (step == 3 && writer->way == RSYNC) {
        disk_rename(writer->open = writer->old, "%s", writer->path);
    } else if (step == 3) {
        disk_truncate(writer->open);
    }
    return writer->way == TRUNCATE_PACK ? step > 3 && pack(writer, writer->old, step - 4) : step == 3;
}

static bool rotate_by_name(struct writer *writer, unsigned step)
{
    const int stem = (int)(strlen(writer->path) - strlen(".log"));
    char base[2 * PATH_BYTES];

    (void)snprintf(base, sizeof base, has_olddir(writer) ? "/l/old/%s" : "/l/%s", basename(writer->path));
    if (step == 0) {
        shift(base, writer->rotations);
        writer->old = writer->open;
        if (writer->way == DATE || writer->way == DATE_PACK)
            disk_rename(writer->old, "%.*s-2027-01-01T%06u.log", stem, writer->path, writer->rotations);
        else
            disk_rename(writer->old, writer->way == BY_TMP ? "%s.tmp" : "%s.1", base);
        return false;
    }
    if (step == 1) {
        struct disk_file *next = disk_create(writer->path);

        if (writer->way == LATE_WRITER)
            write_lines(writer, writer->old);
        writer->open = next;
        (void)snprintf(base, sizeof base, "%s.2", writer->path);
        writer->old = writer->way == DELAYED_PACK ? disk_find(base) : writer->old;
        return writer->old == nullptr || !(writer->way == BY_TMP || writer->way == PACK ||
                                           writer->way == DELAYED_PACK || writer->way == DATE_PACK);
    }
    if (writer->way != BY_TMP)
        return pack(writer, writer->old, step - 2);
    if (step == 2)
        disk_rename(writer->copy = disk_create(""), "%s.1", base);
    else if (step < 5)
        disk_copy(writer->old, writer->copy, false, step == 4);
    else
        disk_delete(writer->old);
    return step == 5;
}

/* A snapshot of a single line counts as a rotation with only a banner, so the file gets two lines first. */
static void save_snapshot(struct writer *writer)
{
    write_lines(writer, writer->open);
    write_lines(writer, writer->open);
    struct disk_file *snapshot = disk_create("");
    disk_copy(writer->open, snapshot, false, true);
    disk_rename(snapshot, "%s.%zu", writer->path, 20'270'000 + world.file_count);
    world.now_ns += FILE_REST_NS;
}

/* Deletes the oldest rotation, if the copy has come to rest with it and with two later ones. */
static void expire(const struct writer *writer)
{
    struct disk_file *oldest = nullptr;
    unsigned count = 0;

    for (struct disk_file *file = world.files; file < world.files + model.settled_count; file++) {
        if (file->maker != writer || file->path[0] == '\0' || file == writer->open_when_settled)
            continue;
        count++;
        oldest = oldest != nullptr ? oldest : file;
    }
    if (count > 2) {
        disk_delete(oldest);
        model.has_expired = true;
    }
}

static void take_step(struct writer *writer)
{
    const bool copies = writer->way == TRUNCATE || writer->way == TRUNCATE_PACK || writer->way == TRUNCATE_OLDDIR ||
                        writer->way == RSYNC;

    world.actor = writer;
    if (model.hardship == SNAPSHOTS && writer->step == 0 && chance(5))
        save_snapshot(writer);
    /* What is written between the end of a copy and the truncation is in no file. */
    if ((writer->step != 3 || !copies) && chance(writer->step == 0 ? 70 : 30)) {
        write_lines(writer, writer->open);
    } else if ((copies ? rotate_by_copy : rotate_by_name)(writer, writer->step++)) {
        writer->step = 0;
        writer->rotations++;
        if (model.expires)
            expire(writer);
    }
}

/* ---- the copier ---- */

static void hear(const struct plan_report *report)
{
    /* A short file that was replaced and then written looks like a log's next file with the same banner. */
    const enum way way = report->log < WRITERS ? model.writers[report->log].way : WAYS;
    /* And the first copy of NAME.tmp looks like a new rotation with the lines of the only other one. */
    const bool is_fair = (report->kind == REPORT_SAME_BANNER && way == RSYNC) ||
                         (report->kind == REPORT_MAY_HAVE_EXPIRED && way == BY_TMP);
    const bool is_hint = report->kind == REPORT_WRITER_STAYED || report->kind == REPORT_OLDEST_ROTATION;

    if (report->log < WRITERS)
        model.writers[report->log].is_reported = true;
    if (!is_fair && !(is_hint && model.has_expired)) {
        model.reports++;
        model.last_report = *report;
    }
}

/* Up to three rotations into the olddir come between the two directories of a listing. */
static void tear_listing(void)
{
    struct writer *writer = &model.writers[random_below(&world.random, WRITERS)];
    const uint64_t rotations = writer->rotations + random_between(&world.random, 1, 3);

    while (has_olddir(writer) && writer->rotations < rotations)
        take_step(writer);
}

/* The writers pause after a few listings, because the plan trusts a listing once it has asked for too many. */
static void look(bool may_stop)
{
    copier_begin_run();
    for (unsigned i = 0; copier_look(may_stop, may_stop && i < 3 && chance(20) ? tear_listing : nullptr); i++) {
        assert_true(i < 10);
        if (may_stop && i < 3 && chance(30))
            take_step(&model.writers[random_below(&world.random, WRITERS)]);
    }
}

static void run_until_stopped(void)
{
    look(true);
}

/* A copy gets its row from the plan after the one that has sent its original. */
static void run_to_end(void)
{
    look(false);
    look(false);
}

/* ---- episodes ---- */

static void settle(void)
{
    for (struct writer *writer = model.writers; writer < model.writers + WRITERS; writer++) {
        while (writer->step != 0)
            take_step(writer);
    }
    for (unsigned i = 0; i < 3; i++) {
        world.now_ns += 2 * FILE_REST_NS;
        look(false);
    }
    model.settled_count = world.file_count;
    for (size_t i = 0; i < WRITERS; i++) {
        struct writer *writer = &model.writers[i];

        writer->open_when_settled = writer->open;
        if (world.topics[i].length == writer->written.length)
            writer->is_reported = false;
        else if (!writer->is_reported)
            fail_msg("seed %ju: %s, rotated in way %d, has %zu bytes for %zu, and no report", (uintmax_t)world.seed,
                     writer->path, writer->way, world.topics[i].length, writer->written.length);
    }
}

static void run_episode(uint64_t seed, enum hardship hardship)
{
    static const char *const paths[WRITERS] = {"/l/web.8001.log", "/l/web.8002.log", "/l/web.log"};

    for (size_t i = 0; i < WRITERS; i++)
        buffer_free(&model.writers[i].written);
    world_begin(seed, hear);
    model = (struct model){.hardship = hardship};
    world.matches_all = chance(50);
    world.follows = chance(50);
    model.expires = chance(50);
    world.has_births = chance(70);
    world.reuses_ids = !world.has_births && hardship == NO_HARDSHIP;
    for (size_t i = 0; i < WRITERS; i++) {
        struct writer *writer = &model.writers[i];

        world.actor = writer;
        *writer = (struct writer){.way = (enum way)random_below(&world.random, WAYS),
                                  .has_banner = chance(50),
                                  .open = disk_create(paths[i])};
        (void)snprintf(writer->path, PATH_BYTES, "%s", paths[i]);
        copier_name_log(paths[i]);
        world.has_olddir_time[i] = writer->way == TRUNCATE_OLDDIR;
        /* An empty file that is replaced is reported, because nothing shows that it has stayed empty. */
        if (writer->way == RSYNC)
            write_lines(writer, writer->open);
    }
    settle();
    const unsigned look_percent = chance(50) ? 5 : 50;
    for (unsigned i = 0; i < STEPS; i++) {
        take_step(&model.writers[random_below(&world.random, WRITERS)]);
        if (chance(look_percent))
            (hardship == SNAPSHOTS ? run_to_end : run_until_stopped)();
        if (chance(3))
            settle();
    }
    settle();
}

static void each_line_arrives_once_and_in_order([[maybe_unused]] void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + episodes; seed++) {
        run_episode(seed, NO_HARDSHIP);
        for (size_t i = 0; i < world.log_count; i++) {
            const struct buffer *wanted = i < WRITERS ? &model.writers[i].written : &(struct buffer){};
            const struct buffer *got = &world.topics[i];

            if (got->length != wanted->length ||
                (got->length > 0 && memcmp(got->bytes, wanted->bytes, got->length) != 0))
                fail_msg("seed %ju: %s, rotated in way %d, has %zu bytes for %zu, or another order", (uintmax_t)seed,
                         world.paths[i], i < WRITERS ? (int)model.writers[i].way : -1, got->length, wanted->length);
        }
        if (model.reports > 0)
            fail_msg("seed %ju: a false report of the kind %d for %s, rotated in way %d", (uintmax_t)seed,
                     model.last_report.kind, world.paths[model.last_report.log],
                     model.writers[model.last_report.log % WRITERS].way);
    }
}

static void equal_lines_arrive_or_are_reported([[maybe_unused]] void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + episodes / 2; seed++)
        run_episode(seed, EQUAL_LINES);
}

static void snapshots_are_left_out_or_reported([[maybe_unused]] void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + episodes / 3; seed++)
        run_episode(seed, SNAPSHOTS);
}

static void each_loss_is_reported([[maybe_unused]] void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + episodes / 3; seed++) {
        run_episode(seed, NO_HARDSHIP);
        struct writer *writer = &model.writers[0];
        write_lines(writer, writer->open);
        settle();
        write_lines(writer, writer->open);
        disk_delete(writer->open);
        if (chance(50))
            write_lines(writer, disk_create(writer->path));
        settle();
        if (model.reports != 1)
            fail_msg("seed %ju: %u reports of one loss", (uintmax_t)seed, model.reports);
    }
}

static void rows_leave_with_their_files([[maybe_unused]] void **state)
{
    run_episode(first_seed, NO_HARDSHIP);
    model.has_expired = true;
    for (struct disk_file *file = world.files; file < world.files + world.file_count; file++) {
        if (file != model.writers[0].open && file != model.writers[1].open && file != model.writers[2].open)
            disk_delete(file);
    }
    settle();
    world.now_ns += FILE_DAY_NS;
    settle();
    for (size_t i = 0; i < WRITERS; i++)
        assert_int_equal(world.logs[i].row_count, 1);
    assert_int_equal(model.reports, 0);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_line_arrives_once_and_in_order), cmocka_unit_test(equal_lines_arrive_or_are_reported),
        cmocka_unit_test(snapshots_are_left_out_or_reported), cmocka_unit_test(each_loss_is_reported),
        cmocka_unit_test(rows_leave_with_their_files)};

    episodes = argc > 1 ? strtoull(argv[1], nullptr, 10) : episodes;
    first_seed = test_seed();
    (void)printf("seed %ju\n", (uintmax_t)first_seed);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
