#include "network/kafka/groups/brokers.h"

#include <stdlib.h>

#include "service/core/broker.h"

struct broker_list {
    struct kafka_broker *brokers;
    size_t count;
    size_t capacity;
    bool wants_coordinator;
};

enum walrus_code kafka_brokers_announce(const struct kafka_site *site, uint32_t lease_ms, uint64_t *epoch,
                                        struct walrus_error *error)
{
    char address[ADDRESS_MAX];
    address_join(site->self.host, (unsigned)site->self.port, address);
    return service_broker_announce(site->service, (uint64_t)site->self.id, address, lease_ms, epoch, error);
}

static int add_broker(const struct service_broker *broker, void *context)
{
    struct broker_list *list = context;
    if ((broker->epoch != 0 || !list->wants_coordinator) && list->count < list->capacity &&
        kafka_broker_parse(broker->node, broker->address, &list->brokers[list->count]))
        list->count++;
    return 0;
}

static void collect(struct service *service, struct broker_list *list)
{
    (void)service_broker_list(service, add_broker, list, READ_STALE, NULL);
}

static int compare_brokers(const void *left, const void *right)
{
    const struct kafka_broker *a = left;
    const struct kafka_broker *b = right;
    return (a->id > b->id) - (a->id < b->id);
}

size_t kafka_brokers_list(struct service *service, struct kafka_broker *brokers)
{
    struct broker_list list = {.brokers = brokers, .capacity = KAFKA_BROKERS_MAX};
    collect(service, &list);
    qsort(brokers, list.count, sizeof *brokers, compare_brokers);
    return list.count;
}

size_t kafka_brokers_count(struct service *service)
{
    struct kafka_broker brokers[KAFKA_BROKERS_MAX];
    return kafka_brokers_list(service, brokers);
}

bool kafka_brokers_coordinator(struct service *service, struct kafka_broker *coordinator)
{
    struct broker_list list = {.brokers = coordinator, .capacity = 1, .wants_coordinator = true};
    collect(service, &list);
    return list.count > 0;
}
