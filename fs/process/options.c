#include "fs/process/options.h"

#include <stdlib.h>
#include <string.h>

const char *options_extra(const struct fs_options *options, const char *name)
{
    const char *value = NULL;
    for (const struct extra_option *extra = options->extras; extra != NULL; extra = extra->next) {
        value = strcmp(extra->name, name) == 0 ? extra->value : value;
    }
    return value;
}

void options_fini(struct fs_options *options)
{
    fuse_opt_free_args(&options->fuse);
    free(options->mountpoint);
    free(options->data_dir);
    free(options->key_text);
    free(options->config_text);
    free(options->metrics_address);
    free(options->log_file);
    while (options->extras != NULL) {
        struct extra_option *extra = options->extras;
        options->extras = extra->next;
        free(extra->name);
        free(extra->value);
        free(extra);
    }
}
