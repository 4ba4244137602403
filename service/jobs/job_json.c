#include "service/jobs/job_json.h"

#include "service/base/escape.h"
#include "service/parse/words.h"

#define UTF8_TAIL_BYTES_MAX 3U

static const struct {
    enum walrus_job_state state;
    const char *name;
} states[] = {
    {WALRUS_JOB_READY, "ready"}, {WALRUS_JOB_HELD, "held"},       {WALRUS_JOB_DELAYED, "delayed"},
    {WALRUS_JOB_LATER, "later"}, {WALRUS_JOB_WAITING, "waiting"},
};

#define STATE_COUNT (sizeof states / sizeof states[0])

const char *job_state_name(uint32_t state)
{
    for (size_t i = 0; i < STATE_COUNT; i++) {
        if (states[i].state == state)
            return states[i].name;
    }
    return "unknown";
}

uint32_t job_state_of_name(const char *name, size_t length)
{
    for (size_t i = 0; i < STATE_COUNT; i++) {
        if (word_is(name, length, states[i].name))
            return states[i].state;
    }
    return 0;
}

/* The start of a text may end inside a character, and must not count as binary for that. */
static size_t shown_length(const struct service_job *job)
{
    size_t length = job->start.length;
    for (size_t cut = 0; length < job->length && cut <= UTF8_TAIL_BYTES_MAX && cut < length; cut++) {
        if (utf8_is_valid(job->start.data, length - cut))
            return length - cut;
    }
    return length;
}

static json_t *time_json(uint64_t time_ns)
{
    return time_ns != 0 ? json_u64(time_ns) : json_null();
}

static bool set_key(json_t *object, const struct service_job *job)
{
    if (!job->has_key)
        return json_object_set_new(object, "key", json_null()) == 0;
    return json_set_bytes(object, "key", "key_base64", job->key.data, job->key.length);
}

static bool set_header(json_t *object, const char *name, const char *binary_name, struct walrus_slice value)
{
    return value.length == 0 || json_set_bytes(object, name, binary_name, value.data, value.length);
}

static bool set_failure(json_t *object, const struct service_job *job)
{
    return set_header(object, "failed_topic", "failed_topic_base64", job->failed_topic) &&
           set_header(object, "failed_group", "failed_group_base64", job->failed_group) &&
           set_header(object, "reason", "reason_base64", job->reason) &&
           set_header(object, "detail", "detail_base64", job->detail);
}

json_t *job_json(const char *topic, const char *group, const struct service_job *job)
{
    bool has_worker = job->worker.pid != 0;
    json_t *object = json_pack("{s:o, s:o, s:o, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "topic", json_name(topic),
                               "group", json_name(group), "sequence", json_u64(job->sequence), "state",
                               job_state_name(job->state), "deliveries", json_u64(job->deliveries), "due_ns",
                               time_json(job->due_ns), "waits_for", json_u64(job->waits_for), "taken_ns",
                               time_json(job->taken_ns), "pid", has_worker ? json_u64(job->worker.pid) : json_null(),
                               "machine", has_worker ? json_name(job->worker.machine) : json_null(), "length",
                               job->is_unreadable ? json_null() : json_u64(job->length));
    if (object != NULL && set_key(object, job) && set_failure(object, job) &&
        (job->is_unreadable || json_set_bytes(object, "start", "start_base64", job->start.data, shown_length(job))))
        return object;
    json_decref(object);
    return NULL;
}
