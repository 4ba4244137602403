#include "network/remote/protocol/revocations.h"

#include <walrus/walrus_broker.h>

static void put_name(const char *name, void *names)
{
    row_put_text(names, name);
}

/* The names are copied first, because the table is locked during a visit, and the log may sync. */
enum walrus_code revocations_store(struct client_sessions *table, struct walrus_log *log, struct walrus_error *error)
{
    struct buffer names = {0};
    sessions_list_revoked(table, put_name, &names);
    enum walrus_code code = names.failed ? service_fail_memory(error, "store the revoked credentials") : WALRUS_OK;
    for (struct wire_reader list = {names.bytes, names.length}; code == WALRUS_OK && list.left > 0;) {
        code = walrus_revocation_add(log, row_get_text(&list), error);
        if (code == WALRUS_E_INVALID) /* no credential has such a name */
            code = WALRUS_OK;
    }
    buffer_free(&names);
    return code;
}

struct loading {
    struct client_sessions *table;
    const struct session_effects *effects;
    enum walrus_code code;
    struct walrus_error *error;
};

static int revoke_name(const char *name, void *context)
{
    struct loading *loading = context;
    const struct session_command command = {SESSION_REVOKE, .text = name};
    if (!sessions_is_revoked(loading->table, name))
        loading->code = sessions_command(loading->table, &command, loading->effects, loading->error);
    return loading->code != WALRUS_OK;
}

enum walrus_code revocations_load(struct client_sessions *table, struct walrus_log *log,
                                  const struct session_effects *effects, struct walrus_error *error)
{
    struct loading loading = {table, effects, WALRUS_OK, error};
    enum walrus_code code = walrus_revocation_list(log, revoke_name, &loading, error);
    return code == WALRUS_OK ? loading.code : code;
}
