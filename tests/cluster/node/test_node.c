/* What a node decides for its replicas and its members. mock_node.h describes the rig. */
#include "service/base/say.h"
#include "tests/cluster/node/mock_node.h"

int main(void)
{
    say_configure("error");
    int failures = run_start_tests();
    failures += run_conversion_tests();
    failures += run_manager_tests();
    failures += run_runner_tests();
    failures += run_placement_tests();
    failures += run_request_tests();
    failures += run_stored_tests();
    return failures != 0;
}
