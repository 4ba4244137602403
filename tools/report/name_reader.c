#include "tools/report/name_reader.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "service/base/clock.h"

#define SECOND_NS UINT64_C(1000000000)
#define WORK_PER_POLL 100U /* so that slow polls take at most a hundredth of the time */
#define OPEN_ATTEMPTS 16   /* while renames go on */
#define MODE_WAIT_NS (10 * SECOND_NS)
#define MODE_POLL_US 20000U

/* ---- asking the log ---- */

struct answer {
    struct name_holder *holders;
    struct name_holder **end;
    bool lacks_memory;
};

static int add_row(const struct walrus_name_holder *row, void *context)
{
    struct answer *answer = context;
    struct name_holder *holder = calloc(1, sizeof(*holder));

    answer->lacks_memory = holder == NULL;
    if (holder == NULL)
        return 1;
    holder->row = *row;
    (void)snprintf(holder->path, sizeof(holder->path), "%s", row->name);
    *answer->end = holder;
    answer->end = &holder->next;
    return 0;
}

static void free_holders(struct name_holder *holders)
{
    for (struct name_holder *next; holders != NULL; holders = next) {
        next = holders->next;
        free(holders);
    }
}

static enum walrus_code open_at(const char *path, struct topic_set *set, struct service *log,
                                struct walrus_name_holder *row, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = topic_set_open(set, log, path, 0, NULL, error);

    if (code == WALRUS_OK)
        code = topic_set_read(set, 0, error);
    if (code == WALRUS_OK && set->topics[0] != NULL)
        code = service_topic_info(set->topics[0], &info, error);
    *row = (struct walrus_name_holder){.name = path,
                                       .id = info.id,
                                       .created_ns = info.created_ns,
                                       .named_ns = info.created_ns,
                                       .next_sequence = info.next_sequence,
                                       .is_current = true,
                                       .is_partitioned = set->found.is_directory};
    return code;
}

static enum walrus_code ask(const struct name_reader *reader, struct service *log, struct answer *answer,
                            struct walrus_error *error)
{
    const uint64_t since_ns = reader->since_ns != 0 ? reader->since_ns : UINT64_MAX;
    enum walrus_code code = service_name_holders(log, reader->name, reader->group, since_ns, add_row, answer, error);

    /* An open says why the name is no topic. It also serves while a cluster is being upgraded. */
    if (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_VERSION) {
        struct topic_set set = {0};
        struct walrus_name_holder row;

        code = open_at(reader->name, &set, log, &row, error);
        topic_set_close(&set);
        if (code == WALRUS_OK)
            (void)add_row(&row, answer);
    }
    return answer->lacks_memory ? service_fail_memory(error, "list the topics of a name") : code;
}

/* A topic that was split keeps its id, as partition 0. A log that has gone back can give an id out again. */
static bool is_same(const struct walrus_name_holder *known, const struct walrus_name_holder *row)
{
    if (row->is_partitioned)
        return known->id == row->id || (known->is_partitioned && (known->id == 0 || row->id == 0));
    return known->id == row->id && known->created_ns == row->created_ns;
}

/* Replaces the answer's holders by the known ones, and leaves the others in reader->holders. */
static void merge(struct name_reader *reader, struct name_holder **link)
{
    for (; *link != NULL; link = &(*link)->next) {
        struct name_holder *listed = *link;
        struct name_holder **known = &reader->holders;

        while (*known != NULL && !is_same(&(*known)->row, &listed->row))
            known = &(*known)->next;
        if (*known != NULL) {
            *link = *known;
            *known = (*known)->next;
            (*link)->next = listed->next;
            (*link)->row = listed->row;
            memcpy((*link)->path, listed->path, sizeof(listed->path));
            free(listed);
        }
        struct name_holder *holder = *link;
        holder->reader = reader;
        holder->row.name = holder->path;
        holder->is_listed = true;
        holder->is_former = holder->is_tracked = !holder->row.is_current;
        holder->is_gone &= !holder->row.is_current;
    }
}

static void tell(const struct name_reader *reader, const struct name_holder *holder, bool has_next)
{
    const char *name = reader->name;

    cli_set_subject(NULL);
    if (!has_next)
        cli_note(reader->cli, "no topic has the name '%s' now; finishing '%s', which had it last", name, holder->path);
    else if (holder->is_listed && !holder->row.is_deleted)
        cli_note(reader->cli,
                 "topic '%s' was renamed to '%s'; finishing it, and following the new '%s' from its first entry", name,
                 holder->path, name);
    else
        cli_note(reader->cli, "topic '%s' was %sdeleted and created again; continuing at its first entry", name,
                 holder->is_tracked ? "renamed, " : "renamed or ");
}

static struct name_holder *last_of(const struct name_reader *reader)
{
    struct name_holder *holder = reader->holders;

    while (holder != NULL && holder->next != NULL)
        holder = holder->next;
    return holder;
}

struct name_holder *name_reader_current(const struct name_reader *reader)
{
    struct name_holder *last = last_of(reader);

    return last != NULL && last->is_listed && last->row.is_current ? last : NULL;
}

enum walrus_code name_reader_update(struct name_reader *reader, struct service *log, struct walrus_error *error)
{
    struct answer answer = {.end = &answer.holders};
    const struct name_holder *before = last_of(reader);
    const uint64_t begun_ns = monotonic_ns();
    const enum walrus_code code = ask(reader, log, &answer, error);
    const uint64_t now_ns = monotonic_ns();

