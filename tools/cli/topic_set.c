#include "tools/cli/topic_set.h"

#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include "service/base/clock.h"

#define REFRESH_NS 1000000000U
#define SPARE_FILES 256U
#define UNFINISHED_WAIT_NS 3000000000U /* for another process to finish creating or restoring the topic */
#define UNFINISHED_POLL_US 20000

/* Through a mount, each partition and each cursor is an open file. */
static void allow_files(const struct topic_set *set)
{
    rlim_t needed = (rlim_t)set->found.count * 2 + SPARE_FILES;
    struct rlimit limit;

    if (cli_goes_through_mount() && getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < needed) {
        limit.rlim_cur = needed < limit.rlim_max ? needed : limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

enum walrus_code topic_set_open(struct topic_set *set, struct service *log, const char *name, unsigned flags,
                                const struct walrus_topic_settings *settings, struct walrus_error *error)
{
    struct partitions found = {.service = log, .name = name, .count = 1};
    enum walrus_code code = service_topic_open(log, name, flags, settings, &set->topics[0], error);

    if (code == WALRUS_E_NOT_TOPIC)
        code = partitions_find(log, name, &found, error);
    if (code != WALRUS_OK)
        return code;
    set->found = found;
    set->found_ns = monotonic_ns();
    if (found.is_directory)
        allow_files(set);
    return WALRUS_OK;
}

void topic_set_note_found(struct topic_set *set)
{
    set->found_ns = monotonic_ns();
    if (set->found.is_directory)
        allow_files(set);
}

enum walrus_code topic_set_open_listed(struct topic_set *set, struct name_list *list, size_t index,
                                       struct walrus_error *error)
{
    const enum walrus_code code = name_list_open(list, index, &set->found, &set->topics[0], error);

    topic_set_note_found(set);
    return code == WALRUS_E_DELETED ? WALRUS_OK : code;
}

void topic_set_close(struct topic_set *set)
{
    for (uint32_t i = 0; i < set->found.count; i++) {
        service_topic_close(set->topics[i]);
        set->topics[i] = NULL;
    }
    set->found.count = 0;
    set->learnt_ns = 0;
    cli_set_subject(NULL);
}

/* A failure only delays this, because the open topic goes on working. */
static void notice_split(struct topic_set *set)
{
    struct partitions found = set->found;
    struct service_topic *first = NULL;
    struct walrus_topic_info own;
    struct walrus_topic_info other;
    struct walrus_error ignored;
    struct walrus_node node;

    set->found_ns = monotonic_ns();
    if (set->topics[0] == NULL || service_lookup(found.service, found.name, &node, &ignored) != WALRUS_OK ||
        node.partitions == 0 || node.partitions > PARTITIONS_MAX)
        return;
    found.count = node.partitions;
    found.is_directory = true;
    if (partitions_open(&found, 0, 0, &first, &ignored) == WALRUS_OK &&
        service_topic_info(first, &other, &ignored) == WALRUS_OK &&
        service_topic_info(set->topics[0], &own, &ignored) == WALRUS_OK && own.id == other.id) {
        set->found = found;
        allow_files(set);
    }
    service_topic_close(first);
}

enum walrus_code topic_set_refresh(struct topic_set *set, struct walrus_error *error)
{
    struct partitions found;

    if (monotonic_ns() - set->found_ns < REFRESH_NS)
        return WALRUS_OK;
    if (!set->found.is_directory) {
        notice_split(set);
        return WALRUS_OK;
    }
    enum walrus_code code = partitions_find(set->found.service, set->found.name, &found, error);
    set->found_ns = monotonic_ns();
    if (code == WALRUS_OK && found.count > set->found.count) {
        set->found.count = found.count;
        allow_files(set);
    }
    /* The open partitions report a deletion. */
    bool is_gone = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC;
    return is_gone && set->topics[0] != NULL ? WALRUS_OK : code;
}

enum walrus_code topic_set_read(struct topic_set *set, uint32_t index, struct walrus_error *error)
{
    if (set->topics[index] != NULL)
        return WALRUS_OK;
    enum walrus_code code = partitions_open(&set->found, index, 0, &set->topics[index], error);
    return code == WALRUS_E_NOT_FOUND && set->found.is_directory ? WALRUS_OK : code;
}

enum walrus_code topic_set_write(struct topic_set *set, uint32_t index, struct walrus_error *error)
{
    if (set->topics[index] != NULL)
        return WALRUS_OK;
    for (uint64_t until_ns = monotonic_ns() + UNFINISHED_WAIT_NS;; usleep(UNFINISHED_POLL_US)) {
        enum walrus_code code = partitions_open(&set->found, index, WALRUS_CREATE, &set->topics[index], error);

        if (code != WALRUS_E_DELETED || !service_is_remote(set->found.service) || monotonic_ns() >= until_ns)
            return code;
    }
}

enum walrus_code topic_set_learn(struct topic_set *set, uint32_t index, struct walrus_error *error)
{
    if (set->learnt_ns != 0 && monotonic_ns() - set->learnt_ns < REFRESH_NS)
        return WALRUS_OK;
    enum walrus_code code = topic_set_write(set, index, error);
    if (code == WALRUS_OK)
        code = service_topic_info(set->topics[index], &set->info, error);
    if (code != WALRUS_OK)
        return code;
    set->is_unique = set->info.is_unique;
    set->framing = set->info.settings.framing;
    set->learnt_ns = monotonic_ns();
    return WALRUS_OK;
}

uint32_t topic_set_any(const struct topic_set *set)
{
    uint32_t number = (uint32_t)getpid();

    if (set->found.count > 1 && getrandom(&number, sizeof(number), GRND_NONBLOCK) < 0)
        number ^= (uint32_t)monotonic_ns();
    return number % set->found.count;
}

struct topic_part topic_set_part(const struct topic_set *set, uint32_t index)
{
    struct service_topic *topic = set->topics[index];

    if (set->found.is_directory || set->is_one_of_several)
        cli_set_subject(topic != NULL ? service_topic_name(topic) : NULL);
    return (struct topic_part){.log = set->found.service,
                               .topic = topic,
                               .name = set->found.name,
                               .is_partition = set->found.is_directory,
                               .is_one_of_several = set->is_one_of_several,
                               .index = index};
}

struct entry_printer topic_part_printer(const struct topic_part *part, const struct cli *cli, const char *format,
                                        const struct walrus_topic_info *info)
{
    return (struct entry_printer){.topic = service_topic_name(part->topic),
                                  .is_partition = part->is_partition,
                                  .partition = part->index,
                                  .json = cli->json,
                                  .json_has_topic = part->is_one_of_several,
                                  .format = format,
                                  .framing = info->settings.framing,
                                  .has_logged_times = info->has_logged_times};
}

json_t *topic_part_json(const struct topic_part *part, json_t *object)
{
    if (object != NULL && part->is_partition && json_object_set_new(object, "partition", json_u64(part->index)) != 0) {
        json_decref(object);
        return NULL;
    }
    return object;
}

int topic_set_fail(const struct cli *cli, const struct walrus_error *error)
{
    return cli_fail(cli, error, error->code == WALRUS_E_NOT_FOUND ? cli->command->missing_topic_hint : NULL);
}

int topic_set_visit(struct topic_set *set, const struct cli *cli, struct service *log, const char *name,
                    int (*work)(const struct topic_part *part, void *args), void *args)
{
    struct walrus_error error = {0};
    int status = topic_set_open(set, log, name, 0, NULL, &error) == WALRUS_OK ? CLI_OK : topic_set_fail(cli, &error);

    /* All first, so that a partition that is out of reach stops the command before it changes the others. */
    for (uint32_t i = 0; status == CLI_OK && i < set->found.count; i++) {
        if ((cli->only_reads ? topic_set_read : topic_set_write)(set, i, &error) != WALRUS_OK)
            status = cli_fail(cli, &error, NULL);
    }
    for (uint32_t i = 0; status == CLI_OK && std_out.error == 0 && i < set->found.count; i++) {
        struct topic_part part = topic_set_part(set, i);

        if (part.topic != NULL)
            status = work(&part, args);
    }
    topic_set_close(set);
    return status;
}

static int visit_rotated(const struct cli *cli, struct name_list *list, size_t index, const char *name,
                         int (*work)(const struct topic_part *part, void *args), void *args)
{
    struct topic_set set = {};
    struct walrus_error error = {};
    const enum walrus_code code = topic_set_open_listed(&set, list, index, &error);
    int status = CLI_OK;

    if (code == WALRUS_E_PERMISSION) {
        cli_note(cli, "skipping a topic that had the name '%s': %s", name, error.message);
    } else if (code != WALRUS_OK) {
        status = cli_fail(cli, &error, nullptr);
    } else if (set.found.count > 0) {
        const struct topic_part part = {.log = set.found.service,
                                        .topic = set.topics[0],
                                        .name = service_topic_name(set.topics[0]),
                                        .is_rotated = true};

        status = work(&part, args);
    }
    topic_set_close(&set);
    return status;
}

int topic_set_visit_rotated(const struct cli *cli, struct service *log, const char *name, const char *group,
                            int (*work)(const struct topic_part *part, void *args), void *args, bool *is_last)
{
    struct name_list *list;
    struct walrus_error error = {};
    const enum walrus_code code = name_list_read(log, (struct name_question){name, group}, &list, &error);
    /* The open of the name says what is wrong with it. */
    const bool is_no_topic = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_DELETED ||
                             code == WALRUS_E_NOT_NAMESPACE || code == WALRUS_E_PERMISSION;
    int status = code != WALRUS_OK && !is_no_topic ? cli_fail(cli, &error, nullptr) : CLI_OK;
    const size_t count = name_list_count(list);
    const bool is_free = count > 0 && !name_list_row(list, count - 1)->is_current;
    const size_t rotated_count = count > 0 && !is_free ? count - 1 : count;

    *is_last = false;
    for (size_t i = 0; status == CLI_OK && i < rotated_count; i++) {
        if (name_list_row(list, i)->is_finished)
            continue;
        *is_last = is_free;
        status = visit_rotated(cli, list, i, name, work, args);
    }
    name_list_free(list);
    return status;
}

int cli_on_name(const struct cli *cli, const char *group, int (*work)(const struct topic_part *part, void *args),
                void *args)
{
    const char *name = cli->arguments[0];
    struct service *log = NULL;
    struct topic_set set = {0};
    bool is_done = false;
    int status = cli_open_log(cli, false, &log);

    if (status == CLI_OK)
        status = cli_check_topic_name(cli, name);
    if (status == CLI_OK)
        status = topic_set_visit_rotated(cli, log, name, group, work, args, &is_done);
    if (status == CLI_OK && !is_done)
        status = topic_set_visit(&set, cli, log, name, work, args);
    return cli_close_log(cli, log, status);
}

int cli_on_topic(const struct cli *cli, const char *name, int (*work)(const struct topic_part *part, void *args),
                 void *args)
{
    struct service *log = NULL;
    struct topic_set set = {0};
    int status = cli_open_log(cli, false, &log);

    if (status == CLI_OK)
        status = cli_check_topic_name(cli, name);
    if (status == CLI_OK)
        status = topic_set_visit(&set, cli, log, name, work, args);
    return cli_close_log(cli, log, status);
}
