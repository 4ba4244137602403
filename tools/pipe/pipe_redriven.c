#include "tools/pipe/pipe_redriven.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_metadata.h>

#include "service/base/array.h"
#include "service/base/shell_word.h"
#include "service/core/lines.h"
#include "service/core/request.h"
#include "service/partitions/partitions.h"
#include "tools/pipe/pipe_topics.h"
#include "tools/queue/waiting_letters.h"

/* Of a letter or a copy. */
enum fate : uint8_t {
    FATE_UNDECIDED, /* it does not have the time of its original, and nothing else identifies that */
    FATE_RUNS,
    FATE_IS_REPEAT,     /* its original runs, or was replaced */
    FATE_WAS_CANCELLED, /* a copy, when the pipe last started over */
};

struct copy {
    const struct input_part *part;
    uint64_t sequence;
    uint64_t time_ns;
    enum fate fate;
};

struct search {
    struct pipe_stage *stage;
    struct service *log;
    const char *group;
    const struct pipe_input *input;
    uint64_t replaced_ns;
    const struct input_part *part; /* that is being read */
    struct copy *copies;           /* by part, and then by sequence */
    size_t copy_count, copy_capacity;
    bool has_every_original;
    char undecided_topic[WALRUS_NAME_MAX + 1]; /* empty if no waiting letter is undecided */
    uint64_t undecided_letter;
};

/* Where a line was when it failed. */
struct origin {
    char *topic; /* its name at that time */
    uint64_t sequence;
    uint64_t appended_ns; /* 0: the letter is from before level 9, or had no room for it */
    uint64_t failed_ns;   /* needed only without `appended_ns` */
};

/* ---- reading ---- */

typedef enum walrus_code entry_visitor(const struct walrus_entry *entry, void *context, struct walrus_error *error);

/* A visit may get several plain lines at once. */
static enum walrus_code visit_entries(struct service_topic *topic, entry_visitor *visit, void *context,
                                      struct walrus_error *error)
{
    const struct walrus_read_limits limits = {.max_bytes = REQUEST_READ_BYTES_MAX,
                                              .max_entries = REQUEST_SHORT_ENTRIES_MAX};
    struct walrus_entries entries = {};
    struct walrus_position position = {};
    struct walrus_topic_info info;
    enum walrus_code code = service_topic_info_current(topic, &info, error);
    const uint64_t end = code == WALRUS_OK ? info.next_sequence : 0;

    while (code == WALRUS_OK && position.sequence < end) {
        const uint64_t before = position.sequence;

        code = service_read_lines(topic, &position, &limits, &entries, error);
        for (size_t i = 0; code == WALRUS_OK && i < entries.count; i++)
            code = visit(&entries.items[i], context, error);
        if (code == WALRUS_E_DAMAGED)
            code = service_skip_damage(topic, &position, &(uint64_t){0}, error);
        else if (code == WALRUS_E_RANGE && (code = service_topic_info(topic, &info, error)) == WALRUS_OK)
            position = (struct walrus_position){.sequence = MAX(info.first_sequence, before + 1)};
        else if (position.sequence == before)
            break;
    }
    walrus_entries_free(&entries);
    return code;
}

/* Leaves `entries` empty if the topic does not have that entry any more. */
static enum walrus_code read_entry(struct service_topic *topic, uint64_t sequence, struct walrus_entries *entries,
                                   struct walrus_error *error)
{
    struct walrus_position position;
    enum walrus_code code = service_seek_sequence(topic, sequence, &position, error);

    if (code == WALRUS_OK)
        code = service_read_entries(topic, &position, &(struct walrus_read_limits){.max_entries = 1}, entries, error);
    if (code != WALRUS_OK || (entries->count > 0 && entries->items[0].sequence != sequence))
        entries->count = 0;
    return code == WALRUS_E_RANGE || code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}

constexpr size_t HEADER_TEXT_BYTES = WALRUS_NAME_COMPONENT_MAX + WALRUS_NAME_MAX + 32;

/* Empty if the entry has no such header. */
static char *header_text(const struct walrus_entry *entry, const char *name, char text[HEADER_TEXT_BYTES])
{
    struct walrus_field field;

    text[0] = '\0';
    if (walrus_metadata_find(walrus_entry_metadata(entry), WALRUS_FIELD_HEADER, name, &field) && field.value.length > 0)
        (void)snprintf(text, HEADER_TEXT_BYTES, "%.*s", (int)field.value.length, (const char *)field.value.data);
    return text;
}

