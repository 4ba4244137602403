#include "tools/copy/file_scan.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/file_names.h"
#include "tools/copy/file_report.h"
#include "tools/copy/file_store.h"
#include "tools/copy/logrotate_rules.h"

#define CLASH_REMEDY "name the directory above both, or copy each with its own --into"

constexpr uint64_t PAUSE_MS = 50;                   /* before the next look, if a plan is unsure */
constexpr unsigned PAUSES_MAX = 60;                 /* of a single run, which then leaves the rest to the next one */
constexpr uint64_t LINGER_NS = 10 * FILE_SECOND_NS; /* for which a deleted file must rest before it is closed */

struct file_source {
    struct file_lister lister;
    struct file_pages index;
    bool has_read_index;
    struct file_log *logs; /* by path */
    bool lacks_index;      /* the user may not use it */
    bool has_upgraded;     /* this process has looked for the logs of 0.4.0, or the index has one of its logs */
    bool is_planned;
    uint64_t again_ms; /* when to scan again, or 0 */
    unsigned pauses;
};

struct file_lister *file_scan_lister(struct copier *copier)
{
    return copier->files->is_planned ? &copier->files->lister : nullptr;
}

void file_scan_again(struct copier *copier, bool waits)
{
    struct file_source *source = copier->files;
    const uint64_t when_ms = monotonic_ms() + (waits ? PAUSE_MS : 0);

    source->again_ms = source->again_ms != 0 ? MIN(source->again_ms, when_ms) : when_ms;
    if (!waits)
        (void)eventfd_write(copier->wake_fd, 1);
}

bool file_scan_is_due(struct copier *copier)
{
    struct file_source *source = copier->files;

    if (source != nullptr && file_lister_read_events(&source->lister))
        source->again_ms = 1;
    return source != nullptr && source->again_ms != 0 && source->again_ms <= monotonic_ms();
}

bool file_scan_has_more(const struct copier *copier)
{
    const struct file_source *source = copier->files;

    return cli_stop_signal() == 0 &&
           (!source->is_planned || (!copier->follows && source->again_ms != 0 && source->pauses < PAUSES_MAX));
}

/* ---- logs ---- */

static void remove_log(struct file_source *source, struct file_log *log)
{
    HASH_DEL(source->logs, log);
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it loses track of the table */
    HASH_DEL(source->lister.copier->routes, log->route);
    service_topic_close(log->route->to);
    free(log->route);
    file_log_free(log);
}

static struct file_log *find_log(const struct file_source *source, const char *path)
{
    struct file_log *log = nullptr;

    HASH_FIND(hh, source->logs, path, name_unpacked_bytes(path), log);
    return log;
}

/*
 * Finds or adds the log of a path that an argument matches. Null if another log has its topic, or without memory. A
 * log that has neither a place nor a file gives way, but not to another such one of this scan: they would take turns
 * for ever.
 */
static struct file_log *want_log(struct copier *copier, const char *path, struct file_match match, bool has_file)
{
    struct file_source *source = copier->files;
    const size_t bytes = name_unpacked_bytes(path);
    struct file_log *log = find_log(source, path);
    struct route *route = nullptr;
    char name[WALRUS_NAME_MAX + 2];

    if (log != nullptr || match.name_at >= bytes)
        return log;
    HASH_FIND_STR(copier->routes, file_topic_name(path + match.name_at, bytes - match.name_at, name), route);
    if (route != nullptr && route->file->ledger.standing == LOG_NEW && route->scan != copier->scan &&
        (has_file || route->file->wanted_scan != copier->scan)) {
        remove_log(source, route->file);
    } else if (route != nullptr) {
        return nullptr;
    }
    if ((log = calloc(1, sizeof *log + bytes + 1)) == nullptr || (route = copier_route(copier, name)) == nullptr) {
        free(log);
        source->lister.has_failed = true;
        return nullptr;
    }
    *log = (struct file_log){.route = route,
                             .take_place = file_store_take,
                             .ledger = {log->path, .directory = log->directory},
                             .match = match};
    memcpy(log->path, path, bytes);
    (void)snprintf(log->ending, sizeof log->ending, "%s", path + bytes);
    log->ledger.other_paths[1] = logrotate_old_path(log->path);
    HASH_ADD_KEYPTR(hh, source->logs, log->path, bytes, log);
    route->file = log;
    return log;
}

