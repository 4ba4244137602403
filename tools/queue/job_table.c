#include "tools/queue/job_table.h"

#include <inttypes.h>
#include <string.h>

#include "service/base/clock.h"
#include "service/base/escape.h"
#include "service/jobs/job_json.h"

#define KEY_COLUMNS 16
#define DETAIL_COLUMNS 52

void job_table_print_heading(const struct topic_part *part)
{
    out_printf(&std_out, "%s%10s %-*s %-7s %10s %-*s %s\n", part->is_partition ? "PARTITION " : "", "SEQUENCE",
               KEY_COLUMNS, "KEY", "STATE", "DELIVERIES", DETAIL_COLUMNS, "DETAIL", "PAYLOAD");
}

static void add_holder(struct buffer *text, const struct service_job *job)
{
    uint64_t now_ns = realtime_ns();
    char time[TIME_TEXT_MAX];
    char age[NUMBER_TEXT_MAX];

    if (job->worker.pid != 0) {
        buffer_printf(text, "pid %" PRIu32 " on ", job->worker.pid);
        escape_add(text, job->worker.machine, strlen(job->worker.machine));
    } else {
        buffer_printf(text, "unknown worker");
    }
    buffer_printf(text, " since %.19sZ", time_text(job->taken_ns, time));
    if (now_ns > job->taken_ns)
        buffer_printf(text, " (%s)", duration_text(now_ns - job->taken_ns, age));
    if (job->due_ns != 0)
        buffer_printf(text, ", times out %.19sZ", time_text(job->due_ns, time));
}

static void add_part(struct buffer *text, const char *before, struct walrus_slice part)
{
    if (part.length == 0)
        return;
    buffer_printf(text, "%s", before);
    escape_add(text, part.data, part.length);
}

static void add_failure(struct buffer *text, const struct service_job *job)
{
    add_part(text, text->length > 0 ? ", from " : "from ", job->failed_topic);
    add_part(text, ", failed in ", job->failed_group);
    add_part(text, ": ", job->detail.length > 0 ? job->detail : job->reason);
}

static void add_detail(struct buffer *text, const struct service_job *job)
{
    char time[TIME_TEXT_MAX];

    if (job->state == WALRUS_JOB_HELD)
        add_holder(text, job);
    else if (job->due_ns != 0)
        buffer_printf(text, "due %.19sZ", time_text(job->due_ns, time));
    if (job->waits_for != WALRUS_NO_JOB)
        buffer_printf(text, "%swaits for job %" PRIu64, text->length > 0 ? ", " : "", job->waits_for);
    add_failure(text, job);
}

/* Prints and empties the text. */
static void print_cell(struct buffer *text, int columns)
{
    if (text->length == 0)
        out_printf(&std_out, "%-*s ", columns, "-");
    else
        out_printf(&std_out, "%-*.*s ", columns, (int)text->length, text->chars);
    buffer_clear(text);
}

void job_table_print_row(const struct topic_part *part, const struct service_job *job)
{
    struct buffer text = {0};

    if (part->is_partition)
        out_printf(&std_out, "%9" PRIu32 " ", part->index);
    out_printf(&std_out, "%10" PRIu64 " ", job->sequence);
    if (job->key.length > 0)
        escape_add(&text, job->key.data, job->key.length);
    print_cell(&text, KEY_COLUMNS);
    out_printf(&std_out, "%-7s %10" PRIu32 " ", job_state_name(job->state), job->deliveries);
    add_detail(&text, job);
    print_cell(&text, DETAIL_COLUMNS);
    if (job->is_unreadable)
        buffer_printf(&text, "(damaged or trimmed)");
    else if (job->start.length > 0)
        escape_add(&text, job->start.data, job->start.length);
    buffer_printf(&text, "%s\n", job->length > job->start.length ? "..." : "");
    out_write(&std_out, text.bytes, text.length);
    buffer_free(&text);
}
