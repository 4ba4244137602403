#include "tools/copy/file_route.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/parallel.h"
#include "tools/copy/copy_names.h"
#include "tools/copy/copy_target.h"
#include "tools/copy/file_scan.h"

constexpr uint64_t HALF_LINE_MS = 1000; /* for which a rotated file must rest before its last half line is sent */
constexpr uint64_t LINGER_MS = 10'000;  /* for which a finished file must rest before we stop expecting more of it */
constexpr uint64_t IDLE_NS = 86'400'000'000'000; /* after which a log may go away without failing a run */

struct visit {
    struct route *route;
    struct file_log *log;
    struct file_parts parts;
    uint64_t unread_sum;
    uint64_t floor_ns; /* at the look. The place's rises during the visit, maybe to the time of an unsent part */
    bool was_full;     /* the place had no room for another mark */
};

static bool has_rested(const struct file_part *part, uint64_t ms)
{
    const uint64_t now_ns = realtime_ns();

    return MAX(now_ns, part->modified_ns) - MIN(now_ns, part->modified_ns) >= ms * 1'000'000;
}

static enum walrus_code fail_file(struct walrus_error *error, int number, const char *path)
{
    if (number == ESTALE)
        return copy_fail_changed(error);
    if (number == ENOEXEC || number == EBADMSG)
        return service_fail(error, WALRUS_E_DAMAGED, number, "'%s' %s", path,
                            number == ENOEXEC ? "is left out, because it is binary" : "is a damaged archive");
    if (number == ENOPKG)
        return service_fail(error, WALRUS_E_IO, number, "cannot unpack '%s'; install the program that has made it",
                            path);
    return service_fail(error, number == EACCES ? WALRUS_E_PERMISSION : WALRUS_E_IO, number, "cannot read '%s': %s",
                        path, number == ENODEV || number == EISDIR ? "it is not a regular file" : strerror(number));
}

/* The file's permissions, less those of users whom a directory above it keeps out. */
static struct walrus_attributes attributes_of(const struct file_part *part)
{
    struct walrus_attributes attributes = part->attributes;
    char path[PATH_MAX];
    struct stat status;

    if (realpath(part->path, path) == nullptr)
        (void)snprintf(path, sizeof path, "%s", part->path);
    /* With an ACL, the bits of the group are only a limit, and some other users may be kept out. */
    if (getxattr(path, "system.posix_acl_access", nullptr, 0) > 0)
        attributes.mode &= (attributes.mode & S_IROTH) != 0 ? ACCESSPERMS : S_IRWXU;
    for (char *slash; (slash = strrchr(path, '/')) != nullptr && slash > path;) {
        *slash = '\0';
        if (stat(path, &status) == 0)
            attributes =
                attributes_within((struct walrus_attributes){status.st_mode, status.st_uid, status.st_gid}, attributes);
    }
    return attributes;
}

/* ---- the place ---- */

enum walrus_code file_route_settle(struct route *route, struct walrus_error *error)
{
    char text[WALRUS_COPY_TEXT_MAX + 1];

    if (route->to == nullptr || !route->has_place || (route->is_open && route->copied == 0))
        return WALRUS_OK;
    /* Lines that were not counted yet would be sent again. */
    if (route->file->place.uncounted > 0)
        return WALRUS_OK;
    file_place_write(&route->place, &route->file->place, text);
    const enum walrus_code code = copy_target_move(route, text, error);
    route->is_unsettled = code != WALRUS_OK;
    return code;
}

