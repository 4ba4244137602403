#!/bin/bash
# other_cpus.sh TEST_CRC: the sums work on CPUs that have only one of SSE 4.2 and PCLMUL, or neither.
set -eu
cd "$(dirname "$0")/../../.."
if grep -rnE '\b(crc64_[a-z]+_(refl|norm)|crc32_(ieee|gzip_refl)|crc16_t10dif)\(' engine service network fs tools |
    grep -v '^service/base/crc.h:'; then
    echo "FAILED: these calls must go through service/base/crc.h" >&2
    exit 1
fi
if [ "$(uname -m)" != x86_64 ] || ! command -v qemu-x86_64 >/dev/null; then
    echo "skipped: needs x86-64 and qemu-x86_64" >&2
    exit 77
fi
for cpu in Nehalem qemu64,+pclmulqdq qemu64; do
    qemu-x86_64 -cpu $cpu "$1"
done
