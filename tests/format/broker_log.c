/*
 * broker_log.c - writes what a Kafka port leaves in a log: a producer's batches and committed offsets.
 *
 *   broker_log DIR
 */
#include <stdio.h>
#include <stdlib.h>

#include <walrus/walrus_broker.h>

static struct walrus_error error;

static void check(enum walrus_code code)
{
    if (code == WALRUS_OK)
        return;
    (void)fprintf(stderr, "broker_log: %s\n", error.message);
    exit(1);
}

int main(int argc, char **argv)
{
    const struct walrus_slice entries[] = {{"one", 3}, {"two", 3}};
    struct walrus_options options;
    struct walrus_log *log = NULL;
    struct walrus_topic *topic = NULL;
    if (argc != 2)
        return 2;
    walrus_options_defaults(&options);
    options.data_dir = argv[1];
    check(walrus_open(&options, &log, &error));
    check(walrus_topic_open(log, "t", WALRUS_CREATE, NULL, &topic, &error));
    for (uint32_t number = 0; number < 4; number += 2) {
        struct walrus_numbered_batch batch = {.producer = {42, 7, number}, .entries = entries, .entry_count = 2};
        check(walrus_append_once(topic, &batch, 0, NULL, NULL, &error));
    }
    check(walrus_offsets_commit(log, "g", 5, &(struct walrus_commit){topic, 1, {"old", 3}}, 1, NULL, &error));
    check(walrus_offsets_commit(log, "g", 5, &(struct walrus_commit){topic, 9, {"new", 3}}, 1, NULL, &error));
    walrus_topic_close(topic);
    check(walrus_close(log, &error));
    return 0;
}
