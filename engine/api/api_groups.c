/* api_groups.c - consumer groups by name. */
#include <walrus/walrus.h>

#include <string.h>

#include "api/api_check.h"
#include "api/api_consume.h"
#include "base/error.h"
#include "store/claims/backoff.h"
#include "store/consume/cursor_table.h"
#include "store/consume/schedule.h"
#include "store/state/log_state.h"

enum walrus_code api_check_group_name(const char *group, struct walrus_error *error)
{
    if (!group)
        return error_set(error, WALRUS_E_INVALID, 0, "'group' must not be NULL");
    switch (name_check_component(group, strlen(group))) {
    case NAME_OK:
        return WALRUS_OK;
    case NAME_TOO_LONG:
        return error_set(error, WALRUS_E_NAME_TOO_LONG, 0, "group name '%.40s...' is longer than %u bytes", group,
                         WALRUS_NAME_COMPONENT_MAX);
    default:
        return error_set(error, WALRUS_E_INVALID, 0,
                         "invalid group name '%s': it must not be empty, contain '/' or control characters, or start "
                         "with '.' or '@'",
                         group);
    }
}

static enum walrus_code check(const char *group, const struct walrus_consistency *consistency,
                              struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(group, error);
    return code == WALRUS_OK && consistency ? api_check_consistency(consistency, error) : code;
}

enum walrus_code walrus_group_create(struct walrus_log *log, const char *group,
                                     const struct walrus_consistency *consistency, struct walrus_error *error)
{
    enum walrus_code code = check(group, consistency, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? groups_create(log, group, consistency, false, error) : code;
}

enum walrus_code walrus_group_configure(struct walrus_log *log, const char *group,
                                        const struct walrus_consistency *consistency, struct walrus_error *error)
{
    enum walrus_code code = check(group, consistency, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? groups_configure(log, group, consistency, error) : code;
}

enum walrus_code walrus_group_set_queue(struct walrus_log *log, const char *group,
                                        const struct walrus_queue_settings *settings, struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(api_group_name(group), error);
    if (code == WALRUS_OK)
        code = api_check_queue(settings, error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? groups_set_queue(log, api_group_name(group), settings, error) : code;
}

enum walrus_code walrus_group_get_queue(struct walrus_log *log, const char *group,
                                        struct walrus_queue_settings *settings, struct walrus_error *error)
{
    if (!settings)
        return error_set(error, WALRUS_E_INVALID, 0, "'settings' must not be NULL");
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (!found)
        return group_not_found(api_group_name(group), error);
    group_queue_settings(log_groups(log), found, settings);
    group_release(found);
    return WALRUS_OK;
}

enum walrus_code walrus_group_set_backoff(struct walrus_log *log, const char *group, uint32_t backoff_ms,
                                          struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(api_group_name(group), error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? groups_set_backoff(log, api_group_name(group), backoff_ms, error) : code;
}

enum walrus_code walrus_group_get_backoff(struct walrus_log *log, const char *group, uint32_t *backoff_ms,
                                          struct walrus_error *error)
{
    if (!backoff_ms)
        return error_set(error, WALRUS_E_INVALID, 0, "'backoff_ms' must not be NULL");
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (!found)
        return group_not_found(api_group_name(group), error);
    *backoff_ms = atomic_load(&found->backoff_ms);
    group_release(found);
    return WALRUS_OK;
}

enum walrus_code walrus_group_set_ordered(struct walrus_log *log, const char *group, bool is_ordered,
                                          struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(api_group_name(group), error);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    if (code == WALRUS_OK && is_ordered && !log_schedules_jobs(log))
        code = error_set(error, WALRUS_E_VERSION, 0, "this replica cannot order a group yet; upgrade the cluster");
    if (code != WALRUS_OK)
        return code;
    code = groups_set_ordered(log, api_group_name(group), is_ordered, error);
    /* The setting is in force even if its sync has failed. */
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (found && !group_is_ordered(found)) {
        enum walrus_code ended = schedule_end_order(log, found, code == WALRUS_OK ? error : NULL);
        code = code == WALRUS_OK ? ended : code;
    }
    if (found)
        group_release(found);
    return code;
}

enum walrus_code walrus_group_get_ordered(struct walrus_log *log, const char *group, bool *is_ordered,
                                          struct walrus_error *error)
{
    if (!is_ordered)
        return error_set(error, WALRUS_E_INVALID, 0, "'is_ordered' must not be NULL");
    struct group *found = group_table_find(log_groups(log), api_group_name(group));
    if (!found)
        return group_not_found(api_group_name(group), error);
    *is_ordered = group_is_ordered(found);
    group_release(found);
    return WALRUS_OK;
}

uint32_t walrus_backoff_delay_ms(uint32_t backoff_ms, uint32_t deliveries, uint64_t seed)
{
    return backoff_delay_ms(backoff_ms, deliveries, seed);
}

enum walrus_code walrus_group_delete(struct walrus_log *log, const char *group, struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(group, error);
    if (code == WALRUS_OK && strcmp(group, DEFAULT_GROUP_NAME) == 0)
        return error_set(error, WALRUS_E_INVALID, 0, "cannot delete the group '%s'; delete its cursors instead",
                         DEFAULT_GROUP_NAME);
    if (code == WALRUS_OK)
        code = log_check_writable(log, error);
    return code == WALRUS_OK ? cursors_delete_group(log, group, error) : code;
}

enum walrus_code walrus_group_find(struct walrus_log *log, const char *group, struct walrus_group_info *info,
                                   struct walrus_error *error)
{
    enum walrus_code code = api_check_group_name(group, error);
    return code == WALRUS_OK ? groups_find(log, group, info, error) : code;
}

enum walrus_code walrus_group_list(struct walrus_log *log,
                                   int (*visit)(const struct walrus_group_info *group, void *context), void *context,
                                   struct walrus_error *error)
{
    if (!visit)
        return error_set(error, WALRUS_E_INVALID, 0, "'visit' must not be NULL");
    return groups_list(log, visit, context, error);
}
