/*
 * The digest of a small replica after each step, so that a difference names the setting that causes it. The steps use
 * every released setting of a topic and of a group, also those that the digest leaves out.
 */
#include <ftw.h>
#include <inttypes.h>
#include <stdlib.h>

#include <walrus/walrus_broker.h>
#include <walrus/walrus_consume.h>
#include <walrus/walrus_metadata.h>
#include <walrus/walrus_replica.h>
#include <walrus/walrus_undo.h>

#include "released_bytes.h"
#include "network/cluster/machine/digest.h"
#include "../../support/short_calls.h"

enum { OPEN_FOLDERS_MAX = 8 };

struct rig {
    FILE *out;
    struct walrus_log *log;
    struct walrus_topic *topic;
};

/* `code` is the result of the step. */
static void print_after(const struct rig *rig, const char *step, enum walrus_code code)
{
    uint64_t digest = 0;
    if (code != WALRUS_OK)
        fail_msg("the step '%s' failed with code %d", step, code);
    assert_int_equal(digest_log(rig->log, NULL, &digest, NULL), WALRUS_OK);
    fprintf(rig->out, "digest after %s: %016" PRIx64 "\n", step, digest);
}

static enum walrus_code set_retention(const struct rig *rig, enum walrus_retention_mode mode, uint64_t limit)
{
    const struct walrus_topic_settings settings = {.retention = {mode, limit}};
    return walrus_topic_configure(rig->topic, &settings, WALRUS_SET_RETENTION, NULL);
}

static void configure_topic(struct rig *rig)
{
    const struct walrus_attributes attributes = {.mode = 0640, .uid = 11, .gid = 12};
    const struct walrus_topic_settings settings = {
        .sync = {WALRUS_SYNC_EVERY, 13}, .framing = WALRUS_FRAMING_NUL, .retention = {WALRUS_RETAIN_AGE, 86400000}};
    const struct walrus_topic_extras extras = {.retention_bytes = 1 << 20, .annotation = "annotation"};
    const struct walrus_retention of_log = {WALRUS_RETAIN_BYTES, 1 << 24};
    print_after(rig, "a new topic", walrus_topic_open(rig->log, "orders", WALRUS_CREATE, NULL, &rig->topic, NULL));
    struct walrus_topic *topic = rig->topic;
    print_after(rig, "attributes",
                walrus_set_attributes(rig->log, "orders", &attributes, WALRUS_SET_ALL_ATTRIBUTES, NULL));
    print_after(rig, "sync", walrus_topic_configure(topic, &settings, WALRUS_SET_SYNC, NULL));
    print_after(rig, "framing", walrus_topic_configure(topic, &settings, WALRUS_SET_FRAMING, NULL));
    print_after(rig, "unfinished", walrus_topic_configure(topic, &settings, WALRUS_SET_UNFINISHED_DROP, NULL));
    print_after(rig, "the log's retention", walrus_log_configure(rig->log, NULL, &of_log, NULL));
    print_after(rig, "retention of all", set_retention(rig, WALRUS_RETAIN_ALL, 0));
    print_after(rig, "retention until consumed", set_retention(rig, WALRUS_RETAIN_CONSUMED, 0));
    print_after(rig, "retention by size", set_retention(rig, WALRUS_RETAIN_BYTES, 1 << 22));
    print_after(rig, "two limits", configure_with_extras(topic, &settings, &extras, WALRUS_SET_RETENTION, NULL));
    print_after(rig, "an annotation", configure_with_extras(topic, &settings, &extras, WALRUS_SET_ANNOTATION, NULL));
    print_after(rig, "retention by age", set_retention(rig, WALRUS_RETAIN_AGE, 3600000));
}

static void configure_group(const struct rig *rig)
{
    const struct walrus_consistency relaxed = {WALRUS_AT_LEAST_ONCE, 21};
    const struct walrus_consistency strict = {WALRUS_STRICTLY_AT_ONCE, 0};
    const struct walrus_queue_settings queue = {.job_timeout_ms = 22000, .max_deliveries = 23, .dead_letter = "dead"};
    print_after(rig, "a new group", walrus_group_create(rig->log, "workers", NULL, NULL));
    print_after(rig, "strict consistency", group_set_consistency(rig->log, "workers", &strict, NULL));
    print_after(rig, "relaxed consistency", group_set_consistency(rig->log, "workers", &relaxed, NULL));
    print_after(rig, "queue settings", walrus_group_set_queue(rig->log, "workers", &queue, NULL));
    print_after(rig, "a backoff", group_set_backoff(rig->log, "workers", 24, NULL));
    print_after(rig, "order", group_set_ordered(rig->log, "workers", true, NULL));
}

