/* A runner frees the first shard's replica as soon as nobody has borrowed it, for example after a removal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "network/cluster/shards/conversion.h"

static struct cluster_node node;
static struct replica first;
static bool is_borrowed;

static void use_first(void)
{
    function_called();
    assert_true(is_borrowed);
}

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
__typeof__(peer_port_borrow) __wrap_peer_port_borrow;
__typeof__(peer_port_return) __wrap_peer_port_return;
__typeof__(outbox_has_begun) __wrap_outbox_has_begun;
__typeof__(replicated_command) __wrap_replicated_command;

struct replica *__wrap_peer_port_borrow(struct peer_port *port, uint64_t shard_id, struct peer_visit *visit)
{
    (void)port, (void)shard_id, (void)visit;
    is_borrowed = true;
    return &first;
}

void __wrap_peer_port_return(struct peer_port *port, struct peer_visit *visit)
{
    (void)port, (void)visit;
    is_borrowed = false;
}

bool __wrap_outbox_has_begun(struct outbox *outbox)
{
    (void)outbox;
    use_first();
    return true;
}

enum walrus_code __wrap_replicated_command(struct service *service, enum command_type type, const void *body,
                                           size_t size, struct walrus_error *error)
{
    (void)service, (void)type, (void)body, (void)size, (void)error;
    use_first();
    return WALRUS_E_TIMED_OUT;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A test that fails leaves a mutex locked. */
static int set_up(void **state)
{
    (void)state;
    memset(&node, 0, sizeof node);
    return 0;
}

static void a_step_keeps_the_first_shard_open(void **state)
{
    (void)state;
    expect_function_call(use_first);
    conversion_step(&node);
    assert_false(is_borrowed);
}

static void a_request_keeps_the_first_shard_open(void **state)
{
    struct walrus_error error;
    (void)state;
    expect_function_call(use_first);
    assert_int_equal(conversion_begin(&node, 2, 1, &error), WALRUS_E_TIMED_OUT);
    assert_false(is_borrowed);
}

static void a_removed_node_does_not_open_the_directory_again(void **state)
{
    static struct replica directory;
    (void)state;
    first.state.phase = directory.state.phase = PHASE_FAILED;
    node.directory = &directory;
    node.has_left_directory = true;
    expect_function_call(use_first);
    conversion_step(&node);
    assert_ptr_equal(node.directory, &directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_step_keeps_the_first_shard_open, set_up),
        cmocka_unit_test_setup(a_request_keeps_the_first_shard_open, set_up),
        cmocka_unit_test_setup(a_removed_node_does_not_open_the_directory_again, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
