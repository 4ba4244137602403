/*
 * walrus produce - appends what it reads, cut at a delimiter, as entries.
 *
 * What one read(2) gave is appended before the next one, so a slow writer's lines are never held back, and a fast
 * one's lines go out in large batches. Only an unfinished line waits in the buffer, which grows up to the
 * largest entry.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <walrus/walrus_calls.h>

#include "service/base/clock.h"
#include "service/base/cut_line.h"
#include "service/base/escape.h"
#include "service/base/splitter.h"
#include "service/core/broker.h"
#include "service/core/entry_ids.h"
#include "service/core/request.h"
#include "service/parse/binary.h"
#include "service/parse/words.h"
#include "tools/cli/log_notes.h"
#include "tools/cmd/commands.h"
#include "tools/cli/produce_metadata.h"
#include "tools/cmd/produce_doubt.h"
#include "tools/cmd/produce_route.h"
#include "tools/cmd/produce_wait.h"
#include "tools/cli/output.h"
#include "tools/cli/time_options.h"
#include "tools/cli/pipe_input.h"
#include "tools/cli/progress.h"
#include "tools/report/name_reader.h"

#define BUFFER_BYTES ((size_t)512 << 10)
#define PARTITIONED_BUFFER_BYTES (4 * BUFFER_BYTES) /* each partition costs a round trip for each read */
#define METADATA_BYTES ((size_t)1 << 20) /* a batch ends once it has this much metadata */
#define EACH_ENTRIES 32U /* of a batch with --each, because only a new batch notices added partitions */
#define IDLE_MS 200        /* without input, and then the log is free */
#define OWN_NS 1000000000u /* at a time, of a log that a daemon served before */
#define WAY_MS 100
#define SHOWN_BYTES 200 /* of a dropped line */
#define BINARY_ADVICE "convert it to UTF-8 text, or store it in a new topic with --whole-file"
#define OPENING_SHARE 4 /* and so many times as long as it took to open it, which would else be all that is done */

enum produce_sync { PRODUCE_SYNC_POLICY, PRODUCE_SYNC_END, PRODUCE_SYNC_EACH };

struct produce {
    struct cli *cli;
    const char *topic_name;
    char delimiter;
    bool nul;
    bool has_noted_doubt;
    bool has_changed_input; /* the command goes on with the other files, and fails at its end */
    bool whole_file;
    bool one_by_one;
    enum produce_sync sync;
    bool waits;
    struct produce_wait wait;
    uint32_t wait_queue; /* of the append under way */

    struct service *log; /* NULL, as is the topic: let go of while nothing comes */
    struct topic_set set;
    struct name_reader reader;
    uint64_t topic_id; /* of the topic that was opened last; 0: none was, or it is partitioned */
    bool is_partitioned;
    struct produce_route route;
    uint64_t ends[PARTITIONS_MAX]; /* that each partition has had since the open; WALRUS_NOWHERE: not asked yet */
    int patience_ms; /* before that */
    uint64_t opened_ns;
    bool has_checked_retention;
    bool has_old_daemon; /* it refuses large batches, and runs until its restart after an upgrade */
    bool was_served; /* by a daemon, which may be started anew */
    struct pipe_input standard_input;
    char *buffer;
    size_t capacity;
    size_t used;    /* bytes in buffer */
    size_t scanned; /* of these, bytes known to hold no delimiter */
    size_t done;    /* of these, bytes that are appended */
    int fd;         /* that they come from */
    uint64_t fd_bytes; /* read from it so far */
    size_t last_read_bytes;
    bool began_binary; /* the first read */
    struct walrus_slice slices[PRODUCE_ENTRIES_MAX];
    size_t slice_count;
    size_t slice_limit;
    struct produce_metadata metadata;

    uint64_t entries;
    uint64_t bytes;   /* only with --json */
    uint64_t repeats; /* left out by a unique topic */
    struct service_batch_entry listed[WALRUS_BATCH_ENTRIES_MAX];
    struct walrus_receipt receipts[WALRUS_BATCH_ENTRIES_MAX];

    struct progress progress;
    uint64_t read_bytes; /* of all files */
};

enum { KEY_WHOLE_FILE = CLI_KEY_PRIVATE, KEY_SYNC, KEY_EACH, KEY_WAIT, KEY_TIMEOUT };

static void check_wait(struct produce *produce, struct argp_state *state)
{
    struct produce_wait *wait = &produce->wait;

    if (!produce->waits && (wait->group[0] != '\0' || wait->until_ns != UINT64_MAX))
        argp_error(state, "-g and --timeout need --wait");
    if (!produce->waits)
        return;
    if (produce->cli->json)
        argp_error(state, "--wait cannot be combined with --json: it prints the answers as they are");
    produce->metadata.is_used = true;
    wait->delimiter = produce->whole_file ? -1 : (uint8_t)produce->delimiter;
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct produce *produce = state->input;

    switch (key) {
    case 'd':
        if (!cli_parse_byte(argument, &produce->delimiter))
            argp_error(state, "invalid value '%s' for -d: expected one character, \\n, \\t, \\0 or \\xHH", argument);
        return 0;
    case '0':
        produce->delimiter = '\0';
        produce->nul = true;
        return 0;
    case KEY_WHOLE_FILE:
        produce->whole_file = true;
        return 0;
    case KEY_SYNC:
        if (argument == NULL || word_is(argument, strlen(argument), "end"))
            produce->sync = PRODUCE_SYNC_END;
        else if (word_is(argument, strlen(argument), "each"))
            produce->sync = PRODUCE_SYNC_EACH;
        else
            argp_error(state, "invalid value '%s' for --sync: expected end or each", argument);
        return 0;
    case KEY_EACH:
        produce->one_by_one = true;
        produce->slice_limit = EACH_ENTRIES;
        return 0;
    case KEY_WAIT:
        produce->waits = true;
        return 0;
    case 'g':
        if (argument[0] == '\0' || strlen(argument) >= sizeof(produce->wait.group))
            argp_error(state, "invalid value '%s' for -g: expected the name of a group", argument);
        snprintf(produce->wait.group, sizeof(produce->wait.group), "%s", word_group(argument));
        return 0;
    case KEY_TIMEOUT:
        produce->wait.until_ns =
            monotonic_ns() + cli_duration_option(state, "--timeout", argument, 0, INT64_MAX, "a time such as 30s or 2h");
        return 0;
    case ARGP_KEY_END:
        check_wait(produce, state);
        return produce_metadata_parse(produce->cli, &produce->metadata, key, argument, state);
    default:
        return produce_metadata_parse(produce->cli, &produce->metadata, key, argument, state);
    }
}

