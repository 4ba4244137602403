#include "service/core/empty_id.h"

#include <errno.h>

#include <walrus/walrus_metadata.h>
#include <walrus/walrus_once.h>

#include "service/core/local.h"
#include "service/core/points.h"
#include "service/core/result_list.h"

static bool has_empty_id(struct walrus_slice metadata)
{
    struct walrus_field id;
    return walrus_metadata_find(metadata, WALRUS_FIELD_HEADER, WALRUS_ID, &id) && id.value.data != NULL &&
           id.value.length == 0;
}

/* Without a handle, the name counts. */
static enum walrus_code refuse_if_unique(struct service *service, const struct service_topic *handle, const char *name,
                                         struct walrus_error *error)
{
    struct walrus_topic *topic = NULL;
    uint32_t time_ms = 0;
    points_use_log(service->points);
    if (handle != NULL && handle->engine != NULL)
        (void)walrus_topic_get_unique(handle->engine, &time_ms, NULL);
    else if (service->log != NULL && walrus_topic_open(service->log, name, 0, NULL, &topic, NULL) == WALRUS_OK)
        (void)walrus_topic_get_unique(topic, &time_ms, NULL);
    walrus_topic_close(topic);
    points_leave_log(service->points);
    if (time_ms == 0)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_INVALID, EINVAL,
                        "cannot append to '%s': the header " WALRUS_ID
                        " is empty; give the entry an id, or leave the header out",
                        name);
}

enum walrus_code empty_id_check(struct service *service, const struct mutation *mutation)
{
    struct walrus_error *error = mutation->result.error;
    enum walrus_code code = WALRUS_OK;
    if (mutation->kind == MUTATION_FINISH) {
        struct result_list list;
        code = result_list_outline(mutation, &list, error);
        result_list_free(&list);
        if (code != WALRUS_OK || !list.has_metadata)
            return code;
        code = result_list_get(mutation, &list, error);
        for (size_t i = 0; code == WALRUS_OK && i < list.result_count; i++) {
            if (has_empty_id(list.results[i].metadata))
                code = refuse_if_unique(service, NULL, list.results[i].topic, error);
        }
        result_list_free(&list);
        return code;
    }
    const bool is_batch = mutation->kind == MUTATION_APPEND_TOPICS;
    if ((!is_batch && mutation->kind != MUTATION_APPEND) || !mutation->has_metadata ||
        (mutation->flags & (WALRUS_KEEP_REPEATS | WALRUS_REDRIVEN)) != 0)
        return WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < mutation->count; i++) {
        const struct service_topic *topic = is_batch ? mutation->batch[i].topic : mutation->topic;
        if (has_empty_id(mutation->metadata[i]))
            code = refuse_if_unique(service, topic, service_topic_name(topic), error);
    }
    return code;
}
