/* queue_condition.h - one word for the state of a queue, which is a group's jobs in one topic, and what helps. */
#ifndef WALRUS_SERVICE_QUEUE_CONDITION_H
#define WALRUS_SERVICE_QUEUE_CONDITION_H

#include "service/base/buffer.h"
#include "service/core/service.h"

/* If several apply, the last one counts. */
enum queue_condition {
    QUEUE_IDLE,
    QUEUE_WAITING, /* all of its jobs are due later, or are dead letters */
    QUEUE_WORKING,
    QUEUE_LIMITED, /* by its group's --max-running or --rate */
    QUEUE_BEHIND,  /* its workers are too slow */
    QUEUE_FAILING,
    QUEUE_STUCK,
    QUEUE_NO_WORKERS,
    QUEUE_PAUSED,
    QUEUE_CONDITION_COUNT
};

/* What takes the entries. A pipe and a copy are known by the name of their group. */
enum queue_kind { QUEUE_OF_WORKERS, QUEUE_OF_KAFKA, QUEUE_OF_PIPE, QUEUE_OF_COPY };

enum queue_kind queue_kind_of(const struct service_cursor_report *report);

enum queue_condition queue_condition_of(const struct service_cursor_report *report);

const char *queue_condition_name(enum queue_condition condition);

static inline bool queue_needs_attention(enum queue_condition condition)
{
    return condition >= QUEUE_BEHIND;
}

/* The jobs that a worker could take now. */
uint64_t queue_ready_jobs(const struct service_cursor_report *report);

/* Adds a sentence without a full stop. It names nothing, and has no text from a job. */
void queue_explain(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report);

/*
 * Adds the arguments of the walrus command that helps, if the queue needs attention. The command has no placeholder, so
 * that it works when pasted, and it takes no entry.
 */
void queue_advise(struct buffer *text, enum queue_condition condition, const struct service_cursor_report *report);

/* These add a space, and the word quoted for a shell. An operand is the command's last word. */
void advice_add_word(struct buffer *text, const char *word);
void advice_add_operand(struct buffer *text, const char *word);

/* Adds `job ls` for a queue. Each of the options begins with a space. */
void advice_add_job_list(struct buffer *text, const char *options, const char *group, const char *topic);

#endif
