/*
 * packed_log.c - makes logs for test_packs.sh.
 *
 *   packed_log DIR append     turns compression on, and appends to the topic `a` without packing
 *   packed_log DIR pack       packs every block
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_compress.h>

#define NEVER_MS 86400000U
#define LINES 150U

static struct walrus_error error;

static void must(enum walrus_code code)
{
    if (code == WALRUS_OK)
        return;
    fprintf(stderr, "packed_log: %s\n", error.message);
    exit(1);
}

static void append(struct walrus_log *log)
{
    const struct walrus_topic_settings settings = {.attributes = {.mode = 0644}, .framing = WALRUS_FRAMING_LINE};
    struct walrus_topic *topic = NULL;
    must(walrus_topic_open(log, "a", WALRUS_CREATE, &settings, &topic, &error));
    for (unsigned i = 0; i < LINES; i++) {
        char line[200];
        int length = snprintf(line, sizeof(line), "line %0120u", i);
        must(walrus_append(topic, line, (size_t)length, 0, NULL, &error));
    }
    walrus_topic_close(topic);
}

int main(int argc, char **argv)
{
    struct walrus_options options;
    struct walrus_log *log = NULL;
    struct walrus_packing packing = {0};
    if (argc != 3)
        return 2;
    must(walrus_options_init(&options, &error));
    options.data_dir = argv[1];
    options.block_bytes_max = 16384;
    must(walrus_open(&options, &log, &error));
    walrus_compression_set_delay(log, NEVER_MS);
    must(walrus_compression_set(log, true, &error));
    if (strcmp(argv[2], "append") == 0)
        append(log);
    while (strcmp(argv[2], "pack") == 0 && !packing.complete)
        must(walrus_compress_step(log, NULL, &packing, &error));
    must(walrus_close(log, &error));
    return 0;
}
