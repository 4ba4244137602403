#!/bin/bash
# A hundred thousand opens, and as many at once as a process may have, leave no descriptors in the daemon.
# shellcheck disable=SC2119,SC2317 # lib.sh calls functions by name
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
start

descriptors() { find "/proc/$(serving_process)/fd" -mindepth 1 | wc -l; }
has_released() { [ "$(descriptors)" -le $((before + 4)) ]; }

seq 10 >>"$MNT/t"
before=$(descriptors)
python3 - "$MNT/t" <<'PYTHON' || fail "opens"
import os, resource, sys
topic = sys.argv[1]
for i in range(100000):
    os.close(os.open(topic, os.O_RDONLY))
soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 20000), hard))
held = []
try:
    while len(held) < 19000:
        held.append(os.open(topic, os.O_RDONLY))
except OSError:
    pass
assert len(held) > 500, len(held)
assert os.read(held[-1], 100).startswith(b"1\n2\n")
fd = os.open(topic, os.O_WRONLY | os.O_APPEND)
os.write(fd, b"beside them\n")
PYTHON
expect "an append beside many opens" "beside them" "$(tail -n 1 "$MNT/t")"
holds_in_time has_released || fail "descriptors left: $before before, $(descriptors) now"
finish
