#include "tools/pipe/pipe_tick.h"

#include <sys/param.h>

#include "service/base/clock.h"

enum walrus_code pipe_tick_create_topic(struct pipe_stage *stage, struct walrus_error *error)
{
    const struct walrus_topic_settings settings = {.attributes = cli_new_attributes(),
                                                   .retention.mode = WALRUS_RETAIN_CONSUMED};
    struct service_topic *topic = NULL;
    enum walrus_code code =
        service_topic_open(stage->consume.look.log, stage->tick_name, WALRUS_CREATE, &settings, &topic, error);

    service_topic_close(topic);
    return code;
}

/* Another copy may have had the latest entries or tick. A time in the future comes from another clock. */
static uint64_t time_since_append_ns(const struct consume *consume)
{
    const uint64_t now_ns = realtime_ns();
    uint64_t least_ns = UINT64_MAX;

    for (const struct consume_topic *topic = consume->topics; topic != NULL; topic = topic->next) {
        for (uint32_t i = 0; i < topic->set.found.count; i++) {
            struct walrus_topic_info info;

            if (topic->set.topics[i] != NULL && service_topic_info(topic->set.topics[i], &info, NULL) == WALRUS_OK &&
                info.appended_ns <= now_ns)
                least_ns = MIN(least_ns, now_ns - info.appended_ns);
        }
    }
    return least_ns;
}

enum walrus_code pipe_tick_when_due(struct consume *consume, struct walrus_error *error)
{
    struct pipe_stage *stage = pipe_of(consume);
    const uint64_t now_ns = monotonic_ns();
    const struct consume_topic *ticks = consume->topics;

    if (stage->tick_ns == 0)
        return WALRUS_OK;
    consume->last_ns = stage->input_ns; /* for --timeout, a tick is no entry */
    uint64_t due_ns = MAX(stage->ticked_ns, stage->input_ns) + stage->tick_ns;
    if (now_ns >= due_ns)
        due_ns = now_ns + stage->tick_ns - MIN(time_since_append_ns(consume), stage->tick_ns);
    if (consume->wakes_ns <= now_ns || due_ns < consume->wakes_ns)
        consume->wakes_ns = due_ns;
    while (ticks != NULL && (ticks->name != stage->tick_name || link_is_former(ticks->link)))
        ticks = ticks->next;
    if (now_ns < due_ns || ticks == NULL || ticks->set.found.count == 0)
        return WALRUS_OK;
    struct service_cursor_report report;
    stage->ticked_ns = now_ns;
    /* In a paused group the ticks would pile up. */
    if (service_cursor_find(ticks->set.topics[0], consume->group, &report, NULL) == WALRUS_OK &&
        report.cursor.lag_entries > 0)
        return WALRUS_OK;
    return service_append(ticks->set.topics[0], "tick", strlen("tick"), 0, NULL, error);
}
