#include "network/remote/protocol/results.h"

#include "service/request/reply.h"

enum walrus_code results_of_change(const struct mutation *change, change_applier *apply, void *context,
                                   struct buffer *reply, struct walrus_error *error)
{
    const struct request_caller caller = {.rights = RIGHT_ANY, .apply = apply, .apply_context = context};
    struct walrus_entries entries = {0};
    struct operation_request request;
    request_from_mutation(&request, change);
    *reply = (struct buffer){0};
    enum walrus_code code = reply_to_request(&caller, &request, &(struct reply){reply, &entries}, error);
    walrus_entries_free(&entries);
    if (code == WALRUS_OK && reply->failed)
        code = service_fail_memory(error, "keep the result of a change");
    if (code != WALRUS_OK)
        buffer_free(reply);
    return code;
}
