#include "fs/daemon/remote_outage.h"

#include <inttypes.h>
#include <stdio.h>

#include "fs/process/notify.h"
#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/remote/protocol/protocol.h"

#define NS_PER_SECOND 1000000000U

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct outage {
    uint64_t since_ns; /* 0: the shard has a node */
    char text[500];
} outages[GATEWAY_SHARD_MAX + 1];

/* NULL if there is no outage. */
static const char *oldest_text_locked(void)
{
    const struct outage *oldest = NULL;
    for (const struct outage *outage = outages; outage <= &outages[GATEWAY_SHARD_MAX]; outage++) {
        if (outage->since_ns != 0 && (oldest == NULL || outage->since_ns < oldest->since_ns)) {
            oldest = outage;
        }
    }
    return oldest != NULL ? oldest->text : NULL;
}

static void begin_locked(struct outage *outage, const char *subject, uint64_t since_ns, const char *reason)
{
    const time_t seconds = (time_t)(since_ns / NS_PER_SECOND);
    struct tm fields;
    char date[32];
    (void)strftime(date, sizeof date, "%F %T UTC", gmtime_r(&seconds, &fields));
    outage->since_ns = since_ns;
    (void)snprintf(outage->text, sizeof outage->text, "no node answers%s since %s: %s", subject, date, reason);
    report("%s", outage->text);
}

static void end_locked(struct outage *outage, const char *subject)
{
    uint64_t now_ns = realtime_ns();
    report_note("a node answers%s again, after %" PRIu64 " s", subject,
                now_ns > outage->since_ns ? (now_ns - outage->since_ns) / NS_PER_SECOND : 0);
    outage->since_ns = 0;
}

void remote_outage_note(uint64_t shard, uint64_t since_ns, const char *reason)
{
    struct outage *outage = &outages[shard];
    char subject[40] = "";
    if (shard != GATEWAY_DIRECTORY_SHARD) {
        (void)snprintf(subject, sizeof subject, " for shard %" PRIu64, shard);
    }
    pthread_mutex_lock(&mutex);
    bool has_news = since_ns != 0 || outage->since_ns != 0;
    if (since_ns != 0) {
        begin_locked(outage, subject, since_ns, reason);
    } else if (has_news) {
        end_locked(outage, subject);
    }
    if (has_news) {
        notify_trouble(oldest_text_locked());
    }
    pthread_mutex_unlock(&mutex);
}

bool remote_outage_describe(struct buffer *text)
{
    pthread_mutex_lock(&mutex);
    const char *oldest = oldest_text_locked();
    if (oldest != NULL) {
        buffer_printf(text, "%s", oldest);
    }
    pthread_mutex_unlock(&mutex);
    return oldest != NULL;
}
