/*
 * The plan of `walrus copy --files` against a model of writers and rotators.
 *
 * Each log is rotated in one way, step by step, and a look can come between any two steps. Rotations can also come
 * between the listings of the logs' directory and of their olddir. The files are memfds with made-up names, identities
 * and times, and the real reader reads them. The sender stops after any number of lines, and may then leave them
 * uncounted, as after a kill. In the end each log's topic must have its lines once and in order, no other topic may
 * exist, and nothing may have been reported. Three more tests only want a report for each error. They destroy unsent
 * lines, make all lines of a log equal, or save snapshots under the names of rotations.
 *
 * An argument gives the number of episodes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zstd.h>

#include <cmocka.h>

#include "tests/support/random.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/file_plan.h"
#include "tools/copy/file_reader.h"

constexpr size_t FILES_MAX = 512;
constexpr size_t PATH_BYTES = 96;
constexpr size_t WRITERS = 3;
constexpr unsigned STEPS = 150;
constexpr uint64_t MS = 1'000'000;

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

struct disk_file {
    struct source_file source;
    char path[PATH_BYTES];       /* "" once it is deleted */
    const struct writer *writer; /* whose step has made it */
};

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

static struct world {
    uint64_t seed;
    struct random_source random;
    uint64_t now_ns;
    uint64_t olddir_ns; /* when a name in it has last changed */
    bool matches_all;   /* the argument is the directory, and not the logs' names */
    bool follows;
    bool expires; /* a rotation ends by deleting the oldest one */
    enum hardship hardship;
    bool has_expired; /* rotations were deleted */
    bool has_births;  /* otherwise a new file of another log may get the identity of the last deleted one */
    uint64_t free_id;
    const struct writer *actor, *freer;
    struct disk_file files[FILES_MAX];
    size_t file_count;
    size_t settled_count; /* when the copy last came to rest */
    struct writer writers[WRITERS];
    /* The first logs are those of the writers. */
    struct ledger_log logs[FILES_MAX];
    struct buffer topics[FILES_MAX];
    char paths[FILES_MAX][PATH_BYTES];
    size_t log_count;
    unsigned reports;
    struct plan_report last_report;
} world;

static uint64_t first_seed;
static uint64_t episodes = 150;

static bool chance(unsigned percent)
{
    return random_percent(&world.random, percent);
}

/* ---- the disk ---- */

static struct file_status *status_of(struct disk_file *file)
{
    file->source.has_text[0] = file->source.has_text[1] = false;
    return &file->source.listed.status;
}

static uint64_t tick(void)
{
    return world.now_ns += MS;
}

static struct disk_file *find(const char *path)
{
    for (struct disk_file *file = world.files; file < world.files + world.file_count; file++) {
        if (strcmp(file->path, path) == 0)
            return file;
    }
    return nullptr;
}

[[gnu::format(printf, 2, 3)]] static void name(struct disk_file *file, const char *format, ...)
{
    char path[PATH_BYTES];
    va_list arguments;

    va_start(arguments);
    (void)vsnprintf(path, sizeof path, format, arguments);
    va_end(arguments);
    if (path[0] == '\0' && file->path[0] != '\0' && !world.has_births && world.hardship == NO_HARDSHIP) {
        world.free_id = status_of(file)->id;
        world.freer = world.actor;
    }
    if (path[0] != '\0' && find(path) != nullptr)
        find(path)->path[0] = '\0';
    memcpy(file->path, path, sizeof path);
    status_of(file)->changed_ns = tick();
    world.olddir_ns = strstr(path, "/old/") != nullptr ? world.now_ns : world.olddir_ns;
}

static struct disk_file *create(const char *path)
{
    assert_true(world.file_count < FILES_MAX);
    struct disk_file *file = &world.files[world.file_count++];
    const uint64_t now_ns = tick();

    *file = (struct disk_file){
        {.listed.status = {world.free_id != 0 && world.freer != world.actor ? world.free_id : world.file_count, 1, 0,
                           world.has_births ? now_ns : 0, now_ns},
         .fd = memfd_create("log", 0)},
        .writer = world.actor};
    world.free_id = 0;
    name(file, "%s", path);
    return file;
}

