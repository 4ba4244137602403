#include "network/kafka/wire/request.h"

#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "service/base/clock.h"
#include "service/base/say.h"
#include "network/remote/gateway/access.h"

#define REFUSALS_PER_SECOND 10

bool kafka_broker_parse(uint64_t node, const char *address, struct kafka_broker *broker)
{
    const char *colon = strrchr(address, ':');
    if (node > INT32_MAX || address_check(address, NULL) != WALRUS_OK)
        return false;
    int brackets = address[0] == '[';
    broker->id = (int32_t)node;
    broker->port = (int32_t)strtol(colon + 1, NULL, 10);
    (void)snprintf(broker->host, sizeof broker->host, "%.*s", (int)(colon - address) - 2 * brackets,
                   address + brackets);
    return true;
}

enum kafka_wakeup kafka_wait(struct kafka_waiter *waiter, uint64_t deadline_ms)
{
    struct pollfd fds[2] = {{.fd = waiter->socket_fd, .events = POLLRDHUP}, {.fd = waiter->wake_fd, .events = POLLIN}};
    eventfd_t count = 0;
    for (;;) {
        uint64_t now_ms = monotonic_ms();
        uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
        if (poll(fds, 2, left_ms > INT32_MAX ? INT32_MAX : (int)left_ms) > 0)
            break;
        if (monotonic_ms() >= deadline_ms)
            return KAFKA_TIMED_OUT;
    }
    if (fds[0].revents != 0)
        return KAFKA_CANCELLED;
    (void)eventfd_read(waiter->wake_fd, &count);
    return KAFKA_WOKEN;
}

void kafka_wake(struct kafka_waiter *waiter)
{
    (void)eventfd_write(waiter->wake_fd, 1);
}

int32_t kafka_echo_array(struct kafka_request *request)
{
    int32_t count = kafka_get_array(&request->in);
    kafka_put_array(&request->out, count > 0 ? count : 0);
    return count > 0 ? count : 0;
}

struct walrus_slice kafka_echo_string(struct kafka_request *request)
{
    struct walrus_slice string = kafka_get_string(&request->in);
    string.data = string.data != NULL ? string.data : "";
    kafka_put_string(&request->out, string);
    return string;
}

void kafka_echo_tags(struct kafka_request *request)
{
    kafka_get_tags(&request->in);
    kafka_put_tags(&request->out);
}

bool kafka_end_request(struct kafka_request *request)
{
    kafka_get_tags(&request->in);
    return !request->in.wire.failed;
}

bool kafka_may(const struct kafka_request *request, unsigned operation, struct mutation *arguments)
{
    return access_check(request->site->service, request->user, operation, arguments, NULL) == WALRUS_OK;
}

void kafka_log_refusal(const struct kafka_request *request, const char *format, ...)
{
    static _Atomic uint64_t second;
    static atomic_uint count;
    char text[512];
    va_list arguments;
    uint64_t now_s = monotonic_ms() / 1000;
    if (atomic_exchange(&second, now_s) != now_s)
        count = 0;
    if (count++ >= REFUSALS_PER_SECOND)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    const struct kafka_api *api = kafka_api_of((int)request->key);
    say(SAY_WARN, "refused %s of the Kafka client at %s: %s", api != NULL ? api->name : "a request", request->host,
        text);
}
