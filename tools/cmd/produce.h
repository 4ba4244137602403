/* produce.h - the state of walrus produce, which cmd_produce.c shares with the two files that do its work. */
#ifndef WALRUS_TOOLS_PRODUCE_H
#define WALRUS_TOOLS_PRODUCE_H

#include "service/core/broker.h"
#include "tools/cli/pipe_input.h"
#include "tools/cli/progress.h"
#include "tools/cmd/produce_route.h"
#include "tools/feed/name_watcher.h"
#include "tools/queue/produce_wait.h"
#include "tools/cli/topic_set.h"

enum produce_sync { PRODUCE_SYNC_POLICY, PRODUCE_SYNC_END, PRODUCE_SYNC_EACH };

struct produce {
    struct cli *cli;
    const char *topic_name;
    char delimiter;
    bool nul;
    bool has_noted_doubt;
    bool has_changed_input; /* the command goes on with the other files, and fails at its end */
    bool whole_file;
    bool one_by_one;
    enum produce_sync sync;
    bool waits;
    struct produce_wait wait;
    uint32_t wait_queue; /* of the append under way */

    struct contact *contact;      /* it lets go of the log while nothing comes */
    struct topic_set set;         /* open while the log is */
    struct name_watcher *watcher; /* NULL unless a plain topic is open */
    uint64_t topic_id;            /* of the topic that was opened last; 0: none was, or it is partitioned */
    bool is_partitioned;
    struct produce_route route;
    struct service_producer producer; /* each append has an epoch of its own; 0: there is no id yet */
    int patience_ms;                  /* without input, before the log is let go */
    uint64_t opened_ns;
    bool has_checked_retention;
    bool was_served; /* by a daemon, which may be started anew */
    struct pipe_input standard_input;
    char *buffer;
    size_t capacity;
    size_t used;       /* bytes in buffer */
    size_t scanned;    /* of these, bytes known to hold no delimiter */
    size_t done;       /* of these, bytes that are appended */
    int fd;            /* that they come from */
    uint64_t fd_bytes; /* read from it so far */
    size_t last_read_bytes;
    bool began_binary; /* the first read */
    struct walrus_slice slices[PRODUCE_ENTRIES_MAX];
    size_t slice_count;
    size_t slice_limit;
    size_t request_bytes; /* that the slices and their metadata need; 0 without metadata */
    struct produce_metadata metadata;
    struct walrus_error refusal; /* of an entry's metadata; a hardened build would clear a local one for each entry */

    uint64_t entries;
    uint64_t bytes;   /* only with --json */
    uint64_t repeats; /* left out by a unique topic */
    struct service_batch_entry listed[WALRUS_BATCH_ENTRIES_MAX];
    struct walrus_receipt receipts[WALRUS_BATCH_ENTRIES_MAX];

    struct progress progress;
    uint64_t read_bytes; /* of all files */
};

/* Each call returns an exit code, having printed the reason. These are in produce_append.c. */
int produce_fail(struct produce *produce, const struct walrus_error *error);
int produce_begin(struct produce *produce); /* creates the contact, and opens the topic */
int produce_make_durable(struct produce *produce);
int produce_append(struct produce *produce);
int produce_make_way(struct produce *produce);
int produce_wait_for_input(struct produce *produce);
int produce_current_info(struct produce *produce, struct walrus_topic_info *info);

/* These are in produce_input.c. */
int produce_check_files(struct produce *produce);
int produce_all(struct produce *produce);

#endif
