/* gate.h - lets one thread stop all mutations for a moment, at almost no cost to them otherwise. */
#ifndef WALRUS_SERVICE_GATE_H
#define WALRUS_SERVICE_GATE_H

#include <stdbool.h>

/* NULL without memory. */
struct gate *gate_create(void);

/* NULL is allowed. */
void gate_destroy(struct gate *gate);

/* Waits while the gate is closed; or, without `may_wait`, returns false then. A thread must not enter twice. */
bool gate_enter(struct gate *gate, bool may_wait);
void gate_leave(struct gate *gate);

/* Returns when nobody is inside, and keeps everybody out until gate_open(). Waits for another closer first. */
void gate_close(struct gate *gate);
void gate_open(struct gate *gate);

#endif
