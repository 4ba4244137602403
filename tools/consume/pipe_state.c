#include "tools/consume/pipe_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_metadata.h>

#include "service/base/invariant.h"
#include "service/base/random_id.h"
#include "service/core/broker.h"
#include "tools/cli/output.h"
#include "tools/worker/state_file.h"

#define VERSION_HEADER "walrus.state-version"
#define TURN_POLL_MS 20 /* and up to as much again by chance, so that two copies do not collide for ever */

/* ---- the topics ---- */

static char *name_of(const struct pipe_state *state, unsigned number, char name[WALRUS_NAME_MAX + 1])
{
    (void)snprintf(name, WALRUS_NAME_MAX + 1, number == 1 ? "%s.state" : "%s.state.%u", state->group, number);
    return name;
}

/* The numbers have no gaps, because a copy creates each topic that it passes over. */
static enum walrus_code count_topics(const struct pipe_state *state, unsigned *count, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    struct walrus_node node;
    enum walrus_code code;

    for (*count = 0;; ++*count) {
        (void)name_of(state, *count + 1, name);
        /* The files of a mount offer only the plain lookup. */
        code = state->is_replicated ? service_lookup_current(state->log, name, &node, error)
                                    : service_lookup(state->log, name, &node, error);
        if (code != WALRUS_OK)
            return code == WALRUS_E_NOT_FOUND ? WALRUS_OK : code;
    }
}

static enum walrus_code place_beside(struct pipe_state *state, struct service_topic *input, struct walrus_error *error)
{
    char *const names[] = {(char *)service_topic_name(input), state->home};
    enum walrus_code code = state->is_replicated ? service_keep_together(state->log, names, 2, error) : WALRUS_OK;

    if (code == WALRUS_E_PERMISSION && cli_goes_through_mount())
        return service_fail(error, code, EACCES,
                            "--state cannot use a cluster through the files of a mount; give -D walrus://HOST");
    return code;
}

/* Finds or creates the topic on the shard of `input`. */
static enum walrus_code find_home(struct pipe_state *state, struct service_topic *input, struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {
        .attributes = cli_new_attributes(), .framing = WALRUS_FRAMING_WRITE, .retention.mode = WALRUS_RETAIN_ALL};

    for (unsigned number = 1;; number++) {
        struct service_topic *topic = NULL;

        (void)name_of(state, number, state->home);
        enum walrus_code code = place_beside(state, input, error);
        if (code != WALRUS_OK && error->system_errno != EXDEV)
            return code;
        code = service_topic_open(state->log, state->home, WALRUS_CREATE, &settings, &topic, error);
        service_topic_close(topic);
        /* The place of a name is final only once it exists. */
        if (code != WALRUS_OK || (code = place_beside(state, input, error)) == WALRUS_OK ||
            error->system_errno != EXDEV)
            return code;
    }
}

/* ---- versions ---- */

/* 0 for an entry that a user has appended. */
static uint64_t version_of(const struct walrus_entry *entry)
{
    struct walrus_slice metadata = walrus_entry_metadata(entry);
    struct walrus_field field;
    char text[STATE_VERSION_BYTES];
    uint64_t version = 0;

    if (!walrus_metadata_next(&metadata, &field) || field.kind != WALRUS_FIELD_HEADER || field.value.data == NULL)
        return 0;
    (void)snprintf(text, sizeof(text), "%.*s", (int)field.value.length, (const char *)field.value.data);
    return cli_parse_u64(text, &version) ? version : 0;
}

static enum walrus_code read_last(struct service_topic *topic, const struct walrus_topic_info *info,
                                  struct walrus_entries *last, struct walrus_error *error)
{
    struct walrus_position position;

    last->count = 0;
    if (info->first_sequence == info->next_sequence)
        return WALRUS_OK;
    enum walrus_code code = service_seek_sequence(topic, info->next_sequence - 1, &position, error);
    if (code == WALRUS_OK)
        code = service_read_entries(topic, &position, &(struct walrus_read_limits){.max_entries = 1}, last, error);
    if (code == WALRUS_OK && last->count == 0)
        return service_fail(error, WALRUS_E_RANGE, ERANGE, "'%s' has changed meanwhile", service_topic_name(topic));
    return code;
}

/* Reads the last entry of each topic into `state`, if it is no older. With `trims`, removes all older entries. */
static enum walrus_code visit_topics(struct pipe_state *state, bool trims, struct walrus_error *error)
{
    struct walrus_entries last = {0};
    unsigned count;
    enum walrus_code code = count_topics(state, &count, error);

