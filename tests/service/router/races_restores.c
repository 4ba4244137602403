/* Shard 1 comes back from an old copy. What the lost shard had given out or retired must not come into use again. */
#include "races.h"
#include "service/cluster/shards/directory.h"
#include "service/cluster/shards/restored_part.h"
#include "service/cluster/steward/janitor_rounds.h"

#define LOST_TOPICS 8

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
    (void)janitor_run_round(&node->node, &node->copies[1].replica, generation_ids, &old_ticket, &ignored);
}

static void do_nothing(struct lagging_node *node)
{
    (void)node;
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
