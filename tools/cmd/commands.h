/* commands.h - the subcommands, each in the file with its name. */
#ifndef WALRUS_TOOLS_COMMANDS_H
#define WALRUS_TOOLS_COMMANDS_H

#include "tools/cli/cli.h"

extern const struct command cmd_topic_ls;
extern const struct command cmd_topic_create;
extern const struct command cmd_topic_grow;
extern const struct command cmd_topic_info;
extern const struct command cmd_topic_config;
extern const struct command cmd_topic_rename;
extern const struct command cmd_topic_rm;
extern const struct command cmd_topic_restore;
extern const struct command cmd_topic_purge;
extern const struct command cmd_produce;
extern const struct command cmd_cat;
extern const struct command cmd_tail;
extern const struct command cmd_grep;
extern const struct command cmd_consume;
extern const struct command cmd_peek;
extern const struct command cmd_pipe;
extern const struct command cmd_copy;
extern const struct command cmd_group_ls;
extern const struct command cmd_group_create;
extern const struct command cmd_group_config;
extern const struct command cmd_group_rm;
extern const struct command cmd_group_describe;
extern const struct command cmd_cursor_get;
extern const struct command cmd_cursor_set;
extern const struct command cmd_cursor_rm;
extern const struct command cmd_group_pause;
extern const struct command cmd_group_resume;
extern const struct command cmd_job_ls;
extern const struct command cmd_job_cancel;
extern const struct command cmd_job_run;
extern const struct command cmd_job_wait;
extern const struct command cmd_job_redrive;
extern const struct command cmd_batch;
extern const struct command cmd_trim;
extern const struct command cmd_compress;
extern const struct command cmd_import;
extern const struct command cmd_check;
extern const struct command cmd_dump;
extern const struct command cmd_stat;
extern const struct command cmd_top;
extern const struct command cmd_metrics;
extern const struct command cmd_mount;
extern const struct command cmd_umount;
extern const struct command cmd_restart;
extern const struct command cmd_cluster_up;
extern const struct command cmd_cluster_down;
extern const struct command cmd_bench;
/* Replaces this process by the driver of the benchmarks, which prints the completions. Returns if there is none. */
void cmd_bench_complete(const char *typed);
extern const struct command cmd_completion;
extern const struct command cmd_complete_words;
extern const struct command cmd_version;
extern const struct command cmd_help;

#endif
