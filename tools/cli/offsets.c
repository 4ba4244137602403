#include "tools/cli/offsets.h"

#include <inttypes.h>

#include "service/base/clock.h"
#include "service/consumer/consumer.h"
#include "service/core/logged_times.h"

static enum walrus_code resolve(struct service_topic *topic, const struct walrus_topic_info *info,
                                const struct offset *offset, const char *group, uint64_t base, uint64_t *sequence,
                                struct walrus_error *error)
{
    struct offset_origin origin = {.first_sequence = info->first_sequence,
                                   .next_sequence = info->next_sequence,
                                   .plus = base,
                                   .minus = info->next_sequence,
                                   .now_ns = realtime_ns()};

    if (offset->kind == OFFSET_STORED)
        return consumer_position(topic, group, sequence, error);
    if (offset_needs_cursor(offset) && consumer_position(topic, group, &origin.stored, error) != WALRUS_OK)
        return error->code;
    if (offset_resolve(offset, &origin, sequence) == OFFSET_SEEK_TIME)
        return service_seek_logged(topic, info, *sequence, sequence, error);
    if (offset->kind == OFFSET_SEQUENCE) /* not clipped: the caller refuses it */
        *sequence = offset->value;
    return WALRUS_OK;
}

int offset_range_resolve(const struct cli *cli, const struct topic_part *part, const struct offset_range *range,
                         uint64_t *from, uint64_t *to)
{
    struct walrus_topic_info info;
    struct walrus_error error = {0};
    struct service_topic *topic = part->topic;

    if (part->is_partition && (range->from.kind == OFFSET_SEQUENCE || range->to.kind == OFFSET_SEQUENCE))
        return cli_error(cli, CLI_USAGE,
                         "each partition of '%s' has its own sequences; name one, such as '%s', or give start, end or "
                         "a time",
                         part->name, service_topic_name(topic));
    if (service_topic_info(topic, &info, &error) != WALRUS_OK)
        return cli_fail_group(cli, &error);
    info.has_logged_times &= !range->by_arrival;
    if (resolve(topic, &info, &range->from, range->group, info.first_sequence, from, &error) != WALRUS_OK)
        return cli_fail_group(cli, &error);
    if (*from < info.first_sequence || *from > info.next_sequence)
        return cli_error(cli, CLI_USAGE,
                         "sequence %" PRIu64 " is outside topic '%s'; use %" PRIu64 " to %" PRIu64 ", or start or end",
                         *from, service_topic_name(topic), info.first_sequence, info.next_sequence);
    if (resolve(topic, &info, &range->to, range->group, *from, to, &error) != WALRUS_OK)
        return cli_fail_group(cli, &error);
    if (*to > info.next_sequence)
        *to = info.next_sequence;
    if (*to < *from)
        *to = *from;
    return CLI_OK;
}

struct period offset_range_period(const struct offset_range *range)
{
    const struct offset_origin origin = {.now_ns = realtime_ns()};
    struct period period;

    if (offset_resolve(&range->from, &origin, &period.since_ns) != OFFSET_SEEK_TIME)
        period.since_ns = 0;
    if (offset_resolve(&range->to, &origin, &period.until_ns) != OFFSET_SEEK_TIME)
        period.until_ns = UINT64_MAX;
    return period;
}
