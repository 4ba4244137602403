/*
 * Runs every sequence of up to DEPTH events by two processes that share an open topic: test_sequences DEPTH
 *
 * Each piece of a line is a letter of its own. A model follows what the programs believe that they have written. After
 * the sequence, both finish their lines and write one more. Every entry must then be a whole line, and every line whose
 * writes have succeeded must be stored once. A process that exits is followed by one with the same lock owner,
 * and leaves its unfinished line to whoever writes next.
 *
 * Each new state also meets the last close at once, with up to two kills of the daemon around the append of its line.
 * After each kill, another writer appends an equal line, and both must be stored.
 * After each sequence, the note in the data directory must have the line that a close has promised, and no other.
 * order.py has the model of several open files, and of the other ways to append.
 *
 * The search is breadth first. It does not extend a sequence if an earlier one has reached the same state, in the model
 * and in all that the file saves, apart from the letters and the ids.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mock_topic.h"

#define DEPTH_MAX 10
#define STATES_MAX ((size_t)1 << 18)
#define TEXT_BYTES 32

enum action { PART, END, END_AND_PART, REPEAT, CLOSE, EXIT, SYNC, RESTART, REVIVE, ACTION_COUNT };
enum fate { WORKS, FAILS, FAILS_EARLY, CRASH_BEFORE, CRASH_DURING, CRASH_UNKNOWN, FATE_COUNT };

static const char *const action_names[] = {"writes a part", "ends a line", "ends a line and writes a part",
                                           "repeats",       "closes",      "exits",
                                           "syncs",         "restart",     "revival"};
static const char *const fate_names[] = {
    "", ", log fails", ", refused early", ", crash before it", ", crash during it", ", crash while it is copied"};

struct event {
    unsigned writer;
    enum action action;
    enum fate fate;
};

struct setup {
    bool is_cluster;
    bool drops;
    bool closes_late;
    bool has_threads; /* each call comes from another thread */
};

struct program {
    struct line_writer writer;
    char line[TEXT_BYTES]; /* its accepted pieces */
    bool is_damaged;       /* a piece is missing */
    bool has_closed;
    bool is_owed_error;
    bool is_disowned; /* its last close has failed */
    bool is_orphan;   /* the line is that of the process before it */
    bool is_shared;   /* a crash has failed the other process's write to its line */
    char failed[4];   /* its last write, if that has failed */
    bool failed_ends_line;
};

static struct {
    struct setup setup;
    struct program programs[2];
    pid_t last_process;
    char next_letter;
    char wanted[2 * DEPTH_MAX + 8][TEXT_BYTES];
    size_t wanted_count;
    const struct event *events;
    size_t event_count;
    enum mock_kill kills[2]; /* in the last close */
} model;

struct sequence {
    size_t count;
    struct event events[DEPTH_MAX];
};

static uint64_t fingerprint; /* of the state after the last sequence */
static unsigned long sequence_count;
static unsigned long state_count;

static void check(bool holds, const char *problem)
{
    if (holds) {
        return;
    }
    printf("%s\ncluster %d, drop %d, closes late %d, threads %d\n", problem, model.setup.is_cluster, model.setup.drops,
           model.setup.closes_late, model.setup.has_threads);
    for (size_t i = 0; i < model.event_count; i++) {
        const struct event *event = &model.events[i];
        printf("  %c %s%s\n", 'A' + event->writer, action_names[event->action], fate_names[event->fate]);
    }
    printf("kills in the last close: %d %d\n", model.kills[0], model.kills[1]);
    printf("stored: %s\nwanted: ", mock.stored);
    for (size_t i = 0; i < model.wanted_count; i++) {
        printf("%s|", model.wanted[i]);
    }
    printf("\n");
    exit(1);
}

/* ---- the model ---- */

static size_t count_in(const char *list, const char *entry)
{
    size_t count = 0;
    for (const char *end = NULL; (end = strchr(list, '|')) != NULL; list = end + 1) {
        count += (size_t)(end - list) == strlen(entry) && memcmp(list, entry, strlen(entry)) == 0;
    }
    return count;
}

