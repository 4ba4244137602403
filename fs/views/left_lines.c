#include "fs/views/left_lines.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/state/open_file.h"
#include "fs/views/close_list.h"
#include "fs/views/line_note.h"
#include "fs/views/line_stamp.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "service/base/wait_scope.h"
#include "service/core/broker.h"
#include "service/core/service.h"

/* Enough for an election. A node that needs longer has no majority. */
static constexpr uint64_t START_WAIT_MS = 3000;

struct left_line {
    struct found_note *found; /* nullptr once it is settled */
    struct open_file file;    /* stands for it in the list of closes */
};

static struct {
    struct service *log;
    struct left_line *lines; /* in the order in which they are appended */
    size_t count;
    pthread_t thread;
    bool has_thread;
    atomic_bool is_stopping;
} left;

static thread_local bool appends_here;

/* ---- one line ---- */

static enum walrus_code append_noted(const struct found_note *found, struct walrus_slice line,
                                     struct walrus_error *error)
{
    const struct line_facts *facts = &found->facts;
    const struct topic_identity wanted = {
        .id = facts->topic_id, .created_ns = facts->topic_created_ns, .name = facts->topic_name};
    struct service_topic *topic = nullptr;
    enum walrus_code code = service_topic_reopen(left.log, &wanted, &topic, READ_FRESH, error);
    if (code == WALRUS_OK) {
        code = line_stamp_append(facts->stamp, topic, line, facts->is_durable ? WALRUS_DURABLE : 0, error);
        service_topic_close(topic);
    }
    return code;
}

static enum walrus_code read_note(const struct found_note *found, void *bytes, struct walrus_error *error)
{
    if (!found->is_current) {
        return service_fail(error, WALRUS_E_RANGE, ESTALE, "the machine has restarted, and the line was not synced");
    }
    const int status = bytes != nullptr ? line_note_read(&found->note, bytes) : ENOMEM;
    if (status != 0) {
        return service_fail(error, status == EBADMSG ? WALRUS_E_RANGE : WALRUS_E_IO, status, "cannot read its note: %s",
                            strerror(status));
    }
    return WALRUS_OK;
}

/* False if it must be tried again, because no majority has answered. */
static bool settle(struct found_note *found)
{
    const struct walrus_slice line = {.data = malloc(found->note.length), .length = found->note.length};
    struct walrus_error error;
    bool lacks_majority = false;
    enum walrus_code code = read_note(found, (void *)line.data, &error);
    if (code == WALRUS_OK) {
        code = append_noted(found, line, &error);
        lacks_majority = service_lookups_wait(left.log) && (code == WALRUS_E_TIMED_OUT || code == WALRUS_E_IO);
    }
    free((void *)line.data);
    if (lacks_majority) {
        return false;
    }
    const bool is_hopeless = code == WALRUS_E_DELETED || code == WALRUS_E_RANGE;
    if (code != WALRUS_OK) {
        report("%s: a crash has left a closed line of %zu bytes, which %s: %s", found->facts.topic_name, line.length,
               is_hopeless ? "may be lost" : "waits for the next start", error.message);
    }
    if (code == WALRUS_OK || is_hopeless) {
        line_note_drop(&found->note);
    }
    return true;
}

/* ---- all lines ---- */

/* A shard without a majority holds up only its own topics. Returns true if all lines are settled. */
static bool settle_each(void)
{
    const struct left_line *stuck = nullptr;
    for (struct left_line *line = left.lines; line < left.lines + left.count && !left.is_stopping; line++) {
        if (line->found == nullptr || (stuck != nullptr && stuck->file.topic_id == line->file.topic_id)) {
            continue;
        }
        if (settle(line->found)) {
            line->found = nullptr;
            close_list_forget(&line->file);
        } else {
            stuck = line;
        }
    }
    return stuck == nullptr;
}

static void *settle_all(void * /*unused*/)
{
    appends_here = true;
    while (!settle_each() && !left.is_stopping) {
        sleep_ms(WAIT_LOOK_MS);
    }
    appends_here = false;
    return nullptr;
}

static int compare_notes(const void *left_note, const void *right_note)
{
    const struct line_facts *a = &((const struct found_note *)left_note)->facts;
    const struct line_facts *b = &((const struct found_note *)right_note)->facts;
    if (a->topic_id != b->topic_id) {
        return a->topic_id < b->topic_id ? -1 : 1;
    }
    return (a->closed_ns > b->closed_ns) - (a->closed_ns < b->closed_ns);
}

void left_lines_start(struct service *log)
{
    size_t count = 0;
    struct found_note *found = line_notes_found(&count);
    if (count == 0) {
        return;
    }
    left.lines = calloc(count, sizeof *left.lines);
    if (left.lines == nullptr) {
        report("a crash has left closed lines, which wait for the next start: %s", strerror(ENOMEM));
        return;
    }
    left.log = log;
    left.count = count;
    left.is_stopping = false;
    qsort(found, count, sizeof *found, compare_notes);
    for (size_t i = 0; i < count; i++) {
        left.lines[i].found = &found[i];
        left.lines[i].file.handle = UINT64_MAX - i; /* no real file has it */
        left.lines[i].file.topic_id = found[i].facts.topic_id;
        close_list_release(&left.lines[i].file);
    }
    left.has_thread = service_lookups_wait(log) && pthread_create(&left.thread, nullptr, settle_all, nullptr) == 0;
    if (left.has_thread) {
        close_list_await(&(struct close_waiter){.topic_id = CLOSE_LIST_ALL_TOPICS,
                                                .last_number = UINT64_MAX,
                                                .began_ms = monotonic_ms(),
                                                .limit_ms = START_WAIT_MS});
    } else {
        (void)settle_all(nullptr);
    }
}

void left_lines_stop(void)
{
    left.is_stopping = true;
    if (left.has_thread) {
        pthread_join(left.thread, nullptr);
    }
    for (size_t i = 0; i < left.count; i++) {
        close_list_forget(&left.lines[i].file);
    }
    free(left.lines);
    left.lines = nullptr;
    left.count = 0;
    left.has_thread = false;
}

bool left_lines_are_appended_here(void)
{
    return appends_here;
}