static int fail(struct produce *produce, const struct walrus_error *error)
{
    int status;

    progress_hide(&produce->progress);
    status = cli_fail(produce->cli, error, NULL);
    cli_note(produce->cli, "%" PRIu64 " %s appended before the error", produce->entries,
             noun_for(produce->entries, "entry was", "entries were"));
    return status;
}

static bool reads_standard_input(const struct produce *produce)
{
    bool reads = produce->cli->argument_count == 1;

    for (unsigned i = 1; i < produce->cli->argument_count; i++)
        reads |= strcmp(produce->cli->arguments[i], "-") == 0;
    return reads;
}

static void write_unappended(void *context, FILE *file)
{
    const struct produce *produce = context;

    if (produce->fd == STDIN_FILENO && produce->done < produce->used)
        fwrite(produce->buffer + produce->done, 1, produce->used - produce->done, file);
    if (produce->metadata.id != NULL && produce->entries + produce->repeats > 0)
        cli_note(produce->cli, "append the saved input with another --id; with this one, it would pass for the first lines");
}

/* After a failure the holder is unknown until the next open, and the next append meets that failure too. */
static void note_holder(struct produce *produce)
{
    const uint64_t former_id = produce->topic_id;
    struct walrus_topic_info info = {0};

    if (!produce->set.found.is_directory && topic_set_learn(&produce->set, 0, &(struct walrus_error){0}) == WALRUS_OK)
        info = produce->set.info;
    produce->reader.since_ns = info.created_ns;
    produce->reader.polls_ns = monotonic_ns() + NAME_POLL_NS;
    produce->topic_id = info.id;
    if (former_id == 0 || info.id == 0 || info.id == former_id)
        return;
    progress_hide(&produce->progress);
    cli_note(produce->cli, "topic '%s' was renamed or deleted; appending to the new '%s'", produce->topic_name,
             produce->topic_name);
}

static int open_topic(struct produce *produce)
{
    struct cli *cli = produce->cli;
    struct walrus_topic_settings settings = {.attributes = cli_new_attributes()};
    uint64_t begun_ns = monotonic_ns();
    uint64_t opening_ns;
    struct walrus_error error = {0};
    int status = reads_standard_input(produce) || produce->standard_input.began
                     ? pipe_input_open_log(&produce->standard_input, cli, &produce->log)
                     : cli_open_log(cli, true, &produce->log);

    if (produce->whole_file)
        settings.framing = WALRUS_FRAMING_WRITE;
    else
        settings.framing = produce->nul ? WALRUS_FRAMING_NUL : WALRUS_FRAMING_LINE;
    produce->standard_input.began = true;
    if (status == CLI_OK && topic_set_open(&produce->set, produce->log, produce->topic_name,
                                           WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings, &error) != WALRUS_OK)
        status = cli_fail(cli, &error, NULL);
    if (status == CLI_OK)
        note_holder(produce);
    for (size_t i = 0; i < PARTITIONS_MAX; i++)
        produce->ends[i] = WALRUS_NOWHERE;
    produce->is_partitioned = produce->set.found.is_directory;
    produce->was_served = produce->was_served || (status == CLI_OK && service_is_remote(produce->log));
    produce->opened_ns = monotonic_ns();
    if (produce->standard_input.asked_ns > begun_ns)
        begun_ns = produce->standard_input.asked_ns;
    opening_ns = produce->opened_ns - begun_ns;
    produce->patience_ms = IDLE_MS + (int)(opening_ns / 1000000u) * OPENING_SHARE;
    return status;
}

static int close_topic(struct produce *produce, int status)
{
    topic_set_close(&produce->set);
    name_reader_free(&produce->reader);
    status = cli_close_log(produce->cli, produce->log, status);
    produce->log = NULL;
    return status;
}

/* By the last update: whether another topic has the name. With `counts_rename`, a rename is enough. */
static bool has_lost_name(struct produce *produce, bool counts_rename)
{
    const struct name_holder *current = name_reader_current(&produce->reader);
    bool has_lost = current != NULL && current->row.id != produce->topic_id;

    for (struct name_holder *holder = produce->reader.holders; holder != NULL; holder = holder->next) {
        holder->own = holder->row.id == produce->topic_id ? produce : NULL;
        has_lost |= counts_rename && holder->own != NULL && holder->is_former;
    }
    return has_lost && produce->topic_id != 0 && !produce->set.found.is_directory;
}

static bool was_rotated_away(struct produce *produce, const struct walrus_error *error)
{
    if (error->code != WALRUS_E_DELETED)
        return false;
    (void)name_reader_update(&produce->reader, produce->log, &(struct walrus_error){0});
    return has_lost_name(produce, true);
}

/*
 * After a failed call: opens the log anew if its daemon has ended, or if a rotation has deleted the topic. CLI_OK: try
 * again. An append needs outlive_append().
 */
