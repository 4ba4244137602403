/*
 * walrus batch - appends entries all or none: the language of .batch from a file, committed at its end.
 *
 * Everything is staged in memory, and the log is opened only for the commit, so a slow generator keeps nobody waiting.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/child.h"
#include "tools/cmd/commands.h"
#include "tools/cli/output.h"
#include "tools/cli/pipe_input.h"
#include "service/core/entry_ids.h"
#include "service/parse/batch_parser.h"
#include "tools/cli/log_notes.h"
#include "tools/cli/time_options.h"

#define IDLE_MS 200
#define LOST (-1)

struct batch {
    struct cli *cli;
    const char *file;
    char **command; /* whose output it is, and without whose success nothing is committed; or NULL */
    bool durable;
    bool reads_standard_input;
    bool has_noted_time;
    struct pipe_input standard_input;
    struct service *log;
    struct batch_parser parser;
    struct walrus_slice unparsed; /* of what was read last */
    uint64_t committed_batches;
};

enum { KEY_SYNC = CLI_KEY_PRIVATE };

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct batch *batch = state->input;

    (void)argument;
    switch (key) {
    case KEY_SYNC:
        batch->durable = true;
        return 0;
    case ARGP_KEY_END:
        if (batch->cli->quoted_from > 0 && batch->cli->argument_count > 1)
            argp_error(state, "too many arguments: expected one FILE, or `-- COMMAND`");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* LOST: nothing was done, since the daemon ended before that. */
static int fail(const struct batch *batch, const struct walrus_error *error)
{
    return service_lost_request(batch->log, error) ? LOST : cli_fail(batch->cli, error, NULL);
}

/* One object for each topic of the batch. */
static void report(const struct batch *batch, const struct walrus_receipt *receipts)
{
    const struct batch_parser *parser = &batch->parser;

    for (size_t topic = 0; topic < parser->topic_count; topic++) {
        uint64_t count = 0, bytes = 0, repeats = 0, first = WALRUS_NOWHERE;

        for (size_t i = 0; i < parser->entry_count; i++) {
            if (parser->entries[i].topic != topic)
                continue;
            if (receipts[i].sequence == WALRUS_REPEATED) {
                repeats++;
                continue;
            }
            if (count++ == 0)
                first = receipts[i].sequence;
            bytes += parser->entries[i].length;
        }
        out_json(&std_out,
                 json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "batch", json_u64(batch->committed_batches + 1), "topic",
                           json_name(parser->topics[topic]), "entries", json_u64(count), "bytes", json_u64(bytes),
                           "first_sequence", json_u64(first), "next_sequence",
                           json_u64(first != WALRUS_NOWHERE ? first + count : first), "repeats", json_u64(repeats)));
    }
}

static int append_staged(struct batch *batch, struct service_topic **topics)
{
    const struct batch_parser *parser = &batch->parser;
    struct service_batch_entry *entries = calloc(parser->entry_count, sizeof(*entries));
    struct walrus_receipt *receipts = calloc(parser->entry_count, sizeof(*receipts));
    struct walrus_slice *metadata = calloc(parser->entry_count, sizeof(*metadata));
    struct walrus_error error = {0};
    int status = CLI_OK;

    for (size_t i = 0; metadata != NULL && i < parser->entry_count; i++)
        metadata[i] = batch_parser_metadata(parser, i);
    for (size_t i = 0; entries != NULL && i < parser->entry_count; i++)
        entries[i] = (struct service_batch_entry){.topic = topics[parser->entries[i].topic],
                                                  .data = parser->data + parser->entries[i].offset,
                                                  .length = parser->entries[i].length};
    if (entries == NULL || receipts == NULL || metadata == NULL)
        status = cli_error(batch->cli, CLI_UNAVAILABLE, "out of memory");
    else if (entry_ids_check_batch(entries, metadata, parser->entry_count, &error) != WALRUS_OK ||
             service_append_topics_with_metadata(batch->log, entries, metadata, parser->entry_count,
                                                 batch->durable ? WALRUS_DURABLE : 0, receipts, &error) != WALRUS_OK)
        status = fail(batch, &error);
    else if (batch->cli->json)
        report(batch, receipts);
    free(entries);
    free(receipts);
    free(metadata);
    return status;
}

