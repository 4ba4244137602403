#include "service/report/topic_trouble.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/clock.h"
#include "service/core/copy.h"
#include "service/report/queue_condition.h"

#define MANY_IDS ((uint64_t)WALRUS_UNIQUE_IDS_MAX / 10 * 8)

constexpr uint64_t SILENT_AFTER_NS = 60'000'000'000;

void topic_troubles_merge(struct topic_troubles *sum, const struct topic_troubles *partition)
{
    for (int trouble = 0; trouble < TROUBLE_COUNT; trouble++)
        sum->has[trouble] |= partition->has[trouble];
    if (partition->refusal_errno != 0)
        sum->refusal_errno = partition->refusal_errno;
    sum->ids = MAX(sum->ids, partition->ids);
    sum->heard_ns = MAX(sum->heard_ns, partition->heard_ns);
    sum->is_rotation |= partition->is_rotation;
    sum->letters += partition->letters;
}

struct topic_troubles topic_troubles_of(const struct service_topic_report *report)
{
    const uint64_t ids = report->ids_have_expired ? 0 : report->unique.ids;

    return (struct topic_troubles){
        .has = {[TROUBLE_DAMAGED] = report->info.damages > 0,
                [TROUBLE_REFUSING] = report->info.refuses_appends || report->refusal_errno != 0,
                [TROUBLE_MANY_IDS] = ids >= MANY_IDS,
                [TROUBLE_DEAD_LETTERS] = report->waiting_letters > 0,
                [TROUBLE_NO_WORKER] = report->awaits_worker},
        .refusal_errno = report->info.refuses_appends ? EIO : report->refusal_errno,
        .is_rotation = report->is_rotation,
        .ids = ids,
        .letters = report->waiting_letters};
}

void topic_troubles_add_source(struct topic_troubles *troubles, const char *name,
                               const struct service_topic_report *report)
{
    const struct walrus_topic_info *info = &report->info;

    if (info->next_sequence == 0 || !copy_is_record(name))
        return;
    const bool has_follower = info->next_offset > 0 && !report->ends_with_single_run;
    troubles->heard_ns = info->appended_ns;
    troubles->has[TROUBLE_SILENT] = has_follower && info->appended_ns + SILENT_AFTER_NS < realtime_ns();
}

const char *source_of_record(const char *name, char source[WALRUS_NAME_MAX + 1])
{
    const char *slash = strrchr(name, '/');
    const char *host = basename(name) + strlen(COPY_RECORD_PREFIX);
    const char *end = strrchr(name, '.');
    const char *part = memchr(host, COPY_RECORD_PART, (size_t)(end - host));
    const char *start = slash != nullptr ? name : host;
    const char *host_end = part != nullptr ? part : end;
    const int bytes = (int)((slash != nullptr ? slash : host_end) - start);

    if (part != nullptr)
        (void)snprintf(source, WALRUS_NAME_MAX + 1, "%.*s (%.*s)", bytes, start, (int)(end - part - 1), part + 1);
    else
        (void)snprintf(source, WALRUS_NAME_MAX + 1, "%.*s", bytes, start);
    return source;
}

enum topic_trouble topic_troubles_worst(const struct topic_troubles *troubles)
{
    enum topic_trouble trouble = 0;

    while (trouble < TROUBLE_COUNT && !troubles->has[trouble])
        trouble++;
    return trouble;
}

const char *topic_trouble_name(enum topic_trouble trouble)
{
    static const char *const names[TROUBLE_COUNT] = {
        [TROUBLE_DAMAGED] = "damaged",         [TROUBLE_REFUSING] = "refuses appends",
        [TROUBLE_MANY_IDS] = "many ids",       [TROUBLE_DEAD_LETTERS] = "dead letters",
        [TROUBLE_NO_WORKER] = "no worker yet", [TROUBLE_SILENT] = "silent"};

    return names[trouble];
}

static const char *cause_of_refusal(const struct topic_troubles *troubles)
{
    if (troubles->refusal_errno == ENOSPC)
        return "the disk is full";
    if (troubles->refusal_errno != EDQUOT)
        return "the disk has failed, or files of the log are lost";
    return troubles->has[TROUBLE_MANY_IDS] ? "it has reached its limit of ids" : "a quota is used up";
}

void topic_trouble_explain(struct buffer *text, enum topic_trouble trouble, const struct topic_troubles *troubles)
{
    if (trouble == TROUBLE_DAMAGED)
        buffer_printf(text, "has entries that cannot be read; stop the daemon, and run walrus check");
    else if (trouble == TROUBLE_REFUSING)
        buffer_printf(text, "refuses appends, because %s", cause_of_refusal(troubles));
    else if (trouble == TROUBLE_MANY_IDS)
        buffer_printf(text,
                      "uses %" PRIu64 "%% of its limit of ids, at which appends fail; shorten its setting 'unique'",
                      troubles->ids * 100 / WALRUS_UNIQUE_IDS_MAX);
    else if (trouble == TROUBLE_NO_WORKER && troubles->is_rotation)
        buffer_printf(text,
                      "was rotated before its first worker, which would skip these jobs; set the group's cursor to "
                      "their start, and then start the worker");
    else if (trouble == TROUBLE_NO_WORKER)
        buffer_printf(text, "has jobs that wait for a first worker; start the program that works on them");
    else if (trouble == TROUBLE_SILENT)
        buffer_printf(text,
                      "has been silent for %" PRIu64
                      " min; check that machine and its walrus copy, or remove its .record topic if it is retired",
                      (realtime_ns() - troubles->heard_ns) / SILENT_AFTER_NS);
    else
        buffer_printf(text, "has %" PRIu64 " dead %s; redrive or cancel %s", troubles->letters,
                      troubles->letters == 1 ? "letter" : "letters", troubles->letters == 1 ? "it" : "them");
}

void topic_trouble_advise(struct buffer *text, enum topic_trouble trouble, const struct topic_troubles *troubles,
                          const char *topic)
{
    if (trouble == TROUBLE_REFUSING && troubles->refusal_errno == ENOSPC) {
        buffer_printf(text, " stat --space");
    } else if (trouble == TROUBLE_NO_WORKER && troubles->is_rotation) {
        buffer_printf(text, " cursor set");
        advice_add_operand(text, topic);
        buffer_printf(text, " start");
    } else {
        buffer_printf(text,
                      trouble == TROUBLE_DEAD_LETTERS || trouble == TROUBLE_NO_WORKER ? " job ls" : " topic info");
        advice_add_operand(text, topic);
    }
}
