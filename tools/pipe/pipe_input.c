#include "tools/pipe/pipe_input.h"

#include <stdlib.h>

#include "service/base/array.h"

/* Takes the topics out of the set. */
static enum walrus_code add_parts(struct pipe_input *input, struct topic_set *set, const struct walrus_name_holder *row,
                                  const char *group, struct walrus_error *error)
{
    const bool is_rotated = !row->is_current;
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < set->found.count; i++) {
        if ((code = topic_set_read(set, i, error)) != WALRUS_OK || set->topics[i] == nullptr)
            continue;
        struct input_part part = {.topic = set->topics[i], .index = i, .is_rotated = is_rotated};
        part.named_ns = row->is_deleted ? UINT64_MAX : row->named_ns;
        part.has_cursor =
            service_cursor_find(part.topic, group, &(struct service_cursor_report){}, nullptr) != WALRUS_E_NOT_FOUND;
        if ((is_rotated && !part.has_cursor) || (code = service_topic_info(part.topic, &part.info, error)) != WALRUS_OK)
            continue;
        if (!ARRAY_RESERVE(&input->parts, &input->part_capacity, input->part_count + 1))
            return service_fail_memory(error, "open the input");
        input->parts[input->part_count++] = part;
        set->topics[i] = nullptr;
    }
    return code;
}

enum walrus_code pipe_input_open(struct pipe_input *input, const struct pipe_stage *stage, struct walrus_error *error)
{
    *input = (struct pipe_input){.queue = {stage->input, stage->options.group}};
    struct name_list **list = &input->queue.topics;
    enum walrus_code code =
        name_list_read(intake_log(stage->intake), (struct name_question){stage->input}, list, error);

    for (size_t i = 0; code == WALRUS_OK && i < name_list_count(*list); i++) {
        const bool is_rotated = !name_list_row(*list, i)->is_current;
        struct topic_set set = {};

        code = topic_set_open_listed(&set, *list, i, error);
        if (code == WALRUS_E_PERMISSION && is_rotated) {
            cli_note(stage->options.cli, "skipping a topic that had the name '%s': %s", stage->input, error->message);
            code = WALRUS_OK;
        }
        if (code == WALRUS_OK)
            code = add_parts(input, &set, name_list_row(*list, i), stage->options.group, error);
        topic_set_close(&set);
    }
    return code;
}

void pipe_input_close(struct pipe_input *input)
{
    for (size_t i = 0; i < input->part_count; i++)
        service_topic_close(input->parts[i].topic);
    free(input->parts);
    name_list_free(input->queue.topics);
}
