/* topic_names.h - the sorted names of a log's topics, in which a partitioned topic is one name. */
#ifndef WALRUS_SERVICE_TOPIC_NAMES_H
#define WALRUS_SERVICE_TOPIC_NAMES_H

#include "service/core/service.h"

/* Sorted. Given back with topic_names_free(), also after a failure. */
struct topic_names {
    const char *name_space; /* whose topics these are; NULL: all */
    const char *beginning;  /* of the names that are wanted; NULL: any */
    char **names;
    size_t count;
    size_t capacity;
    bool out_of_memory;
    char **partitioned; /* those of `names` that are partitioned topics, sorted too */
    size_t partitioned_count;
    bool *has_left_out; /* if the caller sets this, a walk passes over a topic with a partition that is out of reach */
};

/* A partitioned topic is one name. Its partitions are listed only if it is the `name_space`. */
enum walrus_code topic_names_list(struct service *log, const char *name_space, struct topic_names *names,
                                  struct walrus_error *error);
/*
 * Adds the names that open the deleted rotated topics in which a group has entries left, and sorts. No listing has
 * them, but they are a part of that group's lag. They are left out if the caller may not list deleted topics.
 */
void topic_names_add_unfinished(struct service *log, enum read_mode mode, struct topic_names *names);
/* Those that begin so, from the catalogue alone: at once, and whoever has the log open. See walrus_inspect_names(). */
enum walrus_code topic_names_read(const struct walrus_options *options, const char *beginning,
                                  struct topic_names *names, struct walrus_error *error);
/* Appends the name if it is in the `name_space`, and does not sort. Not 0 when out of memory. */
int topic_names_add(struct topic_names *names, const char *name);
bool topic_names_is_partitioned(const struct topic_names *names, size_t i);
void topic_names_free(struct topic_names *names);
/* True if the topic is below `name_space`, or is that name itself. NULL matches all. */
bool topic_is_in(const char *name, const char *name_space);
/* True if the topic is known to be a rotation. `base` is then the name that it has left. */
bool topic_is_rotation(struct service *log, enum read_mode mode, const char *name, char base[WALRUS_NAME_MAX + 1]);
enum walrus_code topics_no_memory(struct walrus_error *error);

#endif
