/* repair_report.c - what a repair drops, kept beside the log: a line for each step, and the bytes. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/error.h"
#include "store/check/repair.h"

#define COPY_BYTES (256u << 10)

static void find_number(const char *name, void *context)
{
    uint64_t *highest = context;
    unsigned long long number;
    if (sscanf(name, REPAIR_REPORT_PREFIX "%llu.", &number) == 1)
        *highest = max_u64(*highest, number);
}

static enum walrus_code write_text(struct repair_report *report, const char *text, size_t size,
                                   struct walrus_error *error)
{
    int rc = io_full_write_bytes(report->text, text, size, report->text_end);
    report->text_end += size;
    return rc < 0 ? error_system(error, rc, "write %s", report->name) : WALRUS_OK;
}

static enum walrus_code write_head(struct repair_report *report, struct walrus_error *error)
{
    char text[512], when[40];
    struct tm parts;
    time_t now = (time_t)(clock_realtime_ns() / 1000000000u);
    gmtime_r(&now, &parts);
    strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%SZ", &parts);
    int size = snprintf(text, sizeof(text),
                        "# walrus repair, %s: what was dropped. The dropped bytes are saved in repair-%" PRIu64
                        ".bytes, at the offset in the column 'place in .bytes'.\n# topic\tfile\toffset\tlength\tfirst "
                        "sequence\tnext sequence\tplace in .bytes\treason\n",
                        when, report->number);
    return write_text(report, text, (size_t)size, error);
}

static enum walrus_code begin(struct repair *repair, struct walrus_error *error)
{
    struct repair_report *report = &repair->report;
    char bytes_name[REPAIR_NAME_BYTES];
    int rc = repair->io->ops->list(repair->io, find_number, &report->number);
    report->number++;
    snprintf(report->name, sizeof(report->name), REPAIR_REPORT_PREFIX "%" PRIu64 ".report", report->number);
    snprintf(bytes_name, sizeof(bytes_name), REPAIR_REPORT_PREFIX "%" PRIu64 ".bytes", report->number);
    if (rc == 0)
        rc = repair->io->ops->open(repair->io, bytes_name, IO_CREATE, &report->bytes);
    if (rc == 0)
        rc = repair->io->ops->open(repair->io, report->name, IO_CREATE, &report->text);
    if (rc < 0)
        return error_system(error, rc, "create %s", report->name);
    snprintf(repair->summary.report, sizeof(repair->summary.report), "%s", report->name);
    return write_head(report, error);
}

/* Copies [from, end) of the file to the end of the report's bytes. Holes stay holes. */
static int copy_data(const struct repair_report *report, struct io_file *file, uint64_t from, uint64_t end)
{
    uint8_t *buffer = malloc(COPY_BYTES);
    uint64_t at = from;
    int rc = buffer ? 0 : -ENOMEM;
    while (rc == 0 && at < end) {
        uint64_t data = 0;
        rc = file->ops->next_data(file, at, &data);
        if (rc < 0 || data >= end)
            break;
        const size_t part = (size_t)min_u64(end - data, COPY_BYTES);
        rc = io_read_padded(file, buffer, part, data);
        if (rc == 0)
            rc = io_full_write_bytes(report->bytes, buffer, part, report->bytes_end + data - from);
        at = data + part;
    }
    free(buffer);
    if (rc < 0 && rc != -ENXIO)
        return rc;
    return at < end ? report->bytes->ops->truncate(report->bytes, report->bytes_end + end - from) : 0;
}

/* Copies what is dropped; what lies behind the end of the file is not there to be kept. */
static enum walrus_code keep_bytes(struct repair *repair, const struct repair_step *step, uint64_t *kept,
                                   struct walrus_error *error)
{
    struct repair_report *report = &repair->report;
    struct io_file *file = NULL;
    uint64_t size = 0;
    *kept = 0;
    int rc = repair->io->ops->open(repair->io, step->file, IO_READ_ONLY, &file);
    if (rc == -ENOENT)
        return WALRUS_OK;
    if (rc == 0)
        rc = file->ops->size(file, &size);
    if (rc == 0 && step->shown.file_offset < size) {
        *kept = min_u64(step->shown.file_bytes, size - step->shown.file_offset);
        rc = copy_data(report, file, step->shown.file_offset, step->shown.file_offset + *kept);
    }
    if (file)
        file->ops->close(file);
    return rc < 0 ? error_system(error, rc, "save the dropped bytes of %s", step->file) : WALRUS_OK;
}

enum walrus_code repair_report_add(struct repair *repair, const struct repair_step *step, struct walrus_error *error)
{
    struct repair_report *report = &repair->report;
    char text[2048];
    uint64_t kept = 0;
    enum walrus_code code = report->text ? WALRUS_OK : begin(repair, error);
    if (code == WALRUS_OK && step->shown.file_bytes > 0)
        code = keep_bytes(repair, step, &kept, error);
    if (code != WALRUS_OK)
        return code;
    int size =
        snprintf(text, sizeof(text), "%s\t%s\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%" PRIu64 "\t%s\n",
                 step->topic_name ? step->topic_name : "-", step->file, step->shown.file_offset, kept,
                 step->shown.first_sequence, step->shown.next_sequence, report->bytes_end, step->shown.note);
    report->bytes_end += kept;
    repair->summary.dropped_bytes += kept;
    return write_text(report, text, min_u64((uint64_t)size, sizeof(text) - 1), error);
}

enum walrus_code repair_report_sync(struct repair *repair, struct walrus_error *error)
{
    struct repair_report *report = &repair->report;
    if (!report->text)
        return WALRUS_OK;
    int rc = report->bytes->ops->sync(report->bytes);
    if (rc == 0)
        rc = report->text->ops->sync(report->text);
    if (rc == 0)
        rc = repair->io->ops->sync_directory(repair->io);
    return rc < 0 ? error_system(error, rc, "sync %s", report->name) : WALRUS_OK;
}

void repair_report_discard(struct repair *repair)
{
    struct repair_report *report = &repair->report;
    char name[REPAIR_NAME_BYTES];
    repair_report_close(report);
    for (unsigned i = 0; i < 2 && report->bytes; i++) {
        snprintf(name, sizeof(name), REPAIR_REPORT_PREFIX "%" PRIu64 ".%s", report->number, i ? "report" : "bytes");
        (void)repair->io->ops->unlink(repair->io, name);
    }
    repair->summary.report[0] = '\0';
}

void repair_report_close(struct repair_report *report)
{
    if (report->text)
        report->text->ops->close(report->text);
    if (report->bytes)
        report->bytes->ops->close(report->bytes);
}
