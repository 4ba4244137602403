#!/bin/bash
# Repeats the downloads of a growing topic in two loops at once. On two cores, about one run in 300 gets zeros from
# sendfile(2), mostly among the first appends.
#
#   splice_zeros.sh PYTHON OPEN_FILE_PY
set -u
once=("$1" -B "$2" Local.test_downloads_of_a_growing_topic)
"${once[@]}" || exit # xargs would hide the status of a skip
seq 6000 | xargs -P 2 -I RUN sh -c '"$@" || exit 255' sh "${once[@]}"