/* None of the topics is made before all those that are there are known to be topics. */
static int open_topics(struct batch *batch, struct service_topic **topics)
{
    const struct walrus_topic_settings settings = {.attributes = cli_new_attributes()};
    bool lacks_some = false;
    int status = CLI_OK;

    for (int create = 0; create < 2 && status == CLI_OK; create++) {
        struct walrus_error error;

        /* Without the right to choose a shard, the batch may still find its topics together. */
        if (lacks_some &&
            service_keep_together(batch->log, batch->parser.topics, batch->parser.topic_count, &error) != WALRUS_OK &&
            error.code != WALRUS_E_PERMISSION)
            status = fail(batch, &error);
        for (size_t i = 0; status == CLI_OK && i < batch->parser.topic_count; i++) {
            const char *name = batch->parser.topics[i];

            if (topics[i] != NULL)
                continue;
            if (service_topic_open(batch->log, name, create ? WALRUS_CREATE | WALRUS_CREATE_PARENTS : 0,
                                   create ? &settings : NULL, &topics[i], &error) != WALRUS_OK &&
                (create || error.code != WALRUS_E_NOT_FOUND))
                status = fail(batch, &error);
            lacks_some = lacks_some || topics[i] == NULL;
        }
    }
    return status;
}

static int close_log(struct batch *batch, int status)
{
    status = cli_close_log(batch->cli, batch->log, status);
    batch->log = NULL;
    return status;
}

/* Appends what is staged, by the way that there is to the log. */
static int try_to_commit(struct batch *batch)
{
    size_t topic_count = batch->parser.topic_count;
    struct service_topic **topics;
    int status = CLI_OK;

    topics = calloc(topic_count, sizeof(struct service_topic *));
    if (topics == NULL)
        return cli_error(batch->cli, CLI_UNAVAILABLE, "out of memory");
    if (batch->log == NULL)
        status = batch->reads_standard_input ? pipe_input_open_log(&batch->standard_input, batch->cli, &batch->log)
                                             : cli_open_log(batch->cli, true, &batch->log);
    if (status == CLI_OK)
        status = open_topics(batch, topics);
    if (status == CLI_OK)
        status = append_staged(batch, topics);
    for (size_t i = 0; i < topic_count; i++)
        service_topic_close(topics[i]);
    free(topics);
    return status == LOST ? close_log(batch, LOST) : status;
}

static int reject(const struct batch *batch, const char *reason, int failed_errno)
{
    cli_error(batch->cli, 0, "%s; no entry of this batch was appended", reason);
    if (batch->committed_batches > 0)
        cli_note(batch->cli, "%" PRIu64 " earlier batches were committed", batch->committed_batches);
    if (failed_errno == ENOMEM)
        return CLI_UNAVAILABLE;
    return failed_errno == E2BIG || failed_errno == EFBIG || failed_errno == EMSGSIZE ? CLI_USAGE : CLI_DATA;
}

static int commit(struct batch *batch)
{
    int status = CLI_OK;

    if (batch->parser.entry_count == 0)
        return CLI_OK;
    if (batch->parser.doubtful_time_line != 0 && !batch->has_noted_time)
        time_option_note_line(batch->cli, batch->parser.doubtful_time_line, &batch->parser.doubtful_time);
    batch->has_noted_time = batch->parser.doubtful_time_line != 0;
    do {
        status = try_to_commit(batch);
    } while (status == LOST);
    batch->committed_batches += status == CLI_OK;
    batch_parser_reset(&batch->parser);
    return status;
}

static int feed(struct batch *batch, const void *data, size_t length)
{
    int status = CLI_OK;

    batch->unparsed = (struct walrus_slice){.data = data, .length = length};
    while (status == CLI_OK && batch->unparsed.length > 0) {
        switch (batch_parser_feed(&batch->parser, &batch->unparsed.data, &batch->unparsed.length)) {
        case BATCH_MORE:
            break;
        case BATCH_COMMIT:
            status =
                batch->command == NULL
                    ? commit(batch)
                    : reject(batch, "the command printed COMMIT, but only its exit code may commit the batch", EINVAL);
            break;
        case BATCH_ABORT:
            cli_note(batch->cli, "ABORT: %zu %s discarded", batch->parser.aborted_count,
                     noun_for(batch->parser.aborted_count, "entry", "entries"));
            break;
        case BATCH_FAILED:
            status = reject(batch, batch->parser.reason, batch->parser.failed_errno);
            break;
        }
    }
    return status;
}

