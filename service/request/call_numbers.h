/* call_numbers.h - the calls that a client makes over a connection (docs/internals/control-socket.md). */
#ifndef WALRUS_REQUEST_CALL_NUMBERS_H
#define WALRUS_REQUEST_CALL_NUMBERS_H

/* Programs that are too old send the numbers between these. */
enum control_call {
    CONTROL_HELLO = 1,
    CONTROL_REQUEST = 43,
    CONTROL_OPERATE = 46,
    CONTROL_WATCH_LOG,
    CONTROL_AWAIT_JOB,
    CONTROL_CALL_END
};

#endif
