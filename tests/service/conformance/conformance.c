#include "conformance.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"

struct service *service;
struct service_topic *topic;
struct walrus_error error;

static const struct conformance_backend *tested;
static char directory[200];

void expect_code(enum walrus_code wanted, enum walrus_code code, const char *file, int line)
{
    if (code == wanted &&
        (code == WALRUS_OK || (error.code == code && error.system_errno != 0 && *error.message != 0))) {
        error = (struct walrus_error){0};
        return;
    }
    print_error("expected %s, got %s: %s\n", walrus_code_name(wanted), walrus_code_name(code), error.message);
    _fail(file, line);
}

struct service *holder_service(void)
{
    return tested->holder != NULL ? tested->holder() : service;
}

struct service_topic *open_topic(const char *name, unsigned flags)
{
    struct service_topic *opened = NULL;
    OK(service_topic_open(service, name, flags, NULL, &opened, &error));
    return opened;
}

struct walrus_topic_info info_of(struct service_topic *of)
{
    struct walrus_topic_info info;
    OK(service_topic_info(of, &info, &error));
    return info;
}

void append_letters(struct service_topic *to, const char *letters)
{
    for (; *letters != '\0'; letters++)
        OK(service_append(to, letters, 1, 0, NULL, &error));
}

void expect_entries(const struct walrus_entries *entries, const char *wanted)
{
    char text[100] = "";
    size_t used = 0;
    for (size_t i = 0; i < entries->count; i++) {
        assert_true(used + entries->items[i].length < sizeof text);
        memcpy(text + used, entries->items[i].data, entries->items[i].length);
        used += entries->items[i].length;
    }
    assert_string_equal(text, wanted);
}

void expect_stream(struct service_topic *of, const char *wanted)
{
    struct walrus_position position = {0};
    char text[100] = "";
    size_t got;
    OK(service_read_stream(of, &position, info_of(of).first_offset, text, sizeof text - 1, &got, &error));
    assert_int_equal(got, strlen(wanted));
    assert_string_equal(text, wanted);
}

static void open_log(void)
{
    struct walrus_options options;
    walrus_options_defaults(&options);
    options.data_dir = directory;
    options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    service = tested->open(&options);
    topic = open_topic("t", WALRUS_CREATE);
}

static void close_log(void)
{
    service_topic_close(topic);
    tested->close(service);
}

void reopen(void)
{
    close_log();
    open_log();
}

static int set_up(void **state)
{
    const char *parent = getenv("TMPDIR");
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s/walrus-service.XXXXXX", parent != NULL ? parent : "/tmp");
    assert_non_null(mkdtemp(directory));
    open_log();
    return 0;
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes;
    (void)type;
    (void)walk;
    return remove(path);
}

static int tear_down(void **state)
{
    (void)state;
    close_log();
    return nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int conformance_run(const struct conformance_backend *backend)
{
    const struct CMUnitTest tests[] = {
        CASE(test_names),      CASE(test_attributes),          CASE(test_settings),
        CASE(test_appends),    CASE(test_append_in_two_steps), CASE(test_batches_over_topics),
        CASE(test_reads),      CASE(test_deleted_topic),       CASE(test_undo),
        CASE(test_watch),      CASE(test_listeners),           CASE(test_named_requests),
        CASE(test_groups),     CASE(test_consuming),           CASE(test_taking),
        CASE(test_work_queue), CASE(test_missed_entries),      CASE(test_reports),
    };
    const struct CMUnitTest of_brokers[] = {
        CASE(test_partitions),
        CASE(test_producers),
        CASE(test_pipelined_batches),
        CASE(test_commits),
        CASE(test_reservations),
        CASE(test_brokers),
        CASE(test_extras),
        CASE(test_split),
        CASE(test_group_rules),
        CASE(test_single_jobs),
        CASE(test_redrive),
        CASE(test_redrive_of_scattered_letters),
        CASE(test_rename),
        CASE(test_replace),
        CASE(test_refused_renames),
        CASE(test_finding_a_renamed_topic),
        CASE(test_unique_topic),
        CASE(test_unique_batches),
        CASE(test_unique_partitions),
        CASE(test_results),
        CASE(test_refused_results),
        CASE(test_malformed_results),
        CASE(test_results_of_a_deleted_topic),
    };
    tested = backend;
    print_message("back end: %s\n", backend->name);
    int failed = cmocka_run_group_tests_name(backend->name, tests, NULL, NULL);
    return failed + cmocka_run_group_tests_name(backend->name, of_brokers, NULL, NULL);
}
