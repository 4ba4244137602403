#include "fs/callers/consumers/tail_output.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/state/open_file.h"

/* Together they cover the longest round of uutils (take_hooks.c), and the output buffers of the others. */
#define MARKS 2048U
#define MARK_SPAN_BYTES 160U
/* The counts include a header or an error message, which must not pass for entries. */
#define MESSAGE_BYTES 256U

bool tail_output_needs_look(const struct tail_output *output, const struct open_file *file, uint64_t position)
{
    if (output->thread_id != file->tail.thread_id)
        return true;
    /* The other tails exit when a write fails. */
    bool has_printed_round = file->tail.events != TAIL_POLLS && position == file->tail.round_start;
    return output->has_counts && has_printed_round && position != output->last.position;
}

static void begin(struct tail_output *output, struct open_file *file, uint64_t position, bool may_hold)
{
    tail_output_fini(output, file);
    *output = (struct tail_output){.thread_id = file->tail.thread_id,
                                   .counts_fd = output_probe_open_counts(file->tail.thread_id),
                                   .began_empty = !may_hold,
                                   .first.position = position};
    output->has_counts = output->counts_fd >= 0;
    if (output->has_counts && !output_probe_read_counts(output->counts_fd, &output->first.counts))
        tail_output_fini(output, file);
    output->last = output->first;
    /* What a tail has written to a pipe can still be lost with the pipe's reader. */
    if (output->has_counts && output_probe_is_file(output->thread_id) &&
        budget_take(&file->share, MARKS * sizeof *output->marks))
        output->marks = malloc(MARKS * sizeof *output->marks);
}

void tail_output_look(struct tail_output *output, struct open_file *file, uint64_t position, bool may_hold)
{
    const struct output_counts before = output->last.counts;
    if (output->thread_id != file->tail.thread_id) {
        begin(output, file, position, may_hold);
        return;
    }
    output->last.position = position;
    if (!output_probe_read_counts(output->counts_fd, &output->last.counts))
        return;
    const struct output_counts *now = &output->last.counts;
    output->is_broken = now->write_count > before.write_count && now->written_bytes == before.written_bytes;
}

void tail_output_took(struct tail_output *output, uint64_t position, uint64_t sequence)
{
    if (output->marks == NULL)
        return;
    struct tail_mark *last = &output->marks[(output->mark_count - 1) % MARKS];
    if (output->mark_count > 0 && position - last->position < MARK_SPAN_BYTES)
        last->lowest = MIN(last->lowest, sequence);
    else
        output->marks[output->mark_count++ % MARKS] = (struct tail_mark){position, sequence};
}

/* Leaves `*sequence` as it is if the marks do not reach back to the position. */
static void find_lowest_from(const struct tail_output *output, uint64_t position, uint64_t *sequence)
{
    uint64_t lowest = UINT64_MAX;
    for (size_t age = 1; age <= MIN(output->mark_count, MARKS); age++) {
        const struct tail_mark *mark = &output->marks[(output->mark_count - age) % MARKS];
        lowest = MIN(lowest, mark->lowest);
        if (mark->position <= position) {
            *sequence = lowest;
            return;
        }
    }
}

bool tail_output_is_complete(const struct tail_output *output, const struct open_file *file, uint64_t *unwritten)
{
    struct output_counts now;
    if (!output->has_counts || !output->began_empty || !output_probe_read_counts(output->counts_fd, &now))
        return false;
    const uint64_t taken = file->read_end - output->first.position;
    const uint64_t written = now.written_bytes - output->first.counts.written_bytes;
    /* Otherwise it follows other files too, and the count includes their bytes. */
    const bool reads_only_this = now.read_bytes - output->first.counts.read_bytes <= taken;
    if (file->tail.events != TAIL_POLLS && !output->is_broken)
        find_lowest_from(output, output->last.position, unwritten); /* it has printed its earlier rounds */
    else if (reads_only_this && written > MESSAGE_BYTES)
        find_lowest_from(output, output->first.position + written - MESSAGE_BYTES, unwritten);
    return written == taken;
}

void tail_output_fini(struct tail_output *output, struct open_file *file)
{
    if (output->has_counts)
        close(output->counts_fd);
    if (output->marks != NULL)
        budget_give_back(&file->share, MARKS * sizeof *output->marks);
    free(output->marks);
    output->marks = NULL;
    output->has_counts = false;
}
