/*
 * topic_config.h - settings of a topic as lines of key=value: what .config shows and takes. Knows nothing of FUSE.
 *
 *   sync=each|every:<n>ms|none|log    log: as the log
 *   retention=consumed|all|bytes:<n>|age:<n>|age:<n>,bytes:<n>|log|default
 *   framing=line|write|nul
 *   unfinished=append|drop            shown only if it is drop
 *
 * Reports show an inherited value as "VALUE (log)". That text, and "inherit", mean the same as "log".
 *
 * Spaces, empty lines and comments are as in the configuration file (config_file.h).
 */
#ifndef WALRUSFS_TOPIC_CONFIG_H
#define WALRUSFS_TOPIC_CONFIG_H

#include <stddef.h>

#include "service/core/service.h"

struct buffer;

#define TOPIC_CONFIG_UNFINISHED ((unsigned)(WALRUS_SET_UNFINISHED_APPEND | WALRUS_SET_UNFINISHED_DROP))

/* The engine reports the default retention as "consumed", which is another rule. Reports correct that with these. */
bool topic_config_log_is_default(struct service *log);
void topic_config_name_default(struct walrus_topic_info *info, bool log_is_default);

/*
 * Only a log stores the default retention, so a topic gets it by inheriting. This turns "default" into that, or fails
 * if the log has another rule. Call it before a topic is created or configured.
 */
enum walrus_code topic_config_resolve(struct service *log, struct walrus_retention *retention,
                                      struct walrus_error *error);

/* True if `value` says that the topic inherits the setting from the log. */
bool topic_config_inherits(const char *value);

#define TOPIC_RETENTION_TEXT_MAX ((size_t)2 * WALRUS_POLICY_TEXT_MAX)

/* Parses a topic's retention. `size_limit` gets the limit that stands beside an age limit, or 0. */
enum walrus_code topic_config_parse_retention(const char *value, struct walrus_retention *retention,
                                              uint64_t *size_limit, struct walrus_error *error);

/* The reverse. Returns `text`. */
const char *topic_config_retention_text(const struct walrus_retention *retention, uint64_t size_limit,
                                        char text[TOPIC_RETENTION_TEXT_MAX]);

/* Reads the size limit that `info` announces, or gives 0. */
enum walrus_code topic_config_read_size_limit(struct service_topic *topic, const struct walrus_topic_info *info,
                                              uint64_t *size_limit, struct walrus_error *error);

/* service_topic_configure() for what topic_config_parse() gives. */
enum walrus_code topic_config_apply(struct service_topic *topic, const struct walrus_topic_settings *settings,
                                    uint64_t size_limit, unsigned which, struct walrus_error *error);

/* Adds a line for each setting: what is the topic's own, or "log". */
void topic_config_write(const struct walrus_topic_info *info, uint64_t size_limit, struct buffer *text);

/*
 * Reads lines, the last of which may lack its newline. `which` (enum walrus_topic_setting) says which settings they
 * name; the last line of several for one counts. 0, or EINVAL with the reason in `reason`.
 */
int topic_config_parse(const char *lines, size_t length, struct walrus_topic_settings *settings, uint64_t *size_limit,
                       unsigned *which, char *reason, size_t reason_size);

#endif
