/* moved_jobs.h - tests for test_shards.c, which gives each a converted cluster. */
#ifndef WALRUS_TESTS_MOVED_JOBS_H
#define WALRUS_TESTS_MOVED_JOBS_H

void test_a_forced_move_keeps_every_job_and_its_worker(void **state);
void test_a_forced_move_keeps_the_timeout_of_a_job(void **state);
void test_a_move_without_a_majority_changes_nothing(void **state);
void test_a_dead_cursor_does_not_stop_a_move(void **state);
void test_a_cursor_that_closes_in_an_interrupted_move_frees_its_job(void **state);
void test_a_topic_is_not_taken_for_deleted_in_an_outage(void **state);
void test_a_pending_append_reports_its_failure(void **state);

#endif
