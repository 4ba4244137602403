#include "replica.h"

#include <ftw.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include <walrus/walrus_broker.h>

#include "service/base/level.h"
#include "service/core/holders.h"
#include "service/core/local.h"
#include "service/core/mutation_codec.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)
#define RECEIPTS_MAX 16

/* ---- clocks ------------------------------------------------------------------------------------------------------ */

static _Atomic int64_t skew_s; /* of the replica that was used last */

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names for --wrap
int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = __real_clock_gettime(clock, now);
    if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)
        now->tv_sec += skew_s;
    return result;
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

/* ---- life -------------------------------------------------------------------------------------------------------- */

static void open_log(struct replica *replica)
{
    static const struct service_backend backend = {.reads = &local_reads};
    struct walrus_log *log;
    skew_s = replica->clock_skew_s;
    OK(walrus_open_replica(&replica->options, &log, NULL));
    walrus_replica_set_level(log, replica->level);
    OK(service_create(&backend, NULL, log, 0, &replica->service, NULL));
}

void replica_start(struct replica *replica)
{
    const char *parent = getenv("TMPDIR");
    (void)snprintf(replica->directory, sizeof replica->directory, "%s/walrus-replica.XXXXXX",
                   parent != NULL ? parent : "/tmp");
    replica->options.data_dir = mkdtemp(replica->directory);
    assert_non_null(replica->options.data_dir);
    open_log(replica);
}

void replica_raise_level(struct replica *replica)
{
    replica->level = LEVEL_5;
    walrus_replica_set_level(replica->service->log, 5);
}

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes;
    (void)type;
    (void)walk;
    return remove(path);
}

void replica_stop(struct replica *replica)
{
    OK(service_close(replica->service, NULL));
    assert_int_equal(nftw(replica->directory, remove_file, 8, FTW_DEPTH | FTW_PHYS), 0);
}

static int save_holder(const struct mutation *open, struct walrus_cursor *cursor, void *file)
{
    uint8_t bytes[200];
    (void)cursor;
    assert_true(mutation_encoded_size(open) < sizeof bytes);
    bytes[0] = (uint8_t)mutation_encode(open, bytes + 1);
    return fwrite(bytes, (size_t)bytes[0] + 1, 1, file) != 1;
}

/* As a node does. What closing the handles changes must not count. */
static void close_at_point(struct replica *replica)
{
    struct walrus_point *point = NULL;
    OK(walrus_point_create(replica->service->log, &point, NULL));
    struct walrus_slice manifest = walrus_point_manifest(point);
    void *copy = malloc(manifest.length);
    if (copy == NULL)
        abort();
    manifest.data = memcpy(copy, manifest.data, manifest.length);
    walrus_point_preserve(replica->service->log);
    walrus_point_release(point);
    OK(service_close(replica->service, NULL));
    OK(walrus_point_restore(replica->directory, manifest, NULL));
    free(copy);
}

void replica_restart(struct replica *replica)
{
    char *holders;
    void *consumers;
    size_t holder_bytes;
    size_t consumer_bytes;
    FILE *file = open_memstream(&holders, &holder_bytes);
    skew_s = replica->clock_skew_s;
    assert_int_equal(holders_list(replica->service->holders, save_holder, file), 0);
    assert_int_equal(fclose(file), 0);
    OK(walrus_consumers_export(replica->service->log, &consumers, &consumer_bytes, NULL));
    close_at_point(replica);
    open_log(replica);
    for (size_t at = 0; at < holder_bytes; at += (size_t)(uint8_t)holders[at] + 1) {
        enum walrus_code code;
        free(replica_apply(replica, holders + at + 1, (uint8_t)holders[at], false, NULL, &code));
        OK(code);
    }
    OK(walrus_consumers_import(replica->service->log, consumers, consumer_bytes, NULL));
    free(consumers);
    free(holders);
}

/* ---- results ----------------------------------------------------------------------------------------------------- */

