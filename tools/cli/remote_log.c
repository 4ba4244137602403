#include "tools/cli/remote_log.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "service/net/credential.h"
#include "network/remote/client/client.h"
#include "network/remote/router/remote_router.h"

/* After a signal to stop, a command still needs a moment to acknowledge what it has finished. */
#define STOP_GRACE_MS 2000

static const char *credential_path;
static const char *timeout_text;
static int (*pending_stop)(void);
static bool gives_up_early;
static _Atomic bool has_outage;
/* They last as long as the process, which uses two logs at most. */
static struct {
    const char *path;
    struct link_key *key;
} loaded[2];

void remote_log_set_credential(const char *path)
{
    credential_path = path;
}

void remote_log_set_timeout(const char *text)
{
    timeout_text = text;
}

static const char *option_or_variable(const char *option, const char *variable)
{
    const char *text = option != NULL ? option : getenv(variable);
    return text != NULL && text[0] != '\0' ? text : NULL;
}

const char *remote_log_credential(void)
{
    return option_or_variable(credential_path, "WALRUS_CREDENTIAL");
}

enum url_suspicion remote_log_suspicion(void)
{
    if (remote_log_credential() == NULL)
        return SUSPECT_LOG;
    return credential_path != NULL ? SUSPECT_TYPED_CREDENTIAL : SUSPECT_SET_CREDENTIAL;
}

const char *remote_log_timeout(void)
{
    return option_or_variable(timeout_text, "WALRUS_REMOTE_TIMEOUT");
}

void remote_log_give_up_early(void)
{
    gives_up_early = true;
}

bool remote_log_has_outage(void)
{
    return has_outage;
}

/* One shard that is down leaves the others to work. */
static void note_outage(void *, uint64_t shard, uint64_t since_ns, const char *)
{
    if (shard == 0)
        has_outage = since_ns != 0;
}

static int gives_up(void *context, uint64_t waited_ms, bool is_connected)
{
    (void)context;
    if (gives_up_early && has_outage && !is_connected)
        return EHOSTUNREACH;
    return pending_stop() != 0 && (!is_connected || waited_ms > STOP_GRACE_MS) ? EINTR : 0;
}

enum walrus_code remote_log_open(const struct walrus_options *options, int (*stop_signal)(void), struct service **log,
                                 struct walrus_error *error)
{
    const char *timeout = remote_log_timeout();
    struct walrus_error own;
    uint64_t timeout_ns = 0;
    enum walrus_code code = client_check_url(options->data_dir, error);
    if (code != WALRUS_OK)
        return code;
    if (options->instance_key != NULL && options->instance_key[0] != '\0')
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "a remote log has no instance key; leave out -k and unset WALRUS_INSTANCE_KEY");
    if (remote_log_credential() == NULL)
        return service_fail(error, WALRUS_E_INVALID, EINVAL,
                            "a remote log needs --credential FILE; create one with 'walrus credential create'");
    if (timeout != NULL && walrus_duration_parse(timeout, 1000000000, &timeout_ns, &own) != WALRUS_OK)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "--remote-timeout: %s", own.message);
    const size_t slot = loaded[0].key != NULL && strcmp(loaded[0].path, remote_log_credential()) != 0;
    loaded[slot].path = remote_log_credential();
    if (loaded[slot].key == NULL &&
        (code = credential_load(loaded[slot].path, NULL, &loaded[slot].key, error)) != WALRUS_OK)
        return code;
    pending_stop = stop_signal;
    const struct client_config config = {.url = options->data_dir,
                                         .key = loaded[slot].key,
                                         .timeout_ms = timeout_ns / 1000000 + (timeout_ns % 1000000 != 0),
                                         .gives_up = gives_up,
                                         .tell_outage = note_outage};
    has_outage = false;
    return service_open_client(&config, log, error);
}
