/*
 * directory_settings.h - the settings of a namespace, which the topics below it follow unless they have their own.
 *
 * They are part of the namespace's catalog record. Each topic has a copy of what it inherits, so that an append and
 * retention need not look at the tree. The table renews that copy whenever a topic gets a place (table_node.h).
 */
#ifndef WALRUS_STORE_DIRECTORY_SETTINGS_H
#define WALRUS_STORE_DIRECTORY_SETTINGS_H

#include "store/topic/table_node.h"

/* The calls of walrus_directories.h, arguments checked. */
enum walrus_code directory_configure(struct walrus_log *log, const char *name,
                                     const struct walrus_directory_settings *settings, unsigned which,
                                     struct walrus_error *error);
struct walrus_directory_settings directory_in_force(struct walrus_log *log, const char *name);

/* The namespace whose retention an unlinked topic followed, if that is gone and is above `new_name`. Else 0 bytes. */
size_t directory_lost_locked(const struct walrus_topic *topic, const char *new_name);

/* Gives that retention back to the namespace, which exists again. Without it, a restore could free the entries. */
enum walrus_code directory_regain_locked(struct walrus_topic *topic, size_t name_bytes, struct walrus_error *error);

/* For recovery, before the namespace has topics. */
void directory_take_settings(struct topic_table *table, const char *name, struct walrus_directory_settings settings);

/* For a damaged catalog, of which a lost record may have said so: each retention of a namespace becomes "all", and the
 * log loses its budget. */
void directories_keep_all(struct topic_table *table);

#endif
