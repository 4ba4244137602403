#include "tools/pipe/pipe_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "service/base/crc.h"
#include "service/base/shell_word.h"
#include "service/core/mutation.h"
#include "tools/consume/consume_jobs.h"
#include "tools/consume/consume_lanes.h"
#include "tools/pipe/pipe_topics.h"

#define RECORD_BYTES_MAX 256

uint64_t pipe_hash_command(const struct job_command *command)
{
    uint64_t hash = 0;

    for (unsigned i = 0; i < command->word_count; i++)
        hash = crc64_sum(hash, command->words[i], strlen(command->words[i]) + 1);
    return hash != 0 ? hash : 1;
}

/* ---- the text ---- */

static void print_record(const struct pipe_record *record, struct buffer *text)
{
    buffer_clear(text);
    buffer_printf(text,
                  "command=%" PRIu64 " seen=%" PRIu64 " tried=%" PRIu64 " output=%" PRIu64 " results=%" PRIu64
                  " succeeded=%d binding=%d redoing=%d\n",
                  record->command, record->seen_lines, record->tried_lines, record->output_id, record->result_count,
                  record->has_succeeded, record->is_binding, record->is_redoing);
}

static uint64_t number_after(const char *text, const char *key)
{
    const char *at = strstr(text, key);

    return at != NULL ? strtoumax(at + strlen(key), NULL, 10) : 0;
}

static struct pipe_record parse_record(const struct buffer *stored)
{
    char text[RECORD_BYTES_MAX];

    (void)snprintf(text, sizeof(text), "%.*s", (int)stored->length, stored->length > 0 ? stored->chars : "");
    return (struct pipe_record){.command = number_after(text, "command="),
                                .seen_lines = number_after(text, "seen="),
                                .tried_lines = number_after(text, "tried="),
                                .output_id = number_after(text, "output="),
                                .result_count = number_after(text, "results="),
                                .has_succeeded = number_after(text, "succeeded=") != 0,
                                .is_binding = number_after(text, "binding=") != 0,
                                .is_redoing = number_after(text, "redoing=") != 0};
}

/* ---- reading and writing ---- */

/* The count begins again when the output has been rotated or removed. */
static void follow_output(struct pipe_stage *stage)
{
    struct walrus_node node;

    if (service_lookup(stage->consume.look.log, stage->consume.output.name, &node, NULL) == WALRUS_OK &&
        node.id != stage->record.output_id) {
        stage->record.output_id = node.id;
        stage->record.result_count = 0;
    }
}

static enum walrus_code load(struct pipe_stage *stage, struct service_topic *input, struct walrus_error *error)
{
    struct pipe_value *value = &stage->record_value;

    if (stage->lacks_record)
        return WALRUS_OK;
    /* A mount cannot place the record on the input's shard. On another one, a batch's change arrives a moment later. */
    enum walrus_code code = pipe_find_home(stage, value, cli_goes_through_mount() ? NULL : input, error);
    if (code == WALRUS_OK) {
        do
            code = pipe_value_read(value, error);
        while (code == WALRUS_E_RANGE);
    }
    if (code == WALRUS_OK) {
        stage->record = parse_record(&value->stored);
        follow_output(stage);
    }
    return code;
}

static enum walrus_code save(struct pipe_stage *stage, struct walrus_error *error)
{
    print_record(&stage->record, &stage->record_value.changed);
    return stage->lacks_record ? WALRUS_OK : pipe_value_write(&stage->record_value, error);
}

void pipe_record_offer(struct pipe_stage *stage)
{
    struct output_topic *output = &stage->consume.output;

    stage->record.result_count += output->result_count;
    print_record(&stage->record, &stage->record_value.changed);
    if (!stage->lacks_record)
        output->extra_count += pipe_value_offer(&stage->record_value, &output->extras[output->extra_count]);
}

void pipe_record_failure(struct pipe_stage *stage)
{
    struct walrus_error error;

    if (load(stage, NULL, &error) != WALRUS_OK || stage->record.command != stage->command)
        return;
    stage->record.is_binding = false;
    (void)save(stage, &error); /* without it, the user needs --changed */
}

