/* file_part.h - one of the files that hold a plain log's lines, and a list of them. */
#ifndef WALRUS_TOOLS_FILE_PART_H
#define WALRUS_TOOLS_FILE_PART_H

#include "tools/copy/copy_names.h"
#include "tools/copy/file_reader.h"

enum part_role : uint8_t {
    PART_ROTATED,
    PART_STRANGER, /* its name does not make it a part, but it may have a mark's bytes */
    PART_HELD,     /* it was deleted, or moved out of sight */
    PART_LIVE,     /* it has the log's path */
};

struct file_part {
    char *path;
    uint64_t id; /* as in a mark */
    uint64_t size;
    uint64_t born_ns; /* 0: unknown */
    uint64_t modified_ns;
    uint64_t changed_ns;
    struct walrus_attributes attributes;
    enum part_role role;
    bool has_rotated_name;
    bool is_twin;    /* another part has all its lines: it is a copy or an archive whose original is still there */
    bool is_adrift;  /* no line of it is copied, and its mark says nothing of its order */
    unsigned number; /* 1 and up for a part with a mark, in the order of the place */
    int64_t rank;    /* for file_order.c */
    struct file_mark mark;
    int fd; /* -1 until it is needed */
    struct file_reader reader;
};

/* Zero it. */
struct file_parts {
    struct file_part *items; /* in the order in which their lines were written */
    size_t count, capacity;
    const struct file_mark *lost; /* a mark of the place whose file is gone, although it may have had more lines */
    const char *suspect;          /* a file that may have lines of the log, but is not known to be a part */
    const char *unordered[2];     /* two unread parts of which nothing tells the order */
    bool has_lost_all;            /* no file of any mark is left */
    int error;                    /* an errno; ESTALE if a file has changed under the look */
};

static inline bool file_part_is_packed(const struct file_part *part)
{
    return part->path[name_unpacked_bytes(part->path)] != '\0';
}

/* Its birth, or a later time where that is unknown. */
static inline uint64_t file_part_made_ns(const struct file_part *part)
{
    return part->born_ns != 0 ? part->born_ns : part->changed_ns;
}

/* For a part of which no line is copied: whether it has to be. */
static inline bool file_part_is_unread(const struct file_part *part, uint64_t floor_ns)
{
    return part->role == PART_ROTATED && !part->is_twin && part->modified_ns > floor_ns && part->size > 0;
}

/* Reads what is known of a regular file: the one at `path`, or with "" the open one. Returns 0 or an errno. */
int file_part_stat(struct file_part *part, int fd, const char *path);

/* Prepares part->reader. Returns false if that has an error. */
bool file_part_open(struct file_part *part);
void file_part_close(struct file_part *part);

void file_parts_free(struct file_parts *parts);

#endif
