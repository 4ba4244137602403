/*
 * intent.h - what a program that is known by its name means by a call. The modules below fs/callers ask here, so that
 * they test no kind of caller themselves. docs/internals/mount.md says what happens if a guess is wrong.
 */
#ifndef WALRUSFS_INTENT_H
#define WALRUSFS_INTENT_H

#include <stdbool.h>

#include <walrus/walrus.h>

struct request;

/* The caller has set O_NONBLOCK only so as not to hang at a FIFO, and does not want to consume. */
bool intent_is_not_to_hang(const struct request *request);

enum removal_intent {
    INTENT_DELETES,
    INTENT_REPLACES,      /* it will put another file in the topic's place */
    INTENT_MOVES_IF_EMPTY /* likewise, unless the topic has never had an entry: tar does not open an empty file */
};

/* Why the caller unlinks this topic. */
enum removal_intent intent_of_removal(const struct request *request, const struct walrus_node *node);

/* The rename is how an editor saves a file: it moves this topic aside, or renames a new file onto it. */
bool intent_is_to_edit(const struct request *request, const struct walrus_node *node);

/* Whatever the program is called: it has read `original`, and renames a topic that it has made itself onto it. */
bool intent_is_to_save(const struct request *request, const struct walrus_node *copy,
                       const struct walrus_node *original);

/* Call it after the caller has renamed this topic, which had `name`. */
void intent_note_rename(const struct request *request, const struct walrus_node *node, const char *name);

/* As intent_is_to_save(), but the caller has already renamed the original away from `name`, to a backup. */
bool intent_is_to_save_as(const struct request *request, const struct walrus_node *copy, const char *name);

/*
 * The caller opens a finished log for reading and writing only in order to copy or compress it, as logrotate does with
 * `renamecopy` or `shred`. May wait.
 */
bool intent_is_to_archive(const struct request *request, const struct walrus_topic_info *info);

/* The caller stops following a file when its path in /proc changes. */
bool intent_needs_path(const struct request *request);

/* These two take the result of caller_kinds_of_opener(). A mapper takes a mapping of size 0 for an empty file. */
bool intent_of_opener_needs_path(unsigned caller_kinds);
bool intent_of_opener_is_to_map(unsigned caller_kinds);

/* The caller has listed this directory. If it is a partitioned topic, it may then unlink its partitions. */
void intent_note_listing(const struct request *request, const char *directory);

#endif
