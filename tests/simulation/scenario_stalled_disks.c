#include "tests/simulation/simulation.h"

const struct scenario stalled_disks_scenario = {.name = "stalled-disks"};
