/*
 * pipe_kept.h - the output of pieces that have succeeded after one that has ended the batch.
 *
 * Storing that output would break the order, and dropping it would repeat costly work. So a pipe with -j keeps it as a
 * value (pipe_value.h) until a later batch reaches those entries. Losing the value only makes the pieces run again.
 */
#ifndef WALRUS_TOOLS_PIPE_KEPT_H
#define WALRUS_TOOLS_PIPE_KEPT_H

#include "tools/pipe/pipe_stage.h"

/* Call it when the lanes are open. With `forgets`, the pipe starts again, and deletes what it has kept. */
void pipe_kept_open(struct pipe_stage *stage, bool forgets);

/* Cuts the waiting piece of a new take, and lets those parts succeed whose output is kept. */
void pipe_kept_apply(struct pipe_stage *stage, struct piece *piece);

/* The entries of the largest piece that is kept for the lane, or 0. A take must be able to cover it. */
uint64_t pipe_kept_largest(const struct pipe_stage *stage);

/* Call it at the end of each batch, with the pieces that are not settled. */
void pipe_kept_save(struct pipe_stage *stage, const struct piece *pieces);

#endif
