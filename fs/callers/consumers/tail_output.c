#include "fs/callers/consumers/tail_output.h"

#include <unistd.h>

#include "fs/state/open_file.h"

bool tail_output_needs_look(const struct tail_output *output, const struct open_file *file, uint64_t position)
{
    if (output->thread_id != file->tail.thread_id)
        return true;
    /* The other tails exit when a write fails. */
    bool has_printed_round = file->tail.events != TAIL_POLLS && position == file->tail.round_start;
    return output->has_counts && has_printed_round && position != output->position;
}

void tail_output_look(struct tail_output *output, const struct open_file *file, uint64_t position)
{
    const struct output_counts before = output->counts;
    const bool is_new = output->thread_id != file->tail.thread_id;
    if (is_new) {
        tail_output_fini(output);
        *output = (struct tail_output){.thread_id = file->tail.thread_id,
                                       .counts_fd = output_probe_open_counts(file->tail.thread_id)};
        output->has_counts = output->counts_fd >= 0;
    }
    output->position = position;
    const bool is_known = output->has_counts && output_probe_read_counts(output->counts_fd, &output->counts);
    if (is_new && !is_known)
        tail_output_fini(output);
    if (!is_new && is_known)
        output->is_broken =
            output->counts.write_count > before.write_count && output->counts.written_bytes == before.written_bytes;
}

void tail_output_fini(struct tail_output *output)
{
    if (output->has_counts)
        close(output->counts_fd);
    output->has_counts = false;
}
