/* copier.h - the state of `walrus copy`. One thread uses it, apart from the watches. See docs/internals/copy.md. */
#ifndef WALRUS_TOOLS_COPIER_H
#define WALRUS_TOOLS_COPIER_H

#include <stdatomic.h>
#include <uthash.h>

#include "tools/cli/cli.h"
#include "tools/copy/copy_place.h"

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
    bool is_rotation;                    /* its entries are copied under another name */

    /* The source. */
    struct service_topic *from; /* one of the name's topics, or NULL */
    struct walrus_topic_info *info;
    struct service_watch *watch;
    uint64_t seen_id; /* the topic and its end, if the last visit has left nothing to do or to expect elsewhere */
    uint64_t seen_sequence;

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
    bool has_told_of_group;
    uint64_t copied_entries;
    uint64_t missed_entries;
    uint64_t damaged_entries;

    /* For one route at a time. */
    struct holder_list holders;
    struct walrus_entries entries;
    struct copy_load load;
};

/* Fills the list anew. It is empty if no topic has or has had the name. */
enum walrus_code holder_list_read(struct holder_list *list, struct service *log, const char *name,
                                  struct walrus_error *error);
void holder_list_free(struct holder_list *list);

#endif
