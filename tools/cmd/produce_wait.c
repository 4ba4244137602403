#include "tools/cmd/produce_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/array.h"
#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/base/shell_word.h"
#include "service/base/wait_scope.h"
#include "service/core/outcomes.h"
#include "service/parse/binary.h"
#include "tools/cli/output.h"
#include "tools/report/topic_sleep.h"

#define EXIT_JOB_FAILED 1
#define FIRST_PAUSE_US 300U
#define UNWATCHED_US 20000U /* a watch costs a connection and two threads, so a quick job is polled for */
#define POLL_MS_MAX 100U
#define NO_WORKER_NS UINT64_C(3000000000) /* without an answer; then the user is told if the job still lies there */
#define ALONE_POLL_MS 100                 /* on a log that no daemon serves */

struct call {
    uint64_t sequence;
    enum walrus_outcome outcome;
    bool has_answer;
    struct buffer text; /* the answer, or the reason of the failure */
};

struct call_queue {
    struct topic_identity identity; /* it owns the name */
    struct service_topic *topic;    /* NULL while it is closed */
    uint64_t answers_from;
    bool has_more, has_expired;
    struct call *calls; /* ascending */
    size_t count, capacity;
    size_t ended_count, printed_count;
};

static _Noreturn void fail_memory(const struct produce_wait *wait)
{
    exit(cli_error(wait->cli, CLI_UNAVAILABLE, "cannot wait for the jobs: out of memory"));
}

/* ---- asking the log ---- */

static int compare_call(const void *sequence, const void *call)
{
    const uint64_t wanted = *(const uint64_t *)sequence;
    const uint64_t found = ((const struct call *)call)->sequence;

    return (wanted > found) - (wanted < found);
}

static int take_row(const void *any_row, void *context)
{
    const struct outcome_row *row = any_row;
    struct call_queue *queue = context;
    struct call *call = queue->calls + queue->ended_count;

    if (row->kind == ROW_LAST) {
        queue->answers_from = row->first;
        queue->has_more = row->has_more;
        queue->has_expired |= row->has_expired;
    } else if (row->kind == ROW_ANSWER) {
        call = bsearch(&row->first, call, queue->count - queue->ended_count, sizeof(*call), compare_call);
        if (call != NULL && !call->has_answer)
            buffer_append(&call->text, row->text.data, row->text.length);
        if (call != NULL)
            call->has_answer = true;
    } else {
        for (; queue->ended_count < queue->count && call->sequence < row->end; call++, queue->ended_count++) {
            call->outcome = call->has_answer ? WALRUS_SUCCEEDED : row->outcome;
            if (!call->has_answer)
                buffer_append(&call->text, row->text.data, row->text.length);
        }
    }
    return 0;
}

struct group_search {
    char *group;
    char other[WALRUS_NAME_COMPONENT_MAX + 1];
};

static int note_group(const struct walrus_cursor_info *cursor, void *context)
{
    struct group_search *search = context;

    if (cursor->is_reader)
        return 0;
    (void)snprintf(search->group[0] == '\0' ? search->group : search->other, sizeof(search->other), "%s",
                   cursor->group);
    return search->other[0] != '\0';
}

static const char *group_of(const struct produce_wait *wait)
{
    return wait->group[0] != '\0' ? wait->group : "default";
}

static enum walrus_code ask(struct produce_wait *wait, struct call_queue *queue, struct service_topic *topic,
                            struct walrus_error *error)
{
    struct group_search search = {wait->group};
    enum walrus_code code = wait->group[0] == '\0' ? service_cursor_list(topic, note_group, &search, error) : WALRUS_OK;
    struct outcome_request request = {
        .group = group_of(wait), .answers_from = queue->answers_from, .visit = take_row, .context = queue};

    if (search.other[0] != '\0')
        exit(cli_error(wait->cli, CLI_USAGE, "the groups '%s' and '%s' both work on '%s'; choose one with -g%s",
                       wait->group, search.other, queue->identity.name,
                       wait->job_count > 0 ? " (the jobs were appended)" : ""));
    /* The first group may come and answer at any moment, so its answers must not be passed over. */
    if (code != WALRUS_OK || (queue->count > 0 && wait->group[0] == '\0'))
        return code;
    if (queue->ended_count < queue->count)
        request.jobs =
            (struct walrus_run){queue->calls[queue->ended_count].sequence, queue->calls[queue->count - 1].sequence + 1};
    return service_outcomes(topic, &request, error);
}

