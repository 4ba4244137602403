/* topic_report.h - walking over the topics of a log, and a topic's figures as JSON. */
#ifndef WALRUS_SERVICE_TOPIC_REPORT_H
#define WALRUS_SERVICE_TOPIC_REPORT_H

#include "service/report/json_value.h"
#include "service/report/topic_names.h"
#include "service/report/topic_trouble.h"

/*
 * What is to be told of a topic: its figures, and those of the groups that have a cursor on it.
 * For a partitioned topic, counts, sequences and offsets are sums, and the id and settings are those of partition 0.
 */
struct topic_report {
    struct walrus_topic_info info;
    struct walrus_space space;
    struct walrus_unique_info unique;
    struct topic_rules rules;
    struct topic_troubles troubles;
    uint32_t partitions; /* 0: a plain topic, or one partition */
    struct group_report {
        char name[WALRUS_NAME_COMPONENT_MAX + 1];
        struct walrus_cursor_info cursor; /* but for `group` */
        struct walrus_queue_info queue;
        struct walrus_backlog_info backlog;
        struct walrus_schedule_info schedule;
        struct walrus_activity_info activity;
        uint64_t ready_ns;
        uint64_t rotated_entries; /* of the lag, if a command has added that in the name's rotated topics */
        uint32_t running;         /* the deliveries that count for max-running */
        bool is_of_queue;
        bool is_limited;
        bool is_serial;
        bool has_letters;
        uint32_t copier_state;
        enum queue_condition condition;
        bool is_paused;
        struct topic_extent {
            uint64_t first_sequence;
            uint64_t entries;
            uint64_t bytes;
        } covered; /* while partitions are summed: of those in which the group has a cursor */
    } * groups;
    size_t group_count;
    size_t group_capacity;
    bool out_of_memory;
};

/* A visitor may keep the report: it sets `groups` to NULL. Something else than 0 ends the walk. */
typedef int topic_visitor(const char *name, struct topic_report *report, void *context);

/* Calls visit for each topic of the names that is still there, in their order. Memory does not grow with their number.
 */
enum walrus_code topic_reports_visit(struct service *log, const struct topic_names *names, topic_visitor *visit,
                                     void *context, struct walrus_error *error);

/* Of one topic. Given back with topic_report_free(), also after a failure. */
enum walrus_code topic_report_read(struct service *log, const char *name, struct topic_report *report,
                                   struct walrus_error *error);
void topic_report_free(struct topic_report *report);

/* The group that is furthest behind; NULL: no group has a cursor here. */
const struct group_report *topic_report_last(const struct topic_report *report);

/*
 * The entries that the group has consumed, apart from a constant. The difference between two reports means nothing
 * unless group_report_jumps() is the same in both.
 */
uint64_t group_report_consumed(const struct topic_report *topic, const struct group_report *group);
uint64_t group_report_jumps(const struct group_report *group);

/* The group's figures in the form that figures.h and queue_condition.h read. Its topic is NULL. */
struct service_cursor_report group_report_as_cursor(const struct group_report *group);

/* NULL when out of memory. */
json_t *topic_report_json(const char *name, const struct topic_report *report);

#endif
