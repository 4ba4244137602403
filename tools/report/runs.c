#include "tools/report/runs.h"

bool runs_begin(struct runs *runs, struct service_topic *topic, uint64_t from, uint64_t to)
{
    *runs = (struct runs){.topic = topic};
    return from < to && service_seek_sequence(topic, from, &runs->done, NULL) == WALRUS_OK &&
           service_seek_sequence(topic, to, &runs->end, NULL) == WALRUS_OK && runs->done.sequence == from &&
           runs->end.sequence == to;
}

bool runs_seek(const struct runs *runs, uint64_t offset, struct walrus_position *position)
{
    *position = runs->end;
    return offset >= runs->end.offset || service_seek_offset(runs->topic, offset, position, NULL) == WALRUS_OK;
}

size_t runs_read(struct runs *runs, void *buffer)
{
    struct walrus_position end;
    size_t got = 0;

    if (!runs_seek(runs, runs->done.offset + RUN_BYTES, &end) || end.offset <= runs->done.offset ||
        end.offset - runs->done.offset > RUN_BYTES)
        return 0;
    const size_t size = end.offset - runs->done.offset;
    if (service_read_stream(runs->topic, &runs->hints, runs->done.offset, buffer, size, &got, NULL) != WALRUS_OK ||
        got < size)
        return 0;
    runs->done = end;
    return size;
}
