/*
 * rotation.c - finds the topics that have had a name.
 *
 * The log does not record former names. If a name changes hands twice between two lookups, the topic in between is
 * recognized by being newer than the last holder, renamed, and named like it: app.1 beside app.2. Other topics that
 * were created and renamed in that time are only reported, because reading the wrong topic would consume it.
 */
#include "tools/report/rotation.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "service/base/buffer.h"
#include "service/base/clock.h"

#define SECOND_NS UINT64_C(1000000000)
#define CHECK_NS (SECOND_NS / 10)
#define WORK_PER_CHECK 100U       /* so that slow checks take at most a hundredth of the time */
#define DENIED_NS (3 * SECOND_NS) /* logrotate creates a private file, and then sets its owner and mode */
#define UNSEEN_NS (2 * SECOND_NS) /* without the time of a rename, a shorter gap between lookups raises no doubt */
#define IDLE_PER_REST 16U
#define ATTEMPTS 8 /* while renames go on */
#define DIGITS "0123456789"

/* ---- names ---- */

static const char *base_of(const char *name)
{
    const char *slash = strrchr(name, '/');

    return slash != NULL ? slash + 1 : name;
}

/* True if `longer` is `name` with text added at an end or before a dot: web1.2 for web1, but not web12. */
static bool extends(const char *longer, const char *name)
{
    const size_t length = strlen(name);
    const size_t added = strlen(longer) - length;

    for (size_t at = 0; strlen(longer) > length && at <= length && strncmp(longer, name, at) == 0; at++) {
        bool is_boundary = at == 0 || at == length || name[at] == '.';
        bool lengthens_number = at > 0 && isdigit((unsigned char)name[at - 1]) && isdigit((unsigned char)longer[at]);

        if (is_boundary && !lengthens_number && strcmp(longer + at + added, name + at) == 0)
            return true;
    }
    return false;
}

/* True if a rotation that has moved `name` to `model` can also move it to `other`: only their numbers differ. */
static bool is_named_like(const char *other, const char *model, const char *name)
{
    const size_t directory = (size_t)(base_of(model) - model);

    if (strncmp(other, model, directory) != 0 || !extends(base_of(other), base_of(name)))
        return false;
    while (*model != '\0' && (*other == *model || (isdigit((unsigned char)*other) && isdigit((unsigned char)*model)))) {
        other += MAX(strspn(other, DIGITS), 1);
        model += MAX(strspn(model, DIGITS), 1);
    }
    return *other == '\0' && *model == '\0';
}

/* ---- asking the log ---- */

static bool is_holder(const struct name_holder *holder, uint64_t id, uint64_t created_ns)
{
    return id == holder->id && (created_ns == 0 || created_ns == holder->created_ns);
}

/* A lookup or listing through a mount has no times, and the time of a rename stays unknown. */
static enum walrus_code complete(struct service *log, const char *name, struct walrus_node *node)
{
    struct service_topic *topic = NULL;
    struct walrus_topic_info info;
    struct walrus_error error;

    if (node->created_ns != 0)
        return WALRUS_OK;
    enum walrus_code code = service_topic_open(log, name, 0, NULL, &topic, &error);
    if (code == WALRUS_OK && (code = service_topic_info(topic, &info, &error)) == WALRUS_OK)
        *node = (struct walrus_node){.kind = WALRUS_NODE_TOPIC, .id = info.id, .created_ns = info.created_ns};
    service_topic_close(topic);
    return code;
}

struct listed {
    struct walrus_node node;
    size_t name_at;
};

/* The holder's present name, and the topics that may be newer. */
struct listing {
    const struct name_holder *holder;
    char present[WALRUS_NAME_MAX + 1]; /* "": it was deleted */
    struct buffer newer;               /* of struct listed */
    struct buffer names;
    uint64_t sum;
};

static int note_listed(const struct walrus_node *node, void *context)
{
    struct listing *listing = context;

    listing->sum = listing->sum * 31 + node->id;
    if (is_holder(listing->holder, node->id, node->created_ns)) {
        (void)snprintf(listing->present, sizeof(listing->present), "%s", node->name);
    } else if (node->created_ns == 0 ||
               (node->created_ns > listing->holder->since_ns && node->changed_ns > node->created_ns)) {
        buffer_append(&listing->newer, &(struct listed){*node, listing->names.length}, sizeof(struct listed));
        buffer_append(&listing->names, node->name, strlen(node->name) + 1);
    }
    return 0;
}

