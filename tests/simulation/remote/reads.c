/* reads.c - what a client has read ahead or was told stays right, also when it has missed a change. */
#include <inttypes.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/base/wait_scope.h"
#include "service/core/backend.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/remote/remote.h"

#define ENTRY_BYTES UINT64_C(700)
#define ENTRIES 120U /* more than the first window of a reader */
#define USER 1000

/* ---- reading ahead ---- */

static uint8_t stream[ENTRIES * ENTRY_BYTES];

struct reader {
    struct service_topic *topic;
    struct walrus_position position;
    uint64_t offset;
};

static enum walrus_code read_on(struct reader *reader, size_t size)
{
    static uint8_t bytes[sizeof stream];
    size_t got = 0;
    enum walrus_code code =
        service_read_stream(reader->topic, &reader->position, reader->offset, bytes, size, &got, &caller_error);
    if (code != WALRUS_OK)
        return code;
    SIM_CHECK(got == MIN(size, sizeof stream - reader->offset) && memcmp(bytes, stream + reader->offset, got) == 0,
              "a remote read at offset %" PRIu64 " gives wrong bytes, or %zu of %zu", reader->offset, got, size);
    reader->offset += got;
    SIM_CHECK(reader->position.sequence == reader->offset / ENTRY_BYTES &&
                  reader->position.offset == reader->position.sequence * ENTRY_BYTES,
              "a remote read that ends at offset %" PRIu64 " names entry %" PRIu64, reader->offset,
              reader->position.sequence);
    return WALRUS_OK;
}

static struct service_topic *fill_topic(struct caller *admin, const char *name)
{
    struct walrus_slice entries[ENTRIES];
    struct service_topic *topic = caller_open(admin, name);
    for (size_t i = 0; i < ENTRIES; i++)
        entries[i] = (struct walrus_slice){stream + i * ENTRY_BYTES, ENTRY_BYTES - 1};
    MUST(service_append_batch(topic, entries, ENTRIES, 0, NULL, &caller_error));
    return topic;
}

/* Afterwards the client has parts that the reader has not used yet. */
static struct reader begin_reading(struct caller *caller, const char *name)
{
    struct reader reader = {0};
    MUST(service_topic_open(caller->service, name, 0, NULL, &reader.topic, &caller_error));
    for (int i = 0; i < 3; i++)
        MUST(read_on(&reader, 100));
    sim_sleep_ms(5);
    return reader;
}

static void read_through(struct caller *caller, const char *name)
{
    struct reader reader = begin_reading(caller, name);
    while (reader.offset < sizeof stream) {
        size_t size = 1 + sim_spread(8 * ENTRY_BYTES);
        if (sim_percent(30))
            size = ENTRY_BYTES - reader.offset % ENTRY_BYTES;
        MUST(read_on(&reader, size));
        if (sim_percent(10))
            reader.offset -= sim_below(MIN(size, reader.offset));
        if (sim_percent(1))
            network_reset_caller(caller);
    }
}

static void set_mode(struct caller *admin, const char *name, uint32_t mode)
{
    MUST(service_set_attributes(admin->service, name, &(struct walrus_attributes){.mode = mode}, &caller_error));
}

enum refusal { REFUSE_BY_MODE, REFUSE_BY_PARENT, REFUSE_BY_TRIM, REFUSAL_KINDS };

static void refuse_reader(struct caller *caller, struct caller *admin, enum refusal refusal, bool is_missed)
{
    const char *name = caller_new_name();
    struct service_topic *topic = fill_topic(admin, name);
    struct reader reader = begin_reading(caller, name);
    struct walrus_node root;
    MUST(service_lookup(admin->service, "", &root, &caller_error));
    if (is_missed)
        caller_leave(caller);
    if (refusal == REFUSE_BY_TRIM)
        MUST(service_topic_trim(topic, ENTRIES / 2, &caller_error));
    else
        set_mode(admin, refusal == REFUSE_BY_MODE ? name : "", 0700);
    caller_return(caller);
    if (!is_missed)
        caller_catch_up(caller);
    SIM_CHECK(read_on(&reader, ENTRY_BYTES) != WALRUS_OK, "a client reads bytes that its node would refuse");
    MUST(service_set_attributes(admin->service, "", &root.attributes, &caller_error));
}

/* ---- watches and notices ---- */

static void count_wake(void *count)
{
    ++*(unsigned *)count;
}

static void count_change(const struct mutation *mutation, void *count)
{
    (void)mutation;
    ++*(unsigned *)count;
}

static enum walrus_code await_entry(struct task *task)
{
    return service_topic_wait(task->topic, task->number, UINT32_MAX, &task->error);
}

static void append_for_watcher(struct caller *caller, struct service_topic *own, struct service_topic *other,
                               bool is_missed)
{
    unsigned wake_count = 0;
    struct service_watch *watch = NULL;
    struct task waiter = {await_entry, .topic = own, .number = caller_end_of(other) + 1};
    MUST(service_watch_create(own, count_wake, &wake_count, &watch, &caller_error));
    task_start(&waiter);
    caller_catch_up(caller);
    if (is_missed)
        caller_leave(caller);
    caller_append(other, 0);
    wake_count = 0;
    caller_append(other, 0);
    caller_return(caller);
    task_must_succeed(&waiter);
    SIM_CHECK(wake_count > 0, "a watch misses an append");
    service_watch_destroy(watch);
}