/* Makes the marks of the parts those of the place. It must be stored again if anything but an offset has changed. */
static void collect_marks(struct visit *visit, const struct file_part *active)
{
    struct file_place *place = &visit->log->place;
    const struct file_place before = *place;
    const char *own = visit->log->path;
    size_t excess = 0;
    uint64_t modified_ns = 0;

    for (size_t i = 0; i < visit->parts.count; i++)
        excess += visit->parts.items[i].number != 0;
    excess -= MIN(excess, FILE_MARKS_MAX);
    place->count = place->uncounted = 0;
    for (struct file_part *part = visit->parts.items; part < visit->parts.items + visit->parts.count; part++) {
        char real[PATH_MAX];

        if (part->number == 0)
            continue;
        modified_ns = MAX(modified_ns, part->modified_ns);
        if (excess > 0 && part != active && part->role != PART_LIVE) {
            place->floor_ns = MAX(place->floor_ns, part->modified_ns);
            part->number = 0;
            excess--;
            continue;
        }
        const struct file_mark *old = &before.marks[place->count];
        if (part == active)
            place->active = place->count;
        place->marks[place->count++] = part->mark;
        if (place->count <= before.count && old->id == part->mark.id && old->done_bytes == part->mark.done_bytes &&
            old->first_sum == part->mark.first_sum)
            continue;
        visit->route->is_open = false;
        const char *path = part->role == PART_LIVE && lstat(own, &(struct stat){}) == 0 && readlink(own, real, 1) > 0 &&
                                   realpath(own, real) != nullptr
                               ? real
                               : part->path;
        const size_t bytes = (size_t)(basename(path) - path);
        if ((bytes != (size_t)(basename(own) - own) || memcmp(path, own, bytes) != 0) &&
            bytes < sizeof place->directory)
            (void)snprintf(place->directory, sizeof place->directory, "%.*s", (int)bytes, path);
    }
    place->is_idle = modified_ns + IDLE_NS < realtime_ns();
    if (place->count != before.count || place->active != before.active || place->floor_ns != before.floor_ns ||
        place->is_idle != before.is_idle)
        visit->route->is_open = false;
}

/* ---- one part ---- */

/* The work on one load. The next load is filled on another thread while this one is sent. */
struct shipment {
    struct route *route;
    struct file_part *part; /* null once the load is filled */
    struct copy_load *load;
    struct file_mark mark; /* after its lines */
    bool takes_rest;
    enum walrus_code code;
    struct walrus_error error;
};

static void fill_or_send(void *item)
{
    struct shipment *shipment = item;
    struct file_part *part = shipment->part;
    struct file_mark before = shipment->mark;

    shipment->part = nullptr;
    if (part == nullptr) {
        shipment->code = copy_target_send(shipment->route, shipment->load, &shipment->error);
        return;
    }
    copy_load_clear(shipment->load);
    file_take_lines(&part->reader, &shipment->mark, COPY_ENTRIES_MAX, shipment->takes_rest, shipment->load);
    if (part->reader.error != 0 && part->reader.error != EBADMSG)
        shipment->code = fail_file(&shipment->error, part->reader.error, part->path);
    /* The file may have been truncated and filled again since the look. */
    else if (part->reader.unpacker == nullptr && file_find_mark(&part->reader, &before, 0) != FILE_FITS)
        shipment->code = copy_fail_changed(&shipment->error);
    else
        shipment->code = copy_load_seal(shipment->load, shipment->route->copier->packs, &shipment->error);
}

static bool is_unfilled(const void *item)
{
    return ((const struct shipment *)item)->part != nullptr;
}

/* A rotated part is sent in one go, because an archive cannot go on in the middle. */
static enum walrus_code ship(struct visit *visit, struct file_part *part, bool takes_rest, struct walrus_error *error)
{
    struct route *route = visit->route;
    struct file_place *place = &visit->log->place;
    struct shipment both[2] = {{route, part, &route->copier->loads[0], part->mark, takes_rest}};
    struct shipment *now = &both[0];

    fill_or_send(now);
    if (now->code == WALRUS_OK && now->load->count > 0) {
        /* After a power cut, other lines would take the offsets of those that the file has lost. */
        (void)fdatasync(part->fd);
        route->attributes = attributes_of(part);
        collect_marks(visit, part);
        now->code = copy_target_protect(route, &now->error);
    }
    for (unsigned turn = 1; now->code == WALRUS_OK && now->load->count > 0; turn++) {
        const bool is_at_end = part->reader.unpacker == nullptr && now->mark.offset == part->size;

        route->is_behind =
            !is_at_end &&
            ((turn == COPY_LOADS_PER_VISIT && part->role == PART_LIVE && part->reader.unpacker == nullptr) ||
             cli_stop_signal() != 0);
        both[1] = (struct shipment){route, part, &route->copier->loads[turn % 2], now->mark, takes_rest};
        if (!route->is_open && (now->code = file_route_settle(route, &now->error)) != WALRUS_OK)
            break;
        /* The target counts the lines for the active mark. */
        INVARIANT(route->is_open && place->marks[place->active].id == part->id);
        parallel_run(&(struct parallel_calls){both, sizeof *both, is_at_end || route->is_behind ? 1 : 2, fill_or_send,
                                              is_unfilled});
        if (now->code != WALRUS_OK)
            break;
        place->marks[place->active] = part->mark = now->mark;
        if (is_at_end || route->is_behind)
            break;
        *now = both[1];
    }
    if (now->code != WALRUS_OK)
        *error = now->error;
    return now->code;
}