static void free_listing(struct listing *listing)
{
    buffer_free(&listing->newer);
    buffer_free(&listing->names);
}

/* A walk through a mount can miss a topic that is being renamed, so it is repeated until two agree. */
static enum walrus_code list(struct listing *listing, struct service *log, struct walrus_error *error)
{
    enum walrus_code code;
    uint64_t sum;
    int attempt = 0;

    do {
        sum = listing->sum;
        free_listing(listing);
        *listing = (struct listing){.holder = listing->holder};
        code = service_list_topics(log, note_listed, listing, error);
    } while (code == WALRUS_OK && cli_goes_through_mount() && listing->sum != sum && ++attempt < ATTEMPTS);
    if (listing->newer.failed || listing->names.failed)
        return service_fail_memory(error, "list the topics");
    /* A rename stays on its shard, so the others need not answer. */
    return code == WALRUS_E_PERMISSION || listing->present[0] != '\0' ? WALRUS_OK : code;
}

struct deletion {
    uint64_t id;
    char name[WALRUS_NAME_MAX + 1]; /* "": it cannot be restored, or this user may not ask */
    uint64_t next_sequence;
};

static int note_deletion(const struct walrus_deleted_topic *topic, void *context)
{
    struct deletion *deletion = context;

    if (topic->id == deletion->id) {
        (void)snprintf(deletion->name, sizeof(deletion->name), "%s", topic->name);
        deletion->next_sequence = topic->next_sequence;
    }
    return 0;
}

static struct deletion find_deletion(const struct name_holder *holder, struct service *log)
{
    struct deletion deletion = {.id = holder->id};

    (void)service_deleted_list(log, note_deletion, &deletion, &(struct walrus_error){0});
    return deletion;
}

/* ---- opening ---- */

enum walrus_code rotation_begin(struct name_holder *holder, struct topic_set *set, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    const uint64_t now_ns = monotonic_ns();
    enum walrus_code code = set->found.is_directory ? WALRUS_OK : service_topic_info(set->topics[0], &info, error);

    *holder = (struct name_holder){.cli = holder->cli,
                                   .name = holder->name,
                                   .id = info.id,
                                   .created_ns = info.created_ns,
                                   .since_ns = info.created_ns,
                                   .seen_ns = now_ns,
                                   .checks_ns = now_ns + CHECK_NS};
    return code;
}

/* WALRUS_E_NOT_FOUND if the holder is not there. A topic that was split keeps its id, as partition 0. */
static enum walrus_code open_at(const struct name_holder *holder, struct topic_set *set, struct service *log,
                                const char *name, struct walrus_error *error)
{
    struct walrus_topic_info info = {0};
    enum walrus_code code = topic_set_open(set, log, name, 0, NULL, error);

    if (code == WALRUS_OK)
        code = topic_set_read(set, 0, error);
    if (code == WALRUS_OK && set->topics[0] != NULL)
        code = service_topic_info(set->topics[0], &info, error);
    set->found.name = holder->name;
    if (code == WALRUS_OK && is_holder(holder, info.id, info.created_ns))
        return WALRUS_OK;
    topic_set_close(set);
    return code == WALRUS_OK || code == WALRUS_E_NOT_TOPIC || code == WALRUS_E_NOT_NAMESPACE ? WALRUS_E_NOT_FOUND
                                                                                             : code;
}

enum walrus_code rotation_open(struct name_holder *holder, struct topic_set *set, struct service *log,
                               struct walrus_error *error)
{
    struct listing listing = {.holder = holder};
    enum walrus_code code;

    if (holder->id == 0) {
        code = topic_set_open(set, log, holder->name, 0, NULL, error);
        return code == WALRUS_OK ? rotation_begin(holder, set, error) : code;
    }
    holder->checks_ns = holder->lists_ns = holder->rests_ns = 0;
    code = holder->is_former ? WALRUS_E_NOT_FOUND : open_at(holder, set, log, holder->name, error);
    for (int i = 0; (code == WALRUS_E_NOT_FOUND || code == WALRUS_E_PERMISSION) && i < ATTEMPTS; i++) {
        code = list(&listing, log, error);
        if (code == WALRUS_OK)
            code = listing.present[0] != '\0' ? open_at(holder, set, log, listing.present, error) : WALRUS_E_DELETED;
    }
    free_listing(&listing);
    holder->is_gone = code == WALRUS_E_NOT_FOUND || code == WALRUS_E_DELETED;
    return holder->is_gone ? WALRUS_OK : code;
}

/* ---- the next holder ---- */

