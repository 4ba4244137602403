/* job_table.h - the table that `walrus job ls` prints for people. */
#ifndef WALRUS_TOOLS_JOB_TABLE_H
#define WALRUS_TOOLS_JOB_TABLE_H

#include "tools/cli/topic_set.h"

void job_table_print_heading(const struct topic_part *part);
void job_table_print_row(const struct topic_part *part, const struct service_job *job);

#endif
