/*
 * walrus job wait - returns when a group has finished some jobs.
 *
 * Each look lists the first unfinished job of one partition. A listing makes the next finished job wake the topic's
 * watches (walrus_jobs.h), so the command sleeps in between. It has no cursor handle, and so is no worker.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/outage.h"
#include "service/base/shell_word.h"
#include "service/base/wait_scope.h"
#include "service/consumer/topic_users.h"
#include "service/core/outcomes.h"
#include "service/parse/words.h"
#include "tools/cli/progress.h"
#include "tools/cli/shared_options.h"
#include "tools/report/look.h"
#include "tools/report/topic_sleep.h"

#define REST_MS 10 /* between two looks, however fast the jobs finish */
#define POLL_MS 50
#define ALONE_POLL_MS 200 /* on a log that no daemon serves */
#define PROGRESS_MS 500U  /* a report takes time for each job that waits */
#define EXIT_JOB_FAILED 1

/* One partition, the plain topic, or a topic that had the name before. */
struct awaited_part {
    struct chain_link *link;
    uint32_t index;              /* in the link's set */
    struct service_topic *topic; /* NULL while it is closed, or not created */
    uint64_t from;               /* the awaited jobs before it are finished */
    uint64_t end;                /* of the topic at the start */
    uint64_t unfinished;         /* by the last report; too low if later jobs have overtaken the awaited ones */
    uint64_t dead_letters;       /* the group's total, by that report */
};

struct job_wait {
    struct wait_scope scope; /* the first member, so that gives_up() finds the rest */
    struct cli *cli;
    const char *group;
    bool has_group;
    uint64_t until_ns; /* on the monotonic clock */
    uint64_t *named;   /* the sequences of the command line, ascending; without any, all jobs are awaited */
    size_t named_count;
    size_t named_done;
    size_t named_judged; /* of those that are done */
    uint64_t failures;   /* of those that are judged */

    struct look look;
    struct name_chain chain; /* each link that is awaited owns a struct topic_set */
    struct topic_sleep sleep;
    struct progress progress;
    struct awaited_part *parts; /* those of the newest link come last */
    uint32_t part_count;        /* at the start */
    uint32_t parts_done;
    uint64_t dead_letters; /* since the start, or else among the named jobs */
    uint64_t reported_ms;
};

static int compare_sequences(const void *one, const void *other)
{
    return (*(const uint64_t *)one > *(const uint64_t *)other) - (*(const uint64_t *)one < *(const uint64_t *)other);
}