static int outlive_daemon(struct produce *produce, const struct walrus_error *error)
{
    if (!service_is_cut_off(produce->log) && !was_rotated_away(produce, error))
        return fail(produce, error);
    close_topic(produce, CLI_OK);
    return open_topic(produce);
}

/*
 * As outlive_daemon(), after a failed append. A daemon that has received it may have stored it before it crashed, and
 * `*is_stored` then says so. A unique topic leaves out a repeat by itself.
 */
static int outlive_append(struct produce *produce, uint32_t partition, const struct walrus_slice *entries, size_t count,
                          const struct walrus_error *error, bool *is_stored)
{
    const bool is_in_doubt =
        service_is_cut_off(produce->log) && !service_lost_request(produce->log, error) && !produce->set.is_unique;
    const uint64_t topic_id = produce->topic_id;
    uint64_t sequence = produce->ends[partition];
    enum append_fate fate = APPEND_IS_UNKNOWN;
    int status = outlive_daemon(produce, error);

    *is_stored = false;
    if (!is_in_doubt)
        return status;
    if (status == CLI_OK && produce->topic_id == topic_id &&
        topic_set_write(&produce->set, partition, &(struct walrus_error){0}) == WALRUS_OK)
        fate = produce_doubt_resolve(produce->set.topics[partition], entries, count, &sequence);
    *is_stored = fate == APPEND_IS_STORED;
    produce->receipts[0].sequence = sequence;
    if (fate == APPEND_IS_LOST)
        return status;
    progress_hide(&produce->progress);
    cli_note(produce->cli, "the daemon ended during the append of %zu %s after the first %" PRIu64 "; %s", count,
             noun_for(count, "entry", "entries"), produce->entries,
             *is_stored         ? "the topic has that append"
             : status == CLI_OK ? "it is repeated, and may then be stored twice"
                                : "it may or may not be stored");
    return status;
}

/* Learns where outlive_append() would have to look. Only a daemon can crash without this process. */
static enum walrus_code prepare_append(struct produce *produce, uint32_t partition, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = topic_set_write(&produce->set, partition, error);

    if (code == WALRUS_OK && produce->waits)
        code = produce_wait_prepare(&produce->wait, &produce->set, partition, &produce->wait_queue, error);
    if (code != WALRUS_OK || produce->ends[partition] != WALRUS_NOWHERE || !service_is_remote(produce->log))
        return code;
    code = service_topic_info(produce->set.topics[partition], &info, error);
    if (code == WALRUS_OK)
        produce->ends[partition] = info.next_sequence;
    return code;
}

/* Only a receipt for each entry tells which were repeats. Other topics get the plain call, which is faster. */
static enum walrus_code submit(struct produce *produce, struct service_topic *topic, const struct walrus_slice *entries,
                               const struct walrus_slice *metadata, size_t count, struct walrus_error *error)
{
    /* A caller on another machine outlives a power cut, after which another job could get its sequence. */
    const bool is_far_call = produce->waits && service_lookups_wait(produce->log);
    unsigned flags = produce->sync == PRODUCE_SYNC_EACH || is_far_call ? WALRUS_DURABLE : 0;

    if (!produce->set.is_unique)
        return service_append_with_metadata(topic, entries, metadata, count, flags, produce->receipts, error);
    for (size_t i = 0; i < count; i++)
        produce->listed[i] = (struct service_batch_entry){topic, entries[i].data, entries[i].length};
    return service_append_topics_with_metadata(produce->log, produce->listed, metadata, count, flags, produce->receipts,
                                               error);
}

static void count_appended(struct produce *produce, uint32_t partition, const struct walrus_slice *entries, size_t count)
{
    const size_t step = produce->set.is_unique ? 1 : count;

    for (size_t first = 0; first < count; first += step) {
        uint64_t sequence = produce->receipts[first].sequence;

        /* The topic has just become unique, and has not said which of these it has stored. */
        if (sequence == WALRUS_REPEATED && step > 1)
            sequence = WALRUS_NOWHERE;
        produce_route_count(&produce->route, partition, sequence, step);
        if (produce->waits)
            produce_wait_add(&produce->wait, produce->wait_queue, sequence, step);
        produce->repeats += sequence == WALRUS_REPEATED;
        if (sequence == WALRUS_REPEATED)
            continue;
        produce->entries += step;
        for (size_t i = first; produce->cli->json && i < first + step; i++)
            produce->bytes += entries[i].length;
    }
}

/* Appends to one partition. A plain topic is partition 0. `metadata` may be NULL. */
static int append_to(struct produce *produce, uint32_t partition, const struct walrus_slice *entries,
                     const struct walrus_slice *metadata, size_t count)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < count;) {
        bool is_stored = true;

        if (prepare_append(produce, partition, &error) != WALRUS_OK) {
            status = outlive_daemon(produce, &error);
            continue;
        }
        const bool is_limited = produce->set.is_unique || produce->has_old_daemon;
        const size_t most = is_limited ? WALRUS_BATCH_ENTRIES_MAX : REQUEST_SHORT_ENTRIES_MAX;
        const size_t step = produce->one_by_one ? 1 : MIN(count - i, most);
        enum walrus_code code =
            submit(produce, produce->set.topics[partition], entries + i, metadata != NULL ? metadata + i : NULL, step, &error);

        if (code == WALRUS_E_TOO_MANY && error.system_errno == E2BIG && step > WALRUS_BATCH_ENTRIES_MAX) {
            produce->has_old_daemon = true;
            continue;
        }
        if (code != WALRUS_OK)
            status = outlive_append(produce, partition, entries + i, step, &error, &is_stored);
        if (!is_stored)
            continue;
        count_appended(produce, partition, entries + i, step);
        if (!produce->set.is_unique && produce->receipts[0].sequence != WALRUS_REPEATED &&
            produce->receipts[0].sequence != WALRUS_NOWHERE)
            produce->ends[partition] = produce->receipts[0].sequence + step;
        i += step;
        /* Partitions take a batch out of order, so input that is saved halfway through has all of it. */
        if (!produce->is_partitioned)
            produce->done = (size_t)((const char *)entries[i - 1].data - produce->buffer) + entries[i - 1].length + 1;
    }
    return status;
}

