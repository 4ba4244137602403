#include "store/write/announce.h"

_Thread_local const struct walrus_announcer *announcer_in_use __attribute__((tls_model("initial-exec")));
