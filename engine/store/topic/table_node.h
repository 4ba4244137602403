/* table_node.h - a name in the tree; shared by topic_table.c and the changes of names. All calls need the names lock. */
#ifndef WALRUS_STORE_TABLE_NODE_H
#define WALRUS_STORE_TABLE_NODE_H

#include <unistd.h>

#include <uthash.h>

#include "format/catalog_record.h"
#include "store/state/log_state.h"
#include "store/topic/directory_space.h"

struct budget_notes;

struct table_node {
    UT_hash_handle hh;
    UT_hash_handle by_id;
    struct walrus_topic *topic; /* NULL: a namespace */
    uint64_t id;
    struct walrus_attributes attributes; /* namespaces; a topic has its own */
    uint32_t partitions;                 /* namespaces */
    struct walrus_directory_settings settings; /* namespaces: their own */
    struct directory_space space;              /* namespaces */
    struct {
        struct table_node *prev, *next;
        struct budget_notes *notes; /* owned; may be NULL */
    } budget;                       /* while it has one (budget_table.h) */
    uint64_t created_ns;
    uint64_t changed_ns; /* namespaces: when a child last came or went, if that is known */
    struct table_node *children;
    struct table_node *prev, *next; /* among the parent's children */
    size_t last_component;          /* where it begins in the name */
    bool is_reserved; /* for a rename; no lookup finds it yet */
    bool leaving;    /* a removal is being made durable */
    bool unrecorded; /* a namespace of which only names in it tell, not the catalogue */
    char name[];
};

struct table_node *table_node_create(const char *name, struct walrus_topic *topic);
struct table_node *table_find(struct topic_table *table, const char *name, size_t size);
struct table_node *table_parent(struct topic_table *table, const struct table_node *node);
/* The nearest node above `name`. That is the root at the latest. */
struct table_node *table_above(struct topic_table *table, const char *name);
/* What a topic inherits from `node` and the namespaces above it. */
struct walrus_directory_settings table_settings_at(struct topic_table *table, const struct table_node *node);
/* False when out of memory. */
bool table_add(struct topic_table *table, struct table_node *parent, struct table_node *node);
/* Takes the node out and frees it; a topic counts as deleted. */
void table_drop(struct topic_table *table, struct table_node *node);

/* Takes the node of a topic out of the index of ids. */
void table_unindex(struct topic_table *table, struct table_node *node);
/* Finds the named topic with this id, or NULL. False when out of memory. */
bool table_find_id(struct topic_table *table, uint64_t id, struct walrus_topic **topic);

/* Every change of the tree begins with this call. It gives up the lock while it waits. */
void table_await_rename_locked(struct topic_table *table);
/* Returns a node for table_move() or table_unreserve(). NULL when out of memory. */
struct table_node *table_reserve(struct topic_table *table, const char *name);
/* Frees a reserved node. NULL is allowed. */
void table_unreserve(struct topic_table *table, struct table_node *node);
/* Moves the topic of `from` to the reserved node `to` in `parent`, and frees `from`. */
void table_move(struct topic_table *table, struct table_node *from, struct table_node *to, struct table_node *parent);
/* Exchanges the topics of two nodes. The caller then drops `a`. */
void table_exchange(struct topic_table *table, struct table_node *a, struct table_node *b);

void table_record(const struct table_node *node, enum catalog_record_type type, struct catalog_record *record);

/* The record that unlinks the topic, from its `undo`. */
struct catalog_record table_unlink_record(const struct walrus_topic *topic);

#endif
