/* mounted_files.h - the system calls of the mounted back end: requests, names and batches. */
#ifndef WALRUS_SERVICE_MOUNTED_FILES_H
#define WALRUS_SERVICE_MOUNTED_FILES_H

#include "service/request/connection.h"
#include "service/core/backend.h"

/* The `number` of a topic or cursor handle is the descriptor of its file in .requests. */
struct mounted {
    struct connection connection; /* first, for connection_calls.h. Its descriptor is .walrus/requests */
    int root_fd;
    int request_fd; /* gets the next request */
    pid_t daemon;
    bool is_replica;
};

/* The `exchange` of the connection. With an empty request, it only sets `daemon` and `is_replica`. */
int mounted_exchange(struct connection *connection, uint32_t call, const struct walrus_slice *payloads,
                     size_t payload_count, uint32_t *reply_code);

/* Reports the errno of a system call on the mount, as "cannot ACTION 'NAME'". */
enum walrus_code mounted_fail(struct mounted *mounted, int status, const char *action, const char *name,
                              struct walrus_error *error);

/* WALRUS_E_INVALID unless the name is valid. Any other name could reach a control file, or leave the mount. */
enum walrus_code mounted_check_name(const char *name, struct walrus_error *error);

/* Creates the missing namespaces above a topic. */
enum walrus_code mounted_create_parents(struct mounted *mounted, const char *name, struct walrus_error *error);

/* Gives the kind, the attributes and the partition count. The id and the times are 0. */
enum walrus_code mounted_lookup(struct mounted *mounted, const char *name, struct walrus_node *node,
                                struct walrus_error *error);

/* Applies MUTATION_NAMESPACE_CREATE, a change of the partitions, or the mode of a MUTATION_SET_ATTRIBUTES. */
enum walrus_code mounted_shape(struct mounted *mounted, const struct mutation *mutation);

/* Lists the directory of `name` if that may be a partition. The mount then accepts an unlink, as from rm -r. */
void mounted_begin_removal(struct mounted *mounted, const char *name);

/* Answers a QUERY_LIST of one directory, with the nodes that mounted_lookup() gives. */
enum walrus_code mounted_list(struct mounted *mounted, const struct query *query, struct walrus_error *error);

/* Visits the topics in all directories that the user may list. */
enum walrus_code mounted_list_topics(struct mounted *mounted, int (*visit)(const void *node, void *context),
                                     void *context, struct walrus_error *error);

/* Commits a MUTATION_APPEND_TOPICS through .batch, which does not tell the sequences: all receipts are WALRUS_NOWHERE.
 */
enum walrus_code mounted_append_topics(struct mounted *mounted, const struct mutation *append);

#endif
