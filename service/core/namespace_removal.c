#include "service/core/namespace_removal.h"

#include "service/base/buffer.h"
#include "service/base/own_topic.h"

struct contents {
    const char *directory;
    uint32_t uid;
    bool may_remove_any;
    bool has_other;
    struct buffer paths; /* each with a NUL */
};

static int note_node(const struct walrus_node *node, void *context)
{
    struct contents *contents = context;

    contents->has_other = node->kind != WALRUS_NODE_TOPIC || !is_own_topic_in(contents->directory, node->name) ||
                          (!contents->may_remove_any && node->attributes.uid != contents->uid);
    buffer_printf(&contents->paths, "%s/%s%c", contents->directory, node->name, '\0');
    return contents->has_other;
}

enum walrus_code namespace_remove_with_own_topics(struct service *service, const char *name, uint32_t uid,
                                                  struct walrus_error *error)
{
    struct walrus_node directory;
    enum walrus_code code = service_namespace_remove(service, name, error);

    if (code != WALRUS_E_NOT_EMPTY || service_lookup(service, name, &directory, nullptr) != WALRUS_OK)
        return code;
    struct contents contents = {
        .directory = name, .uid = uid, .may_remove_any = uid == 0 || uid == directory.attributes.uid};
    const struct buffer *paths = &contents.paths;
    if (service_list(service, name, note_node, &contents, nullptr) == WALRUS_OK && !contents.has_other &&
        !paths->failed) {
        code = WALRUS_OK;
        for (size_t at = 0; code == WALRUS_OK && at < paths->length; at += strlen(paths->chars + at) + 1)
            code = service_topic_unlink(service, paths->chars + at, &(bool){false}, error);
        if (code == WALRUS_OK)
            code = service_namespace_remove(service, name, error);
    }
    buffer_free(&contents.paths);
    return code;
}
