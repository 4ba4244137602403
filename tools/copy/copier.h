/* copier.h - the state of `walrus copy`. See docs/internals/copy.md. */
#ifndef WALRUS_TOOLS_COPIER_H
#define WALRUS_TOOLS_COPIER_H

#include <stdatomic.h>
#include <uthash.h>

#include "service/core/broker.h"
#include "tools/cli/cli.h"
#include "tools/copy/copy_place.h"
#include "tools/feed/feed.h"

#define COPY_COMMITS_MAX 256U

constexpr unsigned COPY_LOADS_PER_VISIT = 16; /* so that one backlog does not hold up the other routes */

/* A topic of the source that can still be restored. */
struct deleted_topic {
    UT_hash_handle hh;
    uint64_t listing; /* that has shown it last */
    uint64_t deleted_ns;
    /* Its name opens it. It is finished if it is no rotation and the copy's group has no cursor there. */
    struct walrus_name_holder row;
    char *base; /* the name under which it is copied: its own, or that of which it is a rotation */
    char name[];
};

/* What the target's record (copy_record.h) has for an argument. */
struct copy_argument {
    /* For files, when their copy has first started. For topics, the archives from before this time are dealt with. */
    uint64_t since_ns;
    bool is_new;  /* the record has no time */
    bool is_file; /* it names one that exists, whose own place shows whether this is the first start */
};

/* One name of the source, or one plain log, and its topic in the target. */
struct route {
    struct copier *copier;
    UT_hash_handle hh;
    struct file_log *file; /* null for a topic */

    /* From the last scan. */
    uint64_t scan;
    uint64_t listed_id;
    uint64_t created_ns; /* of that topic; 0 through a mount */
    unsigned argument;
    bool is_named;                   /* by that argument itself */
    struct walrus_attributes listed; /* of the topic */
    struct walrus_attributes above;  /* of its directory, with only the permissions that those above leave */
    bool has_new_mode;
    bool is_rotation;     /* its entries are copied under another name */
    uint64_t left_out_id; /* of a topic that the last visit has left out, and has said so */

    /* The source. */
    struct service_topic *from; /* one of the name's topics, or NULL */
    struct walrus_topic_info *info;
    struct service_watch *watch;
    uint64_t seen_id; /* the topic and its end, if the last visit has left nothing to do or to expect elsewhere */
    uint64_t seen_sequence;
    uint16_t change_bits[COPY_MARKS_MAX]; /* of the name's last topics (log_changes.h), or 0 */
    uint64_t begun_id;                    /* the topic that copy_lag_begin() has seen, and its cursor then */
    uint64_t begun_sequence;
    uint64_t listing; /* of the deleted topics, that the route has asked for */

    /* The target. A visit sets the first three before it opens that. */
    uint64_t origin;
    struct walrus_attributes attributes; /* that the source has */
    enum walrus_framing framing;
    struct service_topic *to; /* or NULL */
    uint64_t to_id;
    uint64_t version; /* and `copied`: as in struct walrus_copy_place */
    uint64_t copied;
    bool is_open;
    bool takes_logged_times;
    bool is_inherited; /* the place is that of a topic which has had the target's name before */
    bool has_place;    /* it has been read since the logs were opened */
    struct copy_place place;

    _Atomic bool is_due;
    bool is_behind;    /* the last visit has left entries for the next round */
    bool waits;        /* it has sent nothing, because the topic is left out or not ready */
    bool is_unsettled; /* the target may not be durable, and the group's cursor is behind */
    unsigned upsets;   /* attempts in a row to settle that have found the target at another place */
    uint64_t settled_ms;
    uint64_t found_ms;
    uint64_t looked_ms;
    uint64_t used_ms;
    uint64_t resumes_ms;     /* after a failure */
    uint32_t told;           /* a checksum of the last failure that was printed */
    enum copier_state state; /* after that failure */
    enum copier_state shown; /* by the source's cursors */
    char name[];
};

struct copier {
    struct cli *cli;
    const char *into; /* "" or a directory */
    bool follows;
    bool has_files; /* the source is not a log */
    bool is_pulled; /* the source is a server */
    bool from_end;
    bool keeps_arrival; /* lines get no logged times */
    uint64_t started_ns;
    struct buffer excluded; /* globs, as for name_is_excluded() */
    struct copy_argument *arguments;
    bool packs;       /* the target is on another machine */
    bool keeps_owner; /* both logs are on this machine, and root runs the command */
    char group[WALRUS_NAME_COMPONENT_MAX + 1];
    struct service *source;
    struct service *target;
    struct service_topic *record; /* in the target, or null */
    uint64_t record_end;          /* the sequence after our last entry there, or 0 */
    uint64_t target_id;           /* of its log, once the record is read */
    int wake_fd;
    int notify_fd;             /* for files, or -1 */
    struct file_source *files; /* see file_scan.h */
    struct told_message *told; /* see file_report.h */

    struct route *routes;
    uint64_t scan; /* counts them */
    uint64_t checks;
    struct deleted_topic *deleted;
    uint64_t listing;    /* counts those of the deleted topics */
    uint64_t archive_ns; /* the archives that visits have decided on are older */
    size_t open_count;   /* of the routes that keep their handles */
    bool lacks_handles;  /* a route could not keep its own */
    bool has_left_out;   /* a directory that the user may not list */
    bool has_found;      /* some file */
    bool has_missing;    /* an argument that does not exist */
    bool has_lost;       /* lines, of which the number is unknown */
    bool has_told_of_record;
    uint64_t copied_entries;
    uint64_t missed_entries;
    uint64_t damaged_entries;

    /* For copy_lag.h. */
    struct service_commit commits[COPY_COMMITS_MAX];
    bool closes_after_commit[COPY_COMMITS_MAX];
    size_t commit_count;
    bool has_told_of_group;

    /* For one route at a time. */
    struct feed *feed;           /* of the source */
    struct feed_holders holders; /* of its visit */
    struct walrus_entries entries;
    struct copy_load loads[2]; /* one is sent while the other is filled */
};

/* Finds or adds the route. Null without memory. */
struct route *copier_route(struct copier *copier, const char *name);

/* What has changed under a visit makes it start again, with this code. */
enum walrus_code copy_fail_changed(struct walrus_error *error);

/* The attributes of a name, less the permissions of those whom its directory keeps out. */
struct walrus_attributes attributes_within(struct walrus_attributes directory, struct walrus_attributes own);

#endif
