/*
 * unlinked_log.c - unlinks or renames topics of a log with undo on, as a mount does.
 *
 *   unlinked_log DIR TOPIC...       TOPIC=NEW restores the topic as NEW afterwards; TOPIC:NEW renames it onto NEW
 */
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_undo.h>

static enum walrus_code change(struct walrus_log *log, char *argument, struct walrus_error *error)
{
    bool renames = strchr(argument, ':') != NULL;
    char *new_name = argument;
    const char *name = strsep(&new_name, "=:");
    if (renames)
        return walrus_topic_rename(log, name, new_name, WALRUS_REPLACE, NULL, error);
    enum walrus_code code = walrus_topic_unlink(log, name, NULL, error);
    return code == WALRUS_OK && new_name ? walrus_topic_restore(log, name, 0, new_name, error) : code;
}

int main(int argc, char **argv)
{
    struct walrus_undo_settings undo = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    struct walrus_options options;
    struct walrus_error error;
    struct walrus_log *log = NULL;
    if (argc < 2)
        return 2;
    walrus_options_defaults(&options);
    options.data_dir = argv[1];
    enum walrus_code code = walrus_open(&options, &log, &error);
    if (code == WALRUS_OK)
        code = walrus_undo_configure(log, &undo, &error);
    for (int i = 2; code == WALRUS_OK && i < argc; i++)
        code = change(log, argv[i], &error);
    if (code == WALRUS_OK)
        code = walrus_close(log, &error);
    if (code != WALRUS_OK)
        fprintf(stderr, "unlinked_log: %s\n", error.message);
    return code != WALRUS_OK;
}
