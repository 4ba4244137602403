#include "service/report/topic_names.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <walrus/walrus_inspect.h>

#include "service/base/array.h"
#include "service/core/backend.h"
#include "service/partitions/partitions.h"

bool topic_is_in(const char *name, const char *name_space)
{
    size_t length = name_space != NULL ? strlen(name_space) : 0;

    return length == 0 || (strncmp(name, name_space, length) == 0 && (name[length] == '/' || name[length] == '\0'));
}

int topic_names_add(struct topic_names *names, const char *name)
{
    if (!topic_is_in(name, names->name_space))
        return 0;

    if (!ARRAY_RESERVE(&names->names, &names->capacity, names->count + 1)) {
        names->out_of_memory = true;
        return 1;
    }
    names->names[names->count] = strdup(name);
    if (names->names[names->count] == NULL) {
        names->out_of_memory = true;
        return 1;
    }
    names->count++;
    return 0;
}

static int collect_node(const struct walrus_node *node, void *context)
{
    return topic_names_add(context, node->name);
}

static int collect_name(enum walrus_name_kind kind, const char *name, void *context)
{
    struct topic_names *names = context;

    return kind == WALRUS_NAME_TOPIC && strncmp(name, names->beginning, strlen(names->beginning)) == 0
               ? topic_names_add(names, name)
               : 0;
}

static int compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

enum walrus_code topics_no_memory(struct walrus_error *error)
{
    *error = (struct walrus_error){.code = WALRUS_E_NO_MEMORY, .system_errno = ENOMEM};
    snprintf(error->message, sizeof(error->message), "out of memory");
    return error->code;
}

static enum walrus_code finish_names(struct topic_names *names, enum walrus_code code, struct walrus_error *error)
{
    if (code == WALRUS_OK && names->out_of_memory)
        code = topics_no_memory(error);
    if (code == WALRUS_OK && names->count > 0)
        qsort(names->names, names->count, sizeof(*names->names), compare);
    return code;
}

/* `count` gets 0 unless the name is a partitioned topic. */
static enum walrus_code count_partitions(struct service *log, const char *name, uint32_t *count,
                                         struct walrus_error *error)
{
    struct partitions found;
    enum walrus_code code = partitions_find(log, name, &found, error);

    *count = code == WALRUS_OK && found.is_directory ? found.count : 0;
    return code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_FOUND || code == WALRUS_E_PERMISSION ? WALRUS_OK : code;
}

/* Replaces the partitions of each topic by its name. They are neighbors in the sorted list. */
static enum walrus_code fold_partitions(struct service *log, struct topic_names *names, struct walrus_error *error)
{
    char directory[WALRUS_NAME_MAX + 1] = "";
    enum walrus_code code = WALRUS_OK;
    uint32_t count = 0;
    size_t kept = 0;

    names->partitioned = calloc(names->count + 1, sizeof(*names->partitioned));
    if (names->partitioned == NULL)
        return topics_no_memory(error);
    for (size_t i = 0; i < names->count; i++) {
        char *name = names->names[i];
        size_t length;
        uint32_t index;

        if (code == WALRUS_OK && partitions_parse_name(name, &length, &index) &&
            (names->name_space == NULL || strlen(names->name_space) < length)) {
            bool is_first = strlen(directory) != length || memcmp(directory, name, length) != 0;

            if (is_first) {
                snprintf(directory, sizeof(directory), "%.*s", (int)length, name);
                code = count_partitions(log, directory, &count, error);
            }
            if (index < count && !is_first) {
                free(name);
                continue;
            }
            if (index < count) {
                name[length] = '\0';
                names->partitioned[names->partitioned_count++] = name;
            }
        }
        names->names[kept++] = name;
    }
    names->count = kept;
    qsort(names->partitioned, names->partitioned_count, sizeof(*names->partitioned), compare);
    return names->partitioned_count > 0 ? finish_names(names, code, error) : code;
}

static int compare_numbers(const void *a, const void *b)
{
    return strverscmp(*(char *const *)a, *(char *const *)b);
}

bool topic_names_is_partitioned(const struct topic_names *names, size_t i)
{
    return names->partitioned_count > 0 &&
           bsearch(&names->names[i], names->partitioned, names->partitioned_count, sizeof(char *), compare) != NULL;
}

enum walrus_code topic_names_list(struct service *log, const char *name_space, struct topic_names *names,
                                  struct walrus_error *error)
{
    *names = (struct topic_names){.name_space = name_space};
    enum walrus_code code = service_list_topics(log, collect_node, names, error);
    bool is_incomplete = code == WALRUS_E_IO && error->system_errno == SERVICE_INCOMPLETE;
    const struct walrus_error shortfall = is_incomplete ? *error : (struct walrus_error){0};
    uint32_t count = 0;

