/* former_calls.h - the calls that the control socket and the daemon use until they are converted to consumer.h. */
#ifndef WALRUS_SERVICE_FORMER_CALLS_H
#define WALRUS_SERVICE_FORMER_CALLS_H

struct open_file;
struct consumer_part;

struct consumer_table {
    const struct consumer_transport *transport;
    void *index;
};

struct consumer_place {
    const char *topic;
    uint64_t topic_id;
    const char *group;
    uint64_t group_id;
};

struct consumer_reader {
    const struct open_file *file;
    size_t bytes;
    size_t delimiter_length;
};

static inline enum walrus_code former_open(struct service *log, const struct consumer_place *place,
                                           struct consumer **consumer, struct walrus_error *failure)
{
    struct consumer_config config = {
        .service = log, .style = CONSUMER_SHARES, .group = place->group, .group_id = place->group_id};
    enum walrus_code code = service_topic_open(log, place->topic, 0, NULL, &config.topic, failure);
    if (code == WALRUS_OK) {
        code = consumer_open(&config, consumer, failure);
        service_topic_close(config.topic);
    }
    return code;
}

static inline enum walrus_code consumer_take_fitting(struct consumer *consumer, const struct consumer_reader *reader,
                                                     struct walrus_entries *entries, bool *taken, bool *too_large,
                                                     struct walrus_error *failure)
{
    const struct consumer_room room = {reader->bytes, reader->delimiter_length};
    enum walrus_code code = consumer_send_fitting(consumer, room, entries, failure);
    *taken = consumer_is_sending(consumer);
    *too_large = entries->count > 0 && entries->items[0].length + room.delimiter_length > room.bytes;
    return code;
}

static inline enum walrus_code consumer_take_claimed(struct consumer *consumer, const struct open_file *file,
                                                     bool *taken, struct walrus_error *failure)
{
    (void)file;
    enum walrus_code code = consumer_send_claimed(consumer, failure);
    *taken = consumer_is_sending(consumer);
    return code;
}

#define FORMER_SIXTH(a, b, c, d, e, f, ...) f
#define former_open_in(table, ...) former_open(__VA_ARGS__)
#define former_close_in(table, consumer, file, error) (consumer_close)(consumer, error)
#define consumer_open(...) FORMER_SIXTH(__VA_ARGS__, former_open_in, , consumer_open, , )(__VA_ARGS__)
#define consumer_close(...) FORMER_SIXTH(__VA_ARGS__, , former_close_in, , consumer_close, )(__VA_ARGS__)
#define consumer_table_init(table, fs, close, wake) ((void)(table))
#define consumer_table_fini(table) ((void)(table))
#define consumer_table_settle(table) consumers_await_answers()
#define consumer_unlock_answered(consumer) consumer_sent(consumer, true)
#define consumer_take_one(consumer, reader, may_wait, entries, part, error)                                            \
    ((void)(part), consumer_send_one(consumer, (struct consumer_room){(reader)->bytes, (reader)->delimiter_length},    \
                                     may_wait, entries, error))
#endif
