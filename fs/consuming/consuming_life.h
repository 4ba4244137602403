/* consuming_life.h - opens and closes a consuming file, and carries it across a restart. */
#ifndef WALRUSFS_CONSUMING_LIFE_H
#define WALRUSFS_CONSUMING_LIFE_H

#include "fs/consuming/consuming.h"

/*
 * Gives the file a consumer of the group that `node` names (NULL: the default group), from `record` after a restart.
 * `worker` may be NULL. May wait. Returns 0 or an errno.
 */
int consuming_attach(struct fs *fs, struct open_file *file, const struct node *node, enum consumer_style style,
                     const struct service_worker *worker, const struct handover_record *record);

/* The hooks of struct file_kind for a kind that adds nothing else. */
int consuming_open(struct request *request, struct open_file *file, const struct node *node);
void consuming_close(struct fs *fs, struct open_file *file);

/* The hooks for a restart. They carry over the last entry, how much of it was returned, and the file's hold on it. */
void consuming_save(struct open_file *file, struct handover *state);
int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record);

#endif