    code = finish_names(names, is_incomplete ? WALRUS_OK : code, error);
    if (code == WALRUS_OK && name_space != NULL && (names->count > 1 || is_incomplete))
        code = count_partitions(log, name_space, &count, error);
    if (count > 0 && names->count > 1)
        qsort(names->names, names->count, sizeof(*names->names), compare_numbers);
    if (code == WALRUS_OK)
        code = fold_partitions(log, names, error);
    /* A plain namespace is on one shard, which has just answered. */
    if (code != WALRUS_OK || !is_incomplete || (name_space != NULL && count == 0))
        return code;
    *error = shortfall;
    return shortfall.code;
}

struct deleted_search {
    struct topic_names candidates;
    struct topic_names *found;
    const char *name; /* whose cursors are being reported; null once it was found */
};

static int collect_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    struct deleted_search *search = context;
    char name[WALRUS_NAME_MAX + 1];

    if (topic->first_sequence == topic->next_sequence)
        return 0;
    const char *slash = strrchr(topic->name, '/');
    const size_t most =
        MIN((slash != nullptr ? (size_t)(slash + 1 - topic->name) : 0) + WALRUS_NAME_COMPONENT_MAX, WALRUS_NAME_MAX);
    const size_t added = (size_t)snprintf(nullptr, 0, WALRUS_DELETED_INFIX "%" PRIu64, topic->id);
    (void)snprintf(name, sizeof name, "%.*s" WALRUS_DELETED_INFIX "%" PRIu64, (int)(most - added), topic->name,
                   topic->id);
    return topic_names_add(&search->candidates, name);
}

static void begin_deleted(const char *name, const struct service_topic_report *report, void *context)
{
    ((struct deleted_search *)context)->name = report->info.deleted ? name : nullptr;
}

static int keep_if_unfinished(const struct service_cursor_report *report, void *context)
{
    struct deleted_search *search = context;

    if (search->name != nullptr && report->cursor.lag_entries > 0) {
        (void)topic_names_add(search->found, search->name);
        search->name = nullptr;
    }
    return 0;
}

static int note_rotation(const void *row, void *result)
{
    const char *base = ((const struct walrus_name_holder *)row)->rotation_of;

    (void)snprintf(result, WALRUS_NAME_MAX + 1, "%s", base != nullptr ? base : "");
    return 0;
}

bool topic_is_rotation(struct service *log, enum read_mode mode, const char *name, char base[WALRUS_NAME_MAX + 1])
{
    struct query query = {QUERY_NAME_HOLDERS, .name = name, .start = UINT64_MAX, .visit = note_rotation,
                          .context = base};

    base[0] = '\0';
    (void)service_query(log, &query, mode, &(struct walrus_error){});
    return base[0] != '\0';
}

void topic_names_add_unfinished(struct service *log, enum read_mode mode, struct topic_names *names)
{
    constexpr size_t NAMES_PER_REQUEST = 256;
    struct topic_names unfinished = {};
    struct deleted_search search = {.found = &unfinished};
    const struct service_report_reader reader = {
        .topic = begin_deleted, .report = keep_if_unfinished, .context = &search};
    struct walrus_error ignored;

    (void)service_deleted_list_with(log, collect_deleted, &search, mode, &ignored);
    for (size_t done = 0; done < search.candidates.count; done += NAMES_PER_REQUEST)
        (void)service_topic_reports_with(log, search.candidates.names + done,
                                         MIN(search.candidates.count - done, NAMES_PER_REQUEST), &reader, mode,
                                         &ignored);
    for (size_t i = 0; i < unfinished.count; i++) {
        char base[WALRUS_NAME_MAX + 1];

        /* No reader of a name finishes any other deleted topic. */
        if (topic_is_rotation(log, mode, unfinished.names[i], base))
            (void)topic_names_add(names, unfinished.names[i]);
    }
    topic_names_free(&unfinished);
    topic_names_free(&search.candidates);
    (void)finish_names(names, WALRUS_OK, &ignored);
}

enum walrus_code topic_names_read(const struct walrus_options *options, const char *beginning,
                                  struct topic_names *names, struct walrus_error *error)
{
    *names = (struct topic_names){.beginning = beginning};
    return finish_names(
        names, walrus_inspect_names(options->data_dir, options->instance_key, collect_name, names, error), error);
}

void topic_names_free(struct topic_names *names)
{
    for (size_t i = 0; i < names->count; i++)
        free(names->names[i]);
    free(names->names);
    free(names->partitioned);
}