enum name_state { NAME_KEPT, NAME_FREE, NAME_TAKEN };

/* A failure counts as no change. For NAME_TAKEN, `node` is the new holder, with the id 0 if it is partitioned. */
static enum name_state look_up(struct name_holder *holder, struct service *log, struct walrus_node *node)
{
    const uint64_t begun_ns = monotonic_ns();
    struct walrus_error error;
    enum walrus_code code = service_lookup(log, holder->name, node, &error);
    const uint64_t now_ns = monotonic_ns();

    holder->checks_ns = now_ns + MIN(MAX((now_ns - begun_ns) * WORK_PER_CHECK, CHECK_NS), SECOND_NS);
    if (code == WALRUS_OK && node->partitions > 0) {
        struct topic_set set = {0};

        code = open_at(holder, &set, log, holder->name, &error);
        topic_set_close(&set);
        node->id = 0;
        if (code == WALRUS_OK)
            holder->id = 0;
        return code == WALRUS_E_NOT_FOUND ? NAME_TAKEN : NAME_KEPT;
    }
    if (code == WALRUS_E_NOT_FOUND || (code == WALRUS_OK && node->kind != WALRUS_NODE_TOPIC)) {
        holder->is_nameless = true;
        return NAME_FREE;
    }
    if (code != WALRUS_OK)
        return NAME_KEPT;
    if (holder->is_gone || !is_holder(holder, node->id, node->created_ns))
        (void)complete(log, holder->name, node);
    if (holder->is_gone || !is_holder(holder, node->id, node->created_ns))
        return NAME_TAKEN;
    holder->seen_ns = begun_ns;
    holder->since_ns = MAX(holder->since_ns, node->changed_ns);
    holder->is_between = holder->is_nameless = false;
    return NAME_KEPT;
}

static bool is_check_due(const struct name_holder *holder)
{
    return holder->id != 0 && !holder->is_former && monotonic_ns() >= holder->checks_ns;
}

bool rotation_is_replaced(struct name_holder *holder, struct service *log, bool is_urgent)
{
    struct walrus_node node;

    if (is_urgent)
        holder->checks_ns = 0;
    bool is_replaced = is_check_due(holder) && look_up(holder, log, &node) == NAME_TAKEN;
    if (is_replaced)
        holder->checks_ns = 0; /* for rotation_find_next() */
    return is_replaced;
}

bool rotation_was_renamed(const struct name_holder *holder, struct service *log)
{
    const struct deletion deletion = find_deletion(holder, log);

    return deletion.name[0] != '\0' && strcmp(deletion.name, holder->name) != 0;
}

struct search {
    const struct name_holder *holder;
    struct service *log;
    struct listing listing;
    char model[WALRUS_NAME_MAX + 3]; /* where the rotation has moved the holder */
    struct walrus_node next;         /* its kind is 0 while there is none */
    const char *between;             /* its name, if it has lost the followed one */
    uint64_t from_ns;                /* the time in which nobody has looked, on the log's clock */
    uint64_t until_ns;
};

/* False if it has been renamed since the listing, which is then outdated. */
static bool find_between(struct search *search)
{
    const struct listing *listing = &search->listing;
    uint64_t first_ns = search->until_ns;

    for (size_t at = 0; at < listing->newer.length; at += sizeof(struct listed)) {
        struct listed *listed = (struct listed *)(void *)(listing->newer.bytes + at);
        const char *name = listing->names.chars + listed->name_at;
        const uint64_t id = listed->node.id;

        if (!is_named_like(name, search->model, search->holder->name))
            continue;
        enum walrus_code code = complete(search->log, name, &listed->node);
        if ((code != WALRUS_OK && code != WALRUS_E_PERMISSION) || listed->node.id != id)
            return false;
        if (listed->node.created_ns > search->holder->since_ns && listed->node.created_ns < first_ns) {
            first_ns = listed->node.created_ns;
            search->next = listed->node;
            search->between = name;
        }
    }
    return true;
}

/* True for a compressed copy, and for web.1 while there is a topic web. */
static bool has_other_origin(const struct search *search, const char *name)
{
    static const char *const archives[] = {".gz", ".xz", ".bz2", ".zst", ".zip"};
    const char *suffix = strrchr(name, '.');
    char stem[WALRUS_NAME_MAX + 1];
    struct walrus_node node;

    for (size_t i = 0; suffix != NULL && i < sizeof(archives) / sizeof(*archives); i++) {
        if (strcmp(suffix, archives[i]) == 0)
            return true;
    }
    for (const char *cut = base_of(name); (cut = strpbrk(cut + 1, ".-_")) != NULL;) {
        (void)snprintf(stem, sizeof(stem), "%.*s", (int)(cut - name), name);
        if (strcmp(stem, search->holder->name) != 0 &&
            service_lookup(search->log, stem, &node, &(struct walrus_error){0}) == WALRUS_OK)
            return true;
    }
    return false;
}

