#include "tools/copy/file_names.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>
#include <sys/param.h>

#include "service/base/crc.h"
#include "tools/copy/copy_names.h"

#define DIGITS "0123456789"

constexpr size_t DAY_DIGITS = 8;
constexpr size_t HOUR_DIGITS = 10;
constexpr size_t TIME_DIGITS = 14;
constexpr size_t STAMP_DIGITS = 24;

/* ---- the names of rotations ---- */

enum date : uint8_t { DATE_NONE, DATE_UNSORTED, DATE_SORTED /* later ones are greater */ };

/* Whether the text up to `end` is a date, maybe with a time or a number after it. */
static enum date date_of(const char *text, const char *end)
{
    const size_t run = MIN(strspn(text, DIGITS), (size_t)(end - text));
    unsigned pairs[4] = {};
    size_t count = 0;

    if (run < 2 || strspn(text, DIGITS "TZ_.:+-") < (size_t)(end - text))
        return DATE_NONE;
    for (; text < end && count < 8; text++) {
        if (isdigit((unsigned char)*text)) {
            pairs[count / 2] = pairs[count / 2] * 10 + (unsigned)(*text - '0');
            count++;
        }
    }
    const bool begins_with_year = run >= 4 && count >= 6 && pairs[0] == 20 && pairs[2] >= 1 && pairs[2] <= 12;
    const bool counts_seconds = (run == 10 || run == 13) && pairs[0] >= 10 && pairs[0] < 30;
    const bool ends_with_year = (run == 2 || run >= 8) && count == 8 && pairs[2] == 20 && MAX(pairs[0], pairs[1]) <= 31;
    return begins_with_year || counts_seconds ? DATE_SORTED : ends_with_year ? DATE_UNSORTED : DATE_NONE;
}

/* svlogd, multilog and s6-log rename the file `current` to @, a TAI64N time, and .s or .u. A processor writes to .t. */
static bool is_stamp(const char *name, const char *end)
{
    return end - name == 1 + STAMP_DIGITS + 2 && name[0] == '@' && strspn(name + 1, DIGITS "abcdef") == STAMP_DIGITS &&
           end[-2] == '.' && strchr("stu", end[-1]) != nullptr;
}

bool file_name_is_of_processor(const char *path)
{
    const char *name = basename(path);
    const char *end = strchr(name, '\0');

    return strcmp(name, "processed") == 0 || (is_stamp(name, end) && end[-1] == 't');
}

bool file_name_is_lock(const char *path)
{
    const char *name = basename(path);
    const char *dot = strrchr(name, '.');
    const char *last = dot != nullptr ? dot + 1 : name;

    /* Java's FileHandler keeps NAME.lck. svlogd, multilog and s6-log replace `state` at each rotation. */
    return strcasecmp(last, "lock") == 0 || strcmp(last, "lck") == 0 || strcmp(name, "state") == 0 ||
           strcmp(name, "newstate") == 0;
}

static size_t stem_bytes(const char *name)
{
    const size_t bytes = name_unpacked_bytes(name);

    return is_stamp(name, name + bytes) ? bytes - strlen(".s") : bytes;
}

uint64_t file_name_stem_sum(const char *path)
{
    return crc64_sum(0, basename(path), stem_bytes(basename(path)));
}

bool file_name_is_put_aside(const char *path)
{
    const char *dash = strrchr(basename(path), '-');

    return dash != nullptr && strspn(dash + 1, DIGITS) == HOUR_DIGITS && strcmp(dash + 1 + HOUR_DIGITS, ".backup") == 0;
}

/* Of the path that the file had before it was put aside. */
static size_t own_bytes(const char *path)
{
    return file_name_is_put_aside(path) ? (size_t)(strrchr(path, '-') - path) : strlen(path);
}

