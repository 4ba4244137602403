#include "tools/copy/file_store.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/base/crc.h"
#include "service/base/invariant.h"
#include "tools/copy/copy_target.h"

#define PREFIX "ledger "
#define OLD_PREFIX "plain " /* of a place of 0.4.0 */

enum { AT_ORIGIN, AT_MODE, AT_KEY, AT_PAGES, AT_ACTIVE, AT_AHEAD, AT_AHEAD_TAIL, AT_AHEAD_SUM, HEAD_NUMBERS };
enum { OLD_AT_FLOOR = 2, OLD_AT_SHAPE, OLD_AT_ACTIVE, OLD_HEAD_NUMBERS, OLD_MARK_NUMBERS = 7, OLD_MARKS_MAX = 8 };
enum { ROW_NUMBERS = 14, BASE = 36, HEX = 16, IS_FINISHED = 1, HAS_SUM = 2, STATE_SHIFT = 2, IS_GUEST = 32 };

constexpr size_t ROWS_PER_PAGE = 7; /* a row has 127 bytes at most */
constexpr uint64_t OLD_IDLE_BIT = UINT64_C(1) << 32;

void file_log_free(struct file_log *log)
{
    file_pages_free(&log->pages);
    free(file_log_rows(log));
    free((char *)log->ledger.other_paths[0]);
    free((char *)log->ledger.other_paths[1]);
    free(log);
}

/* ---- texts ---- */

static void put_numbers(struct buffer *text, const uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char digits[sizeof "3w5e11264sgsf"];
        size_t at = sizeof digits - 1;

        digits[at] = i + 1 < count ? ' ' : ',';
        for (uint64_t rest = numbers[i]; rest > 0 || at == sizeof digits - 1; rest /= BASE)
            digits[--at] = "0123456789abcdefghijklmnopqrstuvwxyz"[rest % BASE];
        buffer_append(text, digits + at, sizeof digits - at);
    }
}

static bool get_numbers(const char **at, uint64_t *numbers, size_t count, int base)
{
    for (char *end = nullptr; count > 0 && isalnum((unsigned char)**at);
         count--, *at = end + (*end == ' ' || *end == ','))
        *numbers++ = strtoull(*at, &end, base);
    return count == 0;
}

static void list_numbers(const struct ledger_row *row, uint64_t numbers[ROW_NUMBERS])
{
    const struct file_mark *mark = &row->mark;
    const uint64_t flags = row->is_finished * IS_FINISHED + mark->has_sum * HAS_SUM + (row->state << STATE_SHIFT) +
                           row->is_guest * IS_GUEST;

    memcpy(numbers,
           (uint64_t[ROW_NUMBERS]){row->serial, flags, row->id, mark->start, mark->first_bytes, mark->first_sum,
                                   mark->offset, mark->tail_sum, mark->sum, row->uncounted, row->size, row->modified_ns,
                                   row->gone_s, row->gone_s == 0 ? row->seen_s : 0},
           ROW_NUMBERS * sizeof *numbers);
}

static uint64_t sum_of(const struct ledger_row *row)
{
    uint64_t numbers[ROW_NUMBERS];

    list_numbers(row, numbers);
    return crc64_sum(0, numbers, sizeof numbers);
}

bool file_store_is_same(const struct ledger_row *row, const struct ledger_row *other)
{
    return sum_of(row) == sum_of(other);
}

static void put_row(struct buffer *text, const struct ledger_row *row)
{
    uint64_t numbers[ROW_NUMBERS];

    list_numbers(row, numbers);
    put_numbers(text, numbers, ROW_NUMBERS);
}

struct row_list {
    struct ledger_row *items;
    size_t count, capacity;
};