/* One append for each partition. They may be on different shards, so the batch is not atomic. */
static int append_by_partition(struct produce *produce, const struct walrus_slice *metadata, size_t count)
{
    struct produce_route *route = &produce->route;
    const struct walrus_slice *last = &produce->slices[count - 1];
    int status = CLI_OK;

    produce_route_sort(route, &produce->set, produce->slices, metadata, count);
    for (uint32_t partition = 0, first = 0; status == CLI_OK && first < count; first = route->ends[partition++]) {
        status = append_to(produce, partition, route->entries + first, metadata != NULL ? route->metadata + first : NULL,
                           route->ends[partition] - first);
    }
    if (status == CLI_OK)
        produce->done = (size_t)((const char *)last->data - produce->buffer) + last->length + 1;
    return status;
}

static int make_durable(struct produce *produce)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (produce->sync == PRODUCE_SYNC_POLICY)
        return CLI_OK;
    /* Without input, a plain topic is synced all the same. */
    for (uint32_t i = 0; status == CLI_OK && i < produce->set.found.count; i++) {
        if (produce->is_partitioned && !produce->route.tallies[i].is_unsynced)
            continue;
        while (status == CLI_OK && (topic_set_write(&produce->set, i, &error) != WALRUS_OK ||
                                    service_topic_sync(produce->set.topics[i], &error) != WALRUS_OK))
            status = outlive_daemon(produce, &error);
        produce->route.tallies[i].is_unsynced = status != CLI_OK;
    }
    return status;
}

/* A plain topic can get partitions or lose its name, so every batch asks. */
static int notice_changes(struct produce *produce)
{
    bool was_cut_off = service_is_cut_off(produce->log);
    struct walrus_error error;

    if (topic_set_refresh(&produce->set, &error) != WALRUS_OK)
        return outlive_daemon(produce, &error);
    if (!produce->set.found.is_directory)
        name_reader_poll(&produce->reader, produce->log);
    if (has_lost_name(produce, false)) {
        int status = close_topic(produce, make_durable(produce));

        return status == CLI_OK ? open_topic(produce) : status;
    }
    /* These checks of a plain topic hide their failures. No append was under way, so none is in doubt. */
    if (!was_cut_off && service_is_cut_off(produce->log)) {
        close_topic(produce, CLI_OK);
        return open_topic(produce);
    }
    produce->is_partitioned = produce->set.found.is_directory;
    return CLI_OK;
}

/* Only the first batch is checked, since all get the same options. */
static void check_retention(struct produce *produce, struct walrus_slice metadata)
{
    uint64_t now_ns = realtime_ns();
    uint64_t due_ns = 0;

    produce->has_checked_retention = true;
    if (walrus_metadata_not_before(metadata, now_ns, &due_ns, NULL) != WALRUS_OK || due_ns <= now_ns)
        return;
    time_option_check_retention(produce->cli, produce->topic_name, &produce->set.info, due_ns);
}

/* Asks the partition that the first entry may go to, because the others may be on a shard that is down. */
static int notice_unique(struct produce *produce, const struct walrus_slice *metadata)
{
    struct topic_set *set = &produce->set;
    struct walrus_error error = {0};
    uint32_t index = produce->route.has_turn ? produce->route.turn : topic_set_any(set);
    int status = CLI_OK;

    (void)partitions_of_entry(produce->slices[0], metadata != NULL ? metadata[0] : (struct walrus_slice){0},
                              set->is_unique, set->found.count, &index);
    while (status == CLI_OK && topic_set_learn(set, index % set->found.count, &error) != WALRUS_OK)
        status = outlive_daemon(produce, &error);
    if (status == CLI_OK && !set->is_unique && entry_ids_are_given(metadata, 1) &&
        entry_ids_check_topic(NULL, produce->topic_name, &error) != WALRUS_OK)
        return cli_fail(produce->cli, &error, NULL);
    return status;
}

/* The answers are printed in the order of the appends, so these must have that of the input. */
static int append_in_order(struct produce *produce, const struct walrus_slice *metadata, size_t count)
{
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < count; i++) {
        produce->slices[0] = produce->slices[i];
        status = append_by_partition(produce, metadata + i, 1);
    }
    return status;
}

/* Appends the collected slices. */
static int append(struct produce *produce)
{
    size_t count = produce->slice_count;
    const struct walrus_slice *metadata = produce_metadata_list(&produce->metadata, count);
    int status = produce->log == NULL && count > 0 ? open_topic(produce) : CLI_OK;

    produce->slice_count = 0;
    if (status == CLI_OK && count > 0)
        status = notice_changes(produce);
    if (status == CLI_OK && count > 0)
        status = notice_unique(produce, metadata);
    if (status != CLI_OK || count == 0)
        return status;
    if (metadata != NULL && !produce->has_checked_retention)
        check_retention(produce, metadata[0]);
    if (produce->is_partitioned && produce->waits)
        return append_in_order(produce, metadata, count);
    return produce->is_partitioned ? append_by_partition(produce, metadata, count)
                                   : append_to(produce, 0, produce->slices, metadata, count);
}

