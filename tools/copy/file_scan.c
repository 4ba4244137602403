#include "tools/copy/file_scan.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdio.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/crc.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/logrotate_rules.h"

constexpr uint64_t DELETED_NS =
    600'000'000'000; /* for which a deleted file may fill the disk while the target is down */
constexpr uint64_t RENAMED_NS = 60'000'000'000; /* for which renamecopy may be at work on its NAME.tmp */
constexpr size_t PATH_BYTES = PATH_MAX + NAME_MAX + 2;

/* ---- open files and their events ---- */

void file_scan_hold(struct route *route, struct file_part *part)
{
    struct file_log *log = route->file;
    char path[sizeof "/proc/self/fd/2147483647"];

    if (!route->copier->follows || log->held_count == FILE_HELD_MAX || (part->fd < 0 && !file_part_open(part)))
        return;
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", part->fd);
    const int watch = inotify_add_watch(route->copier->notify_fd, path, IN_MODIFY | IN_ATTRIB);
    const uint16_t bit = watch >= 0 ? (uint16_t)log_change_of_topic((uint64_t)watch) : 0;
    struct file_part now;

    /* What was written before the watch began raises no event. */
    if (part->role == PART_LIVE && file_part_stat(&now, part->fd, "") == 0 && now.size != part->size)
        route->is_due = route->is_behind = true;
    route->change_bits[log->held_count] = bit;
    route->change_bits[log->held_count + 1] = 0;
    /* Half of the descriptors stay free for the looks and for the target. */
    if (part->fd < sysconf(_SC_OPEN_MAX) / 2) {
        log->held[log->held_count++] = (struct held_file){part->role == PART_LIVE, part->fd};
        part->fd = -1;
    }
}

void file_scan_release(struct file_log *log)
{
    while (log->held_count > 0)
        close(log->held[--log->held_count].fd);
}

void file_scan_read_events(struct copier *copier, struct log_changes *changes)
{
    alignas(struct inotify_event) char events[64 << 10];
    const ssize_t bytes = read(copier->notify_fd, events, sizeof events);

    for (ssize_t at = 0; at < bytes;) {
        const struct inotify_event *event = (const void *)(events + at);
        const unsigned bit =
            event->len > 0 || event->wd < 0 ? LOG_CHANGE_OF_NAMES : log_change_of_topic((uint64_t)event->wd);

        changes->words[bit / 64] |= UINT64_C(1) << bit % 64;
        at += (ssize_t)(sizeof *event + event->len);
    }
}

/* ---- routes ---- */

struct scan {
    struct copier *copier;
    unsigned argument;
    const char *pattern; /* for the names in the directory; null: all, and those in the directories below */
    bool is_literal;
    bool has_match;
    size_t root_bytes; /* of a path, before the name of its topic */
    enum walrus_code code;
    struct walrus_error *error;
};

static bool is_excluded(const struct scan *scan, const char *path)
{
    return name_is_excluded(&scan->copier->excluded, path + scan->root_bytes, path);
}

/* The target keeps it, so that a second machine or file cannot take the topic over. */
static uint64_t origin_of(const char *path)
{
    static char machine[HOST_NAME_MAX + 1];

    if (machine[0] == '\0') {
        const int fd = open("/etc/machine-id", O_RDONLY | O_CLOEXEC);

        if (fd < 0 || read(fd, machine, sizeof machine - 1) <= 0)
            (void)gethostname(machine, sizeof machine - 1);
        if (fd >= 0)
            close(fd);
    }
    return crc64_sum(crc64_sum(0, machine, strlen(machine)), path, strlen(path));
}

