/* calls.h - the handlers of the calls on groups, and what their encodings share. */
#ifndef WALRUS_KAFKA_GROUP_CALLS_H
#define WALRUS_KAFKA_GROUP_CALLS_H

#include "service/core/operation.h"
#include "network/kafka/groups/coordinator.h"
#include "network/tcp/utf8.h"

typedef void group_handler(struct kafka_groups *groups, struct kafka_request *request);

group_handler handle_find_coordinator, handle_join_group, handle_sync_group, handle_heartbeat, handle_leave_group;
group_handler handle_offset_commit, handle_offset_fetch, handle_offset_delete;
group_handler handle_list_groups, handle_describe_groups, handle_delete_groups;

/* For a field that may not be null. */
static inline struct walrus_slice not_null(struct walrus_slice slice)
{
    return slice.data != NULL ? slice : (struct walrus_slice){"", 0};
}

static inline struct walrus_slice null_if_empty(struct walrus_slice slice)
{
    return slice.length > 0 ? slice : (struct walrus_slice){0};
}

/* Some clients fail on a whole reply if one string in it is not UTF-8. */
static inline struct walrus_slice utf8_part(struct walrus_slice text)
{
    return (struct walrus_slice){text.data, utf8_valid_prefix(text.data, text.length)};
}

static inline bool is_utf8(const char *text)
{
    return utf8_part(slice_of_text(text)).length == strlen(text);
}

static inline void put_throttle_time(struct kafka_request *request, int first_version)
{
    if (request->version >= first_version)
        kafka_put_i32(&request->out, 0);
}

static inline void put_error(struct kafka_request *request, enum kafka_error error)
{
    kafka_put_i16(&request->out, (int16_t)error);
}

/* The length of an array, where null counts as empty. */
static inline int32_t get_count(struct kafka_reader *in)
{
    int32_t count = kafka_get_array(in);
    return count > 0 ? count : 0;
}

/* Reads an array of strings, and returns a bookmark at its start. */
static inline struct kafka_reader skip_strings(struct kafka_reader *in)
{
    struct kafka_reader start = *in;
    for (int32_t count = get_count(in); count > 0; count--)
        (void)kafka_get_string(in);
    return start;
}

static inline struct group_caller get_caller(struct kafka_request *request, int instance_version)
{
    struct group_caller caller = {.generation = kafka_get_i32(&request->in)};
    caller.member_id = kafka_get_string(&request->in);
    if (request->version >= instance_version)
        caller.instance_id = kafka_get_string(&request->in);
    return caller;
}

#endif
