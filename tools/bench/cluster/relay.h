/* relay.h - a thread that passes a TCP connection on to a port of loopback, and delays its bytes in both directions. */
#ifndef WALRUS_BENCH_RELAY_H
#define WALRUS_BENCH_RELAY_H

#include <pthread.h>
#include <stdint.h>

struct relay {
    uint16_t port; /* on which it listens */
    uint16_t target_port;
    uint64_t one_way_ns;
    int listener;
    int stop_fd;
    pthread_t thread;
};

/* It serves one connection at a time. Returns 0 or an errno; only a success needs relay_stop(). */
int relay_start(struct relay *relay, uint16_t target_port, uint64_t round_trip_ns);
void relay_stop(struct relay *relay);

#endif
