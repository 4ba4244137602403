/* The loops that call libwalrus, on the log in the directory `place`. */
#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <walrus/walrus.h>
#include <walrus/walrus_consume.h>

#include "tools/bench/loops/loop.h"

static const struct walrus_read_limits READ_LIMITS = {.max_bytes = 1 << 20};

static struct walrus_log *the_log;
static thread_local struct walrus_error failure;

struct user {
    struct walrus_topic *topic;
    struct walrus_position position;
    struct walrus_entries entries;
    struct walrus_slice batch[];
};

static void require(enum walrus_code code)
{
    if (code != WALRUS_OK)
        errx(EX_IOERR, "%s", failure.message);
}

static void open_log(const struct plan *plan)
{
    struct walrus_options options;

    require(walrus_options_init(&options, &failure));
    require(walrus_sync_policy_parse(plan->fsync, &options.sync, &failure));
    options.data_dir = plan->place;
    options.retention = (struct walrus_retention){.mode = WALRUS_RETAIN_ALL};
    require(walrus_open(&options, &the_log, &failure));
}

static void close_log(const struct plan *plan, [[maybe_unused]] uint64_t done)
{
    if (!plan->is_killed)
        require(walrus_close(the_log, &failure));
}

static struct walrus_topic *open_topic(uint64_t number)
{
    struct walrus_topic *topic = nullptr;
    char name[32];

    (void)snprintf(name, sizeof(name), "t%" PRIu64, number);
    require(walrus_topic_open(the_log, name, WALRUS_CREATE, nullptr, &topic, &failure));
    return topic;
}

static void enter(struct thread *thread)
{
    struct user *user = allocate(sizeof(*user) + thread->plan->batch * sizeof(user->batch[0]));

    user->topic = open_topic(thread->topic);
    thread->state = user;
}

static void leave(struct thread *thread)
{
    struct user *user = thread->state;

    walrus_entries_free(&user->entries);
    walrus_topic_close(user->topic);
    free(user);
}

static uint64_t append(struct thread *thread)
{
    const struct plan *plan = thread->plan;
    struct user *user = thread->state;

    for (uint64_t i = 0; i < plan->batch; i++)
        user->batch[i] = (struct walrus_slice){.data = payload, .length = plan_next_bytes(plan, &thread->seed)};
    if (plan->batch == 1)
        require(walrus_append(user->topic, payload, user->batch[0].length, 0, nullptr, &failure));
    else
        require(walrus_append_batch(user->topic, user->batch, plan->batch, 0, nullptr, &failure));
    return plan->batch;
}

/* Reading verifies each checksum. A log that counts as killed is checked by the loop that opens it. */
static void check_entries(const struct plan *plan, uint64_t done)
{
    struct walrus_entries entries = {};
    uint64_t held = 0;

    if (plan->is_killed)
        return;
    for (uint64_t i = 0; i < plan->topics; i++) {
        struct walrus_topic *topic = open_topic(i);
        struct walrus_position position = {};

        do {
            require(walrus_read_entries(topic, &position, &READ_LIMITS, &entries, &failure));
            held += entries.count;
        } while (entries.count > 0);
        walrus_topic_close(topic);
    }
    walrus_entries_free(&entries);
    if (held != done)
        errx(EX_DATAERR, "the log holds %" PRIu64 " entries instead of %" PRIu64, held, done);
    close_log(plan, done);
}

static uint64_t read_entries(struct thread *thread)
{
    struct user *user = thread->state;

    require(walrus_read_entries(user->topic, &user->position, &READ_LIMITS, &user->entries, &failure));
    if (user->entries.count == 0)
        errx(EX_DATAERR, "the topic ends after %" PRIu64 " entries", thread->done);
    return user->entries.count;
}

static uint64_t open_once(struct thread *thread)
{
    open_log(thread->plan);
    return 1;
}

static uint64_t create_topic(struct thread *thread)
{
    struct walrus_topic *topic = open_topic(thread->done);

    require(walrus_append(topic, payload, JOB_BYTES, 0, nullptr, &failure));
    walrus_topic_close(topic);
    return 1;
}

static uint64_t create_group(struct thread *thread)
{
    static const struct walrus_consistency at_least_once = {.mode = WALRUS_AT_LEAST_ONCE, .interval_entries = 1000};
    struct user *user = thread->state;
    struct walrus_cursor *cursor = nullptr;
    char name[32];

    (void)snprintf(name, sizeof(name), "g%" PRIu64, thread->done);
    require(walrus_group_create(the_log, name, &at_least_once, &failure));
    require(walrus_cursor_open(user->topic, name, nullptr, &cursor, &failure));
    require(walrus_cursor_read(cursor, &(struct walrus_read_limits){}, 0, &user->entries, &failure));
    if (user->entries.count != 1)
        errx(EX_DATAERR, "the group %s got no entry", name);
    require(walrus_cursor_close(cursor, &failure));
    return 1;
}

const struct loop library_append = {
    .name = "library-append", .begin = open_log, .enter = enter, .step = append, .leave = leave, .end = check_entries};
const struct loop library_read = {
    .name = "library-read", .begin = open_log, .enter = enter, .step = read_entries, .leave = leave, .end = close_log};
const struct loop library_open = {.name = "library-open", .step = open_once, .end = close_log};
const struct loop library_topics = {
    .name = "library-topics", .begin = open_log, .step = create_topic, .end = close_log};
const struct loop library_groups = {.name = "library-groups",
                                    .begin = open_log,
                                    .enter = enter,
                                    .step = create_group,
                                    .leave = leave,
                                    .end = close_log};
