/*
 * service_rename.c - renames a topic, and finds a topic again whose name may have changed.
 *
 * A handle stands for a topic's id. Whoever must open the topic a second time tries the name that it knows, because
 * that is usually right and every server understands it. Only then does it ask for the present name of the id.
 */
#include "service/core/backend.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "service/core/broker.h"

#define LOCATE_ATTEMPTS 8 /* the topic may be renamed again between the answer and the open */

enum walrus_code service_topic_rename(struct service *service, const char *name, const char *new_name,
                                      struct walrus_error *error)
{
    struct mutation rename = {.kind = MUTATION_TOPIC_RENAME, .name = name, .other_name = new_name};
    enum walrus_code code = mutation_check(&rename, error);
    return code == WALRUS_OK ? service_submit(service, &rename, error) : code;
}

enum walrus_code service_topic_replace(struct service *service, const char *name, const char *new_name,
                                       bool *restorable, struct walrus_error *error)
{
    uint64_t kept = 0;
    struct mutation replace = {MUTATION_TOPIC_REPLACE, .name = name, .other_name = new_name, .result.number = &kept};
    enum walrus_code code = mutation_check(&replace, error);
    if (code == WALRUS_OK)
        code = service_submit(service, &replace, error);
    if (code == WALRUS_OK && restorable != NULL)
        *restorable = kept != 0;
    return code;
}

struct holder_walk {
    int (*visit)(const struct walrus_name_holder *holder, void *context);
    void *context;
};

static int visit_holder(const void *row, void *context)
{
    const struct holder_walk *walk = context;
    return walk->visit(row, walk->context);
}

enum walrus_code service_name_holders(struct service *service, const char *name, const char *group, uint64_t since_ns,
                                      int (*visit)(const struct walrus_name_holder *holder, void *context),
                                      void *context, struct walrus_error *error)
{
    struct holder_walk walk = {visit, context};
    struct query query = {QUERY_NAME_HOLDERS, .name = name,          .other_name = group,
                          .start = since_ns,  .visit = visit_holder, .context = &walk};
    return service_query(service, &query, READ_FRESH, error);
}

struct search {
    query_asker *ask;
    void *context;
    const struct topic_identity *wanted;
    struct walrus_error *error;
    char name[WALRUS_NAME_MAX + 1]; /* the present one; "": none was found */
};

static enum walrus_code fail_gone(const struct search *search)
{
    (void)service_fail(search->error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", search->wanted->name);
    return WALRUS_E_DELETED;
}

static bool is_wanted(const struct topic_identity *wanted, uint64_t id, uint64_t created_ns)
{
    return id == wanted->id && (wanted->created_ns == 0 || created_ns == wanted->created_ns);
}

static int copy_name(const void *row, void *context)
{
    const struct walrus_node *node = row;
    struct search *search = context;
    if (is_wanted(search->wanted, node->id, node->created_ns))
        (void)snprintf(search->name, sizeof search->name, "%s", node->name);
    return 0;
}

static enum walrus_code locate(struct search *search)
{
    struct query query = {QUERY_TOPIC_LOCATE, .start = search->wanted->id, .visit = copy_name, .context = search};
    search->name[0] = '\0';
    enum walrus_code code = search->ask(search->context, &query, search->error);
    if (code == WALRUS_OK && search->name[0] != '\0')
        return WALRUS_OK;
    return mutation_failed_locally(code) && code != WALRUS_E_PERMISSION ? code : fail_gone(search);
}

/* WALRUS_E_DELETED if the name stands neither for the wanted topic nor for the namespace that its split has left. */
static enum walrus_code open_at(const struct search *search, const char *name, struct service_topic **topic)
{
    char first[WALRUS_NAME_MAX + 1];
    struct service_topic *opened = NULL;
    struct query open = {QUERY_TOPIC_OPEN, .name = name, .opened = &opened};
    enum walrus_code code = search->ask(search->context, &open, search->error);
    if (code == WALRUS_E_NOT_TOPIC) {
        open.name = split_topic_name(name, first);
        code = search->ask(search->context, &open, search->error);
    }
    if (mutation_failed_locally(code))
        return code;
    if (code == WALRUS_OK && opened != NULL && is_wanted(search->wanted, opened->id, opened->created_ns)) {
        *topic = opened;
        return WALRUS_OK;
    }
    if (code == WALRUS_OK)
        service_topic_close(opened);
    return fail_gone(search);
}

enum walrus_code topic_reopen_through(query_asker *ask, void *context, const struct topic_identity *wanted,
                                      struct service_topic **topic, struct walrus_error *error)
{
    struct search search = {ask, context, wanted, error};
    enum walrus_code code = open_at(&search, wanted->name, topic);
    if (wanted->needs_name)
        return code;
    for (unsigned attempt = 0; code == WALRUS_E_DELETED && attempt < LOCATE_ATTEMPTS; attempt++) {
        code = locate(&search);
        if (code != WALRUS_OK)
            return code;
        code = open_at(&search, search.name, topic);
    }
    return code;
}

struct asked_service {
    struct service *service;
    enum read_mode mode;
};

static enum walrus_code ask_service(void *context, struct query *query, struct walrus_error *error)
{
    const struct asked_service *asked = context;
    return service_query(asked->service, query, asked->mode, error);
}

enum walrus_code service_topic_reopen(struct service *service, const struct topic_identity *wanted,
                                      struct service_topic **topic, enum read_mode mode, struct walrus_error *error)
{
    if (wanted->name == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "cannot open a topic: no name given");
    return topic_reopen_through(ask_service, &(struct asked_service){service, mode}, wanted, topic, error);
}

enum walrus_code service_topic_locate(struct service *service, const struct topic_identity *wanted,
                                      char name[WALRUS_NAME_MAX + 1], enum read_mode mode, struct walrus_error *error)
{
    struct asked_service asked = {service, mode};
    struct search search = {ask_service, &asked, wanted, error};
    enum walrus_code code = locate(&search);
    if (code == WALRUS_OK)
        memcpy(name, search.name, sizeof search.name);
    return code;
}

bool service_topic_has_lost_name(struct service_topic *topic)
{
    const uint64_t move_count = topic->service->move_count;
    if (topic->checked_moves == move_count)
        return false;
    const struct topic_identity wanted = {topic->id, topic->created_ns, topic->name, .needs_name = true};
    struct service_topic *again = NULL;
    struct walrus_error error;
    enum walrus_code code = service_topic_reopen(topic->service, &wanted, &again, READ_STALE, &error);
    service_topic_close(again);
    if (code == WALRUS_OK)
        topic->checked_moves = move_count;
    return code == WALRUS_E_DELETED;
}
