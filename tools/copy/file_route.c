#include "tools/copy/file_route.h"

#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/parallel.h"
#include "tools/copy/copy_target.h"
#include "tools/copy/file_report.h"
#include "tools/copy/file_scan.h"
#include "tools/copy/file_store.h"

constexpr uint64_t WAIT_MS = 1500;                   /* for which a half line or a zero may hold up later lines */
constexpr uint64_t LINGER_NS = 10 * FILE_SECOND_NS;  /* after which a single run mentions a half line */
constexpr uint64_t LOADING_NS = 60 * FILE_SECOND_NS; /* for which a backlog may pause while it is written */
constexpr uint64_t BANNER_BYTES = 4096;              /* that each file of a log may begin with */
constexpr unsigned DOUBTS_MAX = 2;                   /* in a row, so that a busy file is sent in the end */

/* The work on one file. */
struct visit {
    struct route *route;
    struct ledger_row *row;
    const struct listed_file *file;
    struct file_reader reader;
    bool takes_rest;
};

enum walrus_code file_route_settle(struct route *route, struct walrus_error *error)
{
    const struct file_log *log = route->file;

    if (route->to == nullptr || !route->has_place || !route->is_unsettled || log->ledger.standing != LOG_OURS ||
        log->ledger.old_shape != 0 || log->is_unplanned)
        return WALRUS_OK;
    return file_store_put(route, &(struct file_mark){}, error);
}

/* If only a banner was sent, the file still fits after copytruncate. Only a plan that sees the copy can tell. */
static bool may_be_refilled(struct route *route, const struct ledger_row *row)
{
    if (row->state > ROW_IDLE || row->mark.offset >= BANNER_BYTES)
        return false;
    /* A copy in a directory that was not listed may raise no event. */
    if (route->file->is_unsure || !route->copier->follows || !route->file->ledger.is_searched)
        return true;
    /* This takes the events on which the loop would wake. */
    (void)eventfd_write(route->copier->wake_fd, 1);
    return file_scan_is_due(route->copier);
}

/*
 * Call it if the file had no bytes after the row's mark at `now_ns`. A follower also sees each end of an old log that
 * is still being copied or unpacked into its directory, and those say nothing about the lines that follow.
 */
static void note_end(const struct route *route, struct ledger_row *row, const struct file_status *status,
                     uint64_t now_ns)
{
    const struct file_times *times = &route->file->times;
    const bool is_current = times->serial == row->serial && file_times_are_current(times);
    const bool may_be_loading = row->seen_s == 0 && status->born_ns > route->copier->started_ns && !is_current &&
                                !file_has_rested(status->changed_ns, now_ns, LOADING_NS);

    if (!may_be_loading)
        row->seen_s = now_ns / FILE_SECOND_NS;
}

/* ---- one file ---- */

/* The work on one load. The next load is filled on another thread while this one is sent. */
struct shipment {
    struct visit *visit;
    bool is_filled;
    struct copy_load *load;
    struct file_mark mark; /* after its lines */
    enum walrus_code code;
    struct walrus_error error;
};

static void fill_or_send(void *item)
{
    struct shipment *shipment = item;
    struct visit *visit = shipment->visit;
    struct file_reader *reader = &visit->reader;
    const struct file_mark before = shipment->mark;

    if (shipment->is_filled) {
        shipment->code = copy_target_send(visit->route, shipment->load, &shipment->error);
        return;
    }
    shipment->is_filled = true;
    copy_load_clear(shipment->load);
    (void)file_take_lines(reader, &shipment->mark, COPY_ENTRIES_MAX, visit->takes_rest, shipment->load);
    /* The file may have been truncated and filled again since the plan. */
    if (reader->error == 0 && reader->unpacker == nullptr && file_compare(reader, &before, false) != FILE_FITS)
        reader->error = ESTALE;
    /* The half line at the end of a damaged archive is no line. */
    if (reader->error == EBADMSG && visit->takes_rest) {
        visit->takes_rest = shipment->is_filled = false;
        shipment->mark = before;
        fill_or_send(shipment); // NOLINT(misc-no-recursion)
    } else if (reader->error != 0 && reader->error != EBADMSG) {
        copy_load_clear(shipment->load);
    } else if (shipment->load->count > 0) {
        shipment->code = copy_load_seal(shipment->load, visit->route->copier->packs, &shipment->error);
    }
}

static bool is_unfilled(const void *item)
{
    return !((const struct shipment *)item)->is_filled;
}

/* An archive is sent in one go, because it cannot go on in the middle. */
static enum walrus_code ship(struct visit *visit, struct walrus_error *error)
{
    struct route *route = visit->route;
    struct file_log *log = route->file;
    struct ledger_row *row = visit->row;
    const bool is_plain = visit->reader.unpacker == nullptr;
    struct shipment both[2] = {{visit, false, &route->copier->loads[0], row->mark}};
    struct shipment *now = &both[0];
    struct file_status status;

