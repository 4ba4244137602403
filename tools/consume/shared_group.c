#include "tools/consume/shared_group.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/host/proc.h"

#define ADVICE                                                                                                         \
    "Each entry goes to only one consumer of a group, so give each filter its own: run `walrus group create NAME`, "   \
    "and add `-g NAME`. `-g default` turns this warning off"

struct rival_search {
    const char *output;
    bool is_found;
};

/* Whether the process runs, and has the topic in none of its arguments, not even at the end of an option or a path. */
static bool runs_without(uint32_t pid, const char *topic)
{
    char *word = NULL;
    size_t capacity = 0;
    bool is_named = false;
    bool is_running = false;

    FILE *words = proc_fopen((pid_t)pid, "cmdline");
    if (words == NULL)
        return false;
    while (!is_named && getdelim(&word, &capacity, '\0', words) > 0) {
        const char *tail = strlen(word) > strlen(topic) ? word + strlen(word) - strlen(topic) : word;

        is_running = true;
        is_named = strcmp(tail, topic) == 0 && (tail == word || tail[-1] == '=' || tail[-1] == '/');
    }
    free(word);
    (void)fclose(words);
    return is_running && !is_named;
}

static void note_worker(const struct service_worker_report *report, void *context)
{
    struct rival_search *search = context;
    const struct service_worker *worker = &report->worker;
    bool is_here = strcmp(worker->machine, service_worker_here((uint32_t)getpid()).machine) == 0;

    if (!is_here || worker->pid == 0 || runs_without(worker->pid, search->output))
        search->is_found = true;
}

static bool has_never_had_entries(struct topic_set *set)
{
    struct walrus_topic_info info = {0};
    struct walrus_error error;

    for (uint32_t i = 0; i < set->found.count && info.next_sequence == 0; i++) {
        if (topic_set_read(set, i, &error) != WALRUS_OK ||
            (set->topics[i] != NULL && service_topic_info(set->topics[i], &info, &error) != WALRUS_OK))
            return false;
    }
    return info.next_sequence == 0;
}

static bool has_passed_entries(const struct consume *consume)
{
    struct service_cursor_report report;
    struct walrus_topic_info info;
    struct walrus_error error;

    return service_cursor_find(consume->lane->topic, consume->group, &report, &error) == WALRUS_OK &&
           service_topic_info(consume->lane->topic, &info, &error) == WALRUS_OK &&
           report.cursor.lag_entries + info.first_sequence < report.next_sequence;
}

void shared_group_warn(struct consume *consume)
{
    static bool has_told;
    struct rival_search search = {.output = consume->output.name};

    if (has_told || consume->has_group || search.output == NULL || consume->taken > 0)
        return;
    (void)service_workers_list(consume->lane->topic, consume->group, note_worker, &search, &(struct walrus_error){0});
    has_told = search.is_found || (has_passed_entries(consume) && has_never_had_entries(&consume->output.set));
    if (search.is_found)
        cli_note(consume->cli, "warning: another consumer also reads '%s' in the group 'default'. " ADVICE,
                 consume->topic->name);
    else if (has_told)
        cli_note(consume->cli,
                 "warning: '%s' is empty, but the group 'default' has already consumed entries of '%s', which this "
                 "filter will not get. " ADVICE,
                 search.output, consume->topic->name);
}
