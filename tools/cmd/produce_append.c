/* produce_append.c - appends the batches of produce, and keeps its topic open through rotations and crashes. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/core/entry_ids.h"
#include "service/core/lines.h"
#include "service/core/request.h"
#include "tools/cli/time_options.h"
#include "tools/cmd/produce.h"

#define IDLE_MS 200        /* without input, and then the log is free */
#define OWN_NS 1000000000u /* at a time, of a log that a daemon served before */
#define WAY_MS 100
#define OPENING_SHARE 4 /* and so many times as long as it took to open it, which would else be all that is done */

/*
 * It gives up its connection in each pause of its input, and the daemon may be full or away when that goes on. An
 * outage ends it, as it fails any other writer.
 */
constexpr unsigned TROUBLES_ONCE_BEGUN = TROUBLE_CUT | TROUBLE_CROWD | TROUBLE_ABSENCE;

int produce_fail(struct produce *produce, const struct walrus_error *error)
{
    int status;

    progress_hide(&produce->progress);
    status = cli_fail(produce->cli, error, NULL);
    cli_note(produce->cli, "%" PRIu64 " %s appended before the error", produce->entries,
             noun_for(produce->entries, "entry was", "entries were"));
    return status;
}

/* After a failure the topic is unknown until the next open, and the next append meets that failure too. */
static void note_topic(struct produce *produce)
{
    const uint64_t former_id = produce->topic_id;
    struct walrus_topic_info info = {0};

    if (!produce->set.found.is_directory && topic_set_learn(&produce->set, 0, &(struct walrus_error){0}) == WALRUS_OK)
        info = produce->set.info;
    if (info.id != 0)
        produce->watcher = name_watcher_create(contact_log(produce->contact), produce->topic_name, &info);
    produce->topic_id = info.id;
    if (former_id == 0 || info.id == 0 || info.id == former_id)
        return;
    progress_hide(&produce->progress);
    cli_note(produce->cli, "topic '%s' was renamed or deleted; appending to the new '%s'", produce->topic_name,
             produce->topic_name);
}

/* Input that arrives while another process has the log is kept. */
static int open_log(void *context, struct service **log, struct walrus_error *error)
{
    struct produce *produce = context;
    struct pipe_input *input = &produce->standard_input;
    uint64_t begun_ns = monotonic_ns();

    input->unreached = error;
    const int status = input->is_read || input->began ? pipe_input_open_log(input, produce->cli, log)
                                                      : cli_open_log(produce->cli, true, log);
    input->began = true;
    if (pipe_input_was_interrupted())
        contact_set_outlasts(produce->contact, TROUBLE_CUT);
    produce->opened_ns = monotonic_ns();
    begun_ns = MAX(begun_ns, input->asked_ns);
    produce->patience_ms = IDLE_MS + (int)((produce->opened_ns - begun_ns) / 1000000U) * OPENING_SHARE;
    return status;
}

static void close_topic(void *context)
{
    struct produce *produce = context;

    topic_set_close(&produce->set);
    name_watcher_destroy(produce->watcher);
    produce->watcher = nullptr;
}

static void hide_progress(void *produce)
{
    progress_hide(&((struct produce *)produce)->progress);
}

static enum walrus_code open_topic(struct produce *produce, struct walrus_error *error)
{
    struct walrus_topic_settings settings = {.attributes = cli_new_attributes()};

    if (produce->whole_file)
        settings.framing = WALRUS_FRAMING_WRITE;
    else
        settings.framing = produce->nul ? WALRUS_FRAMING_NUL : WALRUS_FRAMING_LINE;
    const enum walrus_code code = topic_set_open(&produce->set, contact_log(produce->contact), produce->topic_name,
                                                 WALRUS_CREATE | WALRUS_CREATE_PARENTS, &settings, error);
    if (code == WALRUS_OK) {
        note_topic(produce);
        contact_set_outlasts(produce->contact, TROUBLES_ONCE_BEGUN);
    }
    produce->is_partitioned = produce->set.found.is_directory;
    produce->was_served |= contact_was_served(produce->contact);
    return code;
}

