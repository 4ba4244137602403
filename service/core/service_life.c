/* service_life.c - a service as a whole: its start and end, its listeners, named requests and placement. */
#include "service/core/backend.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/gate.h"
#include "service/core/holders.h"
#include "service/core/points.h"
#include "service/core/rows.h"
#include "service/core/name_watch.h"

static void free_service(struct service *service)
{
    struct offer_node *next;
    for (struct offer_node *node = service->offers; node != NULL; node = next) {
        next = node->next;
        free(node);
    }
    holders_destroy(service->holders);
    if (service->directory_fd >= 0)
        close(service->directory_fd);
    gate_destroy(service->gate);
    points_destroy(service->points);
    pthread_mutex_destroy(&service->listen_mutex);
    free(service);
}

enum walrus_code service_create(const struct service_backend *backend, void *own, struct walrus_log *log,
                                uint64_t session, struct service **service, struct walrus_error *error)
{
    struct service *made = calloc(1, sizeof *made);
    if (made == NULL)
        return service_fail_memory(error, "open the log");
    made->backend = backend;
    made->own = own;
    made->log = log;
    made->joins_lines = backend->applies_inline;
    made->directory_fd = -1;
    atomic_init(&made->session, session);
    pthread_mutex_init(&made->listen_mutex, NULL);
    made->holders = holders_create();
    made->gate = gate_create();
    made->points = points_create();
    if (made->gate == NULL || made->points == NULL || made->holders == NULL) {
        free_service(made);
        return service_fail_memory(error, "open the log");
    }
    *service = made;
    return WALRUS_OK;
}

enum walrus_code service_close(struct service *service, struct walrus_error *error)
{
    if (service == NULL)
        return WALRUS_OK;
    service_caller_end(&service->caller);
    enum walrus_code code = service->backend->close != NULL ? service->backend->close(service, error) : WALRUS_OK;
    struct walrus_log *log = service->log;
    free_service(service);
    enum walrus_code log_code = walrus_close(log, code == WALRUS_OK ? error : NULL);
    return code != WALRUS_OK ? code : log_code;
}

void service_pause(struct service *service)
{
    gate_close(service->gate);
}

void service_pause_retention(struct service *service, bool paused)
{
    points_use_log(service->points);
    if (service->log != NULL)
        walrus_log_pause_retention(service->log, paused);
    points_leave_log(service->points);
}

void service_resume(struct service *service)
{
    gate_open(service->gate);
}

/* ---- listeners --------------------------------------------------------------------------------------------------- */

enum walrus_code service_listen(struct service *service, unsigned classes, service_applied *applied, void *context,
                                struct walrus_error *error)
{
    size_t slot = 0;
    pthread_mutex_lock(&service->listen_mutex);
    while (slot < SERVICE_LISTENERS_MAX && service->listeners[slot].classes != 0)
        slot++;
    if (slot < SERVICE_LISTENERS_MAX) {
        service->listeners[slot].applied = applied;
        service->listeners[slot].context = context;
        service->listeners[slot].classes = classes;
        service->heard_classes |= classes;
    }
    pthread_mutex_unlock(&service->listen_mutex);
    if (slot < SERVICE_LISTENERS_MAX)
        return WALRUS_OK;
    return service_fail(error, WALRUS_E_TOO_MANY, E2BIG, "cannot listen for changes: the log has %d listeners already",
                        SERVICE_LISTENERS_MAX);
}

void service_listen_first(struct service *service, unsigned classes, service_applied *applied, void *context)
{
    service->listeners[0].applied = applied;
    service->listeners[0].context = context;
    service->listeners[0].classes = classes;
    service->heard_classes = classes;
}

void service_unlisten(struct service *service, service_applied *applied, void *context)
{
    unsigned heard = 0;
    pthread_mutex_lock(&service->listen_mutex);
    for (size_t i = 0; i < SERVICE_LISTENERS_MAX; i++) {
        struct service_listener *listener = &service->listeners[i];
        if (listener->applied == applied && listener->context == context) {
            listener->classes = 0;
            while (listener->calls != 0)
                usleep(100);
        }
        heard |= listener->classes;
    }
    service->heard_classes = heard;
    pthread_mutex_unlock(&service->listen_mutex);
}

/* Counts the call before it reads the classes again, so service_unlisten() either prevents the call or waits for it. */
static void tell(struct service_listener *listener, const struct mutation *mutation, enum change_class class)
{
    if ((listener->classes & class) == 0)
        return;
    listener->calls++;
    if ((listener->classes & class) != 0)
        listener->applied(mutation, listener->context);
    listener->calls--;
}

void service_tell_applied(struct service *service, const struct mutation *mutation)
{
    const enum change_class class = operation_of(mutation->kind)->heard_as;
    if (class == CHANGE_MOVE || class == CHANGE_RELOAD)
        service->move_count++;
    if (class == CHANGE_NAME || class == CHANGE_MOVE || class == CHANGE_RELOAD)
        name_watches_tell(mutation, class);
    if ((service->heard_classes & class) == 0)
        return;
    /* A back end's own thread goes on applying while a front end stops listening. */
    bool locks = !service->backend->applies_inline;
    if (locks)
        pthread_mutex_lock(&service->listen_mutex);
    for (size_t i = 0; i < SERVICE_LISTENERS_MAX; i++)
        tell(&service->listeners[i], mutation, class);
    if (locks)
        pthread_mutex_unlock(&service->listen_mutex);
}

/* ---- named requests ---------------------------------------------------------------------------------------------- */

