/* restarts.c - a single server is killed in the middle of a change. The client's repeat must then apply it once. */
#include <stdio.h>

#include "tests/service/short_calls.h"
#include "service/core/operation.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/remote/remote.h"

#define LOCAL_NUMBER 999
#define STOP_MS 40 /* a change reaches its stop within this time */
#define BATCH_RUNS 5
#define RUN_ENTRIES_MAX 3
#define BATCH_ENTRIES_MAX (BATCH_RUNS * RUN_ENTRIES_MAX)

static struct sim_node *server;
static struct caller *caller;
static struct caller *other; /* its link does not fail */

/* It replaces the session file. */
static enum walrus_code revoke_credential(struct task *task)
{
    return service_request(task->service, GATEWAY_REVOKE_REQUEST,
                           &(struct walrus_slice){task->name, strlen(task->name)}, &(struct service_reply){0},
                           &task->error);
}

/* Without a stop, the change is complete and only its reply is lost. */
static void kill_during(struct task *task, enum server_stop stop)
{
    caller_catch_up(other);
    caller_catch_up(caller);
    server_stop_at(stop);
    caller->is_deaf = true;
    task_start(task);
    sim_sleep_ms(STOP_MS);
    SIM_CHECK(stop < STOP_AFTER_INTENT || server_has_stopped(), "the change does not reach stop %d", stop);
    if (stop != STOP_NOWHERE && sim_percent(25)) {
        struct task *rival = sim_allocate(sizeof *rival);
        *rival = (struct task){revoke_credential, other->service, caller_new_name()};
        task_start(rival);
        sim_sleep_ms(STOP_MS);
    }
    node_crash(server);
    caller_leave(caller);
}

/* A second start before the client's return must not lose what the first one has found out. */
static void restart(void)
{
    server_start();
    if (sim_percent(25)) {
        node_crash(server);
        server_start();
    }
    caller_return(caller);
}

/* A local program opens the log while the server is down. */
static void run_locally(void (*run)(struct sim_node *node, void *task), struct task *task)
{
    server_start_local();
    (void)node_run(server, run, task);
    node_crash(server);
}

static void run_task(struct sim_node *node, void *argument)
{
    struct task *task = argument;
    task->service = node->service;
    task->code = task->run(task);
}

static void append_locally(struct sim_node *node, void *argument)
{
    const struct task *task = argument;
    caller_append(caller_open(&(struct caller){.service = node->service}, task->name), LOCAL_NUMBER);
}

/* ---- appends ---- */

struct batch {
    struct task task; /* first, so that append_batch() finds the rest */
    size_t count;
    uint64_t numbers[BATCH_ENTRIES_MAX];
    struct service_batch_entry entries[BATCH_ENTRIES_MAX];
    struct walrus_receipt receipts[BATCH_ENTRIES_MAX];
};

static enum walrus_code append_batch(struct task *task)
{
    struct batch *batch = (struct batch *)task;
    if (batch->count == 1)
        return service_append(task->topic, batch->numbers, sizeof batch->numbers[0], 0, batch->receipts, &task->error);
    return service_append_batch_topics(task->service, batch->entries, batch->count, 0, batch->receipts, &task->error);
}

static void add_entries(struct batch *batch, struct service_topic *topic, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        const size_t at = batch->count++;
        batch->numbers[at] = at + 1;
        batch->entries[at] = (struct service_batch_entry){topic, &batch->numbers[at], sizeof batch->numbers[at]};
    }
}