static void print_entries(FILE *out, const char *topic, const struct walrus_entries *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        const struct walrus_entry *entry = &entries->items[i];
        uint32_t sum = 0;
        for (size_t k = 0; k < entry->length; k++)
            sum = sum * 31 + ((const uint8_t *)entry->data)[k];
        (void)fprintf(out, "entry %s %" PRIu64 " at %" PRIu64 " time %" PRIu64 " length %zu sum %x\n", topic,
                      entry->sequence, entry->offset, entry->time_ns, entry->length, sum);
    }
}

char *replica_apply(struct replica *replica, const void *bytes, size_t length, bool has_submitter,
                    struct walrus_entries *entries, enum walrus_code *code)
{
    struct walrus_receipt receipts[RECEIPTS_MAX] = {0};
    struct decoded_mutation decoded;
    struct walrus_error error = {0};
    uint64_t number = 0;
    char *text;
    size_t text_length;
    skew_s = replica->clock_skew_s;
    OK(mutation_decode(bytes, length, &decoded, NULL));
    if (has_submitter) {
        entries->count = 0;
        decoded.mutation.result = (struct mutation_result){.receipts = receipts, .entries = entries, .number = &number};
    }
    decoded.mutation.cluster_level = replica->level;
    decoded.mutation.result.error = &error;
    *code = mutation_apply(replica->service, &decoded.mutation);
    if (mutation_failed_locally(*code))
        fail_msg("%s failed locally: %s", mutation_name(decoded.mutation.kind), error.message);
    FILE *out = open_memstream(&text, &text_length);
    (void)fprintf(out, "%s: %s\n", mutation_name(decoded.mutation.kind), walrus_code_name(*code));
    if (has_submitter && *code == WALRUS_OK) {
        (void)fprintf(out, "number %" PRIu64 " receipts", number);
        for (size_t i = 0; i < RECEIPTS_MAX; i++)
            (void)fprintf(out, " %" PRIu64 "/%" PRIu64, receipts[i].sequence, receipts[i].offset);
        (void)fputc('\n', out);
        print_entries(out, "", entries);
    }
    assert_int_equal(fclose(out), 0);
    decoded_mutation_free(&decoded);
    return text;
}

/* ---- state ------------------------------------------------------------------------------------------------------- */

struct description {
    struct service *service;
    FILE *out;
    const char *name_space;
};

