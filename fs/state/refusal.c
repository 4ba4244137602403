#include "fs/state/refusal.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "service/base/clock.h"

#define PATH_BYTES 128 /* the start of a long path says enough, and leaves room for the reason */

static void add_part(char path[PATH_BYTES], const char *mark, const char *part)
{
    size_t length = strlen(path);
    if (part != NULL && part[0] != '\0')
        (void)snprintf(path + length, PATH_BYTES - length, "%s%s%s", length > 0 ? "/" : "", mark, part);
}

int refusal(const struct request *request, const char *name, int error_number, const char *format, ...)
{
    struct fs *fs = request->fs;
    const struct node *node = node_table_find(&fs->nodes, request->node_id);
    char path[PATH_BYTES] = "";
    char line[ERROR_TEXT_BYTES];
    va_list arguments;
    if (node != NULL) {
        add_part(path, "", fs->view_name(node->view));
        add_part(path, "@", node->group);
        add_part(path, "", node->name);
    }
    add_part(path, "", name);
    size_t length = (size_t)snprintf(line, sizeof line, "%s: ", path[0] != '\0' ? path : ".");
    va_start(arguments, format);
    (void)vsnprintf(line + length, sizeof line - length, format, arguments);
    va_end(arguments);
    error_list_add(fs->errors, realtime_ns(), 0, fuse_req_ctx(request->req)->uid, error_number, line);
    return error_number;
}