/* At once, because the input may never end. */
static void note_doubt(struct produce *produce)
{
    produce->has_noted_doubt = true;
    if (!log_wants_notes())
        return;
    progress_hide(&produce->progress);
    cli_note(produce->cli, "entry %" PRIu64 ": %s", produce->entries + produce->repeats + produce->slice_count + 1,
             produce->metadata.remark);
}

__attribute__((noinline)) static int add_with_metadata(struct produce *produce, struct walrus_slice entry)
{
    struct walrus_error error;

    if (produce_metadata_add(&produce->metadata, produce->slice_count, &entry, &error) != WALRUS_OK) {
        int status = append(produce);

        return status == CLI_OK ? fail(produce, &error) : status;
    }
    if (produce->metadata.remark[0] != '\0' && !produce->has_noted_doubt)
        note_doubt(produce);
    produce->slices[produce->slice_count++] = entry;
    if (produce->slice_count == produce->slice_limit || produce->metadata.bytes.length >= METADATA_BYTES)
        return append(produce);
    return CLI_OK;
}

static int add(struct produce *produce, const char *data, size_t length)
{
    if (produce->metadata.is_used)
        return add_with_metadata(produce, (struct walrus_slice){.data = data, .length = length});
    produce->slices[produce->slice_count++] = (struct walrus_slice){.data = data, .length = length};
    return produce->slice_count == produce->slice_limit ? append(produce) : CLI_OK;
}

/* Appends the complete entries in the buffer and keeps the rest at its start. */
static int append_complete(struct produce *produce)
{
    struct splitter splitter =
        splitter_of(produce->buffer + produce->scanned, produce->used - produce->scanned, produce->delimiter);
    size_t start = 0;
    int status = CLI_OK;

    for (const char *end; status == CLI_OK && (end = splitter_next(&splitter)) != NULL;) {
        status = add(produce, produce->buffer + start, (size_t)(end - produce->buffer) - start);
        start = (size_t)(end - produce->buffer) + 1;
    }
    if (status == CLI_OK)
        status = append(produce);
    memmove(produce->buffer, produce->buffer + start, produce->used - start);
    produce->used -= start;
    produce->scanned = produce->used;
    produce->done = 0;
    return status;
}

/* Makes room for the next read. One byte more than the largest entry is room for its delimiter. */
static int grow(struct produce *produce, const char *file)
{
    size_t limit = (size_t)WALRUS_ENTRY_MAX + 1;
    size_t capacity = MAX(produce->capacity * 2, produce->is_partitioned ? PARTITIONED_BUFFER_BYTES : BUFFER_BYTES);
    char *larger;

    if (produce->used < produce->capacity)
        return CLI_OK;
    if (produce->capacity == limit) {
        progress_hide(&produce->progress);
        cli_error(produce->cli, 0,
                  "%s: entry %" PRIu64
                  " is larger than the fixed limit of 1 GiB; split it, or check the delimiter (-d)",
                  file, produce->entries + produce->repeats + 1);
        cli_note(produce->cli, "%" PRIu64 " %s appended before the error", produce->entries,
                 noun_for(produce->entries, "entry was", "entries were"));
        return CLI_DATA;
    }
    if (capacity > limit)
        capacity = limit;
    larger = realloc(produce->buffer, capacity);
    if (larger == NULL)
        return cli_error(produce->cli, CLI_UNAVAILABLE, "%s: out of memory for an entry of more than %zu bytes", file,
                         produce->used);
    produce->buffer = larger;
    produce->capacity = capacity;
    return CLI_OK;
}

/* A daemon that is started anew, and waits three seconds for the log, is not kept out by input that never pauses. */
static int make_way(struct produce *produce)
{
    int status;

    if (!produce->was_served || produce->log == NULL || service_is_remote(produce->log) ||
        monotonic_ns() - produce->opened_ns < OWN_NS)
        return CLI_OK;
    status = close_topic(produce, make_durable(produce));
    usleep(WAY_MS * 1000);
    return status == CLI_OK ? open_topic(produce) : status;
}

/* As long as nothing arrives, others may have the log. */
static int wait_for_input(struct produce *produce)
{
    int status;

    if (!pipe_input_is_idle(&produce->standard_input, produce->read_bytes > 0 ? produce->patience_ms : 0))
        return CLI_OK;
    status = close_topic(produce, make_durable(produce));
    return status == CLI_OK && pipe_input_wait(&produce->standard_input) ? open_topic(produce) : status;
}

/* A node that lags must not answer. */
static enum walrus_code read_current_info(struct produce *produce, struct walrus_topic_info *info,
                                          struct walrus_error *error)
{
    enum walrus_code code = topic_set_write(&produce->set, 0, error);

    return code == WALRUS_OK ? service_topic_info_awaited(produce->set.topics[0], info, error) : code;
}

static bool is_stream(int fd)
{
    struct stat attributes;

    return fstat(fd, &attributes) == 0 && !S_ISREG(attributes.st_mode);
}

/* With another delimiter, the user knows that the input is no text. */
static bool is_text_expected(const struct produce *produce)
{
    return !produce->whole_file && produce->delimiter == '\n';
}