static void create_for_listener(struct caller *caller, struct caller *admin, bool is_missed)
{
    unsigned count = 0;
    caller_catch_up(caller);
    MUST(service_listen(caller->service, CHANGE_NAME | CHANGE_RELOAD, count_change, &count, &caller_error));
    if (is_missed)
        caller_leave(caller);
    (void)caller_open(admin, caller_new_name());
    caller_return(caller);
    DRILL_AWAIT(count > 0, CALLER_BOUND_MS, "a listener does not hear of a new topic");
    service_unlisten(caller->service, count_change, &count);
}

static void replace_topic(struct caller *caller, struct caller *admin, bool is_missed)
{
    const char *name = caller_new_name();
    service_topic_close(caller_open(admin, name));
    struct task waiter = {await_entry, .topic = caller_open(caller, name)};
    struct task writer = {task_append, .topic = waiter.topic};
    task_start(&waiter);
    caller_catch_up(caller);
    if (is_missed)
        caller_leave(caller);
    MUST(service_topic_delete(admin->service, name, &caller_error));
    struct service_topic *successor = caller_open(admin, name);
    caller_return(caller);
    SIM_CHECK(task_await(&waiter) == WALRUS_E_DELETED, "a reader does not hear that its topic was deleted");
    SIM_CHECK(task_append(&writer) == WALRUS_E_DELETED && caller_end_of(successor) == 0,
              "the handle of a deleted topic reaches the next one with its name");
}

/* The client's copy of an info must not pass for a current one. */
static void ask_while_deaf(struct caller *caller, struct service_topic *own, struct service_topic *other)
{
    caller_catch_up(caller);
    caller->is_deaf = true;
    caller_append(other, 0);
    const uint64_t end = caller_end_of(other);
    struct walrus_topic_info info;
    sim_sleep_ms(sim_election_ms()); /* a follower learns of the commit */
    caller->is_deaf = false;
    MUST(service_topic_info(own, &info, &caller_error));
    SIM_CHECK(info.next_sequence == end, "a client gives an old end of a topic");
}

/* A request accepts only what was asked for since it began, and since its own last change. */
static void ask_within_request(struct caller *caller, struct caller *admin)
{
    const char *name = caller_new_name();
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    service_look_early(caller->service, name, false);
    caller_catch_up(caller);
    struct service_topic *other = caller_open(admin, name);
    caller_append(other, 0);
    struct wait_scope scope = {.began_ms = monotonic_ms(), .fresh_ns = monotonic_ns()};
    struct wait_scope *outer = wait_scope_enter(&scope);
    MUST(service_topic_open(caller->service, name, 0, NULL, &topic, &caller_error));
    caller_append(topic, 1);
    MUST(service_topic_info(topic, &info, &caller_error));
    SIM_CHECK(info.next_sequence == 2, "a request does not see its own append");
    MUST(service_topic_trim(topic, 1, &caller_error));
    MUST(service_topic_info(topic, &info, &caller_error));
    SIM_CHECK(info.first_sequence == 1, "a request does not see its own trim");
    (void)wait_scope_enter(outer);

    info.settings.retention.mode = WALRUS_RETAIN_CONSUMED;
    MUST(service_topic_configure(other, &info.settings, WALRUS_SET_RETENTION, &caller_error));
    caller_catch_up(caller);
    MUST(service_topic_info_with(topic, &info, READ_STALE, &caller_error));
    SIM_CHECK(info.settings.retention.mode == WALRUS_RETAIN_CONSUMED, "a client is not told of a topic's new settings");
}

static void refuse_name(const struct mutation *mutation, void *context)
{
    (void)context;
    sim_fail("a client without the right to read hears of the name '%s'", mutation->name);
}

static void listen_without_right(struct sim_node *host, struct caller *admin)
{
    struct caller *caller = caller_create();
    caller->credential.rights = RIGHT_WRITE;
    MUST(caller_connect(caller, host));
    MUST(service_listen(caller->service, CHANGE_NAME, refuse_name, NULL, &caller_error));
    (void)caller_open(admin, caller_new_name());
    caller_catch_up(caller);
    caller_end(caller);
}

void drill_reads(struct sim_node *host, struct caller *admin)
{
    const char *name = caller_new_name();
    struct caller *caller = caller_create();
    caller->credential.uid = USER;
    MUST(caller_connect(caller, host));
    for (size_t i = 0; i < sizeof stream; i++)
        stream[i] = (i + 1) % ENTRY_BYTES != 0 ? (uint8_t)(i * i / 7 + i / 251) : '\n';
    struct service_topic *other = fill_topic(admin, name);
    read_through(caller, name);
    struct service_topic *own = caller_open(caller, name);
    ask_while_deaf(caller, own, other);
    for (int is_missed = 0; is_missed <= 1; is_missed++) {
        refuse_reader(caller, admin, (enum refusal)sim_below(REFUSAL_KINDS), is_missed);
        append_for_watcher(caller, own, other, is_missed);
        create_for_listener(caller, admin, is_missed);
        replace_topic(caller, admin, is_missed);
    }
    append_for_watcher(caller, own, other, false);
    ask_within_request(caller, admin);
    listen_without_right(host, admin);
    caller_end(caller);
}
