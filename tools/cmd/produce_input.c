/*
 * produce_input.c - reads the input of produce, checks it, and cuts it into entries.
 *
 * What one read(2) gave is appended before the next one, so a slow writer's lines are never held back, and a fast
 * one's lines go out in large batches. Only an unfinished line waits in the buffer, which grows up to the
 * largest entry.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include <walrus/walrus_lines.h>

#include "service/base/escape.h"
#include "service/parse/binary.h"
#include "tools/cli/log_notes.h"
#include "tools/cmd/produce.h"

#define BUFFER_BYTES ((size_t)512 << 10)
#define PARTITIONED_BUFFER_BYTES (4 * BUFFER_BYTES) /* each partition costs a round trip for each read */
#define FIRST_INPUT_MS 1000 /* then a silent pipe gets its topic, for which readers may be waiting */
#define SHOWN_BYTES 200     /* of a dropped line */
#define BINARY_ADVICE "convert it to UTF-8 text, or store it in a new topic with --whole-file"

/*
 * A batch with metadata ends once its request has this size. The daemon frees the memory for a request of more than
 * 1 MiB after each one, and new pages are slow.
 */
constexpr size_t REQUEST_BYTES = (size_t)1020 << 10;
constexpr size_t PARTITIONED_REQUEST_BYTES = 4 * REQUEST_BYTES;
constexpr size_t LENGTHS_BYTES = 2 * sizeof(uint64_t); /* of an entry and of its metadata, in a request */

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
    const size_t index = produce->slice_count;

    if (produce_metadata_add(&produce->metadata, index, &entry, &produce->refusal) != WALRUS_OK) {
        int status = produce_append(produce);

        return status == CLI_OK ? produce_fail(produce, &produce->refusal) : status;
    }
    if (produce->metadata.remark[0] != '\0' && !produce->has_noted_doubt)
        note_doubt(produce);
    produce->slices[produce->slice_count++] = entry;
    produce->request_bytes += LENGTHS_BYTES + produce->metadata.slices[index].length + entry.length;
    const size_t most_bytes = produce->is_partitioned ? PARTITIONED_REQUEST_BYTES : REQUEST_BYTES;
    const bool is_full = produce->slice_count == produce->slice_limit || produce->request_bytes >= most_bytes;

    return is_full ? produce_append(produce) : CLI_OK;
}