/* Whether `later` can be a letter or a copy of `entry`. */
static bool may_come_from(const struct walrus_entry *later, const struct walrus_entry *entry)
{
    return later->length == entry->length &&
           (later->length == 0 || memcmp(later->data, entry->data, later->length) == 0);
}

/* ---- letters ---- */

/*
 * The fate of a letter or a copy if `entry` of `part` has its sequence and its bytes. A rotation may have such an entry
 * by chance. Without the time of the original, a topic proves something only if it has kept its name since the failure.
 */
static enum fate judge_equal_line(const struct origin *origin, const struct input_part *part,
                                  const struct walrus_entry *entry)
{
    if (origin->appended_ns != 0)
        return entry->time_ns == origin->appended_ns ? FATE_IS_REPEAT : FATE_RUNS;
    if (entry->time_ns > origin->failed_ns)
        return FATE_RUNS;
    if (part->named_ns > origin->failed_ns)
        return FATE_UNDECIDED;
    return strcmp(service_topic_name(part->topic), origin->topic) == 0 ? FATE_IS_REPEAT : FATE_RUNS;
}

/* `later` is a repeat if it stands for a line that runs anyway, or that the stage before has taken back. */
static enum walrus_code judge_origin(const struct search *search, const struct walrus_entry *later,
                                     const struct origin *origin, enum fate *fate, struct walrus_error *error)
{
    const struct pipe_input *input = search->input;
    const uint64_t existed_ns = origin->appended_ns != 0 ? origin->appended_ns : origin->failed_ns;
    const bool was_replaced =
        existed_ns < search->replaced_ns && waiting_letters_is_origin(&input->queue, origin->topic);
    struct walrus_entries original = {};
    uint32_t index = 0;
    enum walrus_code code = WALRUS_OK;

    /* A split makes a topic partition 0. */
    if (strcmp(origin->topic, input->queue.name) == 0 || !partitions_parse_name(origin->topic, &(size_t){0}, &index))
        index = 0;
    *fate = was_replaced ? FATE_IS_REPEAT : FATE_RUNS;
    for (size_t i = 0; code == WALRUS_OK && *fate != FATE_IS_REPEAT && i < input->part_count; i++) {
        const struct input_part *part = &input->parts[i];

        if (part->index != index || (code = read_entry(part->topic, origin->sequence, &original, error)) != WALRUS_OK ||
            original.count == 0 || !may_come_from(later, original.items))
            continue;
        const enum fate by_part = judge_equal_line(origin, part, original.items);
        if (by_part != FATE_RUNS)
            *fate = by_part;
    }
    walrus_entries_free(&original);
    return code;
}

static enum walrus_code judge_letter(const struct search *search, const struct walrus_entry *letter, enum fate *fate,
                                     struct walrus_error *error)
{
    char topic[HEADER_TEXT_BYTES];
    char number[HEADER_TEXT_BYTES];
    struct origin origin = {.topic = header_text(letter, "walrus.topic", topic), .failed_ns = letter->time_ns};

    *fate = FATE_RUNS;
    if (!cli_parse_u64(header_text(letter, WALRUS_APPENDED, number), &origin.appended_ns))
        origin.appended_ns = 0;
    return cli_parse_u64(header_text(letter, "walrus.sequence", number), &origin.sequence)
               ? judge_origin(search, letter, &origin, fate, error)
               : WALRUS_OK;
}

static void add_to_runs(struct buffer *runs, uint64_t sequence)
{
    struct walrus_run *last =
        runs->length > 0 ? (struct walrus_run *)(void *)(runs->bytes + runs->length) - 1 : nullptr;

    if (last != nullptr && last->end == sequence)
        last->end++;
    else
        buffer_append(runs, &(struct walrus_run){sequence, sequence + 1}, sizeof(struct walrus_run));
}

/* Frees `runs`. */
static enum walrus_code cancel_runs(struct service_topic *topic, const char *group, struct buffer *runs,
                                    uint64_t *count, struct walrus_error *error)
{
    struct service_cursor *cursor = nullptr;
    enum walrus_code code = runs->failed ? service_fail_memory(error, "cancel redriven lines") : WALRUS_OK;

    if (code == WALRUS_OK && runs->length > 0 &&
        (code = service_cursor_open(topic, group, nullptr, &cursor, error)) == WALRUS_OK) {
        code = service_cursor_cancel(cursor, (const void *)runs->bytes, runs->length / sizeof(struct walrus_run), count,
                                     error);
        const enum walrus_code closed =
            service_cursor_close(cursor, code == WALRUS_OK ? error : &(struct walrus_error){});
        code = code == WALRUS_OK ? closed : code;
    }
    buffer_free(runs);
    return code;
}

