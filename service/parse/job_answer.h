/* job_answer.h - what a worker says about its job: ack, nack [TIME], extend TIME, snooze TIME or fail [REASON]. */
#ifndef WALRUS_SERVICE_JOB_ANSWER_H
#define WALRUS_SERVICE_JOB_ANSWER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_jobs.h>

enum job_verb { JOB_BLANK, JOB_ACK, JOB_NACK, JOB_EXTEND, JOB_SNOOZE, JOB_FAIL };

struct job_answer {
    enum job_verb verb;
    bool has_time;
    uint32_t time_ms;                   /* rounded up */
    char reason[WALRUS_DETAIL_MAX + 1]; /* of JOB_FAIL; a longer one is cut */
};

/* Parses one answer as words.h reads words. Returns NULL, or a constant phrase that says why the text is invalid. */
const char *job_answer_parse(const void *bytes, size_t length, struct job_answer *answer);

/* The word, such as "ack"; "" for a blank line. */
const char *job_verb_name(enum job_verb verb);

#endif