/* Keeps the order of the serials. A row of the place replaces the one of a page. False if the row is invalid. */
static bool add_row(struct row_list *rows, struct ledger_row row)
{
    const size_t at = LOWER_BOUND(i, rows->count, rows->items[i].serial < row.serial);

    if (row.serial == 0 || row.state >= ROW_STATE_COUNT || row.mark.start > row.mark.offset ||
        row.mark.first_bytes > FILE_SHORT_BYTES || (row.state == ROW_COPY && !row.is_finished) ||
        !ARRAY_RESERVE(&rows->items, &rows->capacity, rows->count + 1))
        return false;
    if (at < rows->count && rows->items[at].serial == row.serial) {
        row.page = rows->items[at].page;
        row.page_sum = rows->items[at].page_sum;
    } else {
        memmove(rows->items + at + 1, rows->items + at, (rows->count++ - at) * sizeof row);
    }
    rows->items[at] = row;
    return true;
}

/* Reads up to the semicolon. */
static bool get_rows(const char **at, unsigned page, struct row_list *rows)
{
    for (uint64_t n[ROW_NUMBERS]; **at != ';';) {
        if (!get_numbers(at, n, ROW_NUMBERS, BASE))
            return false;
        struct ledger_row row = {n[0],
                                 n[2],
                                 {n[3], n[4], n[5], n[6], n[7], n[8], (n[1] & HAS_SUM) != 0},
                                 n[9],
                                 n[10],
                                 n[11],
                                 n[12],
                                 (enum row_state)((n[1] & ~(uint64_t)IS_GUEST) >> STATE_SHIFT),
                                 (n[1] & IS_FINISHED) != 0,
                                 n[13],
                                 (n[1] & IS_GUEST) != 0,
                                 .page = page};
        row.page_sum = sum_of(&row);
        if (!add_row(rows, row))
            return false;
    }
    return true;
}

/* A mark has the id, the first five numbers of today's mark, and the size of a file that is rotated and finished. */
static bool get_old_rows(const char **at, const uint64_t head[OLD_HEAD_NUMBERS], struct row_list *rows)
{
    for (uint64_t n[OLD_MARK_NUMBERS]; get_numbers(at, n, OLD_MARK_NUMBERS, HEX);) {
        const bool is_live = (**at == ';' || **at == '\0') && n[6] == 0;
        const enum row_state live = (head[OLD_AT_SHAPE] & OLD_IDLE_BIT) != 0 ? ROW_IDLE : ROW_LIVE;
        struct ledger_row row = {rows->count + 1,
                                 n[0],
                                 .size = n[6] != 0 ? n[6] : n[4],
                                 .modified_ns = head[OLD_AT_FLOOR],
                                 .state = is_live ? live : ROW_ROTATED,
                                 .is_finished = n[6] != 0 || n[2] == 0 || live == ROW_IDLE};

        /* Without a line, the file's time stands in for the checksum. */
        if (n[2] > 0)
            row.mark = (struct file_mark){n[1], n[2], n[3], n[4], n[5]};
        else
            row.modified_ns = n[3];
        if (!add_row(rows, row))
            return false;
    }
    return **at == ';' || **at == '\0';
}

/* Only 0.4.0 has taken the host's name for a machine without an id. A container gets another one at each start. */
static uint64_t origin_of(const char *path, bool is_old)
{
    static char machines[2][HOST_NAME_MAX + 1];
    static bool has_read;

    if (!has_read) {
        const int fd = open("/etc/machine-id", O_RDONLY | O_CLOEXEC);

        if (fd >= 0 && read(fd, machines[0], HOST_NAME_MAX) > 0)
            memcpy(machines[1], machines[0], HOST_NAME_MAX);
        else
            (void)gethostname(machines[1], HOST_NAME_MAX);
        if (fd >= 0)
            close(fd);
        has_read = true;
    }
    return crc64_sum(crc64_sum(0, machines[is_old], strlen(machines[is_old])), path, strlen(path));
}

/* ---- the rows of a log ---- */

static enum walrus_code fail_damaged(const struct route *route, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_EXISTS, EEXIST,
                        "the target has lost a part of the ledger of '%s'; rename its topic there to copy it anew",
                        route->file->path);
}

/*
 * WALRUS_E_RANGE if another copier has stored a place or lines since we have read ours. It may have put those lines
 * into a page already, and our older row would then replace that one.
 */
