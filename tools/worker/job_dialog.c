#include "tools/worker/job_dialog.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "service/base/clock.h"

constexpr int PIPE_BYTES = 256 << 10;      /* what a fast command reads while the output rests */
constexpr uint64_t STEP_NS = 100'000'000;  /* a faster step is followed by a larger one, and a slower by a smaller */
constexpr unsigned NEXT_BYTE_LOOKS = 8;    /* in quick succession, because an idle command reads the byte at once */
constexpr long NEXT_BYTE_LOOK_NS = 10'000; /* between them */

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
    dialog->has_answered = dialog->reads_ahead = false;
    dialog->step_bytes = 0;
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

static void set_phase(struct job_dialog *dialog, enum dialog_phase phase)
{
    pthread_mutex_lock(&dialog->lock);
    dialog->phase = phase;
    pthread_mutex_unlock(&dialog->lock);
}

/* The first byte of an empty line is all of it, so no step ends before one. */
static void begin_step(struct job_dialog *dialog)
{
    const char *text = dialog->text.data;
    const char *at = text + dialog->step_end;
    const char *end = text + dialog->text.length;
    const char *last = end;

    while (last > at && last[-1] == dialog->delimiter)
        last--;
    last = memrchr(at, dialog->delimiter, (size_t)(last - at));
    const bool flows = last == nullptr || dialog->reads_ahead;
    if (!flows) {
        end = at + MIN(dialog->step_bytes, (size_t)(last - at));
        while (*end != dialog->delimiter || end[1] == dialog->delimiter)
            end++;
        end++;
    }
    dialog->step_start = dialog->step_end;
    dialog->step_end = (size_t)(end - text);
    dialog->given += count_lines(&at, end, dialog->delimiter);
    dialog->step_began_ns = monotonic_ns();
    set_phase(dialog, flows ? DIALOG_FLOWING : DIALOG_STEP);
}

/* The command has read the byte after the step. */
static void end_step(struct job_dialog *dialog, struct job_output *output)
{
    const size_t bytes = dialog->step_end - dialog->step_start;

    while (!dialog->has_excess && job_dialog_receive(dialog, output))
        continue;
    if (dialog->has_excess)
        return;
    dialog->reads_ahead = dialog->answered < dialog->given;
    if (!dialog->reads_ahead) {
        pthread_mutex_lock(&dialog->lock);
        dialog->proved = dialog->answered;
        dialog->proved_bytes = dialog->answer_bytes;
        pthread_mutex_unlock(&dialog->lock);
    }
    if (bytes > 0)
        dialog->step_bytes =
            monotonic_ns() - dialog->step_began_ns < STEP_NS ? MAX(dialog->step_bytes, 2 * bytes - 1) : (bytes - 1) / 2;
    begin_step(dialog);
}

bool job_dialog_ask(struct job_dialog *dialog, struct walrus_slice text, size_t count, char delimiter)
{
    const char *at = text.data;
    const char *end = at + text.length;

    dialog->text = text;
    dialog->delimiter = delimiter;
    dialog->asked = count;
    dialog->sent_bytes = dialog->answered = dialog->taken = dialog->answer_bytes = 0;
    dialog->step_start = dialog->step_end = dialog->given = dialog->proved = dialog->proved_bytes = 0;
    dialog->has_excess = false;
    dialog->phase = DIALOG_STEP; /* one without lines, which finds a greeting or a late line of the last job */
    return count_lines(&at, end, delimiter) == count && at == end;
}

static bool has_read_all(const struct job_dialog *dialog, bool has_just_sent)
{
    const bool is_idle = dialog->has_answered && dialog->answered == dialog->given;

    for (unsigned i = 0; job_dialog_unread_bytes(dialog) > 0; i++) {
        if (!is_idle || !has_just_sent || i == NEXT_BYTE_LOOKS)
            return false;
        (void)nanosleep(&(struct timespec){.tv_nsec = NEXT_BYTE_LOOK_NS}, nullptr);
    }
    return true;
}

bool job_dialog_send(struct job_dialog *dialog, struct job_output *output)
{
    const char *text = dialog->text.data;

    while (dialog->asked > 0 && !dialog->has_excess) {
        const size_t end = dialog->step_end + (dialog->phase == DIALOG_NEXT_BYTE);
        const ssize_t count =
            end > dialog->sent_bytes ? write(dialog->fd, text + dialog->sent_bytes, end - dialog->sent_bytes) : 0;

        dialog->sent_bytes += count > 0 ? (size_t)count : 0;
        if (end > dialog->sent_bytes)
            return true;
        /* A greeting that is not flushed comes together with the first answer, so nothing is sent before that. */
        if (dialog->phase == DIALOG_FLOWING || (dialog->given > 0 && !dialog->has_answered) ||
            !has_read_all(dialog, count > 0))
            break;
        if (dialog->phase == DIALOG_NEXT_BYTE)
            end_step(dialog, output);
        else if (text[end] == dialog->delimiter || dialog->reads_ahead)
            begin_step(dialog);
        else
            set_phase(dialog, DIALOG_NEXT_BYTE);
    }
    return false;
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
        /* A filter such as tr may pass on the byte after a step. */
        dialog->has_excess |=
            is_unasked || dialog->answered + (at < end && dialog->phase != DIALOG_NEXT_BYTE) > dialog->given;
        dialog->has_answered |= count > 0;
    }
    pthread_mutex_unlock(&dialog->lock);
    return has_read;
}

size_t job_dialog_take(struct job_dialog *dialog, struct job_output *output, struct buffer *answers, bool has_ended)
{
    struct buffer *bytes = &output->bytes;
    size_t count = 0;

    pthread_mutex_lock(&dialog->lock);
    if (!dialog->has_excess && (has_ended || dialog->phase == DIALOG_FLOWING)) {
        dialog->proved = dialog->answered;
        dialog->proved_bytes = dialog->answer_bytes;
    }
    char *to = dialog->proved_bytes > 0 ? buffer_reserve(answers, dialog->proved_bytes) : nullptr;
    if (to != nullptr) {
        const char *end = bytes->chars + dialog->proved_bytes;

        for (const char *line = bytes->chars, *next; line < end; line = next) {
            next = (const char *)memchr(line, dialog->delimiter, (size_t)(end - line)) + 1;
            to = next - line > 1 ? mempcpy(to, line, (size_t)(next - line)) : to;
        }
        answers->length = (size_t)(to - answers->chars);
        bytes->length -= dialog->proved_bytes;
        memmove(bytes->chars, end, bytes->length);
        count = dialog->proved - dialog->taken;
        dialog->taken = dialog->proved;
        dialog->answer_bytes -= dialog->proved_bytes;
        dialog->proved_bytes = 0;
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
