/*
 * known_directories.h - the directories that the kernel knows, for a revived daemon that has no log yet.
 *
 * After a failed lookup the kernel drops the name, and processes lose their working directory. So fs_interim.h confirms
 * such a directory with expired attributes, as op_namespace.c does, and fails the GETATTR that follows.
 */
#ifndef WALRUSFS_KNOWN_DIRECTORIES_H
#define WALRUSFS_KNOWN_DIRECTORIES_H

#include <stdint.h>

struct node_table;
struct pending;

/* The nodes of the attached ledger, or NULL if they cannot be read. The calls below accept NULL. */
struct node_table *known_directories_load(void);
void known_directories_free(struct node_table *nodes);

/* Answers the request if it is the lookup of such a directory, and returns that node's id. Otherwise 0. */
uint64_t known_directories_confirm(struct node_table *nodes, int device_fd, const struct pending *request);

#endif
