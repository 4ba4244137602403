#include "service/consumer/consumer_rig.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "service/core/handover.h"

struct service *rig_log;
struct service_topic *rig_topic;
struct walrus_entries rig_entries;
uint64_t rig_failing_sequence = NONE;
static char directory[PATH_MAX];

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker chooses these names */
enum walrus_code __real_walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                                  struct walrus_error *error);
enum walrus_code __wrap_walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                                  struct walrus_error *error);

enum walrus_code __wrap_walrus_cursor_acknowledge(struct walrus_cursor *cursor, uint64_t sequence, uint64_t count,
                                                  struct walrus_error *error)
{
    if (sequence != rig_failing_sequence)
        return __real_walrus_cursor_acknowledge(cursor, sequence, count, error);
    rig_failing_sequence = NONE;
    return service_fail(error, WALRUS_E_IO, EIO, "the disk failed");
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

int rig_start(void **state)
{
    struct walrus_options options;
    const char *parent = getenv("TMPDIR");
    (void)state;
    (void)snprintf(directory, sizeof directory, "%s/walrus-consumer.XXXXXX", parent != NULL ? parent : "/tmp");
    assert_non_null(mkdtemp(directory));
    OK(walrus_options_init(&options, NULL));
    options.data_dir = directory;
    options.instance_key = NULL;
    options.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_NONE};
    options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    options.consistency = (struct walrus_consistency){.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = 10};
    OK(service_open_local(&options, &rig_log, NULL));
    OK(service_topic_open(rig_log, "t", WALRUS_CREATE, NULL, &rig_topic, NULL));
    for (unsigned i = 0; i < RIG_ENTRIES; i++) {
        char text[16];
        OK(service_append(rig_topic, text, (size_t)snprintf(text, sizeof text, "entry %u", i), 0, NULL, NULL));
    }
    return 0;
}

static int remove_file(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

int rig_stop(void **state)
{
    (void)state;
    walrus_entries_free(&rig_entries);
    service_topic_close(rig_topic);
    OK(service_close(rig_log, NULL));
    return nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS);
}

struct consumer_config rig_config(enum consumer_style style)
{
    return (struct consumer_config){.service = rig_log, .topic = rig_topic, .style = style};
}

struct consumer *rig_open(enum consumer_style style)
{
    const struct consumer_config config = rig_config(style);
    struct consumer *consumer = NULL;
    OK(consumer_open(&config, &consumer, NULL));
    return consumer;
}

uint64_t rig_first(void)
{
    return rig_entries.count > 0 ? rig_entries.items[0].sequence : NONE;
}

uint64_t rig_take(struct consumer *consumer)
{
    OK(consumer_take(consumer, &(struct consumer_rules){0}, &rig_entries, &(struct consumer_tally){0}, NULL));
    return rig_first();
}

struct service_cursor_report rig_report(void)
{
    struct service_cursor_report report = {0};
    OK(service_cursor_find(rig_topic, NULL, &report, NULL));
    return report;
}

struct consumer *rig_restart(struct consumer *consumer, enum consumer_style style, void (*between)(void))
{
    const struct consumer_config config = rig_config(style);
    struct handover *saved = handover_create();
    assert_non_null(saved);
    handover_begin(saved, "consumer");
    consumer_save(consumer, saved);
    handover_begin(saved, "next");
    assert_int_equal(handover_seal(saved), 0);
    OK(consumer_abandon(consumer, NULL));
    if (between != NULL)
        between();
    const struct handover_record *record = handover_first(saved, "consumer");
    OK(consumer_restore(&config, &record, &consumer, NULL));
    assert_non_null(handover_following(record, "next"));
    handover_free(saved);
    return consumer;
}
