#include "fs/views/job_metadata.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "fs/consuming/consuming.h"
#include "fs/state/fs_state.h"
#include "fs/state/open_files.h"
#include "fs/state/refusal.h"
#include "fs/transport/request.h"
#include "service/parse/words.h"
#include "service/report/metadata_json.h"

bool job_metadata_take_word(struct request *request, struct open_file *file, int *status)
{
    if (!file->kind->is_stream || !word_is(request->data, request->size, "metadata")) {
        return false;
    }
    /* The worker would wait for a line about the job that it holds, and none would come. */
    if (consumer_has_unsettled(file->consuming->consumer)) {
        *status = refusal(request, NULL, EBUSY, "metadata: a job is held; write this word before the first read");
    } else {
        file->consuming->shows_metadata = true;
        *status = 0;
    }
    return true;
}

enum walrus_code job_metadata_prepend(struct open_file *file, struct walrus_entries *job, struct walrus_error *error)
{
    struct consumer *consumer = file->consuming->consumer;
    struct walrus_entry *entry = &job->items[0];
    struct buffer text = {0};
    uint32_t deliveries = 0;
    enum walrus_code code = service_cursor_deliveries(consumer_cursor(consumer), entry->sequence, &deliveries, error);
    /* A job that is lost already is still shown, and its answer fails, as without the line. */
    code = code == WALRUS_E_RANGE ? WALRUS_OK : code;
    buffer_printf(&text, "{\"sequence\":%" PRIu64 ",\"deliveries\":%" PRIu32 ",\"time_ns\":%" PRIu64 ",\"bytes\":%zu",
                  entry->sequence, deliveries, entry->time_ns, consuming_shown_length(file, entry));
    json_add_metadata(&text, walrus_entry_metadata(entry));
    buffer_printf(&text, "}\n");
    buffer_append(&text, entry->data, entry->length);
    if (code == WALRUS_OK && text.failed) {
        code = service_fail_memory(error, "describe a job");
    }
    if (code != WALRUS_OK) {
        buffer_free(&text);
        (void)consumer_release_unseen(consumer, &(struct walrus_error){0});
        return code;
    }
    free(job->buffer);
    entry->data = job->buffer = text.bytes;
    entry->length = job->buffer_used = text.length;
    job->buffer_capacity = text.capacity;
    return WALRUS_OK;
}