static enum walrus_code append(const struct rig *rig, const struct walrus_field *field)
{
    uint8_t bytes[64];
    struct walrus_slice metadata = {bytes, 0};
    const struct walrus_slice entry = {"entry", 5};
    assert_int_equal(walrus_metadata_add(bytes, sizeof bytes, &metadata.length, field, NULL), WALRUS_OK);
    return walrus_append_with_metadata(rig->topic, &entry, &metadata, 1, 0, NULL, NULL, NULL);
}

static void consume(const struct rig *rig)
{
    const struct walrus_field key = {.kind = WALRUS_FIELD_KEY, .value = {"customer", 8}};
    const struct walrus_field due = {
        .kind = WALRUS_FIELD_HEADER, .name = {WALRUS_NOT_BEFORE, sizeof WALRUS_NOT_BEFORE - 1}, .value = {"@2000", 5}};
    const struct walrus_read_limits limits = {.max_bytes = 1024, .max_entries = 10};
    const struct walrus_commit commit = {.topic = rig->topic, .offset = 1, .text = {"text", 4}};
    struct walrus_entries entries = {0};
    struct walrus_cursor *cursor = NULL;
    bool keeps_more = false;
    print_after(rig, "an entry with a key", append(rig, &key));
    print_after(rig, "the same key again", append(rig, &key));
    print_after(rig, "an entry that is due later", append(rig, &due));
    print_after(rig, "a new cursor", walrus_cursor_open(rig->topic, "workers", NULL, &cursor, NULL));
    print_after(rig, "a take", walrus_cursor_take_jobs(cursor, &limits, 0, NULL, &entries, NULL, NULL));
    print_after(rig, "a delay", retry_after(cursor, 0, 1, 31000, NULL, NULL, NULL));
    print_after(rig, "a commit", walrus_offsets_commit(rig->log, "readers", 0, &commit, 1, &keeps_more, NULL));
    walrus_entries_free(&entries);
    assert_int_equal(walrus_cursor_close(cursor, NULL), WALRUS_OK);
}

static void change_names(const struct rig *rig)
{
    const struct walrus_undo_settings undo = {.time_ms = 3600000, .bytes = 1 << 30};
    bool is_restorable = false;
    print_after(rig, "a namespace", walrus_namespace_create(rig->log, "shop", NULL, NULL));
    print_after(rig, "partitions", walrus_partitions_create(rig->log, "shop/sales", NULL, 2, NULL));
    print_after(rig, "undo settings", walrus_undo_configure(rig->log, &undo, NULL));
    print_after(rig, "an unlink", walrus_topic_unlink(rig->log, "orders", &is_restorable, NULL));
    assert_true(is_restorable);
}

static int remove_file(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

void print_digests(FILE *out)
{
    char path[] = "/tmp/walrus-released-XXXXXX";
    const struct walrus_stamp stamp = {.time_ns = UINT64_C(1000000000000), .uid = 1, .gid = 2};
    struct walrus_options options;
    struct rig rig = {.out = out};
    assert_int_equal(walrus_options_init(&options, NULL), WALRUS_OK);
    options.data_dir = mkdtemp(path);
    assert_non_null(options.data_dir);
    const struct walrus_stamp *before = walrus_stamp_use(&stamp);
    assert_int_equal(walrus_open_replica(&options, &rig.log, NULL), WALRUS_OK);
    walrus_replica_set_level(rig.log, 3);
    print_after(&rig, "the open", WALRUS_OK);
    configure_topic(&rig);
    configure_group(&rig);
    consume(&rig);
    walrus_topic_close(rig.topic);
    change_names(&rig);
    (void)walrus_stamp_use(before);
    assert_int_equal(walrus_close(rig.log, NULL), WALRUS_OK);
    assert_int_equal(nftw(path, remove_file, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS), 0);
}