bool file_name_next_base(const char *path, size_t *cut, char base[PATH_MAX])
{
    const char *name = basename(path);

    (void)snprintf(base, PATH_MAX, "%.*s", (int)own_bytes(path), path);
    const char *end = path + name_unpacked_bytes(base);
    const char *dot = memrchr(name, '.', (size_t)(end - name));

    if (*cut == 0 && is_stamp(name, end)) {
        *cut = (size_t)(name - path);
        (void)snprintf(base, PATH_MAX, "%.*scurrent", (int)*cut, path);
        return true;
    }
    for (const char *at = (*cut != 0 ? path + *cut : end) - 1; at > name; at--) {
        const char *label = at + strspn(at, "-_.");
        const size_t digits = strspn(label, DIGITS);
        /* No digit of the log's own name may count as a part of the label. */
        const bool is_cut = strchr("-_.", at[-1]) == nullptr && (label > at || !isdigit((unsigned char)at[-1]));
        const bool is_number = digits > 0 && label + digits == end && (digits >= 8 || (*at == '.' && label == at + 1));
        const bool is_old = label == at + 1 && end - label == 3 && strncmp(label, "old", 3) == 0;
        const bool is_last = is_cut && label < end && (is_number || is_old || date_of(label, end) != DATE_NONE);

        if (is_last || (is_cut && label > at && dot != nullptr && label < dot && date_of(label, dot) != DATE_NONE)) {
            *cut = (size_t)(at - path);
            (void)snprintf(base, PATH_MAX, "%.*s%.*s", (int)*cut, path, is_last ? 0 : (int)(end - dot),
                           is_last ? "" : dot);
            return true;
        }
    }
    return false;
}

/* ---- the log of a file ---- */

/* A path of a log, or the shape of the rotations of a place of 0.4.0. */
struct alias {
    UT_hash_handle hh;
    size_t log;
};

struct tying {
    const struct plan_input *input;
    struct alias *table, *items;
    size_t count;
    bool has_old_places;
};

static void add_alias(struct tying *tying, size_t log, const void *key, size_t bytes)
{
    struct alias *alias = nullptr;

    HASH_FIND(hh, tying->table, key, bytes, alias);
    if (alias == nullptr) {
        alias = &tying->items[tying->count++];
        alias->log = log;
        HASH_ADD_KEYPTR(hh, tying->table, key, bytes, alias);
    }
}

static struct file_tie find_alias(const struct tying *tying, const void *key, size_t bytes, enum kinship kin)
{
    const struct alias *alias = nullptr;

    HASH_FIND(hh, tying->table, key, bytes, alias);
    return alias != nullptr ? (struct file_tie){kin, alias->log} : (struct file_tie){};
}

/* The nearest log of that name in the directory or above. A file of that name which is no log ends the search. */
static struct file_tie find_above(const struct tying *tying, char base[PATH_MAX], unsigned levels)
{
    for (unsigned level = 0;; level++) {
        const struct file_tie tie = find_alias(tying, base, strlen(base), level == 0 ? KIN_ROTATED : KIN_DISTANT);
        const char *name = basename(base);
        char *slash = memrchr(base, '/', (size_t)(name - 1 - base));

        if (tie.kin != KIN_NONE || level == levels || slash == nullptr ||
            file_listing_find_name(tying->input->listing, base) != nullptr)
            return tie;
        memmove(slash + 1, name, strlen(name) + 1);
    }
}

/* 0.4.0 took further names for rotations. They count until the log's place has become a ledger. */
static struct file_tie find_old_log(const struct tying *tying, const char *path)
{
    const uint64_t shape = name_shape(path);

    for (size_t cut = 0; (cut = name_next_number(path, cut + 1)) != 0;) {
        const struct file_tie tie = find_alias(tying, path, cut, KIN_ROTATED);

        if (tie.kin != KIN_NONE && tying->input->logs[tie.log].old_shape != 0 &&
            name_extends(tying->input->logs[tie.log].path, path))
            return tie;
    }
    return find_alias(tying, &shape, sizeof shape, KIN_ROTATED);
}

static struct file_tie find_log(const struct tying *tying, const char *path,
                                unsigned levels) // NOLINT(misc-no-recursion)
{
    char base[PATH_MAX];

    for (size_t cut = 0; file_name_next_base(path, &cut, base);) {
        struct file_tie tie = find_above(tying, base, levels);

        if (tie.kin == KIN_NONE)
            continue;
        /* app.log.4101.1 joins app.log, if app.log.4101 does. */
        const char *own = tying->input->logs[tie.log].path;
        const struct file_tie further = strlen(own) < strlen(path) ? find_log(tying, own, 0) : (struct file_tie){};
        tie.log = further.kin != KIN_NONE ? further.log : tie.log;
        return tie;
    }
    return levels > 0 && name_is_temporary(path) ? find_alias(tying, path, strlen(path) - strlen(".tmp"), KIN_DISTANT)
                                                 : (struct file_tie){};
}