/* The target may be down now, and the file rotated before it is back. */
static void begin_log(struct scan *scan, struct route *route)
{
    struct file_log *log = route->file;
    struct file_part part;

    route->origin = origin_of(log->path);
    log->old_path = logrotate_old_path(log->path);
    scan->copier->has_olddir |= log->old_path != nullptr;
    log->argument = scan->argument;
    log->is_early = scan->copier->scan == 1;
    if (file_part_stat(&part, AT_FDCWD, log->path) != 0)
        return;
    part.path = log->path;
    part.role = PART_LIVE;
    log->first_end = (struct file_mark){part.id, .empty_ns = part.modified_ns};
    if (file_part_open(&part) && file_mark_start(&part.reader, &part.mark, false) == FILE_IS_TEXT) {
        if (scan->copier->from_end)
            file_mark_end(&part.reader, &part.mark, false);
        log->first_end = part.mark;
        log->first_end.id = part.id;
        file_scan_hold(route, &part);
    }
    file_part_close(&part);
}

/* Notes that the file `part` may belong to the log at `path`. */
static void add_to_log(struct scan *scan, const char *path, const char *part_path, const struct file_part *part,
                       bool is_named)
{
    struct route *route = copier_route(scan->copier, path + scan->root_bytes);
    const bool is_live = strcmp(path, part_path) == 0;

    if (route != nullptr && route->file == nullptr)
        route->file = calloc(1, sizeof *route->file);
    struct file_log *log = route != nullptr ? route->file : nullptr;
    if (log != nullptr && log->path != nullptr && strcmp(log->path, path) != 0) {
        if (is_live && (route->has_place || access(log->path, F_OK) == 0)) {
            (void)service_fail(scan->error, WALRUS_E_INVALID, EEXIST,
                               "'%s' and '%s' would share the topic '%s'; name the "
                               "directory above both, or copy each with its own --into",
                               log->path, path, route->name);
            if (scan->copier->scan == 1)
                scan->code = WALRUS_E_INVALID;
            else if (!log->has_told_of_twin)
                cli_note(scan->copier->cli, "%s", scan->error->message);
            log->has_told_of_twin = true;
        }
        if (!is_live || log->has_told_of_twin)
            return;
        file_scan_release(log);
        free(log->path);
        free(log->old_path);
        *log = (struct file_log){};
    }
    if (log != nullptr && log->path == nullptr && (log->path = strdup(path)) != nullptr)
        begin_log(scan, route);
    if (log == nullptr || log->path == nullptr) {
        scan->code = service_fail_memory(scan->error, "list the files");
        return;
    }
    route->scan = scan->copier->scan;
    log->scan_sum += crc64_sum(part->id + part->size + part->changed_ns, part_path, strlen(part_path));
    log->has_named_parts |= is_named && name_extends(path, part_path) && !name_is_temporary(part_path);
    if (name_unpacked_bytes(part_path) == strlen(path) && !is_live && !is_excluded(scan, part_path)) {
        log->packed_ns = part->modified_ns;
        (void)snprintf(log->packed_ending, sizeof log->packed_ending, "%s", part_path + strlen(path));
    }
    scan->has_match = true;
    scan->copier->has_found |= part_path[0] != '\0';
}

static bool is_named(const struct scan *scan, const char *path)
{
    const char *name = basename(path);

    if (scan->is_literal ? strcmp(scan->pattern, name) != 0
                         : fnmatch(scan->pattern != nullptr ? scan->pattern : "*", name, FNM_PERIOD) != 0)
        return false;
    return !is_excluded(scan, path);
}

enum { BASE_IS_ABOVE = 1, BASE_KEEPS_EXTENSION = 2, BASE_WAYS = 4 };

/* Writes a path of which `path` can be a rotation, without the number at `cut`. False if there is none in this way. */
static bool base_of(const char *path, size_t root_bytes, size_t cut, unsigned way, char base[PATH_BYTES])
{
    const char *last = basename(path);
    const char *end = path + name_unpacked_bytes(path);
    const char *dot =
        (way & BASE_KEEPS_EXTENSION) != 0 ? memrchr(path + cut + 1, '.', (size_t)(end - path) - cut - 1) : end;
    const char *directory_end = last;

    if (dot == nullptr || (dot != end && isdigit((unsigned char)dot[1])))
        return false;
    /* logrotate's olddir is usually a directory beside the log. */
    if ((way & BASE_IS_ABOVE) != 0) {
        if (last <= path + root_bytes)
            return false;
        directory_end = (const char *)memrchr(path, '/', (size_t)(last - path) - 1) + 1;
    }
    (void)snprintf(base, PATH_BYTES, "%.*s%.*s%.*s", (int)(directory_end - path), path, (int)(path + cut - last), last,
                   (int)(end - dot), dot);
    return true;
}