/* Whether the writer has gone on with a later part, or can no longer be expected to finish a line of this one. */
static bool is_left(const struct visit *visit, const struct file_part *part)
{
    bool is_so = part->role == PART_HELD;

    for (const struct file_part *later = part + 1; later < visit->parts.items + visit->parts.count; later++)
        is_so |= later->size > 0 && !later->is_twin && later->role != PART_STRANGER && later->mark.done_bytes == 0;
    return is_so;
}

static void tell_unread(struct visit *visit, struct file_part *part, int number)
{
    struct walrus_error error;

    (void)fail_file(&error, number, part->path);
    visit->unread_sum += part->id;
    visit->route->copier->has_lost = true;
    if (visit->log->told_sum == 0)
        cli_note(visit->route->copier->cli, "%s: missed lines: %s", visit->route->name, error.message);
}

/* Sets is_due if the later parts must wait. */
static enum walrus_code copy_part(struct visit *visit, struct file_part *part, struct walrus_error *error)
{
    struct route *route = visit->route;
    struct file_log *log = visit->log;
    const bool is_live = part->role == PART_LIVE;
    const bool is_over = !is_live && (is_left(visit, part) || file_part_is_packed(part));
    const bool takes_rest = is_over && has_rested(part, HALF_LINE_MS);
    enum file_start start = part->mark.first_bytes > 0 ? FILE_IS_TEXT : FILE_HAS_NO_LINE;

    part->mark.id = part->id;
    part->mark.done_bytes = 0;
    if (part->size > 0 && file_part_open(part) && start != FILE_IS_TEXT)
        start = file_mark_start(&part->reader, &part->mark, takes_rest);
    if (start != FILE_IS_TEXT)
        part->mark = (struct file_mark){part->id, .empty_ns = part->modified_ns};
    if (start == FILE_IS_BINARY || (part->reader.error != 0 && part->reader.error != EBADMSG)) {
        const int number = start == FILE_IS_BINARY ? ENOEXEC : part->reader.error;

        if (is_live || (number != ENOEXEC && number != EACCES && number != ENOPKG))
            return fail_file(error, number, part->path);
        tell_unread(visit, part, number);
        return WALRUS_OK;
    }
    part->number = MAX(part->number, 1);
    const enum walrus_code code = start == FILE_IS_TEXT ? ship(visit, part, takes_rest, error) : WALRUS_OK;
    if (part->reader.has_cut)
        cli_note(route->copier->cli, "%s: a line of more than %zu MiB became several entries", route->name,
                 FILE_LINE_MAX >> 20);
    route->is_due = route->is_behind;
    if (code != WALRUS_OK || route->is_behind)
        return code;
    struct file_mark rest = part->mark;
    if (is_live && !route->copier->follows && part->size > 0 && has_rested(part, LINGER_MS) &&
        file_take_lines(&part->reader, &rest, 1, true, nullptr) > 0)
        cli_note(route->copier->cli, "%s: the last line waits for its newline", route->name);
    if (is_live)
        return WALRUS_OK;
    if (part->reader.error == EBADMSG)
        tell_unread(visit, part, EBADMSG);
    if (part->size == 0 || file_take_lines(&part->reader, &rest, 1, true, nullptr) == 0) {
        part->mark.done_bytes = part->size;
        return WALRUS_OK;
    }
    /* A half line is left. It holds up the later parts, but not for as long as a late writer keeps adding to it. */
    if (is_over && log->waits_ms == 0)
        log->waits_ms = monotonic_ms();
    route->is_due = route->is_behind = is_over && monotonic_ms() < log->waits_ms + 2 * HALF_LINE_MS;
    log->has_half_line = is_over;
    return WALRUS_OK;
}

/* ---- the log ---- */

static bool has_news(const struct visit *visit, const struct file_part *part)
{
    if (part->role == PART_LIVE)
        return true;
    if (part->number != 0)
        return part->mark.done_bytes != part->size || part->size == 0;
    return file_part_is_unread(part, visit->floor_ns);
}

