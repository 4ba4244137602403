/*
 * The plan of `walrus copy --files` against the history of one log over many days.
 *
 * Each episode combines a kind of text with a way to rotate, as scripts do it, and with what an operator does by hand.
 * Runs come only between whole rotations, and no file is destroyed before a run has seen it. Each run must send exactly
 * the new lines, or say something. Only a copy by hand, or an earlier error, may lead to a repeat or another order that
 * is not mentioned. Lines that differ, in files whose names the rules know, must always be right. If they have times
 * and their files keep theirs, they get no message.
 *
 * An argument gives the number of episodes. For a single one, each step is printed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include <cmocka.h>

#include "tests/tools/copy/file_world.h"
#include "tools/copy/copy_names.h"

#define LOG "/l/app.log"

constexpr unsigned DAYS = 10;
constexpr unsigned KEPT_MAX = 4;

enum text { TIMED, NUMBERED, EQUAL, TWO_TEXTS, FIXED_DATE, TEXTS };
enum naming { BY_NUMBER, BY_DATE, IN_OLDDIR, AS_OLD, AS_BAK, NAMINGS };
enum packing { UNPACKED, PACKED, DELAYED, PACKINGS };
enum chore { NO_CHORE, SNAPSHOT, BACKUP, RESTORE, REPACK, CHORES };

static struct history {
    enum text text;
    unsigned banner_lines;
    unsigned lines_at_once;
    enum naming naming;
    enum packing packing;
    enum chore chore;
    bool truncates;   /* the log is copied and truncated, and not renamed */
    bool copies;      /* rotations get their next numbers by cp */
    bool keeps_times; /* cp and the compressor do */
    bool is_lazy;     /* the log is created with its first line, and rotated only if it has one */
    unsigned kept;
    unsigned first_day; /* of the copy */

    unsigned day;
    struct disk_file *live;
    struct disk_file *rotations[KEPT_MAX + 1]; /* the newest first */
    struct disk_file *expired;                 /* has no name, and was called `expired_path` */
    char expired_path[PATH_BYTES];
    unsigned unseen; /* rotations since the last run */
    unsigned lines;
    struct buffer unsent;
    bool is_reported; /* by this run */
    bool was_wrong;
    size_t missing_bytes; /* that a run has reported. They may still come */
} history;

static uint64_t first_seed;
static uint64_t episodes = 1500;

[[gnu::format(printf, 1, 2)]] static void trace(const char *format, ...)
{
    va_list arguments;

    va_start(arguments);
    if (episodes == 1)
        (void)vprintf(format, arguments);
    va_end(arguments);
}

/* ---- the writer ---- */

static void put(const struct buffer *text)
{
    disk_append(history.live, text->chars, text->length);
    buffer_append(&history.unsent, text->chars, text->length);
    trace("write %zu bytes: %.*s\n", text->length, (int)strcspn(text->chars, "\n"), text->chars);
}

static void write_banner(void)
{
    struct buffer text = {};

    for (unsigned i = 0; i < history.banner_lines; i++)
        buffer_printf(&text, "# line %u of the banner\n", i);
    if (text.length > 0)
        put(&text);
    buffer_free(&text);
}

static void write_lines(void)
{
    const char *word = history.text == TWO_TEXTS && chance(50) ? "failed" : "ok";
    const time_t now_s = (time_t)(world.now_ns / FILE_SECOND_NS);
    char now[sizeof "2027-01-15T10:00:00Z"];
    struct buffer text = {};

    (void)strftime(now, sizeof now, "%FT%TZ", gmtime_r(&now_s, &(struct tm){}));
    if (history.live == nullptr)
        history.live = disk_create(LOG);
    if (disk_status(history.live)->size == 0)
        write_banner();
    for (unsigned i = 0; i < history.lines_at_once; i++) {
        if (history.text == TIMED || history.text == FIXED_DATE)
            buffer_printf(&text, "%s ", history.text == TIMED ? now : "2027-01-10T10:00:00Z");
        buffer_printf(&text, "the job says %s %u\n", word, history.text <= NUMBERED ? history.lines++ : i);
    }
    put(&text);
    buffer_free(&text);
    world.now_ns += 3600 * FILE_SECOND_NS;
}

/* ---- the rotation ---- */

/* As cp or `gzip <from >path`, which write over a file that is there. */
static struct disk_file *copy_to(struct disk_file *from, const char *path, bool packs)
{
    struct disk_file *to = disk_find(path) != nullptr ? disk_find(path) : disk_create(path);

    trace("%s %s %s\n", packs ? "pack" : "cp", from->path, path);
    disk_truncate(to);
    disk_copy(from, to, packs, true);
    disk_status(to)->modified_ns = history.keeps_times ? disk_status(from)->modified_ns : world.now_ns;
    return to;
}

static void remove_file(struct disk_file *file)
{
    trace("rm %s\n", file->path);
    disk_delete(file);
}

static struct disk_file *move_to(struct disk_file *file, const char *path)
{
    trace("mv %s %s\n", file->path, path);
    disk_rename(file, "%s", path);
    return file;
}