/* The append is one entry, or a batch that alternates between two topics in runs of any length. */
static void kill_append(enum server_stop stop)
{
    struct batch batch = {.task = {append_batch, caller->service, caller_new_name()}};
    struct task *task = &batch.task;
    task->topic = caller_open(caller, task->name);
    task->other_topic = caller_open(caller, caller_new_name());
    if (sim_percent(50)) {
        add_entries(&batch, task->topic, 1);
    } else {
        for (int run = 0; run < BATCH_RUNS; run++)
            add_entries(&batch, run % 2 == 0 ? task->topic : task->other_topic, 1 + sim_below(RUN_ENTRIES_MAX));
    }
    if (sim_percent(50))
        caller_append(task->topic, 0);

    kill_during(task, stop);
    if (sim_percent(60))
        run_locally(append_locally, task);
    restart();
    task_must_succeed(task);

    for (size_t i = 0; i < batch.count; i++) {
        SIM_CHECK(caller_count(batch.entries[i].topic, batch.numbers[i]) == 1,
                  "an append is lost or stored twice after a kill at stop %d", stop);
        caller_check_entry(batch.entries[i].topic, batch.receipts[i], batch.numbers[i]);
    }
    SIM_CHECK(caller_count(task->other_topic, batch.numbers[0]) == 0, "a repeated append reaches the wrong topic");
    service_topic_close(task->topic);
    service_topic_close(task->other_topic);
}

static void trim_locally(struct sim_node *node, void *argument)
{
    const struct task *task = argument;
    struct service_topic *topic = caller_open(&(struct caller){.service = node->service}, task->name);
    if (sim_percent(50))
        caller_append(topic, LOCAL_NUMBER);
    MUST(service_topic_trim(topic, 1, &caller_error));
}

/* The server cannot know any more whether the append was applied, so it must not apply it. */
static void kill_append_and_trim(void)
{
    struct task task = {task_append, caller->service, caller_new_name(), .number = 1};
    struct walrus_topic_info info;
    task.topic = caller_open(caller, task.name);
    kill_during(&task, STOP_AFTER_CHANGE);
    server_start_local();
    (void)node_run(server, trim_locally, &task);
    const uint64_t end = drill_info(server, task.name).next_sequence;
    node_crash(server);
    restart();
    (void)task_await(&task);
    MUST(service_topic_info(task.topic, &info, &caller_error));
    SIM_CHECK(info.next_sequence == end, "an append is repeated after its entry was trimmed");
}

/* ---- names ---- */

static enum walrus_code create_topic(struct task *task)
{
    return service_topic_open(task->service, task->name, WALRUS_CREATE | WALRUS_EXCLUSIVE, NULL, &task->topic,
                              &task->error);
}

static enum walrus_code delete_topic(struct task *task)
{
    return service_topic_delete(task->service, task->name, &task->error);
}

static enum walrus_code unlink_topic(struct task *task)
{
    return service_topic_unlink(task->service, task->name, &(bool){false}, &task->error);
}

static enum walrus_code create_namespace(struct task *task)
{
    return service_namespace_create(task->service, task->name, &(struct walrus_attributes){.mode = 0700}, &task->error);
}

static enum walrus_code remove_namespace(struct task *task)
{
    return service_namespace_remove(task->service, task->name, &task->error);
}

static enum walrus_code create_group(struct task *task)
{
    return service_group_create(task->service, task->name, NULL, &task->error);
}

static enum walrus_code delete_group(struct task *task)
{
    return service_group_delete(task->service, task->name, &task->error);
}

static bool exists(const char *name)
{
    return service_lookup(caller->service, name, &(struct walrus_node){0}, NULL) == WALRUS_OK ||
           service_group_find(caller->service, name, &(struct walrus_group_info){0}, NULL) == WALRUS_OK;
}

static enum server_stop pick_stop(void)
{
    return (const enum server_stop[]){STOP_NOWHERE, STOP_BEFORE_CHANGE, STOP_AFTER_CHANGE}[sim_below(3)];
}

static void kill_changes_of_name(void)
{
    static enum walrus_code (*const pairs[][2])(struct task *) = {{create_topic, delete_topic},
                                                                  {create_topic, unlink_topic},
                                                                  {create_namespace, remove_namespace},
                                                                  {create_group, delete_group}};
    const size_t kind = sim_below(sizeof pairs / sizeof pairs[0]);
    const char *name = caller_new_name();
    for (size_t step = 0; step < 2; step++) {
        struct task task = {pairs[kind][step], caller->service, name};
        struct task again = task;
        kill_during(&task, pick_stop());
        if (step == 1 && sim_percent(50)) {
            /* The repeat of a deletion must not hit a successor. */
            struct task successor = {pairs[kind][0], .name = name};
            run_locally(run_task, &successor);
            restart();
            task_must_succeed(&task);
            SIM_CHECK(exists(name) == (successor.code == WALRUS_OK), "a deletion is lost or repeated after a kill");
            return;
        }
        restart();
        task_must_succeed(&task);
        SIM_CHECK(exists(name) == (step == 0), "a change of a name is lost after a kill");
        kill_during(&again, STOP_BEFORE_CHANGE);
        restart();
        SIM_CHECK(task_await(&again) != WALRUS_OK, "a change of a name that must fail succeeds after a kill");
    }
}

