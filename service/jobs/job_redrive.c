/*
 * job_redrive.c - reads the listing of a dead-letter topic, and sends the letters for one topic back in one mutation.
 *
 * The letters of several queues or partitions alternate, so a batch is open for each target. The engine skips a letter
 * that is finished, so the listing may be out of date, and two redrives may run at once.
 */
#include "service/jobs/job_redrive.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/array.h"
#include "service/partitions/partitions.h"
#include "service/core/operation.h"
#include "service/jobs/letter_route.h"

/* A replica applies nothing else during one mutation. */
#define BATCH_LETTERS_MAX 256U
#define BATCH_BYTES_MAX (8U << 20)
/* Forged letters can name any number of topics. */
#define PLACES_MAX 4096U

struct batch {
    const char *target; /* belongs to the routes */
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    uint64_t first;
    struct buffer choice; /* as in struct mutation, from `first` on */
    uint64_t count;
    uint64_t bytes;
};

/* A window ends when the letters reach too far for one choice. Its batches are then sent, and its routes forgotten. */
struct window {
    struct job_redrive *redrive;
    struct walrus_run span;
    struct letter_routes routes;
    struct batch *batches;
    size_t batch_count, batch_capacity;
    struct walrus_run refused; /* neighbors that stay for one reason, and are not reported yet */
    struct walrus_error why;
};

/* ---- letters that stay ------------------------------------------------------------------------------------------- */

static void report_refused(struct window *window)
{
    if (window->refused.first < window->refused.end)
        window->redrive->on_refusal(window->refused, &window->why, window->redrive->context);
    window->refused = (struct walrus_run){0};
}

/* Notes a failure that concerns only these letters, and returns any other. */
static enum walrus_code note_outcome(struct window *window, struct walrus_run letters, enum walrus_code code,
                                     const struct walrus_error *error)
{
    if (code == WALRUS_OK || (mutation_failed_locally(code) && code != WALRUS_E_PERMISSION))
        return code;
    if (letters.first != window->refused.end || strcmp(error->message, window->why.message) != 0) {
        report_refused(window);
        window->refused.first = letters.first;
        window->why = *error;
    }
    window->refused.end = letters.end;
    return WALRUS_OK;
}

/* Kafka's members would never get the job, and their next commit would finish it. Other failures show in the move. */
static enum walrus_code check_no_kafka_members(struct service *log, const char *target, const char *group,
                                               struct walrus_error *error)
{
    struct service_topic *topic = NULL;
    struct service_cursor *cursor = NULL;
    struct walrus_error own = {0};
    if (service_topic_open(log, target, 0, NULL, &topic, &own) != WALRUS_OK)
        return WALRUS_OK;
    enum walrus_code code = service_cursor_open(topic, group, NULL, &cursor, &own);
    if (code == WALRUS_OK)
        (void)service_cursor_close(cursor, NULL);
    service_topic_close(topic);
    if (code != WALRUS_E_BUSY)
        return WALRUS_OK;
    *error = own;
    return code;
}

/* ---- sending ----------------------------------------------------------------------------------------------------- */

/* Moves *run to the batch's next neighbors, of which it takes at most `most`. False: there are no more. */
static bool next_run(const struct batch *batch, uint64_t most, struct walrus_run *run)
{
    size_t at = run->end > batch->first ? run->end - batch->first : 0;
    while (at < batch->choice.length && batch->choice.chars[at] != CHOICE_GOES)
        at++;
    run->first = run->end = batch->first + at;
    for (; at < batch->choice.length && batch->choice.chars[at] == CHOICE_GOES && run->end - run->first < most; at++)
        run->end++;
    return run->first < run->end;
}

static void note_moved(struct job_redrive *redrive, const struct batch *batch, uint64_t moved)
{
    redrive->moved += moved;
    if (moved > 0 && redrive->on_moved != NULL)
        redrive->on_moved(batch->target, moved, redrive->context);
}