/*
 * A file can be a log, and a part of each log of whose name its own is a rotation. The latter may be in no listing, as
 * between a rotation and the next write. So all get a route, and their visits decide.
 */
static void add_file(struct scan *scan, const char *path)
{
    const bool has_name = is_named(scan, path);
    struct buffer logs = {};
    char base[PATH_BYTES];
    struct file_part part;

    (void)snprintf(base, sizeof base, "%.*s", (int)name_unpacked_bytes(path), path);
    if (has_name ? !is_excluded(scan, base) : is_named(scan, base))
        buffer_append(&logs, base, strlen(base) + 1);
    for (size_t cut = 0; (cut = name_next_number(path, cut + 1)) != 0;) {
        for (unsigned way = 0; way < BASE_WAYS; way++) {
            if (!base_of(path, scan->root_bytes, cut, way, base))
                continue;
            if (is_named(scan, base))
                buffer_append(&logs, base, strlen(base) + 1);
            else if (way == 0 && is_excluded(scan, base) && access(base, F_OK) == 0)
                logs.failed = true; /* the rotations of an excluded log are excluded too */
        }
    }
    if (logs.length > 0 && !logs.failed && file_part_stat(&part, AT_FDCWD, path) == 0) {
        for (size_t at = 0; at < logs.length; at += strlen(logs.chars + at) + 1)
            add_to_log(scan, logs.chars + at, path, &part, has_name);
    }
    buffer_free(&logs);
}

/* Whether the log's NAME.tmp may be a rotation that the copy has not seen, and become NAME.1 in a moment. */
static bool may_be_renamed(const struct file_log *log)
{
    char path[PATH_BYTES];
    struct file_part part;
    struct file_part live;

    (void)snprintf(path, sizeof path, "%s.tmp", log->path);
    if (file_part_stat(&part, AT_FDCWD, path) != 0 || part.changed_ns + RENAMED_NS < realtime_ns() ||
        file_log_has(log, path))
        return false;
    if (file_part_stat(&live, AT_FDCWD, log->path) == 0)
        return part.born_ns < live.born_ns && live.born_ns + RENAMED_NS > realtime_ns();
    /* Without a place, only a rotation or a rename shows that there was such a log. */
    return log->place.floor_ns != 0 ? part.born_ns > log->place.floor_ns
                                    : log->has_named_parts || part.changed_ns != part.modified_ns;
}

bool file_scan_awaits_rename(const struct file_log *log)
{
    return may_be_renamed(log) && access(log->path, F_OK) == 0;
}

/* Sets is_rotation if the route's file is a part of the owner's log. True if the owner must look at it first. */
static bool ask_owner(struct route *route, struct route *owner)
{
    const struct file_log *log = owner->file;
    const char *path = route->file->path;
    const size_t bytes = strlen(log->path);
    const bool has_place = log->place.floor_ns != 0 || owner->told != 0;

    if (!route->has_place && log->looked_scan < route->file->changed_scan && owner->told == 0) {
        owner->is_due = route->is_due = route->is_behind = true;
        return true;
    }
    route->is_rotation |= has_place && file_log_has(log, path);
    if (!route->is_rotation &&
        (file_log_has(log, path) || (strncmp(path, log->path, bytes) == 0 && strcmp(path + bytes, ".tmp") == 0)) &&
        may_be_renamed(log)) {
        if (!route->copier->follows)
            cli_note(route->copier->cli, "%s: waits for the next run, because it may be a rotation of '%s'",
                     route->name, log->path);
        route->is_rotation = true;
        route->is_due = route->copier->follows;
    }
    return false;
}