static void want_indexed(struct copier *copier, const char *path, size_t name_at)
{
    struct file_match match;

    if (!file_patterns_match(&copier->files->lister.patterns, path, &match))
        return;
    match.name_at = name_at;
    struct file_log *log = want_log(copier, path, match, true);
    if (log != nullptr)
        log->is_indexed = copier->files->has_upgraded = true;
}

/* Without a file of its own, it is only there in case the target has a place for it. */
static enum walrus_code want_path(struct copier *copier, const char *path, bool has_file, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    struct file_log *log = find_log(source, path);
    struct file_match match;
    char name[WALRUS_NAME_MAX + 2];
    char unpacked[PATH_MAX];

    if (log == nullptr && file_patterns_match(&source->lister.patterns, path, &match)) {
        bool has_old_name = false;

        (void)snprintf(unpacked, sizeof unpacked, "%.*s", (int)name_unpacked_bytes(path), path);
        if (match.old_name_at != match.name_at && match.old_name_at < strlen(unpacked)) {
            const enum walrus_code code = file_store_has_old_place(
                copier, &source->lister, unpacked + match.old_name_at, unpacked, &has_old_name, error);
            if (code != WALRUS_OK)
                return code;
        }
        match.name_at = has_old_name ? match.old_name_at : match.name_at;
        const struct route *other = nullptr;
        if ((log = want_log(copier, path, match, has_file)) == nullptr && has_file && match.name_at < strlen(unpacked))
            HASH_FIND_STR(copier->routes,
                          file_topic_name(unpacked + match.name_at, strlen(unpacked + match.name_at), name), other);
        if (other != nullptr) {
            file_tell(copier, "'%s' and '%s' would share the topic '%s'; " CLASH_REMEDY, other->file->path, path, name);
            copier->has_lost = true;
        }
    }
    if (log != nullptr) {
        log->wanted_scan = copier->scan;
        log->route->scan = has_file ? copier->scan : log->route->scan;
    }
    return WALRUS_OK;
}

/* 0.4.0 had no index. So a log that has only rotated files is found by the names of which these can be rotations. */
static enum walrus_code want_old_logs(struct copier *copier, const char *path, struct walrus_error *error)
{
    const char *name = basename(path);
    const char *end = path + name_unpacked_bytes(path);
    const char *above = memrchr(path, '/', (size_t)(name - 1 - path));
    enum walrus_code code = WALRUS_OK;
    char base[PATH_MAX];

    for (size_t cut = 0; (cut = name_next_number(path, cut + 1)) != 0 && path + cut < end;) {
        const char *dot = memrchr(path + cut + 1, '.', (size_t)(end - path) - cut - 1);

        for (unsigned way = 0; code == WALRUS_OK && way < (above != nullptr ? 4 : 2); way++) {
            const char *extension = way % 2 != 0 && dot != nullptr && !isdigit((unsigned char)dot[1]) ? dot : end;

            (void)snprintf(base, sizeof base, "%.*s%.*s%.*s", (int)((way < 2 ? name : above + 1) - path), path,
                           (int)(path + cut - name), name, (int)(end - extension), extension);
            code = want_path(copier, base, false, error);
        }
    }
    return code;
}

/* A log can be created, and be packed or rotated, between two looks. Then no argument matches any file of it. */
static enum walrus_code want_unseen_log(struct copier *copier, const struct listed_name *name,
                                        struct walrus_error *error)
{
    struct file_match match;
    char base[PATH_MAX];

    (void)snprintf(base, sizeof base, "%.*s", (int)name_unpacked_bytes(name->path), name->path);
    for (size_t cut = 0; !file_patterns_match(&copier->files->lister.patterns, base, &match);) {
        if (!file_name_next_base(name->path, &cut, base))
            return WALRUS_OK;
    }
    const bool is_new = name->file->status.modified_ns > copier->arguments[match.argument].since_ns;
    return is_new ? want_path(copier, base, true, error) : WALRUS_OK;
}

