#include "fs/callers/consumers/cut_off.h"

#include <ctype.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>

#include "fs/helpers/output_probe.h"
#include "fs/state/caller_kind.h"
#include "fs/transport/request.h"
#include "fs/transport/requester.h"
#include "service/base/buffer.h"
#include "service/base/clock.h"
#include "service/base/escape.h"
#include "service/core/handover.h"

/* The largest pipe that a user can have, and the buffers of the programs at its two ends. */
#define SPAN_BYTES ((uint64_t)1536 << 10)
/* A longer path would not fit into a line of .walrus/errors. */
#define PATH_BYTES_MAX 180
/* GNU tail flushes only before it pauses. One that follows several files can ask many times before that. */
#define PAUSE_MS 200

void cut_off_took(struct cut_off *state, const struct walrus_entry *entries, size_t count, size_t bytes)
{
    uint64_t lowest = UINT64_MAX;
    if (state->end == 0)
        state->first = state->older = state->newer = UINT64_MAX;
    for (size_t i = 0; i < count; i++) {
        lowest = MIN(lowest, entries[i].sequence);
        state->end = MAX(state->end, entries[i].sequence + 1);
    }
    if (state->newer_bytes >= SPAN_BYTES) {
        state->older = state->newer;
        state->newer = UINT64_MAX;
        state->newer_bytes = 0;
    }
    state->first = MIN(state->first, lowest);
    state->latest = lowest;
    state->unwritten = 0;
    state->newer = MIN(state->newer, lowest);
    state->newer_bytes += bytes;
}

static pid_t process_of(pid_t thread_id)
{
    struct requester_state thread;
    return caller_has_threads(thread_id) && requester_read_state(thread_id, &thread) ? thread.process : thread_id;
}

void cut_off_answered(struct cut_off *state, pid_t thread_id)
{
    if (thread_id != 0 && atomic_load_explicit(&state->process, memory_order_relaxed) == 0)
        state->process = process_of(thread_id);
    atomic_store_explicit(&state->reader, thread_id, memory_order_relaxed);
    atomic_store_explicit(&state->answered, thread_id, memory_order_relaxed);
    atomic_store_explicit(&state->may_hold, true, memory_order_relaxed);
    state->at_end_ms = 0;
}

void cut_off_came_back(struct cut_off *state, bool would_wait)
{
    atomic_store_explicit(&state->answered, 0, memory_order_relaxed);
    if (would_wait)
        atomic_store_explicit(&state->may_hold, false, memory_order_relaxed);
}

void cut_off_at_end(struct cut_off *state)
{
    uint64_t now_ms = monotonic_ms();
    if (state->at_end_ms == 0)
        state->at_end_ms = now_ms;
    if (now_ms - state->at_end_ms >= PAUSE_MS)
        state->may_hold = false;
}

void cut_off_gave_back_all(struct cut_off *state)
{
    state->end = 0;
    state->answered = 0;
    state->may_hold = false;
}

void cut_off_note_failure(struct cut_off *state, const struct request *request, bool may_hold_all)
{
    caller_name_of(request->req, state->program, sizeof state->program);
    state->may_hold_all = may_hold_all;
    state->has_failed = true;
}

/* For these programs, exit code 1 means "no match" or "they differ". */
static bool answers_with_1(const struct request *request)
{
    static const char *const names[] = {"grep", "egrep", "fgrep", "rg", "cmp", "diff"};
    char name[16];
    caller_name_of(request->req, name, sizeof name);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0)
            return true;
    }
    return false;
}

static bool is_loss(const struct cut_off *state, const struct request *request, int exit_status)
{
    if (WIFSIGNALED(exit_status))
        return state->may_hold || WTERMSIG(exit_status) == SIGPIPE;
    if (exit_status == 0)
        return false;
    if (state->is_tail) /* it has found its pipe closed, and ignores SIGPIPE */
        return true;
    if (!state->may_hold)
        return false;
    return WEXITSTATUS(exit_status) != 1 || !answers_with_1(request);
}

static void look_at_exit(struct cut_off *state, const struct request *request)
{
    int exit_status = output_probe_exit_status(fuse_req_ctx(request->req)->pid);
    if (!is_loss(state, request, exit_status))
        return;
    /* A program such as zstd keeps much more than a pipe does, and its output is useless after an error. */
    bool was_streaming = state->is_tail || (WIFSIGNALED(exit_status) && WTERMSIG(exit_status) == SIGPIPE);
    cut_off_note_failure(state, request, !was_streaming);
}