static enum walrus_code send_run(struct job_redrive *redrive, const struct batch *batch, struct walrus_run run,
                                 uint64_t *moved, struct walrus_error *error)
{
    enum walrus_code code =
        service_cursor_redrive(redrive->cursor, run.first, run.end - run.first, batch->target, moved, error);
    note_moved(redrive, batch, *moved);
    return code;
}

/* Ends at the first letter that has to stay. */
static enum walrus_code send_together(struct job_redrive *redrive, struct batch *batch, struct walrus_error *error)
{
    uint64_t moved = 0;
    if (batch->count == batch->choice.length)
        return send_run(redrive, batch, (struct walrus_run){batch->first, batch->first + batch->count}, &moved, error);
    enum walrus_code code =
        service_cursor_redrive_chosen(redrive->cursor, batch->first, batch->choice.chars, batch->target, &moved, error);
    note_moved(redrive, batch, moved);
    return code;
}

static enum walrus_code send_singly(struct window *window, const struct batch *batch, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (struct walrus_run letter = {0}; code == WALRUS_OK && next_run(batch, 1, &letter);) {
        uint64_t moved = 0;
        code = note_outcome(window, letter, send_run(window->redrive, batch, letter, &moved, error), error);
    }
    return code;
}

static enum walrus_code send_letters(struct window *window, struct batch *batch, struct walrus_error *error)
{
    const uint64_t moved_before = window->redrive->moved;
    enum walrus_code code = check_no_kafka_members(window->redrive->log, batch->target, batch->group, error);
    if (code == WALRUS_OK) {
        code = send_together(window->redrive, batch, error);
        /* One letter has ended the batch, or another redrive was faster. */
        if (window->redrive->moved - moved_before < batch->count && !mutation_failed_locally(code))
            return send_singly(window, batch, error);
    }
    enum walrus_code outcome = WALRUS_OK;
    for (struct walrus_run run = {0}; outcome == WALRUS_OK && next_run(batch, UINT64_MAX, &run);)
        outcome = note_outcome(window, run, code, error);
    return outcome;
}

/* Leaves the batch empty. */
static enum walrus_code send_batch(struct window *window, struct batch *batch, struct walrus_error *error)
{
    if (batch->count == 0)
        return WALRUS_OK;
    char *end = buffer_reserve(&batch->choice, 1);
    if (end == NULL)
        return service_fail_memory(error, "redrive dead letters");
    *end = '\0';
    enum walrus_code code = send_letters(window, batch, error);
    buffer_clear(&batch->choice);
    batch->count = batch->bytes = 0;
    return code;
}

static void clear_window(struct window *window)
{
    for (size_t i = 0; i < window->batch_count; i++)
        buffer_free(&window->batches[i].choice);
    window->batch_count = 0;
    window->span = (struct walrus_run){0};
    letter_routes_reset(&window->routes);
}

static enum walrus_code send_window(struct window *window, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < window->batch_count; i++)
        code = send_batch(window, &window->batches[i], error);
    clear_window(window);
    return code;
}

/* ---- choosing ---------------------------------------------------------------------------------------------------- */

/* Returns NULL without memory. */
static struct batch *find_batch(struct window *window, const char *target, const char *group)
{
    for (size_t i = 0; i < window->batch_count; i++) {
        if (strcmp(window->batches[i].target, target) == 0 && strcmp(window->batches[i].group, group) == 0)
            return &window->batches[i];
    }
    if (!ARRAY_RESERVE(&window->batches, &window->batch_capacity, window->batch_count + 1))
        return NULL;
    struct batch *batch = &window->batches[window->batch_count++];
    *batch = (struct batch){.target = target};
    (void)snprintf(batch->group, sizeof batch->group, "%s", group);
    return batch;
}

/* False without memory. */
static bool add_to_batch(struct batch *batch, const struct service_job *letter)
{
    if (batch->count == 0)
        batch->first = letter->sequence;
    size_t skipped = letter->sequence - batch->first - batch->choice.length;
    char *added = buffer_extend(&batch->choice, skipped + 1);
    if (added == NULL)
        return false;
    memset(added, CHOICE_STAYS, skipped);
    added[skipped] = CHOICE_GOES;
    batch->count++;
    batch->bytes += letter->length;
    return true;
}

