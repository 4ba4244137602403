#include "tools/cli/excerpts.h"

#include <string.h>

#include "service/mounted/request_file.h"

/* A longer request cannot go through a mount. The rest of it is a few numbers. */
#define NAME_BYTES_MAX (REQUEST_FILE_INLINE_BYTES - 128)

bool excerpts_need_names(struct excerpts *excerpts)
{
    if (excerpts->taken < excerpts->count || excerpts->is_refused)
        return false;
    excerpts->taken = excerpts->count = excerpts->name_bytes = 0;
    buffer_clear(&excerpts->texts);
    return true;
}

bool excerpts_add(struct excerpts *excerpts, const char *name)
{
    excerpts->name_bytes += sizeof(uint64_t) + strlen(name) + 1;
    if (excerpts->count == EXCERPT_NAMES_MAX || excerpts->name_bytes > NAME_BYTES_MAX)
        return false;
    excerpts->rows[excerpts->count].id = 0;
    excerpts->names[excerpts->count++] = (char *)name;
    return true;
}

static int keep(const void *row, void *context)
{
    const struct topic_excerpt *excerpt = row;
    struct excerpts *excerpts = context;

    if (excerpt->index >= excerpts->count)
        return 1;
    excerpts->rows[excerpt->index] = *excerpt;
    excerpts->starts[excerpt->index] = excerpts->texts.length;
    buffer_append(&excerpts->texts, excerpt->text.data, excerpt->text.length);
    return 0;
}

const struct topic_excerpt *excerpts_take(struct excerpts *excerpts, struct service *log)
{
    struct walrus_error error;

    if (excerpts->taken == 0 && excerpts->count > 0 && !excerpts->is_refused)
        excerpts->is_refused = service_read_excerpts(log, excerpts->names, excerpts->count, &excerpts->choice, keep,
                                                     excerpts, &error) != WALRUS_OK ||
                               excerpts->texts.failed;
    if (excerpts->is_refused || excerpts->taken == excerpts->count)
        return NULL;
    struct topic_excerpt *excerpt = &excerpts->rows[excerpts->taken++];
    if (excerpt->id == 0)
        return NULL;
    excerpt->text.data = excerpts->texts.bytes + excerpts->starts[excerpt->index];
    return excerpt;
}
