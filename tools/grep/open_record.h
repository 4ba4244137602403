/*
 * open_record.h - with --records, joins the parts of a record that lies in several chunks.
 *
 * A thread cannot know whether the last record of its chunk is whole, so it leaves that record to the main thread.
 */
#ifndef WALRUS_GREP_OPEN_RECORD_H
#define WALRUS_GREP_OPEN_RECORD_H

#include "tools/grep/results.h"

/* Takes the place of results_add(). It may set the chunk's fault. */
void open_record_add(struct results *results, struct source *source, struct chunk *chunk);

/*
 * Call it when there are no more lines for now. It prints or counts the record if the lines so far select it. A
 * follower may add more, which are then printed too, or may still select it.
 */
[[nodiscard]] enum chunk_fault open_record_flush(struct results *results, struct source *source);

/* Call it when no more lines can belong to the record. */
[[nodiscard]] enum chunk_fault open_record_close(struct results *results, struct source *source);

#endif
