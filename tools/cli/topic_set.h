/* topic_set.h - the open partitions of the topic that a command names. A plain topic is a set of one. */
#ifndef WALRUS_TOOLS_TOPIC_SET_H
#define WALRUS_TOOLS_TOPIC_SET_H

#include "service/consumer/name_list.h"
#include "tools/cli/format.h"

/* Zero-initialize it, and end it with topic_set_close(). */
struct topic_set {
    struct partitions found; /* its count is 0 while the set is closed */
    uint64_t found_ns;
    bool is_one_of_several; /* set by the caller: the command works on other topics too */
    struct service_topic *topics[PARTITIONS_MAX];

    /* Set by topic_set_learn(). */
    bool is_unique;
    enum walrus_framing framing;
    struct walrus_topic_info info; /* of the partition that was asked */
    uint64_t learnt_ns;
};

/* `flags` and `settings` are those of service_topic_open(), so WALRUS_CREATE creates a plain topic. */
enum walrus_code topic_set_open(struct topic_set *set, struct service *log, const char *name, unsigned flags,
                                const struct walrus_topic_settings *settings, struct walrus_error *error);
void topic_set_close(struct topic_set *set);

/* As name_list_open(), but the set stays closed if the topic is gone. */
[[nodiscard]] enum walrus_code topic_set_open_listed(struct topic_set *set, struct name_list *list, size_t index,
                                                     struct walrus_error *error);

/* Call it after filling `found` and the first topic in another way. */
void topic_set_note_found(struct topic_set *set);

/* Notices added partitions. Asks the log at most once a second. */
enum walrus_code topic_set_refresh(struct topic_set *set, struct walrus_error *error);

/* Opens set->topics[index] at its first use. It stays NULL if the partition is not created yet, which means empty. */
enum walrus_code topic_set_read(struct topic_set *set, uint32_t index, struct walrus_error *error);

/* The same, but a missing partition is created. */
enum walrus_code topic_set_write(struct topic_set *set, uint32_t index, struct walrus_error *error);

/* Reads the settings that a writer needs from this partition, at most once a second. All partitions have the same. */
enum walrus_code topic_set_learn(struct topic_set *set, uint32_t index, struct walrus_error *error);

/* Where to start a round over the partitions, so that short runs of a command do not all use partition 0. */
uint32_t topic_set_any(const struct topic_set *set);

/* One open partition, or a plain topic. */
struct topic_part {
    struct service *log;
    struct service_topic *topic;
    const char *name; /* of the whole topic */
    bool is_partition;
    bool is_one_of_several; /* of the whole topic */
    bool is_rotated;        /* it had the name that the user gave */
    uint32_t index;
};

/* Also makes the partition the subject of cli_note(). */
struct topic_part topic_set_part(const struct topic_set *set, uint32_t index);

struct entry_printer topic_part_printer(const struct topic_part *part, const struct cli *cli, const char *format,
                                        const struct walrus_topic_info *info);

/* Adds "partition" to the object of a partition, and returns the object. */
json_t *topic_part_json(const struct topic_part *part, json_t *object);

/* Prints why a topic cannot be opened, and returns the exit code. */
int topic_set_fail(const struct cli *cli, const struct walrus_error *error);

/* The part of cli_on_topic() that comes after opening the log. It opens and closes `set`. */
int topic_set_visit(struct topic_set *set, const struct cli *cli, struct service *log, const char *name,
                    int (*work)(const struct topic_part *part, void *args), void *args);

/*
 * Runs work() for each rotated topic of the name, oldest first. With a `group`, that is only where the group has
 * entries left. Sets `*is_last` if there was one and no topic has the name now. Returns an exit code, having printed
 * the reason.
 */
int topic_set_visit_rotated(const struct cli *cli, struct service *log, const char *name, const char *group,
                            int (*work)(const struct topic_part *part, void *args), void *args, bool *is_last);

/* As cli_on_topic() for the first argument, after those rotated topics. */
int cli_on_name(const struct cli *cli, const char *group, int (*work)(const struct topic_part *part, void *args),
                void *args);

/*
 * Opens the log, and runs work() for the topic or for each of its partitions until one fails. Returns an exit code,
 * having printed the reason.
 */
int cli_on_topic(const struct cli *cli, const char *name, int (*work)(const struct topic_part *part, void *args),
                 void *args);

#endif