static bool holds_line(const struct program *program)
{
    return program->line[0] != '\0' && !program->is_damaged && program->failed[0] == '\0';
}

static bool is_between_lines(const struct program *program)
{
    return program->line[0] == '\0' && !program->is_damaged &&
           (program->failed[0] == '\0' || program->failed_ends_line);
}

static void end_line(struct program *program, bool is_wanted)
{
    if (is_wanted && !program->is_damaged && program->line[0] != '\0') {
        memcpy(model.wanted[model.wanted_count++], program->line, TEXT_BYTES);
    }
    program->line[0] = '\0';
    program->is_damaged = false;
}

static void start_process(struct program *program, uint64_t lock_owner)
{
    model.last_process += MOCK_THREADS;
    *program = (struct program){.writer = {.lock_owner = lock_owner, .thread = model.last_process}};
}

/* A program that does not repeat its failed write goes on after those bytes. */
static void give_up_failed_write(struct program *program)
{
    if (program->failed[0] != '\0') {
        end_line(program, false);
        program->is_damaged = !program->failed_ends_line;
        program->failed[0] = '\0';
    }
}

/* Leaves `from` without a line. Each keeps its ids. */
static void pass_line(struct program *from, struct program *to)
{
    const struct line_writer receiver = to->writer;
    *to = *from;
    to->writer = receiver;
    *from = (struct program){.writer = from->writer};
}

/* A write continues the open line of another process. Returns true if it does. */
static bool take_over(struct program *program, struct program *other, const char *text)
{
    bool is_open = holds_line(other) || (other->is_shared && !other->has_closed && !is_between_lines(other));
    if (!is_open || !is_between_lines(program)) {
        return false;
    }
    pass_line(other, program);
    if (strcmp(program->failed, text) != 0) {
        give_up_failed_write(program);
    }
    return true;
}

static void accept_bytes(struct program *program, const char *text)
{
    for (; *text != '\0'; text++) {
        size_t length = strlen(program->line);

        if (*text == '\n') {
            end_line(program, true);
        } else {
            program->line[length] = *text;
            program->line[length + 1] = '\0';
        }
    }
}

/* ---- the events; each returns false if it is impossible, or the same as another ---- */

static int crash_write(struct program *program, const char *text, enum fate fate)
{
    enum line_event_type type = fate == CRASH_UNKNOWN ? LINE_CRASHED_UNKNOWN_WRITE : LINE_CRASHED_WRITE;
    if (fate == CRASH_DURING && model.setup.is_cluster) {
        mock.holds_outcome = true;
        int status = mock_write(program->writer, text, strlen(text));
        mock.holds_outcome = false;
        if (status != LINE_IN_FLIGHT) {
            return 0;
        }
        type = LINE_CRASHED_LATE_WRITE;
    } else if (fate == CRASH_DURING) {
        return 0; /* the same as a crash before it */
    }
    mock_revive();
    mock_note_crash(type, program->writer, text);
    return EIO;
}

static void compose(const struct program *program, enum action action, char text[4])
{
    if (action == REPEAT) {
        memcpy(text, program->failed, sizeof program->failed);
        return;
    }
    text[0] = model.next_letter++;
    if (action != PART) {
        text[1] = '\n';
    }
    if (action == END_AND_PART) {
        text[2] = model.next_letter++;
    }
}