/* Each file that may need a new row may begin a log. */
static enum walrus_code want_files(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    enum walrus_code code = WALRUS_OK;
    bool may_be_old = false;

    for (unsigned i = 0; i < copier->cli->argument_count && !source->has_upgraded; i++)
        may_be_old |= !copier->arguments[i].is_new;
    for (struct listed_file *file = source->lister.listing.files; file != nullptr; file = file->hh.next)
        ((struct found_file *)file)->is_known = false;
    for (const struct file_log *log = source->logs; log != nullptr; log = log->hh.next) {
        for (const struct ledger_row *row = log->ledger.rows; row < log->ledger.rows + log->ledger.row_count; row++) {
            struct found_file *file = file_lister_find(&source->lister, row->id);

            if (file != nullptr && file->source.listed.status.size == row->size &&
                file->source.listed.status.modified_ns == row->modified_ns)
                file->is_known = log->ledger.standing == LOG_OURS;
        }
    }
    for (const struct listed_file *file = source->lister.listing.files; file != nullptr; file = file->hh.next) {
        for (const struct listed_name *name = file->names; name != nullptr && !((struct found_file *)file)->is_known;
             name = name->next) {
            if (code == WALRUS_OK && name->reason == NAME_MATCHED)
                code = want_path(copier, name->path, true, error);
            if (code == WALRUS_OK && name->reason == NAME_NEAR)
                code = want_unseen_log(copier, name, error);
            if (code == WALRUS_OK && may_be_old)
                code = want_old_logs(copier, name->path, error);
        }
    }
    for (unsigned i = 0; code == WALRUS_OK && i < copier->cli->argument_count; i++) {
        const struct file_pattern *pattern = &source->lister.patterns.items[i];

        code = pattern->is_missing ? want_path(copier, pattern->root, true, error) : WALRUS_OK;
    }
    return code;
}

/* ---- the listing ---- */

/* A link that leads nowhere for a moment still shows where the log's files are. */
static char *target_of(const char *link)
{
    char text[PATH_MAX];
    char *target = realpath(link, nullptr);
    char *directory = nullptr;
    const int bytes = (int)(basename(link) - link);
    const ssize_t length = target == nullptr ? readlink(link, text, sizeof text - 1) : 0;

    if (length > 0 && asprintf(&directory, "%.*s%.*s", text[0] == '/' ? 0 : bytes, link, (int)length, text) > 0) {
        char *name = basename(directory);

        name[-1] = '\0';
        if (realpath(directory, text) != nullptr && asprintf(&target, "%s/%s", text, name) < 0)
            target = nullptr;
        free(directory);
    }
    return target;
}

/* Adds the directories in which the logs' other files may be. A directory that is listed already costs little. */
static void list_near_logs(struct file_source *source)
{
    for (struct file_log *log = source->logs; log != nullptr; log = log->hh.next) {
        const struct listed_name *name = file_listing_find_name(&source->lister.listing, log->path);

        if (log->ledger.standing == LOG_UNREAD)
            continue;
        free((char *)log->ledger.other_paths[0]);
        log->ledger.other_paths[0] = name != nullptr && name->is_link ? target_of(log->path) : nullptr;
        file_lister_add_near(&source->lister, log->path, log->ledger.notes.needs_search);
        file_lister_add_near(&source->lister, log->directory, false);
        for (size_t i = 0; i < 2; i++) {
            if (log->ledger.other_paths[i] != nullptr)
                file_lister_add_near(&source->lister, log->ledger.other_paths[i], false);
        }
    }
    file_lister_end(&source->lister);
}

/* Two arguments that name files of one name in two directories are a mistake in the command. */
static enum walrus_code check_names(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    enum walrus_code code = WALRUS_OK;

    for (const struct listed_name *name = source->lister.listing.names; name != nullptr; name = name->hh.next) {
        struct file_match match;

        if (code == WALRUS_OK && copier->cli->argument_count > 1 && name->file != nullptr &&
            !name_is_packed(name->path) && file_patterns_match(&source->lister.patterns, name->path, &match) &&
            want_log(copier, name->path, match, true) == nullptr)
            code = service_fail(error, WALRUS_E_INVALID, EEXIST,
                                "'%s' and a file of another argument would share the topic '%s'; " CLASH_REMEDY,
                                name->path, name->path + match.name_at);
    }
    while (source->logs != nullptr)
        remove_log(source, source->logs);
    return code;
}

