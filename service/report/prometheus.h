/*
 * prometheus.h - renders the tables of figures.h in the Prometheus text format, for the mount and the command line.
 */
#ifndef WALRUS_SERVICE_PROMETHEUS_H
#define WALRUS_SERVICE_PROMETHEUS_H

#include "service/core/service.h"
#include "service/base/buffer.h"

/* Adds the HELP and TYPE lines. The type is counter if the name ends in _total, and else gauge. */
void prometheus_add_head(struct buffer *text, const char *name, const char *help);

struct prometheus_options {
    const char *transport; /* a further label of walrus_info, or NULL */
    /* Says whether a topic, or a namespace with all that is in it, is reported. The root has the name "". NULL: all. */
    bool (*shows)(const struct walrus_node *node, const void *context);
    const void *context;
    enum read_mode mode;
};

/* Adds the metrics of the log, its topics and their groups. `options` may be NULL. May wait for I/O. */
enum walrus_code prometheus_add_all(struct buffer *text, struct service *service,
                                    const struct prometheus_options *options, struct walrus_error *error);

#endif
