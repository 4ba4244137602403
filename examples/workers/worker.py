#!/usr/bin/env python3
"""A worker that doubles numbers, and tries anything else again later. Usage: worker.py mnt/.work/jobs"""
import io
import sys

with open(sys.argv[1], "r+b", buffering=0) as queue:
    for job in io.BufferedReader(queue):
        try:
            print(int(job) * 2, flush=True)
        except ValueError:
            queue.write(b"nack 30s\n")
        else:
            queue.write(b"ack\n")