enum walrus_code file_scan(struct copier *copier, struct walrus_error *error)
{
    if (copier->files == nullptr && ((copier->files = calloc(1, sizeof *copier->files)) == nullptr ||
                                     !file_lister_init(&copier->files->lister, copier)))
        return service_fail_memory(error, "list the files");
    struct file_source *source = copier->files;
    copier->scan++;
    file_tell_forget(copier, false);
    source->again_ms = 0;
    source->is_planned = false;
    file_lister_begin(&source->lister);
    list_near_logs(source);
    /* The target may be down now, and the file rotated before it is back. */
    for (struct listed_name *name = source->lister.listing.names; name != nullptr; name = name->hh.next) {
        struct file_reader reader;

        if (name->reason != NAME_MATCHED || name->file == nullptr || name_is_packed(name->path))
            continue;
        if (!name_is_temporary(name->path))
            file_lister_hold(&source->lister, (struct found_file *)name->file);
        if (copier->scan > 1 || !copier->from_end)
            continue;
        file_reader_open(&reader, name->file);
        if (reader.error == 0 && file_mark_start(&reader, &name->file->first_end, false) == FILE_IS_TEXT)
            file_mark_end(&reader, &name->file->first_end, false);
        file_reader_close(&reader);
    }
    if (source->lister.has_failed)
        return service_fail_memory(error, "list the files");
    return copier->scan == 1 ? check_names(copier, error) : WALRUS_OK;
}

/* ---- the plan ---- */

/* Makes the planned rows the log's own. */
static void take_rows(struct file_source *source, struct file_log *log, struct log_plan *plan)
{
    struct ledger_log *ledger = &log->ledger;
    const size_t bytes = (size_t)(basename(log->path) - log->path);

    if (ledger->standing == LOG_NEW && plan->row_count == 0)
        return;
    log->is_dirty |= plan->row_count != ledger->row_count || ledger->standing != LOG_OURS || ledger->old_shape != 0;
    for (size_t i = 0; i < plan->row_count; i++) {
        const struct ledger_row *row = &plan->rows[i];
        struct found_file *file = file_lister_file_of(&source->lister, row);

        log->is_dirty = log->is_dirty || !file_store_is_same(row, &ledger->rows[i]);
        if (file == nullptr)
            continue;
        const struct listed_name *name = file->source.listed.names;
        const size_t directory_bytes = (size_t)(basename(name->path) - name->path);
        if (row->state <= ROW_ROTATED && directory_bytes < sizeof log->directory &&
            (directory_bytes != bytes || memcmp(name->path, log->path, bytes) != 0))
            (void)snprintf(log->directory, sizeof log->directory, "%.*s", (int)directory_bytes, name->path);
        log->route->is_due = log->route->is_due || row_has_work(row, &file->source.listed);
    }
    for (const struct ledger_row *row = ledger->rows; row < ledger->rows + ledger->row_count; row++) {
        struct listed_file *file = file_listing_find(&source->lister.listing, row->id);

        if (file != nullptr && file->names->is_former && row->state <= ROW_ROTATED)
            file->sent = row_has_work(row, file) ? (struct file_mark){} : row->mark;
    }
    free(file_log_rows(log));
    ledger->rows = plan->rows;
    ledger->row_count = plan->row_count;
    ledger->standing = LOG_OURS;
    ledger->old_shape = 0;
    plan->rows = nullptr;
    /* The first visit also compares the permissions. */
    log->route->is_due = log->route->is_due || log->is_dirty || !log->was_planned;
    log->was_planned = true;
}

