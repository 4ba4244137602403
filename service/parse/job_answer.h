/* job_answer.h - what a worker says about its job: ack, nack, nack TIME or extend TIME. */
#ifndef WALRUS_SERVICE_JOB_ANSWER_H
#define WALRUS_SERVICE_JOB_ANSWER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum job_verb { JOB_BLANK, JOB_ACK, JOB_NACK, JOB_EXTEND };

struct job_answer {
    enum job_verb verb;
    bool has_time;
    uint32_t time_ms; /* rounded up */
};

/* Parses one answer as words.h reads words. Returns NULL, or a constant phrase that says why the text is invalid. */
const char *job_answer_parse(const void *bytes, size_t length, struct job_answer *answer);

/* "ack", "nack" or "extend"; "" for a blank line. */
const char *job_verb_name(enum job_verb verb);

#endif