    reader->polls_ns = now_ns + MIN(MAX((now_ns - begun_ns) * WORK_PER_POLL, NAME_POLL_NS), SECOND_NS);
    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND) {
        free_holders(answer.holders);
        return code;
    }
    for (struct name_holder *holder = reader->holders; holder != NULL; holder = holder->next)
        holder->is_listed = false;
    merge(reader, &answer.holders);
    LL_CONCAT(reader->holders, answer.holders);

    const struct name_holder *current = name_reader_current(reader);
    const struct name_holder *last = last_of(reader);
    if (reader->cli != NULL && before != NULL && current != NULL && current != before)
        tell(reader, before, true);
    else if (reader->cli != NULL && before == NULL && current == NULL && last != NULL && last->path[0] != '\0')
        tell(reader, last, false);
    if (reader->since_ns == 0)
        reader->since_ns = last != NULL ? MAX(last->row.named_ns - (current == NULL), 1) : realtime_ns();
    for (struct name_holder **link = &reader->holders, *holder; (holder = *link) != NULL && !holder->is_listed;) {
        holder->is_former |= current != NULL;
        if (holder->own != NULL) {
            link = &holder->next;
        } else {
            *link = holder->next;
            free(holder);
        }
    }
    return code;
}

void name_reader_poll(struct name_reader *reader, struct service *log)
{
    if (monotonic_ns() >= reader->polls_ns)
        (void)name_reader_update(reader, log, &(struct walrus_error){0});
}

void name_reader_free(struct name_reader *reader)
{
    free_holders(reader->holders);
    *reader = (struct name_reader){.cli = reader->cli, .name = reader->name, .group = reader->group};
}

/* ---- one holder ---- */

/* WALRUS_E_NOT_FOUND if the holder is not there. */
static enum walrus_code open_known(const struct name_holder *holder, struct topic_set *set, struct service *log,
                                   struct walrus_error *error)
{
    struct walrus_name_holder row;
    enum walrus_code code = holder->path[0] != '\0' ? open_at(holder->path, set, log, &row, error) : WALRUS_E_NOT_FOUND;

    set->found.name = holder->reader->name;
    if (code == WALRUS_OK && is_same(&holder->row, &row) && (!row.is_partitioned || !holder->is_former))
        return WALRUS_OK;
    topic_set_close(set);
    const bool has_moved = code == WALRUS_OK || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE;
    return has_moved || code == WALRUS_E_DELETED ? WALRUS_E_NOT_FOUND : code;
}

/* logrotate keeps a new file private until it has set the owner, so the next topic of a name gets some time. */
static enum walrus_code open_when_permitted(const struct name_holder *holder, struct topic_set *set,
                                            struct service *log, struct walrus_error *error)
{
    const bool is_successor = !holder->is_former && holder != holder->reader->holders;
    const uint64_t until_ns = monotonic_ns() + MODE_WAIT_NS;
    enum walrus_code code;

    while ((code = open_known(holder, set, log, error)) == WALRUS_E_PERMISSION && is_successor &&
           monotonic_ns() < until_ns && cli_stop_signal() == 0)
        (void)usleep(MODE_POLL_US);
    return code;
}

/* WALRUS_E_DELETED if nothing can open the holder. */
static enum walrus_code find_path(struct name_holder *holder, struct service *log, struct walrus_error *error)
{
    const struct topic_identity wanted = {holder->row.id, holder->row.created_ns, holder->reader->name};
    enum walrus_code code = name_reader_update(holder->reader, log, error);

    if (code != WALRUS_OK && code != WALRUS_E_NOT_FOUND)
        return code;
    if (holder->is_listed)
        return holder->path[0] != '\0' ? WALRUS_OK : WALRUS_E_DELETED;
    return service_topic_locate(log, &wanted, holder->path, READ_FRESH, error);
}

enum walrus_code name_holder_open(struct name_holder *holder, struct topic_set *set, struct service *log,
                                  struct walrus_error *error)
{
    enum walrus_code code = holder->is_gone ? WALRUS_E_DELETED : open_when_permitted(holder, set, log, error);

    for (int i = 0; code == WALRUS_E_NOT_FOUND && i < OPEN_ATTEMPTS; i++) {
        code = find_path(holder, log, error);
        if (code == WALRUS_OK)
            code = open_when_permitted(holder, set, log, error);
    }
    const bool is_denied = code == WALRUS_E_PERMISSION && holder->is_former;
    if (is_denied && holder->reader->cli != NULL && !holder->row.is_finished)
        cli_note(holder->reader->cli, "skipping a topic that had the name '%s': %s", holder->reader->name,
                 error->message);
    holder->is_gone = code == WALRUS_E_DELETED || is_denied;
    if (code == WALRUS_E_NOT_FOUND)
        return service_fail(error, code, ENOENT, "topic '%s' keeps being renamed", holder->reader->name);
    return holder->is_gone ? WALRUS_OK : code;
}

bool name_holder_ends_name(struct name_holder *holder, struct service *log)
{
    if (!holder->is_former)
        (void)name_reader_update(holder->reader, log, &(struct walrus_error){0});
    return !holder->is_former;
}

bool name_holder_is_behind(const struct name_holder *holder)
{
    for (const struct name_holder *earlier = holder->reader->holders; earlier != holder; earlier = earlier->next) {
        if (earlier->is_listed && !earlier->is_gone && earlier->row.comes_first)
            return true;
    }
    return false;
}

bool name_holder_must_wait(struct name_holder *holder, struct service *log)
{
    /* A topic that the group has finished is not listed, so only the absence of all former holders is proof. */
    if (holder->reader->holders != holder || holder->is_former)
        (void)name_reader_update(holder->reader, log, &(struct walrus_error){0});
    return name_holder_is_behind(holder);
}