static bool run_write(struct program *program, struct program *other, enum action action, enum fate fate)
{
    char text[4] = "";
    compose(program, action, text);
    /* The rule does not say which of two open lines a new process continues. */
    if (text[0] == '\0' ||
        (program->is_orphan && !is_between_lines(other) && (holds_line(other) || other->is_shared))) {
        return false;
    }
    int status =
        fate >= CRASH_BEFORE ? crash_write(program, text, fate) : mock_write(program->writer, text, strlen(text));
    if (fate != WORKS && status == 0 && !mock.has_failed) {
        return false;
    }
    if (action != REPEAT) {
        give_up_failed_write(program);
    }
    bool took_over = take_over(program, other, text);
    check(fate != WORKS || status == (program->is_owed_error ? EIO : 0), "a write has the wrong result");
    program->has_closed = false;
    program->is_disowned = false;
    const bool keeps_writer = fate >= CRASH_BEFORE && !(fate == CRASH_DURING && model.setup.is_cluster);
    program->is_orphan = program->is_orphan && keeps_writer;
    program->is_shared = program->is_orphan;
    program->is_owed_error = fate == CRASH_UNKNOWN;
    program->is_damaged = program->is_damaged || fate == CRASH_UNKNOWN;
    program->failed[0] = '\0';
    if (status == 0) {
        accept_bytes(program, text);
    } else if (fate != CRASH_UNKNOWN) {
        memcpy(program->failed, text, sizeof text);
        program->failed_ends_line = text[strlen(text) - 1] == '\n';
    }
    if (is_between_lines(program)) { /* the inherited line is gone, so the next one is the program's own */
        program->is_orphan = program->is_shared = false;
    } else if (took_over && keeps_writer) {
        pass_line(program, other);
        other->is_shared = true;
    }
    return true;
}

static int send_close(const struct program *program, bool exits, enum fate fate)
{
    if (fate < CRASH_BEFORE) {
        return mock_close(program->writer);
    }
    mock_revive();
    mock_note_crash(exits ? LINE_CRASHED_EXIT : LINE_CRASHED_CLOSE, program->writer, "");
    return exits ? 0 : EIO;
}

static bool run_close(struct program *program, bool exits, enum fate fate)
{
    pid_t process = program->writer.thread - program->writer.thread % MOCK_THREADS;
    mock.exiting = exits ? process : 0;
    int status = send_close(program, exits, fate);
    bool hears_error = program->is_owed_error && !model.setup.closes_late && !program->is_orphan;
    check(fate != WORKS || status == (hears_error ? EIO : 0), "a close has the wrong result");
    if (!program->is_orphan && !model.setup.closes_late) {
        program->is_owed_error = false;
        program->has_closed = true;
        program->is_disowned = exits && fate != WORKS ? program->is_disowned : status != 0;
    }
    if (exits) {
        struct program left = *program;
        mock.exited |= 1U << process / MOCK_THREADS;
        start_process(program, program->writer.lock_owner);
        if (holds_line(&left) || (left.is_shared && !left.has_closed && !is_between_lines(&left))) {
            pass_line(&left, program);
            program->is_orphan = true;
        }
    }
    return fate != FAILS || mock.has_failed;
}

static bool run_sync(struct program *program, struct program *other)
{
    int status = mock_sync(program->writer);
    bool reports_others = other->is_shared && !other->has_closed;
    bool may_report = reports_others || program->is_owed_error || program->failed[0] != '\0';
    check(status != 0 || !program->is_owed_error, "an fsync hides a failure");
    check(status == 0 || may_report, "an fsync fails without a reason");
    program->is_owed_error = false;
    other->is_owed_error = other->is_owed_error && !reports_others;
    return true;
}

static bool run_event(struct event event)
{
    struct program *program = &model.programs[event.writer];
    program->writer.thread += model.setup.has_threads;
    mock.fails = event.fate == FAILS || event.fate == FAILS_EARLY;
    mock.fails_early = event.fate == FAILS_EARLY;
    mock.has_failed = false;
    mock.note_count = 0;
    switch (event.action) {
    case CLOSE:
    case EXIT:
        return run_close(program, event.action == EXIT, event.fate);
    case SYNC:
        return run_sync(program, &model.programs[!event.writer]);
    case RESTART:
        mock_restart();
        return true;
    case REVIVE:
        mock_revive();
        return true;
    default:
        return run_write(program, &model.programs[!event.writer], event.action, event.fate);
    }
}

/* ---- the search ---- */

static void check_entries(void)
{
    size_t found = model.wanted_count;
    for (size_t i = 0; i < model.wanted_count; i++) {
        const size_t count = count_in(mock.stored, model.wanted[i]);
        size_t wanted_count = 0;
        for (size_t j = 0; j < model.wanted_count; j++) {
            wanted_count += strcmp(model.wanted[i], model.wanted[j]) == 0;
        }
        check(count <= wanted_count, "a line is stored twice");
        check(count == wanted_count, "a line is lost although its writes have succeeded");
    }
    for (const char *at = mock.stored; (at = strchr(at, '|')) != NULL; at++) {
        check(found-- > 0, "an entry is no whole line");
    }
}

