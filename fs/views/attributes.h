/*
 * attributes.h - from the engine's topics and namespaces to names, struct stat and back.
 */
#ifndef WALRUSFS_ATTRIBUTES_H
#define WALRUSFS_ATTRIBUTES_H

#include <sys/stat.h>

#include <walrus/walrus.h>

#include "fs/state/node_table.h"

struct fs;
struct open_file;
struct request;

/* The topic or namespace `name` in `parent`. 0, ENAMETOOLONG, or EINVAL for what the engine does not take as a name. */
int name_join(const struct node *parent, const char *name, char joined[WALRUS_NAME_MAX + 1]);

/* The same for a name that is to be created. A refusal is explained in .walrus/errors. */
int name_join_new(const struct fs *fs, const struct node *parent, const char *name, char joined[WALRUS_NAME_MAX + 1]);

/*
 * What `name` in the directory `parent` stands for now, and its attributes. `joined` receives the name that `place`
 * points to. 0 or an errno; ENOENT also for what cannot be a name.
 */
int attributes_find(struct fs *fs, const struct node *parent, const char *name, char joined[WALRUS_NAME_MAX + 1],
                    struct node_place *place, struct stat *st);

/*
 * As attributes_find(), for a worker's file on a remote mount that has the topic open. It asks no node, so the kernel
 * must get no timeout: its GETATTR then checks the topic. False if it does not apply.
 *
 * A shell opens with O_CREAT, so the kernel looks the name up under the directory's lock, one worker at a time.
 */
bool attributes_recall(struct fs *fs, const struct node *parent, const char *name, char joined[WALRUS_NAME_MAX + 1],
                       struct node_place *place, struct stat *st);

/* As attributes_find() for the topic `name` in VIEW_TOPICS, from what the log has said of it earlier. */
struct topic_excerpt;
void attributes_of_excerpt(struct fs *fs, const char *name, const struct topic_excerpt *excerpt, struct node_place *place,
                           struct stat *st);

/*
 * Whether a name was a namespace when it was last found or listed. That only decides which question is asked first, so
 * the answer may be wrong.
 */
bool attributes_expects_namespace(const char *name);
void attributes_note_kind(const char *name, enum walrus_node_kind kind);

/* Counts the removals of namespaces and the changes of modes that the mount has made or heard of. */
void attributes_note_namespace_change(void);
uint64_t attributes_namespace_changes(void);

/* The same for every change of a name or a mode. */
void attributes_note_name_change(void);
uint64_t attributes_name_changes(void);

/*
 * For how many seconds the kernel may believe what it was told of a node. Sizes of topics must be right at every
 * moment. Of a namespace, only its times may change without the kernel knowing (a client of the socket makes a topic);
 * so they may be late, and a path through it costs no requests.
 */
double attributes_timeout(const struct fs *fs, const struct node *node);

/*
 * The same for the attributes that come with a lookup. They serve the call that looks (its check of permissions,
 * stat(2)), which then needs no GETATTR: so the shortest time that there is. But the kernel shows them to fstat(2)
 * meanwhile, too, so none where the file is open; and who opens it withdraws what the kernel was told before.
 */
double attributes_lookup_timeout(const struct fs *fs, const struct node *node);
void attributes_withdraw(struct fs *fs, uint64_t node_id);

/* A node's attributes. 0 or an errno; ESTALE when the name is gone or stands for something else. */
int attributes_of_node(struct fs *fs, const struct node *node, struct stat *st);

/* As above, through an open file: works for a deleted topic, and the size is what this open file can replay. */
int attributes_of_open_file(struct fs *fs, const struct node *node, struct open_file *file, struct stat *st);

/* Who owns what the caller of `request` makes in `parent` with the mode it asks for. 0 or an errno. May wait. */
int attributes_for_new(struct request *request, const struct node *parent, bool is_namespace,
                       struct walrus_attributes *attributes);

#endif