/* ---- appending ---- */

/* Whether set->info is that of its only topic, which saves a round trip. */
static bool has_info(const struct topic_set *set)
{
    return !set->found.is_directory && set->learnt_ns != 0;
}

static bool is_queue_of(const struct call_queue *queue, const struct walrus_topic_info *info)
{
    return queue->identity.id == info->id && queue->identity.created_ns == info->created_ns;
}

static void refuse_reader(const struct produce_wait *wait, struct service *log)
{
    struct group_rules rules;

    if (service_group_get_rules(log, wait->group, RULE_BIT(GROUP_READER), &rules, READ_STALE, nullptr) == WALRUS_OK &&
        rules.is_reader)
        exit(cli_error(wait->cli, CLI_USAGE,
                       "the group '%s' only reads, so it answers no call; name the workers' group, or run `walrus "
                       "group config --worker %s`",
                       wait->group, SHELL_OPERAND(wait->group)));
}

enum walrus_code produce_wait_prepare(struct produce_wait *wait, const struct topic_set *set, uint32_t partition,
                                      uint32_t *queue, struct walrus_error *error)
{
    struct service_topic *topic = set->topics[partition];
    struct walrus_topic_info info = set->info;
    enum walrus_code code = has_info(set) ? WALRUS_OK : service_topic_info(topic, &info, error);

    if (code != WALRUS_OK)
        return code;
    if (wait->queue_count == 0 && wait->group[0] != '\0')
        refuse_reader(wait, set->found.service);
    for (*queue = 0; *queue < wait->queue_count; ++*queue) {
        if (is_queue_of(&wait->queues[*queue], &info))
            return WALRUS_OK;
    }
    struct call_queue added = {{info.id, info.created_ns, service_topic_name(topic)}, .answers_from = WALRUS_NO_JOB};
    if ((code = ask(wait, &added, topic, error)) != WALRUS_OK)
        return code;
    added.identity.name = strdup(added.identity.name);
    if (added.identity.name == NULL || !ARRAY_RESERVE(&wait->queues, &wait->queue_capacity, wait->queue_count + 1))
        fail_memory(wait);
    wait->queues[wait->queue_count++] = added;
    return WALRUS_OK;
}

void produce_wait_add(struct produce_wait *wait, uint32_t queue, uint64_t sequence, size_t count)
{
    struct call_queue *to = &wait->queues[queue];

    if (sequence == WALRUS_REPEATED || sequence == WALRUS_NOWHERE) {
        cli_note(wait->cli, "cannot wait for a job that '%s' has left out as a repeat", to->identity.name);
        wait->has_failure = true;
        return;
    }
    if (!ARRAY_RESERVE(&to->calls, &to->capacity, to->count + count) ||
        !ARRAY_RESERVE(&wait->order, &wait->order_capacity, wait->job_count + count))
        fail_memory(wait);
    for (size_t i = 0; i < count; i++) {
        to->calls[to->count++] = (struct call){.sequence = sequence + i};
        wait->order[wait->job_count++] = queue;
    }
}

/* ---- waiting ---- */

static void print_call(struct produce_wait *wait, const struct call_queue *queue, struct call *call)
{
    const struct buffer *text = &call->text;
    const bool is_lost = call->outcome == WALRUS_SUCCEEDED && !call->has_answer && queue->has_expired;

    if (text->failed)
        fail_memory(wait);
    if (call->outcome != WALRUS_SUCCEEDED || is_lost) {
        (void)out_flush(&std_out);
        cli_note(wait->cli, "job %" PRIu64 " of '%s' %s%s%.*s", call->sequence, queue->identity.name,
                 is_lost ? "is done, but its answer may have expired" : outcome_text(call->outcome),
                 text->length > 0 ? ": " : "", (int)text->length, text->length > 0 ? text->chars : "");
        wait->has_failure = true;
    } else if (text->length > 0) {
        (void)out_write(&std_out, text->bytes, text->length);
        if (wait->delimiter >= 0 && text->bytes[text->length - 1] != wait->delimiter &&
            !binary_is_likely(text->bytes, text->length))
            (void)out_write(&std_out, &(uint8_t){(uint8_t)wait->delimiter}, 1);
    }
    buffer_free(&call->text);
}

