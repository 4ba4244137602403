/*
 * job_dialog.h - gives lines to a coprocess, and counts its answers.
 *
 * A coprocess is a command that stays up from job to job, and prints one line for each line that it reads. So only the
 * count says which line an answer belongs to, and when the job is done. The thread of job_run() makes these calls,
 * except where one says otherwise.
 *
 * An extra line would shift all later answers, so the command gets its lines in *steps*. After a step it gets one more
 * byte. A command that goes line by line reads that byte only when it has printed all that it will for the step, so the
 * count is then exact, and only then do the answers count. No byte follows a job's last line, which is therefore a step
 * of its own. A command that reads the byte before it has answered *reads ahead*, and gets no more steps.
 */
#ifndef WALRUS_TOOLS_JOB_DIALOG_H
#define WALRUS_TOOLS_JOB_DIALOG_H

#include <pthread.h>

#include <walrus/walrus.h>

#include "tools/worker/job_input.h"
#include "tools/worker/job_output.h"

#define COPROCESS_EXCESS                                                                                               \
    "the command has printed a line that answers none; with --coprocess it must print exactly one for each, and "      \
    "anything else to standard error. If that line was stored in place of a result, repair it with --redo"

enum dialog_phase : uint8_t {
    DIALOG_FLOWING,  /* the rest of the job is sent, and its answers count as they come */
    DIALOG_STEP,     /* the command has yet to read all lines of the step */
    DIALOG_NEXT_BYTE /* it has yet to read the byte after them */
};

/* Zero-initialize. */
struct job_dialog {
    bool is_open;
    int fd; /* to the command's standard input */
    char delimiter;
    bool has_answered; /* this process, for any job */
    bool reads_ahead;
    size_t step_bytes; /* that the next step should have */
    uint64_t step_began_ns;
    struct walrus_slice text; /* of this job */
    size_t sent_bytes;
    size_t step_start, step_end; /* in the text */
    size_t given;                /* the lines before that end */
    size_t asked;                /* its lines; 0 for a command that is no coprocess */
    pthread_mutex_t lock;        /* for the rest, and for the bytes of the output */
    enum dialog_phase phase;
    size_t answered;
    size_t proved;       /* of those, by the end of a step */
    size_t taken;        /* likewise */
    size_t answer_bytes; /* at the start of the output, of the answers that are not taken */
    size_t proved_bytes; /* of those */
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

/*
 * Moves the new answers that are not empty to `answers`, and returns how many lines they answer. For any thread.
 * With `has_ended`, the command prints no more, so the answers of an unfinished step count too.
 */
size_t job_dialog_take(struct job_dialog *dialog, struct job_output *output, struct buffer *answers, bool has_ended);

/* The first line that has no answer. */
struct walrus_slice job_dialog_open_line(const struct job_dialog *dialog);

#endif
