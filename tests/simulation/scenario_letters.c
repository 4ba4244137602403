#include "tests/simulation/simulation.h"

const struct scenario letters_scenario = {.name = "letters"};