/* Text that was saved with CR line endings reads as one long line, whose payload holds all the other lines. */
static bool lines_end_in_cr(const struct batch_parser *parser)
{
    const uint8_t *cr;

    if (parser->line != 1 || parser->state != BATCH_IN_TEXT || parser->data_length == 0)
        return false;
    cr = memchr(parser->data, '\r', parser->data_length);
    return cr != NULL && (memchr(cr, '\t', parser->data_length - (size_t)(cr - parser->data)) != NULL ||
                          batch_parser_missed_commit(parser) != NULL);
}

/* The end of the input ends its last line; inside counted bytes it is an error. */
static int feed_end(struct batch *batch)
{
    int status = CLI_OK;

    if (batch->parser.state == BATCH_IN_BYTES) {
        char reason[100];

        snprintf(reason, sizeof(reason),
                 "line %" PRIu64 ": the input ends %" PRIu64 " bytes before the end of an entry", batch->parser.line,
                 batch->parser.bytes_left);
        return reject(batch, reason, EINVAL);
    }
    if (lines_end_in_cr(&batch->parser))
        return reject(batch, "the lines end in CR alone, which would become part of a payload; save the text with LF",
                      EINVAL);
    if (batch->parser.state != BATCH_IN_HEAD || batch->parser.head_length > 0)
        status = feed(batch, "\n", 1);
    if (status == CLI_OK && batch->parser.metadata_length > 0)
        return reject(batch, BATCH_LOOSE_METADATA, EINVAL);
    return status;
}

/* Stages it all, up to the last batch that it commits by itself. */
static int feed_file(struct batch *batch, int fd, const char *name)
{
    static char buffer[256 << 10];

    for (;;) {
        /* Who writes the next batch may take his time, and others may want the log meanwhile. */
        if (batch->log != NULL && pipe_input_is_idle(&batch->standard_input, IDLE_MS)) {
            int closed = close_log(batch, CLI_OK);

            if (closed != CLI_OK)
                return closed;
        }
        ssize_t got = fd == STDIN_FILENO ? pipe_input_read(&batch->standard_input, buffer, sizeof(buffer))
                                         : read(fd, buffer, sizeof(buffer));
        int status;

        if (cli_stop_signal() != 0)
            return cli_error(batch->cli, CLI_NOTHING, "interrupted by a signal; no entry of this batch was appended");
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return cli_error(batch->cli, CLI_IO, "cannot read %s: %s; no entry of this batch was appended", name,
                             strerror(errno));
        if (got == 0)
            return feed_end(batch);
        status = feed(batch, buffer, (size_t)got);
        if (status != CLI_OK)
            return status;
    }
}

/* The log is asked for at a commit only. */
static void write_unappended(void *context, FILE *file)
{
    const struct batch *batch = context;
    const struct batch_parser *parser = &batch->parser;

    for (size_t i = 0; i < parser->entry_count; i++) {
        const struct batch_staged_entry *entry = &parser->entries[i];
        struct buffer lines = {0};

        (void)batch_add_metadata_lines(&lines, batch_parser_metadata(parser, i)); /* they came from such lines */
        if (lines.length > 0)
            fwrite(lines.bytes, 1, lines.length, file);
        buffer_free(&lines);
        fprintf(file, "%s =%zu\n", parser->topics[entry->topic], entry->length);
        if (entry->length > 0)
            fwrite(parser->data + entry->offset, 1, entry->length, file);
        fputc('\n', file);
    }
    fputs("COMMIT\n", file);
    if (batch->unparsed.length > 0)
        fwrite(batch->unparsed.data, 1, batch->unparsed.length, file);
}