static void append(struct disk_file *file, const void *bytes, size_t length)
{
    struct file_status *status = status_of(file);

    assert_int_equal(pwrite(file->source.fd, bytes, length, (off_t)status->size), length);
    status->size += length;
    status->modified_ns = status->changed_ns = tick();
}

/* Adds the rest of the text or of its archive, or only half of that. A whole archive gets the time of the text. */
static void copy(struct disk_file *from, struct disk_file *to, bool packs, bool is_whole)
{
    static char text[1 << 20];
    static char packed[ZSTD_COMPRESSBOUND(sizeof text)];
    size_t length = (size_t)pread(from->source.fd, text, sizeof text, 0);
    const size_t done = status_of(to)->size;

    assert_true(length < sizeof text);
    length = packs ? ZSTD_compress(packed, sizeof packed, text, length, 1) : length;
    /* The first write of a compressor has at least its header. */
    const size_t end = is_whole ? length : packs && length < 32 ? 0 : length / 2;
    if (end > done)
        append(to, (packs ? packed : text) + done, end - done);
    if (packs && is_whole)
        status_of(to)->modified_ns = status_of(from)->modified_ns;
}

/* ---- writers and rotators ---- */

static void put(struct writer *writer, struct disk_file *file, const char *text, size_t length)
{
    append(file, text, length);
    buffer_append(&writer->written, text, length);
}

static void write_lines(struct writer *writer, struct disk_file *file)
{
    struct buffer text = {};

    if (writer->has_banner && status_of(file)->size == 0)
        put(writer, file, "time,value\n", strlen("time,value\n"));
    for (uint64_t count = chance(10) ? 400 : random_between(&world.random, 1, 3); count > 0; count--) {
        buffer_printf(&text, "%s %zu\n", writer->path,
                      world.hardship == EQUAL_LINES ? 0 : writer->written.length + text.length);
    }
    put(writer, file, text.chars, text.length);
    buffer_free(&text);
}

static void shift(const char *base, unsigned highest)
{
    char path[PATH_BYTES + 16];

    for (unsigned i = 2 * highest + 1; i >= 2; i--) {
        (void)snprintf(path, sizeof path, "%s.%u%s", base, i / 2, i % 2 != 0 ? ".zst" : "");
        if (find(path) != nullptr)
            name(find(path), "%s.%u%s", base, i / 2 + 1, i % 2 != 0 ? ".zst" : "");
    }
}

/* The steps 0 to 3 of a compressor. True after the last. */
static bool pack(struct writer *writer, struct disk_file *plain, unsigned step)
{
    if (step == 0)
        name(writer->copy = create(""), "%s.zst", plain->path);
    else if (step < 3)
        copy(plain, writer->copy, true, step == 2);
    else
        name(plain, "%s", "");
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
        name(writer->old = create(""), writer->way == RSYNC ? "/hidden" : "%s.1", base);
    } else if (step < 3) {
        copy(writer->open, writer->old, false, step == 2);
    } else if (step == 3 && writer->way == RSYNC) {
        name(writer->open = writer->old, "%s", writer->path);
    } else if (step == 3) {
        assert_int_equal(ftruncate(writer->open->source.fd, 0), 0);
        status_of(writer->open)->size = 0;
        status_of(writer->open)->modified_ns = status_of(writer->open)->changed_ns = tick();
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
            name(writer->old, "%.*s-2027-01-01T%06u.log", stem, writer->path, writer->rotations);
        else
            name(writer->old, writer->way == BY_TMP ? "%s.tmp" : "%s.1", base);
        return false;
    }
    if (step == 1) {
        struct disk_file *next = create(writer->path);

        if (writer->way == LATE_WRITER)
            write_lines(writer, writer->old);
        writer->open = next;
        (void)snprintf(base, sizeof base, "%s.2", writer->path);
        writer->old = writer->way == DELAYED_PACK ? find(base) : writer->old;
        return writer->old == nullptr || !(writer->way == BY_TMP || writer->way == PACK ||
                                           writer->way == DELAYED_PACK || writer->way == DATE_PACK);
    }
    if (writer->way != BY_TMP)
        return pack(writer, writer->old, step - 2);
    if (step == 2)
        name(writer->copy = create(""), "%s.1", base);
    else if (step < 5)
        copy(writer->old, writer->copy, false, step == 4);
    else
        name(writer->old, "%s", "");
    return step == 5;
}