/* Adds the repeats to `runs`, and notes the last letter that is undecided. */
static enum walrus_code judge_letters(struct search *search, struct service_topic *topic, const uint64_t *sequences,
                                      size_t count, struct buffer *runs, struct walrus_error *error)
{
    struct walrus_entries letter = {};
    enum walrus_code code = WALRUS_OK;

    for (size_t i = 0; code == WALRUS_OK && i < count; i++) {
        enum fate fate = FATE_RUNS;

        if ((code = read_entry(topic, sequences[i], &letter, error)) == WALRUS_OK && letter.count > 0)
            code = judge_letter(search, letter.items, &fate, error);
        if (fate == FATE_IS_REPEAT)
            add_to_runs(runs, sequences[i]);
        if (fate == FATE_UNDECIDED) {
            (void)snprintf(search->undecided_topic, sizeof search->undecided_topic, "%s", service_topic_name(topic));
            search->undecided_letter = sequences[i];
        }
    }
    walrus_entries_free(&letter);
    return code;
}

static enum walrus_code check_letters(struct service_topic *topic, const uint64_t *sequences, size_t count,
                                      void *search, struct walrus_error *error)
{
    struct buffer runs = {};
    const enum walrus_code code = judge_letters(search, topic, sequences, count, &runs, error);

    buffer_free(&runs);
    return code;
}

static enum walrus_code cancel_letters(struct service_topic *topic, const uint64_t *sequences, size_t count,
                                       void *context, struct walrus_error *error)
{
    struct search *search = context;
    struct buffer runs = {};
    uint64_t cancelled = 0;
    enum walrus_code code = judge_letters(search, topic, sequences, count, &runs, error);

    if (code == WALRUS_OK)
        code = cancel_runs(topic, "default", &runs, &cancelled, error);
    buffer_free(&runs);
    if (cancelled > 0)
        cli_note(search->stage->options.cli, "cancelled %" PRIu64 " dead %s in '%s', because the pipe starts again",
                 cancelled, noun_for(cancelled, "letter", "letters"), service_topic_name(topic));
    return code;
}

/* ---- copies ---- */

/* Takes a last "/NUMBER" off `text`. */
static bool cut_number(char *text, uint64_t *number)
{
    char *slash = strrchr(text, '/');

    if (slash == nullptr || !cli_parse_u64(slash + 1, number))
        return false;
    *slash = '\0';
    return true;
}

/* `place` is TOPIC/SEQUENCE. Leaves *fate alone if that is not the letter of this copy any more. */
static enum walrus_code judge_by_letter(const struct search *search, const struct walrus_entry *copy, char *place,
                                        enum fate *fate, struct walrus_error *error)
{
    struct service_topic *topic = nullptr;
    struct walrus_entries letter = {};
    char group[HEADER_TEXT_BYTES];
    uint64_t sequence = 0;

    if (!cut_number(place, &sequence))
        return WALRUS_OK;
    enum walrus_code code = service_topic_open(search->log, place, 0, nullptr, &topic, error);
    if (code == WALRUS_OK)
        code = read_entry(topic, sequence, &letter, error);
    if (code == WALRUS_OK && letter.count > 0 && may_come_from(copy, letter.items) &&
        strcmp(header_text(letter.items, "walrus.group", group), search->group) == 0)
        code = judge_letter(search, letter.items, fate, error);
    walrus_entries_free(&letter);
    service_topic_close(topic);
    const bool is_gone = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_DELETED;
    return is_gone || code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

static enum walrus_code judge_copy(const struct search *search, const struct walrus_entry *copy, char *letter_place,
                                   enum fate *fate, struct walrus_error *error)
{
    char text[HEADER_TEXT_BYTES];
    struct origin origin = {.topic = header_text(copy, WALRUS_ORIGIN, text)};

    if (!cut_number(text, &origin.appended_ns) || !cut_number(text, &origin.sequence))
        return judge_by_letter(search, copy, letter_place, fate, error);
    return judge_origin(search, copy, &origin, fate, error);
}

static enum walrus_code note_copy(const struct walrus_entry *entry, void *context, struct walrus_error *error)
{
    struct search *search = context;
    const size_t group_bytes = strlen(search->group);
    char value[HEADER_TEXT_BYTES];