const struct service_offer *service_find_offer(struct service *service, const char *name)
{
    for (const struct offer_node *node = service->offers; node != NULL; node = node->next) {
        if (strcmp(node->offer.name, name) == 0)
            return &node->offer;
    }
    return NULL;
}

enum walrus_code service_offer(struct service *service, const struct service_offer *offer, struct walrus_error *error)
{
    struct offer_node *node = malloc(sizeof *node);
    if (node == NULL)
        return service_fail_memory(error, "offer a request");
    pthread_mutex_lock(&service->listen_mutex);
    bool taken = service_find_offer(service, offer->name) != NULL;
    if (!taken) {
        *node = (struct offer_node){.offer = *offer, .next = service->offers};
        service->offers = node;
    }
    pthread_mutex_unlock(&service->listen_mutex);
    if (!taken)
        return WALRUS_OK;
    free(node);
    return service_fail(error, WALRUS_E_EXISTS, EEXIST, "cannot offer the request '%s' twice", offer->name);
}

/* NULL without memory. */
static struct caller_state *find_state(struct service_caller *caller, void (*release)(void *held))
{
    struct caller_state *state = caller->states;
    while (state != NULL && state->release != release)
        state = state->next;
    if (state == NULL && (state = malloc(sizeof *state)) != NULL) {
        *state = (struct caller_state){.release = release, .next = caller->states};
        caller->states = state;
    }
    return state;
}

void service_caller_end(struct service_caller *caller)
{
    while (caller->states != NULL) {
        struct caller_state *state = caller->states;
        caller->states = state->next;
        if (state->held != NULL)
            state->release(state->held);
        free(state);
    }
}

enum walrus_code service_answer(struct service *service, struct service_caller *caller, const char *name,
                                const struct walrus_slice *argument, struct service_reply *reply,
                                struct walrus_error *error)
{
    const struct service_offer *offer = service_find_offer(service, name);
    if (offer == NULL)
        return service_fail(error, WALRUS_E_VERSION, ENOSYS,
                            "the process that holds the log does not offer the request '%s'", name);
    if (offer->release == NULL)
        return offer->handle(argument, reply, offer->context, error);
    struct caller_state *state = find_state(caller, offer->release);
    if (state == NULL)
        return service_fail_memory(error, "answer a request");
    reply->held = state->held;
    enum walrus_code code = offer->handle(argument, reply, offer->context, error);
    state->held = reply->held;
    return code;
}

enum walrus_code service_request(struct service *service, const char *name, const struct walrus_slice *argument,
                                 struct service_reply *reply, struct walrus_error *error)
{
    const struct walrus_slice nothing = {.data = ""};
    struct service_reply got = {0};
    struct walrus_error own;
    argument = argument != NULL ? argument : &nothing;
    error = error != NULL ? error : &own;
    enum walrus_code code = service->backend->request != NULL
                                ? service->backend->request(service, name, argument, &got, error)
                                : service_answer(service, &service->caller, name, argument, &got, error);
    char *ended = code == WALRUS_OK ? realloc(got.data, got.length + 1) : NULL;
    if (ended == NULL) {
        free(got.data);
        return code != WALRUS_OK ? code : service_fail_memory(error, "receive a reply");
    }
    ended[got.length] = '\0';
    *reply = (struct service_reply){.data = ended, .length = got.length};
    return WALRUS_OK;
}

/* ---- where topics are -------------------------------------------------------------------------------------------- */

bool service_is_sharded(struct service *service)
{
    const struct service_placement *placement = service->backend->placement;
    return placement != NULL && placement->is_sharded(service);
}

uint64_t service_topic_shard(const struct service_topic *topic)
{
    const struct service_placement *placement = topic->service->backend->placement;
    return placement != NULL ? placement->topic_shard(topic) : FIRST_SHARD;
}

bool service_topic_is_far(struct service *service, uint64_t topic_id)
{
    const struct service_placement *placement = service->backend->placement;
    return placement != NULL && placement->topic_is_far(service, topic_id);
}

static enum walrus_code ask_to_keep_together(struct service *service, char *const *names, size_t count,
                                             struct walrus_error *error)
{
    struct buffer argument = {0};
    struct service_reply reply = {0};
    enum walrus_code code;
    for (size_t i = 0; i < count; i++)
        row_put_text(&argument, names[i]);
    if (argument.failed)
        code = service_fail_memory(error, "place topics");
    else
        code = service_request(service, TOGETHER_REQUEST, &(struct walrus_slice){argument.bytes, argument.length},
                               &reply, error);
    free(reply.data);
    buffer_free(&argument);
    /* A daemon that does not offer the request has no shards. */
    return code == WALRUS_E_VERSION ? WALRUS_OK : code;
}

enum walrus_code service_keep_together(struct service *service, char *const *names, size_t count,
                                       struct walrus_error *error)
{
    const struct service_placement *placement = service->backend->placement;
    struct walrus_error own;
    enum walrus_code code = WALRUS_OK;
    if (placement != NULL)
        code = placement->keep_together(service, names, count, &own);
    else if (service->backend->is_remote)
        code = ask_to_keep_together(service, names, count, &own);
    if (code != WALRUS_OK && error != NULL)
        *error = own;
    return code;
}

void service_look_early(struct service *service, const char *name, bool is_namespace)
{
    const struct service_placement *placement = service->backend->placement;
    if (placement != NULL)
        placement->look_early(service, name, is_namespace);
}

bool service_topic_open_known(struct service *service, const char *name, struct service_topic **topic)
{
    const struct service_placement *placement = service->backend->placement;
    return placement != NULL && placement->topic_open_known(service, name, topic);
}
