#include "fs/daemon/extension.h"

#include <string.h>

#include "fs/daemon/network.h"
#include "fs/daemon/remote.h"

static const struct extension *const extensions[] = {
    &remote_extension,
    &network_extension,
    NULL,
};

const struct extension *extension_next(const struct fs_options *options, const struct extension *previous)
{
    bool passed = previous == NULL;
    for (const struct extension *const *at = extensions; *at != NULL; at++) {
        if (passed && (*at)->is_enabled(options)) {
            return *at;
        }
        passed = passed || *at == previous;
    }
    return NULL;
}

const struct extension *extension_against_successor(const struct fs_options *options)
{
    const struct extension *extension = extension_next(options, NULL);
    while (extension != NULL && extension->allows_successor) {
        extension = extension_next(options, extension);
    }
    return extension;
}

int extension_check_build(const struct fs_options *options)
{
    int code = 0;
    for (const struct extension *extension = extension_next(options, NULL); extension != NULL && code == 0;
         extension = extension_next(options, extension)) {
        code = extension->check_build != NULL ? extension->check_build(options) : 0;
    }
    return code;
}

void extension_add_metrics(struct buffer *text, void *context)
{
    struct server *server = context;
    for (const struct extension *extension = extension_next(server->options, NULL); extension != NULL;
         extension = extension_next(server->options, extension)) {
        if (extension->add_metrics != NULL) {
            extension->add_metrics(server, text);
        }
    }
}

bool extension_has_option(const char *name)
{
    for (const struct extension *const *at = extensions; *at != NULL; at++) {
        for (const char *const *option = (*at)->options; option != NULL && *option != NULL; option++) {
            if (strcmp(*option, name) == 0) {
                return true;
            }
        }
    }
    return false;
}