static int batch_of_file(struct batch *batch)
{
    int fd = STDIN_FILENO;
    int status;

    if (batch->file != NULL && strcmp(batch->file, "-") != 0) {
        fd = open(batch->file, O_RDONLY | O_CLOEXEC);
        if (fd < 0)
            return cli_error(batch->cli, errno == EACCES ? CLI_PERMISSION : CLI_NO_INPUT, "cannot open %s: %s",
                             batch->file, strerror(errno));
    }
    batch->reads_standard_input = fd == STDIN_FILENO;
    batch->standard_input = (struct pipe_input){
        .is_read = batch->reads_standard_input, .write_unappended = write_unappended, .context = batch};
    status = feed_file(batch, fd, fd == STDIN_FILENO ? "standard input" : batch->file);
    if (fd != STDIN_FILENO)
        close(fd);
    return status == CLI_OK ? commit(batch) : status;
}

/* Closing our end of the pipe before the command has ended lets it see, by SIGPIPE, that nobody wants the rest. */
static int batch_of_command(struct batch *batch)
{
    char end[CHILD_END_MAX];
    pid_t child;
    int wait_status;
    int output;
    int status;
    int failed = child_start(batch->command, STDOUT_FILENO, &child, &output);

    if (failed != 0)
        return cli_error(batch->cli, failed == ENOENT ? CLI_NO_INPUT : CLI_UNAVAILABLE, "cannot run %s: %s",
                         batch->command[0], strerror(failed));
    status = feed_file(batch, output, "the command's output");
    close(output);
    wait_status = child_wait(child);
    if (status != CLI_OK)
        return status;
    if (!child_succeeded(wait_status))
        return cli_error(batch->cli, CLI_UNAVAILABLE, "the command %s; no entry of this batch was appended",
                         child_end_text(wait_status, end));
    if (cli_stop_signal() != 0)
        return cli_error(batch->cli, CLI_NOTHING, "interrupted by a signal; no entry of this batch was appended");
    return commit(batch);
}

static int run_batch(struct cli *cli, int argc, char **argv)
{
    const struct batch_limits limits = {.entry_count = WALRUS_BATCH_ENTRIES_MAX,
                                        .total_bytes = WALRUS_BATCH_BYTES_MAX,
                                        .entry_bytes = WALRUS_ENTRY_MAX};
    static struct batch batch;
    int status;

    batch.cli = cli;
    cli_parse(cli, argc, argv, &batch);
    if (cli->quoted_from < cli->argument_count)
        batch.command = cli->arguments; /* argv ends with NULL */
    else if (cli->argument_count > 0)
        batch.file = cli->arguments[0];
    cli_catch_signals();
    batch_parser_init(&batch.parser, &limits);
    status = batch.command != NULL ? batch_of_command(&batch) : batch_of_file(&batch);
    batch_parser_fini(&batch.parser);
    status = cli_close_log(cli, batch.log, status);
    pipe_input_end_as_told();
    return status;
}

static const struct argp_option batch_options[] = {
    {"sync", KEY_SYNC, NULL, 0, "sync each batch to disk when it is committed", 0}, {0}};

const struct command cmd_batch = {
    .name = "batch",
    .summary = "append entries to several topics atomically",
    .parse = parse,
    .arguments = "[FILE]\n-- COMMAND [ARGUMENT...]",
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc =
        "Appends the entries in FILE or standard input as one batch. Either all entries are appended or none, even "
        "after a crash. A batch holds up to 2,000 entries for any number of topics.\vEach line is `TOPIC<tab>PAYLOAD`. "
        "Lines `@key<tab>KEY`, `@header<tab>NAME=VALUE`, `@time<tab>TIME` and `@null` apply to the next entry. "
        "For binary payloads, write `TOPIC =LENGTH`, a newline, that many bytes, and a newline. The end of the input "
        "commits the batch. A line COMMIT commits earlier and starts the next batch, and a line ABORT discards the "
        "uncommitted entries. A syntax error (exit code 65) or a signal also discards them.\n\nWith COMMAND, the input "
        "is that command's standard output, which must not contain COMMIT. The batch is committed if the command exits "
        "with 0. Otherwise nothing is appended and the exit code is 69.\n--json prints one object per batch and topic: "
        "batch (its number), topic, entries, bytes, first_sequence, next_sequence, repeats.",
    .options = batch_options,
    .run = run_batch,
};