/* A snapshot of a single line counts as a rotation with only a banner, so the file gets two lines first. */
static void save_snapshot(struct writer *writer)
{
    write_lines(writer, writer->open);
    write_lines(writer, writer->open);
    struct disk_file *snapshot = create("");
    copy(writer->open, snapshot, false, true);
    name(snapshot, "%s.%zu", writer->path, 20'270'000 + world.file_count);
    world.now_ns += FILE_REST_NS;
}

/* Deletes the oldest rotation, if the copy has come to rest with it and with two later ones. */
static void expire(const struct writer *writer)
{
    struct disk_file *oldest = nullptr;
    unsigned count = 0;

    for (struct disk_file *file = world.files; file < world.files + world.settled_count; file++) {
        if (file->writer != writer || file->path[0] == '\0' || file == writer->open_when_settled)
            continue;
        count++;
        oldest = oldest != nullptr ? oldest : file;
    }
    if (count > 2) {
        name(oldest, "%s", "");
        world.has_expired = true;
    }
}

static void take_step(struct writer *writer)
{
    const bool copies = writer->way == TRUNCATE || writer->way == TRUNCATE_PACK || writer->way == TRUNCATE_OLDDIR ||
                        writer->way == RSYNC;

    world.actor = writer;
    if (world.hardship == SNAPSHOTS && writer->step == 0 && chance(5))
        save_snapshot(writer);
    /* What is written between the end of a copy and the truncation is in no file. */
    if ((writer->step != 3 || !copies) && chance(writer->step == 0 ? 70 : 30)) {
        write_lines(writer, writer->open);
    } else if ((copies ? rotate_by_copy : rotate_by_name)(writer, writer->step++)) {
        writer->step = 0;
        writer->rotations++;
        if (world.expires)
            expire(writer);
    }
}

/* ---- the copier ---- */

static void want_log(const char *path)
{
    const size_t bytes = name_unpacked_bytes(path);

    for (size_t i = 0; i < world.log_count; i++) {
        if (strlen(world.paths[i]) == bytes && strncmp(world.paths[i], path, bytes) == 0)
            return;
    }
    (void)snprintf(world.paths[world.log_count], PATH_BYTES, "%.*s", (int)bytes, path);
    world.logs[world.log_count] =
        (struct ledger_log){world.paths[world.log_count], .directory = "", .standing = LOG_NEW, .is_searched = true};
    world.log_count++;
}

static void list_directory(struct file_listing *listing, const char *directory)
{
    const size_t first = random_below(&world.random, world.file_count);

    for (size_t i = 0; i < world.file_count; i++) {
        struct disk_file *file = &world.files[(first + i) % world.file_count];
        struct listed_file *listed = &file->source.listed;

        if (strncmp(file->path, directory, strlen(directory)) != 0 ||
            basename(file->path) != file->path + strlen(directory))
            continue;
        bool is_matched = world.matches_all;
        for (size_t k = 0; k < WRITERS; k++)
            is_matched |= strcmp(file->path, world.writers[k].path) == 0;
        struct listed_name *other = listed->names;
        listed->names = calloc(1, sizeof *listed->names + PATH_BYTES);
        *listed->names = (struct listed_name){.next = other, listed, is_matched ? NAME_MATCHED : NAME_NEAR};
        memcpy(listed->names->path, file->path, PATH_BYTES);
        HASH_ADD_KEYPTR(hh, listing->names, listed->names->path, strlen(file->path), listed->names);
        if (is_matched)
            want_log(file->path);
        if (other != nullptr)
            continue;
        /* NOLINTNEXTLINE(clang-analyzer-security.PointerSub): the table measures the offset of its handle */
        HASH_ADD(hh, listing->files, status.id, sizeof(uint64_t), listed);
        listed->number = HASH_COUNT(listing->files);
    }
}

/* A torn listing has up to three rotations into the olddir between its two directories, which come in any order. */
static void list(struct file_listing *listing, bool is_torn)
{
    static const char *const directories[] = {"/l/", "/l/old/"};
    struct writer *writer = &world.writers[random_below(&world.random, WRITERS)];
    const bool is_reversed = chance(50);

    list_directory(listing, directories[is_reversed]);
    const uint64_t rotations = writer->rotations + random_between(&world.random, 1, 3);
    while (is_torn && has_olddir(writer) && writer->rotations < rotations)
        take_step(writer);
    list_directory(listing, directories[!is_reversed]);
}