static enum walrus_code add_letter(struct window *window, const struct service_job *letter,
                                   const struct letter_origin *origin, struct walrus_error *error)
{
    const struct walrus_run place = {letter->sequence, letter->sequence + 1};
    const char *target = NULL;
    enum walrus_code code = WALRUS_OK;
    if (place.end - window->span.first > CHOICE_LENGTH_MAX || window->routes.place_count >= PLACES_MAX)
        code = send_window(window, error);
    if (code != WALRUS_OK)
        return code;
    window->span = (struct walrus_run){window->span.end == 0 ? place.first : window->span.first, place.end};
    code = letter_route(&window->routes, letter, origin, &target, error);
    if (code != WALRUS_OK && note_outcome(window, place, code, error) == WALRUS_OK)
        return WALRUS_OK;
    if (code != WALRUS_OK) { /* an unavailable shard must not keep the earlier letters from the others */
        (void)send_window(window, &(struct walrus_error){0});
        return code;
    }
    struct batch *batch = find_batch(window, target, origin->group);
    if (batch == NULL || !add_to_batch(batch, letter))
        return service_fail_memory(error, "redrive dead letters");
    bool is_full = batch->count == BATCH_LETTERS_MAX || batch->bytes >= BATCH_BYTES_MAX;
    return is_full ? send_batch(window, batch, error) : WALRUS_OK;
}

/* A partitioned topic stands for its partitions. */
static bool comes_from(const char *origin, const char *topic)
{
    size_t length = 0;
    uint32_t index = 0;
    return strcmp(origin, topic) == 0 || (partitions_parse_name(origin, &length, &index) && length == strlen(topic) &&
                                          memcmp(origin, topic, length) == 0);
}

static bool is_wanted(const struct job_redrive *redrive, const struct letter_origin *origin)
{
    return (redrive->failed_in == NULL || strcmp(origin->group, redrive->failed_in) == 0) &&
           (redrive->from == NULL || comes_from(origin->topic, redrive->from));
}

static enum walrus_code add_run(struct window *window, struct walrus_run run, struct walrus_error *error)
{
    struct job_redrive *redrive = window->redrive;
    struct job_pager pager = {
        .topic = redrive->topic, .group = redrive->group, .filter.key = redrive->key, .next_page = run.first};
    const uint64_t chosen_before = redrive->chosen;
    struct service_job job;
    enum walrus_code code = run.first < window->span.end ? send_window(window, error) : WALRUS_OK;
    while (code == WALRUS_OK && (code = job_pager_next(&pager, &job, error)) == WALRUS_OK && job.state != 0 &&
           job.sequence < run.end) {
        const struct letter_origin origin = letter_origin_of(&job);
        if (!is_wanted(redrive, &origin))
            continue;
        redrive->chosen++;
        code = add_letter(window, &job, &origin, error);
    }
    job_pager_reset(&pager);
    if (code == WALRUS_OK && redrive->chosen == chosen_before && redrive->on_empty_run != NULL)
        redrive->on_empty_run(run, redrive->context);
    return code;
}

enum walrus_code job_redrive_runs(struct job_redrive *redrive, const struct walrus_run *runs, size_t run_count,
                                  struct walrus_error *error)
{
    struct window window = {
        .redrive = redrive,
        .routes = {
            .log = redrive->log, .letters = redrive->topic, .is_trusted = redrive->from != NULL, .to = redrive->to}};
    enum walrus_code code = WALRUS_OK;
    for (size_t i = 0; code == WALRUS_OK && i < run_count; i++)
        code = add_run(&window, runs[i], error);
    if (code == WALRUS_OK)
        code = send_window(&window, error);
    report_refused(&window);
    clear_window(&window);
    free(window.batches);
    return code;
}
