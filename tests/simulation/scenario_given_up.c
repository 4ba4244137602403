#include "tests/simulation/simulation.h"

const struct scenario given_up_scenario = {.name = "given-up"};
