/*
 * topic_config.h - settings of a topic as lines of key=value: what .config shows and takes. Knows nothing of FUSE.
 *
 *   sync=each|every:<n>ms|none|log    log: as the log
 *   retention=consumed|all|bytes:<n>|age:<n>|age:<n>,bytes:<n>|log|default; a directory can add total:<n>
 *   framing=line|write|nul
 *   unfinished=append|drop            shown only if it is drop
 *   queue=yes|no                      shown only if it is yes, and then followed by the settings of the queue's group
 *
 * An inherited value is shown as "VALUE (log)" or "VALUE (directory NAME)". Those texts, "inherit" and "log" all mean
 * that the topic has no value of its own.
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

/* WALRUS_E_INVALID if `name` is a directory, which takes no dead letters. topic_config_resolve() includes this. */
enum walrus_code topic_config_check_letters(struct service *log, const char *name, struct walrus_error *error);

/*
 * Only a log stores the default retention, so a topic gets it by inheriting. This turns "default" into that, or fails
 * if the log or a directory above `name` has another rule. Call it before a topic is created or configured.
 */
enum walrus_code topic_config_resolve(struct service *log, const char *name, struct topic_rules *rules,
                                      struct walrus_error *error);

/* Adds the line of one row of the topic `name`. A value that follows the log is "log", unless `shows_log`. */
void topic_config_write_row(const char *name, const struct topic_rules *rules, unsigned row, bool shows_log,
                            struct buffer *text);

/*
 * Reads lines, the last of which may lack its newline. `which` (topic_rules.h) says which settings they
 * name; the last line of several for one counts. 0, or EINVAL with the reason in `reason`.
 */
int topic_config_parse(const char *lines, size_t length, struct topic_rules *rules, unsigned *which, char *reason,
                       size_t reason_size);

/* The same for the settings of a group (group_rules.h). */
int topic_config_parse_group(const char *lines, size_t length, struct group_rules *rules, unsigned *which, char *reason,
                             size_t reason_size);

#endif