    fill_or_send(now);
    if (now->load->count > 0 && may_be_refilled(route, row) &&
        file_status_read(visit->reader.fd, "", 0, &status) == 0 &&
        status.changed_ns != visit->file->status.changed_ns && log->refill_doubts++ < DOUBTS_MAX) {
        visit->reader.error = ESTALE;
        return WALRUS_OK;
    }
    log->refill_doubts = 0;
    if (now->code == WALRUS_OK && now->load->count > 0) {
        /* After a power cut, other lines would take the offsets of those that the file has lost. */
        (void)fdatasync(visit->reader.fd);
        route->attributes = copy_target_attributes_of(visit->file->names->path, visit->reader.fd);
        now->code = copy_target_protect(route, &now->error);
        route->is_open &= log->active == row->serial && !log->is_dirty;
        log->active = row->serial;
    }
    for (unsigned turn = 1; now->code == WALRUS_OK && now->load->count > 0; turn++) {
        const bool is_at_end = is_plain && now->mark.offset == visit->reader.size;

        route->is_behind = !is_at_end && ((turn == COPY_LOADS_PER_VISIT && is_plain) || cli_stop_signal() != 0);
        both[1] = (struct shipment){visit, false, &route->copier->loads[turn % 2], now->mark};
        log->is_dirty = !route->is_open;
        if (!route->is_open && (now->code = file_store_put(route, &now->mark, &now->error)) != WALRUS_OK)
            break;
        /* The target counts the lines for the active row, so it must have that row with this first line. */
        INVARIANT(route->is_open && !log->is_dirty && log->copied == route->copied);
        INVARIANT(row->uncounted == 0 && row->state <= ROW_ROTATED && row->mark.first_bytes > 0);
        parallel_run(&(struct parallel_calls){both, sizeof *both, is_at_end || route->is_behind ? 1 : 2, fill_or_send,
                                              is_unfilled});
        if (now->code != WALRUS_OK)
            break;
        row->mark = now->mark;
        log->copied = route->copied;
        if (is_at_end || route->is_behind)
            break;
        *now = both[1];
    }
    if (now->code != WALRUS_OK)
        *error = now->error;
    return now->code;
}

/* True until the log has waited long enough. */
static bool waits(struct route *route, uint64_t size)
{
    struct file_log *log = route->file;

    if (log->waits_ms == 0) {
        log->waits_ms = monotonic_ms();
        log->doubted_size = size;
    }
    file_scan_again(route->copier, true);
    return monotonic_ms() < log->waits_ms + WAIT_MS;
}

/* Sets the limits for the times of the next lines. The row must still describe the file's earlier write. */
static void begin_times(struct visit *visit, uint64_t now_ns)
{
    struct ledger_row *row = visit->row;
    struct file_reader *reader = &visit->reader;
    const uint64_t modified_ns = visit->file->status.modified_ns;
    const uint64_t earlier_ns = row->earlier_write_ns != 0 ? row->earlier_write_ns : row->modified_ns;
    /* A network file system may let a file grow without a new time, for as long as the writer has it open. */
    const bool has_grown_later =
        reader->unpacker == nullptr && row->seen_s * FILE_SECOND_NS > modified_ns + FILE_REST_NS;
    const bool is_time_stuck = has_grown_later && modified_ns == earlier_ns;

    row->earlier_write_ns = 0;
    reader->times = &visit->route->file->times;
    file_times_begin(reader->times, row->serial, is_time_stuck ? now_ns : modified_ns, row->seen_s);
    const bool was_quiet = reader->times->earliest_ns > earlier_ns;
    if (was_quiet && !is_time_stuck && reader->error == 0 && file_may_be_late(reader, &row->mark, earlier_ns)) {
        row->seen_s = file_times_seen_if_late(reader->times, earlier_ns);
        file_times_begin(reader->times, row->serial, modified_ns, row->seen_s);
    }
}

/* `is_left` says that the writer has gone on with a later file. Sets *stops if the later files must wait. */
static enum walrus_code send_file(struct visit *visit, bool is_left, bool *stops, struct walrus_error *error)
{
    struct route *route = visit->route;
    struct file_log *log = route->file;
    struct ledger_row *row = visit->row;
    struct file_reader *reader = &visit->reader;
    const struct file_status *status = &visit->file->status;
    const uint64_t now_ns = realtime_ns();
    const bool has_rested = file_has_rested(status->modified_ns, now_ns, FILE_REST_NS);
    const bool is_over = (is_left && row->state == ROW_ROTATED) || visit->file->names->is_former;
    const struct ledger_row before = *row;
    enum walrus_code code = WALRUS_OK;

