/* Runs the conformance tests against each back end. */
#include "conformance.h"
#include "queued_backend.h"
#include "service/request/connection.h"
#include "service/control/control_server.h"
#include "service/control/socket_backend.h"
#include "service/core/backend.h"

#include "cases.h"

static struct service *served;
static struct control_server server;

static struct service *open_local(const struct walrus_options *options)
{
    struct service *opened = NULL;
    OK(service_open_local(options, &opened, &error));
    return opened;
}

static void close_plainly(struct service *opened)
{
    OK(service_close(opened, &error));
}

static struct service *connect_to(struct service *holder, const struct walrus_options *options)
{
    struct service *opened = NULL;
    served = holder;
    assert_int_equal(control_server_start(&server, served, options->data_dir, false), 0);
    OK(service_open(options, &opened, &error));
    assert_true(service_is_remote(opened));
    return opened;
}

static struct service *open_remote(const struct walrus_options *options)
{
    return connect_to(open_local(options), options);
}

static struct service *open_remote_queued(const struct walrus_options *options)
{
    return connect_to(queued_backend_open(options), options);
}

static void close_remote(struct service *opened)
{
    assert_false(service_is_cut_off(opened));
    close_plainly(opened);
    control_server_stop(&server);
    close_plainly(served);
}

static struct service *served_service(void)
{
    return served;
}

int main(void)
{
    static const struct conformance_backend backends[] = {
        {"local", open_local, close_plainly, NULL},
        {"remote", open_remote, close_remote, served_service},
        {"queued", queued_backend_open, close_plainly, NULL},
        {"remote to queued", open_remote_queued, close_remote, served_service},
    };
    int failed = 0;
    for (size_t i = 0; i < sizeof backends / sizeof backends[0]; i++)
        failed += conformance_run(&backends[i]);
    return failed != 0;
}
