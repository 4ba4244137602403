#include "fs/process/report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include "service/report/escape.h"

enum destination { TO_STDERR, TO_JOURNAL, TO_SYSLOG };
static atomic_int destination = TO_STDERR;

static _Thread_local char *copy;
static _Thread_local size_t copy_size;

/* $JOURNAL_STREAM names the file that leads to the journal: stderr may have been turned elsewhere since. */
static bool stderr_is_journal(void)
{
    const char *text = getenv("JOURNAL_STREAM");
    uintmax_t device;
    uintmax_t inode;
    struct stat st;
    return text != NULL && sscanf(text, "%ju:%ju", &device, &inode) == 2 && fstat(STDERR_FILENO, &st) == 0 &&
           st.st_dev == device && st.st_ino == inode;
}

void report_init(void)
{
    atomic_store(&destination, stderr_is_journal() ? TO_JOURNAL : TO_STDERR);
}

void report_copy_to(char *text, size_t size)
{
    copy = text;
    copy_size = size;
    if (size > 0) {
        text[0] = '\0';
    }
}

static void add_to_copy(const char *line)
{
    size_t length = strlen(copy);
    snprintf(copy + length, copy_size - length, "%s%s", length > 0 ? "; " : "", line);
}

static void say(int priority, const char *format, va_list arguments)
{
    char raw[1024];
    char line[2048];
    vsnprintf(raw, sizeof raw, format, arguments);
    escape_string(raw, line, sizeof line);
    if (copy != NULL && priority == LOG_ERR) {
        add_to_copy(line);
    }
    switch (atomic_load(&destination)) {
    case TO_SYSLOG:
        syslog(priority, "%s", line);
        break;
    case TO_JOURNAL:
        fprintf(stderr, "<%d>%s\n", priority, line);
        break;
    default:
        fprintf(stderr, "walrusfs: %s\n", line);
        break;
    }
}

void report(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say(LOG_ERR, format, arguments);
    va_end(arguments);
}

void report_note(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    say(LOG_NOTICE, format, arguments);
    va_end(arguments);
}

void report_to_syslog(void)
{
    openlog("walrusfs", LOG_PID, LOG_DAEMON);
    atomic_store(&destination, TO_SYSLOG);
}
