#include "network/cluster/machine/rename.h"

#include <errno.h>

#include "service/core/local.h"
#include "service/core/rows.h"

void rename_encode(const struct renaming *renaming, struct buffer *body)
{
    wire_put_number(body, renaming->id);
    wire_put_number(body, renaming->ticket);
    row_put_text(body, renaming->name);
    row_put_text(body, renaming->new_name);
}

static enum walrus_code apply(const struct rename_site *site, struct mutation mutation, struct walrus_error *error)
{
    mutation.stamp = site->stamp;
    mutation.result.error = error;
    return mutation_apply(site->service, &mutation);
}

static enum walrus_code unlink_and_restore(const struct rename_site *site, const struct renaming *renaming,
                                           struct walrus_error *error)
{
    struct mutation restore = {MUTATION_TOPIC_RESTORE, .id = renaming->id, .other_name = renaming->new_name};
    enum walrus_code code = apply(site, (struct mutation){MUTATION_TOPIC_UNLINK, .name = renaming->name}, error);
    if (code != WALRUS_OK)
        return code;
    code = apply(site, restore, error);
    if (code == WALRUS_OK || mutation_failed_locally(code))
        return code;
    restore.other_name = renaming->name;
    enum walrus_code undone = apply(site, restore, error);
    return undone != WALRUS_OK ? undone : code;
}

/* With undo on, a replica keeps every unlinked topic, whatever the limits. */
static enum walrus_code rename_with_undo(const struct rename_site *site, const struct renaming *renaming,
                                         struct walrus_error *error)
{
    const struct walrus_undo_settings on = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
    struct walrus_log *log = site->service->log;
    struct walrus_undo_info before;
    enum walrus_code code = walrus_undo_info(log, &before, error);
    const bool is_off = code == WALRUS_OK && (before.settings.time_ms == 0 || before.settings.bytes == 0);
    if (is_off)
        code = walrus_undo_configure(log, &on, error);
    if (code == WALRUS_OK)
        code = unlink_and_restore(site, renaming, error);
    if (!is_off || mutation_failed_locally(code))
        return code;
    enum walrus_code undone = walrus_undo_configure(log, &before.settings, error);
    return undone != WALRUS_OK ? undone : code;
}

enum walrus_code rename_apply(const struct rename_site *site, const uint8_t *body, size_t size,
                              struct walrus_error *error)
{
    struct wire_reader from = {.at = body, .left = size};
    struct walrus_node node;
    struct renaming renaming;
    renaming.id = wire_number(&from);
    renaming.ticket = wire_number(&from);
    renaming.name = row_get_text(&from);
    renaming.new_name = row_get_text(&from);
    if (from.failed)
        return service_fail(error, WALRUS_E_INVALID, EINVAL, "a renaming is malformed");
    const struct mutation restore = {MUTATION_TOPIC_RESTORE, .other_name = renaming.new_name, .ticket = renaming.ticket,
                                     .result.error = error};
    enum walrus_code code = walrus_lookup(site->service->log, renaming.name, &node, error);
    if (code == WALRUS_OK && node.id != renaming.id)
        return service_fail(error, WALRUS_E_DELETED, ESTALE, "topic '%s' was deleted", renaming.name);
    if (code == WALRUS_OK)
        code = fence_check(site->fence, site->service->log, &restore);
    if (code != WALRUS_OK)
        return code;
    return rename_with_undo(site, &renaming, error);
}
