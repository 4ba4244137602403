/*
 * journaled_log.c - leaves a log as a power cut does whose last entries had come to the journal and not to their
 * places.
 *
 *   journaled_log DIR [BEFORE]
 *
 * Topics one/0 to one/4 with 40 entries each, of which the last are in the journal only.
 *
 * With BEFORE, one/0 has jobs instead. Each is finished with a result in one/1, and BEFORE gets a copy of the log from
 * before the last three.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <walrus/walrus_once.h>

#define TOPICS 5
#define ENTRIES 40
#define RECORD_HEADER_BYTES 32

static struct walrus_error error;

static void must(enum walrus_code code)
{
    if (code == WALRUS_OK)
        return;
    fprintf(stderr, "journaled_log: %s\n", error.message);
    exit(1);
}

static size_t text_of(int topic, int entry, char text[200])
{
    return (size_t)snprintf(text, 200, "entry %d of topic %d%*s.", entry, topic, entry * 3, "");
}

/* All of them wait for one sync. */
static void append_to_each(struct walrus_topic *const topics[TOPICS], int entry)
{
    struct walrus_pending pending[TOPICS];
    char text[200];
    for (int i = 0; i < TOPICS; i++) {
        struct walrus_slice slice = {text, text_of(i, entry, text)};
        must(walrus_append_start(topics[i], &slice, 1, WALRUS_DURABLE, &pending[i], NULL, &error));
    }
    for (int i = 0; i < TOPICS; i++)
        must(walrus_append_complete(topics[i], &pending[i], &error));
}

/* Zeros where the record stands, as if it had never come there. */
static void take_from_place(char *segment, size_t size, int topic, int entry)
{
    char text[200];
    size_t length = text_of(topic, entry, text);
    char *place = memmem(segment, size, text, length);
    if (place)
        memset(place - RECORD_HEADER_BYTES, 0, RECORD_HEADER_BYTES + length);
}

static void run_job(struct walrus_topic *jobs, struct walrus_cursor *cursor, int entry)
{
    struct walrus_entries entries = {0};
    const struct walrus_result result = {"one/1", {"result", 6}};
    must(walrus_append(jobs, "job", 3, 0, NULL, &error));
    must(walrus_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &entries, &error));
    must(walrus_cursor_finish(cursor, &(struct walrus_run){entry, entry + 1}, 1, &result, 1, &error));
    walrus_entries_free(&entries);
}

static int run_jobs(struct walrus_topic *jobs, const char *directory, const char *before)
{
    struct walrus_cursor *cursor;
    char command[600];
    snprintf(command, sizeof(command), "cp -r '%s' '%s'", directory, before);
    must(walrus_cursor_open(jobs, NULL, NULL, &cursor, &error));
    for (int entry = 0; entry < ENTRIES; entry++) {
        if (entry == ENTRIES - 3 && system(command) != 0)
            return 1;
        run_job(jobs, cursor, entry);
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct walrus_options options;
    struct walrus_log *log;
    struct walrus_topic *topics[TOPICS];
    struct stat status;
    char path[600], name[20];
    if (argc != 2 && argc != 3)
        return 2;
    must(walrus_options_init(&options, &error));
    options.data_dir = argv[1];
    options.sync.mode = WALRUS_SYNC_EACH; /* such topics share a segment file */
    options.journal_bytes = 512 << 10;    /* there from the ninth sync on that it serves, and never full */
    options.block_bytes_max = 4096; /* the last blocks were made a few entries ago, and with them all was synced */
    if (argc == 3)
        options.sync.mode = WALRUS_SYNC_NONE;
    must(walrus_open(&options, &log, &error));
    for (int i = 0; i < TOPICS; i++) {
        snprintf(name, sizeof(name), "one/%d", i);
        must(walrus_topic_open(log, name, WALRUS_CREATE | WALRUS_CREATE_PARENTS, NULL, &topics[i], &error));
    }
    if (argc == 3)
        _exit(run_jobs(topics[0], argv[1], argv[2]));
    for (int entry = 0; entry < ENTRIES; entry++)
        append_to_each(topics, entry);

    snprintf(path, sizeof(path), "%s/segment-0000000000000001", argv[1]);
    int file = open(path, O_RDWR | O_CLOEXEC);
    if (file < 0 || fstat(file, &status) < 0)
        return 1;
    char *segment = mmap(NULL, (size_t)status.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (segment == MAP_FAILED)
        return 1;
    for (int i = 0; i < TOPICS; i++) {
        for (int entry = ENTRIES - 3; entry < ENTRIES; entry++)
            take_from_place(segment, (size_t)status.st_size, i, entry);
    }
    _exit(0); /* nothing closes the log */
}
