#include "tools/report/deleted.h"

#include <inttypes.h>

#include "tools/report/topics.h"

struct listing {
    const char *name_space;
    bool json;
    bool detailed;
};

static int print_topic(const struct walrus_deleted_topic *topic, void *context)
{
    const struct listing *listing = context;
    uint64_t entries = topic->next_sequence - topic->first_sequence;
    char deleted[TIME_TEXT_MAX];
    char expires[TIME_TEXT_MAX];
    char size[SIZE_TEXT_MAX];
    if (!topic_is_in(topic->name, listing->name_space)) {
        return 0;
    }
    if (listing->json) {
        out_json(&std_out,
                 json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "topic", json_name(topic->name), "id",
                           json_u64(topic->id), "entries", json_u64(entries), "bytes", json_u64(topic->stream_bytes),
                           "disk_bytes", json_u64(topic->block_bytes), "deleted_ns", json_u64(topic->deleted_ns),
                           "expires_ns", json_u64(topic->expires_ns)));
    } else if (listing->detailed) {
        out_printf(&std_out, "%8" PRIu64 " %12" PRIu64 " %14s %.19sZ %-19.19s%c %s\n", topic->id, entries,
                   size_text(topic->block_bytes, size), time_text(topic->deleted_ns, deleted),
                   time_text(topic->expires_ns, expires), topic->expires_ns == UINT64_MAX ? ' ' : 'Z', topic->name);
    } else {
        out_printf(&std_out, "%s\n", topic->name);
    }
    return std_out.error;
}

int deleted_topics_print(const struct cli *cli, struct service *log, const char *name_space, bool detailed)
{
    struct listing listing = {.name_space = name_space, .json = cli->json, .detailed = detailed};
    struct walrus_error error = {0};
    if (detailed && !cli->json) {
        out_printf(&std_out, "%8s %12s %14s %-20s %-20s %s\n", "ID", "ENTRIES", "DISK", "DELETED", "EXPIRES", "NAME");
    }
    return service_deleted_list(log, print_topic, &listing, &error) == WALRUS_OK ? CLI_OK : cli_fail(cli, &error, NULL);
}
