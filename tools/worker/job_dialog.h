/*
 * job_dialog.h - gives lines to a coprocess, and counts its answers.
 *
 * A coprocess is a command that stays up from job to job, and prints one line for each line that it reads. So only the
 * count says which line an answer belongs to, and when the job is done. The thread of job_run() makes these calls,
 * except where one says otherwise.
 */
#ifndef WALRUS_TOOLS_JOB_DIALOG_H
#define WALRUS_TOOLS_JOB_DIALOG_H

#include <pthread.h>

#include <walrus/walrus.h>

#include "tools/worker/job_input.h"
#include "tools/worker/job_output.h"

#define COPROCESS_EXCESS                                                                                               \
    "the command has printed a line that answers none; with --coprocess it must print exactly one for each, and "      \
    "anything else to standard error. If that line has shifted results that are stored, repair them with --redo"

/* A new process gets its first line in steps, so that a greeting cannot pass for the answer and shift all others. */
enum dialog_phase : uint8_t {
    DIALOG_FLOWING,
    DIALOG_FIRST_BYTE, /* what it has printed by the time that it has read this byte answers no line */
    DIALOG_FIRST_LINE  /* a greeting that it has not flushed comes together with this answer */
};

/* Zero-initialize. */
struct job_dialog {
    bool is_open;
    int fd; /* to the command's standard input */
    char delimiter;
    enum dialog_phase phase;
    struct walrus_slice text; /* of this job */
    size_t sent_bytes;
    size_t asked;         /* its lines; 0 for a command that is no coprocess */
    pthread_mutex_t lock; /* for the rest, and for the bytes of the output */
    size_t answered;
    size_t taken;        /* of those */
    size_t answer_bytes; /* at the start of the output, of the answers that are not taken */
    bool has_excess;     /* the command has printed something that answers no line */
};

/* For a new process, on the worker's thread. Returns 0 or an errno. */
int job_dialog_open(struct job_dialog *dialog, struct job_input *input);

/* The command then reads the end of its input. */
void job_dialog_close(struct job_dialog *dialog);

/* For each job, on the worker's thread. False if the text does not have `count` whole lines. */
[[nodiscard]] bool job_dialog_ask(struct job_dialog *dialog, struct walrus_slice text, size_t count, char delimiter);

/* Writes as much as the phase allows and the pipe takes. Returns whether more waits for room in the pipe. */
bool job_dialog_send(struct job_dialog *dialog, struct job_output *output);

/* Reads what the command has printed. Returns whether there was anything. */
bool job_dialog_receive(struct job_dialog *dialog, struct job_output *output);

/* The bytes that were sent, and that the command has not read. */
size_t job_dialog_unread_bytes(const struct job_dialog *dialog);

/* Moves the new answers that are not empty to `answers`, and returns how many lines they answer. For any thread. */
size_t job_dialog_take(struct job_dialog *dialog, struct job_output *output, struct buffer *answers);

/* The first line that has no answer. */
struct walrus_slice job_dialog_open_line(const struct job_dialog *dialog);

#endif
