/* removals.c - `cluster remove` with shards, for a node that answers. lost_shards.c answers for the nodes. */
#include <errno.h>
#include <stdlib.h>

#include "network/cluster/node/node_requests.h"
#include "network/cluster/placement/layout.h"
#include "tests/simulation/situations/situations.h"

#define LEAVER 3

static struct service_offer removal;

REPLACE(enum walrus_code, service_offer, struct service *service, const struct service_offer *offer,
        struct walrus_error *error)
{
    if (!situation_is_running())
        return REAL(service_offer)(service, offer, error);
    if (strcmp(offer->name, CLUSTER_REMOVE_REQUEST) == 0)
        removal = *offer;
    return WALRUS_OK;
}

/* A removal without a drain begins with this call. */
REPLACE(enum walrus_code, layout_read, struct service *directory, bool is_current, struct layout *layout,
        struct walrus_error *error)
{
    if (!situation_is_running())
        return REAL(layout_read)(directory, is_current, layout, error);
    return service_fail(error, WALRUS_E_IO, EIO, "the directory is unavailable");
}

/* The balancer lists a node some time after its join, and then gives it copies unless it is leaving. */
void situations_of_removals(void)
{
    struct cluster_node *asker = situation_asker();
    struct layout *layout = situation_layout();
    struct service_reply reply = {0};
    struct walrus_error error;
    *layout = (struct layout){.is_ready = true, .copies = 1 + (unsigned)sim_below(LEAVER)};
    for (unsigned count = sim_percent(50) ? LEAVER : LEAVER - 1; layout->node_count < count; layout->node_count++)
        layout->nodes[layout->node_count] = (struct layout_node){.id = layout->node_count + 1};
    for (unsigned i = 0; i < LEAVER; i++)
        asker->directory->view.members[i] = (struct member){.id = i + 1};
    asker->directory->view.member_count = LEAVER;
    (void)node_requests_offer(asker, &error);
    const enum walrus_code code = removal.handle(&(struct walrus_slice){"3", 1}, &reply, removal.context, &error);
    const struct layout_node *leaver = layout_find_node(layout, LEAVER);
    free(reply.data);
    RULE((code == WALRUS_OK) == (layout->copies < LEAVER),
         "a node that answers is drained if the others can take the copies, also before the layout lists it");
    RULE(code != WALRUS_OK || (leaver != NULL && leaver->duty == DUTY_LEAVING && layout->node_count == LEAVER),
         "the layout lists a node that is being removed once, as leaving");
}
