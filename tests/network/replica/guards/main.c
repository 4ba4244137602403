/* The promises of one replica that matter only after a failure, a restart or a race. */
#include "rig.h"
#include "service/base/say.h"

int main(void)
{
    say_configure("error");
    int failures = run_command_tests() + run_failure_tests() + run_image_tests();
    failures += run_submission_tests() + run_read_tests() + run_applier_tests();
    failures += run_file_tests() + run_space_tests() + run_peer_tests();
    failures += run_healing_tests() + run_monitoring_tests() + run_backup_tests();
    return failures != 0;
}
