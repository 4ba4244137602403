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

/* The engine reports the default retention as "consumed", which is another rule. Reports correct that with these. */
bool topic_config_log_is_default(struct service *log);
void topic_config_name_default(struct walrus_topic_info *info, bool log_is_default);

/*
 * Only a log stores the default retention, so a topic gets it by inheriting. This turns "default" into that, or fails
 * if the log has another rule. Call it before a topic is created or configured.
 */
enum walrus_code topic_config_resolve(struct service *log, struct topic_rules *rules, struct walrus_error *error);

/* Adds a line for each setting: what is the topic's own, or "log". */
void topic_config_write(const struct topic_rules *rules, struct buffer *text);

/*
 * Reads lines, the last of which may lack its newline. `which` (topic_rules.h) says which settings they
 * name; the last line of several for one counts. 0, or EINVAL with the reason in `reason`.
 */
int topic_config_parse(const char *lines, size_t length, struct topic_rules *rules, unsigned *which, char *reason,
                       size_t reason_size);

#endif
