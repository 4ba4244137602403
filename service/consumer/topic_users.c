#include "service/consumer/topic_users.h"

#include <stdio.h>
#include <string.h>

#include "service/partitions/partitions.h"
#include "service/core/backend.h"

#define JOBS_READ_MAX 64U

struct survey {
    const char *group;
    struct topic_users users;
};

static int note_cursor(const struct walrus_cursor_info *cursor, void *context)
{
    struct survey *survey = context;
    if (strcmp(cursor->group, survey->group) == 0)
        survey->users.has_group = true;
    else
        (void)snprintf(survey->users.other, sizeof survey->users.other, "%s", cursor->group);
    return survey->users.has_group;
}

static void note_job(const struct service_job *job, void *context)
{
    struct survey *survey = context;
    survey->users.has_letters |= job->failed_topic.length > 0 && job->failed_group.length > 0;
}

static void survey_topic(struct service_topic *topic, struct survey *survey)
{
    struct service_job_page page = {.max_jobs = JOBS_READ_MAX, .visit = note_job, .context = survey};
    (void)service_cursor_list(topic, note_cursor, survey, NULL);
    if (!survey->users.has_group && !survey->users.has_letters && strcmp(survey->group, "default") == 0)
        (void)service_jobs_list(topic, survey->group, &page, NULL);
}

static void survey_other_partitions(struct service_topic *topic, struct survey *survey)
{
    char directory[WALRUS_NAME_MAX + 1];
    struct partitions partitions;
    struct walrus_error error;
    size_t length = 0;
    uint32_t own = 0;
    if (!partitions_parse_name(service_topic_name(topic), &length, &own))
        return;
    (void)snprintf(directory, sizeof directory, "%.*s", (int)length, service_topic_name(topic));
    if (partitions_find(topic->service, directory, &partitions, &error) != WALRUS_OK)
        return;
    for (uint32_t i = 0; i < partitions.count && !survey->users.has_group; i++) {
        struct service_topic *partition = NULL;
        if (i == own || partitions_open(&partitions, i, 0, &partition, &error) != WALRUS_OK)
            continue;
        survey_topic(partition, survey);
        service_topic_close(partition);
    }
}

struct topic_users topic_users_find(struct service_topic *topic, const char *group)
{
    struct survey survey = {.group = group};
    survey_topic(topic, &survey);
    if (!survey.users.has_group)
        survey_other_partitions(topic, &survey);
    return survey.users.has_group ? (struct topic_users){.has_group = true} : survey.users;
}
