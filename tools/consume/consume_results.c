#include "tools/consume/consume_results.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/base/invariant.h"
#include "service/base/shell_word.h"
#include "service/core/result_list.h"

#define OUTPUT_WAIT_MS 3000U
#define OUTPUT_POLL_MS 20

static enum walrus_code limit_rights(const struct intake *intake, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (const struct feed_topic *topic = feed_first(intake_feed(intake)); code == WALRUS_OK && topic != NULL;
         topic = feed_after(topic)) {
        struct lane *first = feed_lane(topic, 0);

        if (feed_width(topic) > 0 && (code = feed_open_lane(first, error)) == WALRUS_OK && first->topic != NULL)
            code = output_topic_limit_rights(intake_options(intake)->output, intake_log(intake), first->topic, error);
    }
    return code;
}

/* A new one gets NUL framing from an input that has it, because the command will then print that too. */
int consume_open_output(struct intake *intake)
{
    const struct consume_options *options = intake_options(intake);
    struct walrus_topic_info info = {0};
    struct walrus_error error = {0};

    options->output->attributes = cli_new_attributes();
    enum walrus_code code = limit_rights(intake, &error);
    if (code == WALRUS_OK && intake_first_topic(intake) != NULL)
        code = service_topic_info(intake_first_topic(intake), &info, &error);
    const bool is_nul =
        info.settings.framing == WALRUS_FRAMING_NUL && options->printing.format == NULL && !options->cli->json;
    if (code == WALRUS_OK)
        code = output_topic_open(options->output, intake_log(intake), is_nul ? WALRUS_FRAMING_NUL : WALRUS_FRAMING_LINE,
                                 &error);
    return code == WALRUS_OK ? CLI_OK : intake_fail_other(intake, &error);
}

enum walrus_code consume_settle(struct intake *intake, int *status, struct job_source *source, struct walrus_run run,
                                enum consumer_outcome outcome, const char *why, struct walrus_error *error)
{
    enum walrus_code code;

    do
        code = job_source_settle(source, run, outcome, why, error);
    while (intake_repeats(intake, TROUBLE_OUTAGE, code, error));
    /* On a full disk the jobs after it must go on, because only they can free space. */
    if (code == WALRUS_OK || contact_trouble_of(intake_contact(intake), error) != TROUBLE_FULL_DISK ||
        outcome != CONSUMER_DEAD_LETTER || !job_source_postpone_letter(source, run.first, error))
        return code;
    if (!intake_options(intake)->follow && *status == CLI_OK)
        *status = CLI_IO;
    return WALRUS_OK;
}

/* Someone may have given the topic partitions since it was opened. Returns true if so. */
static bool follow_split(struct output_topic *output, struct service *log)
{
    struct topic_set set = {0};
    struct walrus_error error;
    bool is_split = !output->set.found.is_directory &&
                    topic_set_open(&set, log, output->name, 0, NULL, &error) == WALRUS_OK && set.found.is_directory;

    topic_set_close(is_split ? &output->set : &set);
    if (is_split)
        output->set = set;
    return is_split;
}

/* Results go to the name, which a rotation leaves free for a moment. Waits, and returns true to try again. */
static bool awaits_output(const struct intake *intake, enum walrus_code code, uint64_t *until_ms)
{
    if (code != WALRUS_E_NOT_FOUND || !intake_options(intake)->follow)
        return false;
    *until_ms = *until_ms != 0 ? *until_ms : monotonic_ms() + OUTPUT_WAIT_MS;
    return monotonic_ms() < *until_ms && out_idle(&std_out, OUTPUT_POLL_MS);
}

/* A cluster below level 9 refuses text, and stores nothing. Returns true to try again. */
static bool gives_up_text(struct output_topic *output, enum walrus_code code)
{
    return code == WALRUS_E_INVALID && output->result_count > 0 && output->more_lines > 0 &&
           output_topic_cut_text(output);
}

enum walrus_code consume_store_results(struct intake *intake, struct job_source *source, struct walrus_run run,
                                       bool *is_lost, bool *is_certain, struct walrus_error *error)
{
    struct output_topic *output = intake_options(intake)->output;
    enum walrus_code code;
    uint64_t until_ms = 0;

    do {
        *is_certain = !source->is_repeat;
        code = output_topic_route(output, error);
        INVARIANT(output->result_count + output->extra_count <= output->result_capacity);
        memcpy(output->results + output->result_count, output->extras, output->extra_count * sizeof(*output->extras));
        if (code == WALRUS_OK)
            code = job_source_finish(source, run, output->results, output->result_count + output->extra_count, is_lost,
                                     error);
    } while (intake_repeats(intake, TROUBLE_OUTAGE | TROUBLE_FULL_DISK, code, error) ||
             awaits_output(intake, code, &until_ms) || gives_up_text(output, code) ||
             (code != WALRUS_OK && output->name != NULL && !intake_is_out_of_reach(intake, error) &&
              follow_split(output, source->service)));
    output->extra_count = 0;
    if (code == WALRUS_OK)
        contact_note_success(intake_contact(intake), TROUBLE_FULL_DISK);
    return code;
}

bool consume_explain_verdict(const struct output_topic *output, enum output_verdict verdict, char why[JOB_WHY_MAX])
{
    if (verdict == OUTPUT_TOO_MANY_LINES)
        (void)snprintf(why, JOB_WHY_MAX, "the command printed more than the limit of %u lines", RESULTS_MAX);
    else if (verdict == OUTPUT_INVALID_KEY)
        (void)snprintf(why, JOB_WHY_MAX, "a result cannot have its key: %.200s", output->refusal.message);
    else
        (void)snprintf(
            why, JOB_WHY_MAX,
            "the command printed binary data, which a topic of lines would damage; while the topic is empty, "
            "run `walrus topic config %.300s framing=write`",
            SHELL_OPERAND(output->name));
    /* A command such as gzip prints its format for every job, so dead letters would not help. */
    return verdict == OUTPUT_BINARY_FILE;
}

bool consume_explain_size(enum walrus_code code, const struct walrus_error *error, char why[JOB_WHY_MAX])
{
    if (code != WALRUS_E_TOO_LARGE && (code != WALRUS_E_TOO_MANY || error->system_errno == EDQUOT))
        return false;
    (void)snprintf(why, JOB_WHY_MAX, "its output is too large: %.200s", error->message);
    return true;
}
