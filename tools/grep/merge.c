#include "tools/grep/merge.h"

#include <stdlib.h>
#include <sys/param.h>

#include "service/base/clock.h"

/* Of all topics together. These bound the results that wait in memory. */
#define READS_AHEAD 64U
#define BYTES_AHEAD ((size_t)64 << 20)

#define OPEN_INPUTS_MAX 512 /* a daemon limits the handles of a client; other inputs are opened for each read */

struct input {
    struct merge_range range;
    struct service_topic *topic; /* NULL while it is closed */
    struct walrus_position position;
    uint64_t corrected_ns; /* if the clock was set back after the range, its time then; otherwise 0 */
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
    const struct topic_identity identity = {.id = input->range.topic_id, .name = input->range.source->printer.topic};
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

static void close_input(struct input *input)
{
    service_topic_close(input->topic);
    input->topic = NULL;
    input->position = (struct walrus_position){.sequence = input->position.sequence};
}

static bool has_more(const struct input *input)
{
    return input->position.sequence < input->range.to;
}

/* A result is whole once it has the context that follows it. */
static bool needs_search(const struct input *input)
{
    return has_more(input) && input->results.count <= (input->range.source->context_owed > 0);
}

/*
 * Searches on until the input has a result or is at its end. If the topic may have to be opened again for more, it also
 * fills a good part of the input's share of memory. Returns an exit code.
 */
static int refill(struct merge *merge, struct input *input, struct service_topic *topic, struct search *search)
{
    const size_t count = MAX(merge->topic_count, merge->inputs.length / sizeof(*input));
    const size_t bytes_min = count > OPEN_INPUTS_MAX ? BYTES_AHEAD / count / 4 : 0;
    struct source *source = input->range.source;
    struct replay *replay = &merge->replay;
    int status = CLI_OK;

    replay->topic = topic;
    replay->read_bytes = BYTES_AHEAD / count + 1;
    while (needs_search(input) || (has_more(input) && input->results.bytes.length < bytes_min)) {
        replay->position = input->position;
        source->merged = &input->results;
        status = search_range(search, source, replay, input->range.to, READS_AHEAD / count + 1);
        source->merged = NULL;
        if (status != CLI_OK || replay->position.sequence == input->position.sequence)
            input->range.to = 0;
        input->position = replay->position;
        replay->read_bytes = MIN(2 * replay->read_bytes, BYTES_AHEAD);
    }
    return status;
}

int merge_add(struct merge *merge, struct search *search, struct service *log, const struct replay *replay,
              struct merge_range range)
{
    struct input *input = buffer_extend(&merge->inputs, sizeof(*input));
    struct replay *own = &merge->replay;

    if (input == NULL)
        return cli_error(replay->cli, CLI_UNAVAILABLE, "out of memory");
    *input = (struct input){range, .position = {.sequence = replay->position.sequence}};
    merge->log = log;
    *own = (struct replay){.cli = replay->cli,
                           .topic = replay->topic,
                           .skip_damage = replay->skip_damage,
                           .position = {.sequence = range.to},
                           .entries = own->entries};
    if (range.source != range.whole && replay_try_read(own, UINT64_MAX, 1, &(struct walrus_error){0}) == WALRUS_OK &&
        own->entries.count > 0)
        input->corrected_ns = own->entries.items->time_ns;
    /* The lines of a gzip file have one time, and would all have to wait in memory. So it is searched at its turn. */
    int status = range.source->gzip_ns == 0 ? refill(merge, input, replay->topic, search) : CLI_OK;
    input->position = (struct walrus_position){.sequence = input->position.sequence};
    /* An open topic outlasts its deletion by logrotate. */
    if (has_more(input) && merge->open_count < OPEN_INPUTS_MAX) {
        merge->open_count++;
        if ((status = open_input(merge, input)) != CLI_OK)
            input->range.to = 0;
    }
    return status;
}

bool merge_add_results(struct merge *merge, struct source *source, struct kept *results)
{
    const struct input input = {.range = {source, source}, .results = *results};

    if (!results->bytes.failed && results->bytes.length <= BYTES_AHEAD / merge->topic_count &&
        buffer_reserve(&merge->inputs, sizeof(input)) != NULL) {
        buffer_append(&merge->inputs, &input, sizeof(input));
        return true;
    }
    buffer_free(&results->bytes);
    return false;
}

/* Prints the input's next result, and finds the one after it. Returns an exit code. */
static int advance(struct merge *merge, struct input *input, struct search *search)
{
    struct source *source = input->range.source;
    const bool stays_open = input->topic != NULL;

    if (input->results.count > 0) {
        results_take_merged(&search->results, source, &input->results,
                            merge->unwanted == 0 && input->range.whole->taken++ < search->results.selected_max);
        merge->unwanted -= merge->unwanted > 0;
    }
    if (!needs_search(input))
        return CLI_OK;
    cli_set_subject(source->printer.topic);
    int status = open_input(merge, input);
    if (status != CLI_OK) {
        input->range.to = 0;
    } else if (source->gzip_ns != 0 && merge->unwanted == 0) {
        merge->replay.topic = input->topic;
        merge->replay.position = input->position;
        merge->replay.read_bytes = 0;
        status = search_range(search, source, &merge->replay, input->range.to, UINT64_MAX);
        input->range.to = 0;
    } else {
        status = refill(merge, input, input->topic, search);
    }
    if (!stays_open)
        close_input(input);
    return status;
}

/* A line from the future was certainly logged by a wrong clock, and before that clock was corrected. */
static uint64_t time_of_next(const struct input *input)
{
    const uint64_t time_ns =
        input->results.count > 0 ? kept_first(&input->results).time_ns : input->range.source->gzip_ns;

    return input->corrected_ns != 0 && time_ns > realtime_ns() ? input->corrected_ns : time_ns;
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
        if (inputs[i].results.count > 0 || has_more(&inputs[i]))
            heap[waiting++] = (struct turn){time_of_next(&inputs[i]), i};
    }
    for (size_t i = waiting / 2; i-- > 0;)
        sift_down(heap, waiting, i);
    while (waiting > 0 && !out_is_stopped(&std_out)) {
        struct input *oldest = &inputs[heap->input];
        const int result = advance(merge, oldest, search);

        status = status == CLI_OK ? result : status;
        if (oldest->results.count > 0)
            heap->time_ns = time_of_next(oldest);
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
