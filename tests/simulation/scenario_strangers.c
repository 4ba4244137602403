#include "tests/simulation/simulation.h"

const struct scenario strangers_scenario = {.name = "strangers"};