static void adopt_command(struct pipe_stage *stage)
{
    struct pipe_record *record = &stage->record;

    record->command = stage->command;
    record->seen_lines = record->tried_lines = 0;
    record->has_succeeded = false;
}

enum walrus_code pipe_record_read(struct pipe_stage *stage, struct walrus_error *error)
{
    enum walrus_code code = load(stage, stage->consume.lane->topic, error);

    if (code == WALRUS_OK && stage->record.command == 0)
        adopt_command(stage);
    if (code == WALRUS_OK && (stage->record.command != stage->command || stage->record.is_redoing))
        stage->refusal = cli_error(stage->consume.cli, CLI_USAGE, "another command has taken over the group '%s'",
                                   stage->consume.group);
    stage->is_proven |= stage->record.has_succeeded;
    return code;
}

/* ---- --redo ---- */

static void note_worker(const struct service_worker_report *report, void *has_other)
{
    *(bool *)has_other |= !consume_worker_has_ended(&report->worker);
}

static bool has_other_copy(const struct consume *consume)
{
    bool has_other = false;

    for (const struct consume_topic *topic = consume->topics; topic != NULL; topic = topic->next) {
        if (topic->lanes[0].consumer != NULL)
            (void)service_workers_list(topic->lanes[0].topic, consume->group, note_worker, &has_other, NULL);
    }
    return has_other;
}

/* `template` gets the settings of the output. */
static enum walrus_code describe_output(struct topic_set *set, uint64_t *entry_count, struct topic_template *template,
                                        struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    *entry_count = 0;
    for (uint32_t i = set->found.count; code == WALRUS_OK && i-- > 0;) {
        struct walrus_topic_info info;

        if ((code = topic_set_write(set, i, error)) != WALRUS_OK ||
            (code = service_topic_info(set->topics[i], &info, error)) != WALRUS_OK)
            break;
        *entry_count += info.next_sequence;
        topic_template_from_settings(template, &info.settings, NULL);
        code = service_topic_get_rules(set->topics[i], &info, &template->rules, error);
    }
    return code;
}

static int check_redo(struct pipe_stage *stage)
{
    struct consume *consume = &stage->consume;
    struct walrus_error error = {0};
    struct walrus_undo_info undo = {0};
    struct topic_template template;
    uint64_t entry_count;

    if (cli_goes_through_mount())
        return cli_error(consume->cli, CLI_PERMISSION,
                         "only root and the log's owner can use --redo; to start again, remove the output and any "
                         "state with rm, and run `walrus group rm %s`",
                         SHELL_OPERAND(consume->group));
    if (has_other_copy(consume))
        return cli_error(consume->cli, CLI_LOCKED, "the pipe is still running; stop it before --redo");
    if (describe_output(&consume->output.set, &entry_count, &template, &error) != WALRUS_OK)
        return consume_fail(consume, &error);
    (void)service_undo_info(consume->look.log, &undo, NULL);
    const bool has_others = entry_count > stage->record.result_count;
    if (!has_others && (entry_count == 0 || !undo.configured || undo.settings.time_ms > 0))
        return CLI_OK;
    return cli_error(consume->cli, CLI_DATA,
                     "--redo would remove '%s', but %s; if you do not need it, first run `walrus topic rm %s`",
                     consume->output.name,
                     has_others ? "it has entries that this pipe is not known to have stored"
                                : "undo is off, so it could not be restored",
                     SHELL_OPERAND(consume->output.name));
}

static enum walrus_code renew_output(struct consume *consume, bool *has_begun, struct walrus_error *error)
{
    struct output_topic *output = &consume->output;
    const struct partitions found = output->set.found;
    struct topic_template template;
    uint64_t entry_count;
    bool is_restorable = false;
    enum walrus_code code = describe_output(&output->set, &entry_count, &template, error);