/* The thread is gone by the last close, so this is the only moment to look at it. */
bool cut_off_look_at_closer(struct cut_off *state, const struct request *request, bool may_wait)
{
    pid_t thread_id = fuse_req_ctx(request->req)->pid;
    struct requester_state closer;
    if (thread_id == 0 || state->process == 0 || state->has_failed || !requester_read_state(thread_id, &closer))
        return true;
    bool is_exiting = !closer.has_memory;
    if (thread_id == state->answered && !state->is_tail &&
        ((is_exiting && requester_was_killed(thread_id)) || (caller_kinds_of(request->req) & CALLER_READS_ALL) != 0)) {
        cut_off_note_failure(state, request, false);
        return true;
    }
    if (!is_exiting || (closer.process != state->process && thread_id != state->reader))
        return true;
    if (may_wait)
        look_at_exit(state, request);
    return may_wait;
}

static void add_for_shell(struct buffer *text, const char *word)
{
    for (const char *at = word; *at != '\0'; at++) {
        bool is_plain = isalnum((unsigned char)*at) || (unsigned char)*at >= 0x80 || strchr("/._-+:@", *at) != NULL;
        buffer_printf(text, "%s%c", is_plain ? "" : "\\", *at);
    }
}

/* False if no line of .walrus/errors can show the path exactly. */
static bool add_cursor_path(struct buffer *path, const char *group, const char *topic)
{
    buffer_printf(path, ".cursor/");
    if (strcmp(group, "default") != 0) {
        buffer_printf(path, "@");
        add_for_shell(path, group);
        buffer_printf(path, "/");
    }
    add_for_shell(path, topic);
    return !path->failed && path->length <= PATH_BYTES_MAX &&
           escape_plain_length(path->chars, path->length) == path->length;
}

static void add_advice(struct buffer *note, const struct cut_off_facts *facts, uint64_t sequence)
{
    struct buffer path = {0};
    const char *group = facts->group != NULL ? facts->group : "default";
    if (facts->topic == NULL)
        buffer_printf(note, "write that number to the cursor of group '%.100s' on the topic that was %s", group,
                      facts->former_name);
    else if (add_cursor_path(&path, group, facts->topic))
        buffer_printf(note, "run in the mount: echo %" PRIu64 " >%.*s", sequence, (int)path.length, path.chars);
    else
        buffer_printf(note, "write that number to the cursor of group '%.100s' on %s", group, facts->topic);
    buffer_free(&path);
}

bool cut_off_note_is_due(const struct cut_off *state, const struct cut_off_facts *facts)
{
    bool has_stopped_early = state->is_tail ? state->may_hold : facts->is_cat && state->answered != 0;
    return state->end != 0 && (state->has_failed || has_stopped_early || facts->has_unsent_bytes);
}

void cut_off_write_note(const struct cut_off *state, const struct cut_off_facts *facts, struct buffer *note)
{
    const char *program = facts->is_cat ? "cat" : "a reader";
    if (state->is_tail)
        program = "tail";
    if (state->has_failed && state->program[0] != '\0')
        program = state->program;
    uint64_t doubtful = facts->writes_to_file ? state->latest : MIN(state->older, state->newer);
    if (state->has_failed && state->may_hold_all && facts->has_end && !facts->is_cat)
        doubtful = state->first;
    if (state->unwritten != 0)
        doubtful = state->unwritten;
    buffer_printf(note,
                  "%s was cut off after it took entries %" PRIu64 " to %" PRIu64
                  ", and may have lost those from %" PRIu64 " on; to get them again, ",
                  program, state->first, state->end - 1, doubtful);
    add_advice(note, facts, doubtful);
}

void cut_off_save(const struct cut_off *state, struct handover *handover)
{
    if (state->end == 0)
        return;
    handover_put_number(handover, "took_first", state->first);
    handover_put_number(handover, "took_end", state->end);
    handover_put_number(handover, "took_recent", MIN(state->older, state->newer));
    handover_put_number(handover, "answered", (uint64_t)state->answered);
    handover_put_number(handover, "reader_process", (uint64_t)state->process);
    handover_put_number(handover, "may_hold", state->may_hold);
    handover_put_number(handover, "read_by_tail", state->is_tail);
    handover_put_number(handover, "reader_failed", state->has_failed);
}

void cut_off_restore(struct cut_off *state, const struct handover_record *record)
{
    state->first = handover_number(record, "took_first");
    state->end = handover_number(record, "took_end");
    state->latest = state->older = state->newer = handover_number(record, "took_recent");
    state->reader = state->answered = (pid_t)handover_number(record, "answered");
    state->process = (pid_t)handover_number(record, "reader_process");
    state->may_hold = handover_number(record, "may_hold") != 0;
    state->is_tail = handover_number(record, "read_by_tail") != 0;
    state->has_failed = handover_number(record, "reader_failed") != 0;
}
