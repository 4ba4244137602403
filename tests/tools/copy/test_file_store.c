/* Two copiers share a ledger with pages. One of them works between the other's reading of the place and of the pages.
 */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "tools/copy/copy_target.h"
#include "tools/copy/file_store.h"

#define LOG_PATH "/l/app.log"
#define OK(call) assert_int_equal(call, WALRUS_OK)

constexpr size_t ROWS = 40;

static struct walrus_error error;
static char directory[PATH_MAX];
static struct copier copiers[2];
static struct route *writer, *reader;

static struct route *open_route(struct copier *copier, struct service *target)
{
    struct file_log *log = calloc(1, sizeof *log + sizeof LOG_PATH);

    *copier = (struct copier){.into = "", .has_files = true, .target = target};
    struct route *route = copier_route(copier, "app.log");
    *log = (struct file_log){.route = route, .take_place = file_store_take, .ledger = {log->path}};
    memcpy(log->path, LOG_PATH, sizeof LOG_PATH);
    route->file = log;
    OK(copy_target_open(route, true, &error));
    return route;
}

static int set_up([[maybe_unused]] void **state)
{
    struct ledger_row *rows = calloc(ROWS, sizeof *rows);
    struct walrus_options options;
    struct service *target = nullptr;

    (void)snprintf(directory, sizeof directory, "%s/walrus-ledger.XXXXXX", getenv("TMPDIR") ?: "/tmp");
    OK(walrus_options_init(&options, &error));
    assert_non_null(options.data_dir = mkdtemp(directory));
    OK(service_open_local(&options, &target, &error));
    writer = open_route(&copiers[0], target);
    for (size_t i = 0; i < ROWS; i++)
        rows[i] = (struct ledger_row){i + 1, UINT64_MAX - i, {.first_bytes = 2}, .state = ROW_ROTATED};
    writer->file->ledger = (struct ledger_log){LOG_PATH, .rows = rows, .row_count = ROWS, .standing = LOG_OURS};
    writer->file->active = ROWS;
    OK(file_store_put(writer, &(struct file_mark){}, &error));
    assert_true(writer->file->pages.count > 1);
    reader = open_route(&copiers[1], target);
    /* It has its place, and has yet to read the pages. */
    reader->file->ledger.standing = LOG_UNREAD;
    return 0;
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
    return remove(path);
}

static int tear_down([[maybe_unused]] void **state)
{
    for (size_t i = 0; i < 2; i++) {
        struct route *route = copiers[i].routes;

        HASH_CLEAR(hh, copiers[i].routes);
        service_topic_close(route->to);
        file_log_free(route->file);
        free(route);
    }
    OK(service_close(copiers[0].target, &error));
    return nftw(directory, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

static void send_line(void)
{
    struct copy_load load = {};

    copy_load_add(&load, &(struct walrus_entry){.data = "1", .length = 1, .time_ns = 1}, (struct walrus_slice){});
    OK(copy_load_seal(&load, false, &error));
    OK(copy_target_send(writer, &load, &error));
    copy_load_free(&load);
}

static void store_place(void)
{
    OK(file_store_put(writer, &(struct file_mark){}, &error));
}

/* The rows of the old place must be refused, because the reader would write them over newer ones in the pages. */
static void read_around(void (*work)(void))
{
    struct walrus_copy_place place;

    OK(service_copy_find(reader->to, &place, &error));
    work();
    assert_int_equal(file_store_take(reader, &place, &error), WALRUS_E_RANGE);
    assert_int_equal(reader->file->ledger.standing, LOG_UNREAD);

    service_topic_close(reader->to);
    reader->to = nullptr;
    OK(copy_target_open(reader, false, &error));
    assert_int_equal(reader->file->ledger.row_count, ROWS);
    assert_int_equal(reader->file->ledger.rows[ROWS - 1].uncounted, writer->copied);
}

static void a_new_place_is_noticed([[maybe_unused]] void **state)
{
    read_around(store_place);
}

static void new_lines_are_noticed([[maybe_unused]] void **state)
{
    read_around(send_line);
}

/* A page is written only if it differs, which it also does if it has just lost a row. */
static void pages_follow_their_rows([[maybe_unused]] void **state)
{
    struct ledger_row *rows = file_log_rows(writer->file);

    memmove(rows, rows + 1, --writer->file->ledger.row_count * sizeof *rows);
    rows[ROWS / 2].size = 1;
    store_place();
    service_topic_close(reader->to);
    reader->to = nullptr;
    OK(copy_target_open(reader, false, &error));
    assert_int_equal(reader->file->ledger.row_count, ROWS - 1);
    for (size_t i = 0; i < ROWS - 1; i++)
        assert_true(file_store_is_same(&reader->file->ledger.rows[i], &rows[i]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test_setup_teardown(a_new_place_is_noticed, set_up, tear_down),
                                       cmocka_unit_test_setup_teardown(new_lines_are_noticed, set_up, tear_down),
                                       cmocka_unit_test_setup_teardown(pages_follow_their_rows, set_up, tear_down)};

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