static struct disk_file *pack(struct disk_file *plain)
{
    char path[PATH_BYTES + sizeof ".zst"];

    (void)snprintf(path, sizeof path, "%s.zst", plain->path);
    struct disk_file *archive = copy_to(plain, path, true);
    remove_file(plain);
    return archive;
}

static const char *path_of_rotation(unsigned age, bool is_packed)
{
    static const char *const formats[NAMINGS] = {[BY_NUMBER] = LOG ".%u",
                                                 [BY_DATE] = LOG "-202701%u",
                                                 [IN_OLDDIR] = "/l/old/app.log.%u",
                                                 [AS_OLD] = LOG ".old",
                                                 [AS_BAK] = LOG ".bak"};
    static char path[PATH_BYTES];
    const int bytes =
        snprintf(path, sizeof path, formats[history.naming], history.naming == BY_DATE ? 15 + history.day : age + 1);

    (void)snprintf(path + bytes, sizeof path - (size_t)bytes, "%s", is_packed ? ".zst" : "");
    return path;
}

static void expire(struct disk_file *oldest)
{
    history.expired = disk_create("");
    memcpy(history.expired_path, oldest->path, PATH_BYTES);
    disk_copy(oldest, history.expired, false, true);
    disk_status(history.expired)->modified_ns = disk_status(oldest)->modified_ns;
    if (!history.copies)
        remove_file(oldest);
}

static void rotate(void)
{
    struct disk_file **rotations = history.rotations;

    if (history.is_lazy && (history.live == nullptr || disk_status(history.live)->size == 0))
        return;
    if (rotations[history.kept - 1] != nullptr)
        expire(rotations[history.kept - 1]);
    for (unsigned age = history.kept - 1; age > 0; age--) {
        struct disk_file *file = rotations[age - 1];

        if (file != nullptr && history.naming != BY_DATE) {
            const char *path = path_of_rotation(age, name_is_packed(file->path));

            file = history.copies ? copy_to(file, path, false) : move_to(file, path);
        }
        rotations[age] = file != nullptr && age == 1 && history.packing == DELAYED ? pack(file) : file;
    }
    if (history.truncates) {
        rotations[0] = copy_to(history.live, path_of_rotation(0, false), false);
        trace("truncate\n");
        disk_truncate(history.live);
    } else {
        rotations[0] = move_to(history.live, path_of_rotation(0, false));
        history.live = history.is_lazy ? nullptr : disk_create(LOG);
    }
    if (history.packing == PACKED)
        rotations[0] = pack(rotations[0]);
    history.unseen++;
    if (!history.is_lazy)
        write_banner();
}

static void do_chore(void)
{
    struct disk_file **rotation = &history.rotations[random_below(&world.random, history.kept)];
    char path[PATH_BYTES];

    /* A snapshot of one line without a time is taken for a rotation with only a banner. */
    const bool is_telling = history.text == TIMED || history.banner_lines + history.lines_at_once > 1;

    if (history.chore == SNAPSHOT && history.naming != AS_OLD && is_telling) {
        (void)copy_to(history.live, LOG ".old", false);
    } else if (history.chore == BACKUP && history.naming != AS_BAK) {
        (void)copy_to(history.live, LOG ".bak", false);
    } else if (history.chore == RESTORE && history.naming == BY_DATE && history.expired != nullptr) {
        (void)copy_to(history.expired, history.expired_path, false);
        history.expired = nullptr;
    } else if (history.chore == REPACK && *rotation != nullptr && history.unseen == 0) {
        memcpy(path, (*rotation)->path, PATH_BYTES);
        *rotation = move_to(copy_to(*rotation, "/elsewhere/new", false), path);
    }
    world.now_ns += 60 * FILE_SECOND_NS;
}

/* ---- the copier ---- */

static void hear(const struct plan_report *report)
{
    trace("  report %d: %s\n", report->kind, report->file != nullptr ? report->file->names->path : "");
    history.is_reported = true;
}

static size_t count_bytes_sent(void)
{
    size_t bytes = 0;

    for (size_t i = 0; i < world.log_count; i++)
        bytes += world.topics[i].length;
    return bytes;
}

static size_t skip_banner(const struct buffer *text, size_t at)
{
    while (at < text->length && text->chars[at] == '#')
        at = (size_t)((const char *)rawmemchr(text->chars + at, '\n') + 1 - text->chars);
    return at;
}

/* Nothing shows which of two equal banners is which, so their places do not count. */
static bool has_same_lines(const struct buffer *topic, size_t at, const struct buffer *wanted)
{
    for (size_t own = 0;; at++, own++) {
        at = skip_banner(topic, at);
        own = skip_banner(wanted, own);
        if (at == topic->length || own == wanted->length)
            return at == topic->length && own == wanted->length;
        if (topic->chars[at] != wanted->chars[own])
            return false;
    }
}

