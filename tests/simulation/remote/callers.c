#include "tests/service/short_calls.h"
#include "tests/simulation/remote/callers.h"

#include <inttypes.h>
#include <stdio.h>

#include "network/remote/router/remote_router.h"
#include "tests/simulation/drills.h"
#include "tests/simulation/kernel.h"

#define NAME_BYTES 16
#define TIMEOUT_MS 300000 /* longer than a session lasts */

struct walrus_error caller_error;

REPLACE(void, gateway_serve, struct gateway *gateway, struct link *link, const struct credential *credential)
{
    const struct caller *caller = network_caller(link->fd);
    REAL(gateway_serve)(gateway, link, caller != NULL ? &caller->credential : credential);
}

const char *caller_new_name(void)
{
    static unsigned count;
    char *name = sim_allocate(NAME_BYTES);
    (void)snprintf(name, NAME_BYTES, "n%u", ++count);
    return name;
}

struct caller *caller_create(void)
{
    struct caller *caller = sim_allocate(sizeof *caller);
    caller->credential = (struct credential){.rights = RIGHT_ANY, .uid = CREDENTIAL_NO_ID, .gid = CREDENTIAL_NO_ID};
    (void)snprintf(caller->credential.name, sizeof caller->credential.name, "%s", caller_new_name());
    return caller;
}

static int gives_up(void *context, uint64_t waited_ms, bool is_connected)
{
    const struct caller *caller = context;
    (void)waited_ms, (void)is_connected;
    return caller->is_interrupted ? EINTR : 0;
}

enum walrus_code caller_connect(struct caller *caller, const struct sim_node *node)
{
    char url[ADDRESS_MAX + sizeof CLIENT_SCHEME];
    (void)snprintf(url, sizeof url, CLIENT_SCHEME "%s", node->config.client_address);
    const struct client_config config = {.url = url,
                                         .key = (const struct link_key *)caller,
                                         .timeout_ms = TIMEOUT_MS,
                                         .gives_up = gives_up,
                                         .context = caller,
                                         .hears_changes = true,
                                         .renews_session = !caller->keeps_session,
                                         .identity = &caller->identity};
    return service_open_client(&config, &caller->service, &caller_error);
}

struct caller *caller_start(const struct sim_node *node)
{
    struct caller *caller = caller_create();
    MUST(caller_connect(caller, node));
    return caller;
}

/* Its handles need not be closed first, because the run's memory is never checked. */
void caller_end(struct caller *caller)
{
    (void)service_close(caller->service, NULL);
}

void caller_leave(struct caller *caller)
{
    caller->is_offline = true;
    sim_sleep_ms(1); /* a connection may be on its way */
    network_reset_caller(caller);
    sim_sleep_ms(1);
}

void caller_return(struct caller *caller)
{
    caller->is_offline = caller->is_deaf = caller->is_mute = false;
}

void caller_catch_up(struct caller *caller)
{
    MUST(service_lookup(caller->service, "", &(struct walrus_node){0}, &caller_error));
    if (service_is_sharded(caller->service))
        MUST(service_sync(caller->service, &caller_error)); /* it reaches every shard */
    sim_sleep_ms(10);                                       /* a reply can overtake a push */
}

/* ---- topics ---- */

struct service_topic *caller_open(struct caller *caller, const char *name)
{
    const struct walrus_topic_settings settings = {.attributes.mode = 0666, .retention.mode = WALRUS_RETAIN_ALL};
    struct service_topic *topic = NULL;
    MUST(service_topic_open(caller->service, name, WALRUS_CREATE, &settings, &topic, &caller_error));
    return topic;
}

struct service_cursor *caller_open_cursor(struct service_topic *topic)
{
    struct service_cursor *cursor = NULL;
    MUST(service_cursor_open(topic, "default", NULL, &cursor, &caller_error));
    return cursor;
}

void caller_append(struct service_topic *topic, uint64_t number)
{
    MUST(service_append(topic, &number, sizeof number, 0, NULL, &caller_error));
}

uint64_t caller_end_of(struct service_topic *topic)
{
    struct walrus_topic_info info;
    /* As with a file, a lookup makes the handle current. */
    MUST(service_lookup(topic->service, service_topic_name(topic), &(struct walrus_node){0}, &caller_error));
    MUST(service_topic_info(topic, &info, &caller_error));
    return info.next_sequence;
}

unsigned caller_count(struct service_topic *topic, uint64_t number)
{
    struct walrus_position position;
    struct walrus_entries entries = {0};
    unsigned count = 0;
    (void)caller_end_of(topic);
    MUST(service_seek_sequence(topic, 0, &position, &caller_error));
    do {
        MUST(service_read_entries(topic, &position, &(struct walrus_read_limits){.max_bytes = 1 << 16}, &entries,
                                  &caller_error));
        for (size_t i = 0; i < entries.count; i++)
            count += memcmp(entries.items[i].data, &number, sizeof number) == 0;
    } while (entries.count > 0);
    walrus_entries_free(&entries);
    return count;
}

void caller_check_entry(struct service_topic *topic, struct walrus_receipt receipt, uint64_t number)
{
    uint64_t found = 0;
    size_t got = 0;
    MUST(service_read_stream(topic, NULL, receipt.offset, &found, sizeof found, &got, &caller_error));
    SIM_CHECK(got == sizeof found && found == number && receipt.offset == receipt.sequence * (sizeof number + 1),
              "the receipt of a remote append names entry %" PRIu64 ", which is not its own", receipt.sequence);
}

uint64_t caller_take(struct service_cursor *cursor)
{
    struct walrus_entries entries = {0};
    MUST(service_cursor_take(cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &entries, &caller_error));
    const uint64_t sequence = entries.count > 0 ? entries.items[0].sequence : WALRUS_NO_JOB;
    walrus_entries_free(&entries);
    return sequence;
}

/* ---- tasks ---- */

static void run_task(void *argument)
{
    struct task *task = argument;
    task->code = task->run(task);
    task->is_done = true;
}

void task_start(struct task *task)
{
    sim_spawn(NULL, "client", run_task, task);
}

enum walrus_code task_await(struct task *task)
{
    DRILL_AWAIT(task->is_done, CALLER_BOUND_MS, "the call of a remote client does not end");
    return task->code;
}

void task_must_succeed(struct task *task)
{
    SIM_CHECK(task_await(task) == WALRUS_OK, "a repeated call of a remote client fails: %s", task->error.message);
}

enum walrus_code task_append(struct task *task)
{
    return service_append(task->topic, &task->number, sizeof task->number, 0, task->receipts, &task->error);
}
