/* names.h - the steps that names.c shares with the other changes of names. All need the names lock. */
#ifndef WALRUS_STORE_LOG_NAMES_H
#define WALRUS_STORE_LOG_NAMES_H

#include "store/topic/table_node.h"

/*
 * Finds the namespace above `name`, and creates it and those above it if they are missing. It creates none unless
 * topics_max has room for all of them.
 */
enum walrus_code names_create_parents_locked(struct walrus_log *log, const char *name,
                                             const struct walrus_attributes *attributes, struct table_node **parent,
                                             struct walrus_error *error);

/* Writes the records of the namespaces above the node that the catalog lacks. */
void names_record_parents_locked(struct walrus_log *log, const struct table_node *node);

/* The time to note for a topic that gets another name now. */
uint64_t names_rename_time_locked(const struct walrus_topic *topic);

/* A namespace with these attributes is no easier to enter than the path to the node is now. */
struct walrus_attributes names_path_attributes_locked(struct topic_table *table, const struct table_node *node);

#endif
