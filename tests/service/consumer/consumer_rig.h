/* consumer_rig.h - for tests of consumers: a log with the topic "t", whose entries 0 to 99 are "entry N". */
#ifndef WALRUS_TESTS_CONSUMER_RIG_H
#define WALRUS_TESTS_CONSUMER_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/consumer/consumer.h"

#define OK(call) assert_int_equal(call, WALRUS_OK)
#define RIG_TEST(name) cmocka_unit_test_setup_teardown(name, rig_start, rig_stop)
#define RIG_ENTRIES 100
#define NONE UINT64_MAX

extern struct service *rig_log;
extern struct service_topic *rig_topic;
extern struct walrus_entries rig_entries;
extern uint64_t rig_failing_sequence; /* the next acknowledgement from it on fails with WALRUS_E_IO; or NONE */

/* The default group is at-least-once:10. */
int rig_start(void **state);
int rig_stop(void **state);

/* On "t", as the default group. */
struct consumer_config rig_config(enum consumer_style style);
struct consumer *rig_open(enum consumer_style style);

/* The first sequence in rig_entries, or NONE. */
uint64_t rig_first(void);

/* Takes one entry without rules. Returns as rig_first(). */
uint64_t rig_take(struct consumer *consumer);

struct service_cursor_report rig_report(void);

/* Saves and abandons the consumer, and restores it. `between`, unless NULL, runs while it is closed. */
struct consumer *rig_restart(struct consumer *consumer, enum consumer_style style, void (*between)(void));

#endif