    const bool has_grown = reader->size != status->size;
    reader->size = status->size;
    if (file_log_sends_times(log))
        begin_times(visit, now_ns);
    visit->takes_rest = reader->unpacker != nullptr || (is_over && has_rested) ||
                        file_has_rested(status->modified_ns, now_ns, FILE_DAY_NS);
    /* On NFS, bytes that are still on their way read as zeros. */
    if (!has_rested && reader->unpacker == nullptr)
        reader->trusted_size = log->waits_ms != 0 && monotonic_ms() >= log->waits_ms + WAIT_MS ? log->doubted_size : 0;
    if (reader->error == 0 && row->mark.first_bytes == 0 &&
        file_mark_start(reader, &row->mark, visit->takes_rest) == FILE_IS_TEXT)
        log->is_dirty = true;
    if (reader->error == 0 || reader->error == EBADMSG) {
        row->size = status->size;
        row->modified_ns = status->modified_ns;
        row->is_finished = false;
        code = row->mark.first_bytes > 0 ? ship(visit, error) : WALRUS_OK;
    }
    if (reader->has_cut)
        cli_note(route->copier->cli, "%s: a line of more than %zu MiB became several entries", route->name,
                 FILE_LINE_MAX >> 20);
    *stops = code != WALRUS_OK || route->is_behind || reader->error == ESTALE;
    if (reader->error == ESTALE) {
        *row = row->mark.offset == before.mark.offset ? before : *row;
        file_scan_again(route->copier, false);
    }
    if (*stops)
        return code;
    if (reader->error != 0)
        file_tell_unread(route, visit->file->names->path, &(struct file_text){reader->error});
    row->is_finished =
        reader->error == EBADMSG ||
        (reader->error == 0 && (row->mark.offset == status->size || (visit->takes_rest && !reader->has_met_zero)));
    route->is_unsettled |= row->is_finished;
    if (row->is_finished && reader->unpacker == nullptr)
        note_end(route, row, status, has_grown ? MIN(status->modified_ns, now_ns) : now_ns);
    if (reader->has_met_zero && reader->trusted_size > 0)
        log->waits_ms = 0;
    if (!row->is_finished && reader->error == 0 && (reader->has_met_zero || is_over))
        *stops = waits(route, status->size);
    else if (!row->is_finished && reader->error == 0 && !route->copier->follows &&
             file_has_rested(status->modified_ns, now_ns, LINGER_NS))
        file_tell(route->copier, "%s: the last line waits for its newline", route->name);
    return WALRUS_OK;
}

/* ---- the log ---- */

/*
 * Between two plans, a follower sends what is appended to its open files. Anything else needs a plan first. The newest
 * file is measured first, so whatever was written to an older one before its lines is counted too.
 */
static bool measure_files(struct route *route, struct file_lister *lister)
{
    struct file_log *log = route->file;

    for (struct ledger_row *row = file_log_rows(log) + log->ledger.row_count; row > log->ledger.rows;) {
        struct found_file *file = file_lister_file_of(lister, --row);
        struct file_status now;

        if (file == nullptr || file->source.fd < 0 || file_status_read(file->source.fd, "", 0, &now) != 0)
            continue;
        const struct file_status *listed = &file->source.listed.status;
        if (row->state <= ROW_IDLE && now.size == row->mark.offset)
            note_end(route, row, &now, realtime_ns());
        if (now.size == listed->size && now.modified_ns == listed->modified_ns)
            continue;
        if (now.size <= listed->size || row->mark.first_bytes == 0 || row->state > ROW_ROTATED ||
            row_has_doubled(row, now.size) || may_be_refilled(route, row)) {
            file_scan_again(route->copier, now.size == listed->size);
            /* The later files have been measured, and may now have lines from after those of this one. */
            if (row + 1 < log->ledger.rows + log->ledger.row_count && row->state <= ROW_ROTATED &&
                now.size > listed->size)
                return false;
            continue;
        }
        file_status_set(&file->source, now);
    }
    return true;
}

/* The topic is no more readable than the newest file that has bytes. logrotate keeps an empty one private at first. */
static bool find_attributes(struct route *route, const struct file_lister *lister)
{
    const struct ledger_log *ledger = &route->file->ledger;
    const struct found_file *newest = nullptr;

    for (const struct ledger_row *row = ledger->rows; row < ledger->rows + ledger->row_count; row++) {
        const struct found_file *file = row->state != ROW_COPY ? file_lister_file_of(lister, row) : nullptr;

        newest = file != nullptr && (file->source.listed.status.size > 0 || newest == nullptr) ? file : newest;
    }
    if (newest != nullptr)
        route->attributes = copy_target_attributes_of(newest->source.listed.names->path, newest->source.fd);
    return newest != nullptr && newest->source.listed.status.size > 0 && !newest->source.listed.names->is_former;
}

