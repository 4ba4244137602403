#include "tools/copy/copy_lag.h"

#include "service/control/socket_backend.h"

static bool has_group(const struct copier *copier)
{
    return copier->follows && service_is_remote(copier->source);
}

static int note_offset(const struct service_offset *row, void *offset)
{
    *(int64_t *)offset = row->offset;
    return 0;
}

/* -1 if the topic has no cursor. */
static int64_t stored_offset(struct copier *copier, struct service_topic *topic)
{
    int64_t offset = -1;

    (void)service_offsets_list(copier->source, copier->group, topic, note_offset, &offset, &(struct walrus_error){0});
    return offset;
}

/* commit_count if the topic waits for no commit. */
static size_t index_of(const struct copier *copier, const struct service_topic *topic)
{
    size_t i = 0;

    while (i < copier->commit_count && copier->commits[i].topic != topic)
        i++;
    return i;
}

void copy_lag_store(struct copier *copier)
{
    struct walrus_error error;

    if (copier->commit_count == 0)
        return;
    enum walrus_code code =
        service_offsets_commit(copier->source, copier->group, 0, copier->commits, copier->commit_count, &error);
    if ((code == WALRUS_E_PERMISSION || code == WALRUS_E_READ_ONLY) && !copier->has_told_of_group) {
        cli_note(copier->cli, "the source will not show the lag: %s", error.message);
        copier->has_told_of_group = true;
    }
    while (copier->commit_count > 0) {
        if (copier->closes_after_commit[--copier->commit_count])
            service_topic_close(copier->commits[copier->commit_count].topic);
    }
}

void copy_lag_set(struct copier *copier, struct service_topic *topic, uint64_t sequence)
{
    if (copier->commit_count == COPY_COMMITS_MAX)
        copy_lag_store(copier);
    const size_t i = index_of(copier, topic);
    if (i == copier->commit_count && (!has_group(copier) || stored_offset(copier, topic) == (int64_t)sequence))
        return;
    copier->commit_count += i == copier->commit_count;
    copier->commits[i] = (struct service_commit){topic, (int64_t)sequence};
    copier->closes_after_commit[i] = false;
}

void copy_lag_close(struct copier *copier, struct service_topic *topic)
{
    const size_t i = index_of(copier, topic);

    if (i < copier->commit_count)
        copier->closes_after_commit[i] = true;
    else
        service_topic_close(topic);
}

void copy_lag_begin(struct copier *copier)
{
    struct walrus_topic_info info;
    struct walrus_error error;

    copy_lag_store(copier);
    for (struct route *route = copier->routes; route != NULL && has_group(copier); route = route->hh.next) {
        struct service_topic *topic = NULL;

        if (route->is_rotation || route->begun_id == route->listed_id)
            continue;
        route->begun_id = route->listed_id;
        route->begun_sequence = UINT64_MAX;
        if (service_topic_open(copier->source, route->name, 0, NULL, &topic, &error) == WALRUS_OK &&
            service_topic_info(topic, &info, &error) == WALRUS_OK) {
            const int64_t offset = stored_offset(copier, topic);

            route->begun_sequence = offset >= 0 ? (uint64_t)offset : info.first_sequence;
            if (offset < 0)
                copy_lag_set(copier, topic, info.first_sequence);
        }
        copy_lag_close(copier, topic);
    }
    copy_lag_store(copier);
}
