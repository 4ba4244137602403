/* Include service/base/say.h instead. */
#include "service/base/say.h"
