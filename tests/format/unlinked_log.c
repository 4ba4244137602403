/*
 * unlinked_log.c - unlinks topics of a log with undo on, as a mount does.
 *
 *   unlinked_log DIR TOPIC...       TOPIC=NEW restores the topic as NEW afterwards
 */
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_undo.h>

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
    for (int i = 2; code == WALRUS_OK && i < argc; i++) {
        char *new_name = argv[i];
        const char *name = strsep(&new_name, "=");
        code = walrus_topic_unlink(log, name, NULL, &error);
        if (code == WALRUS_OK && new_name)
            code = walrus_topic_restore(log, name, 0, new_name, &error);
    }
    if (code == WALRUS_OK)
        code = walrus_close(log, &error);
    if (code != WALRUS_OK)
        fprintf(stderr, "unlinked_log: %s\n", error.message);
    return code != WALRUS_OK;
}
