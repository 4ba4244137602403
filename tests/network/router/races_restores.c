/* Shard 1 comes back from an old copy. What the lost shard had given out or retired must not come into use again. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "races.h"
#include "service/base/clock.h"
#include "network/cluster/machine/rename.h"
#include "network/cluster/shards/backup_points.h"
#include "network/cluster/shards/directory.h"
#include "network/cluster/shards/reconciler.h"
#include "network/cluster/shards/restored_part.h"
#include "network/cluster/runner/reconciler_rounds.h"
#include "service/core/backup.h"

#define LOST_TOPICS 8
#define REVOKED_COUNT 3

static uint64_t lost_id; /* the highest one */

static uint64_t create_topic(struct lagging_node *node, const char *name)
{
    struct walrus_node made;
    lagging_choose_shard(node, 1);
    assert_true(put_letter(node, name, 'x'));
    OK(service_lookup(node->router, name, &made, &error));
    return made.id;
}

static void set_up_lost_topics(void)
{
    for (char name[] = "a"; name[0] < 'a' + LOST_TOPICS; name[0]++)
        lost_id = create_topic(far, name);
    lagging_set_back(1);
}

static void run_round(struct lagging_node *node)
{
    const uint64_t generation_ids[2] = {0, 7};
    uint64_t old_ticket = 0;
    struct walrus_error ignored;
    (void)reconciler_run_round(&node->node, &node->copies[1].replica, generation_ids, &old_ticket, &ignored);
}

/* Open handles and inode numbers still have the lost ids. */
static void judge_ids(void)
{
    run_round(near);
    assert_true(create_topic(near, "new") > lost_id);
}

void test_a_recovered_shard_gives_no_id_again(void **state)
{
    (void)state;
    race_run((struct race){MISHAP_ANY & ~MISHAP_PAUSE, set_up_lost_topics, run_round, do_nothing, judge_ids});
}

/* The second recovery is from a copy that lacks the first one. */
void test_a_second_recovery_gives_no_id_again(void **state)
{
    struct walrus_node made;
    (void)state;
    OK(restored_part_skip_ids(&far->node, &far->copies[2].replica, &error));
    assert_true(put_letter(far, "lost", 'x'));
    OK(service_lookup(far->router, "lost", &made, &error));
    lost_id = made.id;
    lagging_set_back(2);

    OK(restored_part_skip_ids(&near->node, &near->copies[2].replica, &error));
    lagging_choose_shard(near, 2);
    assert_true(put_letter(near, "new", 'x'));
    OK(service_lookup(near->router, "new", &made, &error));
    assert_in_range(made.id, lost_id + LOST_TOPICS, ((uint64_t)2 << SHARD_ID_BITS) - 1);
}

void test_a_restored_shard_refuses_retired_tickets(void **state)
{
    struct assignment retired;
    (void)state;
    OK(directory_settle(&far->node, &(struct assignment_wish){"a", 1}, &retired, &error));
    OK(directory_retire(copy_of(far, DIRECTORY_SHARD), copy_of(far, 1), "a", retired.ticket, NULL, &error));
    assert_true(put_letter(far, "a", 'x'));
    lagging_set_back(1);

    struct mutation delayed = {MUTATION_NAMESPACE_CREATE, .name = "a", .ticket = retired.ticket};
    OK(restored_part_raise_floor(&near->node, &near->copies[1].replica, &error));
    FAILS(WALRUS_E_DELETED, service_submit(copy_of(near, 1), &delayed, &error));
    (void)create_topic(near, "new");
}

/* ---- revoked credentials ---- */

static const char *const revoked_names[REVOKED_COUNT] = {"ann", "bob", "eve"};
static int commands_before_timeout;
static bool applies_despite_timeout;

STAND_IN(enum walrus_code, replicated_command, struct service *own, enum command_type type, const void *body,
         size_t size, struct walrus_error *cause)
{
    struct lagging_copy *copy = own->own;
    struct session_command command;
    if (type == COMMAND_RENAME) { /* reaches only this copy */
        const struct rename_site site = {own, &copy->replica.machine.fence, {.time_ns = realtime_ns()}};
        return rename_apply(&site, body, size, cause);
    }

    const bool times_out = commands_before_timeout-- == 0;
    assert_int_equal(type, COMMAND_CLIENTS);
    assert_true(session_command_decode(body, size, &command));
    if (!times_out || applies_despite_timeout)
        OK(sessions_command(&copy->replica.machine.clients, &command, &(struct session_effects){0}, &error));
    return times_out ? service_fail(cause, WALRUS_E_TIMED_OUT, ETIMEDOUT, "the shard has no majority") : WALRUS_OK;
}

static void write_revoked_names(const char *folder)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/" BACKUP_REVOKED_FILE, folder);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    for (size_t i = 0; i < REVOKED_COUNT; i++)
        assert_true(fprintf(file, "%s\n", revoked_names[i]) > 0);
    assert_int_equal(fclose(file), 0);
}

/* The names go from the backup to the directory, and from there to a shard. Each step times out once. */
static void restore_revocations(int failing_command)
{
    struct replica *directory = &near->copies[DIRECTORY_SHARD].replica;
    struct replica *shard = &near->copies[1].replica;
    char folder[] = "/tmp/walrus-revoked-XXXXXX";
    assert_non_null(mkdtemp(folder));
    write_revoked_names(folder);
    sessions_init(&directory->machine.clients);
    sessions_init(&shard->machine.clients);

    commands_before_timeout = failing_command;
    FAILS(WALRUS_E_TIMED_OUT, backup_points_revoke_again(directory, folder, &error));
    OK(backup_points_revoke_again(directory, folder, &error));
    assert_int_equal(rmdir(folder), 0); /* the list is gone */

    commands_before_timeout = failing_command;
    FAILS(WALRUS_E_TIMED_OUT, reconciler_copy_revocations(directory, shard, &error));
    OK(reconciler_copy_revocations(directory, shard, &error));

    for (size_t i = 0; i < REVOKED_COUNT; i++) {
        assert_true(sessions_is_revoked(&directory->machine.clients, revoked_names[i]));
        assert_true(sessions_is_revoked(&shard->machine.clients, revoked_names[i]));
    }
    sessions_fini(&directory->machine.clients);
    sessions_fini(&shard->machine.clients);
}

void test_restored_revocations_outlast_a_timeout(void **state)
{
    (void)state;
    for (int failing_command = 0; failing_command < REVOKED_COUNT; failing_command++) {
        applies_despite_timeout = false;
        restore_revocations(failing_command);
        applies_despite_timeout = true;
        restore_revocations(failing_command);
    }
}
