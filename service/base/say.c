#include "service/base/say.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/escape.h"

#define PROGRAM "walrusfs"

static _Atomic enum { TO_STDERR, TO_JOURNAL, TO_SYSLOG } destination;
static _Atomic enum { AS_MOUNT, AS_STARTING_SERVER, AS_SERVER } voice;
static enum say_level most = SAY_INFO;
static pthread_mutex_t copy_mutex = PTHREAD_MUTEX_INITIALIZER; /* held by the copier, which alone uses `copy` */
static _Atomic pthread_t copier;
static char *copy;
static size_t copy_size;
static _Thread_local int thread_shard = SAY_NO_SHARD;
static _Atomic bool has_shards;

/* $JOURNAL_STREAM names the file that leads to the journal. Standard error may have been redirected since. */
void say_to_stderr(void)
{
    const char *journal = getenv("JOURNAL_STREAM");
    char stream[48] = "";
    struct stat status;
    if (fstat(STDERR_FILENO, &status) == 0)
        (void)snprintf(stream, sizeof stream, "%ju:%ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    destination = journal != NULL && strcmp(journal, stream) == 0 ? TO_JOURNAL : TO_STDERR;
}

void say_to_syslog(void)
{
    openlog(PROGRAM, LOG_PID, LOG_DAEMON);
    destination = TO_SYSLOG;
}

void say_configure(const char *filter)
{
    if (filter == NULL)
        return;
    if (strcasestr(filter, "debug") != NULL || strcasestr(filter, "trace") != NULL)
        most = SAY_DEBUG;
    else if (strcasestr(filter, "info") != NULL)
        most = SAY_INFO;
    else if (strcasestr(filter, "warn") != NULL)
        most = SAY_WARN;
    else if (strcasestr(filter, "error") != NULL || strcasestr(filter, "off") != NULL)
        most = SAY_ERROR;
}

static void write_line(int priority, const char *prefix, const char *text)
{
    if (destination == TO_SYSLOG)
        syslog(priority, "%s", text);
    else
        (void)fprintf(stderr, "%s%s\n", prefix, text);
}

void say_shards_exist(void)
{
    has_shards = true;
}

int say_of_shard(int shard)
{
    int before = thread_shard;
    thread_shard = shard;
    return before;
}

void say_as_server(void)
{
    voice = AS_STARTING_SERVER;
}

void say_server_runs(void)
{
    if (voice == AS_STARTING_SERVER)
        voice = AS_SERVER;
}

static void begin_event(enum say_level level, char *prefix, size_t size)
{
    static const char *const names[] = {"ERROR", "WARN", "INFO", "DEBUG"};
    const struct timespec now = timespec_of(realtime_ns());
    struct tm parts;
    size_t length = strftime(prefix, size, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &parts));
    (void)snprintf(prefix + length, size - length, ".%03ldZ %s ", now.tv_nsec / 1000000, names[level]);
}

void say(enum say_level level, const char *format, ...)
{
    static const int priorities[] = {LOG_ERR, LOG_WARNING, LOG_INFO, LOG_DEBUG};
    char text[800];
    char prefix[64];
    va_list arguments;
    if (level > most)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (unsigned char *at = (unsigned char *)text; *at != '\0'; at++) {
        if (at[0] < 0x20 || at[0] == 0x7f || (at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0))
            *at = '?';
    }
    begin_event(level, prefix, sizeof prefix);
    size_t length = strlen(prefix);
    if (thread_shard >= 0 || (thread_shard == SAY_ONLY_SHARD && has_shards))
        (void)snprintf(prefix + length, sizeof prefix - length, "shard %d: ", thread_shard >= 0 ? thread_shard : 1);
    write_line(priorities[level], prefix, text);
}

void report_copy_to(char *text, size_t size)
{
    if (pthread_equal(copier, pthread_self())) {
        copier = 0;
        pthread_mutex_unlock(&copy_mutex);
    }
    if (text == NULL || size == 0)
        return;
    pthread_mutex_lock(&copy_mutex);
    copier = pthread_self();
    copy = text;
    copy_size = size;
    text[0] = '\0';
}

__attribute__((format(printf, 2, 0))) static void report_with(int priority, const char *format, va_list arguments)
{
    char raw[1024];
    char text[2048];
    char prefix[64] = PROGRAM ": ";
    (void)vsnprintf(raw, sizeof raw, format, arguments);
    escape_string(raw, text, sizeof text);
    if (priority == LOG_ERR && pthread_equal(copier, pthread_self())) {
        size_t length = strlen(copy);
        (void)snprintf(copy + length, copy_size - length, "%s%s", length > 0 ? "; " : "", text);
    }
    size_t used = 0;
    if (destination == TO_JOURNAL)
        used = (size_t)snprintf(prefix, sizeof prefix, "<%d>", priority);
    else if (voice == AS_STARTING_SERVER)
        (void)snprintf(prefix, sizeof prefix, "walrus serve: ");
    if (voice == AS_SERVER)
        begin_event(priority == LOG_ERR ? SAY_ERROR : SAY_INFO, prefix + used, sizeof prefix - used);
    write_line(priority, prefix, text);
}

void report_ready(const char *text)
{
    char escaped[2048];
    escape_string(text, escaped, sizeof escaped);
    write_line(LOG_NOTICE, destination == TO_JOURNAL ? "<5>" : PROGRAM ": ", escaped);
}

void report(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    report_with(LOG_ERR, format, arguments);
    va_end(arguments);
}

void report_note(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    report_with(LOG_NOTICE, format, arguments);
    va_end(arguments);
}
