/* client_topics.c - what a client knows of a topic never goes back, and never passes to another topic. */
#include "tests/service/short_calls.h"
#include "service/base/clock.h"
#include "tests/simulation/puppets/puppet.h"

#define OPEN READ_OPERATION(QUERY_TOPIC_OPEN)
#define ASK_END READ_OPERATION(QUERY_TOPIC_INFO)
#define TIDY_MS 2500 /* a client asks again for a refused watch within this time */

static struct walrus_topic_info known_info(struct service_topic *topic)
{
    struct walrus_topic_info info;
    MUST(service_topic_info_with(topic, &info, READ_STALE, &caller_error));
    return info;
}

/* The caller stands still between the arrival of its reply and its use, until release(). */
static struct task *act_held(struct puppet *puppet, struct task task)
{
    puppet->holds_callers = true;
    struct task *held = act(task);
    sim_sleep_ms(2 * (uint64_t)WAIT_LOOK_MS);
    return held;
}

static void release(struct puppet *puppet)
{
    puppet->holds_callers = false;
    puppet_settle();
}

/* ---- infos that overtake each other ---- */

static void ignore_overtaken_infos(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    struct walrus_topic_info *now = &puppet->topics[1];
    struct walrus_topic_info old = *now;
    const struct task *ask = act((struct task){act_ask_end, .topic = topic});
    now->next_sequence = 5;
    puppet_push_info(puppet, now);
    puppet_reply_info(puppet, puppet_expect(puppet, ASK_END), &old);
    PROMISE(ask->number == 5 && known_info(topic).next_sequence == 5, "an overtaken reply does not shorten a topic");
    puppet_push_info(puppet, &old);
    PROMISE(known_info(topic).next_sequence == 5, "an overtaken push does not shorten a topic");

    old = *now;
    (void)act((struct task){task_append, .topic = topic});
    now->first_sequence = 3;
    puppet_push_info(puppet, now);
    puppet_reply_append(puppet, puppet_next(puppet), &old);
    PROMISE(known_info(topic).first_sequence == 3, "an overtaken reply does not undo a trim");

    old = *now;
    (void)act_held(puppet, (struct task){task_append, .topic = topic});
    puppet_reply_append(puppet, puppet_next(puppet), &old);
    now->next_sequence = 4;
    puppet->names.history++;
    puppet_hang_up(puppet);
    release(puppet);
    PROMISE(known_info(topic).next_sequence == 4, "a reply from before a recovery does not bring lost entries back");
    puppet_end(puppet);
}

static bool asks_node(struct puppet *puppet, struct wait_scope *scope, struct service_topic *topic)
{
    if (act_in(scope, (struct task){act_ask_end, .topic = topic})->is_done)
        return false;
    puppet_reply_info(puppet, puppet_expect(puppet, ASK_END), &puppet->topics[1]);
    return true;
}

static enum walrus_code seek_start(struct task *task)
{
    return service_seek_sequence(task->topic, 0, &(struct walrus_position){0}, &task->error);
}

static enum walrus_code poll_entry(struct task *task)
{
    return service_topic_wait(task->topic, task->number, 0, &task->error);
}

static void ask_when_info_may_be_old(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *topic = puppet_open(puppet, 1);
    (void)act((struct task){act_ask_end, .topic = topic});
    struct wait_scope scope = {.began_ms = monotonic_ms(), .fresh_ns = monotonic_ns()};
    puppet_reply_info(puppet, puppet_next(puppet), &puppet->topics[1]);
    puppet_push_info(puppet, &puppet->topics[1]);
    PROMISE(asks_node(puppet, &scope, topic), "neither a push nor the reply to an earlier request counts as current");
    PROMISE(!asks_node(puppet, &scope, topic), "a request asks once");

    (void)act_in(&scope, (struct task){seek_start, .topic = topic});
    puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_RANGE, 0);
    PROMISE(asks_node(puppet, &scope, topic), "after a failed read, a request sees the trim that has caused it");

    /* The push was made before the reply, which has a later trim. */
    struct walrus_topic_info trimmed = puppet->topics[1];
    trimmed.first_offset = 1;
    scope.fresh_ns = monotonic_ns();
    (void)act((struct task){task_append, .topic = topic});
    puppet_push_info(puppet, &puppet->topics[1]);
    puppet_reply_append(puppet, puppet_next(puppet), &trimmed);
    PROMISE(known_info(topic).first_offset == 1 || asks_node(puppet, &scope, topic),
            "a reply that was set aside does not make the known info current");

    const struct task *poll = act((struct task){poll_entry, .topic = topic});
    puppet->topics[1].next_sequence = 1;
    puppet_reply_info(puppet, puppet_expect(puppet, ASK_END), &puppet->topics[1]);
    PROMISE(act_has_succeeded(poll), "a reader that does not wait finds an entry whose push is late");
    puppet_end(puppet);
}

