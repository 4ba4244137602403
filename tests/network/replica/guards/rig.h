/*
 * rig.h - one replica without Raft and without its threads.
 *
 * What the replica submits is committed and applied at once, on the caller's thread. A test can also commit the chunks
 * of a made-up peer, and can make single calls fail.
 */
#ifndef WALRUS_TESTS_REPLICA_RIG_H
#define WALRUS_TESTS_REPLICA_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "network/cluster/replica/replica.h"

#define SEGMENT_ENTRIES 4
#define SECOND_NS INT64_C(1000000000)
#define HOUR_MS 3600000
#define MIB ((uint64_t)1 << 20)
#define OWN_ID 1
#define PEER_ID 2
#define LEADER_ID 3 /* stamps every chunk */

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))
#define OK(call)                                                                                                       \
    do {                                                                                                               \
        if ((call) != WALRUS_OK)                                                                                       \
            fail_msg("%s: %s", #call, error.message);                                                                  \
    } while (0)
#define FAILS(code, call) assert_int_equal(call, code)

/* meson.build lists the functions that are replaced. */
#define REPLACE(result, name, ...)                                                                                     \
    result __real_##name(__VA_ARGS__);                                                                                 \
    result __wrap_##name(__VA_ARGS__);                                                                                 \
    result __wrap_##name(__VA_ARGS__)
#define REAL(name) __real_##name

/* Each test gets a replica of the newest level with the empty topic "a", and a stored image of that. */
#define CASE(test) cmocka_unit_test_setup_teardown(test, rig_set_up, rig_tear_down)

struct rig {
    char directory[200];
    struct replicated_config config; /* for the next start */
    uint64_t index;                  /* of the last committed chunk */
    uint64_t time_ns;                /* its stamp */
    uint64_t now_ms;                 /* at which chunks are applied */
    bool is_cut_off;                 /* what the replica submits times out at once */
    unsigned late_commands;          /* so many of its next commands are committed only with a later one */
    enum walrus_code apply_code;     /* of the replica's last own chunk */
    unsigned failure_count;          /* calls of cluster_config.failed */
    int dial_errno;                  /* of each call of a peer; 0: it succeeds */
    struct service_topic topic;      /* names "a" in a mutation */

    /* The results of the last change(). */
    unsigned completions;
    uint64_t number;
    struct walrus_receipt receipts[2 * SEGMENT_ENTRIES];
    struct walrus_entries entries;
};

extern struct rig rig;
extern struct replica *replica;
extern struct machine *machine;
extern struct walrus_error error;
extern const struct origin peer_origin;

int rig_set_up(void **state);
int rig_tear_down(void **state);

/* Begins again with an empty directory, at that level. */
void rig_found(uint64_t level);

/* Makes an image of the present state the stored one. */
void rig_save(void);

/* Stops the replica, and starts its next run from the stored image. */
enum walrus_code rig_restart(void);

/* Loads the stored image again, with all handles open, as if it came from a peer and included all committed chunks. */
enum walrus_code rig_replace_state(void);

/* These two append a command to a stream. */
void put_command(struct buffer *stream, enum command_type type, const void *body, size_t size);
void put_mutation(struct buffer *stream, struct mutation mutation);

/* Commits a chunk and frees `stream`. Returns what machine_apply() does. */
enum walrus_code commit_chunk(struct origin origin, uint64_t serial, struct buffer *stream);

/* Likewise for the peer's next chunk. */
enum walrus_code commit_of_peer(struct buffer *stream);
enum walrus_code command_of_peer(enum command_type type, uint64_t number);
enum walrus_code mutation_of_peer(struct mutation mutation);

/* The replica submits a mutation, past the checks of its service. Returns the code that the submitter gets. */
enum walrus_code change(struct mutation mutation);

/* Of `count` small entries to "a". */
struct mutation append_of(size_t count);

/* Opens a handle of the group "default" on "a". */
struct mutation open_of(struct holder_id holder);

/* Returns how many entries the handle got. */
size_t take_one(struct holder_id holder, uint32_t lease_ms);

/* Returns a name for mutations. */
struct service_topic create_topic(const char *name);

/* 0 if the name does not exist. */
uint64_t id_of(const char *name);
struct walrus_topic_info info_of(const char *name);

/* Gives the replica so many voters, with ids from 1. All answer, and have the newest level. */
void set_voters(unsigned count);
struct report *report_of(uint64_t id);

/* A path in the replica's directory. It is valid until the next call. */
const char *path_of(const char *name);
bool exists(const char *name);

/*
 * The syncs and renames of the test's thread. No sync reaches the disk. `steps` gets 'f' for the sync of a file, 'd'
 * for that of a directory, and 'r' for a rename.
 */
struct disk {
    char steps[64];
    unsigned count;
    unsigned failing_step; /* from 1; 0: none */
    int failure;           /* its errno */
};

extern _Thread_local struct disk disk;

/* The tests of each file. They return the number of failures. */
int run_applier_tests(void);
int run_backup_tests(void);
int run_command_tests(void);
int run_failure_tests(void);
int run_file_tests(void);
int run_healing_tests(void);
int run_image_tests(void);
int run_monitoring_tests(void);
int run_peer_tests(void);
int run_read_tests(void);
int run_space_tests(void);
int run_submission_tests(void);

#endif