static void free_listing(struct file_listing *listing)
{
    HASH_CLEAR(hh, listing->names);
    for (struct listed_file *file = listing->files; file != nullptr; file = file->hh.next) {
        for (struct listed_name *first; (first = file->names) != nullptr; free(first))
            file->names = first->next;
    }
    HASH_CLEAR(hh, listing->files);
}

/* False if it has stopped early. */
static bool send_row(const struct file_listing *listing, struct ledger_row *row, struct buffer *topic, bool may_stop)
{
    const struct listed_file *file = nullptr;
    const bool stops = may_stop && chance(15);
    struct copy_load load = {};
    struct file_reader reader;

    HASH_FIND(hh, listing->files, &row->id, sizeof row->id, file);
    if (file == nullptr || row->file == 0 || row->state > ROW_ROTATED ||
        (row->is_finished && row->size == file->status.size))
        return true;
    assert_int_equal(row->uncounted, 0);
    file_reader_open(&reader, file);
    if (row->mark.first_bytes == 0)
        (void)file_mark_start(&reader, &row->mark, false);
    struct file_mark mark = row->mark;
    uint64_t count = 0;
    for (uint64_t most = stops ? random_below(&world.random, 4) : UINT64_MAX; count < most && mark.first_bytes > 0;
         count++) {
        copy_load_clear(&load);
        if (file_take_lines(&reader, &mark, 1, false, &load) == 0)
            break;
        buffer_printf(topic, "%.*s\n", (int)load.bytes.length, load.bytes.chars);
    }
    const bool is_killed = may_stop && chance(30);
    row->size = file->status.size;
    row->modified_ns = file->status.modified_ns;
    row->is_finished = !stops && !(is_killed && count > 0) && (reader.unpacker != nullptr || mark.offset == row->size);
    row->uncounted = is_killed ? count : 0;
    row->mark = is_killed ? row->mark : mark;
    file_reader_close(&reader);
    copy_load_free(&load);
    return !stops && !is_killed;
}

/* Returns whether the plan wants another listing at once. */
static bool look_once(bool may_stop, bool is_torn)
{
    struct file_listing listing = {};
    struct file_plan plan;
    bool lacks_listing = false;

    list(&listing, is_torn);
    for (size_t i = 0; i < WRITERS; i++)
        world.logs[i].olddir_ns = world.writers[i].way == TRUNCATE_OLDDIR ? world.olddir_ns : 0;
    assert_true(file_plan_make(
        &(struct plan_input){world.logs, world.log_count, &listing, &file_texts_on_disk, tick(), world.follows},
        &plan));
    for (const struct plan_report *report = plan.reports; report < plan.reports + plan.report_count; report++) {
        /* A short file that was replaced and then written looks like a log's next file with the same banner. */
        const enum way way = report->log < WRITERS ? world.writers[report->log].way : WAYS;
        /* And the first copy of NAME.tmp looks like a new rotation with the lines of the only other one. */
        const bool is_fair = (report->kind == REPORT_SAME_BANNER && way == RSYNC) ||
                             (report->kind == REPORT_MAY_HAVE_EXPIRED && way == BY_TMP);
        const bool is_hint = report->kind == REPORT_WRITER_STAYED || report->kind == REPORT_OLDEST_ROTATION;

        if (!plan.logs[report->log].is_held && report->log < WRITERS)
            world.writers[report->log].is_reported = true;
        if (!plan.logs[report->log].is_held && !is_fair && !(is_hint && world.has_expired)) {
            world.reports++;
            world.last_report = *report;
        }
    }
    for (size_t i = 0; i < world.log_count; i++) {
        struct ledger_log *log = &world.logs[i];
        struct log_plan *own = &plan.logs[i];

        log->notes = own->notes;
        lacks_listing |= own->lacks_listing;
        if (own->is_held || (own->row_count == 0 && log->standing == LOG_NEW))
            continue;
        free((void *)log->rows);
        log->rows = own->rows;
        log->row_count = own->row_count;
        log->standing = LOG_OURS;
        for (size_t k = 0; k < own->row_count && send_row(&listing, &own->rows[k], &world.topics[i], may_stop); k++)
            continue;
        own->rows = nullptr;
    }
    file_plan_free(&plan);
    free_listing(&listing);
    return lacks_listing;
}