/* Opens the log anew, and then the topic. */
static int reopen(struct produce *produce)
{
    struct walrus_error error = {0};
    int status;

    while ((status = contact_regain(produce->contact, (struct contact_times){.is_urgent = true})) == CLI_OK &&
           open_topic(produce, &error) != WALRUS_OK) {
        if (!contact_outlasts(produce->contact, &error))
            return cli_fail(produce->cli, &error, NULL);
    }
    return status;
}

int produce_begin(struct produce *produce)
{
    const struct contact_config config = {.cli = produce->cli,
                                          .outlasts = TROUBLE_CUT,
                                          .open_log = open_log,
                                          .close_handles = close_topic,
                                          .before_note = hide_progress,
                                          .context = produce};
    struct walrus_error error = {0};

    produce->contact = contact_create(&config);
    int status = contact_open(produce->contact);
    if (status == CLI_OK && open_topic(produce, &error) != WALRUS_OK)
        status = contact_outlasts(produce->contact, &error) ? reopen(produce) : cli_fail(produce->cli, &error, NULL);
    while (status == CLI_OK && !produce->is_partitioned && topic_set_learn(&produce->set, 0, &error) != WALRUS_OK)
        status = contact_outlasts(produce->contact, &error) ? reopen(produce) : cli_fail(produce->cli, &error, NULL);
    return status;
}

/* Syncs as --sync says, and closes the log. */
static int let_go(struct produce *produce)
{
    return contact_release(produce->contact, produce_make_durable(produce));
}

/*
 * After a failed call: opens the log anew if its daemon has ended, or if a rotation has deleted the topic. CLI_OK: try
 * again. An append needs outlive_append().
 */
static int outlive_daemon(struct produce *produce, const struct walrus_error *error)
{
    struct walrus_error own;
    bool was_rotated = false;

    if (error->code == WALRUS_E_DELETED && !produce->set.found.is_directory &&
        name_watcher_ask(produce->watcher, &was_rotated, &own) != WALRUS_OK)
        error = &own;
    return was_rotated || contact_outlasts(produce->contact, error) ? reopen(produce) : produce_fail(produce, error);
}

/*
 * As outlive_daemon(), after a failed append. A daemon that has received it may have stored it before it crashed. The
 * topic then recognizes the repeat by the producer's epoch, or by its ids, but another topic cannot.
 */
static int outlive_append(struct produce *produce, size_t count, const struct walrus_error *error)
{
    const bool is_in_doubt = contact_is_in_doubt(produce->contact, error);
    const uint64_t topic_id = produce->topic_id;

    /* An absence can last for longer than the topic remembers the append. */
    if (is_in_doubt)
        contact_set_outlasts(produce->contact, TROUBLES_ONCE_BEGUN & ~TROUBLE_ABSENCE);
    const int status = outlive_daemon(produce, error);
    if (!is_in_doubt || (status == CLI_OK && produce->topic_id == topic_id))
        return status;
    progress_hide(&produce->progress);
    cli_note(produce->cli, "the daemon ended during the append of %zu %s after the first %" PRIu64 "; %s", count,
             noun_for(count, "entry", "entries"), produce->entries,
             status == CLI_OK ? "it is repeated in the new topic, and the old one may have it too"
                              : "it may or may not be stored");
    return status;
}

/* Gives the next append a number of its own, which its repeats keep. */
static enum walrus_code number_append(struct service_producer *producer, struct walrus_error *error)
{
    producer->epoch = producer->epoch % INT32_MAX + 1;
    return producer->epoch == 1 ? service_producer_id(&producer->id, error) : WALRUS_OK;
}

static enum walrus_code prepare_append(struct produce *produce, uint32_t partition, struct walrus_error *error)
{
    enum walrus_code code = topic_set_write(&produce->set, partition, error);

