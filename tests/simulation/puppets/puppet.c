#include "tests/simulation/puppets/puppet.h"

#include <stdio.h>
#include <sys/socket.h>

#include <utlist.h>

#include "service/core/rows.h"
#include "tests/simulation/kernel.h"

#define PING_MS 1000
#define SETTLE_MS 2

/* ---- messages ---- */

struct message *message_receive(struct link *link, uint64_t deadline_ms)
{
    uint8_t head[GATEWAY_HEADER_BYTES];
    if (link_read(link, head, sizeof head, deadline_ms) != 0)
        return NULL;

    struct message *message = sim_allocate(sizeof *message);
    message->header = gateway_header_load(head);
    const size_t size = message->header.body_bytes;
    if (size > 0 && link_read(link, buffer_extend(&message->body, size), size, deadline_ms) != 0) {
        free(message);
        return NULL;
    }
    return message;
}

void message_send(struct link *link, struct gateway_header header, struct buffer *body)
{
    uint8_t head[GATEWAY_HEADER_BYTES];
    header.body_bytes = (uint32_t)body->length;
    gateway_header_store(head, header);
    (void)link_write(link, head, sizeof head, LINK_NEVER);
    if (body->length > 0)
        (void)link_write(link, body->bytes, body->length, LINK_NEVER);
    buffer_free(body);
}

static void send_error(struct link *link, struct gateway_header header, enum walrus_code code)
{
    struct buffer body = {0};
    row_put(&body, &row_error, &(struct walrus_error){.code = code, .system_errno = EDOM, .message = "refused"});
    message_send(link, header, &body);
}

/* ---- what a puppet does by itself ---- */

struct visit {
    struct puppet *puppet;
    struct link link;
};

static bool greet(struct puppet *puppet, struct link *link, const struct message *hello)
{
    struct wire_reader from = {hello->body.bytes, hello->body.length};
    struct buffer body = {0};
    (void)wire_number(&from); /* the version */
    const uint64_t session = wire_number(&from);
    (void)wire_take(&from, 3 * sizeof(uint64_t)); /* whether it resumes, its wishes, and the shard */
    puppet->wanted_names.log = wire_number(&from);
    puppet->wanted_names.cluster = wire_number(&from);
    puppet->met = gateway_generations_get(&from);

    const enum walrus_code refusal = session == puppet->expired_session ? WALRUS_E_DELETED : puppet->refusal;
    if (refusal != WALRUS_OK) {
        send_error(link, (struct gateway_header){0, refusal, puppet->refusal_flags, hello->header.number}, refusal);
        return false;
    }

    wire_put_number(&body, GATEWAY_VERSION);
    row_put_text(&body, puppet->version);
    wire_put_number(&body, RIGHT_ANY);
    wire_put_number(&body, CREDENTIAL_NO_ID);
    wire_put_number(&body, CREDENTIAL_NO_ID);
    wire_put_number(&body, PING_MS);
    wire_put_number(&body, puppet->is_cluster);
    wire_put_number(&body, puppet->names.log);
    wire_put_number(&body, puppet->names.cluster);
    wire_put_number(&body, puppet->names.history);
    gateway_generations_put(&body, &puppet->generations);
    message_send(link, (struct gateway_header){0, WALRUS_OK, puppet->greeting_flags, hello->header.number}, &body);
    puppet->session = session;
    puppet->connection_count++;
    puppet->link = link;
    puppet->queue = NULL;
    return true;
}

static void read_operation(struct message *request)
{
    struct wire_reader from = {request->body.bytes, request->body.length};
    request->serial = wire_number(&from);
    for (uint64_t left = wire_number(&from); left > 0; left--) {
        (void)wire_number(&from);
        (void)row_get_text(&from);
    }
    request->operation = wire_number(&from);
}

static void hear(struct puppet *puppet, struct link *link, struct message *request)
{
    const uint32_t kind = request->header.kind;
    struct buffer body = {0};
    if (gateway_call_has_operation(kind))
        read_operation(request);
    if (gateway_call_has_operation(kind) || (kind == GATEWAY_WATCH && puppet->queues_watches)) {
        LL_APPEND(puppet->queue, request);
        return;
    }
    if (puppet->is_silent)
        return;

    if (kind == GATEWAY_BYE && puppet->refuses_bye) {
        send_error(link, (struct gateway_header){0, WALRUS_E_TIMED_OUT, 0, request->header.number}, WALRUS_E_TIMED_OUT);
        return;
    }
    if (kind == GATEWAY_WATCH)
        row_put(&body, &row_topic_info, &puppet->topics[wire_load64(request->body.bytes)]);
    message_send(link, (struct gateway_header){.number = request->header.number}, &body);
}

