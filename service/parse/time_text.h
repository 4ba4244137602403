/*
 * time_text.h - calendar times as text, in both directions. Times are nanoseconds since the epoch.
 */
#ifndef WALRUS_SERVICE_TIME_TEXT_H
#define WALRUS_SERVICE_TIME_TEXT_H

#include <stdint.h>

#include "service/base/buffer.h"

#define TIME_TEXT_MAX 40

/* Writes 2026-01-31T12:00:00.123456789Z, or "-" for UINT64_MAX (WALRUS_NOWHERE). Returns `text`. */
const char *time_text(uint64_t time_ns, char text[TIME_TEXT_MAX]);

/*
 * Parses the whole of `text`, in any letter case:
 *
 *   @1769860800.5                                seconds since the epoch
 *   2026-01-31  2026/01/31  20260131T120000Z     ISO 8601 and RFC 3339, with an optional time and zone
 *   Sat Jan 31 12:00:00 PM CET 2026              date(1) in English locales
 *   Sat, 31 Jan 2026 12:00:00 +0100              RFC 5322
 *
 * A time without a zone is UTC. An abbreviation that several zones share (CST, IST) is accepted only if the local zone
 * uses it. Returns NULL on success, or else a constant phrase that says why the text is invalid.
 */
const char *time_text_parse(const char *text, uint64_t *time_ns);

/* Appends the text of time_text(). */
void time_text_add(struct buffer *buffer, uint64_t time_ns);

#endif