static void watch_again_after_refusal(void)
{
    struct puppet *puppet = puppet_start();
    puppet->queues_watches = true;
    const struct task *waiter = act((struct task){act_await_entry, .topic = puppet_open(puppet, 1)});
    puppet->queues_watches = false;
    puppet->topics[1].next_sequence = 1;
    puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_TOO_MANY, 0);
    sim_sleep_ms(TIDY_MS);
    PROMISE(act_has_succeeded(waiter), "a reader gets its entry, although the node has refused the first watch");
    puppet_end(puppet);
}

static enum walrus_code count_lost_bytes(struct task *task)
{
    return service_stream_gone(task->topic, task->number, task->number + 10, &task->number, &task->error);
}

/* The node always finds `lost_bytes`. */
static uint64_t lost_from(struct puppet *puppet, struct service_topic *topic, uint64_t offset, uint64_t lost_bytes)
{
    const struct task *count = act((struct task){count_lost_bytes, .topic = topic, .number = offset});
    if (!count->is_done)
        puppet_reply_number(puppet, puppet_next(puppet), lost_bytes);
    return count->number;
}

static void ask_about_possible_gaps(void)
{
    struct puppet *puppet = puppet_start();
    puppet->topics[1].first_offset = 100;
    struct service_topic *topic = puppet_open(puppet, 1);
    (void)lost_from(puppet, topic, 0, 0);
    PROMISE(lost_from(puppet, topic, 50, 3) == 3, "a range without gaps says nothing about the next one");
    (void)lost_from(puppet, topic, 95, 3);
    PROMISE(lost_from(puppet, topic, 95, 3) == 3, "a gap before the retained entries is found each time");

    puppet->topics[1].gone_entries = 1;
    puppet_push_info(puppet, &puppet->topics[1]);
    puppet->topics[1].gone_entries = 0;
    puppet_push_info(puppet, &puppet->topics[1]);
    PROMISE(lost_from(puppet, topic, 100, 3) == 3, "a gap still counts after a trim has passed it");
    puppet_end(puppet);
}

/* ---- a new history, which gives ids out again ---- */

static void replace_first_topic(struct puppet *puppet)
{
    puppet->topics[1].created_ns++;
    puppet->topics[1].next_sequence = 9;
    puppet->names.history++;
}

static enum walrus_code append_to_both(struct task *task)
{
    const struct service_batch_entry entries[] = {{task->other_topic, "a", 1}, {task->topic, "b", 1}};
    return service_append_batch_topics(task->service, entries, 2, 0, task->receipts, &task->error);
}

static void fail_calls_of_lost_topic(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *lost = puppet_open(puppet, 1);
    struct service_topic *kept = puppet_open(puppet, 2);
    const struct task batch = {append_to_both, puppet->client, .topic = lost, .other_topic = kept};
    const struct task *sent = act(batch);
    const struct task *waiter = act((struct task){act_await_entry, .topic = lost});
    replace_first_topic(puppet);
    puppet->queues_watches = true;
    puppet_hang_up(puppet);
    const struct task *unsent = act((struct task){append_to_both, puppet->client, .topic = kept, .other_topic = lost});
    const struct task *innocent = act((struct task){task_append, .topic = kept});
    const struct message *watch = puppet_next(puppet);
    puppet_reply_info(puppet, puppet_next(puppet), &puppet->topics[2]);
    puppet_push_info(puppet, &puppet->topics[1]);
    PROMISE(!waiter->is_done && known_info(lost).next_sequence == 0, "a handle ignores the info of a successor");

    puppet_refuse(puppet, watch, WALRUS_E_TIMED_OUT, 0);
    PROMISE(!sent->is_done && puppet->queue == NULL, "a watch that times out neither confirms nor loses its topic");
    puppet->queues_watches = false;
    sim_sleep_ms(TIDY_MS);
    PROMISE(act_has_failed(sent, ECONNRESET), "a batch that was sent before has an unknown outcome");
    PROMISE(act_has_failed(unsent, ESTALE), "a batch with a lost topic is not sent");
    PROMISE(act_has_failed(waiter, ESTALE), "a reader hears that its topic is lost");
    puppet_reply_append(puppet, puppet_expect(puppet, MUTATION_APPEND), &puppet->topics[2]);
    PROMISE(act_has_succeeded(innocent), "the calls of other topics go on");

    struct service_topic *successor = puppet_open(puppet, 1);
    PROMISE(act_has_failed(act(batch), ESTALE) &&
                act_has_failed(act((struct task){task_append, .topic = lost}), ESTALE),
            "a lost handle stays lost when its id is opened again");
    PROMISE(!known_info(successor).deleted && known_info(lost).deleted, "the successor is a topic of its own");
    puppet_end(puppet);
}