/* A handle on the control socket does not know its topic's id, so service_topic_reopen() cannot be used. */
static enum walrus_code open_queue(struct call_queue *queue, struct service *log, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];

    (void)snprintf(name, sizeof(name), "%s", queue->identity.name);
    for (bool is_located = false;; is_located = true) {
        struct walrus_topic_info info = {0};
        enum walrus_code code = service_topic_open(log, name, 0, NULL, &queue->topic, error);

        if (code == WALRUS_OK)
            code = service_topic_info(queue->topic, &info, error);
        if (code == WALRUS_OK && is_queue_of(queue, &info))
            return code;
        service_topic_close(queue->topic);
        queue->topic = NULL;
        if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND && code != WALRUS_E_NOT_TOPIC)
            return code;
        if (is_located)
            return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", queue->identity.name);
        if ((code = service_topic_locate(log, &queue->identity, name, READ_FRESH, error)) != WALRUS_OK)
            return code;
    }
}

/* Prints jobs until the next one is unfinished. */
static enum walrus_code advance(struct produce_wait *wait, struct look *look, struct walrus_error *error)
{
    enum walrus_code code = look_begin(look, false, error);

    while (code == WALRUS_OK && wait->printed_count < wait->job_count) {
        struct call_queue *queue = &wait->queues[wait->order[wait->printed_count]];

        if (queue->printed_count < queue->ended_count) {
            print_call(wait, queue, &queue->calls[queue->printed_count++]);
            wait->printed_count++;
            continue;
        }
        if (queue->topic == NULL)
            code = open_queue(queue, look->log, error);
        if (code == WALRUS_OK)
            code = ask(wait, queue, queue->topic, error);
        if (queue->printed_count == queue->ended_count && !queue->has_more)
            break;
    }
    (void)out_flush(&std_out);
    return code;
}

static void close_queues(struct produce_wait *wait, struct topic_sleep *sleep)
{
    topic_sleep_unwatch_all(sleep);
    for (size_t i = 0; i < wait->queue_count; i++) {
        service_topic_close(wait->queues[i].topic);
        wait->queues[i].topic = NULL;
    }
}

struct waiting {
    struct wait_scope scope; /* the first member, so that gives_up() finds the rest */
    uint64_t began_ns, until_ns;
    uint64_t patience_ns; /* from began_ns to the next check for a worker */
    bool has_told;
    struct topic_sleep sleep;
};

/* A request to a remote log waits until a node answers. After the timeout, it only waits out a failover. */
static int gives_up(struct wait_scope *scope, uint64_t silent_ms)
{
    return silent_ms > WAIT_FAILOVER_MS && monotonic_ns() >= ((struct waiting *)scope)->until_ns ? ETIMEDOUT : 0;
}

static bool is_check_due(const struct waiting *waiting)
{
    return !waiting->has_told && monotonic_ns() - waiting->began_ns >= waiting->patience_ns;
}

static void find_untaken(const struct service_job *job, void *sequence)
{
    if (job->state == WALRUS_JOB_READY && job->deliveries == 0)
        *(uint64_t *)sequence = job->sequence;
}

/* Looks at the job whose answer comes next. Each check may have to open the log, so they become rarer. */
static void check_for_worker(const struct produce_wait *wait, struct waiting *waiting)
{
    const struct call_queue *queue = &wait->queues[wait->order[wait->printed_count]];
    const uint64_t sequence = queue->calls[queue->printed_count].sequence;
    uint64_t untaken = WALRUS_NO_JOB;
    struct service_job_page page = {.from = sequence, .max_jobs = 1, .visit = find_untaken, .context = &untaken};

    (void)service_jobs_list(queue->topic, group_of(wait), &page, &(struct walrus_error){0});
    waiting->patience_ns *= 2;
    waiting->has_told = untaken == sequence;
    if (untaken == sequence)
        cli_note(wait->cli, "still waiting: no worker has taken job %" PRIu64 " of '%s'", sequence,
                 queue->identity.name);
}