    for (unsigned number = 1; code == WALRUS_OK && number <= count; number++) {
        struct service_topic *topic = NULL;
        struct walrus_topic_info info = {0};
        char name[WALRUS_NAME_MAX + 1];

        code = service_topic_open(state->log, name_of(state, number, name), 0, NULL, &topic, error);
        if (code == WALRUS_OK)
            code = service_topic_info_current(topic, &info, error);
        if (code == WALRUS_OK)
            code = read_last(topic, &info, &last, error);
        const bool is_latest = code == WALRUS_OK && last.count > 0 && version_of(last.items) >= state->version;
        if (code == WALRUS_OK && trims && info.first_sequence + is_latest < info.next_sequence)
            code = service_topic_trim(topic, info.next_sequence - is_latest, error);
        if (is_latest) {
            const struct walrus_entries older = state->read;

            state->read = last;
            last = older;
            state->version = version_of(state->read.items);
            state->stored = (struct walrus_slice){state->read.items->data, state->read.items->length};
        }
        service_topic_close(topic);
    }
    walrus_entries_free(&last);
    return code;
}

enum walrus_code pipe_state_read(struct pipe_state *state, struct walrus_error *error)
{
    state->stored = (struct walrus_slice){"", 0};
    state->version = 0;
    return visit_topics(state, false, error);
}

void pipe_state_trim(struct pipe_state *state)
{
    struct walrus_error error;

    /* The log decides what is the latest, because a call that has timed out may not have stored its result. */
    if (pipe_state_read(state, &error) == WALRUS_OK)
        (void)visit_topics(state, true, &error);
}

int pipe_state_collect(struct pipe_state *state, struct walrus_result *result)
{
    const struct buffer *changed = &state->changed;
    char text[STATE_VERSION_BYTES];
    size_t length = 0;
    int failure = state_file_read(&state->changed);

    if (failure != 0 ||
        (changed->length == state->stored.length && memcmp(changed->bytes, state->stored.data, changed->length) == 0))
        return failure;
    const struct walrus_field version = {
        .kind = WALRUS_FIELD_HEADER,
        .name = {VERSION_HEADER, strlen(VERSION_HEADER)},
        .value = {text, (size_t)snprintf(text, sizeof(text), "%" PRIu64, state->version + 1)}};
    enum walrus_code code = walrus_metadata_add(state->metadata, sizeof(state->metadata), &length, &version, NULL);

    INVARIANT(code == WALRUS_OK && state->home[0] != '\0');
    *result = (struct walrus_result){state->home, {changed->bytes, changed->length}, {state->metadata, length}};
    return 0;
}

/* ---- one batch at a time ---- */

static int add_held(const struct service_cursor_report *report, void *held)
{
    *(uint64_t *)held += report->queue.in_flight;
    return 0;
}

/* Each shard on which a copy works has one of the topics, so counting those brings all reports up to date. */
static enum walrus_code count_held(const struct pipe_state *state, uint64_t *held, struct walrus_error *error)
{
    unsigned count;
    enum walrus_code code = count_topics(state, &count, error);

    *held = 0;
    return code == WALRUS_OK ? service_cursor_reports(state->log, state->group, add_held, held, error) : code;
}

enum walrus_code pipe_state_begin(struct pipe_state *state, struct service_topic *input, uint64_t count, bool *is_alone,
                                  struct walrus_error *error)
{
    uint64_t held = 0;
    enum walrus_code code = find_home(state, input, error);

    if (code == WALRUS_OK)
        code = count_held(state, &held, error);
    if (code == WALRUS_OK && held == count)
        code = pipe_state_read(state, error);
    *is_alone = code == WALRUS_OK && held == count;
    /* An entry is gone only if another copy has trimmed it for a later one. */
    return code == WALRUS_E_RANGE ? WALRUS_OK : code;
}

enum walrus_code pipe_state_await_turn(const struct pipe_state *state, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (uint64_t held = 1; code == WALRUS_OK && held > 0;) {
        if (!out_idle(&std_out, TURN_POLL_MS + (int)(random_id() % TURN_POLL_MS)))
            break;
        code = count_held(state, &held, error);
    }
    return code;
}

enum walrus_code pipe_state_reset(const struct pipe_state *state, struct walrus_error *error)
{
    char name[WALRUS_NAME_MAX + 1];
    unsigned count;
    enum walrus_code code = count_topics(state, &count, error);

    for (; code == WALRUS_OK && count > 0; count--)
        code = service_topic_unlink(state->log, name_of(state, count, name), &(bool){false}, error);
    return code;
}

void pipe_state_free(struct pipe_state *state)
{
    state_file_remove();
    walrus_entries_free(&state->read);
    buffer_free(&state->changed);
}