static int add(struct produce *produce, const char *data, size_t length)
{
    if (produce->metadata.is_used)
        return add_with_metadata(produce, (struct walrus_slice){.data = data, .length = length});
    produce->slices[produce->slice_count++] = (struct walrus_slice){.data = data, .length = length};
    return produce->slice_count == produce->slice_limit ? produce_append(produce) : CLI_OK;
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
        status = produce_append(produce);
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

/* With another delimiter, the user knows that the input is no text. */
static bool is_text_expected(const struct produce *produce)
{
    return !produce->whole_file && produce->delimiter == '\n';
}

/* Decides about a last line without a delimiter. Asks at the last moment, because the input may have lasted for days.
 */
static int check_unfinished(struct produce *produce, const char *file, bool *drops)
{
    struct walrus_topic_info info = {0};
    int status = produce_current_info(produce, &info);

    if (status != CLI_OK)
        return status;
    /* A single entry without a delimiter is usual, as from printf. */
    const bool follows_lines = produce->fd_bytes > produce->used;
    const bool is_binary = follows_lines && is_text_expected(produce) &&
                           (produce->began_binary || binary_is_likely(produce->buffer, produce->used));
    /* A repeat would not replace half a line, and with --id it would keep the whole one out. */
    const bool is_cut = follows_lines && info.is_unique;
    char start[SHOWN_BYTES];
    char shown[SHOWN_BYTES];

    *drops = info.drops_unfinished || is_cut;
    if (!*drops && !is_binary)
        return CLI_OK;
    produce->has_changed_input = true;
    progress_hide(&produce->progress);
    snprintf(start, sizeof start, "%.*s", (int)MIN(produce->used, sizeof start), produce->buffer);
    if (info.drops_unfinished)
        cli_note(produce->cli, "%s: dropped an unfinished last line of %zu bytes (unfinished=drop)", file,
                 produce->used);
    else if (is_cut)
        cli_note(produce->cli,
                 "%s: dropped an unfinished last line of %zu bytes: a unique topic takes none after whole lines; end "
                 "it, and run the command again; the line: %s",
                 file, produce->used, escape_string(start, shown, sizeof shown));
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
    cli_error(produce->cli, 0, "%s: cannot split %s data into lines; " BINARY_ADVICE, file, format);
    if (produce->topic_id != 0 && produce->set.info.next_sequence + produce->entries == 0 &&
        produce->set.framing == WALRUS_FRAMING_LINE)
        cli_note(produce->cli, "the empty topic '%s' is for lines; to use its name with --whole-file, remove it first",
                 produce->topic_name);
    return CLI_DATA;
}

static bool is_cut_with_id(const struct produce *produce)
{
    return produce->metadata.id != NULL && produce->metadata.entry_count > 0 && !produce->whole_file;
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
            status = produce_make_way(produce);
        if (status == CLI_OK && fd == STDIN_FILENO)
            status = produce_wait_for_input(produce);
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
    if (is_cut_with_id(produce))
        return cli_error(produce->cli, CLI_DATA,
                         "%s: the last line has no end, and was not appended, because with --id half a line would keep "
                         "the whole one out; end it, and run the command again",
                         file);
    bool drops = false;
    status = produce->whole_file ? CLI_OK : check_unfinished(produce, file, &drops);
    if (status != CLI_OK || drops)
        return status;
    status = add(produce, produce->buffer, produce->used);
    return status == CLI_OK ? produce_append(produce) : status;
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
static bool can_be_read_twice(const struct stat *attributes, const struct statfs *system)
{
    return S_ISREG(attributes->st_mode) && attributes->st_blocks > 0 && system->f_type != FUSE_SUPER_MAGIC;
}

/* Copies what the next read would give, and leaves it to that read. */
static ssize_t peek(int fd, mode_t mode, int wait_ms, char *buffer, size_t size)
{
    int copy[2];

    if (S_ISREG(mode))
        return pread(fd, buffer, size, lseek(fd, 0, SEEK_CUR));
    (void)poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, wait_ms);
    if (S_ISSOCK(mode))
        return recv(fd, buffer, size, MSG_PEEK | MSG_DONTWAIT);
    if (pipe2(copy, O_CLOEXEC) != 0)
        return -1;
    const ssize_t got = tee(fd, copy[1], size, SPLICE_F_NONBLOCK) > 0 ? read(copy[0], buffer, size) : 0;
    close(copy[0]);
    close(copy[1]);
    return got;
}

/*
 * Leaves an error of the file to the second read, and the size of the buffer to the topic. A named pipe is not opened,
 * because the close would end its writer.
 */
static int check_format_ahead(struct produce *produce, const char *file, int wait_ms)
{
    const bool is_standard = strcmp(file, "-") == 0;
    struct stat attributes;
    struct statfs system;

    if (is_standard ? fstat(STDIN_FILENO, &attributes) != 0 || fstatfs(STDIN_FILENO, &system) != 0
                    : stat(file, &attributes) != 0 || statfs(file, &system) != 0)
        return CLI_OK;
    const bool is_pipe =
        is_standard ? S_ISFIFO(attributes.st_mode) || S_ISSOCK(attributes.st_mode) : system.f_type == PIPEFS_MAGIC;
    if (!is_text_expected(produce) || !(is_pipe || can_be_read_twice(&attributes, &system)))
        return CLI_OK;
    int status = grow(produce, file);
    const int fd = status != CLI_OK ? -1 : is_standard ? dup(STDIN_FILENO) : open(file, O_RDONLY | O_CLOEXEC);
    const ssize_t got = fd >= 0 ? peek(fd, attributes.st_mode, wait_ms, produce->buffer, produce->capacity) : 0;

    if (fd >= 0)
        close(fd);
    if (got > 0) {
        produce->used = (size_t)got;
        status = check_format(produce, is_standard ? "standard input" : file);
    }
    produce->used = produce->capacity = 0;
    return status;
}

/* A file of a known size is refused before any of it is read. */
static int check_size_ahead(const struct produce *produce, const char *file)
{
    const bool is_standard = strcmp(file, "-") == 0;
    struct stat attributes;

    if (!produce->whole_file || (is_standard ? fstat(STDIN_FILENO, &attributes) : stat(file, &attributes)) != 0 ||
        !S_ISREG(attributes.st_mode))
        return CLI_OK;
    const off_t bytes = attributes.st_size - (is_standard ? lseek(STDIN_FILENO, 0, SEEK_CUR) : 0);
    if (bytes <= (off_t)WALRUS_ENTRY_MAX)
        return CLI_OK;
    return cli_error(
        produce->cli, CLI_DATA,
        "%s: its %jd bytes exceed the fixed limit of 1 GiB for an entry; split it, or append only its name",
        is_standard ? "standard input" : file, (intmax_t)bytes);
}

static int check_ahead(struct produce *produce, const char *file, int wait_ms)
{
    const int status = check_size_ahead(produce, file);

    return status == CLI_OK ? check_format_ahead(produce, file, wait_ms) : status;
}

/* Finds a misspelt or refused file before anything is appended or created. */
int produce_check_files(struct produce *produce)
{
    int status = produce->cli->argument_count == 1 ? check_ahead(produce, "-", FIRST_INPUT_MS) : CLI_OK;

    for (unsigned i = 1; status == CLI_OK && i < produce->cli->argument_count; i++) {
        const char *file = produce->cli->arguments[i];
        struct stat attributes = {0};

        if (strcmp(file, "-") != 0 && (stat(file, &attributes) != 0 || access(file, R_OK) != 0))
            return cli_error(produce->cli, errno == EACCES ? CLI_PERMISSION : CLI_NO_INPUT, "cannot open %s: %s%s",
                             file, strerror(errno),
                             errno == ENOENT ? " (arguments are file names; text to append is read from standard input)"
                                             : "");
        if (S_ISDIR(attributes.st_mode))
            return cli_error(produce->cli, CLI_NO_INPUT, "cannot read %s: it is a directory", file);
        status = check_ahead(produce, file, i == 1 ? FIRST_INPUT_MS : 0);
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

int produce_all(struct produce *produce)
{
    int status = CLI_OK;

    produce->route.tallies[0].first_sequence = produce->set.info.next_sequence;
    produce->route.tallies[0].next_sequence = produce->set.info.next_sequence;
    progress_begin(&produce->progress, "produce", true, input_bytes(produce));
    if (produce->cli->argument_count == 1)
        status = produce_file(produce, "-");
    for (unsigned i = 1; status == CLI_OK && i < produce->cli->argument_count; i++)
        status = produce_file(produce, produce->cli->arguments[i]);
    progress_end(&produce->progress);
    int synced = produce_make_durable(produce);
    return status == CLI_OK ? synced : status;
}
