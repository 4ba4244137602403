#include "tools/report/runs.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

bool runs_begin(struct runs *runs, struct replay *replay, uint64_t to)
{
    const uint64_t from = replay->position.sequence;

    /* A follower's trail needs single entries: a few of the old ones, and all of the newest. */
    if (replay->trail != NULL)
        to = to > from + WALRUS_BATCH_ENTRIES_MAX ? to - (to - from) / 8 : from;
    *runs = (struct runs){.replay = replay};
    return from < to && service_seek_sequence(replay->topic, from, &runs->done, NULL) == WALRUS_OK &&
           service_seek_sequence(replay->topic, to, &runs->end, NULL) == WALRUS_OK && runs->done.sequence == from &&
           runs->end.sequence == to;
}

bool runs_seek(const struct runs *runs, uint64_t offset, struct walrus_position *position)
{
    *position = runs->end;
    return offset >= runs->end.offset || service_seek_offset(runs->replay->topic, offset, position, NULL) == WALRUS_OK;
}

void runs_pass(struct runs *runs, const struct walrus_position *position)
{
    runs->replay->printed += position->sequence - runs->done.sequence;
    runs->replay->position = (struct walrus_position){.sequence = position->sequence};
    runs->done = *position;
}

size_t runs_read(struct runs *runs, void *buffer)
{
    struct walrus_position end;
    size_t got = 0;

    if (!runs_seek(runs, runs->done.offset + RUN_BYTES, &end) || end.offset <= runs->done.offset ||
        end.offset - runs->done.offset > RUN_BYTES)
        return 0;
    const size_t size = end.offset - runs->done.offset;
    if (service_read_stream(runs->replay->topic, &runs->hints, runs->done.offset, buffer, size, &got, NULL) !=
            WALRUS_OK ||
        got < size)
        return 0;
    runs_pass(runs, &end);
    return size;
}

/* An entry that is larger than a run goes out in pieces, so it can be cut short. That is a failure. */
static int print_large_entry(struct runs *runs, char *buffer, bool *is_printed)
{
    struct replay *replay = runs->replay;
    struct walrus_error error = {0};
    struct walrus_position end;
    enum walrus_code code = WALRUS_OK;
    uint64_t offset = runs->done.offset;

    *is_printed = false;
    if (service_seek_sequence(replay->topic, runs->done.sequence + 1, &end, NULL) != WALRUS_OK ||
        end.sequence != runs->done.sequence + 1 || end.offset - offset <= RUN_BYTES)
        return CLI_OK;
    for (size_t got = 0; offset < end.offset; offset += got) {
        const size_t size = MIN(end.offset - offset, RUN_BYTES);

        code = service_read_stream(replay->topic, &runs->hints, offset, buffer, size, &got, &error);
        if (code != WALRUS_OK || got < size || !out_write(&std_out, buffer, got))
            break;
    }
    *is_printed = offset == end.offset;
    if (*is_printed)
        runs_pass(runs, &end);
    if (offset == runs->done.offset || std_out.error != 0)
        return CLI_OK;
    out_flush(&std_out);
    if (code == WALRUS_E_RANGE)
        return cli_error(replay->cli, CLI_NO_INPUT,
                         "entry %" PRIu64
                         " was removed while it was being printed, so the output ends in the middle of it",
                         runs->done.sequence);
    if (code != WALRUS_OK)
        return cli_fail(replay->cli, &error, NULL);
    return cli_error(replay->cli, CLI_IO, "entry %" PRIu64 " could not be read to its end", runs->done.sequence);
}

int runs_print(struct replay *replay, uint64_t to)
{
    struct runs runs;
    char *buffer = runs_begin(&runs, replay, to) ? malloc(RUN_BYTES) : NULL;
    bool goes_on = buffer != NULL;
    int status = CLI_OK;

    while (goes_on && runs.done.offset < runs.end.offset && !out_is_stopped(&std_out)) {
        const size_t size = runs_read(&runs, buffer);

        if (size > 0)
            out_write(&std_out, buffer, size);
        else if (replay->follows == NULL) /* a follower must outlast an outage in the middle of an entry */
            status = print_large_entry(&runs, buffer, &goes_on);
        else
            goes_on = false;
    }
    free(buffer);
    return status;
}