/* If a power cut undid the creation of an empty log that the ledger has, it would seem to be gone with its lines. */
static void sync_empty_log(const struct file_log *log, const struct file_lister *lister)
{
    for (const struct ledger_row *row = log->ledger.rows; row < log->ledger.rows + log->ledger.row_count; row++) {
        const bool is_empty_log = row->state <= ROW_IDLE && row->size == 0;
        const struct found_file *file = is_empty_log ? file_lister_file_of(lister, row) : nullptr;
        struct file_reader reader;

        if (file == nullptr)
            continue;
        file_reader_open(&reader, &file->source.listed);
        if (reader.error == 0)
            (void)fsync(reader.fd);
        file_reader_close(&reader);
    }
}

/* The file of a row that has lines to send, or null. */
static const struct listed_file *find_work(const struct file_lister *lister, const struct ledger_row *row)
{
    const struct found_file *file = file_lister_file_of(lister, row);

    if (file == nullptr || row->state > ROW_ROTATED || row->uncounted > 0)
        return nullptr;
    return row_has_work(row, &file->source.listed) ? &file->source.listed : nullptr;
}

static enum walrus_code send_files(struct route *route, struct file_lister *lister, struct walrus_error *error)
{
    struct file_log *log = route->file;
    struct ledger_row *rows = file_log_rows(log);
    enum walrus_code code = WALRUS_OK;
    size_t last = 0;
    bool stops = false;

    for (size_t i = 0; i < log->ledger.row_count; i++)
        last = rows[i].state <= ROW_ROTATED && rows[i].size > 0 ? i : last;
    for (size_t i = 0; i < log->ledger.row_count && !stops; i++) {
        struct visit visit = {route, &rows[i], find_work(lister, &rows[i])};

        if (visit.file == nullptr)
            continue;
        file_reader_open(&visit.reader, visit.file);
        code = send_file(&visit, i < last, &stops, error);
        file_reader_close(&visit.reader);
    }
    log->waits_ms = stops ? log->waits_ms : 0;
    route->is_due = route->is_due || route->is_behind;
    return code;
}

/* Reads the log's place, if the topic has one. Only a plan can tell whether a name needs a topic at all. */
static enum walrus_code read_place(struct route *route, struct walrus_error *error)
{
    struct file_log *log = route->file;
    const enum walrus_code code = copy_target_open(route, false, error);

    log->is_tried = true;
    if (!file_store_lacks_place(code) || (file_log_is_stored(log) && code != WALRUS_E_NOT_FOUND))
        return code;
    service_topic_close(route->to);
    route->to = nullptr;
    return file_store_take(route, &(struct walrus_copy_place){}, error);
}

enum walrus_code file_route_create(struct route *route, struct walrus_error *error)
{
    const struct file_log *log = route->file;
    const struct file_lister *lister = file_scan_lister(route->copier);

    if (lister == nullptr || log->is_held || log->ledger.standing != LOG_OURS || file_log_is_stored(log) ||
        route->has_place)
        return WALRUS_OK;
    (void)find_attributes(route, lister);
    const enum walrus_code code = copy_target_open(route, true, error);
    if (code != WALRUS_OK) {
        service_topic_close(route->to);
        route->to = nullptr;
    }
    return code;
}

enum walrus_code file_route_visit(struct route *route, struct walrus_error *error)
{
    struct file_log *log = route->file;
    struct file_lister *lister = file_scan_lister(route->copier);
    enum walrus_code code = route->has_place ? WALRUS_OK : read_place(route, error);

    route->is_behind = false;
    if (code == WALRUS_OK && lister != nullptr && !log->is_held && log->ledger.standing == LOG_OURS &&
        measure_files(route, lister)) {
        const bool has_mode = find_attributes(route, lister);
        bool has_work = log->is_dirty || !route->is_open || (has_mode && copy_target_would_lose(route));

        for (size_t i = 0; i < log->ledger.row_count; i++)
            has_work |= find_work(lister, &log->ledger.rows[i]) != nullptr;
        if (log->is_dirty)
            sync_empty_log(log, lister);
        /* The target may show other rows than those of the plan, and the log is then held. */
        if (has_work && (code = copy_target_open(route, true, error)) == WALRUS_OK && !log->is_held &&
            (!has_mode || (code = copy_target_protect(route, error)) == WALRUS_OK) &&
            (code = send_files(route, lister, error)) == WALRUS_OK && (log->is_dirty || !route->is_open))
            code = file_store_put(route, &(struct file_mark){}, error);
    }
    if (code == WALRUS_OK && log->is_unplanned && lister != nullptr)
        file_scan_again(route->copier, false);
    /* The plan that is on its way may see no reason for a visit. */
    log->was_planned &= lister != nullptr;
    return code;
}
