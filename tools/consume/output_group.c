#include "tools/consume/output_group.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/crc.h"
#include "service/base/shell_word.h"
#include "tools/consume/consume_lanes.h"

#define CREATION_POLL_MS 5

/* A group's name cannot have a slash, and a colon separates the two topics. */
static char *put_escaped(char *at, const char *topic)
{
    *at++ = ':';
    for (; *topic != '\0'; topic++)
        at += strchr("/:%", *topic) != NULL ? sprintf(at, "%%%02X", (unsigned)*topic) : sprintf(at, "%c", *topic);
    return at;
}

void pipe_name_group(char group[PIPE_GROUP_BYTES_MAX + 1], const char *from, const char *to)
{
    char whole[sizeof("pipe::") + 2 * sizeof("%2F") * WALRUS_NAME_MAX] = "pipe";
    size_t length = (size_t)(put_escaped(put_escaped(whole + strlen(whole), from), to) - whole);

    if (length <= PIPE_GROUP_BYTES_MAX)
        memcpy(group, whole, length + 1);
    else
        (void)snprintf(group, PIPE_GROUP_BYTES_MAX + 1, "pipe:%016" PRIx64, crc64_sum(0, whole, length));
}

enum walrus_code pipe_find_or_create_group(const struct consume *consume, bool *is_new, struct walrus_error *error)
{
    enum walrus_code code;

    /* While another copy is creating the group, it can be neither found nor created. */
    do {
        code = service_group_find(consume->look.log, consume->group, &(struct walrus_group_info){0}, error);
        if (code == WALRUS_E_NOT_FOUND)
            *is_new = (code = service_group_create(consume->look.log, consume->group, NULL, error)) == WALRUS_OK;
    } while (code == WALRUS_E_EXISTS && out_idle(&std_out, CREATION_POLL_MS));
    return code;
}

/* Where the group `default` is on the input. */
struct start {
    uint64_t sequences[PARTITIONS_MAX]; /* 0 if it has consumed nothing that is still there */
    bool has_consumed;
    bool is_unsettled; /* a position alone does not say which jobs are done */
};

static enum walrus_code find_start(struct topic_set *input, struct start *start, struct walrus_error *error)
{
    for (uint32_t i = 0; i < input->found.count; i++) {
        struct service_cursor_report report;
        struct walrus_topic_info info;
        enum walrus_code code = topic_set_read(input, i, error);

        if (code == WALRUS_OK && input->topics[i] == NULL)
            continue;
        if (code == WALRUS_OK && (code = service_topic_info(input->topics[i], &info, error)) == WALRUS_OK)
            code = service_cursor_find(input->topics[i], "default", &report, error);
        if (code == WALRUS_E_NOT_FOUND)
            continue;
        if (code != WALRUS_OK)
            return code;
        start->sequences[i] = report.cursor.sequence > info.first_sequence ? report.cursor.sequence : 0;
        start->has_consumed |= start->sequences[i] > 0;
        start->is_unsettled |= report.cursor.sequence + report.cursor.lag_entries < report.next_sequence ||
                               report.backlog.delayed_entries > 0 || report.activity.workers > 0;
    }
    return WALRUS_OK;
}

static enum walrus_code find_results(struct topic_set *output, bool *has_results, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < output->found.count && info.next_sequence == 0; i++) {
        if ((code = topic_set_read(output, i, error)) == WALRUS_OK && output->topics[i] != NULL)
            code = service_topic_info(output->topics[i], &info, error);
    }
    /* A user who may only write to the output cannot tell. */
    *has_results = info.next_sequence > 0 || code == WALRUS_E_PERMISSION;
    return code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

static int note_cursor(const struct service_cursor_report *report, void *has_cursor)
{
    (void)report;
    *(bool *)has_cursor = true;
    return 0;
}

/* Leaves `start` empty unless the filter continues the work of `default`. */
static enum walrus_code choose_start(struct consume *consume, struct start *start, struct walrus_error *error)
{
    bool has_cursor = false;
    bool has_results = false;
    enum walrus_code code = find_start(&consume->topics->set, start, error);

    if (code == WALRUS_OK && (start->has_consumed || start->is_unsettled))
        code = find_results(&consume->output.set, &has_results, error);
    /* On any topic, because the input may have been rotated. */
    if (code == WALRUS_OK && has_results)
        code = service_cursor_reports(consume->look.log, consume->group, note_cursor, &has_cursor, error);
    if (!has_results || has_cursor)
        *start = (struct start){0};
    return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
}

static enum walrus_code move_to_start(const struct consume *consume, const struct start *start,
                                      struct walrus_error *error)
{
    const struct topic_set *input = &consume->topics->set;
    enum walrus_code code = WALRUS_OK;

    for (uint32_t i = 0; code == WALRUS_OK && i < input->found.count; i++) {
        struct service_cursor *cursor;

        if (start->sequences[i] == 0 ||
            (code = service_cursor_open(input->topics[i], consume->group, NULL, &cursor, error)) != WALRUS_OK)
            continue;
        code = service_cursor_set(cursor, start->sequences[i], error);
        enum walrus_code closed = service_cursor_close(cursor, code == WALRUS_OK ? error : &(struct walrus_error){0});
        code = code == WALRUS_OK ? closed : code;
    }
    return code;
}

int output_group_prepare(struct consume *consume)
{
    const char *input = consume->topics->name;
    struct walrus_error error = {0};
    struct start start = {0};
    enum walrus_code code = choose_start(consume, &start, &error);

    if (code == WALRUS_OK && start.is_unsettled)
        return cli_error(consume->cli, CLI_LOCKED,
                         "'%s' has entries, and the group 'default' is still working on '%s'; add -g default if that "
                         "group has run this filter, or else a new group with -g",
                         consume->output.name, input);
    if (code == WALRUS_OK)
        code = pipe_find_or_create_group(consume, &(bool){false}, &error);
    if (code == WALRUS_E_PERMISSION)
        return cli_fail(consume->cli, &error, "--output creates a group of its own; name an existing one with -g");
    if (code == WALRUS_OK)
        code = move_to_start(consume, &start, &error);
    if (code != WALRUS_OK)
        return consume_fail(consume, &error);
    if (start.has_consumed)
        cli_note(consume->cli,
                 "'%s' has entries, so the new group '%s' starts where 'default' is; for the earlier entries too, run "
                 "`walrus cursor set -g %s -o start %s`",
                 consume->output.name, consume->group, SHELL_WORD(consume->group), SHELL_OPERAND(input));
    return CLI_OK;
}