static enum walrus_code check_place(const struct route *route, struct walrus_error *error)
{
    struct walrus_copy_place now;
    const enum walrus_code code = service_copy_find(route->to, &now, error);

    if (code != WALRUS_OK)
        return code;
    return now.version == route->version && now.copied == route->copied ? WALRUS_OK : copy_fail_changed(error);
}

static enum walrus_code read_pages(struct route *route, uint64_t count, struct row_list *rows,
                                   struct walrus_error *error)
{
    struct file_log *log = route->file;

    for (size_t i = 0; i < count; i++) {
        const enum walrus_code code = file_pages_read(route->copier, &log->pages, error);
        const char *at = code == WALRUS_OK ? log->pages.items[i].text : "";

        if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
            return code;
        if (code != WALRUS_OK || !get_rows(&at, (unsigned)i + 1, rows))
            return fail_damaged(route, error);
    }
    log->paged_count = rows->count;
    /* Another copier may have moved rows from the place to a page meanwhile. */
    return count > 0 ? check_place(route, error) : WALRUS_OK;
}

static enum walrus_code read_rows(struct route *route, const char *text, uint64_t head[HEAD_NUMBERS],
                                  struct row_list *rows, struct walrus_error *error)
{
    struct file_log *log = route->file;
    const bool is_old = text[0] == OLD_PREFIX[0];
    const char *at = strchr(text, ' ') + 1;

    if (!get_numbers(&at, head, is_old ? OLD_HEAD_NUMBERS : HEAD_NUMBERS, is_old ? HEX : BASE))
        return fail_damaged(route, error);
    log->pages.key = is_old ? 0 : head[AT_KEY];
    const enum walrus_code code = read_pages(route, is_old ? 0 : head[AT_PAGES], rows, error);
    if (code != WALRUS_OK)
        return code;
    if (!(is_old ? get_old_rows(&at, head, rows) : get_rows(&at, 0, rows)))
        return fail_damaged(route, error);
    (void)snprintf(log->directory, sizeof log->directory, "%s", at + (*at == ';'));
    log->active = is_old ? head[OLD_AT_ACTIVE] + 1 : head[AT_ACTIVE];
    log->ledger.standing = head[AT_ORIGIN] == origin_of(log->path, is_old) ? LOG_OURS : LOG_FOREIGN;
    route->place.mode = head[AT_MODE];
    if (is_old) {
        log->ledger.since_ns = head[OLD_AT_FLOOR];
        log->ledger.old_shape = (head[OLD_AT_SHAPE] & ~OLD_IDLE_BIT) | 1;
        head[AT_AHEAD] = 0;
    }
    return WALRUS_OK;
}

enum walrus_code file_store_take(struct route *route, const struct walrus_copy_place *stored,
                                 struct walrus_error *error)
{
    struct file_log *log = route->file;
    const bool is_ledger = strncmp(stored->text, PREFIX, strlen(PREFIX)) == 0 ||
                           strncmp(stored->text, OLD_PREFIX, strlen(OLD_PREFIX)) == 0;
    const uint64_t sum = is_ledger ? crc64_sum(1, stored->text, strlen(stored->text)) : 0;
    uint64_t head[HEAD_NUMBERS] = {};
    struct row_list rows = {};