/* The writers pause after a few listings, because the plan trusts a listing once it has asked for too many. */
static void look(bool may_stop)
{
    while (world.log_count > WRITERS && world.logs[world.log_count - 1].standing == LOG_NEW)
        world.log_count--;
    for (unsigned i = 0; look_once(may_stop, may_stop && i < 3 && chance(20)); i++) {
        assert_true(i < 10);
        if (may_stop && i < 3 && chance(30))
            take_step(&world.writers[random_below(&world.random, WRITERS)]);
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
    for (struct writer *writer = world.writers; writer < world.writers + WRITERS; writer++) {
        while (writer->step != 0)
            take_step(writer);
    }
    for (unsigned i = 0; i < 3; i++) {
        world.now_ns += 2 * FILE_REST_NS;
        look(false);
    }
    world.settled_count = world.file_count;
    for (size_t i = 0; i < WRITERS; i++) {
        struct writer *writer = &world.writers[i];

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

    for (size_t i = 0; i < FILES_MAX; i++) {
        if (i < world.file_count)
            close(world.files[i].source.fd);
        if (i < WRITERS)
            buffer_free(&world.writers[i].written);
        free((void *)world.logs[i].rows);
        buffer_free(&world.topics[i]);
    }
    world = (struct world){seed, {seed}, UINT64_C(1'800'000'000) * FILE_SECOND_NS, .hardship = hardship};
    world.matches_all = chance(50);
    world.follows = chance(50);
    world.expires = chance(50);
    world.has_births = chance(70);
    for (size_t i = 0; i < WRITERS; i++) {
        struct writer *writer = &world.writers[i];

        world.actor = writer;
        *writer = (struct writer){
            .way = (enum way)random_below(&world.random, WAYS), .has_banner = chance(50), .open = create(paths[i])};
        (void)snprintf(writer->path, PATH_BYTES, "%s", paths[i]);
        want_log(paths[i]);
        /* An empty file that is replaced is reported, because nothing shows that it has stayed empty. */
        if (writer->way == RSYNC)
            write_lines(writer, writer->open);
    }
    settle();
    const unsigned look_percent = chance(50) ? 5 : 50;
    for (unsigned i = 0; i < STEPS; i++) {
        take_step(&world.writers[random_below(&world.random, WRITERS)]);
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
            const struct buffer *wanted = i < WRITERS ? &world.writers[i].written : &(struct buffer){};
            const struct buffer *got = &world.topics[i];

            if (got->length != wanted->length ||
                (got->length > 0 && memcmp(got->bytes, wanted->bytes, got->length) != 0))
                fail_msg("seed %ju: %s, rotated in way %d, has %zu bytes for %zu, or another order", (uintmax_t)seed,
                         world.paths[i], i < WRITERS ? (int)world.writers[i].way : -1, got->length, wanted->length);
        }
        if (world.reports > 0)
            fail_msg("seed %ju: a false report of the kind %d for %s, rotated in way %d", (uintmax_t)seed,
                     world.last_report.kind, world.paths[world.last_report.log],
                     world.writers[world.last_report.log % WRITERS].way);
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
        struct writer *writer = &world.writers[0];
        write_lines(writer, writer->open);
        settle();
        write_lines(writer, writer->open);
        name(writer->open, "%s", "");
        if (chance(50))
            write_lines(writer, create(writer->path));
        settle();
        if (world.reports != 1)
            fail_msg("seed %ju: %u reports of one loss", (uintmax_t)seed, world.reports);
    }
}

static void rows_leave_with_their_files([[maybe_unused]] void **state)
{
    run_episode(first_seed, NO_HARDSHIP);
    world.has_expired = true;
    for (struct disk_file *file = world.files; file < world.files + world.file_count; file++) {
        if (file != world.writers[0].open && file != world.writers[1].open && file != world.writers[2].open)
            name(file, "%s", "");
    }
    settle();
    world.now_ns += FILE_DAY_NS;
    settle();
    for (size_t i = 0; i < WRITERS; i++)
        assert_int_equal(world.logs[i].row_count, 1);
    assert_int_equal(world.reports, 0);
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