/* A file that has grown after its mark was dropped would be sent again from its start. Reports it instead. */
static bool is_forgotten(struct visit *visit, const struct file_part *part)
{
    struct copier *copier = visit->route->copier;

    if (!visit->was_full || part->role != PART_ROTATED || part->number != 0 || part->born_ns == 0 ||
        part->born_ns > visit->floor_ns || part->changed_ns <= visit->floor_ns)
        return false;
    if (name_is_excluded(&copier->excluded, basename(part->path), part->path))
        return true;
    visit->unread_sum += part->id;
    copier->has_lost = true;
    if (visit->log->told_sum == 0)
        cli_note(copier->cli,
                 "%s: missed lines: '%s' is named like a rotation of '%s', but is written along with %u others; "
                 "--exclude it here, and copy it with another --into",
                 visit->route->name, part->path, visit->log->path, FILE_MARKS_MAX);
    return true;
}

/* Whether an argument matches this file too, which lies in or below the directory of the route's log. */
static bool is_copied_apart(const struct route *route, const char *path)
{
    const size_t root_bytes = strlen(route->file->path) - strlen(route->name);
    const size_t bytes = name_unpacked_bytes(path);
    const struct route *other = nullptr;

    if (bytes > root_bytes)
        HASH_FIND(hh, route->copier->routes, path + root_bytes, bytes - root_bytes, other);
    return other != nullptr && strncmp(other->file->path, path, bytes) == 0;
}

static void tell_lost(struct visit *visit)
{
    const struct file_parts *parts = &visit->parts;
    struct copier *copier = visit->route->copier;
    const bool has_rotations = parts->count > 0 && parts->items->role == PART_ROTATED &&
                               parts->items->modified_ns > visit->log->place.floor_ns;

    if (parts->lost == nullptr && parts->suspect != nullptr && is_copied_apart(visit->route, parts->suspect)) {
        cli_note(copier->cli, "%s: '%s' goes to another topic, although it may be a rotation of '%s'",
                 visit->route->name, parts->suspect, visit->log->path);
        return;
    }
    if (parts->lost != nullptr)
        cli_note(copier->cli,
                 "%s: missed any lines after byte %" PRIu64 " of the file that was '%s'; it was removed or "
                 "truncated, and no rotated file has its lines",
                 visit->route->name, parts->lost->offset, visit->log->path);
    else if (parts->suspect != nullptr)
        cli_note(copier->cli, "%s: missed any lines in '%s', which may be a rotation of '%s' or a log of its own",
                 visit->route->name, parts->suspect, visit->log->path);
    else if (parts->has_lost_all && has_rotations)
        cli_note(copier->cli,
                 "%s: missed any rotated files before '%s', from their first line; all that the copy knew are gone",
                 visit->route->name, parts->items->path);
    else
        return;
    copier->has_lost = true;
}

static void hold_parts(struct visit *visit)
{
    struct file_log *log = visit->log;

    file_scan_release(log);
    for (struct file_part *part = visit->parts.items + visit->parts.count; part-- > visit->parts.items;) {
        const bool is_over =
            part->mark.done_bytes == part->size && realtime_ns() > part->changed_ns + LINGER_MS * 1'000'000;

        if (part->role == PART_LIVE || (part->number != 0 && !is_over && !file_part_is_packed(part)))
            file_scan_hold(visit->route, part);
        /* A copy whose original has stayed is a backup. It must not look new once that is rotated. */
        if (part->is_twin && has_rested(part, LINGER_MS) && part->modified_ns > log->place.floor_ns &&
            !file_part_is_packed(part) && !visit->route->is_due) {
            log->place.floor_ns = part->modified_ns;
            visit->route->is_open = false;
        }
    }
}

static enum walrus_code copy_parts(struct visit *visit, struct walrus_error *error)
{
    struct route *route = visit->route;
    struct file_log *log = visit->log;
    enum walrus_code code = WALRUS_OK;

