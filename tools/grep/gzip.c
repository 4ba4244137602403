#include "tools/grep/gzip.h"

#include <string.h>
#include <sys/param.h>

#include "service/base/wire.h"

#define AT_FILE_TIME 4

uint64_t gzip_time_ns(const struct walrus_entry *first)
{
    const uint64_t seconds =
        first->length >= AT_FILE_TIME + 4 ? wire_load32((const uint8_t *)first->data + AT_FILE_TIME) : 0;

    return seconds != 0 ? MIN((seconds + 1) * 1000000000U, first->time_ns) : first->time_ns;
}

static bool has_input(struct gzip *gzip)
{
    const struct walrus_entries *entries = &gzip->replay->entries;

    while (gzip->state.avail_in == 0) {
        if (gzip->next_entry == 0 || gzip->next_entry >= entries->count) {
            gzip->status = replay_read(gzip->replay, gzip->to, UINT64_MAX);
            gzip->next_entry = 0;
        }
        if (entries->count == 0)
            return false;
        gzip->state.next_in = (uint8_t *)entries->items[gzip->next_entry].data;
        gzip->state.avail_in = (uint32_t)entries->items[gzip->next_entry++].length;
    }
    return true;
}

/* Adds some text. Returns false at the end, or after a failure. */
static bool inflate_some(struct gzip *gzip, struct buffer *text)
{
    struct inflate_state *state = &gzip->state;
    const bool is_at_end = !has_input(gzip);

    if (gzip->status != CLI_OK || (is_at_end && !gzip->is_in_member) || out_is_stopped(&std_out))
        return false;
    if (!gzip->is_in_member) {
        isal_inflate_reset(state);
        state->crc_flag = ISAL_GZIP;
    }
    state->next_out = buffer_reserve(text, RUN_BYTES);
    state->avail_out = RUN_BYTES;
    if (state->next_out == NULL)
        return false;
    const bool is_sound = isal_inflate(state) == ISAL_DECOMP_OK;
    text->length += RUN_BYTES - state->avail_out;
    gzip->is_in_member = state->block_state != ISAL_BLOCK_FINISH;
    if (!is_sound || (is_at_end && gzip->is_in_member && state->avail_out > 0))
        gzip->status = cli_error(gzip->replay->cli, CLI_DATA, "cannot search all of '%s': its gzip data is %s",
                                 service_topic_name(gzip->replay->topic), is_sound ? "incomplete" : "damaged");
    return gzip->status == CLI_OK;
}

bool gzip_read(struct gzip *gzip, struct buffer *text)
{
    const char *newline = NULL;

    if (gzip->status != CLI_OK)
        return false;
    buffer_append(text, gzip->rest.bytes, gzip->rest.length);
    buffer_clear(&gzip->rest);
    for (size_t known = text->length; newline == NULL && inflate_some(gzip, text); known = text->length)
        newline = memrchr(text->chars + known, '\n', text->length - known);
    if (newline != NULL) {
        buffer_append(&gzip->rest, newline + 1, (size_t)(text->chars + text->length - newline) - 1);
        text->length = (size_t)(newline - text->chars) + 1;
    } else if (text->length > 0 && text->chars[text->length - 1] != '\n') {
        buffer_append(text, "\n", 1);
    }
    if (text->failed || gzip->rest.failed)
        gzip->status = cli_error(gzip->replay->cli, CLI_UNAVAILABLE, "out of memory");
    return text->length > 0 && !text->failed;
}