static void serve(void *argument)
{
    struct visit *visit = argument;
    struct puppet *puppet = visit->puppet;
    char magic[GATEWAY_MAGIC_BYTES];
    struct message *request = NULL;
    if (link_read(&visit->link, magic, sizeof magic, LINK_NEVER) == 0)
        request = message_receive(&visit->link, LINK_NEVER);
    if (request != NULL && greet(puppet, &visit->link, request)) {
        while ((request = message_receive(&visit->link, LINK_NEVER)) != NULL)
            hear(puppet, &visit->link, request);
    }
    if (puppet->link == &visit->link)
        puppet->link = NULL;
    link_close(&visit->link);
}

static void accept_clients(void *argument)
{
    struct puppet *puppet = argument;
    while (network_poll(&(struct pollfd){.fd = puppet->listener, .events = POLLIN}, 1, SIM_NEVER) > 0) {
        struct visit *visit = sim_allocate(sizeof *visit);
        *visit = (struct visit){puppet, {.fd = accept4(puppet->listener, NULL, NULL, 0)}};
        sim_spawn(NULL, "puppet", serve, visit);
    }
}

/* ---- its life ---- */

/* The client calls this without its mutex, so the link thread goes on meanwhile. */
static int hold_caller(void *context, uint64_t waited_ms, bool is_connected)
{
    const struct puppet *puppet = context;
    (void)waited_ms, (void)is_connected;
    while (puppet->holds_callers)
        sim_sleep_ms(1);
    return 0;
}

struct puppet *puppet_create(void)
{
    static unsigned port;
    struct puppet *puppet = sim_allocate(sizeof *puppet);
    *puppet = (struct puppet){.version = LAST_RELEASE,
                              .names = {.log = 1, .history = 1},
                              .config = {.url = puppet->url,
                                         .timeout_ms = PUPPET_TIMEOUT_MS,
                                         .gives_up = hold_caller,
                                         .context = puppet,
                                         .family = &puppet->family,
                                         .hears_changes = true,
                                         .renews_session = true},
                              .family.mutex = PTHREAD_MUTEX_INITIALIZER};
    for (uint64_t id = 1; id < PUPPET_TOPICS; id++)
        puppet->topics[id] = (struct walrus_topic_info){.id = id, .created_ns = 1};
    (void)snprintf(puppet->url, sizeof puppet->url, CLIENT_SCHEME "node%d:%u", SIM_NODES_MAX - 1, ++port);
    puppet->listener = network_listen(puppet->url + strlen(CLIENT_SCHEME));
    sim_spawn(NULL, "puppet", accept_clients, puppet);
    return puppet;
}

void puppet_connect(struct puppet *puppet)
{
    MUST(client_connect(&puppet->config, &puppet->client, &caller_error));
}

struct puppet *puppet_start(void)
{
    struct puppet *puppet = puppet_create();
    puppet_connect(puppet);
    return puppet;
}

void puppet_end(struct puppet *puppet)
{
    (void)service_close(puppet->client, NULL);
}

void puppet_settle(void)
{
    sim_sleep_ms(SETTLE_MS);
}

void puppet_hang_up(struct puppet *puppet)
{
    if (puppet->link != NULL)
        (void)shutdown(puppet->link->fd, SHUT_RDWR);
    puppet->queue = NULL;
    sim_sleep_ms(PUPPET_RETURN_MS);
}

/* ---- what a drill makes it do ---- */

struct message *puppet_next(struct puppet *puppet)
{
    struct message *request = puppet->queue;
    SIM_CHECK(request != NULL, "the client does not send a request that is due");
    puppet->queue = request->next;
    return request;
}

struct message *puppet_expect(struct puppet *puppet, uint64_t operation)
{
    SIM_CHECK(puppet->queue != NULL && puppet->queue->operation == operation, "the client does not ask to %s",
              operation_of(operation)->name);
    return puppet_next(puppet);
}

static struct link *link_of(const struct puppet *puppet)
{
    SIM_CHECK(puppet->link != NULL, "the client has left its node");
    return puppet->link;
}

static void say_and_settle(struct puppet *puppet, struct gateway_header header, struct buffer *body)
{
    message_send(link_of(puppet), header, body);
    puppet_settle();
}

void puppet_reply(struct puppet *puppet, const struct message *request, struct buffer *body)
{
    say_and_settle(puppet, (struct gateway_header){.number = request->header.number}, body);
}