static void print_topic(struct description *description, const char *name)
{
    const struct walrus_read_limits limits = {.max_bytes = 1 << 20};
    struct walrus_entries entries = {0};
    struct walrus_position position;
    struct walrus_topic_info info;
    struct service_topic *topic;
    OK(service_topic_open_with(description->service, name, 0, NULL, &topic, READ_NO_WAIT, NULL));
    OK(service_topic_info_with(topic, &info, READ_NO_WAIT, NULL));
    (void)fprintf(description->out,
                  "topic %s %" PRIu64 "..%" PRIu64 " at %" PRIu64 "..%" PRIu64 " framing %d retention %d/%" PRIu64 "\n",
                  name, info.first_sequence, info.next_sequence, info.first_offset, info.next_offset,
                  (int)info.settings.framing, (int)info.settings.retention.mode, info.settings.retention.limit);
    (void)fprintf(description->out, "appended %s %" PRIu64 "\n", name, info.appended_ns);
    struct walrus_unique_info unique = {0};
    OK(service_query(topic->service, &(struct query){QUERY_TOPIC_UNIQUE, .topic = topic, .row = &unique}, READ_NO_WAIT,
                     NULL));
    (void)fprintf(description->out, "ids of %s: %d %" PRIu64 "\n", name, (int)info.is_unique, unique.ids);
    OK(service_seek_sequence_with(topic, info.first_sequence, &position, READ_NO_WAIT, NULL));
    do {
        OK(service_read_entries_with(topic, &position, &limits, &entries, READ_NO_WAIT, NULL));
        print_entries(description->out, name, &entries);
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    service_topic_close(topic);
}

static int print_node(const struct walrus_node *node, void *context)
{
    struct description inner = *(struct description *)context;
    char name[WALRUS_NAME_MAX + 1];
    (void)snprintf(name, sizeof name, "%s%s%s", inner.name_space, *inner.name_space != '\0' ? "/" : "", node->name);
    (void)fprintf(inner.out, "name %s id %" PRIu64 " mode %o owner %u:%u created %" PRIu64 "\n", name, node->id,
                  node->attributes.mode, node->attributes.uid, node->attributes.gid, node->created_ns);
    if (node->partitions > 0)
        (void)fprintf(inner.out, "partitions %s %u\n", name, node->partitions);
    if (node->kind == WALRUS_NODE_TOPIC)
        (void)fprintf(inner.out, "named %s %" PRIu64 "\n", name, node->changed_ns);
    inner.name_space = name;
    if (node->kind == WALRUS_NODE_TOPIC)
        print_topic(&inner, name);
    else
        OK(service_list_with(inner.service, name, print_node, &inner, READ_NO_WAIT, NULL));
    return 0;
}

static int print_group(const struct walrus_group_info *group, void *context)
{
    const struct description *description = context;
    struct walrus_queue_settings queue;
    OK(service_group_get_queue_with(description->service, group->name, &queue, READ_NO_WAIT, NULL));
    (void)fprintf(description->out, "group %s id %" PRIu64 " consistency %d/%u created %" PRIu64 " queue %u %u %s\n",
                  group->name, group->id, (int)group->consistency.mode, group->consistency.interval_entries,
                  group->created_ns, queue.job_timeout_ms, queue.max_deliveries, queue.dead_letter);
    return 0;
}

static int print_cursor(const void *row, void *out)
{
    const struct service_cursor_report *report = row;
    const struct walrus_queue_info *queue = &report->queue;
    (void)fprintf(out,
                  "cursor %s@%s at %" PRIu64 " lag %" PRIu64 " held %" PRIu64 " again %" PRIu64 " redelivered %" PRIu64
                  " dead %" PRIu64 " missed %" PRIu64 "\n",
                  report->topic, report->cursor.group, report->cursor.sequence, report->cursor.lag_entries,
                  queue->in_flight, queue->waiting_again, queue->redeliveries, queue->dead_letters,
                  queue->missed_entries);
    return 0;
}

static int print_deleted(const struct walrus_deleted_topic *topic, void *out)
{
    (void)fprintf(out, "deleted %s id %" PRIu64 " time %" PRIu64 " %" PRIu64 "..%" PRIu64 "\n", topic->name, topic->id,
                  topic->deleted_ns, topic->first_sequence, topic->next_sequence);
    return 0;
}

static int compare_lines(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Listings come in no order. Frees `text`. */
static char *sort_lines(char *text, size_t length)
{
    char **lines = calloc(length / 2 + 1, sizeof *lines);
    char *sorted = calloc(length + 1, 1);
    char *rest = NULL;
    char *end = sorted;
    size_t count = 0;
    if (lines == NULL || sorted == NULL)
        abort();
    for (char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
        lines[count++] = line;
    qsort((void *)lines, count, sizeof *lines, compare_lines);
    for (size_t i = 0; i < count; i++) {
        end = stpcpy(end, lines[i]);
        *end++ = '\n';
    }
    free((void *)lines);
    free(text);
    return sorted;
}

char *replica_describe(struct replica *replica)
{
    char *text;
    size_t length;
    struct description description = {replica->service, open_memstream(&text, &length), ""};
    skew_s = replica->clock_skew_s;
    OK(service_list_with(replica->service, "", print_node, &description, READ_NO_WAIT, NULL));
    OK(service_group_list_with(replica->service, print_group, &description, READ_NO_WAIT, NULL));
    struct query cursors = {QUERY_CURSOR_REPORTS, .visit = print_cursor, .context = description.out};
    OK(service_query(replica->service, &cursors, READ_NO_WAIT, NULL));
    OK(service_deleted_list_with(replica->service, print_deleted, description.out, READ_NO_WAIT, NULL));
    uint64_t digest = 0;
    OK(walrus_broker_digest(replica->service->log, &digest, NULL));
    (void)fprintf(description.out, "broker state %" PRIx64 "\n", digest);
    assert_int_equal(fclose(description.out), 0);
    return sort_lines(text, length);
}
