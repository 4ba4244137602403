/* memory_disk_names.c - the I/O table of a memory_disk: names, which a directory sync makes durable. */
#include "memory_disk_state.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/files/file_names.h"

void names_check_new(const struct memory_disk *disk, const struct io *io, const char *name)
{
    if (disk->lock_holder != io || name[0] == '.' || file_name_is_of_log(name)) /* no key starts with a dot */
        return;
    fprintf(stderr, "memory disk: a log makes the file '%s', which store/file_names.c does not list\n", name);
    abort();
}

int memory_rename(struct io *io, const char *from, const char *to)
{
    struct memory_disk *disk = disk_of(io);
    size_t number;
    int result = operation_begin(disk, MEMORY_DISK_RENAME, true, NULL);
    if (result == 0 && !names_find(&disk->shown_names, from, &number))
        result = -ENOENT;
    if (result == 0 && strcmp(from, to) != 0) {
        names_check_new(disk, io, to);
        size_t from_size = strlen(from) + 1;
        size_t to_size = strlen(to) + 1;
        struct change *change = change_create(disk, CHANGE_RENAME, disk->name_changes, from_size + to_size);
        memcpy(change->bytes, from, from_size);
        memcpy(change->bytes + from_size, to, to_size);
        change->name = (const char *)change->bytes;
        change->new_name = (const char *)change->bytes + from_size;
        change->inode = number;
        disk->name_changes = change;
        names_place(&disk->shown_names, to, number);
        inodes_collect(disk);
    }
    operation_end(disk);
    return result;
}

int memory_unlink(struct io *io, const char *name)
{
    struct memory_disk *disk = disk_of(io);
    size_t number;
    int result = operation_begin(disk, MEMORY_DISK_UNLINK, true, NULL);
    if (result == 0 && !names_find(&disk->shown_names, name, &number))
        result = -ENOENT;
    if (result == 0) {
        size_t size = strlen(name) + 1;
        struct change *change = change_create(disk, CHANGE_UNLINK, disk->name_changes, size);
        memcpy(change->bytes, name, size);
        change->name = (const char *)change->bytes;
        change->inode = number;
        disk->name_changes = change;
        names_remove(&disk->shown_names, name, number);
        inodes_collect(disk);
    }
    operation_end(disk);
    return result;
}

int memory_list(struct io *io, void (*visit)(const char *name, void *context), void *context)
{
    struct memory_disk *disk = disk_of(io);
    struct name_table names = {0};
    int result = operation_begin(disk, MEMORY_DISK_LIST, false, NULL);
    if (result == 0)
        names_copy(&names, &disk->shown_names);
    operation_end(disk);
    for (size_t i = 0; i < names.count; i++)
        visit(name_entry_text(&names.entries[i]), context);
    names_clear(&names);
    return result;
}

int memory_sync_directory(struct io *io)
{
    struct memory_disk *disk = disk_of(io);
    int result = operation_begin(disk, MEMORY_DISK_SYNC_DIRECTORY, true, NULL);
    if (result || !disk->knobs.lies_directory_sync) {
        struct crash_plan plan;
        crash_plan_make(&plan, disk, random_mix(disk->knobs.seed, random_next(&disk->random)), MEMORY_CRASH_RANDOM);
        if (!result)
            plan.mode = MEMORY_CRASH_KEEPS_ALL;
        /* Change by change, not as a copy of what is shown: after a failure the two differ for ever. */
        crash_names(&plan, disk->name_changes, &disk->durable_names);
        change_release(disk->name_changes);
        disk->name_changes = NULL;
        inodes_collect(disk);
    }
    operation_end(disk);
    return result;
}
