#include "tools/queue/waiting_letters.h"

#include <stdio.h>
#include <string.h>

#include "service/base/buffer.h"
#include "service/base/outage.h"
#include "service/control/socket_backend.h"
#include "service/jobs/letter_route.h"

struct search {
    const struct name_chain *queue;
    uint64_t count;
    bool has_other_entry; /* which is no dead letter */
};

static bool is_name_or_partition(const char *topic, const char *name)
{
    const size_t length = strlen(name);

    if (strncmp(topic, name, length) != 0)
        return false;
    return topic[length] == '\0' ||
           (topic[length] == '/' && topic[length + 1 + strspn(topic + length + 1, "0123456789")] == '\0');
}

static void count_letter(const struct service_job *job, void *context)
{
    struct search *search = context;
    const struct letter_origin origin = letter_origin_of(job);
    bool is_of_queue = is_name_or_partition(origin.topic, search->queue->name);

    for (const struct chain_link *link = search->queue->links; link != nullptr; link = link->next)
        is_of_queue |= is_name_or_partition(origin.topic, link->path);
    search->count += is_of_queue && strcmp(origin.group, search->queue->group) == 0;
    search->has_other_entry |= origin.topic[0] == '\0';
}

/* The letters that wait are the jobs of the group "default". A topic that `may_be_any` is left at other entries. */
static enum walrus_code count_in(struct service *log, const char *name, bool may_be_any, const struct name_chain *queue,
                                 struct waiting_letters *found, struct walrus_error *error)
{
    struct search search = {queue};
    struct service_job_page page = {.max_jobs = 1, .visit = count_letter, .context = &search};
    struct service_topic *topic = nullptr;
    enum walrus_code code = service_topic_open(log, name, 0, nullptr, &topic, error);

    for (; code == WALRUS_OK && page.from != WALRUS_NO_JOB && !(may_be_any && search.has_other_entry);
         page.max_jobs = WALRUS_BATCH_ENTRIES_MAX)
        code = service_jobs_list(topic, "default", &page, error);
    service_topic_close(topic);
    found->count = search.count;
    (void)snprintf(found->topic, sizeof(found->topic), "%s", name);
    const bool is_missing = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_DELETED;
    return is_missing || (may_be_any && code == WALRUS_E_PERMISSION) ? WALRUS_OK : code;
}

static int note_name(const struct walrus_node *node, void *names)
{
    buffer_append(names, node->name, strlen(node->name) + 1);
    return 0;
}

enum walrus_code waiting_letters_find(struct service *log, const struct name_chain *queue, bool has_had_letters,
                                      struct waiting_letters *found, struct walrus_error *error)
{
    struct walrus_queue_settings settings = {0};
    struct buffer names = {0};
    enum walrus_code code = service_group_get_queue(log, queue->group, &settings, error);

    *found = (struct waiting_letters){0};
    if (code == WALRUS_OK && settings.dead_letter[0] != '\0')
        code = count_in(log, settings.dead_letter, false, queue, found, error);
    if (!has_had_letters) /* then only a rotated topic can have had some, and the user need not be able to read them */
        return code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
    if (code == WALRUS_OK && found->count == 0 && service_list_topics(log, note_name, &names, error) != WALRUS_OK &&
        (error_is_outage(error) || service_is_cut_off(log))) /* otherwise this user may not list them */
        code = error->code;
    if (code == WALRUS_OK && names.failed)
        code = service_fail_memory(error, "look for dead letters");
    for (size_t at = 0; code == WALRUS_OK && found->count == 0 && at < names.length; at += strlen(names.chars + at) + 1)
        code = count_in(log, names.chars + at, true, queue, found, error);
    buffer_free(&names);
    return code;
}