/* ---- cursors ---- */

static enum walrus_code take_job(struct task *task)
{
    return service_cursor_take(task->cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, 0, &task->entries,
                               &task->error);
}

static enum walrus_code take_queued_job(struct task *task)
{
    return service_cursor_take_jobs(task->cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, NULL,
                                    &task->entries, NULL, &task->error);
}

static enum walrus_code acknowledge_job(struct task *task)
{
    return service_cursor_acknowledge(task->cursor, 0, 1, &task->error);
}

static void kill_worker_calls(enum walrus_code (*take_one)(struct task *), enum server_stop stop)
{
    struct service_topic *topic = caller_open(caller, caller_new_name());
    struct service_topic *unused = caller_open(caller, caller_new_name());
    struct task take = {take_one, .cursor = caller_open_cursor(topic)};
    struct task finish = {acknowledge_job, .cursor = take.cursor};
    struct service_cursor *closed = caller_open_cursor(unused);
    caller_append(unused, 0);
    MUST(service_cursor_set(closed, 1, &caller_error));
    MUST(service_cursor_close(closed, &caller_error));
    caller_append(topic, 0);
    caller_append(topic, 1);
    kill_during(&take, stop);
    restart();
    task_must_succeed(&take);
    SIM_CHECK(take.entries.count == 1 && take.entries.items[0].sequence == 0, "a repeated take skips a job");
    SIM_CHECK(caller_take(caller_open_cursor(topic)) == 1, "a repeated take gives a job that it does not hold");
    SIM_CHECK(service_cursor_delete(unused, "default", NULL) == WALRUS_OK, "a restart opens a closed handle");
    kill_during(&finish, STOP_NOWHERE);
    restart();
    task_must_succeed(&finish);
}

/* Claims end with the server's process, so the repeat of any take must claim its jobs anew. */
static void kill_every_take(void)
{
    static enum walrus_code (*const takes[MUTATION_KIND_END])(struct task *) = {
        [MUTATION_CURSOR_TAKE] = take_job, [MUTATION_TAKE_JOBS] = take_queued_job};
    for (unsigned kind = MUTATION_APPEND; kind < MUTATION_KIND_END; kind++) {
        /* A consumer's read claims nothing. */
        if (!operation_is_change(kind) || (operation_of(kind)->results & RESULT_ENTRIES) == 0 ||
            kind == MUTATION_CURSOR_READ)
            continue;

        SIM_CHECK(takes[kind] != NULL, "no drill kills the server during '%s'", operation_of(kind)->name);
        kill_worker_calls(takes[kind], STOP_NOWHERE);
        if (sim_percent(50))
            kill_worker_calls(takes[kind], sim_percent(50) ? STOP_BEFORE_CHANGE : STOP_AFTER_CHANGE);
    }
}

static enum walrus_code consume_one(struct task *task)
{
    return service_cursor_read(task->cursor, &(struct walrus_read_limits){.max_entries = 1}, 0, &task->entries,
                               &task->error);
}

static void kill_after_consuming(void)
{
    const char *name = caller_new_name();
    struct caller *leaver = caller_start(server);
    struct service_topic *topic = caller_open(caller, name);
    struct task task = {consume_one, .cursor = caller_open_cursor(topic)};
    (void)caller_open_cursor(caller_open(leaver, name));
    caller_end(leaver);
    caller_append(topic, 0);
    caller_append(topic, 1);
    kill_during(&task, STOP_NOWHERE);
    restart();
    task_must_succeed(&task);
    SIM_CHECK(task.entries.count == 1 && task.entries.items[0].sequence == 0, "a consumer loses an entry in a kill");
    MUST(service_cursor_close(task.cursor, &caller_error));
    SIM_CHECK(service_cursor_delete(topic, "default", NULL) == WALRUS_OK,
              "a restart opens the handle of a client that has left");
}

