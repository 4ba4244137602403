/*
 * job_redrive.c - reads the listing of a dead-letter topic, and sends neighbors of one origin back in one mutation.
 *
 * The engine skips a letter that is finished, so the listing may be out of date, and two redrives may run at once.
 */
#include "service/consumer/partitions.h"
#include "service/jobs/job_redrive.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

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

/* Whether each class of users that may write to the dead-letter topic also has `right` (of "others") on `node`. */
static bool admits_writers(const struct walrus_attributes *letters, const struct walrus_attributes *node,
                           uint32_t right)
{
    bool admits_group = (node->mode & right << 3) != 0;
    bool admits_all = admits_group && (node->mode & right) != 0;
    if ((letters->mode & S_IWOTH) != 0)
        return admits_all;
    return (letters->mode & S_IWGRP) == 0 || admits_all || (admits_group && node->gid == letters->gid);
}

/* A dead-letter topic that walrus creates has its source's owner, or root. One that got a namespace's owner needs
 * --from. */
static bool has_fitting_owner(const struct walrus_node *letters, const struct walrus_node *target)
{
    return target->attributes.uid == letters->attributes.uid ||
           (letters->attributes.uid == 0 && target->created_ns <= letters->created_ns);
}

/*
 * Whoever may write to the dead-letter topic can forge a letter, and a topic's name can pass to another user. So the
 * headers alone must not make the operator write where those users cannot, or to a stranger's topic.
 */
static enum walrus_code check_trust(const struct job_redrive *redrive, const char *origin, const char *target,
                                    struct walrus_error *error)
{
    const char *letters_name = service_topic_name(redrive->topic);
    struct walrus_node letters = {0};
    struct walrus_node node = {0};
    enum walrus_code code = service_lookup(redrive->log, letters_name, &letters, error);
    if (code == WALRUS_OK)
        code = service_lookup(redrive->log, target, &node, error);
    bool is_trusted =
        has_fitting_owner(&letters, &node) && admits_writers(&letters.attributes, &node.attributes, S_IWOTH);
    for (const char *slash = strchr(target, '/'); code == WALRUS_OK && slash != NULL; slash = strchr(slash + 1, '/')) {
        char above[WALRUS_NAME_MAX + 1];
        size_t length = (size_t)(slash - target);
        if (strncmp(letters_name, target, length + 1) == 0) /* the writers have passed this namespace */
            continue;
        (void)snprintf(above, sizeof above, "%.*s", (int)length, target);
        code = service_lookup(redrive->log, above, &node, error);
        is_trusted = is_trusted && admits_writers(&letters.attributes, &node.attributes, S_IXOTH);
    }
    if (code != WALRUS_OK || is_trusted)
        return code;
    return service_fail(error, WALRUS_E_PERMISSION, EACCES,
                        "'%s' has another owner or fewer writers than '%s'; if the letters are genuine, add --from %s",
                        target, letters_name, origin);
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

static enum walrus_code send_run(struct job_redrive *redrive, struct walrus_run letters, const char *target,
                                 uint64_t *moved, struct walrus_error *error)
{
    enum walrus_code code =
        service_cursor_redrive(redrive->cursor, letters.first, letters.end - letters.first, target, moved, error);
    redrive->moved += *moved;
    if (*moved > 0 && redrive->on_moved != NULL)
        redrive->on_moved(target, *moved, redrive->context);
    return code;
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
        const struct walrus_run letter = {sequence, sequence + 1};
        code = send_run(redrive, letter, target, &moved, error);
        code = note_outcome(redrive, letter, code, error);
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
    if (code == WALRUS_OK && redrive->from == NULL)
        code = check_trust(redrive, batch->origin.topic, target, error);
    if (code == WALRUS_OK)
        code = check_no_kafka_members(redrive->log, target, batch->origin.group, error);
    if (code != WALRUS_OK)
        return note_outcome(redrive, batch->letters, code, error);
    code = send_run(redrive, batch->letters, target, &moved, error);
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

/* A partitioned topic stands for its partitions. */
static bool comes_from(const char *origin, const char *topic)
{
    size_t length = 0;
    uint32_t index = 0;
    return strcmp(origin, topic) == 0 || (partitions_parse_name(origin, &length, &index) && length == strlen(topic) &&
                                          memcmp(origin, topic, length) == 0);
}

static enum walrus_code add_letter(struct job_redrive *redrive, struct batch *batch, const struct service_job *job,
                                   struct walrus_error *error)
{
    const struct origin origin = origin_of(job);
    enum walrus_code code = WALRUS_OK;
    if (redrive->failed_in != NULL && strcmp(origin.group, redrive->failed_in) != 0)
        return WALRUS_OK;
    if (redrive->from != NULL && !comes_from(origin.topic, redrive->from))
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