    if (!walrus_metadata_is_redriven(walrus_entry_metadata(entry)) ||
        strncmp(header_text(entry, WALRUS_REDRIVE, value), search->group, group_bytes) != 0 ||
        value[group_bytes] != '/')
        return WALRUS_OK;
    if (!ARRAY_RESERVE(&search->copies, &search->copy_capacity, search->copy_count + 1))
        return service_fail_memory(error, "find redriven lines");
    struct copy *copy = &search->copies[search->copy_count++];
    *copy = (struct copy){search->part, entry->sequence, entry->time_ns};
    const enum walrus_code code = judge_copy(search, entry, value + group_bytes + 1, &copy->fate, error);
    if (copy->fate == FATE_UNDECIDED && search->has_every_original)
        copy->fate = FATE_IS_REPEAT;
    return code;
}

static struct copy *find_copy(const struct search *search, const struct input_part *part, uint64_t sequence)
{
    struct copy *copies = search->copies;
    const size_t at = LOWER_BOUND(i, search->copy_count,
                                  copies[i].part < part || (copies[i].part == part && copies[i].sequence < sequence));

    return at < search->copy_count && copies[at].part == part && copies[at].sequence == sequence ? &copies[at]
                                                                                                 : nullptr;
}

/* Whether each line that the pipe has had is either still in the input, or was replaced by the stage before. */
static bool has_every_original(const struct search *search)
{
    const struct pipe_input *input = search->input;
    struct walrus_node record;
    uint64_t created_ns = UINT64_MAX;

    for (const struct input_part *part = input->parts; part < input->parts + input->part_count; part++) {
        if (part->is_rotated || part->info.first_sequence > 0 || part->info.gone_entries > 0)
            return false;
        created_ns = MIN(created_ns, part->info.created_ns);
    }
    /* Otherwise the pipe may have read an earlier topic of that name, which is deleted. */
    return created_ns < search->replaced_ns ||
           (service_lookup(search->log, search->stage->record_value.name, &record, nullptr) == WALRUS_OK &&
            created_ns <= record.created_ns);
}

static bool is_cancelled(const struct copy *copy)
{
    return copy->fate == FATE_IS_REPEAT || copy->fate == FATE_WAS_CANCELLED;
}

/* The time tells the copy from another entry that has got its sequence after a power cut. */
static enum walrus_code read_list(const struct search *search, struct pipe_value *list, struct walrus_error *error)
{
    const enum walrus_code code = pipe_value_read(list, error);
    struct buffer text = {};

    buffer_append(&text, list->stored.bytes, list->stored.length);
    buffer_append(&text, "", 1);
    if (text.failed) {
        buffer_free(&text);
        return service_fail_memory(error, "find redriven lines");
    }
    for (char *at = text.chars; code == WALRUS_OK && at != nullptr; at = strchr(at + (*at != '\0'), '\n')) {
        const uint64_t topic_id = strtoumax(at, &at, 10);
        const uint64_t sequence = strtoumax(at, &at, 10);
        const uint64_t time_ns = strtoumax(at, nullptr, 10);

        for (size_t i = 0; i < search->input->part_count; i++) {
            const struct input_part *part = &search->input->parts[i];
            struct copy *copy = part->info.id == topic_id ? find_copy(search, part, sequence) : nullptr;

            if (copy != nullptr && copy->time_ns == time_ns)
                copy->fate = FATE_WAS_CANCELLED;
        }
    }
    buffer_free(&text);
    return code;
}

static enum walrus_code write_list(const struct search *search, struct pipe_value *list, struct walrus_error *error)
{
    for (const struct copy *copy = search->copies; copy < search->copies + search->copy_count; copy++) {
        if (is_cancelled(copy))
            buffer_printf(&list->changed, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", copy->part->info.id, copy->sequence,
                          copy->time_ns);
    }
    if (list->changed.failed)
        return service_fail_memory(error, "find redriven lines");
    if (list->changed.length == 0)
        return WALRUS_OK;
    enum walrus_code code = pipe_find_home(search->stage, list, nullptr, error);
    if (code == WALRUS_OK && (code = pipe_value_write(list, error)) == WALRUS_OK)
        pipe_value_trim(list);
    return code;
}

/* `list` gets the stored list of cancelled copies. */
static enum walrus_code find_copies(struct search *search, struct pipe_value *list, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    search->has_every_original = has_every_original(search);
    for (size_t i = 0; code == WALRUS_OK && i < search->input->part_count; i++) {
        search->part = &search->input->parts[i];
        code = visit_entries(search->part->topic, note_copy, search, error);
    }
    pipe_name_cancelled(search->stage, list);
    return code == WALRUS_OK && search->copy_count > 0 ? read_list(search, list, error) : code;
}

static const struct copy *find_undecided(const struct search *search)
{
    for (size_t i = 0; i < search->copy_count; i++) {
        if (search->copies[i].fate == FATE_UNDECIDED)
            return &search->copies[i];
    }
    return nullptr;
}

static enum walrus_code cancel_copies(struct search *search, struct walrus_error *error)
{
    struct pipe_value list = {};
    struct buffer runs = {};
    enum walrus_code code = find_copies(search, &list, error);