/* ---- the machine and its files ---- */

static void reboot_during_append(void)
{
    struct caller *revoked = caller_create();
    struct task task = {task_append, .topic = caller_open(caller, caller_new_name())};
    MUST(revoke_credential(&(struct task){.service = caller->service, .name = revoked->credential.name}));
    kill_during(&task, STOP_NOWHERE);
    server_reboot();
    restart();
    SIM_CHECK(task_await(&task) != WALRUS_OK && caller_count(task.topic, 0) == 1,
              "an append is repeated after a restart of the server's machine");
    SIM_CHECK(caller_connect(revoked, server) == WALRUS_E_PERMISSION, "a restart of the machine undoes a revocation");
}

static enum walrus_code read_bytes(struct task *task)
{
    size_t got = 0;
    return service_read_stream(task->topic, NULL, 0, &task->number, sizeof task->number, &got, &task->error);
}

static enum walrus_code read_entries(struct task *task)
{
    return service_read_entries(task->topic, &(struct walrus_position){0},
                                &(struct walrus_read_limits){.max_entries = 1}, &task->entries, &task->error);
}

static enum walrus_code seek_end(struct task *task)
{
    return service_seek_sequence(task->topic, 1, &(struct walrus_position){0}, &task->error);
}

/* The restored log gives the same id to another topic with the same name. */
static void restore_backup(void)
{
    char backup[sizeof server->dir + sizeof ".backup"];
    const char *name = caller_new_name();
    struct service_topic *kept = caller_open(caller, caller_new_name());
    struct walrus_topic_info info;
    (void)snprintf(backup, sizeof backup, "%s.backup", server->dir);
    caller_catch_up(other);
    node_crash(server);
    files_copy_tree(server->dir, backup);
    server_start();
    struct service_topic *lost = caller_open(caller, name);
    struct task calls[] = {{task_append, .topic = lost},
                           {read_bytes, .topic = lost},
                           {read_entries, .topic = lost},
                           {seek_end, .topic = lost}};
    const size_t call_count = sizeof calls / sizeof calls[0];
    caller_append(lost, 0);
    caller_append(kept, 0);
    caller_leave(caller);
    node_crash(server);
    files_remove_tree(server->dir);
    files_copy_tree(backup, server->dir);
    server_start();
    struct service_topic *successor = caller_open(other, name);
    caller_append(successor, 1);
    for (size_t i = 0; i < call_count; i++)
        task_start(&calls[i]);
    sim_sleep_ms(1); /* the calls now wait for a connection */
    caller_return(caller);
    for (size_t i = 0; i < call_count; i++)
        SIM_CHECK(task_await(&calls[i]) != WALRUS_OK, "call %zu of a handle reaches another topic after a restore", i);
    SIM_CHECK(caller_end_of(successor) == 1, "a handle changes another topic after a restore");
    caller_catch_up(caller);
    MUST(service_topic_info_with(kept, &info, READ_STALE, &caller_error));
    SIM_CHECK(info.next_sequence == 0 && !info.deleted, "a client keeps the end that a topic had before a restore");
    caller_append(kept, 1);
}

static void replace_log(void)
{
    struct task task = {create_topic, caller->service, caller_new_name()};
    node_crash(server);
    files_remove_tree(server->dir);
    server_start();
    task_start(&task);
    sim_sleep_ms(REMOTE_CLAIM_MS);
    caller->is_interrupted = true;
    SIM_CHECK(task_await(&task) != WALRUS_OK, "a client writes to another log that has appeared at its address");
}

void drill_restarts(struct sim_node *host, struct caller *admin)
{
    server = host;
    other = admin;
    caller = caller_start(server);
    for (int stop = 0; stop < STOP_KINDS; stop++)
        kill_append((enum server_stop)stop);
    for (int i = 0; i < 2; i++)
        kill_changes_of_name();
    kill_every_take();
    kill_after_consuming();
    kill_append_and_trim();
    reboot_during_append();
    restore_backup();
    replace_log();
}