bool file_scan_yields(struct route *route)
{
    struct file_log *log = route->file;
    const char *path = log->path;
    const size_t root_bytes = strlen(path) - strlen(route->name);
    char base[PATH_BYTES];

    route->is_rotation = false;
    for (size_t cut = 0; (cut = name_next_number(path, cut + 1)) != 0;) {
        for (unsigned way = 0; way < BASE_WAYS; way++) {
            struct route *owner = nullptr;

            if (base_of(path, root_bytes, cut, way, base))
                HASH_FIND_STR(route->copier->routes, base + root_bytes, owner);
            if (owner != nullptr && strcmp(owner->file->path, base) == 0 && ask_owner(route, owner))
                return true;
        }
    }
    /* An olddir can lie anywhere among the arguments. */
    for (struct route *owner = route->copier->has_olddir && name_next_number(path, 0) != 0 ? route->copier->routes
                                                                                           : nullptr;
         owner != nullptr && !route->is_rotation; owner = owner->hh.next) {
        if (owner->file->old_path != nullptr && name_extends(owner->file->old_path, path) && ask_owner(route, owner))
            return true;
    }
    /* The next file of this name must not get the lines of one that has belonged to another log. */
    if (name_is_temporary(path) && log->place.floor_ns == 0 && (route->is_rotation || access(path, F_OK) != 0)) {
        log->first_end = (struct file_mark){};
        file_scan_release(log);
    }
    if (route->is_rotation) {
        route->file->looked_scan = route->copier->scan;
        file_scan_release(route->file);
    }
    return route->is_rotation;
}

/* ---- directories ---- */

/* `path` ends with a slash, and has room for a name. Links to directories are not followed. */
static void add_directory(struct scan *scan, char path[PATH_BYTES]) // NOLINT(misc-no-recursion)
{
    struct copier *copier = scan->copier;
    const size_t bytes = strlen(path);
    const size_t known_bytes = scan->pattern != nullptr ? strcspn(scan->pattern, "*?[\\.") : 0;
    struct buffer names = {};
    struct stat status;

    if (copier->follows)
        (void)inotify_add_watch(copier->notify_fd, path, IN_CREATE | IN_MOVE | IN_DELETE | IN_ONLYDIR);
    const int error = bytes < PATH_MAX ? file_list(path, &names) : ENAMETOOLONG;
    if (error == EACCES && scan->is_literal) {
        buffer_printf(&names, "%c%s%c", DT_UNKNOWN, scan->pattern, '\0');
    } else if (error != 0 && error != ENOENT && error != ENOTDIR) {
        if (copier->scan == 1)
            cli_note(copier->cli, "%s: left out: %s", path, strerror(error));
        copier->has_left_out = scan->has_match = true;
    }
    for (size_t at = 0; at < names.length && scan->code == WALRUS_OK; at += strlen(names.chars + at + 1) + 2) {
        const char *name = names.chars + at + 1;
        const char type = names.chars[at];

        if (known_bytes > 0 && strncmp(name, scan->pattern, known_bytes) != 0)
            continue;
        (void)snprintf(path + bytes, PATH_BYTES - bytes, "%s", name);
        if (type != DT_DIR && (type != DT_UNKNOWN || lstat(path, &status) != 0 || !S_ISDIR(status.st_mode))) {
            add_file(scan, path);
        } else if (name[0] != '.' && is_named(scan, path)) {
            struct scan below = *scan;

            (void)snprintf(path + bytes, PATH_BYTES - bytes, "%s/", name);
            below.root_bytes = scan->pattern != nullptr ? strlen(path) : scan->root_bytes;
            below.pattern = nullptr;
            below.is_literal = false;
            add_directory(&below, path);
            scan->code = below.code;
            scan->has_match = true;
        }
    }
    buffer_free(&names);
}

