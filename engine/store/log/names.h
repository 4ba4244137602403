/* names.h - the steps that names.c shares with the other changes of names. */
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

/*
 * The first step of removing a topic, without the names lock. Clears *keep unless undo has room for the topic. If no
 * record of the removal is written after this, the caller must call topic_stays().
 */
enum walrus_code names_prepare_removal(struct walrus_topic *topic, bool *keep, struct walrus_error *error);

/* Fills in the record that removes the node. For `namespace_ns`, see walrus_partition_unlink(). */
void names_removal_record_locked(struct walrus_log *log, const struct table_node *node, bool keep,
                                 uint64_t namespace_ns, struct catalog_record *record);

/* Takes the node out when its removal is durable. With `keep`, its topic becomes restorable. */
void names_drop_locked(struct walrus_log *log, struct table_node *node, bool keep);

#endif
