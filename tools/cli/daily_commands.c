#include "tools/cli/daily_commands.h"

#include <string.h>

/* A test runs the examples in this order, so each may use what the earlier ones have created. */
const struct daily_command daily_commands[] = {
    {"Topics", "topic create", "walrus topic create --retention age:30d web"},
    {NULL, "topic ls", "walrus topic ls -l"},
    {NULL, "topic config", "walrus topic config web retention=age:30d,bytes:10G"},
    {NULL, "produce", "echo ann@example.com | walrus produce --sync mail"},
    {NULL, "cat", "walrus cat --since 15m --format '%I %s\\n' web"},
    {NULL, "tail", "walrus tail -n 20 --follow web"},
    {NULL, "grep", NULL},
    {"Queues and pipelines", "group create", "walrus group create mailers --max-deliveries 3 --dead-letter failed"},
    {NULL, "group config", "walrus group config mailers --backoff 1s --job-timeout 10m"},
    {NULL, "group describe", "walrus group describe mailers"},
    {NULL, "job ls", "walrus job ls -g mailers --state held mail"},
    {NULL, "job cancel", "walrus job cancel -g mailers mail 17"},
    {NULL, "job redrive", "walrus job redrive --all failed"},
    {NULL, "consume", "walrus consume -g mailers --follow -j 4 --exec ./send mail"},
    {NULL, "pipe", NULL},
    {"Running a log", "mount", "walrus -D data mount -o guard mnt"},
    {NULL, "umount", "walrus umount mnt"},
    {NULL, "top", "walrus top --sort lag"},
    {NULL, "stat", "walrus stat --json"},
    {NULL, "trim", "walrus trim --dry-run web -7d"},
    {NULL, "backup", "walrus backup --verify backup"},
    {NULL, "copy", NULL},
};

const size_t daily_command_count = sizeof(daily_commands) / sizeof(daily_commands[0]);

const struct daily_command *daily_command_find(const struct command *command)
{
    for (size_t i = 0; i < daily_command_count; i++) {
        if (strcmp(command->name, daily_commands[i].name) == 0)
            return &daily_commands[i];
    }
    return NULL;
}
