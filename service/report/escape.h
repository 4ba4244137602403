/* Include service/base/escape.h instead. */
#include "service/base/escape.h"