    /* renamecopy can begin or end during the look. */
    bool waits = file_scan_awaits_rename(log);
    file_log_look(log, &visit->parts);
    waits = waits || file_scan_awaits_rename(log);
    if (visit->parts.error != 0)
        return fail_file(error, visit->parts.error, log->path);
    if (visit->parts.unordered[0] != nullptr && !waits) {
        /* Nothing is stored, so the record must not count a new log. */
        if (log->first_count == 0)
            log->place.count = 0;
        return service_fail(error, WALRUS_E_DAMAGED, EINVAL,
                            "cannot tell whether '%s' is older than '%s'; give the archives the times of their last "
                            "lines with `touch -d`",
                            visit->parts.unordered[0], visit->parts.unordered[1]);
    }
    visit->floor_ns = log->place.floor_ns;
    visit->was_full = log->place.count == FILE_MARKS_MAX;
    tell_lost(visit);
    collect_marks(visit, nullptr);
    log->has_half_line = false;
    for (size_t i = 0; code == WALRUS_OK && i < visit->parts.count && !route->is_due; i++) {
        struct file_part *part = &visit->parts.items[i];

        if (waits && (part->number == 0 || part->is_adrift || part->role == PART_LIVE)) {
            struct file_part *live = &visit->parts.items[visit->parts.count - 1];

            /* Without a mark, nothing would miss it. */
            if (live->role == PART_LIVE && live->number == 0) {
                live->mark = (struct file_mark){live->id, .empty_ns = live->modified_ns};
                live->number = 1;
            }
            if (!route->copier->follows)
                cli_note(route->copier->cli, "%s: waits for the next run, because '%s.tmp' may be a rotation of it",
                         route->name, log->path);
            route->is_due = route->copier->follows;
            break;
        }
        if (has_news(visit, part) && !is_forgotten(visit, part))
            code = copy_part(visit, part, error);
        if (code == WALRUS_OK && part->role == PART_LIVE && part->size > 0) {
            route->attributes = attributes_of(part);
            code = copy_target_protect(route, error);
        }
    }
    if (code == WALRUS_E_RANGE || !route->has_place)
        return code;
    if (!log->has_half_line)
        log->waits_ms = 0;
    log->told_sum = visit->unread_sum;
    /* After a failure, the target may have more lines than the marks say, and then refuses the place. */
    collect_marks(visit, nullptr);
    hold_parts(visit);
    if (code != WALRUS_OK && code != WALRUS_E_DAMAGED)
        return code;
    const enum walrus_code stored =
        route->is_open ? WALRUS_OK : file_route_settle(route, code == WALRUS_OK ? error : &(struct walrus_error){});
    return code != WALRUS_OK ? code : stored;
}

/* Only a file of text gets a topic. WALRUS_E_NOT_FOUND if there is neither. */
static enum walrus_code open_target(struct route *route, struct walrus_error *error)
{
    struct file_log *log = route->file;
    const struct copy_argument *argument = &route->copier->arguments[log->argument];
    const bool skips_old = route->copier->from_end && argument->is_new && log->is_early;
    const uint64_t floor_ns = log->has_named_parts && !route->copier->from_end ? 1 : argument->since_ns;
    enum walrus_code code = copy_target_open(route, false, error);

    if (!log->has_seen_place && (code == WALRUS_OK || code == WALRUS_E_NOT_FOUND)) {
        log->has_seen_place = true;
        log->first_count = file_log_count(log);
    }
    if (code == WALRUS_E_NOT_FOUND) {
        char path[PATH_MAX + sizeof log->packed_ending];
        struct file_part part;
        const bool is_packed = access(log->path, F_OK) != 0 && log->packed_ns > floor_ns;

        (void)snprintf(path, sizeof path, "%s%s", log->path, is_packed ? log->packed_ending : "");
        int number = file_part_stat(&part, AT_FDCWD, path);
        if (number == ENOENT)
            return code;
        part.path = path;
        if (number == 0 && part.size > 0)
            number = file_part_open(&part) && file_mark_start(&part.reader, &part.mark, true) == FILE_IS_BINARY
                         ? ENOEXEC
                         : part.reader.error;
        file_part_close(&part);
        if (number != 0 && number != EBADMSG)
            return fail_file(error, number, path);
        route->attributes = attributes_of(&part);
        code = copy_target_open(route, true, error);
    }
    if (code == WALRUS_OK && log->place.floor_ns == 0) {
        log->place = (struct file_place){floor_ns, .count = log->first_end.id != 0, .marks = {log->first_end}};
        if (!skips_old) {
            log->place.marks->offset = log->place.marks->start;
            log->place.marks->tail_sum = 0;
        }
    }
    return code;
}

enum walrus_code file_route_visit(struct route *route, struct walrus_error *error)
{
    struct visit visit = {route, route->file};

    route->is_behind = route->is_due = false;
    if (file_scan_yields(route))
        return WALRUS_OK;
    enum walrus_code code = open_target(route, error);
    if (code == WALRUS_OK)
        code = copy_parts(&visit, error);
    else if (code == WALRUS_E_NOT_FOUND)
        code = WALRUS_OK;
    file_parts_free(&visit.parts);
    route->file->looked_scan = route->copier->scan;
    /* Waiting for a half line is no backlog. */
    if (route->file->has_half_line && route->is_behind && route->copier->follows)
        route->is_behind = false;
    else if (route->file->has_half_line && route->is_behind)
        sleep_ms(HALF_LINE_MS / 100);
    return code;
}
