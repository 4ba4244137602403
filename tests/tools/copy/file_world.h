/*
 * file_world.h - a disk and a copier for the models of `walrus copy --files`.
 *
 * The files are memfds with made-up names, identities and times, in /l and /l/old. The real plan decides what is sent,
 * and the real reader reads it.
 */
#ifndef WALRUS_TESTS_FILE_WORLD_H
#define WALRUS_TESTS_FILE_WORLD_H

#include "tests/support/random.h"
#include "tools/copy/file_reader.h"

constexpr size_t FILES_MAX = 512;
constexpr size_t PATH_BYTES = 96;

struct disk_file {
    struct source_file source;
    char path[PATH_BYTES]; /* "" once it is deleted */
    const void *maker;     /* the actor that has made it */
};

struct world {
    uint64_t seed;
    struct random_source random;
    uint64_t now_ns;

    struct disk_file files[FILES_MAX];
    size_t file_count;
    uint64_t olddir_ns; /* when a name in it has last changed */
    bool has_births;
    bool reuses_ids; /* another actor's new file gets the identity of the last deleted one */
    uint64_t free_id;
    const void *actor, *freer;

    bool matches_all; /* the argument is the directory, and not the names of the first logs */
    bool follows;
    struct ledger_log logs[FILES_MAX];
    struct buffer topics[FILES_MAX];
    char paths[FILES_MAX][PATH_BYTES];
    bool has_olddir_time[FILES_MAX];
    size_t log_count, named_count;
    void (*hear)(const struct plan_report *report);
};

extern struct world world;

/* Frees the last world. */
void world_begin(uint64_t seed, void (*hear)(const struct plan_report *report));

static inline bool chance(unsigned percent)
{
    return random_percent(&world.random, percent);
}

/* ---- the disk ---- */

/* Null if there is none. */
struct disk_file *disk_find(const char *path);
struct file_status *disk_status(struct disk_file *file);

struct disk_file *disk_create(const char *path);
[[gnu::format(printf, 2, 3)]] void disk_rename(struct disk_file *file, const char *format, ...);
void disk_delete(struct disk_file *file);
void disk_append(struct disk_file *file, const void *bytes, size_t length);
void disk_truncate(struct disk_file *file);

/* Adds the rest of the text or of its archive, or only half of that. A whole archive gets the time of the text. */
void disk_copy(struct disk_file *from, struct disk_file *to, bool packs, bool is_whole);

/* ---- the copier ---- */

/* Adds a log that an argument names. */
void copier_name_log(const char *path);

/* Forgets the logs that have got no topic. */
void copier_begin_run(void);

/*
 * Lists the two directories in any order, calls `meanwhile` between them unless it is null, makes a plan, and sends.
 * With `may_stop`, it stops after any number of lines, and may leave them uncounted, as after a kill. Returns whether
 * the plan wants another listing at once.
 */
bool copier_look(bool may_stop, void (*meanwhile)(void));

#endif