static const char *sibling_of(const char *path, const char *name, char sibling[PATH_MAX])
{
    (void)snprintf(sibling, PATH_MAX, "%.*s%s", (int)(basename(path) - path), path, name);
    return sibling;
}

/*
 * s6-log and multilog rename `current` to `previous`, of which a processor makes `processed`. Others use these words
 * too, so they count only beside the files that both programs keep.
 */
static struct file_tie find_current(const struct tying *tying, const char *path)
{
    const struct file_listing *listing = tying->input->listing;
    char other[PATH_MAX];

    if ((strcmp(basename(path), "previous") != 0 && strcmp(basename(path), "processed") != 0) ||
        file_listing_find_name(listing, sibling_of(path, "lock", other)) == nullptr ||
        file_listing_find_name(listing, sibling_of(path, "state", other)) == nullptr)
        return (struct file_tie){};
    sibling_of(path, "current", other);
    return find_alias(tying, other, strlen(other), KIN_ROTATED);
}

static struct file_tie tie_name(const struct tying *tying, const struct listed_name *name, bool takes_distant)
{
    const size_t bytes = name_unpacked_bytes(name->path);
    const bool is_live = name->path[bytes] == '\0' && !name->is_former;
    const struct file_tie own = find_alias(tying, name->path, bytes, is_live ? KIN_LIVE : KIN_ROTATED);
    const bool is_known = own.kin != KIN_NONE && tying->input->logs[own.log].standing > LOG_NEW;
    struct file_tie tie = find_log(tying, name->path, takes_distant && !is_known ? FILE_LEVELS_MAX : 0);

    if (tie.kin == KIN_NONE)
        tie = find_current(tying, name->path);
    if (tie.kin == KIN_NONE && !is_known && tying->has_old_places)
        tie = find_old_log(tying, name->path);
    return tie.kin != KIN_NONE || (is_live && name->reason != NAME_MATCHED) ? tie : own;
}

/*
 * Of two names, the log's own path wins. Next comes a log that has a topic already, then a name that is no symbolic
 * link, and then one without a date or a number.
 */
static struct file_tie tie_file(const struct tying *tying, const struct listed_file *file, bool takes_distant)
{
    struct file_tie best = {};
    unsigned best_rank = 0;

    for (const struct listed_name *name = file->names; name != nullptr; name = name->next) {
        const struct file_tie tie = tie_name(tying, name, takes_distant);

        if (tie.kin == KIN_NONE)
            continue;
        const bool is_known = tying->input->logs[tie.log].standing > LOG_NEW;
        const bool is_lasting =
            file->names->next != nullptr && !file_name_next_base(name->path, &(size_t){}, (char[PATH_MAX]){});
        const unsigned rank = 8U * tie.kin + 4U * is_known + 2U * !name->is_link + is_lasting;
        /* A file that was renamed before the target answered begins no log under its new name. */
        const bool has_moved = name->is_former && best.kin == KIN_LIVE && best.log != tie.log &&
                               tying->input->logs[best.log].standing == LOG_NEW;
        if (rank > best_rank || has_moved) {
            best = tie;
            best_rank = rank;
        }
    }
    return best;
}

/* The longest path counts. */
static struct file_tie find_namesake(const struct tying *tying, const char *path)
{
    struct file_tie tie = {};

    for (const char *end = strchr(path, '\0') - 1; end > basename(path) && tie.kin == KIN_NONE; end--) {
        if (strchr(".-_~", *end) != nullptr)
            tie = find_alias(tying, path, (size_t)(end - path), KIN_DISTANT);
    }
    return tie;
}

