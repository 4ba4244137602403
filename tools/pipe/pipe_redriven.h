/*
 * pipe_redriven.h - keeps one result for each line when a pipe starts over.
 *
 * A line that has failed exists several times: as its *original* in the input, as a dead letter, and after a redrive as
 * a *copy* at the end of the input. A copy that fails is the original of another letter. When the pipe starts over,
 * only the oldest of these that is left may run. So this cancels each waiting letter and each copy
 *
 * - whose original is still in the input, or
 * - whose original was in an input that the stage before has replaced.
 *
 * A letter and a copy both name their original by its topic, sequence and time. A letter from before level 9 lacks the
 * time, so an equal line in a topic that was renamed since may or may not be its original. Its copy names only the
 * letter, so the original is also unknown once that is gone, unless the input has lost nothing.
 *
 * A cancelled copy must stay cancelled when its original is freed, because the original may have had another letter
 * since. So the value GROUP.redone (pipe_value.h) lists those copies, each as a line "TOPIC_ID SEQUENCE TIME".
 */
#ifndef WALRUS_TOOLS_PIPE_REDRIVEN_H
#define WALRUS_TOOLS_PIPE_REDRIVEN_H

#include "tools/pipe/pipe_input.h"
#include "tools/pipe/pipe_stage.h"

/*
 * Call it when the cursors are at the start. `replaced_ns` is when the stage before has last replaced the input, or 0.
 * It can be repeated.
 */
[[nodiscard]] enum walrus_code pipe_redriven_cancel(struct pipe_stage *stage, const struct pipe_input *input,
                                                    uint64_t replaced_ns, struct walrus_error *error);

/* Takes the same arguments, and changes nothing. Sets stage->refusal if an original is unknown. */
[[nodiscard]] enum walrus_code pipe_redriven_check(struct pipe_stage *stage, const struct pipe_input *input,
                                                   uint64_t replaced_ns, struct walrus_error *error);

/* Adds the number of copies that the topic has for any group. */
[[nodiscard]] enum walrus_code pipe_redriven_count(struct service_topic *topic, uint64_t *count,
                                                   struct walrus_error *error);

#endif
