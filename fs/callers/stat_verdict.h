/* stat_verdict.h - what a hook for a caller decides about a request for attributes. */
#ifndef WALRUSFS_STAT_VERDICT_H
#define WALRUSFS_STAT_VERDICT_H

enum callers_stat {
    CALLERS_STAT_GOES_ON,
    CALLERS_STAT_MUST_WAIT,
    CALLERS_STAT_IS_PARKED /* it will be answered later */
};

#endif