    if (code == WALRUS_OK && produce->waits)
        code = produce_wait_prepare(&produce->wait, &produce->set, partition, &produce->wait_queue, error);
    return code;
}

/* The entries as one text, if they are lines that still stand as they were read. Otherwise it is empty. */
static struct walrus_slice as_text(const struct produce *produce, const struct walrus_slice *entries, size_t count)
{
    const char *start = entries->data;
    const char *end = start + entries->length;

    if (produce->whole_file || produce->delimiter != '\n' || count == 1)
        return (struct walrus_slice){};
    for (size_t i = 1; i < count; end += 1 + entries[i++].length) {
        if (entries[i].data != end + 1 || *end != '\n')
            return (struct walrus_slice){};
    }
    return (struct walrus_slice){start, (size_t)(end - start)};
}

/* Only a receipt for each entry tells which were repeats. Other topics get the plain call, which is faster. */
static enum walrus_code submit(struct produce *produce, struct service_topic *topic, const struct walrus_slice *entries,
                               const struct walrus_slice *metadata, size_t count, struct walrus_error *error)
{
    /* A caller on another machine outlives a power cut, after which another job could get its sequence. */
    const bool is_far_call = produce->waits && service_lookups_wait(contact_log(produce->contact));
    unsigned flags = produce->sync == PRODUCE_SYNC_EACH || is_far_call ? WALRUS_DURABLE : 0;

    if (!produce->set.is_unique) {
        const struct walrus_slice text = metadata == NULL ? as_text(produce, entries, count) : (struct walrus_slice){};
        const bool is_text = text.length >= LINES_BYTES_MIN;
        /* Only a daemon can crash without this process. */
        struct service_batch batch = {topic,
                                      is_text ? &text : entries,
                                      metadata,
                                      is_text ? 1 : count,
                                      is_text ? flags | WALRUS_LINES : flags,
                                      service_is_remote(contact_log(produce->contact)),
                                      produce->producer};
        const enum walrus_code code = service_batch_append(&batch, error);

        produce->receipts[0] = batch.receipt;
        return code;
    }
    for (size_t i = 0; i < count; i++)
        produce->listed[i] = (struct service_batch_entry){topic, entries[i].data, entries[i].length};
    return service_append_topics_with_metadata(contact_log(produce->contact), produce->listed, metadata, count, flags,
                                               produce->receipts, error);
}

static void count_appended(struct produce *produce, uint32_t partition, const struct walrus_slice *entries,
                           const struct walrus_slice *metadata, size_t count)
{
    const size_t step = produce->set.is_unique ? 1 : count;

    for (size_t first = 0; first < count; first += step) {
        uint64_t sequence = produce->receipts[first].sequence;

        /* The topic has just become unique, and has not said which of these it has stored. */
        if (sequence == WALRUS_REPEATED && step > 1)
            sequence = WALRUS_NOWHERE;
        produce_route_count(&produce->route, partition, sequence, step);
        if (produce->waits) {
            uint64_t job = sequence;

            if (sequence == WALRUS_REPEATED && metadata != NULL)
                job = produce_wait_find_first(&produce->wait, &produce->wait_queue, produce->set.topics[partition],
                                              metadata[first]);
            produce_wait_add(&produce->wait, produce->wait_queue, job, step);
        }
        produce->repeats += sequence == WALRUS_REPEATED;
        if (sequence == WALRUS_REPEATED)
            continue;
        produce->entries += step;
        for (size_t i = first; produce->cli->json && i < first + step; i++)
            produce->bytes += entries[i].length;
    }
}

