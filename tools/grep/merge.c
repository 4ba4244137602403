#include "tools/grep/merge.h"

#include <sys/param.h>

#define READS_AHEAD 64U /* of all topics together; it bounds the results that wait in memory */

struct input {
    struct source *source;
    struct replay replay;
    uint64_t to;
    struct kept results;
    uint64_t time_ns; /* of the first of them */
};

static struct input *inputs_of(const struct merge *merge, size_t *count)
{
    *count = merge->inputs.length / sizeof(struct input);
    return (void *)merge->inputs.bytes;
}

int merge_add(struct merge *merge, struct source *source, struct service *log, const struct replay *replay, uint64_t to)
{
    struct input input = {
        source, {.cli = replay->cli, .skip_damage = replay->skip_damage, .position = replay->position}, .to = to};
    struct walrus_error error = {0};

    if (buffer_reserve(&merge->inputs, sizeof(input)) == NULL)
        return cli_error(replay->cli, CLI_UNAVAILABLE, "out of memory");
    if (service_topic_open(log, source->printer.topic, 0, NULL, &input.replay.topic, &error) != WALRUS_OK)
        return cli_fail(replay->cli, &error, NULL);
    buffer_append(&merge->inputs, &input, sizeof(input));
    return CLI_OK;
}

/* Searches on until the input has a result or is at its end. *status keeps the first failure. */
static void refill(struct input *input, struct search *search, uint64_t reads, int *status)
{
    cli_set_subject(input->source->printer.topic);
    input->source->merged = &input->results;
    while (input->results.count == 0 && input->replay.position.sequence < input->to) {
        const uint64_t from = input->replay.position.sequence;
        const int result = search_range(search, input->source, &input->replay, input->to, reads);

        if (result != CLI_OK || input->replay.position.sequence == from)
            input->to = from;
        *status = *status == CLI_OK ? result : *status;
    }
    input->source->merged = NULL;
    if (input->results.count > 0)
        input->time_ns = kept_first(&input->results).time_ns;
}

int merge_print(struct merge *merge, struct search *search)
{
    size_t count;
    struct input *inputs = inputs_of(merge, &count);
    const uint64_t reads = READS_AHEAD / MAX(count, 1) + 1;
    int status = CLI_OK;

    for (size_t i = 0; i < count; i++)
        refill(&inputs[i], search, reads, &status);
    while (!out_is_stopped(&std_out)) {
        struct input *oldest = NULL;

        for (size_t i = 0; i < count; i++) {
            if (inputs[i].results.count > 0 && (oldest == NULL || inputs[i].time_ns < oldest->time_ns))
                oldest = &inputs[i];
        }
        if (oldest == NULL)
            break;
        kept_print_first(&oldest->results);
        refill(oldest, search, reads, &status);
    }
    cli_set_subject(NULL);
    return status;
}

void merge_free(struct merge *merge)
{
    size_t count;
    struct input *inputs = inputs_of(merge, &count);

    for (size_t i = 0; i < count; i++) {
        service_topic_close(inputs[i].replay.topic);
        replay_free(&inputs[i].replay);
        buffer_free(&inputs[i].results.bytes);
    }
    buffer_free(&merge->inputs);
}