/* A deleted file stays open until it is sent and has rested, also if its row has gone on, or while its log is held. */
static void hold_files(struct file_source *source, bool has_held_log)
{
    for (struct listed_file *file = source->lister.listing.files; file != nullptr; file = file->hh.next)
        ((struct found_file *)file)->route = nullptr;
    for (const struct file_log *log = source->logs; log != nullptr; log = log->hh.next) {
        for (const struct ledger_row *row = log->ledger.rows; row < log->ledger.rows + log->ledger.row_count; row++) {
            struct found_file *file = row->gone_s == 0 ? file_lister_find(&source->lister, row->id) : nullptr;

            if (file == nullptr || log->ledger.standing != LOG_OURS)
                continue;
            const struct listed_file *listed = &file->source.listed;
            file->route = log->route;
            if (!listed->names->is_former)
                file_lister_hold(&source->lister, file);
            else if (row->state > ROW_IDLE && !row_has_work(row, listed) &&
                     file_has_rested(listed->status.changed_ns, realtime_ns(), LINGER_NS))
                file->route = nullptr;
        }
    }
    for (struct listed_file *file = source->lister.listing.files; file != nullptr && !has_held_log;
         file = file->hh.next) {
        const bool may_grow =
            file->sent.first_bytes > 0 && !file_has_rested(file->status.changed_ns, realtime_ns(), LINGER_NS);

        if (file->names->is_former && ((struct found_file *)file)->route == nullptr && !may_grow)
            file_lister_release(&source->lister, (struct found_file *)file);
    }
}

static void take_plan(struct copier *copier, struct file_log **logs, struct file_plan *plan)
{
    bool has_held_log = false;

    for (const struct plan_report *report = plan->reports; report < plan->reports + plan->report_count; report++) {
        if (report->kind == REPORT_UNREADABLE && report->file != nullptr)
            ((struct found_file *)report->file)->is_refused = report->text.error == 0;
        if (!plan->logs[report->log].is_held ||
            (report->kind >= REPORT_UNORDERED && !plan->logs[report->log].is_unsure))
            file_tell_report(logs[report->log]->route, report);
    }
    for (size_t i = 0; i < plan->log_count; i++) {
        struct file_log *log = logs[i];
        struct log_plan *own = &plan->logs[i];

        INVARIANT(log != nullptr);
        if (own->is_unsure)
            file_scan_again(copier, !own->lacks_listing);
        if (own->is_held && own->is_unsure && copier->files->pauses >= PAUSES_MAX)
            cli_note(copier->cli, "%s: waits for the next run, because its files keep changing", log->route->name);
        log->is_held = own->is_held;
        log->is_unsure = own->is_unsure;
        log->ledger.notes = own->notes;
        has_held_log |= own->is_unsure;
        if (!own->is_held)
            take_rows(copier->files, log, own);
    }
    hold_files(copier->files, has_held_log);
}

/* logrotate's rules may name it. Otherwise an earlier rotation shows it. */
static uint64_t read_olddir_time(const struct file_log *log)
{
    const char *path = log->ledger.other_paths[1] != nullptr ? log->ledger.other_paths[1] : log->directory;
    struct file_status status = {};
    char directory[PATH_MAX];

    (void)snprintf(directory, sizeof directory, "%.*s", (int)(basename(path) - path), path);
    return path[0] != '\0' && file_status_read(AT_FDCWD, directory, 0, &status) == EISDIR ? status.changed_ns : 0;
}

/* What the plan needs to know besides the rows. False if the log is of no use to it. */
static bool describe(struct copier *copier, struct file_log *log, struct ledger_log *ledger)
{
    const struct file_lister *lister = &copier->files->lister;
    const struct copy_argument *argument = &copier->arguments[log->match.argument];

    log->is_unplanned = false;
    log->ledger.is_searched = file_lister_has_searched(lister, log->path);
    *ledger = log->ledger;
    ledger->olddir_ns = read_olddir_time(log);
    ledger->is_refused = log->route->state == COPIER_CONFLICT;
    ledger->since_ns = ledger->old_shape != 0 ? ledger->since_ns : argument->since_ns;
    ledger->begins = !copier->from_end ? FROM_START : argument->is_new ? FROM_END : FROM_NEW_FILES;
    /* Files that the user may not see for now are not gone. */
    log->is_held = ledger->row_count > 0 && file_listing_find_name(&lister->listing, log->path) == nullptr &&
                   access(log->path, F_OK) != 0 && errno != ENOENT && errno != ENOTDIR;
    return !log->is_held && (ledger->standing != LOG_NEW || log->route->scan == copier->scan);
}

