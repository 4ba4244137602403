#include "network/remote/router/directory_calls.h"

#include <errno.h>
#include <stdlib.h>

#include "service/core/rows.h"

/* Takes `argument` over. The caller frees reply->data. */
static enum walrus_code ask(struct service *directory, const char *name, struct buffer *argument,
                            struct service_reply *reply, struct wire_reader *from, struct walrus_error *error)
{
    const struct walrus_slice bytes = {argument->bytes, argument->length};
    *reply = (struct service_reply){0};
    enum walrus_code code = argument->failed ? service_fail_memory(error, "ask the directory")
                                             : service_request(directory, name, &bytes, reply, error);
    buffer_free(argument);
    *from = (struct wire_reader){.at = reply->data, .left = reply->length};
    return code;
}

static enum walrus_code end(enum walrus_code code, struct service_reply *reply, const struct wire_reader *from,
                            struct walrus_error *error)
{
    free(reply->data);
    if (code == WALRUS_OK && from->failed)
        return service_fail(error, WALRUS_E_IO, EPROTO, "the directory of the shards sent a malformed reply");
    return code;
}

static void get_assignment(struct wire_reader *from, struct assignment *assignment)
{
    assignment->shard = row_get_bounded(from, SHARDS_MAX);
    assignment->ticket = wire_number(from);
    assignment->is_partition = wire_number(from) != 0;
    from->failed |= assignment->shard == DIRECTORY_SHARD;
}

static enum walrus_code ask_for_assignment(struct service *directory, const char *name, struct buffer *argument,
                                           struct assignment *assignment, struct walrus_error *error)
{
    struct service_reply reply;
    struct wire_reader from;
    enum walrus_code code = ask(directory, name, argument, &reply, &from, error);
    get_assignment(&from, assignment);
    return end(code, &reply, &from, error);
}

enum walrus_code directory_find(struct service *directory, const char *name, bool is_current,
                                struct assignment *assignment, struct walrus_error *error)
{
    struct buffer argument = {0};
    row_put_text(&argument, name);
    wire_put_number(&argument, is_current);
    return ask_for_assignment(directory, DIRECTORY_FIND_REQUEST, &argument, assignment, error);
}

enum walrus_code directory_assign(struct service *directory, const struct assignment_wish *wish,
                                  struct assignment *assignment, struct walrus_error *error)
{
    struct buffer argument = {0};
    row_put_text(&argument, wish->unit);
    wire_put_number(&argument, wish->shard);
    wire_put_number(&argument, wish->old_ticket);
    return ask_for_assignment(directory, DIRECTORY_ASSIGN_REQUEST, &argument, assignment, error);
}

enum walrus_code directory_list(struct service *directory, const char *topic, bool is_current,
                                assignment_visitor *visit, void *context, struct walrus_error *error)
{
    struct buffer argument = {0};
    struct service_reply reply;
    struct wire_reader from;
    row_put_text(&argument, topic);
    wire_put_number(&argument, is_current);
    enum walrus_code code = ask(directory, DIRECTORY_LIST_REQUEST, &argument, &reply, &from, error);
    while (from.left > 0) {
        struct assignment assignment;
        const char *unit = row_get_text(&from);
        get_assignment(&from, &assignment);
        if (from.failed || visit(unit, &assignment, context) != 0)
            break;
    }
    return end(code, &reply, &from, error);
}

enum walrus_code directory_shards(struct service *directory, bool is_current, unsigned *count,
                                  struct walrus_error *error)
{
    struct buffer argument = {0};
    struct service_reply reply;
    struct wire_reader from;
    wire_put_number(&argument, is_current);
    enum walrus_code code = ask(directory, DIRECTORY_SHARDS_REQUEST, &argument, &reply, &from, error);
    *count = (unsigned)row_get_bounded(&from, SHARDS_MAX);
    return end(code, &reply, &from, error);
}

enum walrus_code directory_spread(struct service *directory, const char *group, uint64_t shard,
                                  struct walrus_error *error)
{
    struct buffer argument = {0};
    struct service_reply reply;
    struct wire_reader from;
    row_put_text(&argument, group);
    wire_put_number(&argument, shard);
    enum walrus_code code = ask(directory, DIRECTORY_SPREAD_REQUEST, &argument, &reply, &from, error);
    return end(code, &reply, &from, error);
}