/* Decides about a last line without a delimiter. Asks at the last moment, because the input may have lasted for days. */
static int check_unfinished(struct produce *produce, const char *file, bool *drops)
{
    struct walrus_error error = {0};
    struct walrus_topic_info info = {0};
    int status = produce->log == NULL ? open_topic(produce) : CLI_OK;

    while (status == CLI_OK && read_current_info(produce, &info, &error) != WALRUS_OK)
        status = outlive_daemon(produce, &error);
    if (status != CLI_OK)
        return status;
    /* A single entry without a delimiter is usual, as from printf. */
    const bool follows_lines = produce->fd_bytes > produce->used;
    const bool is_binary = follows_lines && is_text_expected(produce) &&
                           (produce->began_binary || binary_is_likely(produce->buffer, produce->used));
    const bool is_cut = follows_lines && !is_binary && is_stream(produce->fd) &&
                        (is_whole_buffers(produce->fd_bytes) || is_whole_buffers(produce->last_read_bytes));
    char start[SHOWN_BYTES];
    char shown[SHOWN_BYTES];

    *drops = info.drops_unfinished || is_cut;
    if (!*drops && !is_binary)
        return CLI_OK;
    produce->has_changed_input = true;
    progress_hide(&produce->progress);
    snprintf(start, sizeof start, "%.*s", (int)MIN(produce->used, sizeof start), produce->buffer);
    if (info.drops_unfinished)
        cli_note(produce->cli, "%s: dropped an unfinished last line of %zu bytes (unfinished=drop)", file, produce->used);
    else if (is_cut)
        cli_note(produce->cli, "%s: dropped an unfinished last line of %zu bytes: " CUT_LINE_REASON "; the line: %s", file,
                 produce->used, escape_string(start, shown, sizeof shown));
    else
        cli_note(produce->cli, "%s: binary data does not end in a newline, so one was added; " BINARY_ADVICE, file);
    return CLI_OK;
}

/* For the first read of a file. The rules are those of the mount, in fs/views/binary_write.h. */
static int check_format(struct produce *produce, const char *file)
{
    const bool is_checked = is_text_expected(produce);
    const bool ends_line = produce->buffer[produce->used - 1] == '\n';
    const char *format = is_checked && !ends_line ? binary_format_of(produce->buffer, produce->used) : NULL;

    produce->began_binary = is_checked && !ends_line && binary_is_likely(produce->buffer, produce->used);
    if (format == NULL)
        return CLI_OK;
    progress_hide(&produce->progress);
    return cli_error(produce->cli, CLI_DATA, "%s: cannot split %s data into lines; " BINARY_ADVICE, file, format);
}

static bool is_cut_with_id(const struct produce *produce, int fd)
{
    return produce->metadata.id != NULL && produce->metadata.entry_count > 0 && !produce->whole_file && is_stream(fd);
}

static int produce_fd(struct produce *produce, int fd, const char *file)
{
    int status;

    produce->used = 0;
    produce->scanned = 0;
    produce->done = 0;
    produce->fd = fd;
    produce->fd_bytes = 0;
    produce->metadata.starts_lines = !produce->whole_file && produce->delimiter == '\n';
    for (;;) {
        ssize_t got;

        status = grow(produce, file);
        if (status == CLI_OK)
            status = make_way(produce);
        if (status == CLI_OK && fd == STDIN_FILENO)
            status = wait_for_input(produce);
        if (status != CLI_OK)
            return status;
        got = fd == STDIN_FILENO ? pipe_input_read(&produce->standard_input, produce->buffer + produce->used,
                                                   produce->capacity - produce->used)
                                 : read(fd, produce->buffer + produce->used, produce->capacity - produce->used);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            progress_hide(&produce->progress);
        if (got < 0)
            return cli_error(produce->cli, CLI_IO, "cannot read %s: %s (%" PRIu64 " entries were appended)", file,
                             strerror(errno), produce->entries);
        if (got == 0)
            break;
        produce->used += (size_t)got;
        produce->last_read_bytes = (size_t)got;
        produce->fd_bytes += (uint64_t)got;
        produce->read_bytes += (uint64_t)got;
        progress_update(&produce->progress, produce->read_bytes);
        status = produce->fd_bytes == (uint64_t)got ? check_format(produce, file) : CLI_OK;
        if (status == CLI_OK && !produce->whole_file)
            status = append_complete(produce);
        if (status != CLI_OK)
            return status;
    }
    if (produce->used > WALRUS_ENTRY_MAX)
        return grow(produce, file);
    if (produce->used == 0 && !produce->whole_file)
        return CLI_OK;
    if (fd == STDIN_FILENO && pipe_input_was_interrupted()) {
        progress_hide(&produce->progress);
        cli_note(produce->cli, "interrupted by a signal; the unfinished last entry (%zu bytes) was not appended",
                 produce->used);
        return CLI_OK;
    }
    if (is_cut_with_id(produce, fd))
        return cli_error(produce->cli, CLI_DATA,
                         "%s: the last line has no end, so its writer may have died; it was not appended, because with "
                         "--id it would keep the whole line out",
                         file);
    bool drops = false;
    status = produce->whole_file ? CLI_OK : check_unfinished(produce, file, &drops);
    if (status != CLI_OK || drops)
        return status;
    status = add(produce, produce->buffer, produce->used);
    return status == CLI_OK ? append(produce) : status;
}

static int produce_file(struct produce *produce, const char *file)
{
    int fd;
    int status;

    if (strcmp(file, "-") == 0)
        return produce_fd(produce, STDIN_FILENO, "standard input");
    fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return cli_error(produce->cli, errno == EACCES ? CLI_PERMISSION : CLI_NO_INPUT, "cannot open %s: %s", file,
                         strerror(errno));
    status = produce_fd(produce, fd, file);
    close(fd);
    return status;
}

/* A read can consume a file in /proc, which has no blocks, or on a mount, such as one in .drain. */
static bool can_be_read_twice(const char *file, const struct stat *attributes)
{
    struct statfs system;

    return S_ISREG(attributes->st_mode) && attributes->st_blocks > 0 && statfs(file, &system) == 0 &&
           system.f_type != FUSE_SUPER_MAGIC;
}

