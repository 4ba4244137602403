/*
 * topic_table.h - the names of a log: a tree of namespaces with topics in them.
 */
#ifndef WALRUS_STORE_TOPIC_TABLE_H
#define WALRUS_STORE_TOPIC_TABLE_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus.h>

#include "store/state/log_state.h"
#include "store/topic/topic.h"

/* Makes the root. */
enum walrus_code topic_table_init(struct topic_table *table, struct walrus_error *error);
/* For the end of a log: unlinked topics stop counting as deleted, so that their cursors and blocks are kept. */
void topic_table_keep_unlinked(struct topic_table *table);
/* Releases the table's topics. */
void topic_table_fini(struct topic_table *table);

#define ROOT_NODE_ID UINT64_C(1)

/* For recovery, before other threads exist: puts a node in without a catalogue record; missing parents are made (their
 * ids are new). Takes over the topic's reference. *added is false when the name is taken or lies in a topic. */
enum walrus_code topic_table_insert_topic(struct topic_table *table, struct walrus_topic *topic, bool *added,
                                          struct walrus_error *error);
/* For recovery, where the topic was not added: of two topics with one name, the later one has it. Returns the earlier
 * one, with the reference of who inserted it; NULL: no topic has the name. */
struct walrus_topic *topic_table_settle_name(struct topic_table *table, struct walrus_topic *topic);
/* For recovery: the topic with this name, or NULL. */
struct walrus_topic *topic_table_holder(struct topic_table *table, const char *name);
enum walrus_code topic_table_insert_namespace(struct topic_table *table, const char *name, uint64_t id,
                                              const struct walrus_attributes *attributes, uint32_t partitions,
                                              uint64_t created_ns, bool *added, struct walrus_error *error);
void topic_table_set_root(struct topic_table *table, const struct walrus_attributes *attributes);
/* Writes a record for every node, parents first. highest_id: that was written so far, of things that are no nodes. */
enum walrus_code topic_table_emit(struct topic_table *table, struct catalog *into, uint64_t highest_id,
                                  struct walrus_error *error);

/* Fails if `more` names would exceed topics_max. A replica has no such limit. */
enum walrus_code names_check_room_locked(const struct walrus_log *log, uint64_t more, struct walrus_error *error);

/* The calls of walrus.h, arguments checked. */
enum walrus_code names_open_topic(struct walrus_log *log, const char *name, unsigned flags,
                                  const struct walrus_topic_settings *settings,
                                  const struct walrus_topic_extras *extras, struct walrus_topic **topic,
                                  struct walrus_error *error);
enum walrus_code names_open_topic_by_id(struct walrus_log *log, uint64_t id, struct walrus_topic **topic,
                                        struct walrus_error *error);
/* What a rename does with a topic that has the new name. */
enum rename_mode { RENAME_REFUSES, RENAME_UNLINKS, RENAME_DELETES };
/* *kept: as for names_unlink_topic(). */
enum walrus_code names_rename_topic(struct walrus_log *log, const char *name, const char *new_name,
                                    enum rename_mode mode, bool *kept, struct walrus_error *error);
enum walrus_code names_split_topic(struct walrus_log *log, const char *name, uint32_t partitions, bool is_dated,
                                   struct walrus_error *error);
enum walrus_code names_delete_topic(struct walrus_log *log, const char *name, struct walrus_error *error);
/* walrus_partition_unlink(). *kept: whether the call kept the topic for undo, or tried to. */
enum walrus_code names_unlink_topic(struct walrus_log *log, const char *name, uint64_t namespace_ns, bool *kept,
                                    struct walrus_error *error);
enum walrus_code names_restore_topic(struct walrus_log *log, const char *name, uint64_t id, const char *new_name,
                                     struct walrus_error *error);
enum walrus_code names_check_quota(struct walrus_log *log, const char *name, struct walrus_error *error);
enum walrus_code names_create_namespace(struct walrus_log *log, const char *name,
                                        const struct walrus_attributes *attributes, uint32_t partitions,
                                        struct walrus_error *error);
enum walrus_code names_grow_partitions(struct walrus_log *log, const char *name, uint32_t partitions,
                                       struct walrus_error *error);
enum walrus_code names_remove_namespace(struct walrus_log *log, const char *name, struct walrus_error *error);
enum walrus_code names_set_attributes(struct walrus_log *log, const char *name,
                                      const struct walrus_attributes *attributes, unsigned which,
                                      struct walrus_error *error);
enum walrus_code names_lookup(struct walrus_log *log, const char *name, struct walrus_node *node,
                              struct walrus_error *error);
/* name_space NULL: every topic at any depth, with its whole name. */
enum walrus_code names_list(struct walrus_log *log, const char *name_space,
                            int (*visit)(const struct walrus_node *node, void *context), void *context,
                            struct walrus_error *error);

/* Calls visit for every topic, unlinked ones too, with a reference held and no lock. Ends at the first failure. */
enum walrus_code topic_table_each(struct topic_table *table,
                                  enum walrus_code (*visit)(struct walrus_topic *topic, void *context,
                                                            struct walrus_error *error),
                                  void *context, struct walrus_error *error);

#endif
