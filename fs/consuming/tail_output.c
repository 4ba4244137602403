#include "fs/consuming/tail_output.h"

#include <unistd.h>

#include "fs/state/open_file.h"

bool tail_output_needs_look(const struct tail_output *output, const struct open_file *file, uint64_t position)
{
    if (output->thread_id != file->tail.thread_id)
        return true;
    /* The other tails exit when a write fails. */
    bool has_printed_round = file->tail.events != TAIL_POLLS && position == file->tail.round_start;
    return output->has_counts && has_printed_round && position != output->last.position;
}

static void begin(struct tail_output *output, const struct open_file *file, uint64_t position, bool may_hold)
{
    tail_output_fini(output);
    *output = (struct tail_output){.thread_id = file->tail.thread_id,
                                   .counts_fd = output_probe_open_counts(file->tail.thread_id),
                                   .began_empty = !may_hold,
                                   .first.position = position};
    output->has_counts = output->counts_fd >= 0;
    if (output->has_counts && !output_probe_read_counts(output->counts_fd, &output->first.counts))
        tail_output_fini(output);
    output->last = output->first;
}

void tail_output_look(struct tail_output *output, const struct open_file *file, uint64_t position, bool may_hold)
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

bool tail_output_is_complete(const struct tail_output *output, const struct open_file *file)
{
    struct output_counts now;
    if (!output->has_counts || !output->began_empty || !output_probe_read_counts(output->counts_fd, &now))
        return false;
    return now.written_bytes - output->first.counts.written_bytes == file->read_end - output->first.position;
}

void tail_output_fini(struct tail_output *output)
{
    if (output->has_counts)
        close(output->counts_fd);
    output->has_counts = false;
}
