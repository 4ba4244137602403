/* logrotate_rules.h - where logrotate puts the rotated files of a log, by the rules in its usual files. */
#ifndef WALRUS_TOOLS_LOGROTATE_RULES_H
#define WALRUS_TOOLS_LOGROTATE_RULES_H

/* The log's name in its olddir, which the caller frees. Null if no rule has one. It reads the rules only once. */
char *logrotate_old_path(const char *path);

#endif