bool file_names_tie(const struct plan_input *input, struct file_ties *ties)
{
    struct tying tying = {input, .items = calloc(4 * input->log_count + 1, sizeof *tying.items)};

    if (tying.items == nullptr)
        return false;
    /* A path that has a topic comes first, and the other paths of all logs last. */
    for (size_t i = 0; i < 3 * input->log_count; i++) {
        const size_t index = i % input->log_count;
        const struct ledger_log *log = &input->logs[index];

        if (i / input->log_count == (log->standing == LOG_NEW))
            add_alias(&tying, index, log->path, strlen(log->path));
        if (i / input->log_count < 2)
            continue;
        for (size_t k = 0; k < 2; k++) {
            if (log->other_paths[k] != nullptr)
                add_alias(&tying, index, log->other_paths[k], strlen(log->other_paths[k]));
        }
        if (log->old_shape > 1)
            add_alias(&tying, index, &log->old_shape, sizeof log->old_shape);
        tying.has_old_places |= log->old_shape != 0;
    }
    for (const struct listed_file *file = input->listing->files; file != nullptr; file = file->hh.next) {
        struct file_ties *own = &ties[file->number - 1];

        *own = (struct file_ties){tie_file(&tying, file, true)};
        own->apart = own->near.kin == KIN_DISTANT ? tie_file(&tying, file, false) : own->near;
        for (const struct listed_name *name = file->names; name != nullptr; name = name->next) {
            own->is_matched |= name->reason == NAME_MATCHED;
            if (own->namesake.kin == KIN_NONE)
                own->namesake = find_namesake(&tying, name->path);
        }
    }
    HASH_CLEAR(hh, tying.table);
    free(tying.items);
    return true;
}

/* ---- order ---- */

/* What a rotation has added to the log's name. */
struct label {
    enum : uint8_t { LABEL_OTHER, LABEL_NUMBER, LABEL_DATE } kind;
    uint64_t value; /* the number, or the date without a short number after it */
    uint64_t rest;  /* that number */
};

static struct label label_of(const struct listed_file *file)
{
    const char *path = file->names->path;
    char base[PATH_MAX];
    struct label label = {};
    size_t cut = 0;
    size_t digits = 0;

    while (file_name_next_base(path, &cut, base))
        continue;
    const char *at = path + cut + strspn(path + cut, "-_.");
    const char *end = at + strspn(at, DIGITS "TZ_.:+-");
    if (cut == 0 || !isdigit((unsigned char)*at))
        return label;
    label.kind = date_of(at, end) == DATE_SORTED ? LABEL_DATE
                 : date_of(at, end) == DATE_NONE ? LABEL_NUMBER
                                                 : LABEL_OTHER;
    for (; at < end; at += strcspn(at, DIGITS)) {
        const size_t run = strspn(at, DIGITS);
        const bool is_last = at + run + strcspn(at + run, DIGITS) >= end;
        uint64_t *number =
            digits >= TIME_DIGITS || (digits == DAY_DIGITS && is_last && run < 4) ? &label.rest : &label.value;

        for (digits += number == &label.value ? run : 0; isdigit((unsigned char)*at); at++)
            *number = *number * 10 + (uint64_t)(*at - '0');
    }
    for (; label.kind == LABEL_DATE && digits < TIME_DIGITS; digits++)
        label.value *= 10;
    return label;
}

bool file_name_has_earlier_date(const struct listed_file *file, const struct listed_file *other)
{
    const struct label first = label_of(file);
    const struct label second = label_of(other);

    return first.kind == LABEL_DATE && second.kind == LABEL_DATE && first.value < second.value;
}

static bool is_packed(const struct listed_file *file)
{
    const char *path = file->names->path;
    char own[PATH_MAX];

    (void)snprintf(own, sizeof own, "%.*s", (int)own_bytes(path), path);
    return name_is_packed(own);
}

/* A compressor that keeps the time of the last line sets it back to before the archive was made. */
static bool has_lost_time(const struct listed_file *file)
{
    const struct file_status *status = &file->status;

    return is_packed(file) && status->modified_ns >= (status->born_ns != 0 ? status->born_ns : status->changed_ns) &&
           status->modified_ns <= status->changed_ns;
}

enum direction : int8_t { FALLING = -1, BY_TIME, RISING, UNKNOWN };

struct series {
    enum direction direction;
    const struct listed_file *low, *high;
    bool has_lost_time;
    bool rises, falls; /* somewhere, in the order of the times */
};

static int compare_numbers(uint64_t left, uint64_t right)
{
    return (left > right) - (left < right);
}

/* With equal times, the higher number is the older file, as with logrotate. */
static int compare_files(const void *a, const void *b, void *context)
{
    const struct series *series = context;
    const struct listed_file *left = *(const struct listed_file *const *)a;
    const struct listed_file *right = *(const struct listed_file *const *)b;
    const struct label first = label_of(left);
    const struct label second = label_of(right);
    const int by_value = compare_numbers(first.value, second.value);
    const int by_rest = compare_numbers(first.rest, second.rest);
    const int keys[] = {series->direction * by_value,
                        series->direction * series->has_lost_time * by_rest,
                        compare_numbers(left->status.modified_ns, right->status.modified_ns),
                        first.kind == LABEL_NUMBER ? -by_value : by_value,
                        by_rest,
                        strcmp(left->names->path, right->names->path)};

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        if (keys[i] != 0)
            return keys[i];
    }
    return 0;
}

