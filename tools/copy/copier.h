/* copier.h - the state of `walrus copy`. See docs/internals/copy.md. */
#ifndef WALRUS_TOOLS_COPIER_H
#define WALRUS_TOOLS_COPIER_H

#include <stdatomic.h>
#include <uthash.h>

#include "service/core/broker.h"
#include "tools/cli/cli.h"
#include "tools/copy/copy_place.h"

#define COPY_COMMITS_MAX 256U

/* The topics that have had a name, oldest first. It owns their names. */
struct holder_list {
    struct walrus_name_holder *items;
    size_t count, capacity;
    bool has_failed;
};

/* One name of the source, and its topic in the target. */
struct route {
    struct copier *copier;
    UT_hash_handle hh;

    /* From the last scan. */
    uint64_t scan;
    uint64_t listed_id;
    struct walrus_attributes attributes; /* of the topic, with only the permissions that its directories leave */
    bool has_new_mode;
    bool is_rotation;    /* its entries are copied under another name */
    uint64_t decides_ms; /* until then it only may be a rotation; 0: that is decided */

    /* The source. */
    struct service_topic *from; /* one of the name's topics, or NULL */
    struct walrus_topic_info *info;
    struct service_watch *watch;
    uint64_t seen_id; /* the topic and its end, if the last visit has left nothing to do or to expect elsewhere */
    uint64_t seen_sequence;
    uint16_t change_bits[COPY_MARKS_MAX]; /* of the name's last topics (log_changes.h), or 0 */
    uint64_t begun_id;                    /* the topic that copy_lag_begin() has seen, and its cursor then */
    uint64_t begun_sequence;

    /* The target. */
    struct service_topic *to; /* or NULL */
    uint64_t to_id;
    uint64_t version; /* and `copied`: as in struct walrus_copy_place */
    uint64_t copied;
    bool is_open;
    bool is_inherited; /* the place is that of a topic which has had the target's name before */
    bool has_place;    /* it has been read since the logs were opened */
    struct copy_place place;

    _Atomic bool is_due;
    bool is_behind;    /* the last visit has left entries for the next round */
    bool is_unsettled; /* the target may not be durable, and the group's cursor is behind */
    uint64_t settled_ms;
    uint64_t found_ms;
    uint64_t looked_ms;
    uint64_t used_ms;
    uint64_t resumes_ms; /* after a failure */
    uint32_t told;       /* a checksum of the last failure that was printed */
    char name[];
};

struct copier {
    struct cli *cli;
    const char *into; /* "" or a directory */
    bool follows;
    bool packs;       /* the target is on another machine */
    bool keeps_owner; /* both logs are on this machine, and root runs the command */
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    struct service *source;
    struct service *target;
    int wake_fd;

    struct route *routes;
    uint64_t scan; /* counts them */
    uint64_t checks;
    size_t open_count; /* of the routes with `from` */
    bool has_undecided;
    bool has_left_out; /* a directory that the user may not list */
    uint64_t copied_entries;
    uint64_t missed_entries;
    uint64_t damaged_entries;

    /* For copy_lag.h. */
    struct service_commit commits[COPY_COMMITS_MAX];
    bool closes_after_commit[COPY_COMMITS_MAX];
    size_t commit_count;
    bool has_told_of_group;

    /* For one route at a time. */
    struct holder_list holders;
    struct walrus_entries entries;
    struct copy_load loads[2]; /* one is sent while the other is filled */
};

/* Fills the list anew. It is empty if no topic has or has had the name. */
enum walrus_code holder_list_read(struct holder_list *list, struct service *log, const char *name,
                                  struct walrus_error *error);
void holder_list_free(struct holder_list *list);

#endif