/* Appends to one partition. A plain topic is partition 0. `metadata` may be NULL. */
static int append_to(struct produce *produce, uint32_t partition, const struct walrus_slice *entries,
                     const struct walrus_slice *metadata, size_t count)
{
    struct walrus_error error = {0};
    int status = CLI_OK;
    bool is_repeat = false;

    for (size_t i = 0; status == CLI_OK && i < count;) {
        if (!is_repeat && number_append(&produce->producer, &error) != WALRUS_OK)
            return produce_fail(produce, &error);
        is_repeat = true;
        if (prepare_append(produce, partition, &error) != WALRUS_OK) {
            status = outlive_daemon(produce, &error);
            continue;
        }
        const size_t most = produce->set.is_unique ? WALRUS_BATCH_ENTRIES_MAX : REQUEST_SHORT_ENTRIES_MAX;
        const size_t step = produce->one_by_one ? 1 : MIN(count - i, most);
        enum walrus_code code = submit(produce, produce->set.topics[partition], entries + i,
                                       metadata != NULL ? metadata + i : NULL, step, &error);

        if (code != WALRUS_OK) {
            status = outlive_append(produce, step, &error);
            continue;
        }
        is_repeat = false;
        count_appended(produce, partition, entries + i, metadata != NULL ? metadata + i : NULL, step);
        i += step;
        /* Partitions take a batch out of order, so input that is saved halfway through has all of it. */
        if (!produce->is_partitioned)
            produce->done = (size_t)((const char *)entries[i - 1].data - produce->buffer) + entries[i - 1].length + 1;
    }
    return status;
}

/* One append for each partition. They may be on different shards, so the batch is not atomic. */
static int append_by_partition(struct produce *produce, const struct walrus_slice *metadata, size_t count)
{
    struct produce_route *route = &produce->route;
    const struct walrus_slice *last = &produce->slices[count - 1];
    int status = CLI_OK;

    produce_route_sort(route, &produce->set, produce->slices, metadata, count);
    for (uint32_t partition = 0, first = 0; status == CLI_OK && first < count; first = route->ends[partition++]) {
        status = append_to(produce, partition, route->entries + first,
                           metadata != NULL ? route->metadata + first : NULL, route->ends[partition] - first);
    }
    if (status == CLI_OK)
        produce->done = (size_t)((const char *)last->data - produce->buffer) + last->length + 1;
    return status;
}

int produce_make_durable(struct produce *produce)
{
    struct walrus_error error = {0};
    int status = CLI_OK;

    if (produce->sync == PRODUCE_SYNC_POLICY)
        return CLI_OK;
    /* Without input, a plain topic is synced all the same. */
    for (uint32_t i = 0; status == CLI_OK && i < produce->set.found.count; i++) {
        if (produce->is_partitioned && !produce->route.tallies[i].is_unsynced)
            continue;
        while (status == CLI_OK && (topic_set_write(&produce->set, i, &error) != WALRUS_OK ||
                                    service_topic_sync(produce->set.topics[i], &error) != WALRUS_OK))
            status = outlive_daemon(produce, &error);
        produce->route.tallies[i].is_unsynced = status != CLI_OK;
    }
    return status;
}

/* A plain topic can get partitions or lose its name, so every batch asks. */
static int notice_changes(struct produce *produce)
{
    const bool was_connected = contact_is_served(produce->contact);
    struct walrus_error error;

    if (topic_set_refresh(&produce->set, &error) != WALRUS_OK)
        return outlive_daemon(produce, &error);
    if (!produce->set.found.is_directory && name_watcher_is_replaced(produce->watcher)) {
        int status = let_go(produce);

        return status == CLI_OK ? reopen(produce) : status;
    }
    /* These checks of a plain topic hide their failures. No append was under way, so none is in doubt. */
    if (was_connected && !contact_is_served(produce->contact))
        return reopen(produce);
    produce->is_partitioned = produce->set.found.is_directory;
    return CLI_OK;
}

/* Only the first batch is checked, since all get the same options. */
static void check_retention(struct produce *produce, struct walrus_slice metadata)
{
    uint64_t now_ns = realtime_ns();
    uint64_t due_ns = 0;

    produce->has_checked_retention = true;
    if (walrus_metadata_not_before(metadata, now_ns, &due_ns, NULL) != WALRUS_OK || due_ns <= now_ns)
        return;
    time_option_check_retention(produce->cli, produce->topic_name, &produce->set.info, due_ns);
}