/* Numbers fall with logrotate and rise with Log4j. */
static enum direction direction_of_numbers(const struct series *series, const struct listed_file *known,
                                           uint64_t live_born_ns)
{
    const struct listed_file *low = series->low;
    const struct listed_file *high = series->high;
    const uint64_t least = label_of(low).value;
    const uint64_t most = label_of(high).value;
    const bool agrees_with_births =
        !series->falls && low->status.born_ns != 0 && low->status.born_ns <= high->status.born_ns;

    if (!series->has_lost_time && (!series->rises || agrees_with_births))
        return BY_TIME;
    if (known != nullptr && label_of(known).kind == LABEL_NUMBER) {
        const uint64_t number = label_of(known).value;

        if (number == most + 1 || number + 1 == least)
            return number > most ? FALLING : RISING;
        if (number > least && number < most) /* a ring of names */
            return BY_TIME;
    }
    if (!series->has_lost_time)
        return BY_TIME;
    /* Older files are compressed first. */
    if (is_packed(low) != is_packed(high))
        return is_packed(high) ? FALLING : RISING;
    /* Rising times also come of `for file in app.log.*`, but then all are later than the last rotation. */
    return !series->rises || (!series->falls && low->status.modified_ns < live_born_ns) ? BY_TIME : UNKNOWN;
}

static bool order_series(const struct listed_file **files, size_t count, const struct listed_file *known,
                         uint64_t live_born_ns)
{
    if (count < 2)
        return true;
    struct series series = {};
    qsort_r(files, count, sizeof *files, compare_files, &series);
    struct label before = label_of(files[0]);
    series.low = series.high = files[0];
    for (size_t i = 0; i < count; i++) {
        const struct label now = label_of(files[i]);

        if (now.kind == LABEL_OTHER || now.kind != before.kind)
            return true;
        series.low = now.value < label_of(series.low).value ? files[i] : series.low;
        series.high = now.value > label_of(series.high).value ? files[i] : series.high;
        series.rises |= now.value > before.value;
        series.falls |= now.value < before.value;
        series.has_lost_time |= has_lost_time(files[i]);
        before = now;
    }
    series.direction = before.kind == LABEL_DATE ? RISING : direction_of_numbers(&series, known, live_born_ns);
    if (series.direction != UNKNOWN)
        qsort_r(files, count, sizeof *files, compare_files, &series);
    return series.direction != UNKNOWN;
}

/*
 * An archive that was interrupted has the time at which it was written, and the next file may have had its last line
 * before that. But logrotate makes its archives in the order of their lines, and leaves only later files unpacked.
 */
static bool follows_backup(const struct listed_file *file, const struct listed_file *backup)
{
    if (has_lost_time(backup) && !is_packed(file))
        return true;
    if (has_lost_time(backup) && backup->status.born_ns != 0)
        return file->status.born_ns > backup->status.born_ns;
    return file->status.modified_ns > backup->status.modified_ns;
}

/* The number of a file that was put aside has not moved on with the others, so it is placed among them afterwards. */
bool file_names_order(const struct listed_file **files, size_t count, const struct listed_file *known,
                      uint64_t live_born_ns)
{
    size_t placed = 0;

    for (size_t i = 0; i < count; i++) {
        const struct listed_file *file = files[i];

        if (!file_name_is_put_aside(file->names->path)) {
            files[i] = files[placed];
            files[placed++] = file;
        }
    }
    const bool has_number = known != nullptr && !file_name_is_put_aside(known->names->path);
    const bool is_ordered = order_series(files, placed, has_number ? known : nullptr, live_born_ns);
    for (; placed < count; placed++) {
        const struct listed_file *backup = files[placed];
        size_t at = 0;

        while (at < placed && !follows_backup(files[at], backup))
            at++;
        memmove(files + at + 1, files + at, (placed - at) * sizeof *files);
        files[at] = backup;
    }
    return is_ordered;
}
