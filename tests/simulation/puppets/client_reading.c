/*
 * client_reading.c - a reader gets no bytes from before a change that could have made its node refuse them.
 *
 * The topic is one long entry. The puppet fills each reply with a mark, which shows when the bytes were asked for.
 */
#include "tests/simulation/puppets/puppet.h"

#define TOPIC_BYTES UINT64_C(20000) /* they fit into one part */
#define READ_BYTES UINT64_C(100)
#define EARLY 'e'
#define LATE 'l'

static uint8_t bytes[TOPIC_BYTES];
static size_t got;

static enum walrus_code read_bytes(struct task *task)
{
    return service_read_stream(task->topic, NULL, task->number, bytes, READ_BYTES, &got, &task->error);
}

static void reply_bytes(struct puppet *puppet, const struct message *request, uint64_t count, int mark)
{
    struct buffer body = {0};
    wire_put_number(&body, 0);
    wire_put_number(&body, 0);
    wire_put_number(&body, TOPIC_BYTES);
    memset(buffer_extend(&body, count), mark, count);
    puppet_reply(puppet, request, &body);
}

static void serve_reads(struct puppet *puppet, int mark)
{
    while (puppet->queue != NULL) {
        const struct message *request = puppet_expect(puppet, READ_OPERATION(QUERY_STREAM));
        reply_bytes(puppet, request, wire_load64(request->body.bytes + request->body.length - sizeof(uint64_t)), mark);
    }
}

static bool has_read(const struct task *read, int mark)
{
    return act_has_succeeded(read) && got == READ_BYTES && bytes[0] == mark && bytes[READ_BYTES - 1] == mark;
}

/* Returns the second read in sequence, which waits for a part. */
static const struct task *begin_reading(struct puppet *puppet)
{
    puppet->topics[1].next_sequence = 1;
    puppet->topics[1].next_offset = TOPIC_BYTES;
    struct service_topic *topic = puppet_open(puppet, 1);
    (void)act((struct task){read_bytes, .topic = topic});
    serve_reads(puppet, EARLY);
    return act((struct task){read_bytes, .topic = topic, .number = READ_BYTES});
}

static enum walrus_code trim(struct task *task)
{
    return service_topic_trim(task->topic, 1, &task->error);
}

enum news {
    NEWS_OTHER_TRIM,
    NEWS_TRIM,
    NEWS_OWN_TRIM,
    NEWS_CHMOD,
    NEWS_RESTORE,
    NEWS_MISSED,
    NEWS_RETENTION, /* only the info shows it, so it does not stop a read that is under way */
    NEWS_KINDS
};

static void hear(struct puppet *puppet, struct service_topic *topic, enum news news)
{
    static const enum mutation_kind pushed[NEWS_KINDS] = {[NEWS_OTHER_TRIM] = MUTATION_TOPIC_TRIM,
                                                          [NEWS_TRIM] = MUTATION_TOPIC_TRIM,
                                                          [NEWS_CHMOD] = MUTATION_SET_ATTRIBUTES,
                                                          [NEWS_RESTORE] = MUTATION_TOPIC_RESTORE,
                                                          [NEWS_MISSED] = MUTATION_RELOADED};
    if (news == NEWS_OWN_TRIM) {
        (void)act((struct task){trim, .topic = topic});
        puppet_reply(puppet, puppet_expect(puppet, MUTATION_TOPIC_TRIM), &(struct buffer){0});
    } else if (news == NEWS_RETENTION) {
        puppet->topics[1].first_offset = TOPIC_BYTES;
        puppet_push_info(puppet, &puppet->topics[1]);
    } else {
        puppet_push_change(puppet, pushed[news], news == NEWS_TRIM ? 1 : 2);
    }
}

static void drop_parts(enum news news, bool is_reading)
{
    struct puppet *puppet = puppet_start();
    const struct task *read = begin_reading(puppet);
    const struct message *part = puppet_next(puppet);
    if (is_reading)
        hear(puppet, read->topic, news);
    reply_bytes(puppet, part, TOPIC_BYTES - READ_BYTES, EARLY);
    if (!is_reading) {
        hear(puppet, read->topic, news);
        read = act((struct task){read_bytes, .topic = read->topic, .number = 2 * READ_BYTES});
    }
    serve_reads(puppet, LATE);
    SIM_CHECK(has_read(read, news == NEWS_OTHER_TRIM ? EARLY : LATE), "a reader misjudges its parts after news %d%s",
              news, is_reading ? " during a read" : "");
    puppet_end(puppet);
}

static void read_what_part_lacks(enum walrus_code code)
{
    struct puppet *puppet = puppet_start();
    const struct task *read = begin_reading(puppet);
    if (code == WALRUS_OK)
        reply_bytes(puppet, puppet_next(puppet), READ_BYTES / 2, EARLY);
    else
        puppet_refuse(puppet, puppet_next(puppet), code, 0);
    serve_reads(puppet, LATE);
    PROMISE(has_read(read, LATE), "a short or failed part costs a reader nothing");
    puppet_end(puppet);
}

static void refuse_surplus_bytes(void)
{
    struct puppet *puppet = puppet_start();
    const struct task *read = act((struct task){read_bytes, .topic = puppet_open(puppet, 1)});
    reply_bytes(puppet, puppet_next(puppet), READ_BYTES + 1, LATE);
    PROMISE(act_has_failed(read, EPROTO), "a reply that is too long does not overrun the reader's buffer");
    puppet_end(puppet);
}

void drill_client_reading(void)
{
    for (int news = 0; news < NEWS_KINDS; news++) {
        drop_parts((enum news)news, false);
        if (news != NEWS_RETENTION)
            drop_parts((enum news)news, true);
    }
    read_what_part_lacks(WALRUS_OK);
    read_what_part_lacks(WALRUS_E_DAMAGED);
    refuse_surplus_bytes();
}