void puppet_reply_number(struct puppet *puppet, const struct message *request, uint64_t number)
{
    struct buffer body = {0};
    if ((operation_of(request->operation)->results & RESULT_ROW) != 0)
        row_put(&body, &row_number, &number);
    else
        wire_put_number(&body, number);
    puppet_reply(puppet, request, &body);
}

void puppet_reply_info(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info)
{
    struct buffer body = {0};
    row_put(&body, &row_topic_info, info);
    puppet_reply(puppet, request, &body);
}

void puppet_reply_open(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info)
{
    struct buffer body = {0};
    wire_put_number(&body, info->id);
    row_put(&body, &row_topic_info, info);
    puppet_reply(puppet, request, &body);
}

void puppet_reply_append(struct puppet *puppet, const struct message *request, const struct walrus_topic_info *info)
{
    struct buffer body = {0};
    row_put(&body, &row_receipt, &(struct walrus_receipt){0});
    row_put(&body, &row_topic_info, info);
    puppet_reply(puppet, request, &body);
}

void puppet_refuse(struct puppet *puppet, const struct message *request, enum walrus_code code, uint32_t flags)
{
    send_error(link_of(puppet), (struct gateway_header){0, code, flags, request->header.number}, code);
    puppet_settle();
}

void puppet_push_info(struct puppet *puppet, const struct walrus_topic_info *info)
{
    struct buffer body = {0};
    row_put(&body, &row_topic_info, info);
    say_and_settle(puppet, (struct gateway_header){.kind = GATEWAY_PUSH_TOPIC}, &body);
}

void puppet_push_change(struct puppet *puppet, enum mutation_kind kind, uint64_t topic_id)
{
    const uint64_t numbers[] = {kind, 0, 0, 0, topic_id};
    struct buffer body = {0};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        wire_put_number(&body, numbers[i]);
    for (int name = 0; name < 3; name++)
        row_put_text(&body, "");
    say_and_settle(puppet, (struct gateway_header){.kind = GATEWAY_PUSH_CHANGE}, &body);
}

void puppet_push_end(struct puppet *puppet, enum walrus_code code, uint32_t flags)
{
    send_error(link_of(puppet), (struct gateway_header){0, GATEWAY_PUSH_END, flags}, code);
    sim_sleep_ms(PUPPET_RETURN_MS);
}

/* ---- calls of the client ---- */

struct scoped_task {
    struct task task; /* first */
    enum walrus_code (*run)(struct task *task);
    struct wait_scope *scope;
};

static enum walrus_code run_in_scope(struct task *task)
{
    const struct scoped_task *scoped = (struct scoped_task *)task;
    struct wait_scope *outer = wait_scope_enter(scoped->scope);
    enum walrus_code code = scoped->run(task);
    (void)wait_scope_enter(outer);
    return code;
}

struct task *act_in(struct wait_scope *scope, struct task task)
{
    struct scoped_task *scoped = sim_allocate(sizeof *scoped);
    *scoped = (struct scoped_task){task, task.run, scope};
    scoped->task.run = run_in_scope;
    task_start(&scoped->task);
    puppet_settle();
    return &scoped->task;
}

struct task *act(struct task task)
{
    return act_in(NULL, task);
}

bool act_has_succeeded(const struct task *task)
{
    return task->is_done && task->code == WALRUS_OK;
}

bool act_has_failed(const struct task *task, int number)
{
    return task->is_done && task->code != WALRUS_OK && task->error.system_errno == number;
}

enum walrus_code act_open(struct task *task)
{
    return service_topic_open(task->service, task->name, 0, NULL, &task->topic, &task->error);
}

enum walrus_code act_ask_end(struct task *task)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = service_topic_info(task->topic, &info, &task->error);
    task->number = info.next_sequence;
    return code;
}

enum walrus_code act_await_entry(struct task *task)
{
    return service_topic_wait(task->topic, task->number, UINT32_MAX, &task->error);
}

const char *puppet_topic_name(uint64_t id)
{
    return id == 1 ? "first" : "second";
}

struct service_topic *puppet_open(struct puppet *puppet, uint64_t id)
{
    const struct task *open = act((struct task){act_open, puppet->client, puppet_topic_name(id)});
    puppet_reply_open(puppet, puppet_expect(puppet, READ_OPERATION(QUERY_TOPIC_OPEN)), &puppet->topics[id]);
    SIM_CHECK(act_has_succeeded(open), "the client cannot open a topic: %s", open->error.message);
    return open->topic;
}