    if (log->ledger.standing != LOG_UNREAD && sum == log->place_sum && (!is_ledger || stored->copied == log->copied))
        return WALRUS_OK;
    file_pages_free(&log->pages);
    log->has_lost_topic |= file_log_is_stored(log) && !is_ledger;
    log->ledger.standing = LOG_NEW;
    log->ledger.old_shape = log->paged_count = log->active = 0;
    const enum walrus_code code = is_ledger ? read_rows(route, stored->text, head, &rows, error) : WALRUS_OK;
    for (struct ledger_row *row = rows.items; row < rows.items + rows.count; row++) {
        if (row->serial != log->active || stored->copied == 0 || row->mark.first_bytes == 0)
            continue;
        row->uncounted += stored->copied;
        row->is_finished = false;
        row->ahead = (struct file_mark){row->mark.start,     row->mark.first_bytes,
                                        row->mark.first_sum, head[AT_AHEAD] > row->mark.offset ? head[AT_AHEAD] : 0,
                                        head[AT_AHEAD_TAIL], head[AT_AHEAD_SUM],
                                        row->mark.has_sum};
    }
    free(file_log_rows(log));
    log->ledger.rows = rows.items;
    log->ledger.row_count = code == WALRUS_OK ? rows.count : 0;
    log->ledger.standing = code == WALRUS_OK ? log->ledger.standing : LOG_UNREAD;
    log->place_sum = sum;
    log->copied = stored->copied;
    log->is_dirty = false;
    log->is_held = log->is_unplanned = true;
    return code;
}

/* A page that our place does not count may be left from a crash, or be in use by a copier that is ahead of us. */
static enum walrus_code claim_next_page(struct route *route, struct walrus_error *error)
{
    const enum walrus_code code = file_pages_read(route->copier, &route->file->pages, error);

    return code == WALRUS_OK ? check_place(route, error) : code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

/* What the rows say about one page. */
struct page_use {
    size_t count;
    bool has_changed;
};

/* Puts each row without a page into the first one that has room. `uses` has room for a new page for each row. */
static void assign_pages(struct file_log *log, struct page_use *uses)
{
    struct ledger_row *const end = file_log_rows(log) + log->ledger.row_count;
    unsigned page = 0;

    for (const struct ledger_row *row = log->ledger.rows; row < end; row++) {
        if (row->page != 0) {
            uses[row->page - 1].count++;
            uses[row->page - 1].has_changed |= row->page_sum != sum_of(row);
        }
    }
    for (struct ledger_row *row = file_log_rows(log); row < end; row++) {
        if (row->page != 0)
            continue;
        while (uses[page].count >= ROWS_PER_PAGE)
            page++;
        row->page = page + 1;
        uses[page] = (struct page_use){uses[page].count + 1, true};
    }
}

static bool is_current(const struct file_page *page, struct page_use use)
{
    size_t count = 0;

    for (const char *at = page->text; at != nullptr && (at = strchr(at, ',')) != nullptr; at++)
        count++;
    return page->text != nullptr && !use.has_changed && use.count == count;
}

/* A row stays in its page for good, so that no crash can leave it in two or in none. */
static enum walrus_code write_pages(struct route *route, struct walrus_error *error)
{
    struct file_log *log = route->file;
    struct ledger_row *rows = file_log_rows(log);
    struct page_use *uses = calloc(log->pages.count + log->ledger.row_count + 1, sizeof *uses);
    struct walrus_topic_info info;
    struct buffer text = {};

