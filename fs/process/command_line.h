/*
 * command_line.h - reads the arguments of walrusfs and its configuration file.
 */
#ifndef WALRUSFS_COMMAND_LINE_H
#define WALRUSFS_COMMAND_LINE_H

#include "fs/process/options.h"

enum options_result {
    OPTIONS_OK,
    OPTIONS_HELP,
    OPTIONS_VERSION,
    OPTIONS_BAD, /* reported */
};

/* Fills `options`. Call options_fini() afterwards, whatever the result. */
enum options_result options_parse(struct fs_options *options, const struct options_source *source);

/* Parses the arguments of `before` again, with what its configuration file says now. */
enum options_result options_parse_again(struct fs_options *options, const struct fs_options *before);

/* Adds what every mount of ours has (default_permissions, fsname, subtype). Call with data_dir absolute. 0 or -1. */
int options_add_mount_options(struct fs_options *options);

/* The arguments for a successor: the same ones, with absolute paths and with what must not change.
 * `directory` is the one in which the daemon was started. False without memory. */
bool options_successor_arguments(const struct fs_options *options, const char *directory, struct fuse_args *arguments);

void options_print_help(void);

#endif
