#include "tools/report/top_queue.h"

#include <curses.h>
#include <inttypes.h>
#include <string.h>

#include "service/base/escape.h"
#include "service/partitions/partitions.h"
#include "service/jobs/job_json.h"
#include "service/report/queue_workers.h"
#include "tools/report/top_screen.h"

#define JOBS_MAX 100U
#define PAGES_MAX 4U /* of each partition; a page can be empty */

static void end_line(struct top_queue *queue)
{
    buffer_append(&queue->lines, "", 1);
    queue->line_count++;
}

static void add_failure(struct top_queue *queue, const struct walrus_error *error)
{
    buffer_printf(&queue->lines, "  %s", error->message);
    end_line(queue);
}

static void add_summary(struct top_queue *queue, const struct group_report *group)
{
    struct service_cursor_report report = group_report_as_cursor(group);
    struct buffer *text = &queue->lines;
    char age[NUMBER_TEXT_MAX];

    report.topic = queue->topic;
    buffer_printf(text, "%s: ", queue_condition_name(group->condition));
    queue_explain(text, group->condition, &report);
    end_line(queue);
    if (queue_needs_attention(group->condition)) {
        buffer_printf(text, "try: walrus -D");
        advice_add_word(text, queue->log);
        queue_advise(text, group->condition, &report);
        end_line(queue);
    }
    queue->advice_lines = queue->line_count;
    end_line(queue);
    buffer_printf(text,
                  "jobs: %" PRIu64 " ready, %" PRIu64 " held, %" PRIu64 " delayed, %" PRIu64
                  " wait for their key; oldest: %s",
                  queue_ready_jobs(&report), group->queue.in_flight, group->backlog.delayed_entries,
                  group->schedule.waiting_for_key, duration_text(group->backlog.lag_ns, age));
    end_line(queue);
    buffer_printf(text,
                  "so far: %" PRIu64 " acknowledged, %" PRIu64 " failed, %" PRIu64 " cancelled, %" PRIu64 " dead %s",
                  group->activity.acknowledged, group->activity.failed, group->activity.cancelled,
                  group->queue.dead_letters, noun_for(group->queue.dead_letters, "letter", "letters"));
    end_line(queue);
}

static void add_workers(struct top_queue *queue, struct service *log, const struct snapshot_topic *topic,
                        const struct group_report *group)
{
    struct queue_workers workers = {0};
    struct walrus_error error;
    enum walrus_code code = queue_workers_read(&workers, log, queue->topic, queue->group, &error);

    end_line(queue);
    buffer_printf(&queue->lines, "WORKERS%s",
                  workers.count > 0 ? "" : (group->activity.has_kafka_members ? "  Kafka clients" : "  none"));
    end_line(queue);
    for (const struct queue_worker *worker = workers.items; worker != NULL && worker < workers.items + workers.count;
         worker++) {
        buffer_printf(&queue->lines, "  ");
        queue_worker_describe(&queue->lines, &worker->report);
        if (topic->report.partitions > 0 && worker->report.held_entries > 0)
            buffer_printf(&queue->lines, ", in partition %" PRIu32, worker->held_partition);
        end_line(queue);
    }
    if (code != WALRUS_OK)
        add_failure(queue, &error);
    queue_workers_free(&workers);
}

struct job_listing {
    struct top_queue *queue;
    const char *partition; /* with a slash, or empty */
    size_t count;
};

static void add_job(const struct service_job *job, void *context)
{
    struct job_listing *listing = context;
    struct buffer *text = &listing->queue->lines;
    const uint64_t now_ns = realtime_ns();
    char name[48];
    char time[NUMBER_TEXT_MAX];

    (void)snprintf(name, sizeof(name), "%s%" PRIu64, listing->partition, job->sequence);
    buffer_printf(text, "%12s  %-8s %5" PRIu32 " %7s  ", name, job_state_name(job->state), job->deliveries,
                  duration_text(job->due_ns > now_ns ? job->due_ns - now_ns : 0, time));
    if (job->start.length > 0)
        escape_add(text, job->start.data, job->start.length);
    if (job->detail.length > 0) {
        buffer_printf(text, "  (");
        escape_add(text, job->detail.data, job->detail.length);
        buffer_printf(text, ")");
    }
    end_line(listing->queue);
    listing->count++;
}

static enum walrus_code add_jobs_of(struct job_listing *listing, const struct partitions *found, uint32_t index,
                                    struct walrus_error *error)
{
    const size_t most = listing->count + (JOBS_MAX + found->count - 1) / found->count;
    struct service_job_page page = {.visit = add_job, .context = listing};
    struct service_topic *topic = NULL;
    enum walrus_code code = partitions_open(found, index, 0, &topic, error);

    for (unsigned i = 0; code == WALRUS_OK && i < PAGES_MAX && page.from != WALRUS_NO_JOB && listing->count < most;
         i++) {
        page.max_jobs = most - listing->count;
        code = service_jobs_list(topic, listing->queue->group, &page, error);
    }
    service_topic_close(topic);
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static void add_jobs(struct top_queue *queue, struct service *log)
{
    char partition[16] = "";
    struct job_listing listing = {.queue = queue, .partition = partition};
    struct walrus_error error;
    struct partitions found;
    enum walrus_code code = partitions_find(log, queue->topic, &found, &error);

    end_line(queue);
    buffer_printf(&queue->lines, "%-12s  %-8s %5s %7s  %s", "FIRST JOBS", "STATE", "TRIES", "DUE IN", "PAYLOAD");
    end_line(queue);
    for (uint32_t i = 0; code == WALRUS_OK && i < found.count && listing.count < JOBS_MAX; i++) {
        if (found.is_directory)
            (void)snprintf(partition, sizeof(partition), "%" PRIu32 "/", i);
        code = add_jobs_of(&listing, &found, i, &error);
    }
    if (code != WALRUS_OK)
        add_failure(queue, &error);
}

void top_queue_read(struct top_queue *queue, struct service *log, const struct snapshot *snapshot)
{
    const struct snapshot_topic *topic = snapshot_find_topic(snapshot, queue->topic);
    const struct group_report *group = topic != NULL ? snapshot_find_group(topic, queue->group) : NULL;

    buffer_clear(&queue->lines);
    queue->line_count = 0;
    if (group == NULL) {
        buffer_printf(&queue->lines, "this queue is gone");
        end_line(queue);
        return;
    }
    add_summary(queue, group);
    const struct service_cursor_report report = group_report_as_cursor(group);
    if (queue_kind_of(&report) != QUEUE_OF_COPY)
        add_workers(queue, log, topic, group);
    if (group->cursor.lag_entries > 0)
        add_jobs(queue, log);
}

void top_queue_draw(const struct top_queue *queue, size_t first, int y)
{
    const char *line = queue->lines.chars;

    for (size_t i = 0; !queue->lines.failed && i < queue->line_count && y < LINES - 1; i++, line += strlen(line) + 1) {
        if (i >= first && i < queue->advice_lines)
            y = top_wrapped_line(y, line);
        else if (i >= first)
            top_line(y++, "%s", line);
    }
}

void top_queue_free(struct top_queue *queue)
{
    buffer_free(&queue->lines);
    *queue = (struct top_queue){0};
}