    if (uses == nullptr)
        return service_fail_memory(error, "store the ledger");
    enum walrus_code code = service_topic_info(route->to, &info, error);
    if (code != WALRUS_OK) {
        free(uses);
        return code;
    }
    log->pages.key = log->pages.key != 0 ? log->pages.key : crc64_sum(realtime_ns(), log->path, strlen(log->path)) | 1;
    assign_pages(log, uses);
    log->paged_count = log->ledger.row_count;
    for (size_t page = 0; code == WALRUS_OK && (page < log->pages.count || uses[page].count > 0); page++) {
        if (page < log->pages.count && is_current(&log->pages.items[page], uses[page]))
            continue;
        buffer_clear(&text);
        for (struct ledger_row *row = rows; row < rows + log->ledger.row_count; row++) {
            if (row->page == page + 1) {
                put_row(&text, row);
                row->page_sum = sum_of(row);
            }
        }
        if (page < log->pages.count || (code = claim_next_page(route, error)) == WALRUS_OK)
            code = file_pages_write(route->copier, &log->pages, page, &info.settings.attributes, &text, error);
    }
    buffer_free(&text);
    free(uses);
    return code;
}

/* The place has the active row, and each row that no page has as it is. False if the pages must be written first. */
static bool write_text(const struct route *route, const struct file_mark *ahead, struct buffer *text)
{
    const struct file_log *log = route->file;
    const uint64_t head[HEAD_NUMBERS] = {origin_of(log->path, false),
                                         route->place.mode,
                                         log->pages.key,
                                         log->pages.count,
                                         log->active,
                                         ahead->offset,
                                         ahead->tail_sum,
                                         ahead->sum};
    size_t paged_count = 0;

    buffer_clear(text);
    buffer_append(text, PREFIX, strlen(PREFIX));
    put_numbers(text, head, HEAD_NUMBERS);
    for (const struct ledger_row *row = log->ledger.rows; row < log->ledger.rows + log->ledger.row_count; row++) {
        paged_count += row->page != 0;
        if (row->page == 0 || row->serial == log->active || row->page_sum != sum_of(row))
            put_row(text, row);
    }
    buffer_printf(text, ";%s%c", log->directory, '\0');
    return text->length <= WALRUS_COPY_TEXT_MAX + 1 && paged_count == log->paged_count;
}

enum walrus_code file_store_put(struct route *route, const struct file_mark *ahead, struct walrus_error *error)
{
    struct file_log *log = route->file;
    struct buffer text = {};
    const bool has_logged_load = ahead->offset != 0 && file_log_sends_times(log);
    enum walrus_code code = WALRUS_OK;

    INVARIANT(log->ledger.standing == LOG_OURS && log->ledger.old_shape == 0);
    if (!write_text(route, ahead, &text) && (code = write_pages(route, error)) == WALRUS_OK) {
        const bool fits = write_text(route, ahead, &text);

        INVARIANT(fits);
    }
    if (code == WALRUS_OK)
        code = text.failed ? service_fail_memory(error, "store the ledger")
                           : copy_target_move(route, text.chars, has_logged_load, error);
    if (code == WALRUS_OK) {
        log->place_sum = crc64_sum(1, text.chars, strlen(text.chars));
        log->copied = 0;
        log->is_dirty = route->is_unsettled = false;
    } else if (log->pages.count > 0) {
        log->ledger.standing = LOG_UNREAD; /* nobody knows which of the pages are written */
    }
    buffer_free(&text);
    return code;
}

enum walrus_code file_store_has_old_place(struct copier *copier, const struct file_lister *lister, const char *name,
                                          const char *path, bool *has, struct walrus_error *error)
{
    char full[WALRUS_NAME_MAX + 2];
    struct service_topic *topic = nullptr;
    struct walrus_copy_place place = {};
    uint64_t head[OLD_HEAD_NUMBERS] = {};
    struct row_list rows = {};
    const char *at = place.text + strlen(OLD_PREFIX);
    enum walrus_code code =
        service_topic_open(copier->target, copy_target_name(copier, name, full), 0, nullptr, &topic, error);

    code = code == WALRUS_OK ? service_copy_find(topic, &place, error) : code;
    service_topic_close(topic);
    const bool is_old = strncmp(place.text, OLD_PREFIX, strlen(OLD_PREFIX)) == 0 &&
                        get_numbers(&at, head, OLD_HEAD_NUMBERS, HEX) && get_old_rows(&at, head, &rows);
    *has = is_old && head[AT_ORIGIN] == origin_of(path, true);
    /* On another machine or under another path, a file in the log's directory must show it. */
    for (const struct listed_name *near = lister->listing.names; is_old && !*has && near != nullptr;
         near = near->hh.next) {
        const bool is_beside = near->file != nullptr && strncmp(near->path, path, (size_t)(basename(path) - path)) == 0;

        for (const struct ledger_row *row = rows.items; is_beside && row < rows.items + rows.count; row++)
            *has |= row->id == near->file->status.id ||
                    (row->mark.offset >= FILE_SHORT_BYTES &&
                     file_texts_on_disk.compare(near->file, row, true).fit == FILE_FITS);
    }
    free(rows.items);
    return file_store_lacks_place(code) ? WALRUS_OK : code;
}
