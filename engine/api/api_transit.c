/* api_transit.c - where a shard keeps entries for a topic that another shard may have. */
#include <walrus/walrus_replica.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_calls.h>

#include "api/api_consume.h"
#include "base/checksum.h"
#include "store/state/log_state.h"

/* Whether this log has the topic, or may create it without asking the logs that share its names. */
static bool is_at_home(struct walrus_log *log, const char *name)
{
    char top[WALRUS_NAME_COMPONENT_MAX + 1];
    struct walrus_node node;
    enum walrus_code code = walrus_lookup(log, name, &node, NULL);
    if (code != WALRUS_E_NOT_FOUND)
        return code == WALRUS_OK && node.kind == WALRUS_NODE_TOPIC;
    (void)snprintf(top, sizeof(top), "%.*s", (int)strcspn(name, "/"), name);
    return walrus_lookup(log, top, &node, NULL) == WALRUS_OK && node.partitions == 0;
}

enum walrus_code api_open_transit(struct walrus_topic *source, const char *name, const char *suffix,
                                  struct walrus_topic **topic, struct walrus_error *error)
{
    static const struct walrus_topic_settings settings = {
        .attributes.mode = 0600, .framing = WALRUS_FRAMING_WRITE, .retention.mode = WALRUS_RETAIN_ALL};
    char transit[sizeof(WALRUS_TRANSIT_NAMESPACE) + 48];
    struct walrus_log *log = source->log;
    struct walrus_topic_info info = {0};
    struct walrus_topic *earlier = NULL;
    if (!atomic_load(&log->replica_forwards_dead_letters) ||
        (log_has_level(log, 7) && strcmp(name, walrus_answers_name(log)) == 0))
        return WALRUS_OK;
    if (strcspn(name, "/") == strlen(WALRUS_TRANSIT_NAMESPACE) &&
        strncmp(name, WALRUS_TRANSIT_NAMESPACE, strlen(WALRUS_TRANSIT_NAMESPACE)) == 0)
        return error_set(error, WALRUS_E_INVALID, 0, "the name is reserved");
    /* Each letter names its own target, so targets with the same checksum only share a line. */
    (void)snprintf(transit, sizeof(transit), WALRUS_TRANSIT_NAMESPACE "/%" PRIu64 "-%08" PRIx32 "%s", source->id,
                   crc32c(0, name, strlen(name)), suffix);
    if (walrus_topic_open(log, transit, 0, NULL, &earlier, NULL) == WALRUS_OK)
        (void)walrus_topic_info(earlier, &info, NULL);
    walrus_topic_close(earlier);
    if (info.first_sequence == info.next_sequence && is_at_home(log, name))
        return WALRUS_OK;
    enum walrus_code code =
        walrus_namespace_create(log, WALRUS_TRANSIT_NAMESPACE, &(struct walrus_attributes){.mode = 0700}, error);
    return code == WALRUS_OK || code == WALRUS_E_EXISTS
               ? walrus_topic_open(log, transit, WALRUS_CREATE, &settings, topic, error)
               : code;
}