/* Leaves an error of the file to the second read, and the size of the buffer to the topic. */
static int check_format_ahead(struct produce *produce, const char *file)
{
    int status = grow(produce, file);
    const int fd = status == CLI_OK ? open(file, O_RDONLY | O_CLOEXEC) : -1;
    const ssize_t got = fd >= 0 ? read(fd, produce->buffer, produce->capacity) : 0;

    if (fd >= 0)
        close(fd);
    if (got > 0) {
        produce->used = (size_t)got;
        status = check_format(produce, file);
    }
    produce->used = produce->capacity = 0;
    return status;
}

/* Finds a misspelt or refused file before anything is appended or created. */
static int check_files(struct produce *produce)
{
    int status = CLI_OK;

    for (unsigned i = 1; status == CLI_OK && i < produce->cli->argument_count; i++) {
        const char *file = produce->cli->arguments[i];
        struct stat attributes;

        if (strcmp(file, "-") == 0)
            continue;
        if (stat(file, &attributes) != 0 || access(file, R_OK) != 0)
            return cli_error(produce->cli, errno == EACCES ? CLI_PERMISSION : CLI_NO_INPUT, "cannot open %s: %s%s",
                             file, strerror(errno),
                             errno == ENOENT ? " (arguments are file names; text to append is read from standard input)"
                                             : "");
        if (S_ISDIR(attributes.st_mode))
            return cli_error(produce->cli, CLI_NO_INPUT, "cannot read %s: it is a directory", file);
        if (is_text_expected(produce) && can_be_read_twice(file, &attributes))
            status = check_format_ahead(produce, file);
    }
    return status;
}

/* Of all inputs together; 0: who knows. */
static uint64_t input_bytes(const struct produce *produce)
{
    char *standard_input[] = {"-"};
    unsigned count = produce->cli->argument_count - 1;
    char **files = count > 0 ? produce->cli->arguments + 1 : standard_input;
    uint64_t total = 0;

    for (unsigned i = 0; i < (count > 0 ? count : 1); i++) {
        struct stat attributes;
        bool found =
            strcmp(files[i], "-") == 0 ? fstat(STDIN_FILENO, &attributes) == 0 : stat(files[i], &attributes) == 0;

        if (!found || !S_ISREG(attributes.st_mode))
            return 0;
        total += (uint64_t)attributes.st_size;
    }
    return total;
}

static int produce_all(struct produce *produce)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (!produce->is_partitioned && topic_set_learn(&produce->set, 0, &error) != WALRUS_OK)
        return cli_fail(produce->cli, &error, NULL);
    produce->route.tallies[0].first_sequence = produce->set.info.next_sequence;
    produce->route.tallies[0].next_sequence = produce->set.info.next_sequence;
    progress_begin(&produce->progress, "produce", true, input_bytes(produce));
    if (produce->cli->argument_count == 1)
        status = produce_file(produce, "-");
    for (unsigned i = 1; status == CLI_OK && i < produce->cli->argument_count; i++)
        status = produce_file(produce, produce->cli->arguments[i]);
    progress_end(&produce->progress);
    int synced = make_durable(produce);
    return status == CLI_OK ? synced : status;
}

static void report(const struct produce *produce)
{
    const struct produce_tally *tally = &produce->route.tallies[0];
    bool is_plain = !produce->is_partitioned;
    json_t *object = json_pack("{s:o, s:o, s:o, s:o, s:o}", "topic", json_name(produce->topic_name), "entries",
                               json_u64(produce->entries), "bytes", json_u64(produce->bytes), "first_sequence",
                               is_plain ? json_u64(tally->first_sequence) : json_null(), "next_sequence",
                               is_plain ? json_u64(tally->next_sequence) : json_null());

    if (object != NULL)
        json_object_set_new(object, "repeats", json_u64(produce->repeats));
    if (object != NULL && !is_plain)
        json_object_set_new(object, "appended", produce_route_json(&produce->route));
    out_json(&std_out, object);
}

/* The header names the group wherever it is known, so that the commands of a later group keep their output. */
static int mark_as_calls(struct produce *produce)
{
    struct produce_metadata *metadata = &produce->metadata;
    struct produce_wait *wait = &produce->wait;
    struct walrus_error error;

    /* The first append meets any error of this again, and can wait for an outage to end. */
    if (wait->group[0] == '\0' && topic_set_write(&produce->set, 0, &error) == WALRUS_OK)
        (void)produce_wait_prepare(wait, &produce->set, 0, &produce->wait_queue, &error);
    const struct walrus_field header = {.kind = WALRUS_FIELD_HEADER,
                                        .name = {WALRUS_CALL, strlen(WALRUS_CALL)},
                                        .value = {wait->group, strlen(wait->group)}};
    if (walrus_metadata_add(metadata->headers, sizeof(metadata->headers), &metadata->header_bytes, &header, &error) !=
        WALRUS_OK)
        return cli_error(produce->cli, CLI_USAGE, "invalid --header: %s", error.message);
    return CLI_OK;
}

static int await_answers(struct produce *produce)
{
    struct look look = {.cli = produce->cli, .log = produce->log};

    pipe_input_end_as_told();
    cli_catch_signals();
    int status = produce_wait_run(&produce->wait, &produce->set, &look);
    produce->log = look.log;
    return status;
}

