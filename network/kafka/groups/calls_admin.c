/* calls_admin.c - ListGroups, DescribeGroups and DeleteGroups. A group of the log without members is "Empty". */
#include <strings.h>

#include "network/kafka/groups/calls.h"

enum { MAY_JOIN = 1 << 3, MAY_DELETE = 1 << 6, MAY_DESCRIBE = 1 << 8 };

static const char *const state_names[] = {[GROUP_EMPTY] = "Empty",
                                          [GROUP_JOINING] = "PreparingRebalance",
                                          [GROUP_SYNCING] = "CompletingRebalance",
                                          [GROUP_STABLE] = "Stable"};

static struct walrus_slice protocol_type_of(const struct group *group)
{
    if (group == NULL || group->members == NULL)
        return slice_of_text("consumer");
    return utf8_part(group->members->profile->protocol_type);
}

/* ---- ListGroups -------------------------------------------------------------------------------------------------- */

/* A set of 1 << state. */
static unsigned get_wanted_states(struct kafka_request *request)
{
    int32_t count = request->version >= 4 ? get_count(&request->in) : 0;
    unsigned wanted = count == 0 ? ~0U : 0;
    for (; count > 0; count--) {
        char text[32];
        (void)kafka_copy_string(kafka_get_string(&request->in), text, sizeof text);
        for (unsigned state = GROUP_EMPTY; state <= GROUP_STABLE; state++)
            wanted |= strcasecmp(text, state_names[state]) == 0 ? 1U << state : 0;
    }
    return wanted;
}

static int add_name(const struct walrus_group_info *group, void *context)
{
    buffer_append(context, group->name, strlen(group->name) + 1);
    return 0;
}

/* Returns the number of groups that it has written. `group` is NULL for one without members. */
static size_t put_listed(struct kafka_request *request, const char *name, const struct group *group, unsigned wanted)
{
    enum group_state state = group != NULL ? group->state : GROUP_EMPTY;
    if ((wanted & 1U << state) == 0 || !is_utf8(name))
        return 0;
    kafka_put_text(&request->out, name);
    kafka_put_string(&request->out, protocol_type_of(group));
    if (request->version >= 4)
        kafka_put_text(&request->out, state_names[state]);
    kafka_put_tags(&request->out);
    return 1;
}

static size_t put_all_groups(struct kafka_groups *groups, struct kafka_request *request, const struct buffer *stored,
                             unsigned wanted)
{
    struct group_entry *entry = NULL;
    size_t count = 0;
    pthread_mutex_lock(&groups->mutex);
    for (entry = groups->entries; entry != NULL; entry = entry->hh.next) {
        if (entry->group.state != GROUP_EMPTY)
            count += put_listed(request, entry->name, &entry->group, wanted);
    }
    for (size_t at = 0; at < stored->length; at += strlen(stored->chars + at) + 1) {
        HASH_FIND_STR(groups->entries, stored->chars + at, entry);
        if (entry == NULL || entry->group.state == GROUP_EMPTY)
            count += put_listed(request, stored->chars + at, NULL, wanted);
    }
    pthread_mutex_unlock(&groups->mutex);
    return count;
}

/* Clients ask every broker and join the answers, so only the coordinator lists anything. */
void handle_list_groups(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_broker coordinator;
    struct buffer stored = {0};
    unsigned wanted = get_wanted_states(request);
    if (!kafka_end_request(request))
        return;
    enum kafka_error error = kafka_may(request, READ_OPERATION(QUERY_GROUP_LIST), &(struct mutation){0})
                                 ? coordinator_locate(groups, &coordinator)
                                 : KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
    bool lists = error == KAFKA_E_NONE && coordinator.id == groups->site->self.id;
    if (lists && (service_group_list(groups->site->service, add_name, &stored, NULL) != WALRUS_OK || stored.failed)) {
        error = KAFKA_E_COORDINATOR_NOT_AVAILABLE;
        lists = false;
    }
    put_throttle_time(request, 1);
    put_error(request, error);
    size_t mark = kafka_begin_length(&request->out);
    size_t count = lists ? put_all_groups(groups, request, &stored, wanted) : 0;
    kafka_end_length(&request->out, mark, count);
    kafka_put_tags(&request->out);
    buffer_free(&stored);
}

/* ---- DescribeGroups ---------------------------------------------------------------------------------------------- */

static void put_member(struct kafka_request *request, const struct group *group, const struct group_member *member)
{
    struct kafka_writer *out = &request->out;
    const struct member_protocol *protocol =
        group->state == GROUP_STABLE ? profile_protocol(member->profile, group_protocol(group)) : NULL;
    kafka_put_text(out, member->id);
    if (request->version >= 4)
        kafka_put_string(out, null_if_empty(utf8_part(member->profile->instance_id)));
    kafka_put_string(out, utf8_part(member->profile->client_id));
    kafka_put_string(out, member->profile->client_host);
    kafka_put_bytes(out, protocol != NULL ? protocol->metadata : slice_of_text(""));
    kafka_put_bytes(out, not_null(member->assignment));
    kafka_put_tags(out);
}

