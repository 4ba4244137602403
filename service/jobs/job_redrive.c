/*
 * job_redrive.c - reads the listing of a dead-letter topic, and sends neighbors of one origin back in one mutation.
 *
 * The engine skips a letter that is finished, so the listing may be out of date, and two redrives may run at once.
 */
#include "service/jobs/job_redrive.h"

#include <errno.h>
#include <string.h>

#include "service/core/broker.h"
#include "service/core/operation.h"

/* A replica applies nothing else during one mutation. */
#define BATCH_LETTERS_MAX 256U
#define BATCH_BYTES_MAX (8U << 20)

/* Both names are empty for an entry that is no dead letter. */
struct origin {
    char topic[WALRUS_NAME_MAX + 1];
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
};

struct batch {
    struct origin origin;
    struct walrus_run letters;
    uint64_t bytes;
};

static bool copy_name(struct walrus_slice value, char *name, size_t size)
{
    if (value.length == 0 || value.length >= size || memchr(value.data, '\0', value.length) != NULL)
        return false;
    memcpy(name, value.data, value.length);
    name[value.length] = '\0';
    return walrus_name_is_valid(name);
}

static struct origin origin_of(const struct service_job *job)
{
    struct origin origin = {0};
    if (copy_name(job->failed_topic, origin.topic, sizeof origin.topic) &&
        copy_name(job->failed_group, origin.group, sizeof origin.group))
        return origin;
    return (struct origin){0};
}

/* A topic that was split has become its partition 0, so the letter goes there. `*target` may point to `room`. */
static enum walrus_code find_target(struct service *log, const struct origin *origin, char room[WALRUS_NAME_MAX + 1],
                                    const char **target, struct walrus_error *error)
{
    struct walrus_group_info group;
    struct walrus_node node;
    *target = origin->topic;
    if (origin->topic[0] == '\0')
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "not a dead letter: the headers walrus.topic and walrus.group are missing or invalid");
    enum walrus_code code = service_group_find(log, origin->group, &group, error);
    if (code == WALRUS_OK)
        code = service_lookup(log, origin->topic, &node, error);
    if (code != WALRUS_OK || node.kind == WALRUS_NODE_TOPIC)
        return code;
    if (node.partitions == 0)
        return service_fail(error, WALRUS_E_NOT_TOPIC, EISDIR, "'%s' is no longer a topic", origin->topic);
    *target = split_topic_name(origin->topic, room);
    return WALRUS_OK;
}

/* Reports a failure that concerns only these letters, and returns any other. */
static enum walrus_code note_outcome(const struct job_redrive *redrive, struct walrus_run letters,
                                     enum walrus_code code, const struct walrus_error *error)
{
    if (code == WALRUS_OK || (mutation_failed_locally(code) && code != WALRUS_E_PERMISSION))
        return code;
    redrive->on_refusal(letters, error, redrive->context);
    return WALRUS_OK;
}

static enum walrus_code send_singly(struct job_redrive *redrive, struct walrus_run letters, const char *target,
                                    struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;
    for (uint64_t sequence = letters.first; code == WALRUS_OK && sequence < letters.end; sequence++) {
        uint64_t moved = 0;
        code = service_cursor_redrive(redrive->cursor, sequence, 1, target, &moved, error);
        code = note_outcome(redrive, (struct walrus_run){sequence, sequence + 1}, code, error);
        redrive->moved += moved;
    }
    return code;
}

static enum walrus_code send_batch(struct job_redrive *redrive, const struct batch *batch, struct walrus_error *error)
{
    char room[WALRUS_NAME_MAX + 1];
    const char *target = NULL;
    uint64_t count = batch->letters.end - batch->letters.first;
    uint64_t moved = 0;
    if (count == 0)
        return WALRUS_OK;
    enum walrus_code code = find_target(redrive->log, &batch->origin, room, &target, error);
    if (code != WALRUS_OK)
        return note_outcome(redrive, batch->letters, code, error);
    code = service_cursor_redrive(redrive->cursor, batch->letters.first, count, target, &moved, error);
    redrive->moved += moved;
    if (moved == count || mutation_failed_locally(code))
        return note_outcome(redrive, batch->letters, code, error);
    /* One letter has ended the batch, or another redrive was faster. */
    return send_singly(redrive, batch->letters, target, error);
}

static bool can_join(const struct batch *batch, uint64_t sequence, const struct origin *origin)
{
    return sequence == batch->letters.end && sequence - batch->letters.first < BATCH_LETTERS_MAX &&
           batch->bytes < BATCH_BYTES_MAX && strcmp(origin->topic, batch->origin.topic) == 0 &&
           strcmp(origin->group, batch->origin.group) == 0;
}

static enum walrus_code add_letter(struct job_redrive *redrive, struct batch *batch, const struct service_job *job,
                                   struct walrus_error *error)
{
    const struct origin origin = origin_of(job);
    enum walrus_code code = WALRUS_OK;
    if (redrive->failed_in != NULL && strcmp(origin.group, redrive->failed_in) != 0)
        return WALRUS_OK;
    if (!can_join(batch, job->sequence, &origin)) {
        code = send_batch(redrive, batch, error);
        *batch = (struct batch){.origin = origin, .letters.first = job->sequence};
    }
    batch->letters.end = job->sequence + 1;
    batch->bytes += job->length;
    redrive->chosen++;
    return code;
}

enum walrus_code job_redrive_run(struct job_redrive *redrive, struct walrus_run run, struct walrus_error *error)
{
    struct job_pager pager = {
        .topic = redrive->topic, .group = redrive->group, .filter.key = redrive->key, .next_page = run.first};
    struct batch batch = {0};
    struct service_job job;
    enum walrus_code code = job_pager_next(&pager, &job, error);
    while (code == WALRUS_OK && job.state != 0 && job.sequence < run.end) {
        code = add_letter(redrive, &batch, &job, error);
        if (code == WALRUS_OK)
            code = job_pager_next(&pager, &job, error);
    }
    job_pager_reset(&pager);
    return code == WALRUS_OK ? send_batch(redrive, &batch, error) : code;
}
