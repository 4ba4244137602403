/* network_missing.c - takes the place of network.c and remote.c in a build without network/. */
#include <stdlib.h>
#include <sysexits.h>

#include "fs/daemon/network.h"
#include "fs/daemon/network_options.h"
#include "fs/daemon/remote.h"
#include "service/base/say.h"
#include "service/net/log_url.h"

static const char *first_given(const struct fs_options *options, const char *const *names)
{
    while (*names != NULL && options_extra(options, *names) == NULL)
        names++;
    return *names;
}

static const char *network_option(const struct fs_options *options)
{
    const char *name = first_given(options, serve_option_names);
    return name != NULL ? name : first_given(options, remote_option_names);
}

static bool needs_network(const struct fs_options *options)
{
    return options->is_remote || network_option(options) != NULL;
}

static int refuse(const struct fs_options *options)
{
    if (options->is_remote)
        report("cannot mount %s: " NETWORK_MISSING, options->data_dir);
    else
        report("cannot use the option '%s': " NETWORK_MISSING, network_option(options));
    return EX_UNAVAILABLE;
}

const struct extension network_extension = {
    .name = "a TCP port", .options = serve_option_names, .is_enabled = needs_network, .check_build = refuse};
const struct extension remote_extension = {
    .name = "a remote log", .options = remote_option_names, .is_enabled = needs_network, .check_build = refuse};

/* Only a remote mount makes these calls, and refuse() lets none start. */

bool remote_is_healthy(struct server *server, struct buffer *problem)
{
    (void)server, (void)problem;
    abort();
}

enum walrus_code remote_check_nodes(struct server *server, struct walrus_error *error)
{
    (void)server, (void)error;
    abort();
}

void remote_save(struct handover *state)
{
    (void)state;
    abort();
}

enum walrus_code remote_take_over(struct server *server, const struct remote_takeover *takeover,
                                  struct walrus_error *error)
{
    (void)server, (void)takeover, (void)error;
    abort();
}