static void open_across_new_history(bool has_successor)
{
    struct puppet *puppet = puppet_start();
    const struct task *late = act_held(puppet, (struct task){act_open, puppet->client, "first"});
    puppet_reply_open(puppet, puppet_next(puppet), &puppet->topics[1]);
    replace_first_topic(puppet);
    puppet_hang_up(puppet);
    if (has_successor)
        (void)puppet_open(puppet, 1);
    puppet->queues_watches = true;
    release(puppet);
    if (late->code == WALRUS_OK) {
        const struct task *append = act((struct task){task_append, .topic = late->topic});
        const struct message *watch = puppet_next(puppet);
        PROMISE(watch->header.kind == GATEWAY_WATCH && puppet->queue == NULL, "a late open is confirmed first");
        puppet_reply_info(puppet, watch, &puppet->topics[1]);
        late = append;
    }
    PROMISE(act_has_failed(late, ESTALE), "a topic that was opened before a recovery does not become its successor");
    puppet_end(puppet);
}

static void close_around_new_history(void)
{
    struct puppet *puppet = puppet_start();
    struct service_topic *unconfirmed = puppet_open(puppet, 2);
    service_topic_close(puppet_open(puppet, 1));
    replace_first_topic(puppet);
    puppet->queues_watches = true;
    puppet_hang_up(puppet);
    puppet->queues_watches = false;
    (void)puppet_next(puppet);
    PROMISE(puppet->queue == NULL, "a closed topic is forgotten in a new history");

    service_topic_close(unconfirmed);
    struct service_topic *successor = puppet_open(puppet, 1);
    puppet->names.history++;
    puppet_hang_up(puppet);
    PROMISE(!known_info(successor).deleted, "a topic that a new history has is confirmed");
    puppet_end(puppet);
}

/* ---- names that a client remembers ---- */

static enum walrus_code open_stale(struct task *task)
{
    return service_topic_open_with(task->service, task->name, 0, NULL, &task->topic, READ_STALE, &task->error);
}

static enum walrus_code restore(struct task *task)
{
    return service_topic_restore(task->service, "other", 0, NULL, &task->error);
}

enum news {
    NEWS_NONE,
    NEWS_DELETION,
    NEWS_SPLIT,
    NEWS_RESTORE,
    NEWS_OWN_RESTORE,
    NEWS_OVERTAKING_SPLIT,
    NEWS_NEW_CONNECTION,
    NEWS_FAILED_OPEN,
    NEWS_REFUSED_WATCH,
    NEWS_KINDS
};

static void open_and_hear(struct puppet *puppet, enum news news)
{
    puppet->queues_watches = news == NEWS_REFUSED_WATCH;
    (void)act((struct task){act_open, puppet->client, "first"});
    if (news == NEWS_OVERTAKING_SPLIT)
        puppet_push_change(puppet, MUTATION_TOPIC_SPLIT, 0);
    puppet_reply_open(puppet, puppet_next(puppet), &puppet->topics[1]);

    if (news == NEWS_DELETION) {
        puppet->topics[1].deleted = true;
        puppet_push_info(puppet, &puppet->topics[1]);
    } else if (news == NEWS_SPLIT) {
        puppet_push_change(puppet, MUTATION_TOPIC_SPLIT, 0);
    } else if (news == NEWS_RESTORE) {
        puppet_push_change(puppet, MUTATION_TOPIC_RESTORE, 0);
    } else if (news == NEWS_OWN_RESTORE) {
        (void)act((struct task){restore, puppet->client});
        puppet_reply(puppet, puppet_expect(puppet, MUTATION_TOPIC_RESTORE), &(struct buffer){0});
    } else if (news == NEWS_NEW_CONNECTION) {
        puppet_hang_up(puppet);
    } else if (news == NEWS_FAILED_OPEN) {
        (void)act((struct task){act_open, puppet->client, "first"});
        puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_PERMISSION, 0);
    } else if (news == NEWS_REFUSED_WATCH) {
        puppet_refuse(puppet, puppet_next(puppet), WALRUS_E_PERMISSION, 0);
    }
}

static void forget_doubtful_names(void)
{
    for (int news = 0; news < NEWS_KINDS; news++) {
        struct puppet *puppet = puppet_start();
        open_and_hear(puppet, (enum news)news);
        const struct task *open = act((struct task){open_stale, puppet->client, "first"});
        SIM_CHECK(open->is_done == (news == NEWS_NONE), "a client misjudges a remembered name after news %d", news);
        if (!open->is_done)
            puppet_refuse(puppet, puppet_expect(puppet, OPEN), WALRUS_E_NOT_FOUND, 0);
        puppet_end(puppet);
    }
}

void drill_client_topics(void)
{
    ignore_overtaken_infos();
    ask_when_info_may_be_old();
    watch_again_after_refusal();
    ask_about_possible_gaps();
    fail_calls_of_lost_topic();
    open_across_new_history(false);
    open_across_new_history(true);
    close_around_new_history();
    forget_doubtful_names();
}