    if (code == WALRUS_OK)
        code = write_list(search, &list, error);
    pipe_value_free(&list);
    for (size_t i = 0; code == WALRUS_OK && i < search->copy_count; i++) {
        const struct copy *copy = &search->copies[i];

        if (is_cancelled(copy))
            add_to_runs(&runs, copy->sequence);
        if (i + 1 == search->copy_count || copy[1].part != copy->part)
            code = cancel_runs(copy->part->topic, search->group, &runs, &(uint64_t){0}, error);
    }
    return code;
}

/* ---- both ---- */

static enum walrus_code visit_letters(struct search *search, waiting_letters_visitor *visit, struct walrus_error *error)
{
    const struct queue_options *options = &search->stage->options.source.options;
    const char *named = queue_options_have(options, GROUP_DEAD_LETTER) ? options->rules.queue.dead_letter : nullptr;

    return waiting_letters_visit(search->log, &search->input->queue, named, visit, search, error);
}

/* The letters come first, so that a redrive at the same time either finds none or leaves a copy that is found. */
enum walrus_code pipe_redriven_cancel(struct pipe_stage *stage, const struct pipe_input *input, uint64_t replaced_ns,
                                      struct walrus_error *error)
{
    struct search search = {stage, intake_log(stage->intake), stage->options.group, input, replaced_ns};
    enum walrus_code code = visit_letters(&search, cancel_letters, error);

    if (code == WALRUS_OK)
        code = cancel_copies(&search, error);
    if (code == WALRUS_OK && (find_undecided(&search) != nullptr || search.undecided_topic[0] != '\0'))
        cli_note(stage->options.cli, "a line that has failed under an older version may get two results");
    free(search.copies);
    return code;
}

enum walrus_code pipe_redriven_check(struct pipe_stage *stage, const struct pipe_input *input, uint64_t replaced_ns,
                                     struct walrus_error *error)
{
    struct search search = {stage, intake_log(stage->intake), stage->options.group, input, replaced_ns};
    struct pipe_value list = {};
    enum walrus_code code = visit_letters(&search, check_letters, error);

    if (code == WALRUS_OK)
        code = find_copies(&search, &list, error);
    const struct copy *copy = code == WALRUS_OK ? find_undecided(&search) : nullptr;
    if (copy != nullptr)
        stage->refusal = cli_error(stage->options.cli, CLI_DATA,
                                   "--redo cannot tell whether entry %" PRIu64 " of '%s' repeats an earlier line, "
                                   "because it has failed under an older version; to run it anyway, remove the output "
                                   "and any state, and run `walrus group rm %s`",
                                   copy->sequence, service_topic_name(copy->part->topic), SHELL_OPERAND(search.group));
    else if (code == WALRUS_OK && search.undecided_topic[0] != '\0')
        stage->refusal = cli_error(stage->options.cli, CLI_DATA,
                                   "--redo cannot tell whether dead letter %" PRIu64 " of '%s' repeats a line that "
                                   "would run again, because it has failed under an older version; if it does, run "
                                   "`walrus job cancel %s %" PRIu64 "`",
                                   search.undecided_letter, search.undecided_topic,
                                   SHELL_OPERAND(search.undecided_topic), search.undecided_letter);
    pipe_value_free(&list);
    free(search.copies);
    return code;
}

static enum walrus_code count_copy(const struct walrus_entry *entry, void *count, struct walrus_error *)
{
    *(uint64_t *)count += walrus_metadata_is_redriven(walrus_entry_metadata(entry));
    return WALRUS_OK;
}

enum walrus_code pipe_redriven_count(struct service_topic *topic, uint64_t *count, struct walrus_error *error)
{
    return visit_entries(topic, count_copy, count, error);
}
