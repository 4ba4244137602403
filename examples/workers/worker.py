#!/usr/bin/env python3
"""A worker that doubles numbers, and tries anything else again later. Usage: worker.py mnt/.work/jobs"""
import errno
import io
import sys

with open(sys.argv[1], "r+b", buffering=0) as queue:
    for job in io.BufferedReader(queue):
        try:
            print(int(job) * 2, flush=True)
            answer = b"ack\n"
        except ValueError:
            answer = b"nack 30s\n"
        try:
            queue.write(answer)
        except OSError as error:
            # ERANGE: the job was given back, for example after a timeout, and will be delivered again.
            if error.errno != errno.ERANGE:
                raise
