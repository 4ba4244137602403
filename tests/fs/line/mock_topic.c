#include "mock_topic.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/fs_state.h"
#include "fs/transport/request.h"
#include "fs/views/file_append.h"
#include "fs/views/kinds.h"
#include "fs/views/line_note.h"
#include "mock_handover.h"
#include "service/base/invariant.h"
#include "service/core/broker.h"

#define NO_ANSWER (-100)
#define SHOWN_BYTES 32U

struct mock_topic mock;

static const _Atomic uint64_t batch_bytes_max = 1;
static struct fs_options options;
static struct fs fs = {.options = &options, .whole_write_bytes = 1 << 20};
static struct open_file file = {.kind = &file_kind_append, .mutex = PTHREAD_MUTEX_INITIALIZER};
static struct request request;
static struct request write_request;
static struct fuse_ctx context;
static int answer;
static char in_flight[sizeof mock.stored];
static struct handover *ledger;
static struct handover *whole_state;
static struct ledger_block block;
static enum mock_kill coming_kill;
static struct line_stamp noted_stamp;
static bool is_dead; /* the handler runs to its end, but changes neither the log nor the ledger */

/* ---- the log ---- */

static void add_entry(char *list, const void *data, size_t length)
{
    size_t used = strlen(list);
    size_t shown = length < SHOWN_BYTES ? length : SHOWN_BYTES;
    INVARIANT(used + shown + 2 <= sizeof mock.stored);
    memcpy(list + used, data, shown);
    memcpy(list + used + shown, "|", 2);
    mock.longest_entry = length > mock.longest_entry ? length : mock.longest_entry;
}

/* The topic has had one entry before the test. */
static uint64_t next_sequence(void)
{
    uint64_t sequence = 1;
    for (const char *at = mock.stored; *at != '\0'; at++) {
        sequence += *at == '|';
    }
    return sequence;
}

static enum walrus_code fail_log(struct walrus_error *error)
{
    enum walrus_code code = mock.is_cluster ? WALRUS_E_TIMED_OUT : WALRUS_E_NO_SPACE;
    mock.has_failed = true;
    if (error != NULL) {
        error->code = code;
        error->system_errno = mock.is_cluster ? ETIMEDOUT : ENOSPC;
        error->message[0] = '\0';
    }
    return code;
}

