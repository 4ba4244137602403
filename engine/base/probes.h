/*
 * probes.h - places where a tracer can look in (USDT: bpftrace, perf, SystemTap). docs/internals/tracing.md lists them with their
 * arguments. A probe that nobody uses is one instruction that does nothing, and a note in the file; what its arguments
 * cost to compute is paid always, so they are what is at hand.
 */
#ifndef WALRUS_BASE_PROBES_H
#define WALRUS_BASE_PROBES_H

#ifdef WALRUS_PROBES

#include <sys/sdt.h>

#define PROBE1(name, a) STAP_PROBE1(walrus, name, a)
#define PROBE3(name, a, b, c) STAP_PROBE3(walrus, name, a, b, c)
#define PROBE4(name, a, b, c, d) STAP_PROBE4(walrus, name, a, b, c, d)

#else

#define PROBE1(name, a) ((void)(a))
#define PROBE3(name, a, b, c) ((void)(a), (void)(b), (void)(c))
#define PROBE4(name, a, b, c, d) ((void)(a), (void)(b), (void)(c), (void)(d))

#endif

/* What read_begin says of how a read was asked for. */
enum probe_read {
    PROBE_READ_CURSOR = 0,
    PROBE_READ_PEEK = 1,
    PROBE_READ_TAKE = 2,
    PROBE_READ_POSITION = 3,
    PROBE_READ_STREAM = 4,
};

#endif