static int run_produce(struct cli *cli, int argc, char **argv)
{
    static struct produce produce;
    int status;

    produce.cli = cli;
    produce.wait = (struct produce_wait){.cli = cli, .until_ns = UINT64_MAX};
    produce.delimiter = '\n';
    produce.slice_limit = PRODUCE_ENTRIES_MAX;
    cli_parse(cli, argc, argv, &produce);
    produce.topic_name = cli->arguments[0];
    produce.reader = (struct name_reader){.name = produce.topic_name};
    produce.standard_input = (struct pipe_input){
        .is_read = reads_standard_input(&produce), .write_unappended = write_unappended, .context = &produce};
    if (produce.standard_input.is_read)
        pipe_input_outlive_writer();
    status = cli_check_topic_name(cli, produce.topic_name);
    if (status == CLI_OK)
        status = check_files(&produce);
    if (status == CLI_OK)
        status = open_topic(&produce); /* what can be wrong shows at once */
    if (status == CLI_OK && produce.waits)
        status = mark_as_calls(&produce);
    if (status == CLI_OK)
        status = produce_all(&produce);
    if (status == CLI_OK && produce.waits)
        status = await_answers(&produce);
    status = close_topic(&produce, status);
    pipe_input_end_as_told();
    if (status == CLI_OK && cli->json)
        report(&produce);
    else if (produce.repeats > 0)
        cli_note(cli, "left out %" PRIu64 " %s", produce.repeats, noun_for(produce.repeats, "repeat", "repeats"));
    free(produce.buffer);
    buffer_free(&produce.route.copies);
    produce_wait_free(&produce.wait);
    produce_metadata_free(&produce.metadata);
    return status == CLI_OK && produce.has_changed_input ? CLI_DATA : status;
}

static const struct argp_option produce_options[] = {
    {"delimiter", 'd', "BYTE", 0, "split the input at BYTE (default: \\n)", 0},
    {"null", '0', NULL, 0, "split the input at NUL bytes; a new topic gets nul framing", 0},
    {"whole-file", KEY_WHOLE_FILE, NULL, 0, "append each file as one entry; a new topic gets write framing", 0},
    {"sync", KEY_SYNC, "WHEN", OPTION_ARG_OPTIONAL,
     "sync to disk before exiting (end, the default WHEN) or before reading more input (each)", 0},
    {"each", KEY_EACH, NULL, 0, "append entries one at a time instead of in batches", 0},
    {"entry-key", KEY_ENTRY_KEY, "KEY", 0, "give every entry this key", 0},
    {"key-separator", KEY_KEY_SEPARATOR, "BYTE", 0,
     "take the text before an entry's first BYTE as its key; an entry without BYTE gets only the --entry-key", 0},
    {"id", KEY_ID, "ID", 0,
     "give the entry this id, so that the topic, which must be `unique`, stores it once; further entries get ID, a tab "
     "and their number", 0},
    {"header", KEY_HEADER, "NAME=VALUE", 0, "give every entry this header (may be repeated)", 0},
    {"producer-time", KEY_PRODUCER_TIME, "DATE", 0,
     "give every entry this time beside that of its append; DATE is as for --at", 0},
    {"empty-as-null", KEY_EMPTY_AS_NULL, NULL, 0, "mark entries with an empty payload as null", 0},
    {"delay", KEY_DELAY, "TIME", 0, "deliver each entry to consumers only TIME after it was read, such as 30s or 10m", 0},
    {"at", KEY_AT, "DATE", 0,
     "deliver the entries to consumers only from DATE on, such as +1h, 'tomorrow 09:00', 2026-01-31T12:00:00Z or "
     "@1769860800. Without a zone, DATE is local", 0},
    {"wait", KEY_WAIT, NULL, 0, "wait until workers have finished these jobs, and print their answers in order", 1},
    {"group", 'g', "GROUP", 0, "with --wait: the workers' group; needed only if several groups use the topic", 1},
    {"timeout", KEY_TIMEOUT, "TIME", 0, "with --wait: give up after TIME, with exit code 124; the jobs stay", 1},
    {0},
};

const struct command cmd_produce = {
    .name = "produce",
    .summary = "append lines or files to a topic",
    .parse = parse,
    .arguments = "TOPIC [FILE...]",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Appends each line of the FILEs to TOPIC as an entry. Reads standard input if FILE is missing or is -. "
           "Creates the topic and its namespaces if needed.\vLines are appended as they arrive, in batches of up to "
           "32,768. A last line without a newline is an entry too, unless a signal interrupted the input or the topic "
           "has unfinished=drop. It is also dropped if the writer of a pipe seems to have died, which leaves a "
           "multiple of 4 KiB. After a dropped line, produce appends all other lines and exits with 65. It also exits with "
           "65 if it adds a newline to binary data, and it refuses formats such as gzip and UTF-16."
           "\n\n--wait begins to wait at the end of the input. An answer is what the job's command has printed, or what "
           "a worker on .work has written after the word `answer`. An answer that is text gets the delimiter if it lacks "
           "it, except with --whole-file. If a job became a dead letter, or was cancelled or trimmed, produce prints the "
           "reason and the other answers, and exits with 1."
           "\n\nproduce outlives a crash of the daemon. It looks whether the topic has the append that was under way, and "
           "repeats it if not."
           "\n\nIn a partitioned topic, the hash of an entry's key selects its partition, as in "
           "Kafka's Java client. A byte order mark that starts a file of lines is no part of a key. Entries without a "
           "key take turns. To choose a partition, name it: TOPIC/3.\n\nAn "
           "entry's key and headers may have 60 KiB together."
           "\n\n--delay and --at set the header walrus.not-before, at most ten years ahead. The entry is in the topic "
           "at once, and each group gets it when it is due. A cluster needs level 3.\n\nIf the upstream command holds "
           "the log's lock, as in `walrus consume a | walrus produce b` without "
           "a mount, input is buffered until it exits. If produce is stopped during that wait, it saves the input in "
           "a file and prints the file's name. While no input arrives, produce releases the log, so other commands "
           "can use it and a mount can start or stop. If the topic is renamed and a new one takes its name, produce "
           "goes on with the new one.\n--json prints one object at the end: topic, entries, bytes, "
           "first_sequence, next_sequence, repeats. For a partitioned topic the two sequences are null, and `appended` "
           "has them for each partition.",
    .options = produce_options,
    .run = run_produce,
};