/* Asks the partition that the first entry may go to, because the others may be on a shard that is down. */
static int notice_unique(struct produce *produce, const struct walrus_slice *metadata)
{
    struct topic_set *set = &produce->set;
    struct walrus_error error = {0};
    uint32_t index = produce->route.has_turn ? produce->route.turn : topic_set_any(set);
    int status = CLI_OK;

    (void)partitions_of_entry(produce->slices[0], metadata != NULL ? metadata[0] : (struct walrus_slice){0},
                              set->is_unique, set->found.count, &index);
    while (status == CLI_OK && topic_set_learn(set, index % set->found.count, &error) != WALRUS_OK)
        status = outlive_daemon(produce, &error);
    if (status == CLI_OK && !set->is_unique && entry_ids_are_given(metadata, 1) &&
        entry_ids_check_topic(NULL, produce->topic_name, &error) != WALRUS_OK)
        return cli_fail(produce->cli, &error, NULL);
    return status;
}

/* The answers are printed in the order of the appends, so these must have that of the input. */
static int append_in_order(struct produce *produce, const struct walrus_slice *metadata, size_t count)
{
    int status = CLI_OK;

    for (size_t i = 0; status == CLI_OK && i < count; i++) {
        produce->slices[0] = produce->slices[i];
        status = append_by_partition(produce, metadata + i, 1);
    }
    return status;
}

/* Appends the collected slices. */
int produce_append(struct produce *produce)
{
    size_t count = produce->slice_count;
    const struct walrus_slice *metadata = produce_metadata_list(&produce->metadata, count);
    int status = contact_log(produce->contact) == NULL && count > 0 ? reopen(produce) : CLI_OK;

    produce->slice_count = 0;
    produce->request_bytes = 0;
    if (status == CLI_OK && count > 0)
        status = notice_changes(produce);
    if (status == CLI_OK && count > 0)
        status = notice_unique(produce, metadata);
    if (status != CLI_OK || count == 0)
        return status;
    if (metadata != NULL && !produce->has_checked_retention)
        check_retention(produce, metadata[0]);
    if (produce->is_partitioned && produce->waits)
        return append_in_order(produce, metadata, count);
    return produce->is_partitioned ? append_by_partition(produce, metadata, count)
                                   : append_to(produce, 0, produce->slices, metadata, count);
}

/* A daemon that is started anew, and waits three seconds for the log, is not kept out by input that never pauses. */
int produce_make_way(struct produce *produce)
{
    int status;

    if (!produce->was_served || contact_log(produce->contact) == NULL ||
        service_is_remote(contact_log(produce->contact)) || monotonic_ns() - produce->opened_ns < OWN_NS)
        return CLI_OK;
    status = let_go(produce);
    usleep(WAY_MS * 1000);
    return status == CLI_OK ? reopen(produce) : status;
}

/* As long as nothing arrives, others may have the log. */
int produce_wait_for_input(struct produce *produce)
{
    int status;

    if (!pipe_input_is_idle(&produce->standard_input, produce->read_bytes > 0 ? produce->patience_ms : 0))
        return CLI_OK;
    status = let_go(produce);
    return status == CLI_OK && pipe_input_wait(&produce->standard_input) ? reopen(produce) : status;
}

/* A node that lags must not answer. */
static enum walrus_code read_current_info(struct produce *produce, struct walrus_topic_info *info,
                                          struct walrus_error *error)
{
    enum walrus_code code = topic_set_write(&produce->set, 0, error);

    return code == WALRUS_OK ? service_topic_info_awaited(produce->set.topics[0], info, error) : code;
}

int produce_current_info(struct produce *produce, struct walrus_topic_info *info)
{
    struct walrus_error error = {0};
    int status = contact_log(produce->contact) == NULL ? reopen(produce) : CLI_OK;

    while (status == CLI_OK && read_current_info(produce, info, &error) != WALRUS_OK)
        status = outlive_daemon(produce, &error);
    return status;
}
