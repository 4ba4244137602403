#include "network/cluster/replica/peer_message.h"

#include <errno.h>
#include <inttypes.h>

#include "service/core/service.h"

#define PEER_MAGIC UINT64_C(0x52507375726c6177) /* "walrusPR" */
#define PEER_VERSION 1

static enum walrus_code malformed(const char *what, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_INVALID, EPROTO, "received a malformed %s; this port is for cluster peers",
                        what);
}

void greeting_encode(const struct greeting *greeting, struct buffer *to)
{
    wire_put_number(to, PEER_MAGIC);
    wire_put_number(to, PEER_VERSION);
    wire_put_number(to, greeting->shard_id);
    wire_put_number(to, greeting->purpose);
    wire_put_number(to, greeting->group_id);
    wire_put_number(to, greeting->from_id);
    wire_put_number(to, greeting->to_id);
    wire_put_block(to, greeting->address, strlen(greeting->address));
    wire_put_number(to, greeting->generation_id);
}

enum walrus_code greeting_decode(const struct buffer *bytes, struct greeting *greeting, struct walrus_error *error)
{
    struct wire_reader from = {.at = bytes->bytes, .left = bytes->length};
    if (wire_number(&from) != PEER_MAGIC)
        return malformed("greeting", error);
    uint64_t version = wire_number(&from);
    if (version != PEER_VERSION)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "peer protocol version %" PRIu64 " is not supported (expected %d)", version, PEER_VERSION);
    greeting->shard_id = wire_number(&from);
    greeting->purpose = wire_number(&from);
    greeting->group_id = wire_number(&from);
    greeting->from_id = wire_number(&from);
    greeting->to_id = wire_number(&from);
    wire_text(&from, greeting->address, sizeof greeting->address);
    if (!from.failed && from.left == 0)
        return service_fail(error, WALRUS_E_VERSION, EPROTONOSUPPORT,
                            "node %" PRIu64 " is too old for its peers; upgrade it", greeting->from_id);
    greeting->generation_id = wire_number(&from);
    if (from.failed || greeting->purpose < PURPOSE_RAFT || greeting->purpose > PURPOSE_CLIENT ||
        greeting->from_id == 0 || greeting->from_id > INT64_MAX || address_check(greeting->address, NULL) != WALRUS_OK)
        return malformed("greeting", error);
    return WALRUS_OK;
}

static unsigned count_arguments(const struct peer_call *call)
{
    return call->operation == CALL_NODE || call->operation == CALL_RECOVERY ? 4 : 3;
}

void peer_call_encode(const struct peer_call *call, struct buffer *to)
{
    wire_put_number(to, call->operation);
    for (unsigned i = 0; i < count_arguments(call); i++)
        wire_put_number(to, call->arguments[i]);
    if (call->operation == CALL_MOVE)
        wire_put_block(to, call->address, strlen(call->address));
    if (call->operation == CALL_RECOVERY)
        generation_save(&call->generation, to);
}

enum walrus_code peer_call_decode(const struct buffer *bytes, struct peer_call *call, struct walrus_error *error)
{
    struct wire_reader from = {.at = bytes->bytes, .left = bytes->length};
    call->operation = wire_number(&from);
    for (unsigned i = 0; i < count_arguments(call); i++)
        call->arguments[i] = wire_number(&from);
    call->address[0] = '\0';
    if (call->operation == CALL_MOVE)
        wire_text(&from, call->address, sizeof call->address);
    if (call->operation == CALL_RECOVERY)
        generation_load(&call->generation, &from);
    if (from.failed || (call->operation == CALL_READ && call->arguments[2] > PEER_READ_MAX))
        return malformed("call", error);
    return WALRUS_OK;
}

void peer_reply_begin(struct buffer *to)
{
    to->length = 0;
    wire_put_number(to, WALRUS_OK);
    wire_put_number(to, 0);
}

void peer_reply_failure(const struct walrus_error *error, struct buffer *to)
{
    buffer_free(to);
    wire_put_number(to, error->code);
    wire_put_number(to, (uint64_t)error->system_errno);
    buffer_append(to, error->message, strlen(error->message));
}

enum walrus_code peer_reply_decode(const struct buffer *bytes, struct walrus_slice *result, struct walrus_error *error)
{
    struct wire_reader from = {.at = bytes->bytes, .left = bytes->length};
    uint64_t code = wire_number(&from);
    uint64_t number = wire_number(&from);
    if (from.failed || code > WALRUS_E_TIMED_OUT || number > 4095)
        return service_fail(error, WALRUS_E_INVALID, EPROTO, "received a malformed reply; is that a Raft address?");
    *result = (struct walrus_slice){from.at, from.left};
    if (code == WALRUS_OK)
        return WALRUS_OK;
    return service_fail(error, (enum walrus_code)code, number != 0 ? (int)number : EIO, "%.*s",
                        (int)(from.left < PEER_MESSAGE_MAX ? from.left : PEER_MESSAGE_MAX), (const char *)from.at);
}
