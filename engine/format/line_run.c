#include "format/line_run.h"

bool line_run_holds(const struct record_header *run, const uint8_t *payload)
{
    return crc32c(0, payload, run->payload_bytes) == run->payload_crc &&
           count_delimiters(payload, run->payload_bytes, '\n') == run->more_entries;
}

size_t line_run_first_bytes(struct walrus_slice lines)
{
    const uint8_t *text = lines.data;
    size_t length = lines.length;
    if (length > LINE_RUN_BYTES) {
        const uint8_t *end = memrchr(text, '\n', LINE_RUN_BYTES + 1);
        if (!end)
            end = memchr(text + LINE_RUN_BYTES, '\n', length - LINE_RUN_BYTES);
        length = end ? (size_t)(end - text) : length;
    }
    if (length <= LINE_RUN_BYTES && count_delimiters(text, length, '\n') >= LINE_RUN_LINES)
        return bytes_of_lines(text, length, LINE_RUN_LINES) - 1;
    return length;
}

const uint8_t *line_run_clip(struct record_header *run, const uint8_t *payload, uint64_t first_index,
                             uint64_t end_index)
{
    const uint32_t skipped = first_index > run->index ? (uint32_t)(first_index - run->index) : 0;
    const uint32_t skipped_bytes = (uint32_t)bytes_of_lines(payload, run->payload_bytes, skipped);
    payload += skipped_bytes;
    run->index += skipped;
    run->more_entries = (uint16_t)(run->more_entries - skipped);
    run->stream_offset += skipped_bytes;
    run->payload_bytes -= skipped_bytes;
    if (end_index < record_end_index(run)) {
        run->more_entries = (uint16_t)(end_index - run->index - 1);
        run->payload_bytes = (uint32_t)bytes_of_lines(payload, run->payload_bytes, end_index - run->index) - 1;
    }
    return payload;
}
