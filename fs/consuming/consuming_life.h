/* consuming_life.h - opens and closes a consuming file, and carries it across a restart. */
#ifndef WALRUSFS_CONSUMING_LIFE_H
#define WALRUSFS_CONSUMING_LIFE_H

#include "fs/consuming/consuming.h"

/* What a kind of file does with its consumer. */
struct consuming_use {
    enum consumer_style style;
    bool waits;      /* it parks reads or polls */
    bool only_looks; /* so the right to read a rotated topic is enough */
    bool stays;      /* it ignores rotations */
    struct service_worker worker;
};

/* Gives the file a follower for the group that `node` names (NULL: the default group). May wait. 0 or an errno. */
int consuming_attach(struct request *request, struct open_file *file, const struct node *node,
                     struct consuming_use use);

/* The same from a saved record, which also has the worker. */
int consuming_reattach(struct fs *fs, struct open_file *file, const struct node *node, struct consuming_use use,
                       const struct handover_record *record);

/* The hooks of struct file_kind for a kind that adds nothing else. */
int consuming_open(struct request *request, struct open_file *file, const struct node *node);
void consuming_close(struct fs *fs, struct open_file *file);

/* The hooks for a restart. They carry over the last entry, how much of it was returned, and the file's hold on it. */
void consuming_save(struct open_file *file, struct handover *state);
int consuming_restore(struct fs *fs, struct open_file *file, const struct node *node,
                      const struct handover_record *record);

#endif