/* If both programs hold a line, only the older one has a note. */
static void check_note(void)
{
    bool is_right = mock.noted[0] == '\0';
    size_t held_count = 0;
    size_t promised_count = 0;
    for (size_t i = 0; i < 2; i++) {
        const struct program *program = &model.programs[i];
        const bool is_promised =
            holds_line(program) && program->has_closed && !program->is_disowned && !model.setup.drops;
        held_count += holds_line(program);
        promised_count += is_promised;
        is_right = is_right || (is_promised && strcmp(mock.noted, program->line) == 0);
    }
    check(is_right, "a kill would store a line that no close has promised");
    check(mock.noted[0] != '\0' || promised_count == 0 || promised_count < held_count,
          "a kill would lose a closed line");
}

static void mix(uint64_t value)
{
    fingerprint = (fingerprint ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    fingerprint ^= fingerprint >> 29;
}

/* 0 stays 0, and the ids of processes that have exited are all alike. */
static uint64_t role_of(uint64_t id, bool is_thread)
{
    for (uint64_t i = 0; i < 2; i++) {
        uint64_t thread = (uint64_t)model.programs[i].writer.thread;
        if (id / MOCK_THREADS == thread / MOCK_THREADS) {
            return 2 + 2 * i + (is_thread && id == thread);
        }
    }
    return id != 0;
}

static void mix_field(const char *name, uint64_t value)
{
    bool is_thread = strstr(name, "_thread") != NULL;
    if (strcmp(name, "sample") == 0 || strcmp(name, "line_epoch") == 0) {
        return; /* the first matters only for binary data, and the second counts on from the last sequence */
    }
    if (is_thread || strcmp(name, "line_process") == 0) {
        value = role_of(value, is_thread);
    } else if (strcmp(name, "lock_owner") != 0 && strcmp(name, "last_writer") != 0) {
        value = value != 0;
    }
    mix(value + 1);
}

static void take_fingerprint(void)
{
    fingerprint = 1;
    mock_visit_state(mix_field);
    for (size_t i = 0; i < 2; i++) {
        const struct program *program = &model.programs[i];
        mix(program->line[0] != '\0');
        mix(program->is_damaged);
        mix(program->has_closed);
        mix(program->is_owed_error);
        mix(program->is_shared);
        mix(program->is_disowned);
        mix(program->is_orphan);
        mix(strlen(program->failed));
        mix(program->failed[0] != '\0' && program->failed_ends_line);
    }
}

static void append_equal_lines(void)
{
    for (size_t i = 0; i < 2; i++) {
        if (holds_line(&model.programs[i])) {
            memcpy(model.wanted[model.wanted_count++], model.programs[i].line, TEXT_BYTES);
            mock_append_elsewhere(model.programs[i].line);
        }
    }
}

/* With `go_on`, both programs write two more line ends. Otherwise the last close finds the lines as they are. */
static bool run_sequence(const struct setup *setup, const struct event *events, size_t count, bool go_on)
{
    bool is_new = true;
    model.setup = *setup;
    model.last_process = 0;
    model.next_letter = 'a';
    model.wanted_count = 0;
    model.events = events;
    model.event_count = count;
    start_process(&model.programs[0], 1);
    start_process(&model.programs[1], 2);
    mock = (struct mock_topic){
        .is_cluster = setup->is_cluster, .drops_unfinished = setup->drops, .closes_late = setup->closes_late};
    mock_open();
    for (size_t i = 0; i < count && is_new; i++) {
        is_new = run_event(events[i]);
    }
    if (is_new && go_on) {
        check_note();
        take_fingerprint();
    }
    for (unsigned i = 0; i < 4 && is_new && go_on; i++) {
        (void)run_event((struct event){i % 2, END, WORKS});
    }
    mock.fails = mock.fails_early = false;
    for (size_t i = 0; i < 2 && model.kills[i] != MOCK_NO_KILL; i++) {
        mock_killed_last_close(model.kills[i]);
        append_equal_lines();
    }
    mock_last_close();
    for (size_t i = 0; i < 2; i++) {
        struct program *program = &model.programs[i];
        end_line(program, holds_line(program) && !setup->drops && !program->is_disowned);
    }
    if (is_new) {
        check(mock.noted[0] == '\0', "a note outlives its file");
        check_entries();
    }
    return is_new;
}

static struct {
    uint64_t seen[2 * STATES_MAX]; /* a hash table of fingerprints */
    struct sequence queue[STATES_MAX];
    size_t queued;
} search;

static bool is_possible(const struct setup *setup, const struct event *event)
{
    switch (event->action) {
    case CLOSE:
    case EXIT:
        if (setup->closes_late) {
            return event->action == EXIT && event->fate == WORKS;
        }
        return event->fate <= FAILS || event->fate == CRASH_BEFORE;
    case SYNC:
        return event->fate == WORKS;
    case RESTART:
    case REVIVE:
        return event->writer == 0 && event->fate == WORKS;
    default:
        return event->fate != CRASH_UNKNOWN || event->action == PART;
    }
}

static bool is_first_visit(void)
{
    size_t at = fingerprint % (2 * STATES_MAX);
    while (search.seen[at] != 0 && search.seen[at] != fingerprint) {
        at = (at + 1) % (2 * STATES_MAX);
    }
    bool is_first = search.seen[at] == 0;
    search.seen[at] = fingerprint;
    return is_first;
}

static void close_with_each_kill(const struct setup *setup, const struct sequence *sequence)
{
    static const enum mock_kill kills[][2] = {{MOCK_KILL_BEFORE_APPEND},
                                              {MOCK_KILL_AFTER_APPEND},
                                              {MOCK_KILL_BEFORE_APPEND, MOCK_KILL_AFTER_APPEND},
                                              {MOCK_NO_KILL}}; /* last, because it stays */
    for (size_t i = 0; i < sizeof kills / sizeof kills[0]; i++) {
        memcpy(model.kills, kills[i], sizeof model.kills);
        (void)run_sequence(setup, sequence->events, sequence->count, false);
    }
}

static void extend(const struct setup *setup, struct sequence sequence)
{
    struct event *event = &sequence.events[sequence.count++];
    for (unsigned number = 0; number < 2 * ACTION_COUNT * FATE_COUNT; number++) {
        *event = (struct event){number % 2, number / 2 % ACTION_COUNT, number / 2 / ACTION_COUNT};
        if (!is_possible(setup, event) || !run_sequence(setup, sequence.events, sequence.count, true)) {
            continue;
        }
        sequence_count++;
        if (is_first_visit()) {
            close_with_each_kill(setup, &sequence);
            check(search.queued < STATES_MAX, "too many states");
            search.queue[search.queued++] = sequence;
        }
    }
}

static void search_setup(const struct setup *setup, size_t depth)
{
    memset(search.seen, 0, sizeof search.seen);
    search.queue[0].count = 0;
    search.queued = 1;
    for (size_t next = 0; next < search.queued && search.queue[next].count < depth; next++) {
        extend(setup, search.queue[next]);
    }
    state_count += search.queued;
}

int main(int argc, char **argv)
{
    size_t depth = argc > 1 ? strtoul(argv[1], NULL, 10) : 0;
    if (depth < 1 || depth > DEPTH_MAX) {
        (void)fprintf(stderr, "usage: %s DEPTH, from 1 to %d\n", argv[0], DEPTH_MAX);
        return 2;
    }
    for (unsigned bits = 0; bits < 16; bits++) {
        const struct setup setup = {(bits & 1) != 0, (bits & 2) != 0, (bits & 4) != 0, (bits & 8) != 0};
        if (setup.is_cluster || !setup.closes_late) { /* only a remote mount closes late */
            search_setup(&setup, depth);
        }
    }
    printf("%lu sequences, %lu states\n", sequence_count, state_count);
    return 0;
}