static int report_deleted(const struct walrus_deleted_topic *topic, void *context)
{
    const struct search *search = context;
    const struct name_holder *holder = search->holder;

    if (topic->id > holder->id && topic->deleted_ns >= search->from_ns && topic->next_sequence > 0 &&
        (strcmp(topic->name, holder->name) == 0 || is_named_like(topic->name, search->model, holder->name)))
        cli_note(
            holder->cli,
            "topic '%s' had the name '%s' meanwhile, and was deleted unread; `walrus topic restore` brings it back",
            topic->name, holder->name);
    return 0;
}

static void report_doubts(struct search *search)
{
    const struct name_holder *holder = search->holder;
    const struct listing *listing = &search->listing;
    const bool can_tell = !cli_goes_through_mount() || monotonic_ns() - holder->seen_ns >= UNSEEN_NS;

    for (size_t at = 0; can_tell && at < listing->newer.length; at += sizeof(struct listed)) {
        struct listed *listed = (struct listed *)(void *)(listing->newer.bytes + at);
        const char *name = listing->names.chars + listed->name_at;

        if ((listed->node.created_ns != 0 || listed->node.id > holder->id) && strcmp(name, holder->name) != 0 &&
            !is_named_like(name, search->model, holder->name) &&
            complete(search->log, name, &listed->node) == WALRUS_OK && listed->node.created_ns >= search->from_ns &&
            listed->node.created_ns < search->until_ns && !has_other_origin(search, name))
            cli_note(holder->cli, "topic '%s' may have had the name '%s' meanwhile; it is not read", name,
                     holder->name);
    }
    (void)service_deleted_list(search->log, report_deleted, search, &(struct walrus_error){0});
}

static void report(struct search *search, const char *moved_to)
{
    const struct name_holder *holder = search->holder;

    cli_set_subject(NULL);
    if (!holder->is_between && moved_to[0] != '\0' && strcmp(moved_to, holder->name) != 0)
        cli_note(holder->cli,
                 "topic '%s' was renamed to '%s'; finishing it, and following the new '%s' from its first entry",
                 holder->name, moved_to, holder->name);
    else if (!holder->is_between)
        cli_note(holder->cli, "topic '%s' was deleted and created again; continuing at its first entry", holder->name);
    if (!holder->is_between)
        report_doubts(search);
    /* Rotations delete the oldest first. If the holder has left no trace, only a gap in the ids hints at others. */
    if (moved_to[0] == '\0' && search->next.id != holder->id + 1)
        cli_note(holder->cli, "other topics may have had the name '%s' meanwhile, and been deleted too", holder->name);
    if (search->between != NULL)
        cli_note(holder->cli, "also reading '%s', which had the name '%s' meanwhile", search->between, holder->name);
}

static bool search_next(struct search *search, bool is_taken)
{
    const struct name_holder *holder = search->holder;
    const uint64_t taken_ns = MAX(search->next.created_ns, search->next.changed_ns);
    const uint64_t end_ns = is_taken && taken_ns != 0 ? taken_ns : realtime_ns();
    struct deletion deletion = {0};

    search->until_ns = is_taken ? end_ns : UINT64_MAX;
    search->from_ns = MAX(end_ns - MIN(monotonic_ns() - holder->seen_ns, end_ns), holder->since_ns);
    if (list(&search->listing, search->log, &(struct walrus_error){0}) != WALRUS_OK)
        return false;
    if (search->listing.present[0] == '\0')
        deletion = find_deletion(holder, search->log);
    const char *moved_to = search->listing.present[0] != '\0' ? search->listing.present : deletion.name;
    const bool has_moved = moved_to[0] != '\0' && strcmp(moved_to, holder->name) != 0;
    (void)snprintf(search->model, sizeof(search->model), has_moved ? "%s" : "%s.1",
                   has_moved ? moved_to : holder->name);
    if (!find_between(search) || (!is_taken && search->between == NULL))
        return false;
    report(search, moved_to);
    return true;
}

