#include "tools/grep/merge.h"

#include <stdlib.h>
#include <sys/param.h>

/* Of all topics together. These bound the results that wait in memory. */
#define READS_AHEAD 64U
#define BYTES_AHEAD ((size_t)16 << 20)

#define OPEN_INPUTS_MAX 512 /* a daemon limits the handles of a client; other inputs are opened for each read */

struct input {
    struct source *source;
    struct service_topic *topic; /* NULL while it is closed */
    struct walrus_position position;
    uint64_t to;
    struct kept results;
};

static struct input *inputs_of(const struct merge *merge, size_t *count)
{
    *count = merge->inputs.length / sizeof(struct input);
    return (void *)merge->inputs.bytes;
}

/* The topic may have been rotated since it was added. */
static int open_input(struct merge *merge, struct input *input)
{
    const struct topic_identity identity = {.id = input->source->topic_id, .name = input->source->printer.topic};
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    char name[WALRUS_NAME_MAX + 1];

    if (input->topic != NULL ||
        (service_topic_open(merge->log, identity.name, 0, NULL, &input->topic, &error) == WALRUS_OK &&
         service_topic_info(input->topic, &info, &error) == WALRUS_OK && info.id == identity.id))
        return CLI_OK;
    service_topic_close(input->topic);
    input->topic = NULL;
    if ((error.code == WALRUS_OK || error.code == WALRUS_E_NOT_FOUND) &&
        service_topic_locate(merge->log, &identity, name, READ_FRESH, &error) == WALRUS_OK &&
        service_topic_open(merge->log, name, 0, NULL, &input->topic, &error) == WALRUS_OK)
        return CLI_OK;
    return cli_fail(merge->replay.cli, &error, NULL);
}

int merge_add(struct merge *merge, struct source *source, struct service *log, const struct replay *replay, uint64_t to)
{
    struct input *input = buffer_extend(&merge->inputs, sizeof(*input));

    if (input == NULL)
        return cli_error(replay->cli, CLI_UNAVAILABLE, "out of memory");
    *input = (struct input){source, .position = {.sequence = replay->position.sequence}, .to = to};
    merge->log = log;
    merge->replay = (struct replay){.cli = replay->cli, .skip_damage = replay->skip_damage};
    const int status = merge->inputs.length <= OPEN_INPUTS_MAX * sizeof(*input) ? open_input(merge, input) : CLI_OK;
    if (status != CLI_OK)
        merge->inputs.length -= sizeof(*input);
    return status;
}

/* A result is whole once it has the context that follows it. */
static bool needs_search(const struct input *input)
{
    return input->position.sequence < input->to && input->results.count <= (input->source->context_owed > 0);
}

/* Searches on until the input has a result or is at its end. *status keeps the first failure. */
static void refill(struct merge *merge, size_t index, struct search *search, int *status)
{
    size_t count;
    struct input *input = &inputs_of(merge, &count)[index];
    struct replay *replay = &merge->replay;

    for (size_t bytes = BYTES_AHEAD / count + 1; needs_search(input); bytes = MIN(2 * bytes, BYTES_AHEAD)) {
        cli_set_subject(input->source->printer.topic);
        int result = open_input(merge, input);

        replay->topic = input->topic;
        replay->position = input->position;
        replay->read_bytes = bytes;
        input->source->merged = &input->results;
        if (result == CLI_OK)
            result = search_range(search, input->source, replay, input->to, READS_AHEAD / count + 1);
        input->source->merged = NULL;
        if (result != CLI_OK || replay->position.sequence == input->position.sequence)
            input->to = 0;
        input->position = replay->position;
        *status = *status == CLI_OK ? result : *status;
    }
    if (index >= OPEN_INPUTS_MAX && input->topic != NULL) {
        service_topic_close(input->topic);
        input->topic = NULL;
        input->position = (struct walrus_position){.sequence = input->position.sequence};
    }
}

/* An input that has a result. The oldest is at the top of a heap. */
struct turn {
    uint64_t time_ns;
    size_t input;
};

static bool is_before(struct turn first, struct turn second)
{
    return first.time_ns != second.time_ns ? first.time_ns < second.time_ns : first.input < second.input;
}

static void sift_down(struct turn *heap, size_t count, size_t at)
{
    const struct turn turn = heap[at];

    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && is_before(heap[child + 1], heap[child]);
        if (!is_before(heap[child], turn))
            break;
        heap[at] = heap[child];
    }
    heap[at] = turn;
}

int merge_print(struct merge *merge, struct search *search)
{
    size_t count;
    struct input *inputs = inputs_of(merge, &count);
    struct turn *heap = calloc(count + 1, sizeof(*heap));
    size_t waiting = 0;
    int status = CLI_OK;

    if (heap == NULL)
        return count > 0 ? cli_error(merge->replay.cli, CLI_UNAVAILABLE, "out of memory") : CLI_OK;
    for (size_t i = 0; i < count; i++) {
        refill(merge, i, search, &status);
        if (inputs[i].results.count > 0)
            heap[waiting++] = (struct turn){kept_first(&inputs[i].results).time_ns, i};
    }
    for (size_t i = waiting / 2; i-- > 0;)
        sift_down(heap, waiting, i);
    while (waiting > 0 && !out_is_stopped(&std_out)) {
        struct input *oldest = &inputs[heap->input];

        results_take_merged(&search->results, oldest->source, &oldest->results, merge->unwanted == 0);
        merge->unwanted -= merge->unwanted > 0;
        refill(merge, heap->input, search, &status);
        if (oldest->results.count > 0)
            heap->time_ns = kept_first(&oldest->results).time_ns;
        else
            *heap = heap[--waiting];
        sift_down(heap, waiting, 0);
    }
    free(heap);
    cli_set_subject(NULL);
    return status;
}

void merge_free(struct merge *merge)
{
    size_t count;
    struct input *inputs = inputs_of(merge, &count);

    for (size_t i = 0; i < count; i++) {
        service_topic_close(inputs[i].topic);
        buffer_free(&inputs[i].results.bytes);
    }
    replay_free(&merge->replay);
    buffer_free(&merge->inputs);
}
