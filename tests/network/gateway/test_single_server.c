/* The parts of a gateway that need only a local log: its session file, and its checks of access. */
#include "tests/network/gateway/single_server.h"

int main(void)
{
    return run_intent_tests() + run_reply_tests() + run_disk_tests() + run_access_tests();
}
