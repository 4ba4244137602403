/* cases.h - what the files of the conformance tests share. */
#ifndef WALRUS_TESTS_CONFORMANCE_CASES_H
#define WALRUS_TESTS_CONFORMANCE_CASES_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "service/core/service.h"

/* Each test starts with an empty log and the topic "t", which is open. */
extern struct service *service;
extern struct service_topic *topic;
extern struct walrus_error error;

void expect_code(enum walrus_code wanted, enum walrus_code code, const char *file, int line);
#define FAILS(wanted, call) expect_code(wanted, call, __FILE__, __LINE__)
#define OK(call) FAILS(WALRUS_OK, call)

/* The service in the process that holds the log. */
struct service *holder_service(void);

/* Closes the log and opens it again, with "t". No other handle may be open. */
void reopen(void);

struct service_topic *open_topic(const char *name, unsigned flags);
struct walrus_topic_info info_of(struct service_topic *of);

/* Appends each character of `letters` as an entry. */
void append_letters(struct service_topic *to, const char *letters);

/* Asserts that the payloads, put together, are `wanted`. */
void expect_entries(const struct walrus_entries *entries, const char *wanted);

/* Asserts that the retained stream of the topic is `wanted`. */
void expect_stream(struct service_topic *of, const char *wanted);

/* cases_log.c */
void test_names(void **state);
void test_attributes(void **state);
void test_settings(void **state);
void test_extras(void **state);
void test_appends(void **state);
void test_append_in_two_steps(void **state);
void test_batches_over_topics(void **state);
void test_reads(void **state);
void test_deleted_topic(void **state);
void test_undo(void **state);
void test_watch(void **state);
void test_listeners(void **state);
void test_named_requests(void **state);

/* cases_rename.c */
void test_rename(void **state);
void test_replace(void **state);
void test_refused_renames(void **state);
void test_finding_a_renamed_topic(void **state);

/* cases_jobs.c */
void test_single_jobs(void **state);
void test_redrive(void **state);
void test_redrive_of_scattered_letters(void **state);

/* cases_once.c */
void test_unique_topic(void **state);
void test_unique_batches(void **state);
void test_unique_partitions(void **state);
void test_results(void **state);
void test_refused_results(void **state);
void test_results_of_a_deleted_topic(void **state);
void test_malformed_results(void **state);

/* cases_consume.c */
void test_groups(void **state);
void test_group_rules(void **state);
void test_consuming(void **state);
void test_taking(void **state);
void test_work_queue(void **state);
void test_missed_entries(void **state);
void test_reports(void **state);

/* cases_broker.c */
void test_partitions(void **state);
void test_split(void **state);
void test_producers(void **state);
void test_pipelined_batches(void **state);
void test_commits(void **state);
void test_reservations(void **state);
void test_brokers(void **state);

#endif