    if (code != WALRUS_OK || entry_count == 0)
        return code;
    output_topic_close(output);
    if ((code = partitions_unlink(found.service, output->name, &is_restorable, error)) != WALRUS_OK)
        return code;
    *has_begun = true;
    if (is_restorable)
        cli_note(consume->cli, "removed the old output; `walrus topic restore --as NAME %s` brings it back",
                 SHELL_OPERAND(output->name));
    code = found.is_directory ? partitions_create_from(found.service, output->name, found.count, &template, error)
                              : service_topic_create(found.service, output->name, 0, &template, error);
    return code == WALRUS_OK ? output_topic_open(output, found.service, WALRUS_FRAMING_LINE, error) : code;
}

static enum walrus_code rewind_lane(struct consume *consume, struct consume_lane *lane, struct walrus_error *error)
{
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info(lane->topic, &info, error);

    if (code != WALRUS_OK)
        return code;
    if (info.first_sequence > 0)
        cli_note(consume->cli, "'%s' has lost its first %" PRIu64 " %s, so the pipe begins after them",
                 service_topic_name(lane->topic), info.first_sequence,
                 noun_for(info.first_sequence, "entry", "entries"));
    return consumer_submit(lane->consumer,
                           &(struct mutation){.kind = MUTATION_CURSOR_SET, .sequence = info.first_sequence}, error);
}

/* No result is stored while the record says that this is under way, so each step can be repeated after a kill. */
static enum walrus_code redo(struct pipe_stage *stage, bool *has_begun, struct walrus_error *error)
{
    struct consume *consume = &stage->consume;
    enum walrus_code code = renew_output(consume, has_begun, error);

    if (code == WALRUS_OK)
        code = pipe_value_reset(&stage->state, error);
    *has_begun |= code == WALRUS_OK;
    for (struct consume_topic *topic = consume->topics; topic != NULL; topic = topic->next) {
        for (uint32_t i = 0; code == WALRUS_OK && i < topic->set.found.count; i++) {
            if (topic->lanes[i].consumer != NULL && !link_is_former(topic->link) && topic->name != stage->tick_name)
                code = rewind_lane(consume, &topic->lanes[i], error);
        }
    }
    stage->record = (struct pipe_record){.command = stage->command};
    follow_output(stage);
    return code == WALRUS_OK ? save(stage, error) : code;
}

/* ---- starting ---- */

int pipe_record_open(struct pipe_stage *stage, bool is_group_new)
{
    struct consume *consume = &stage->consume;
    struct pipe_record *record = &stage->record;
    struct walrus_error error = {0};
    enum walrus_code code = load(stage, consume->topics->lanes[0].topic, &error);
    int status = CLI_OK;

    if (code == WALRUS_E_PERMISSION) {
        cli_note(consume->cli, "the pipe cannot remember its command: %s", error.message);
        stage->lacks_record = true;
    } else if (code != WALRUS_OK) {
        return consume_fail(consume, &error);
    }
    const struct pipe_record before = *record;
    bool has_begun = record->is_redoing;
    const bool differs = record->command != stage->command;
    record->is_binding &= !is_group_new;
    if (stage->redoes && !record->is_redoing && (status = check_redo(stage)) != CLI_OK)
        return status;
    if (differs && record->command != 0 && !stage->redoes && !record->is_redoing && !stage->is_changed &&
        (record->is_binding || has_other_copy(consume)))
        return cli_error(consume->cli, CLI_USAGE,
                         "the pipe from '%s' to '%s' runs another command; add --changed to go on with this one, "
                         "--redo to start again and replace the output, or -g NAME to make it a second filter",
                         consume->names->name, consume->output.name);
    if (differs)
        adopt_command(stage);
    record->is_redoing |= stage->redoes;
    record->is_binding &= !record->is_redoing;
    code = differs || is_group_new || stage->redoes ? save(stage, &error) : WALRUS_OK;
    if (code == WALRUS_OK && record->is_redoing)
        code = redo(stage, &has_begun, &error);
    /* Otherwise each later run of this user would fail to finish it. */
    if (code == WALRUS_E_PERMISSION && stage->redoes && !has_begun) {
        *record = before;
        (void)save(stage, &(struct walrus_error){0});
    }
    if (code != WALRUS_OK)
        return consume_fail(consume, &error);
    stage->redoes = stage->is_changed = false;
    return CLI_OK;
}