/* Not every back end tells of a finished job, so the pause is always a share of the time so far. */
static void rest(struct produce_wait *wait, struct waiting *waiting, struct look *look, bool has_looked)
{
    const uint64_t waited_us = (monotonic_ns() - waiting->began_ns) / 1000;

    if (!has_looked || !look_is_served(look)) { /* a worker or the next daemon needs the log */
        close_queues(wait, &waiting->sleep);
        (void)look_end(look, &(struct walrus_error){0});
        while (out_idle(&std_out, ALONE_POLL_MS) && monotonic_ns() < wait->until_ns && look_is_same(look) &&
               !(has_looked && is_check_due(waiting))) {
        }
    } else if (waited_us < UNWATCHED_US) {
        (void)usleep((useconds_t)MAX(FIRST_PAUSE_US, waited_us / 3));
    } else {
        topic_sleep_note_look(&waiting->sleep, false);
        (void)topic_sleep_watch(&waiting->sleep, wait->queues[wait->order[wait->printed_count]].topic);
        (void)topic_sleep_wait(&waiting->sleep, (int)MIN(waited_us / 3000, POLL_MS_MAX));
    }
}

/* The command outlasts its daemon, and a cluster without a majority. */
static int await_calls(struct produce_wait *wait, struct waiting *waiting, struct look *look)
{
    for (bool has_looked = true; !out_is_stopped(&std_out);) {
        struct walrus_error error = {0};
        const bool is_late = monotonic_ns() >= wait->until_ns;
        const bool had_looked = has_looked;
        const size_t printed_count = wait->printed_count;

        has_looked = advance(wait, look, &error) == WALRUS_OK;
        const size_t left = wait->job_count - wait->printed_count;
        if (left == 0)
            return wait->has_failure ? EXIT_JOB_FAILED : CLI_OK;
        if (!has_looked && error.code != WALRUS_E_BUSY && !error_is_outage(&error) &&
            (look->log == NULL || !service_is_cut_off(look->log)))
            return cli_fail_group(wait->cli, &error);
        if (is_late)
            return cli_error(wait->cli, CLI_TIMEOUT,
                             "timed out before the %s of %zu %s; `walrus job ls` lists what is unfinished",
                             noun_for(left, "answer", "answers"), left, noun_for(left, "job", "jobs"));
        if (!has_looked && had_looked && error.code != WALRUS_E_BUSY)
            cli_note(wait->cli, "%s; still waiting", error.message);
        if (wait->printed_count > printed_count) {
            waiting->began_ns = monotonic_ns() - (uint64_t)UNWATCHED_US * 1000;
            waiting->patience_ns = NO_WORKER_NS;
        }
        if (has_looked && is_check_due(waiting))
            check_for_worker(wait, waiting);
        rest(wait, waiting, look, has_looked);
    }
    return CLI_BROKEN_PIPE; /* main() reports the error of the output, or ends by the signal */
}

int produce_wait_run(struct produce_wait *wait, struct topic_set *set, struct look *look)
{
    static struct waiting waiting = {.scope.gives_up = gives_up, .patience_ns = NO_WORKER_NS};

    /* A handle through the mount may be open only for writing. */
    for (size_t i = 0; i < wait->queue_count && has_info(set) && !cli_goes_through_mount(); i++) {
        if (is_queue_of(&wait->queues[i], &set->info)) {
            wait->queues[i].topic = set->topics[0];
            set->topics[0] = NULL;
        }
    }
    topic_set_close(set);
    waiting.began_ns = monotonic_ns();
    waiting.until_ns = wait->until_ns;
    waiting.sleep.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    waiting.scope.began_ms = monotonic_ms();
    (void)wait_scope_enter(&waiting.scope);
    const int status = await_calls(wait, &waiting, look);
    close_queues(wait, &waiting.sleep);
    if (waiting.sleep.wake_fd >= 0)
        close(waiting.sleep.wake_fd);
    return status;
}

void produce_wait_free(struct produce_wait *wait)
{
    for (struct call_queue *queue = wait->queues; queue < wait->queues + wait->queue_count; queue++) {
        for (size_t i = queue->printed_count; i < queue->count; i++)
            buffer_free(&queue->calls[i].text);
        free(queue->calls);
        free((char *)queue->identity.name);
    }
    free(wait->queues);
    free(wait->order);
}