static int32_t operations_of(const struct kafka_request *request)
{
    unsigned rights = request->user->rights;
    return ((rights & RIGHT_WRITE) != 0 ? MAY_JOIN : 0) | ((rights & RIGHT_READ) != 0 ? MAY_DESCRIBE : 0) |
           (kafka_may(request, MUTATION_GROUP_DELETE, &(struct mutation){0}) ? MAY_DELETE : 0);
}

/* `group` is NULL after an error, and for a group that does not exist. */
static void put_description(struct kafka_request *request, struct walrus_slice name, enum kafka_error error,
                            const struct group *group)
{
    struct kafka_writer *out = &request->out;
    put_error(request, error);
    kafka_put_string(out, name);
    kafka_put_text(out, group != NULL ? state_names[group->state] : error == KAFKA_E_NONE ? "Dead" : "");
    kafka_put_string(out, group != NULL ? protocol_type_of(group) : slice_of_text(""));
    kafka_put_string(out, group != NULL && group->state == GROUP_STABLE ? group_protocol(group) : slice_of_text(""));
    kafka_put_array(out, group != NULL ? (int32_t)HASH_COUNT(group->members) : 0);
    for (struct group_member *member = group != NULL ? group->members : NULL; member != NULL; member = member->hh.next)
        put_member(request, group, member);
}

static void describe(struct kafka_groups *groups, struct kafka_request *request, struct walrus_slice name)
{
    struct visit visit;
    struct walrus_group_info info;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_READ);
    if (error != KAFKA_E_NONE) {
        put_description(request, name, error, NULL);
        return;
    }
    enum walrus_code code = service_group_find(groups->site->service, visit.entry->name, &info, NULL);
    error = visit_lock(&visit);
    if (error == KAFKA_E_NONE && code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
        error = KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    bool exists = code == WALRUS_OK || visit.entry->group.state != GROUP_EMPTY;
    put_description(request, name, error, error == KAFKA_E_NONE && exists ? &visit.entry->group : NULL);
    visit_unlock(&visit);
    visit_end(&visit);
}

void handle_describe_groups(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_reader names = skip_strings(&request->in);
    bool wants_operations = request->version >= 3 && kafka_get_bool(&request->in);
    /* kafka-python sends version 3 without asking for them, and fails on the value for "unknown". */
    wants_operations |= request->version == 3;
    if (!kafka_end_request(request))
        return;
    int32_t count = get_count(&names);
    put_throttle_time(request, 1);
    kafka_put_array(&request->out, count);
    for (; count > 0 && !request->out.buffer->failed; count--) {
        describe(groups, request, not_null(kafka_get_string(&names)));
        if (request->version >= 3)
            kafka_put_i32(&request->out, wants_operations ? operations_of(request) : INT32_MIN);
        kafka_put_tags(&request->out);
    }
    kafka_put_tags(&request->out);
}

/* ---- DeleteGroups ------------------------------------------------------------------------------------------------ */

static enum kafka_error delete_in_turn(struct visit *visit)
{
    struct walrus_error failure;
    enum kafka_error error = visit_lock(visit);
    if (error == KAFKA_E_NONE && visit->entry->group.state != GROUP_EMPTY)
        error = KAFKA_E_NON_EMPTY_GROUP;
    visit_unlock(visit);
    if (error != KAFKA_E_NONE)
        return error;
    /* The reservation checks the epoch, finds consumers on the mount, and replaces one of a former coordinator. */
    enum walrus_code code = visit_reserve(visit, &failure);
    visit_release(visit);
    if (code == WALRUS_OK)
        code = service_group_delete(visit->groups->site->service, visit->entry->name, &failure);
    error = visit_error(visit, code, code == WALRUS_E_NOT_FOUND ? NULL : &failure);
    return code == WALRUS_E_BUSY        ? KAFKA_E_NON_EMPTY_GROUP
           : code == WALRUS_E_NOT_FOUND ? KAFKA_E_GROUP_ID_NOT_FOUND
           : code == WALRUS_E_INVALID   ? KAFKA_E_INVALID_GROUP_ID
                                        : error;
}

static enum kafka_error delete_group(struct kafka_groups *groups, struct kafka_request *request,
                                     struct walrus_slice name)
{
    struct visit visit;
    enum kafka_error error = visit_begin(&visit, groups, request, name, RIGHT_ADMIN);
    if (error != KAFKA_E_NONE)
        return error;
    pthread_rwlock_wrlock(&visit.entry->turn);
    error = kafka_may(request, MUTATION_GROUP_DELETE, &(struct mutation){.name = visit.entry->name})
                ? delete_in_turn(&visit)
                : KAFKA_E_GROUP_AUTHORIZATION_FAILED;
    pthread_rwlock_unlock(&visit.entry->turn);
    visit_end(&visit);
    return error;
}

void handle_delete_groups(struct kafka_groups *groups, struct kafka_request *request)
{
    struct kafka_reader names = skip_strings(&request->in);
    if (!kafka_end_request(request))
        return;
    int32_t count = get_count(&names);
    put_throttle_time(request, 0);
    kafka_put_array(&request->out, count);
    for (; count > 0; count--) {
        struct walrus_slice name = not_null(kafka_get_string(&names));
        kafka_put_string(&request->out, name);
        put_error(request, delete_group(groups, request, name));
        kafka_put_tags(&request->out);
    }
    kafka_put_tags(&request->out);
}