static void parse_sequences(struct job_wait *wait, struct argp_state *state)
{
    char **words = wait->cli->arguments + 1;

    wait->named_count = wait->cli->argument_count - 1;
    wait->named = calloc(wait->named_count, sizeof(*wait->named));
    if (wait->named == NULL)
        exit(cli_error(wait->cli, CLI_UNAVAILABLE, "out of memory"));
    for (size_t i = 0; i < wait->named_count; i++) {
        if (!cli_parse_u64(words[i], &wait->named[i]))
            argp_error(state, "invalid SEQUENCE '%s': expected a number from `walrus job ls`", words[i]);
    }
    qsort(wait->named, wait->named_count, sizeof(*wait->named), compare_sequences);
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct job_wait *wait = state->input;

    switch (key) {
    case 'g':
        wait->group = word_group(argument);
        wait->has_group = true;
        return 0;
    case CLI_KEY_PRIVATE:
        wait->until_ns = monotonic_ns() +
                         cli_duration_option(state, "--timeout", argument, 0, INT64_MAX, "a time such as 30s or 2h");
        return 0;
    case ARGP_KEY_END:
        if (wait->cli->argument_count > 1)
            parse_sequences(wait, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* ---- asking the log ---- */

/* A request to a remote log waits until a node answers. After the timeout, it only waits out a failover. */
static int gives_up(struct wait_scope *scope, uint64_t silent_ms)
{
    return silent_ms > WAIT_FAILOVER_MS && monotonic_ns() >= ((struct job_wait *)scope)->until_ns ? ETIMEDOUT : 0;
}

static enum walrus_code fail_deleted(const struct job_wait *wait, struct walrus_error *error)
{
    return service_fail(error, WALRUS_E_DELETED, 0, "topic '%s' was deleted", wait->chain.name);
}

static enum walrus_code open_part(const struct job_wait *wait, struct awaited_part *part, struct walrus_error *error)
{
    struct topic_set *set = part->link->own;
    enum walrus_code code =
        set->found.count == 0 ? topic_set_open_link(set, part->link, wait->look.log, error) : WALRUS_OK;

    if (code == WALRUS_OK && !link_is_skipped(part->link))
        code = topic_set_read(set, part->index, error);
    part->topic = set->topics[part->index];
    return code;
}

static void note_job(const struct service_job *job, void *sequence)
{
    *(uint64_t *)sequence = job->sequence;
}

/* The first unfinished job from `from` on, or WALRUS_NO_JOB. */
static enum walrus_code find_job(const struct job_wait *wait, struct service_topic *topic, uint64_t from,
                                 uint64_t *found, struct walrus_error *error)
{
    struct service_job_page page = {.from = from, .max_jobs = 1, .visit = note_job, .context = found};
    enum walrus_code code = WALRUS_OK;

    *found = WALRUS_NO_JOB;
    while (code == WALRUS_OK && *found == WALRUS_NO_JOB && page.from != WALRUS_NO_JOB)
        code = service_jobs_list(topic, wait->group, &page, error);
    return code;
}

static int judge_named(const void *any_row, void *context)
{
    const struct outcome_row *row = any_row;
    struct job_wait *wait = context;

    for (;
         row->kind == ROW_ENDED && wait->named_judged < wait->named_done && wait->named[wait->named_judged] < row->end;
         wait->named_judged++) {
        const uint64_t *sequence = &wait->named[wait->named_judged];

        if (row->outcome == WALRUS_SUCCEEDED || (sequence > wait->named && sequence[-1] == *sequence))
            continue;
        wait->failures++;
        wait->dead_letters += row->outcome == WALRUS_BECAME_LETTER;
        progress_hide(&wait->progress);
        cli_note(wait->cli, "job %" PRIu64 " of '%s' %s%s%.*s", *sequence, wait->chain.name, outcome_text(row->outcome),
                 row->text.length > 0 ? ": " : "", (int)row->text.length,
                 row->text.length > 0 ? (const char *)row->text.data : "");
    }
    return 0;
}

/* A job that a move of the cursor has brought back is awaited again. */
static enum walrus_code judge_done(struct job_wait *wait, struct awaited_part *part, struct walrus_error *error)
{
    while (wait->named_judged < wait->named_done) {
        const size_t judged = wait->named_judged;
        const struct outcome_request request = {wait->group,
                                                {wait->named[judged], wait->named[wait->named_done - 1] + 1},
                                                OUTCOMES_WITHOUT_ANSWERS,
                                                judge_named,
                                                wait};
        enum walrus_code code = service_outcomes(part->topic, &request, error);

        if (wait->named_judged == judged) {
            wait->named_done = judged;
            part->from = wait->named[judged];
            return code;
        }
    }
    return WALRUS_OK;
}

/* Moves part->from to the first awaited job that is unfinished, or to part->end. */
static enum walrus_code advance(struct job_wait *wait, uint32_t index, struct walrus_error *error)
{
    struct awaited_part *part = &wait->parts[index];
    struct walrus_topic_info info = {.deleted = true};
    uint64_t found = WALRUS_NO_JOB;

    if (part->from == part->end && wait->named_judged == wait->named_count)
        return WALRUS_OK;
    enum walrus_code code = open_part(wait, part, error);
    if (code == WALRUS_OK && part->topic != NULL)
        code = service_topic_info(part->topic, &info, error);
    /* Workers go on with a renamed topic after its deletion, while undo has it. */
    if (code == WALRUS_OK && info.deleted)
        (void)chain_update(&wait->chain, wait->look.log, &(struct walrus_error){0});
    if (code == WALRUS_OK && info.deleted && (part->topic == NULL || !link_is_listed(part->link)))
        return fail_deleted(wait, error);
    while (code == WALRUS_OK && part->from < part->end && part->from != found &&
           (code = find_job(wait, part->topic, part->from, &found, error)) == WALRUS_OK) {
        part->from = MIN(found, part->end);
        while (wait->named_done < wait->named_count && wait->named[wait->named_done] < part->from)
            wait->named_done++;
        if (wait->named_count > 0)
            part->from = wait->named_done < wait->named_count ? wait->named[wait->named_done] : part->end;
    }
    return code == WALRUS_OK ? judge_done(wait, part, error) : code;
}

static enum walrus_code report_part(struct job_wait *wait, struct awaited_part *part, struct service_topic *topic,
                                    struct walrus_error *error)
{
    struct service_cursor_report report;
    enum walrus_code code = service_cursor_find(topic, wait->group, &report, error);

    part->unfinished = wait->named_count > 0 ? wait->named_count - wait->named_done : part->end - part->from;
    if (code != WALRUS_OK)
        return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code; /* without a cursor, every entry is a job */
    if (wait->named_count == 0)
        wait->dead_letters += report.queue.dead_letters - MIN(part->dead_letters, report.queue.dead_letters);
    part->dead_letters = report.queue.dead_letters;
    uint64_t later = report.next_sequence - MIN(part->end, report.next_sequence);
    if (wait->named_count == 0)
        part->unfinished = MIN(part->unfinished, report.cursor.lag_entries - MIN(later, report.cursor.lag_entries));
    for (size_t i = wait->named_done; code == WALRUS_OK && i < wait->named_count; i++) {
        uint64_t found;

        code = find_job(wait, topic, wait->named[i], &found, error);
        part->unfinished -= found != wait->named[i];
    }
    return code;
}

/* Updates the numbers of unfinished jobs and of dead letters. */
static enum walrus_code report_parts(struct job_wait *wait, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < wait->part_count; i++) {
        code = open_part(wait, &wait->parts[i], error);
        if (code == WALRUS_OK && wait->parts[i].topic != NULL)
            code = report_part(wait, &wait->parts[i], wait->parts[i].topic, error);
    }
    wait->reported_ms = monotonic_ms();
    return code;
}

static uint64_t count_unfinished(const struct job_wait *wait)
{
    uint64_t count = 0;

    for (uint32_t i = wait->parts_done; i < wait->part_count; i++)
        count += wait->parts[i].unfinished;
    return count;
}

static void close_topic(struct job_wait *wait)
{
    topic_sleep_unwatch_all(&wait->sleep);
    for (struct chain_link *link = wait->chain.links; link != NULL; link = link->next) {
        if (link->own != NULL)
            topic_set_close(link->own);
    }
}

/* The wait is over once parts_done has reached part_count. */
static enum walrus_code look(struct job_wait *wait, struct walrus_error *error)
{
    enum walrus_code code = look_begin(&wait->look, false, error);
    uint32_t index = wait->parts_done;

    for (; code == WALRUS_OK && index < wait->part_count; index++) {
        code = advance(wait, index, error);
        if (wait->parts[index].from < wait->parts[index].end)
            break;
        topic_sleep_unwatch_all(&wait->sleep);
    }
    bool is_last = index == wait->part_count || monotonic_ns() >= wait->until_ns;
    if (code == WALRUS_OK && (is_last || (wait->progress.visible && monotonic_ms() >= wait->reported_ms + PROGRESS_MS)))
        code = report_parts(wait, error);
    if (code == WALRUS_OK)
        wait->parts_done = index;
    return code;
}

/* ---- the command ---- */

/* Either would make the command wait without end. Returns an exit code. */
static int check_group(const struct job_wait *wait)
{
    struct walrus_error error = {0};
    struct group_rules rules;

    if (service_group_get_rules(wait->look.log, wait->group, RULE_BIT(GROUP_PAUSED), &rules, READ_FRESH, &error) !=
        WALRUS_OK)
        return cli_fail_group(wait->cli, &error);
    if (rules.is_paused)
        cli_note(wait->cli, "group '%s' is paused, so no job starts; `walrus group resume %s` ends that", wait->group,
                 SHELL_OPERAND(wait->group));
    struct service_topic *topic = wait->parts[wait->part_count - 1].topic;
    if (wait->has_group || topic == NULL)
        return CLI_OK;
    const struct topic_users users = topic_users_find(topic, wait->group);
    if (topic_users_are_others(&users))
        cli_note(wait->cli, "waiting for group 'default', which has not used this topic; did you mean -g %s?",
                 SHELL_WORD(users.other));
    return CLI_OK;
}

static enum walrus_code add_parts(struct job_wait *wait, struct chain_link *link, struct walrus_error *error)
{
    struct topic_set *set = link->own;
    enum walrus_code code = topic_set_open_link(set, link, wait->look.log, error);
    struct awaited_part *parts = reallocarray(wait->parts, wait->part_count + set->found.count + 1, sizeof(*parts));

    if (parts == NULL)
        return service_fail_memory(error, "wait for jobs");
    wait->parts = parts;
    for (uint32_t i = 0; code == WALRUS_OK && i < set->found.count; i++) {
        struct walrus_topic_info info = {0};

        code = topic_set_read(set, i, error);
        if (code == WALRUS_OK && set->topics[i] != NULL)
            code = service_topic_info(set->topics[i], &info, error);
        parts[wait->part_count++] =
            (struct awaited_part){link, i, set->topics[i], info.first_sequence, info.next_sequence};
    }
    return code;
}

/* Sequences mean the newest topic of the name. Without them, what the group has left in earlier ones counts too. */
static enum walrus_code find_parts(struct job_wait *wait, struct walrus_error *error)
{
    enum walrus_code code = chain_update(&wait->chain, wait->look.log, error);
    struct chain_link *link;

    for (link = wait->chain.links; code == WALRUS_OK && link != NULL; link = link->next) {
        const bool is_awaited = link->next == NULL || (wait->named_count == 0 && !link->row.is_finished);

        if (is_awaited && (link->own = calloc(1, sizeof(struct topic_set))) == NULL)
            code = service_fail_memory(error, "wait for jobs");
    }
    /* An open can change the order of the list. */
    for (link = wait->chain.links; code == WALRUS_OK && link != NULL;) {
        if (link->own == NULL || link_is_skipped(link) || ((struct topic_set *)link->own)->found.count > 0) {
            link = link->next;
        } else {
            code = add_parts(wait, link, error);
            link = wait->chain.links;
        }
    }
    return code == WALRUS_OK && wait->part_count == 0 ? fail_deleted(wait, error) : code;
}

/* Finds out which jobs to wait for. Returns an exit code. */
static int begin(struct job_wait *wait)
{
    const char *name = wait->chain.name;
    struct walrus_error error = {0};
    enum walrus_code code = find_parts(wait, &error);

    if (code != WALRUS_OK || report_parts(wait, &error) != WALRUS_OK)
        return topic_set_fail(wait->cli, &error);
    if (wait->named_count > 0 && wait->parts[0].link->row.is_partitioned)
        return cli_error(wait->cli, CLI_USAGE, "each partition of '%s' has its own sequences; name one, such as '%s/0'",
                         name, name);
    if (wait->named_count > 0 && wait->named[wait->named_count - 1] >= wait->parts[0].end)
        return cli_error(wait->cli, CLI_NO_INPUT, "'%s' has no entry %" PRIu64 " yet", name,
                         wait->named[wait->named_count - 1]);
    if (wait->named_count > 0)
        wait->parts[0].from = wait->named[0];
    wait->dead_letters = 0;
    return check_group(wait);
}

static int limit_ms(const struct job_wait *wait, int ms)
{
    return (int)MIN((uint64_t)ms, (wait->until_ns - MIN(monotonic_ns(), wait->until_ns)) / 1000000U + 1);
}

/* Without a daemon, the command lets go of the log, so that a worker can have it. */
static void rest(struct job_wait *wait, bool has_looked)
{
    if (!has_looked || !look_is_served(&wait->look)) {
        close_topic(wait);
        (void)look_end(&wait->look, &(struct walrus_error){0});
        while (out_idle(&std_out, limit_ms(wait, ALONE_POLL_MS)) && monotonic_ns() < wait->until_ns &&
               look_is_same(&wait->look)) {
        }
        return;
    }
    bool is_watched = topic_sleep_watch(&wait->sleep, wait->parts[wait->parts_done].topic);
    int ms = is_watched ? topic_sleep_length_ms(&wait->sleep, POLL_MS) : POLL_MS;
    if (out_idle(&std_out, REST_MS))
        (void)topic_sleep_wait(&wait->sleep, limit_ms(wait, ms));
}

/* Returns CLI_OK when the jobs are finished. The command outlasts its daemon, and a cluster without a majority. */
static int await_jobs(struct job_wait *wait)
{
    bool has_looked = true;

    while (cli_stop_signal() == 0) {
        struct walrus_error error = {0};
        bool is_late = monotonic_ns() >= wait->until_ns;
        const bool had_looked = has_looked;

        has_looked = look(wait, &error) == WALRUS_OK;
        if (wait->parts_done == wait->part_count)
            return CLI_OK;
        if (!has_looked)
            progress_hide(&wait->progress);
        if (!has_looked && error.code != WALRUS_E_BUSY && !error_is_outage(&error) &&
            (wait->look.log == NULL || !service_is_cut_off(wait->look.log)))
            return cli_fail_group(wait->cli, &error);
        is_late |= !has_looked && monotonic_ns() >= wait->until_ns;
        if (!has_looked && had_looked && error.code != WALRUS_E_BUSY && cli_stop_signal() == 0)
            cli_note(wait->cli, "%s%s", error.message, is_late ? "" : "; still waiting");
        if (is_late)
            break;
        progress_update(&wait->progress, wait->progress.total - MIN(count_unfinished(wait), wait->progress.total));
        topic_sleep_note_look(&wait->sleep, true);
        rest(wait, has_looked);
    }
    return CLI_TIMEOUT; /* after a signal, main() ends by it */
}

static int report(const struct job_wait *wait, int status)
{
    const char *name = wait->chain.name;
    const uint64_t unfinished = status == CLI_OK ? 0 : MAX(count_unfinished(wait), 1);

    if (wait->cli->json)
        out_json(&std_out, json_pack("{s:o, s:o, s:o, s:o}", "topic", json_name(name), "group", json_name(wait->group),
                                     "unfinished", json_u64(unfinished), "dead_letters", json_u64(wait->dead_letters)));
    if (wait->dead_letters > 0 && wait->named_count == 0)
        cli_note(wait->cli, "%" PRIu64 " %s of '%s' became %s", wait->dead_letters,
                 noun_for(wait->dead_letters, "job", "jobs"), name,
                 noun_for(wait->dead_letters, "a dead letter", "dead letters"));
    if (status != CLI_OK)
        return cli_error(wait->cli, status, "timed out with %" PRIu64 " unfinished %s; `walrus job ls` lists them",
                         unfinished, noun_for(unfinished, "job", "jobs"));
    return wait->dead_letters + wait->failures > 0 ? EXIT_JOB_FAILED : CLI_OK;
}

static int wait_on_log(struct job_wait *wait)
{
    int status = cli_check_topic_name(wait->cli, wait->chain.name);

    if (status != CLI_OK || (status = begin(wait)) != CLI_OK)
        return status;
    cli_catch_signals();
    progress_begin(&wait->progress, "jobs finished", false, count_unfinished(wait));
    std_out.fd = -1; /* the wait prints nothing, so it goes on if the output is closed */
    status = await_jobs(wait);
    std_out.fd = STDOUT_FILENO;
    progress_end(&wait->progress);
    return (status == CLI_OK || status == CLI_TIMEOUT) && cli_stop_signal() == 0 ? report(wait, status) : status;
}

static int run_job_wait(struct cli *cli, int argc, char **argv)
{
    static struct job_wait wait = {.scope.gives_up = gives_up, .group = "default", .until_ns = UINT64_MAX};

    wait.cli = cli;
    cli_parse(cli, argc, argv, &wait);
    cli->only_reads = true;
    wait.look.cli = cli;
    wait.chain = (struct name_chain){.name = cli->arguments[0], .group = wait.group};
    wait.sleep.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    wait.scope.began_ms = monotonic_ms();
    (void)wait_scope_enter(&wait.scope);
    int status = cli_open_log(cli, false, &wait.look.log);
    if (status == CLI_OK)
        status = wait_on_log(&wait);
    close_topic(&wait);
    (void)look_end(&wait.look, &(struct walrus_error){0});
    if (wait.sleep.wake_fd >= 0)
        close(wait.sleep.wake_fd);
    for (struct chain_link *link = wait.chain.links; link != NULL; link = link->next)
        free(link->own);
    chain_free(&wait.chain);
    free(wait.parts);
    free(wait.named);
    return status;
}

static const struct argp_option options[] = {
    GROUP_OPTION, {"timeout", CLI_KEY_PRIVATE, "TIME", 0, "give up after TIME, with exit code 124", 0}, {0}};

const struct command cmd_job_wait = {
    .name = "job wait",
    .summary = "wait until jobs are finished",
    .parse = parse,
    .arguments = "TOPIC [SEQUENCE...]",
    .arguments_min = 1,
    .arguments_max = COMMAND_ARGUMENTS_ANY,
    .doc = "Waits until a group has finished the jobs with these sequences, or else all jobs that TOPIC has now. A job "
           "is finished once it is acknowledged, cancelled, removed or a dead letter. A terminal shows the progress.\v"
           "With sequences, the exit code is 0 if all of these jobs have succeeded, and otherwise 1, also if they "
           "ended before the wait. Without sequences, it is 1 if any job of TOPIC became a dead letter of the group "
           "during the wait. It is 124 after --timeout. In a partitioned topic, sequences need a partition "
           "such as TOPIC/0. Without a daemon, start the wait before the workers, which keep the log locked.\n"
           "--json: one object: topic, group, unfinished, dead_letters.",
    .options = options,
    .run = run_job_wait,
};
