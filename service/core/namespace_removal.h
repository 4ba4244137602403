/* namespace_removal.h - removes a namespace that looks empty, because listings leave out walrus's own topics. */
#ifndef WALRUS_SERVICE_NAMESPACE_REMOVAL_H
#define WALRUS_SERVICE_NAMESPACE_REMOVAL_H

#include "service/core/service.h"

/*
 * As service_namespace_remove(). If the namespace has only such topics (own_topic.h), it first moves them into undo.
 * Unless `uid` is 0, that user must own them or the namespace.
 */
[[nodiscard]] enum walrus_code namespace_remove_with_own_topics(struct service *service, const char *name, uint32_t uid,
                                                                struct walrus_error *error);

#endif