/* Makes it absolute, without "//" and "/./". Links stay, because they may be pointed elsewhere. */
static void add_root(struct scan *scan, const char *directory)
{
    char path[PATH_BYTES] = "";
    size_t bytes = directory[0] != '/' && getcwd(path, PATH_MAX) != nullptr && path[1] != '\0' ? strlen(path) : 0;

    path[bytes++] = '/';
    for (size_t length; *directory != '\0'; directory += length + (directory[length] == '/')) {
        length = strcspn(directory, "/");
        if (length > 0 && (length > 1 || directory[0] != '.') && bytes + length < PATH_MAX)
            bytes += (size_t)snprintf(path + bytes, sizeof path - bytes, "%.*s/", (int)length, directory);
    }
    path[bytes] = '\0';
    scan->root_bytes = bytes;
    add_directory(scan, path);
    /* A log that has left no file here may have been rotated to another directory, or have lost lines. */
    if (scan->is_literal && !scan->has_match && scan->code == WALRUS_OK) {
        (void)snprintf(path + bytes, sizeof path - bytes, "%s", scan->pattern);
        if (access(path, F_OK) != 0 && !is_excluded(scan, path))
            add_to_log(scan, path, "", &(struct file_part){}, false);
        scan->has_match = false;
    }
}

static void add_argument(struct scan *scan, const char *argument)
{
    struct stat status;
    const bool exists = stat(argument, &status) == 0;
    char directory[PATH_MAX];
    glob_t found = {};

    if (scan->copier->scan == 1)
        scan->copier->arguments[scan->argument].is_file = exists && !S_ISDIR(status.st_mode);
    if (exists && S_ISDIR(status.st_mode)) {
        add_root(scan, argument);
        scan->has_match = true;
        return;
    }
    scan->pattern = basename(argument)[0] != '\0' ? basename(argument) : nullptr;
    scan->is_literal = scan->pattern != nullptr && (exists || !glob_pattern_p(scan->pattern, 1));
    (void)snprintf(directory, sizeof directory, "%.*s", (int)(basename(argument) - argument), argument);
    if (exists || !glob_pattern_p(directory, 1)) {
        add_root(scan, directory);
    } else if (glob(directory, GLOB_ONLYDIR, nullptr, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            add_root(scan, found.gl_pathv[i]);
        globfree(&found);
    }
    if (scan->has_match || scan->copier->scan > 1 || (exists && S_ISREG(status.st_mode)))
        return;
    scan->copier->has_missing = true;
    if (exists)
        cli_note(scan->copier->cli, "'%s' is not a regular file; pass a stream to `walrus produce`", argument);
    else
        cli_note(scan->copier->cli, scan->copier->follows ? "waiting for '%s'" : "no file matches '%s'", argument);
}

enum walrus_code file_scan(struct copier *copier, struct walrus_error *error)
{
    struct stat status;

    copier->scan++;
    for (unsigned i = 0; i < copier->cli->argument_count; i++) {
        struct scan scan = {copier, i, .error = error};

        add_argument(&scan, copier->cli->arguments[i]);
        if (scan.code != WALRUS_OK)
            return scan.code;
    }
    for (struct route *route = copier->routes; route != nullptr; route = route->hh.next) {
        struct file_log *log = route->file;

        if (log->scan_sum != log->last_scan_sum)
            log->changed_scan = copier->scan;
        /* Nothing tells when a rotated file has rested for long enough. */
        if (log->changed_scan == copier->scan || log->has_half_line ||
            log->held_count > (log->held_count > 0 && log->held->is_live))
            route->is_due = true;
        log->last_scan_sum = log->scan_sum;
        log->scan_sum = 0;
        for (unsigned i = 0; copier->target == nullptr && i < log->held_count; i++) {
            if (fstat(log->held[i].fd, &status) == 0 && status.st_nlink == 0 &&
                (uint64_t)status.st_ctime * 1'000'000'000 + DELETED_NS < realtime_ns())
                file_scan_release(log);
        }
    }
    return WALRUS_OK;
}
