#include "network/kafka/server/dispatch.h"

#include "network/kafka/server/fetch.h"
#include "network/kafka/server/log_dirs.h"
#include "network/kafka/server/login.h"
#include "network/kafka/server/metadata.h"
#include "network/kafka/server/produce.h"
#include "network/kafka/server/topic_admin.h"
#include "network/kafka/server/unoffered.h"

#define REPLY_BYTES_MAX ((size_t)32 << 20) /* without the records of a fetch */

static kafka_handler api_versions;

static kafka_handler *const handlers[KAFKA_API_KEY_END] = {
    [KAFKA_PRODUCE] = kafka_produce,
    [KAFKA_FETCH] = kafka_fetch,
    [KAFKA_LIST_OFFSETS] = kafka_list_offsets,
    [KAFKA_METADATA] = kafka_metadata,
    [KAFKA_SASL_HANDSHAKE] = kafka_sasl_handshake,
    [KAFKA_API_VERSIONS] = api_versions,
    [KAFKA_CREATE_TOPICS] = kafka_create_topics,
    [KAFKA_DELETE_TOPICS] = kafka_delete_topics,
    [KAFKA_DELETE_RECORDS] = kafka_delete_records,
    [KAFKA_INIT_PRODUCER_ID] = kafka_init_producer_id,
    [KAFKA_DESCRIBE_CONFIGS] = kafka_describe_configs,
    [KAFKA_ALTER_CONFIGS] = kafka_alter_configs,
    [KAFKA_DESCRIBE_LOG_DIRS] = kafka_describe_log_dirs,
    [KAFKA_SASL_AUTHENTICATE] = kafka_sasl_authenticate,
    [KAFKA_CREATE_PARTITIONS] = kafka_create_partitions,
    [KAFKA_INCREMENTAL_ALTER_CONFIGS] = kafka_alter_configs,
    [KAFKA_DESCRIBE_CLUSTER] = kafka_describe_cluster,
};

static const struct kafka_api *served_api(int key)
{
    const struct kafka_api *api = kafka_api_of(key);
    return api != NULL && (handlers[key] != NULL || kafka_groups_serves((enum kafka_api_key)key)) ? api : NULL;
}

/* A client starts with its newest version. It can read the refusal only in the layout of version 0. */
static void api_versions(struct kafka_client *client, struct kafka_request *request)
{
    struct kafka_writer *out = &request->out;
    bool is_known = request->version <= kafka_api_of(KAFKA_API_VERSIONS)->last_version;
    size_t count = 0;
    (void)client;
    out->is_compact &= is_known;
    kafka_put_i16(out, is_known ? KAFKA_E_NONE : KAFKA_E_UNSUPPORTED_VERSION);
    size_t mark = kafka_begin_length(out);
    for (int key = 0; key < KAFKA_API_KEY_END; key++) {
        const struct kafka_api *api = served_api(key);
        if (api == NULL)
            continue;
        kafka_put_i16(out, (int16_t)key);
        kafka_put_i16(out, api->first_version);
        kafka_put_i16(out, api->last_version);
        kafka_put_tags(out);
        count++;
    }
    kafka_end_length(out, mark, count);
    if (is_known && request->version >= 1)
        kafka_put_i32(out, 0);
    kafka_put_tags(out);
}

bool kafka_awaits_login(const struct kafka_client *client)
{
    return client->login_state != LOGIN_DONE && (client->login_reason != NULL || client->login_state != LOGIN_NONE);
}

/* `api` is NULL for a call that has no reply at all. */
static bool is_admitted(const struct kafka_client *client, const struct kafka_request *request,
                        const struct kafka_api *api)
{
    bool is_for_login = request->key == KAFKA_API_VERSIONS || request->key == KAFKA_SASL_HANDSHAKE ||
                        request->key == KAFKA_SASL_AUTHENTICATE;
    if (request->in.wire.failed)
        kafka_log_refusal(request, "its header is malformed");
    else if (api == NULL)
        kafka_log_refusal(request, "walrus does not support the call %d, version %d", (int)request->key,
                          request->version);
    else if (request->version < api->first_version ||
             (request->version > api->last_version && request->key != KAFKA_API_VERSIONS))
        kafka_log_refusal(request, "walrus supports the versions %d to %d, and not %d", api->first_version,
                          api->last_version, request->version);
    else if (kafka_awaits_login(client) && !is_for_login)
        kafka_log_refusal(request, "%s", client->login_reason != NULL ? client->login_reason : KAFKA_LOGIN_FIRST);
    else
        return true;
    return false;
}

static void run_handler(struct kafka_client *client, struct kafka_request *request)
{
    kafka_handler *handle = handlers[request->key];
    if (handle == NULL) {
        kafka_groups_handle(client->shared->groups, request);
        return;
    }
    struct kafka_request trial = *request;
    size_t start = client->out.length;
    client->is_trial = true;
    handle(client, &trial);
    client->is_trial = false;
    client->out.length = start;
    request->in.wire.failed = trial.in.wire.failed;
    if (!request->in.wire.failed && !client->out.failed)
        handle(client, request);
}

static bool answer(struct kafka_client *client, struct walrus_slice frame)
{
    const struct kafka_port_config *config = &client->shared->config;
    struct credential user = client->credential;
    struct kafka_request request = {.site = &config->site,
                                    .host = client->host,
                                    .user = &user,
                                    .waiter = &client->waiter,
                                    .in.wire = {.at = frame.data, .left = frame.length},
                                    .out = {.buffer = &client->out, .limit = client->out.length + REPLY_BYTES_MAX}};
    if (*config->read_only)
        user.rights &= RIGHT_READ;
    request.key = (enum kafka_api_key)(uint16_t)kafka_get_i16(&request.in);
    request.version = kafka_get_i16(&request.in);
    kafka_put_i32(&request.out, kafka_get_i32(&request.in)); /* the correlation id */
    request.client_id = kafka_get_string(&request.in);
    if (request.client_id.data == NULL)
        request.client_id.data = "";
    const struct kafka_unoffered *unoffered = kafka_unoffered_find((int)request.key, request.version);
    const struct kafka_api *api = unoffered != NULL ? &unoffered->api : served_api((int)request.key);
    if (!is_admitted(client, &request, api))
        return false;
    request.in.is_compact = request.out.is_compact = request.version >= api->compact_version;
    if (request.key != KAFKA_API_VERSIONS)
        kafka_echo_tags(&request);
    if (unoffered != NULL)
        kafka_unoffered_answer(unoffered, &request);
    else
        run_handler(client, &request);
    if (request.in.wire.failed)
        kafka_log_refusal(&request, "it is malformed");
    else if (client->out.length + sizeof(int64_t) > request.out.limit)
        kafka_log_refusal(&request, "the reply would exceed 32 MiB");
    return !request.in.wire.failed;
}

void kafka_dispatch(struct kafka_client *client, struct walrus_slice frame)
{
    struct buffer *out = &client->out;
    size_t start = out->length;
    client->is_silent = false;
    (void)buffer_extend(out, sizeof(uint32_t));
    bool is_answered =
        client->login_state == LOGIN_IN_BARE_TOKENS ? kafka_login_take_bare(client, frame) : answer(client, frame);
    client->must_end |= !is_answered || out->failed;
    if (is_answered && !out->failed && !client->is_silent)
        kafka_store32(out->bytes + start, (uint32_t)(out->length - start - sizeof(uint32_t)));
    else
        out->length = start;
}
