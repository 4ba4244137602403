#include "service/core/compression.h"

#include <stdlib.h>
#include <string.h>

#include "service/core/backend.h"
#include "service/core/points.h"

#define NS_PER_MS 1000000U
#define ROUND_BYTES ((uint64_t)4 << 20) /* about what walrus_compress_due() packs in one call */

/* ---- options ---- */

enum walrus_code compression_parse_setting(const char *text, struct compression_options *options,
                                           struct walrus_error *error)
{
    bool is_on = false;
    if (walrus_boolean_parse(text, &is_on, NULL) != WALRUS_OK)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "invalid value '%.64s' (expected on or off)", text);
    options->setting = is_on ? WALRUS_COMPRESSION_ON : WALRUS_COMPRESSION_OFF;
    return WALRUS_OK;
}

enum walrus_code compression_parse_delay(const char *text, struct compression_options *options,
                                         struct walrus_error *error)
{
    uint64_t delay_ns = 0;
    enum walrus_code code = strcmp(text, "0") == 0 ? WALRUS_OK : walrus_duration_parse(text, 0, &delay_ns, error);
    if (code == WALRUS_OK) {
        options->has_delay = true;
        options->delay_ms = delay_ns / NS_PER_MS + (delay_ns % NS_PER_MS != 0);
    }
    return code;
}

enum walrus_code compression_read_environment(struct compression_options *options, struct walrus_error *error)
{
    static const struct {
        const char *name;
        enum walrus_code (*parse)(const char *text, struct compression_options *options, struct walrus_error *error);
    } variables[] = {{"WALRUS_COMPRESS", compression_parse_setting},
                     {"WALRUS_COMPRESS_DELAY", compression_parse_delay}};
    *options = (struct compression_options){0};
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
        const char *text = getenv(variables[i].name);
        struct walrus_error own;
        if (text != NULL && text[0] != '\0' && variables[i].parse(text, options, &own) != WALRUS_OK)
            return service_fail(error, WALRUS_E_INVALID, EINVAL, "%s: %s", variables[i].name, own.message);
    }
    return WALRUS_OK;
}

void compression_use_delay(struct walrus_log *log, const struct compression_options *options)
{
    if (options->has_delay)
        walrus_compression_set_delay(log, options->delay_ms);
}

/* ---- the setting ---- */

enum walrus_code service_compression_set(struct service *service, bool is_on, struct walrus_error *error)
{
    return service_submit(service, &(struct mutation){.kind = MUTATION_COMPRESSION_SET, .flags = is_on}, error);
}

enum walrus_code service_compression_apply(struct service *service, const struct compression_options *options,
                                           bool *changed, struct walrus_error *error)
{
    struct service_space space;
    if (changed != NULL)
        *changed = false;
    if (service->backend->applies_inline)
        compression_use_delay(service->log, options);
    if (options->setting == WALRUS_COMPRESSION_UNSET)
        return WALRUS_OK;
    bool is_wanted = options->setting != WALRUS_COMPRESSION_OFF;
    enum walrus_code code = service_space_info(service, &space, error);
    /* A log without a setting is off already. */
    if (code != WALRUS_OK || (!is_wanted && space.compression == WALRUS_COMPRESSION_UNSET))
        return code;
    /* A node's copy of the setting can be out of date, so the mutation is also sent if it seems to change nothing. */
    code = service_compression_set(service, is_wanted, error);
    if (changed != NULL)
        *changed = code == WALRUS_OK && (space.compression == WALRUS_COMPRESSION_ON) != is_wanted;
    return code;
}

enum walrus_code service_topic_space(struct service_topic *topic, struct walrus_space *space,
                                     struct walrus_error *error)
{
    struct query query = {QUERY_TOPIC_SPACE, .topic = topic, .row = space};
    return service_query(topic->service, &query, READ_FRESH, error);
}

/* ---- packing at once: the argument is the progress and the topic's name or "", and the reply is the progress ---- */

static void put_packing(struct buffer *to, const struct service_packing *packing)
{
    wire_put_number(to, packing->shard);
    row_put(to, &row_packing, &packing->progress);
}

static void get_packing(struct wire_reader *from, struct service_packing *packing)
{
    packing->shard = wire_number(from);
    row_get(from, &row_packing, &packing->progress);
}

enum walrus_code service_compress_step(struct service *service, const char *topic, struct service_packing *packing,
                                       struct walrus_error *error)
{
    struct buffer request = {0};
    struct service_reply reply = {0};
    put_packing(&request, packing);
    row_put_text(&request, topic != NULL ? topic : "");
    const struct walrus_slice argument = {request.bytes, request.length};
    enum walrus_code code = request.failed ? service_fail_memory(error, "compress")
                                           : service_request(service, COMPRESS_STEP_REQUEST, &argument, &reply, error);
    if (code == WALRUS_OK) {
        struct wire_reader from = {.at = reply.data, .left = reply.length};
        get_packing(&from, packing);
        if (from.failed)
            code = service_fail(error, WALRUS_E_IO, EPROTO, "the daemon sent a malformed reply");
    }
    free(reply.data);
    buffer_free(&request);
    return code;
}

enum walrus_code compress_answer(struct service *service, compress_stepper *step, const struct walrus_slice *argument,
                                 struct service_reply *reply, struct walrus_error *error)
{
    struct wire_reader from = {.at = argument->data, .left = argument->length};
    struct service_packing packing;
    struct buffer to = {0};
    get_packing(&from, &packing);
    const char *topic = row_get_text(&from);
    if (from.failed)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "the request to compress is malformed");
    enum walrus_code code = step(service, topic[0] != '\0' ? topic : NULL, &packing, error);
    if (code != WALRUS_OK)
        return code;
    put_packing(&to, &packing);
    reply->data = to.bytes;
    reply->length = to.length;
    return to.failed ? service_fail_memory(error, "compress") : WALRUS_OK;
}

enum walrus_code compress_step_here(struct service *service, const char *topic, struct service_packing *packing,
                                    struct walrus_error *error)
{
    struct walrus_topic *only = NULL;
    /* A replica first catches up if it can. Its own copy can be packed without a majority too. */
    (void)service_barrier(service, BARRIER_NAMES, &(struct walrus_error){0});
    points_use_log(service->points);
    enum walrus_code code = WALRUS_OK;
    if (service->log == NULL)
        code = service_fail(error, WALRUS_E_IO, EIO, "cannot compress while this node replaces its copy; try again");
    if (code == WALRUS_OK && topic != NULL)
        code = walrus_topic_open(service->log, topic, 0, NULL, &only, error);
    if (code == WALRUS_OK)
        code = walrus_compress_step(service->log, only, &packing->progress, error);
    walrus_topic_close(only);
    points_leave_log(service->points);
    return code;
}

/* Twice what the program has added, so that a series of such programs works off a backlog. */
void service_compress_due(struct service *service, uint64_t added_bytes)
{
    if (!service->backend->applies_inline)
        return;
    uint64_t rounds = 1 + added_bytes / (ROUND_BYTES / 2);
    while (rounds > 0 && walrus_compress_due(service->log))
        rounds--;
}
