#!/usr/bin/env python3
"""A worker that doubles numbers, and tries anything else again later. Usage: worker.py mnt/.work/jobs [SECONDS]"""
import errno
import io
import json
import os
import select
import signal
import sys

# The group's --job-timeout takes a job back, but does not stop this program. With a deadline of its own, below the
# group's timeout, the program goes on after a job that hangs.
DEADLINE_SECONDS = float(sys.argv[2]) if len(sys.argv) > 2 else 240


def interrupt(_signal: int, _frame: object) -> None:
    raise TimeoutError("the job took too long")


def run(job: bytes) -> None:
    signal.setitimer(signal.ITIMER_REAL, DEADLINE_SECONDS)
    try:
        os.write(1, b"%d\n" % (int(job) * 2))
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


signal.signal(signal.SIGALRM, interrupt)
# SIGTERM only makes `stop` readable. An exit in the middle of a job would count as a failed delivery.
stop, stop_writer = os.pipe()
signal.signal(signal.SIGTERM, lambda _signal, _frame: os.write(stop_writer, b"x"))

with open(os.open(sys.argv[1], os.O_RDWR | os.O_NONBLOCK), "r+b", buffering=0) as queue:
    queue.write(b"metadata\n")  # from now on, a line of JSON comes before each job
    reader = io.BufferedReader(queue)
    while stop not in select.select([queue, stop], [], [])[0]:
        start = queue.read(1)
        if start is None:  # another worker was faster
            continue
        if not start:  # the topic was deleted
            break
        job = json.loads(start + reader.readline())
        payload = reader.read(job["bytes"])
        try:
            run(payload)
            answer = b"ack\n"
        except Exception as error:
            print(f"job {job['sequence']} (key {job.get('key')}, headers {job.get('headers', [])}) has failed in "
                  f"delivery {job['deliveries']}: {error}", file=sys.stderr)
            answer = b"nack 30s\n"
        try:
            queue.write(answer)
        except OSError as error:
            # ERANGE: the job was given back, for example after a timeout, and will be delivered again.
            if error.errno != errno.ERANGE:
                raise
