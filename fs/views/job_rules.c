#include "fs/views/job_rules.h"

#include <string.h>

/* The caller must reach the topic and write it or, if it is missing, create names in its deepest existing namespace. */
enum walrus_code job_rules_check_append(struct service *service, const struct caller *caller, const char *name,
                                        bool *allowed, struct walrus_error *error)
{
    char path[WALRUS_NAME_MAX + 1];
    size_t length = 0;
    *allowed = false;
    for (;;) {
        struct walrus_node node;
        memcpy(path, name, length);
        path[length] = '\0';
        enum walrus_code code = service_lookup(service, path, &node, error);
        if (code != WALRUS_OK) {
            return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
        }
        bool is_last = name[length] == '\0' || node.kind != WALRUS_NODE_NAMESPACE;
        *allowed = access_allowed(caller, &node.attributes, is_last ? ACCESS_WRITE : ACCESS_WRITE | ACCESS_EXECUTE);
        if (is_last || !access_allowed(caller, &node.attributes, ACCESS_EXECUTE)) {
            return WALRUS_OK;
        }
        length += length > 0;
        length += strcspn(name + length, "/");
    }
}

enum walrus_code job_rules_read(struct service *service, const char *group, const char *topic,
                                const struct caller *caller, struct consumer_rules *rules, struct walrus_error *error)
{
    *rules = (struct consumer_rules){.uid = caller->uid};
    struct walrus_queue_settings *settings = &rules->settings;
    enum walrus_code code = service_group_get_queue(service, group, settings, error);
    bool allowed = true;
    if (code == WALRUS_E_NOT_FOUND) { /* the cursor reports that its group was deleted */
        *settings = (struct walrus_queue_settings){0};
        return WALRUS_OK;
    }
    if (code == WALRUS_OK && settings->max_deliveries > 0 && strcmp(settings->dead_letter, topic) != 0) {
        code = job_rules_check_append(service, caller, settings->dead_letter, &allowed, error);
    }
    if (!allowed) {
        rules->forbidden_limit = settings->max_deliveries;
        settings->max_deliveries = 0;
    }
    return code;
}
