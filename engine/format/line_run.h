/*
 * line_run.h - a run: one record for several consecutive lines. docs/internals/format.md, "Runs".
 *
 * Its payload has a newline between each two entries. So it adds to the stream exactly what a single entry with that
 * payload would, and only code that counts entries or hands them out has to know about runs.
 */
#ifndef WALRUS_FORMAT_LINE_RUN_H
#define WALRUS_FORMAT_LINE_RUN_H

#include <walrus/walrus.h>
#include <walrus/walrus_lines.h>

#include "format/record_header.h"

/* The most that a written run has. Damage costs whole runs, and reading one line verifies its whole run. */
constexpr size_t LINE_RUN_BYTES = 1024;
constexpr size_t LINE_RUN_LINES = 64;

static_assert(LINE_RUN_BYTES <= RECORD_RUN_PAYLOAD_MAX);

/* The length of the payload of the first record for these lines: a run, or a single line. */
size_t line_run_first_bytes(struct walrus_slice lines);

/* Whether the payload has the header's checksum and number of lines. */
[[nodiscard]] bool line_run_holds(const struct record_header *run, const uint8_t *payload);

/*
 * Makes the header describe only those of the run's entries that have an index in [first_index, end_index). There must
 * be one, and the run must hold. Returns their payload. The checksums stay those of the whole run.
 */
const uint8_t *line_run_clip(struct record_header *run, const uint8_t *payload, uint64_t first_index,
                             uint64_t end_index);

#endif
