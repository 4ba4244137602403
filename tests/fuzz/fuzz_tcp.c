/* fuzz_tcp.c - the text protocol. Any bytes get one well-formed reply for each request, however they are cut up. */
#include "fault/corrupt_sample.h"
#include "fuzz.h"
#include "service/core/local.h"
#include "network/tcp/text_protocol.h"
#include "network/tcp/utf8.h"

static void report_state(void *context, uint64_t topic_id, uint64_t next_sequence, struct buffer *json)
{
    char text[60];
    (void)context;
    buffer_append(json, text,
                  (size_t)snprintf(text, sizeof text, "[%llu,%llu]", (unsigned long long)topic_id,
                                   (unsigned long long)next_sequence));
}

static void report_metrics(void *context, struct buffer *json)
{
    (void)context;
    buffer_append(json, "{}", 2);
}

/* Serves the input on a new log, as if it arrived `step` bytes at a time. */
static struct buffer serve(const uint8_t *data, size_t size, size_t step)
{
    static const struct service_backend backend = {.reads = &local_reads, .applies_inline = true};
    static const struct text_reports reports = {report_state, report_metrics, NULL};
    struct memory_disk *disk = memory_disk_create();
    struct walrus_log *log = NULL;
    struct service *service = NULL;
    struct walrus_error error;
    struct buffer replies = {0};
    struct buffer all = {0};
    bool broken = false;
    MUST(sample_open(disk, &log, &error) == WALRUS_OK &&
         service_create(&backend, NULL, log, 1, &service, &error) == WALRUS_OK);
    struct text_session *session = text_session_create(service, &reports);
    MUST(session != NULL);
    for (size_t done = 0, arrived = 0; arrived < size && !broken;) {
        arrived = size - arrived > step ? arrived + step : size;
        for (size_t used = 1; used > 0; done += used) {
            replies.length = 0;
            used = text_session_run(session, data + done, arrived - done, &replies, &broken);
            MUST(used <= arrived - done);
            if (replies.length > 0)
                buffer_append(&all, replies.bytes, replies.length);
        }
    }
    text_session_destroy(session);
    MUST(service_close(service, &error) == WALRUS_OK);
    memory_disk_destroy(disk);
    buffer_free(&replies);
    return all;
}

static size_t count_requests(const uint8_t *data, size_t size)
{
    size_t count = 0;
    for (size_t at = 0; size - at >= 4; count++) {
        size_t length = wire_load32(data + at);
        if (length > TEXT_REQUEST_MAX)
            return count + 1;
        if (length > size - at - 4)
            break;
        at += 4 + length;
    }
    return count;
}

static size_t count_replies(const struct buffer *replies)
{
    size_t count = 0;
    for (size_t at = 0; at < replies->length; count++) {
        MUST(replies->length - at >= 4);
        size_t length = wire_load32(replies->bytes + at);
        at += 4;
        MUST(length > 0 && length <= replies->length - at && utf8_valid_prefix(replies->bytes + at, length) == length);
        at += length;
    }
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer at_once = serve(data, size, size);
    struct buffer in_pieces = serve(data, size, 3);
    MUST(count_replies(&at_once) == count_requests(data, size));
    MUST(in_pieces.length == at_once.length);
    MUST(at_once.length == 0 || memcmp(in_pieces.bytes, at_once.bytes, at_once.length) == 0);
    buffer_free(&at_once);
    buffer_free(&in_pieces);
    return 0;
}