bool rotation_find_next(struct name_holder *holder, struct service *log, struct name_holder *next)
{
    if (!is_check_due(holder))
        return false;
    struct search search = {.holder = holder, .log = log, .listing = {.holder = holder}};
    const enum name_state state = look_up(holder, log, &search.next);
    const uint64_t begun_ns = monotonic_ns();

    if (state == NAME_KEPT || (state == NAME_FREE && begun_ns < holder->lists_ns))
        return false;
    if (state == NAME_TAKEN && search.next.id != 0 && search.next.created_ns == 0) {
        holder->denied_ns = holder->denied_ns != 0 ? holder->denied_ns : begun_ns;
        if (begun_ns - holder->denied_ns < DENIED_NS)
            return false;
        search.next.id = 0; /* the open by name reports the reason */
    }
    holder->is_former = search_next(&search, state == NAME_TAKEN);
    holder->active_ns = monotonic_ns();
    holder->lists_ns = holder->active_ns + MAX((holder->active_ns - begun_ns) * WORK_PER_CHECK, SECOND_NS);
    *next = (struct name_holder){.cli = holder->cli,
                                 .name = holder->name,
                                 .id = search.next.id,
                                 .created_ns = search.next.created_ns,
                                 .since_ns = search.between != NULL ? search.next.created_ns : search.until_ns,
                                 .is_between = search.between != NULL,
                                 .seen_ns = search.between != NULL ? holder->seen_ns : begun_ns};
    free_listing(&search.listing);
    return holder->is_former;
}

/* ---- former holders ---- */

void rotation_note_look(struct name_holder *holder, bool had_entries)
{
    const uint64_t now_ns = monotonic_ns();

    if (had_entries)
        holder->active_ns = now_ns;
    /* Right after a rotation it does not rest, so that its last entries come before the first of the next topic. */
    const uint64_t idle_ns = now_ns - holder->active_ns;
    holder->rests_ns = had_entries ? 0 : now_ns + (idle_ns < SECOND_NS ? 0 : MIN(idle_ns / IDLE_PER_REST, SECOND_NS));
}

bool rotation_rests(const struct name_holder *holder)
{
    return holder->is_gone || (holder->is_former && monotonic_ns() < holder->rests_ns);
}

void rotation_report_unread(const struct name_holder *holder, struct service *log, struct service_topic *topic,
                            uint64_t sequence)
{
    struct walrus_topic_info info = {.next_sequence = UINT64_MAX};

    if (topic != NULL && service_topic_info(topic, &info, &(struct walrus_error){0}) != WALRUS_OK)
        info.next_sequence = UINT64_MAX;
    if (sequence >= info.next_sequence)
        return;
    const struct deletion deletion = find_deletion(holder, log);
    cli_set_subject(NULL);
    if (deletion.name[0] == '\0')
        cli_note(holder->cli, "a former topic '%s' was deleted; any entries from %" PRIu64 " on were not finished",
                 holder->name, sequence);
    else if (sequence < deletion.next_sequence)
        cli_note(holder->cli,
                 "topic '%s' was deleted before its entries %" PRIu64 " to %" PRIu64
                 " were finished; `walrus topic restore` brings it back",
                 deletion.name, sequence, deletion.next_sequence - 1);
}

/* It looks up only numbered names, because a listing would slow down every start in a large log. */
void rotation_report_left(const struct name_holder *holder, struct service *log, const char *group)
{
    char name[WALRUS_NAME_MAX + 16];
    uint64_t entries = 0;
    uint64_t left_entries = 0; /* the topics that are older than the group's oldest cursor do not count */
    unsigned oldest = 0;

    for (unsigned number = 1;; number++) {
        struct service_topic *topic = NULL;
        struct service_cursor_report report;
        struct walrus_topic_info info;

        (void)snprintf(name, sizeof(name), "%s.%u", holder->name, number);
        if (service_topic_open(log, name, 0, NULL, &topic, NULL) != WALRUS_OK)
            break;
        if (service_cursor_find(topic, group, &report, NULL) == WALRUS_OK) {
            entries += report.cursor.lag_entries;
            oldest = entries > left_entries ? number : oldest;
            left_entries = entries;
        } else if (service_topic_info(topic, &info, NULL) == WALRUS_OK) {
            entries += info.next_sequence - info.first_sequence;
        }
        service_topic_close(topic);
    }
    cli_set_subject(NULL);
    if (left_entries > 0)
        cli_note(holder->cli,
                 "group '%s' has not finished %" PRIu64 " of the entries in the rotated topics up to '%s.%u'; "
                 "following '%s' does not read them, so consume each of them too",
                 group, left_entries, holder->name, oldest, holder->name);
}