static enum walrus_code make_plan(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    struct file_log **logs = calloc(HASH_COUNT(source->logs) + 1, sizeof *logs);
    struct ledger_log *ledgers = calloc(HASH_COUNT(source->logs) + 1, sizeof *ledgers);
    struct plan_input input = {ledgers,        0, &source->lister.listing, &file_texts_on_disk, realtime_ns(),
                               copier->follows};
    struct file_plan plan = {};

    for (struct file_log *log = source->logs; log != nullptr && logs != nullptr && ledgers != nullptr;
         log = log->hh.next) {
        if (describe(copier, log, &ledgers[input.log_count]))
            logs[input.log_count++] = log;
    }
    source->is_planned =
        logs != nullptr && ledgers != nullptr && !source->lister.has_failed && file_plan_make(&input, &plan);
    if (source->is_planned)
        take_plan(copier, logs, &plan);
    file_plan_free(&plan);
    free(logs);
    free(ledgers);
    return source->is_planned ? WALRUS_OK : service_fail_memory(error, "list the files");
}

/* ---- the index ---- */

/* Without the index, a log is found only through a file that has its name. */
static enum walrus_code excuse_index(struct copier *copier, enum walrus_code code, const struct walrus_error *error)
{
    if (code != WALRUS_E_PERMISSION)
        return code;
    cli_note(copier->cli, "a log whose files all get other names will go unnoticed: %s", error->message);
    copier->files->lacks_index = true;
    return WALRUS_OK;
}

static enum walrus_code read_index(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;

    if (source->has_read_index || source->lacks_index)
        return WALRUS_OK;
    for (struct file_log *log = source->logs; log != nullptr; log = log->hh.next)
        log->is_indexed = false;
    const enum walrus_code code = file_index_read(copier, &source->index, want_indexed, error);
    source->has_read_index = code == WALRUS_OK;
    return excuse_index(copier, code, error);
}

/* A log is in the index before its topic has rows, and leaves when it has none. */
static enum walrus_code update_index(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    struct file_log *log = nullptr;
    struct file_log *next = nullptr;
    enum walrus_code code = WALRUS_OK;
    bool has_news = false;

    for (log = source->logs; log != nullptr; log = log->hh.next) {
        has_news |= file_log_awaits_index(log) || (log->is_indexed && file_log_is_retired(log));
        /* The target may be another one by now. */
        has_news |= log->has_lost_topic;
        source->has_read_index &= !log->has_lost_topic;
        log->has_lost_topic = false;
    }
    for (unsigned i = 0; has_news && !source->lacks_index && (i == 0 || (code == WALRUS_E_RANGE && i < PAUSES_MAX));
         i++) {
        if ((code = read_index(copier, error)) == WALRUS_OK)
            code = excuse_index(copier, file_index_update(copier, &source->index, error), error);
        source->has_read_index = code == WALRUS_OK;
    }
    HASH_ITER(hh, source->logs, log, next)
    {
        if (code == WALRUS_OK && file_log_is_retired(log))
            remove_log(source, log);
    }
    return code;
}

static bool awaits_places(const struct file_source *source)
{
    for (const struct file_log *log = source->logs; log != nullptr; log = log->hh.next) {
        if (!log->is_tried)
            return true;
    }
    return false;
}

enum walrus_code file_scan_plan(struct copier *copier, struct walrus_error *error)
{
    struct file_source *source = copier->files;
    enum walrus_code code = WALRUS_OK;

    if (!copier->follows && source->is_planned && source->again_ms != 0 && source->pauses++ < PAUSES_MAX) {
        const uint64_t now_ms = monotonic_ms();

        sleep_ms(source->again_ms - MIN(source->again_ms, now_ms));
        code = file_scan(copier, error);
    }
    if (code != WALRUS_OK || source->is_planned || (code = read_index(copier, error)) != WALRUS_OK ||
        awaits_places(source))
        return code;
    if ((code = want_files(copier, error)) != WALRUS_OK || awaits_places(source))
        return code;
    source->has_upgraded = true;
    list_near_logs(source);
    if ((code = make_plan(copier, error)) == WALRUS_OK)
        code = update_index(copier, error);
    source->is_planned = code == WALRUS_OK;
    return code;
}

void file_scan_free(struct copier *copier)
{
    if (copier->files == nullptr)
        return;
    while (copier->files->logs != nullptr)
        remove_log(copier->files, copier->files->logs);
    file_lister_free(&copier->files->lister);
    file_tell_forget(copier, true);
    file_pages_free(&copier->files->index);
    free(copier->files);
}
