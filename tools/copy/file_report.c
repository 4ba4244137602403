#include "tools/copy/file_report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "service/base/crc.h"
#include "tools/copy/file_log.h"

constexpr uint64_t TOLD_SCANS = 16; /* for which a message is remembered */

struct told_message {
    UT_hash_handle hh;
    uint64_t sum, scan;
};

void file_tell(struct copier *copier, const char *format, ...)
{
    char text[2 * PATH_MAX];
    struct told_message *told = nullptr;
    va_list arguments;

    va_start(arguments);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    const uint64_t sum = crc64_sum(0, text, strlen(text));
    HASH_FIND(hh, copier->told, &sum, sizeof sum, told);
    if (told == nullptr)
        cli_note(copier->cli, "%s", text);
    if (told == nullptr && (told = calloc(1, sizeof *told)) != nullptr) {
        told->sum = sum;
        HASH_ADD(hh, copier->told, sum, sizeof sum, told);
    }
    if (told != nullptr)
        told->scan = copier->scan;
}

void file_tell_forget(struct copier *copier, bool forgets_all)
{
    struct told_message *told = nullptr;
    struct told_message *next = nullptr;

    HASH_ITER(hh, copier->told, told, next)
    {
        if (forgets_all || told->scan + TOLD_SCANS < copier->scan) {
            HASH_DEL(copier->told, told); // NOLINT(clang-analyzer-unix.Malloc): it loses track of the table
            free(told);
        }
    }
}

void file_tell_unread(struct route *route, const char *path, const struct file_text *text)
{
    const char *reason = text->kind == FILE_IS_WIDE   ? "it is UTF-16 or UTF-32; save it as UTF-8"
                         : text->kind == FILE_HAS_CR  ? "its lines seem to end in CR alone; save the text with LF"
                         : text->kind == FILE_HAS_NUL ? "its lines seem to end in a zero byte; end them with LF"
                                                      : "it is binary; --exclude it";

    if (text->error == EBADMSG)
        file_tell(route->copier, "%s: missed the last lines of '%s', because that archive is cut short or damaged",
                  route->name, path);
    else if (text->error == ENOPKG)
        file_tell(route->copier, "%s: cannot unpack '%s'; install the program that has made it", route->name, path);
    else if (text->error != 0)
        file_tell(route->copier, "%s: cannot read '%s': %s", route->name, path, strerror(text->error));
    else
        file_tell(route->copier, "%s: '%s' is left out, because %s", route->name, path, reason);
    *(text->error == EACCES ? &route->copier->has_left_out : &route->copier->has_lost) = true;
}

void file_tell_report(struct route *route, const struct plan_report *report)
{
    static const char *const texts[] = {
        [REPORT_GONE] = "it is gone, and no other file has its lines; keep more rotations, or name their directory",
        [REPORT_IDLE_GONE] = "it is gone, after it had been idle for a day",
        [REPORT_IDLE_REUSED] = "it was begun anew after it had been idle for a day, and is copied from its start",
        [REPORT_WRITER_STAYED] = "it was still written after its rotation, and is gone; let its writer reopen the log, "
                                 "or keep more rotations",
        [REPORT_HOLE] = "was empty and now begins with zeros, so lines may be missing; if it was truncated, keep a "
                        "copy as its rotation",
        [REPORT_OLDEST_ROTATION] = "is the oldest rotation left, and is known only by the log's banner; if an earlier "
                                   "one has expired, lines may be missing, so keep more rotations",
        [REPORT_MAY_HAVE_EXPIRED] =
            "begins like a rotation that is gone, and is taken for its copy; if it is a new one "
            "with the same lines, those are missing, so keep more rotations",
        [REPORT_NEW_OR_COPY] = "begins like a file that is gone, and is copied from its start; if it is a copy of that "
                               "file, lines may be repeated, so move logs with `mv` or `cp -p`",
        [REPORT_COPY] = "is taken for a copy and is not sent, because a file of this log begins with all its lines; if "
                        "it is no copy, send it with another --into",
        [REPORT_SNAPSHOT] =
            "may be a snapshot of another file of this log, and lines are then repeated; give snapshots "
            "names that end in .bak",
        [REPORT_EDITED] = "has replaced a file that is now a backup, and is copied from its start; if it was edited, "
                          "lines are repeated, so append corrections",
        [REPORT_OLDER] = "seems older than files that were sent, and is sent after them; if it was restored, lines are "
                         "repeated, so restore rotations elsewhere",
        [REPORT_NAMESAKE] = "may be a rotation of this log, and lines are then missing; give rotations a number or a "
                            "date, or --exclude it",
        [REPORT_TOUCHED] = "has a new time and no new lines; if it was written again with the same bytes, those are "
                           "missing, so append to a log",
        [REPORT_REWRITTEN] =
            "it was rewritten or replaced, and no other file has its lines; the new text is copied from "
            "its start, so lines may also be repeated",
        [REPORT_STILL_EMPTY] = "it was touched, or filled and truncated; create a log with `touch -a`, and name the "
                               "directory of its rotations",
        [REPORT_SAME_BYTES] =
            "was touched, or written again with the same bytes, which are then missing; append to a log",
        [REPORT_SAME_BANNER] =
            "begins like a file that is gone, and goes on in its place; if they only share a banner, "
            "lines may be missing, so keep more rotations, or name their directory",
        [REPORT_SHORT_COPY] = "is taken for a snapshot and is not sent; if the log was truncated instead and has the "
                              "same lines again, those are missing, so rotate it by renaming",
        [REPORT_STRANGER] = "may be a rotation, whose lines are then missing; name its directory, or --exclude it",
        [REPORT_OUT_OF_SIGHT] = "was rotated out of sight, so a file that came and went between two looks would be "
                                "missing; keep its rotations, and name their directory",
        [REPORT_UNORDERED] = "and the other new archives have lost their times, so the log waits; give them the times "
                             "of their last lines with `touch -d`",
        [REPORT_FOREIGN] = "is left out, because its topic is the copy of another source; choose another --into",
    };
    const char *path = report->file != nullptr ? report->file->names->path : route->file->path;

    if (report->kind == REPORT_UNREADABLE) {
        file_tell_unread(route, path, &report->text);
        return;
    }
    if (report->file == nullptr)
        cli_note(route->copier->cli, "%s: missed any lines after byte %" PRIu64 " of the file that was '%s': %s",
                 route->name, report->text.mark.offset, path, texts[report->kind]);
    else
        file_tell(route->copier, "%s: '%s' %s", route->name, path, texts[report->kind]);
    route->copier->has_lost |= report->kind >= REPORT_GONE;
}