static enum walrus_code describe(bool fails, struct walrus_topic_info *info, struct walrus_error *error)
{
    if (fails) {
        return fail_log(error);
    }
    *info = (struct walrus_topic_info){.created_ns = 1,
                                       .next_sequence = next_sequence(),
                                       .drops_unfinished = mock.drops_unfinished,
                                       .is_unique = mock.is_unique,
                                       .settings.framing = mock.framing};
    return WALRUS_OK;
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker chooses these names */
#pragma GCC diagnostic ignored "-Wmissing-prototypes"
#pragma GCC diagnostic ignored "-Wunused-parameter"

enum walrus_code __wrap_service_topic_info_with(struct service_topic *topic, struct walrus_topic_info *info,
                                                enum read_mode mode, struct walrus_error *error)
{
    return describe(mock.fails_early, info, error);
}

enum walrus_code __wrap_service_topic_info_awaited(struct service_topic *topic, struct walrus_topic_info *info,
                                                   struct walrus_error *error)
{
    enum walrus_code code = describe((mock.is_cluster && mock.fails) || mock.is_behind, info, error);
    info->next_sequence = mock.fails_early ? 0 : next_sequence();
    return code;
}

/* The first attempt never succeeds, so each request is also tried twice. */
enum walrus_code __wrap_service_append_start(struct service_topic *topic, const struct walrus_slice *entries,
                                             size_t count, unsigned flags, struct walrus_pending *pending,
                                             struct walrus_receipt *receipt, struct walrus_error *error)
{
    if ((flags & WALRUS_NONBLOCK) != 0) {
        return WALRUS_E_WOULD_BLOCK;
    }
    INVARIANT(mock.noted[0] == '\0'); /* a kill would now store the line's start too */
    if (mock.fails && !mock.is_cluster) {
        return fail_log(error);
    }
    in_flight[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        add_entry(mock.is_cluster ? in_flight : mock.stored, entries[i].data, entries[i].length);
    }
    pending->waits = mock.is_cluster;
    return WALRUS_OK;
}

enum walrus_code __wrap_service_append_complete(struct service_topic *topic, const struct walrus_pending *pending,
                                                struct walrus_error *error)
{
    size_t used = strlen(mock.stored);
    if (mock.fails) {
        return fail_log(error);
    }
    INVARIANT(used + strlen(in_flight) < sizeof mock.stored);
    memcpy(mock.stored + used, in_flight, strlen(in_flight) + 1);
    return WALRUS_OK;
}

/* The topic's last batch of this producer, or the unused element after those of the others. */
static struct line_stamp *find_producer(uint64_t id)
{
    struct line_stamp *known = mock.producers;
    for (; known->producer != 0 && known->producer != id; known++) {
        INVARIANT(known + 1 < mock.producers + MOCK_PRODUCERS);
    }
    return known;
}

enum walrus_code __wrap_service_batch_append(struct service_batch *batch, struct walrus_error *error)
{
    const struct line_stamp stamp = {.producer = batch->producer.id, .epoch = batch->producer.epoch};
    struct line_stamp *known = find_producer(stamp.producer);
    INVARIANT(batch->has_producer && batch->count == 1 && batch->producer.first_number == 0);
    if ((batch->flags & WALRUS_NONBLOCK) != 0) {
        return WALRUS_E_WOULD_BLOCK;
    }
    if (mock.fails) {
        return fail_log(error);
    }
    /* Otherwise a kill would now store the line twice. */
    INVARIANT(mock.noted[0] == '\0' || (noted_stamp.producer == stamp.producer && noted_stamp.epoch == stamp.epoch));
    if (known->producer != 0 && stamp.epoch <= known->epoch) {
        return stamp.epoch < known->epoch ? SERVICE_E_FENCED : WALRUS_OK;
    }
    if (!is_dead && coming_kill != MOCK_KILL_BEFORE_APPEND) {
        add_entry(mock.stored, batch->entries->data, batch->entries->length);
        mock.was_durable = (batch->flags & WALRUS_DURABLE) != 0;
        *known = stamp;
    }
    is_dead = coming_kill != MOCK_NO_KILL;
    return WALRUS_OK;
}

enum walrus_code __wrap_refusals_foresee(struct service_topic *topic, uint64_t bytes, unsigned flags,
                                         struct walrus_error *error)
{
    if ((flags & WALRUS_NONBLOCK) != 0) {
        return WALRUS_E_WOULD_BLOCK;
    }
    return mock.fails ? fail_log(error) : WALRUS_OK;
}

enum walrus_code __wrap_service_topic_sync(struct service_topic *topic, struct walrus_error *error)
{
    return WALRUS_OK;
}

const char *__wrap_service_topic_name(const struct service_topic *topic)
{
    return "t";
}

bool __wrap_service_lookups_wait(const struct service *service)
{
    return mock.is_cluster;
}

bool __wrap_service_is_sharded(const struct service *service)
{
    return false;
}

void __wrap_durable_writes_add(struct durable_writes *writes, uint64_t queue, struct request *waiting)
{
    answer = LINE_IN_FLIGHT;
}

/* ---- the note in the data directory ---- */

void __wrap_line_note_store(struct line_note *note, const struct line_facts *facts, struct walrus_slice line,
                            bool has_grown)
{
    const size_t known = has_grown ? note->length : 0;
    INVARIANT(known <= line.length && (known == 0 || note->line_sum == *(const uint8_t *)line.data));
    note->length = line.length;
    note->line_sum = *(const uint8_t *)line.data;
    noted_stamp = facts->stamp;
    (void)snprintf(mock.noted, sizeof mock.noted, "%.*s", (int)line.length, (const char *)line.data);
}

void __wrap_line_note_withdraw(struct line_note *note)
{
    mock.noted[0] = '\0';
}

void __wrap_line_note_drop(struct line_note *note)
{
    *note = (struct line_note){};
    mock.noted[0] = '\0';
}

/* ---- messages ---- */

void __wrap_error_list_add(struct error_list *list, uint64_t time_ns, uint64_t topic_id, uid_t uid, int error_number,
                           const char *text)
{
    mock.note_count++;
    (void)snprintf(mock.last_note, sizeof mock.last_note, "%s", text);
}

void __wrap_fs_note_refusal(const struct request *refused, int error_number, const char *text)
{
    __wrap_error_list_add(NULL, 0, 0, 0, error_number, text);
}

int __wrap_refusal(const struct request *refused, const char *name, int error_number, const char *format, ...)
{
    __wrap_error_list_add(NULL, 0, 0, 0, error_number, format);
    return error_number;
}

int __wrap_fs_errno(const struct fs *mount, const struct walrus_error *error)
{
    mock.note_count++;
    return error->system_errno;
}

void __wrap_report(const char *format, ...)
{
}

/* ---- the kernel ---- */

bool __wrap_requester_read_state(pid_t thread, struct requester_state *state)
{
    mock.proc_reads++;
    errno = mock.hides_processes ? EACCES : ENOENT;
    *state = (struct requester_state){.process = thread - thread % MOCK_THREADS};
    return !mock.hides_processes && (mock.exited & 1U << thread / MOCK_THREADS) == 0;
}

bool __wrap_requester_is_dying(pid_t thread)
{
    return mock.is_killed && thread == mock.exiting;
}

bool __wrap_requester_is_exiting(pid_t thread)
{
    mock.proc_reads++;
    return thread - thread % MOCK_THREADS == mock.exiting;
}

const struct fuse_ctx *__wrap_fuse_req_ctx(fuse_req_t req)
{
    context.pid = ((const struct request *)req)->requester.thread_id;
    return &context;
}

int __wrap_fuse_reply_err(fuse_req_t req, int status)
{
    INVARIANT(answer == NO_ANSWER);
    answer = status;
    return 0;
}

int __wrap_fuse_reply_write(fuse_req_t req, size_t size)
{
    return __wrap_fuse_reply_err(req, 0);
}

/* As with -o revive, the ledger gets a new version unless the handler says that nothing has changed. */
static void store_in_ledger(void)
{
    if (!is_dead) {
        mock_handover_reset(ledger, true);
        file_kind_append.save(&file, ledger);
    }
}

static void store_file(struct open_file *stored)
{
    store_in_ledger();
}

void __wrap_open_file_unlock(struct open_file *locked)
{
    if (!file.kept.is_unchanged) {
        store_in_ledger();
        mock.has_changed_ledger = true;
    }
    file.kept.is_unchanged = false;
    pthread_mutex_unlock(&file.mutex);
}

/* NOLINTEND(bugprone-reserved-identifier) */

static void begin(struct request *begun, struct line_writer writer)
{
    *begun = (struct request){.fs = &fs,
                              .file = &file,
                              .req = (fuse_req_t)begun,
                              .requester.thread_id = writer.thread,
                              .file_info = {.flags = O_WRONLY | O_APPEND, .lock_owner = writer.lock_owner}};
}

static int run(struct request *begun, bool (*handler)(struct request *request, bool may_wait))
{
    answer = NO_ANSWER;
    mock.has_changed_ledger = false;
    if (!handler(begun, false)) {
        INVARIANT(answer == NO_ANSWER);
        bool is_done = handler(begun, true);
        INVARIANT(is_done);
    }
    INVARIANT(answer != NO_ANSWER);
    return answer;
}

void mock_open(void)
{
    if (ledger == NULL) {
        ledger = mock_handover_create();
        whole_state = mock_handover_create();
        budget_init(&fs.budget, &batch_bytes_max);
        bool has_joined = budget_join(&fs.budget, 0, &file.share);
        INVARIANT(has_joined);
    }
    fs.closes_late = mock.closes_late;
    file.kept = (struct kept_file){.block = &block, .store = store_file};
    file.framing = mock.framing;
    file.framing_is_final = true;
    file.drops_unfinished = mock.drops_unfinished;
    file.is_unique = mock.is_unique;
    begin(&request, (struct line_writer){0});
    int status = file_kind_append.open(&request, &file, NULL);
    INVARIANT(status == 0);
    store_in_ledger();
}

static void release(void)
{
    begin(&request, (struct line_writer){0});
    if (!file_append_release(&request, false)) {
        bool is_done = file_append_release(&request, true);
        INVARIANT(is_done);
    }
}

void mock_append_elsewhere(const char *entry)
{
    add_entry(mock.stored, entry, strlen(entry));
}

void mock_killed_last_close(enum mock_kill kill)
{
    coming_kill = kill;
    release();
    coming_kill = MOCK_NO_KILL;
    is_dead = false;
    mock_revive();
}

void mock_last_close(void)
{
    if (!fs.abandoning) {
        release();
    }
    file_kind_append.close(&fs, &file);
    INVARIANT(file.share.bytes == 0);
}

int mock_complete(void)
{
    answer = NO_ANSWER;
    write_request.complete(&write_request);
    return answer;
}

int mock_write(struct line_writer writer, const void *data, size_t length)
{
    begin(&write_request, writer);
    write_request.data = data;
    write_request.size = length;
    file.framing_is_final = !mock.fails_early;
    int status = run(&write_request, file_kind_append.write);
    return status == LINE_IN_FLIGHT && !mock.holds_outcome ? mock_complete() : status;
}

int mock_close(struct line_writer writer)
{
    begin(&request, writer);
    return mock.closes_late ? 0 : run(&request, file_kind_append.flush);
}

int mock_sync(struct line_writer writer)
{
    writer.lock_owner = 0;
    begin(&request, writer);
    return run(&request, file_kind_append.sync);
}

void mock_restore(struct handover *state)
{
    fs.abandoning = true;
    mock_last_close();
    fs.abandoning = false;
    int status = file_kind_append.restore(&fs, &file, NULL, mock_handover_file(state));
    INVARIANT(status == 0);
    store_in_ledger();
}

void mock_restart(void)
{
    mock_handover_reset(whole_state, false);
    file_kind_append.save(&file, whole_state);
    mock_restore(whole_state);
}

void mock_visit_state(void (*visit)(const char *name, uint64_t value))
{
    mock_handover_reset(whole_state, false);
    file_kind_append.save(&file, whole_state);
    mock_handover_visit(whole_state, visit);
    mock_handover_visit(ledger, visit);
}

void mock_revive(void)
{
    mock_restore(ledger);
}

void mock_note_crash(enum line_event_type type, struct line_writer writer, const char *text)
{
    file_append_note_crash(&fs, &file,
                           &(struct line_event){.type = type, .writer = writer, .data = {text, strlen(text)}});
    file.kept.is_unchanged = false;
    store_in_ledger();
}
