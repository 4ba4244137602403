#include "tools/worker/job_dialog.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

constexpr int PIPE_BYTES = 256 << 10; /* what a fast command reads while the output rests */

/* The worker keeps the other end open too, so a write never fails because the command has died. */
int job_dialog_open(struct job_dialog *dialog, struct job_input *input)
{
    int ends[2];

    *input = (struct job_input){.fd = -1, .anchor = -1};
    if (pipe2(ends, O_CLOEXEC) != 0)
        return errno;
    input->fd = ends[0];
    dialog->fd = ends[1];
    dialog->is_open = true;
    dialog->phase = DIALOG_FIRST_BYTE;
    (void)fcntl(dialog->fd, F_SETPIPE_SZ, PIPE_BYTES);
    (void)fcntl(dialog->fd, F_SETFL, O_NONBLOCK);
    return 0;
}

void job_dialog_close(struct job_dialog *dialog)
{
    if (dialog->is_open)
        close(dialog->fd);
    dialog->is_open = false;
}

/* Counts the lines that end in the bytes from *at to `end`, and moves *at past the last one. */
static size_t count_lines(const char **at, const char *end, char delimiter)
{
    size_t count = 0;

    for (const char *found; *at < end && (found = memchr(*at, delimiter, (size_t)(end - *at))) != nullptr; count++)
        *at = found + 1;
    return count;
}

bool job_dialog_ask(struct job_dialog *dialog, struct walrus_slice text, size_t count, char delimiter)
{
    const char *at = text.data;
    const char *end = at + text.length;

    dialog->text = text;
    dialog->delimiter = delimiter;
    dialog->asked = count;
    dialog->sent_bytes = dialog->answered = dialog->taken = dialog->answer_bytes = 0;
    dialog->has_excess = false;
    return count_lines(&at, end, delimiter) == count && at == end;
}

bool job_dialog_send(struct job_dialog *dialog, struct job_output *output)
{
    const char *text = dialog->text.data;
    size_t end = dialog->text.length;

    if (dialog->asked == 0)
        return false;
    if (dialog->phase == DIALOG_FIRST_BYTE &&
        (text[0] == dialog->delimiter || (dialog->sent_bytes > 0 && job_dialog_unread_bytes(dialog) == 0))) {
        (void)job_dialog_receive(dialog, output);
        dialog->phase = DIALOG_FIRST_LINE;
    }
    if (dialog->phase != DIALOG_FLOWING)
        end =
            dialog->phase == DIALOG_FIRST_BYTE ? 1 : (size_t)((char *)memchr(text, dialog->delimiter, end) - text) + 1;
    if (end > dialog->sent_bytes && !dialog->has_excess) {
        const ssize_t count = write(dialog->fd, text + dialog->sent_bytes, end - dialog->sent_bytes);

        dialog->sent_bytes += count > 0 ? (size_t)count : 0;
    }
    return end > dialog->sent_bytes;
}

size_t job_dialog_unread_bytes(const struct job_dialog *dialog)
{
    int bytes = 0;

    return ioctl(dialog->fd, FIONREAD, &bytes) == 0 ? (size_t)bytes : 0;
}

bool job_dialog_receive(struct job_dialog *dialog, struct job_output *output)
{
    pthread_mutex_lock(&dialog->lock);
    const size_t old_bytes = output->bytes.length;
    if (output->fd >= 0)
        job_output_read(output);
    const bool has_read = output->bytes.length > old_bytes;
    if (has_read) {
        const char *at = output->bytes.chars + old_bytes;
        const char *end = output->bytes.chars + output->bytes.length;
        const bool is_unasked = dialog->answered == 0 && job_dialog_unread_bytes(dialog) >= dialog->sent_bytes;
        const size_t count = count_lines(&at, end, dialog->delimiter);

        dialog->answered += count;
        if (count > 0)
            dialog->answer_bytes = (size_t)(at - output->bytes.chars);
        /* A filter such as tr may pass on the first byte. */
        const size_t most = dialog->phase == DIALOG_FLOWING ? dialog->asked : 1;
        dialog->has_excess |=
            is_unasked || dialog->answered + (at < end) > most || (dialog->phase == DIALOG_FIRST_BYTE && count > 0);
        if (count > 0)
            dialog->phase = DIALOG_FLOWING;
    }
    pthread_mutex_unlock(&dialog->lock);
    return has_read;
}

size_t job_dialog_take(struct job_dialog *dialog, struct job_output *output, struct buffer *answers)
{
    struct buffer *bytes = &output->bytes;
    size_t count = 0;

    pthread_mutex_lock(&dialog->lock);
    char *to =
        dialog->answer_bytes > 0 && !dialog->has_excess ? buffer_reserve(answers, dialog->answer_bytes) : nullptr;
    if (to != nullptr) {
        const char *end = bytes->chars + dialog->answer_bytes;

        for (const char *line = bytes->chars, *next; line < end; line = next) {
            next = (const char *)memchr(line, dialog->delimiter, (size_t)(end - line)) + 1;
            to = next - line > 1 ? mempcpy(to, line, (size_t)(next - line)) : to;
        }
        answers->length = (size_t)(to - answers->chars);
        bytes->length -= dialog->answer_bytes;
        memmove(bytes->chars, end, bytes->length);
        count = dialog->answered - dialog->taken;
        dialog->taken = dialog->answered;
        dialog->answer_bytes = 0;
    }
    pthread_mutex_unlock(&dialog->lock);
    return count;
}

struct walrus_slice job_dialog_open_line(const struct job_dialog *dialog)
{
    const char *line = dialog->text.data;
    const char *end = line + dialog->text.length;
    const char *next = line;

    for (size_t i = 0; i <= dialog->taken; i++) {
        line = next;
        next = (const char *)memchr(line, dialog->delimiter, (size_t)(end - line)) + 1;
    }
    return (struct walrus_slice){line, (size_t)(next - line)};
}
