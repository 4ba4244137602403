/* topic_trouble.h - why a topic needs attention. The status page, `walrus top` and the metrics all ask here. */
#ifndef WALRUS_SERVICE_TOPIC_TROUBLE_H
#define WALRUS_SERVICE_TOPIC_TROUBLE_H

#include "service/base/buffer.h"
#include "service/core/service.h"

/* The most urgent comes first. */
enum topic_trouble {
    TROUBLE_DAMAGED,
    TROUBLE_REFUSING,
    TROUBLE_MANY_IDS,
    TROUBLE_DEAD_LETTERS,
    TROUBLE_NO_WORKER,
    TROUBLE_SILENT, /* the record of a copy's source (service/core/copy.h) */
    TROUBLE_COUNT
};

/* All zero: the topic needs no attention. */
struct topic_troubles {
    bool has[TROUBLE_COUNT];
    bool is_rotation; /* of a topic that has no worker yet */
    int refusal_errno;
    uint64_t ids; /* of the fullest partition, because the limit applies to each */
    uint64_t letters;
    uint64_t heard_ns; /* when the source of such a record was last heard from; otherwise 0 */
};

/* Of a plain topic or a partition. */
struct topic_troubles topic_troubles_of(const struct service_topic_report *report);

/* Adds what applies if the topic is such a record. */
void topic_troubles_add_source(struct topic_troubles *troubles, const char *name,
                               const struct service_topic_report *report);

/* The directory of a record, or if it has none, the machine that it names, and then any argument. Returns `source`. */
const char *source_of_record(const char *name, char source[WALRUS_NAME_MAX + 1]);

void topic_troubles_merge(struct topic_troubles *sum, const struct topic_troubles *partition);

/* TROUBLE_COUNT if there is none. */
enum topic_trouble topic_troubles_worst(const struct topic_troubles *troubles);

const char *topic_trouble_name(enum topic_trouble trouble);

/* As queue_explain() and queue_advise(). The sentence continues the topic's name. */
void topic_trouble_explain(struct buffer *text, enum topic_trouble trouble, const struct topic_troubles *troubles);
void topic_trouble_advise(struct buffer *text, enum topic_trouble trouble, const struct topic_troubles *troubles,
                          const char *topic);

#endif
