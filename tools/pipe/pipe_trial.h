/*
 * pipe_trial.h - extra runs of a new command, whose output is never stored.
 *
 * A filter that handles each line by itself prints the same for two pieces of input, whether it gets them together or
 * apart. The trial tests that for these pieces:
 *
 * - the lines before the batch, and the batch. This is the cut that the pipe has really made;
 * - the halves of the batch, and again of the first half that gives output, down to one line. One of these cuts parts a
 *   match from its context;
 * - a piece and the same lines in reverse order, which shows a filter that sorts or drops repeats;
 * - the first line that gives output, and then the lines before it, which stand in for a context that is yet to come;
 * - many copies of that line, which show a filter that stops after some matches.
 *
 * A difference counts only if it repeats. If a filter prints other bytes in each run, as with the time, only its
 * numbers of lines are compared. If those vary too, it passes.
 */
#ifndef WALRUS_TOOLS_PIPE_TRIAL_H
#define WALRUS_TOOLS_PIPE_TRIAL_H

#include "tools/pipe/pipe_stage.h"

/*
 * Judges grep by its options. Returns the option that makes it depend on other lines, or NULL. Clears *needs_trial if
 * all options are known to be harmless.
 */
const char *pipe_judge_grep(const struct job_command *command, bool *needs_trial);

/* Says why the command is refused, and what to do. Returns the exit code. */
int pipe_refuse_filter(const struct pipe_stage *stage, const char *reason);

/* For a batch that has succeeded. After false, its outcome is another one, and nothing may be stored. */
bool pipe_try_batch(struct pipe_stage *stage, struct worker_slot *slot);

/*
 * For a line that has failed: whether the command succeeds with a later one. *later_count gets the number of those, and
 * *end the topic's next sequence.
 */
bool pipe_probe_later_lines(struct pipe_stage *stage, struct worker_slot *slot, uint64_t *later_count, uint64_t *end);

#endif
