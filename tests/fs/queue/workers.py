"""workers.py QUEUE WORKERS JOBS - each worker acknowledges JOBS jobs on QUEUE, a file of .work. Prints the jobs."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor


def work(fd):
    done = []
    for _ in range(int(sys.argv[3])):
        done.append(os.read(fd, 4096))
        os.write(fd, b"ack\n")
    return b"".join(done)


descriptors = [os.open(sys.argv[1], os.O_RDWR) for _ in range(int(sys.argv[2]))]
with ThreadPoolExecutor(len(descriptors)) as pool:
    sys.stdout.buffer.write(b"".join(pool.map(work, descriptors)))