static void check(size_t bytes, bool is_in_order)
{
    const size_t wanted = history.unsent.length;
    const bool catches_up = bytes > wanted && bytes - wanted <= history.missing_bytes;
    const bool is_right = catches_up || (bytes == wanted && is_in_order);
    const bool may_repeat = history.chore != NO_CHORE || history.was_wrong;
    const bool is_plain =
        history.text <= NUMBERED && history.banner_lines == 0 && history.chore == NO_CHORE && history.naming != AS_BAK;

    trace("  sent %zu bytes for %zu\n", bytes, wanted);
    if (!is_right && (is_plain || !(history.is_reported || (may_repeat && bytes >= wanted))))
        fail_msg("seed %ju: on day %u, a run has sent %zu bytes for %zu, or in another order", (uintmax_t)world.seed,
                 history.day, bytes, wanted);
    if (is_plain && history.text == TIMED && history.keeps_times && history.is_reported)
        fail_msg("seed %ju: a false report on day %u", (uintmax_t)world.seed, history.day);
    history.was_wrong |= !is_right;
    history.missing_bytes = MAX(history.missing_bytes + wanted, bytes) - bytes;
}

static void run(void)
{
    const size_t before = count_bytes_sent();
    const size_t own_before = world.topics[0].length;
    const bool is_first = world.logs[0].since_ns == 0;

    if (history.day < history.first_day)
        return;
    if (is_first)
        world.logs[0].since_ns = world.now_ns;
    trace("run\n");
    copier_begin_run();
    for (unsigned i = 0; i < 3; i++) {
        world.now_ns += 2 * FILE_REST_NS;
        for (unsigned k = 0; copier_look(false, nullptr); k++)
            assert_true(k < 10);
    }
    const size_t bytes = count_bytes_sent() - before;
    const bool has_other_topic = world.topics[0].length - own_before != bytes;

    /* Rotations from before the first start have expired, or are left out. */
    if (!is_first || history.first_day == 0)
        check(bytes, has_other_topic || has_same_lines(&world.topics[0], own_before, &history.unsent));
    history.is_reported = false;
    history.unseen = 0;
    buffer_clear(&history.unsent);
}

/* ---- episodes ---- */

static unsigned pick(unsigned count)
{
    return (unsigned)random_below(&world.random, count);
}

static void choose_history(void)
{
    static const unsigned banners[] = {0, 0, 1, 3, 60};
    static const unsigned counts[] = {1, 2, 80};

    buffer_free(&history.unsent);
    history = (struct history){};
    history.text = (enum text)pick(TEXTS);
    history.banner_lines = banners[pick(sizeof banners / sizeof *banners)];
    history.lines_at_once = counts[pick(sizeof counts / sizeof *counts)];
    history.naming = (enum naming)pick(NAMINGS);
    history.chore = chance(50) ? NO_CHORE : (enum chore)pick(CHORES);
    history.truncates = chance(50);
    history.keeps_times = chance(50);
    history.kept = history.naming >= AS_OLD ? 1 : 1 + pick(KEPT_MAX);
    history.packing = history.naming == AS_BAK ? UNPACKED : (enum packing)pick(history.kept > 1 ? PACKINGS : DELAYED);
    history.copies = history.truncates && history.naming != BY_DATE && history.packing != DELAYED && chance(30);
    history.is_lazy = chance(40);
    history.first_day = chance(50) ? 0 : pick(DAYS / 2);
    world.follows = chance(20);
    world.matches_all = chance(50);
    world.has_births = chance(80);
}

static void run_episode(uint64_t seed)
{
    world_begin(seed, hear);
    choose_history();
    const unsigned run_percent = chance(50) ? 20 : 70;

    copier_name_log(LOG);
    history.live = disk_create(LOG);
    if (!history.is_lazy)
        write_banner();
    for (; history.day < DAYS; history.day++) {
        if (history.day == history.first_day && history.live == nullptr)
            write_lines();
        if (history.day == history.first_day)
            run();
        for (unsigned i = pick(3); i > 0; i--) {
            write_lines();
            if (chance(20))
                do_chore();
            if (chance(run_percent))
                run();
        }
        world.now_ns += FILE_DAY_NS / 2;
        if (history.unseen >= history.kept)
            run();
        rotate();
        if (chance(run_percent))
            run();
    }
}

static void each_run_is_right_or_says_something([[maybe_unused]] void **state)
{
    for (uint64_t seed = first_seed; seed < first_seed + episodes; seed++)
        run_episode(seed);
}

static void a_row_that_is_long_gone_takes_no_equal_rotation([[maybe_unused]] void **state)
{
    world_begin(first_seed, hear);
    buffer_free(&history.unsent);
    history = (struct history){.text = EQUAL, .lines_at_once = 1, .truncates = true, .kept = 1};
    world.matches_all = true;
    copier_name_log(LOG);
    for (unsigned week = 0; week < 2; week++) {
        write_lines();
        rotate();
        run();
        remove_file(history.rotations[0]);
        history.rotations[0] = nullptr;
        run();
        world.now_ns += 7 * FILE_DAY_NS;
    }
    assert_false(history.was_wrong);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_run_is_right_or_says_something),
                                       cmocka_unit_test(a_row_that_is_long_gone_takes_no_equal_rotation)};

    episodes = argc > 1 ? strtoull(argv[1], nullptr, 10) : episodes;
    first_seed = test_seed();
    (void)printf("seed %ju\n", (uintmax_t)first_seed);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
