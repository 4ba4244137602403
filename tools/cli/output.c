#include "tools/cli/output.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "service/base/clock.h"
#include "service/base/escape.h"


struct out std_out;

static ssize_t write_stderr(void *cookie, const char *data, size_t length)
{
    struct buffer shown = {0};
    int saved = errno;

    (void)cookie;
    escape_add_lines(&shown, data, length);
    for (size_t done = 0; done < shown.length;) {
        ssize_t count = write(STDERR_FILENO, shown.bytes + done, shown.length - done);

        if (count <= 0)
            break;
        done += (size_t)count;
    }
    buffer_free(&shown);
    errno = saved;
    return (ssize_t)length;
}

void out_escape_stderr(void)
{
    FILE *stream = fopencookie(NULL, "w", (cookie_io_functions_t){.write = write_stderr});

    if (stream != NULL && setvbuf(stream, NULL, _IONBF, 0) == 0)
        stderr = stream;
}

void out_init(struct out *out, int fd)
{
    out->fd = fd;
    out->memory = NULL;
    out->is_terminal = fd >= 0 && isatty(fd);
    out->error = 0;
    out->queued = 0;
    out->written = 0;
    out->grace_ns = 0;
    out->grace_end_ns = 0;
    out->used = 0;
}

/* After a signal: whether the reader takes more within the time that is left. */
static bool has_grace(struct out *out)
{
    struct pollfd reader = {.fd = out->fd, .events = POLLOUT};
    uint64_t now_ns = monotonic_ns();
    int ready = -1;

    if (out->grace_ns > 0 && out->grace_end_ns == 0)
        out->grace_end_ns = now_ns + out->grace_ns;
    while (ready < 0 && now_ns < out->grace_end_ns) { /* more signals may come */
        ready = poll(&reader, 1, (int)((out->grace_end_ns - now_ns) / 1000000u) + 1);
        now_ns = monotonic_ns();
    }
    return ready > 0;
}

static bool write_all(struct out *out, const char *data, size_t length)
{
    while (length > 0 && out->error == 0) {
        bool told = out->grace_ns > 0 && cli_stop_signal() != 0;
        ssize_t count;

        if (told && !has_grace(out)) {
            out->error = EINTR;
            break;
        }
        count = write(out->fd, data, told && length > PIPE_BUF ? PIPE_BUF : length); /* for so much there is room */
        if (count < 0) {
            if (errno == EINTR && (cli_stop_signal() == 0 || out->grace_ns > 0))
                continue;
            if (errno == EAGAIN && cli_stop_signal() == 0) { /* somebody else who has it open made it so */
                poll(&(struct pollfd){.fd = out->fd, .events = POLLOUT}, 1, -1);
                continue;
            }
            out->error = errno == EAGAIN ? EINTR : errno;
            break;
        }
        data += count;
        length -= (size_t)count;
        out->written += (uint64_t)count;
        if (length > 0 && cli_stop_signal() != 0 && out->grace_ns == 0)
            out->error = EINTR; /* a signal cut this write short; the next one would block again */
    }
    return out->error == 0;
}

bool out_flush(struct out *out)
{
    size_t used = out->used;

    out->used = 0;
    return write_all(out, out->buffer, used);
}

bool out_write(struct out *out, const void *data, size_t length)
{
    out->queued += length;
    if (out->error != 0)
        return false;
    if (out->memory != NULL) {
        buffer_append(out->memory, data, length);
        return true;
    }
    if (length > sizeof(out->buffer) - out->used) {
        if (!out_flush(out))
            return false;
        if (length >= sizeof(out->buffer))
            return write_all(out, data, length);
    }
    memcpy(out->buffer + out->used, data, length);
    out->used += length;
    return true;
}

static bool out_report(struct out *out, const char *text, size_t length)
{
    struct buffer shown = {0};

    if (!out->is_terminal)
        return out_write(out, text, length);
    escape_add_lines(&shown, text, length);
    if (shown.failed && out->error == 0)
        out->error = ENOMEM;
    if (shown.length > 0)
        out_write(out, shown.bytes, shown.length);
    buffer_free(&shown);
    return out->error == 0;
}

bool out_text(struct out *out, const char *text)
{
    return out_report(out, text, strlen(text));
}

bool out_printf(struct out *out, const char *format, ...)
{
    char text[2048];
    va_list arguments;
    int length;
    char *large;
    bool written;

    va_start(arguments, format);
    length = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (length >= 0 && (size_t)length < sizeof(text))
        return out_report(out, text, (size_t)length);
    va_start(arguments, format);
    length = vasprintf(&large, format, arguments);
    va_end(arguments);
    if (length < 0) {
        out->error = ENOMEM;
        return false;
    }
    written = out_report(out, large, (size_t)length);
    free(large);
    return written;
}

static int write_json(const char *data, size_t length, void *out)
{
    return out_write(out, data, length) ? 0 : -1;
}

bool out_json(struct out *out, json_t *object)
{
    if (json_write(object, write_json, out))
        out_write(out, "\n", 1);
    else if (out->error == 0)
        out->error = ENOMEM;
    return out->error == 0;
}

bool out_idle(struct out *out, int milliseconds)
{
    struct pollfd reader = {.fd = out->fd};

    poll(&reader, 1, milliseconds);
    if ((reader.revents & (POLLERR | POLLHUP)) != 0) /* a pipe reports the first, and a socket the second */
        out->error = EPIPE;
    return out->error == 0 && cli_stop_signal() == 0;
}

int out_finish(struct out *out, const struct cli *cli, int status)
{
    bool written = out_flush(out);

    if (status == CLI_BROKEN_PIPE)
        status = CLI_OK; /* whoever saw it did not look why */
    if (written || (out->error == EINTR && cli_stop_signal() != 0))
        return status;
    if (out->error == EPIPE)
        return status == CLI_OK ? CLI_BROKEN_PIPE : status;
    cli_error(cli, 0, "cannot write the output: %s", strerror(out->error));
    return status == CLI_OK ? CLI_IO : status;
}

static const char *scaled_text(double number, double step, const char *units, char text[NUMBER_TEXT_MAX])
{
    while (number >= step * 0.9995 && units[1] != '\0') {
        number /= step;
        units++;
    }
    snprintf(text, NUMBER_TEXT_MAX,
             number < 9.95 && number > 0 && (units[0] != ' ' || number < 1) ? "%.1f%.*s" : "%.0f%.*s", number,
             units[0] != ' ', units);
    return text;
}

const char *number_text(double number, char text[NUMBER_TEXT_MAX])
{
    return scaled_text(number, 1000, " kMGTP", text);
}

const char *bytes_text(double bytes, char text[NUMBER_TEXT_MAX])
{
    return scaled_text(bytes, 1024, " KMGTP", text);
}

const char *size_text(uint64_t bytes, char text[SIZE_TEXT_MAX])
{
    if (std_out.is_terminal)
        return bytes_text((double)bytes, text);
    snprintf(text, SIZE_TEXT_MAX, "%" PRIu64, bytes);
    return text;
}

const char *size_phrase(uint64_t bytes, char text[SIZE_TEXT_MAX])
{
    size_t length = strlen(size_text(bytes, text));

    if (isdigit((unsigned char)text[length - 1]))
        snprintf(text + length, SIZE_TEXT_MAX - length, " bytes");
    return text;
}

const char *noun_for(uint64_t count, const char *one, const char *many)
{
    return count == 1 ? one : many;
}

const char *duration_text(uint64_t duration_ns, char text[NUMBER_TEXT_MAX])
{
    static const struct {
        double ns;
        const char *unit;
    } units[] = {{1e9, "s"}, {1e6, "ms"}, {1e3, "us"}, {1, "ns"}};
    uint64_t seconds = duration_ns / 1000000000u;
    size_t i = 0;

    if (duration_ns == 0)
        return strcpy(text, "-");
    if (seconds >= 6000)
        snprintf(text, NUMBER_TEXT_MAX, "%" PRIu64 "h%02" PRIu64 "m", seconds / 3600, seconds / 60 % 60);
    else if (seconds >= 100)
        snprintf(text, NUMBER_TEXT_MAX, "%" PRIu64 "m%02" PRIu64 "s", seconds / 60, seconds % 60);
    if (seconds >= 100)
        return text;
    while (i < 3 && (double)duration_ns < units[i].ns)
        i++;
    snprintf(text, NUMBER_TEXT_MAX, (double)duration_ns / units[i].ns < 9.95 && i < 3 ? "%.1f%s" : "%.0f%s",
             (double)duration_ns / units[i].ns, units[i].unit);
    return text;
}

bool out_escaped(struct out *out, const void *data, size_t length)
{
    const unsigned char *bytes = data;

    for (size_t i = 0; i < length && out->error == 0; i++) {
        if (bytes[i] == '\n')
            out_text(out, "\\n");
        else if (bytes[i] == '\t')
            out_text(out, "\\t");
        else if (bytes[i] == '\\' || bytes[i] == '"')
            out_printf(out, "\\%c", bytes[i]);
        else if (bytes[i] < 0x20 || bytes[i] > 0x7e)
            out_printf(out, "\\x%02x", bytes[i]);
        else
            out_write(out, &bytes[i], 1);
    }
    return out->error == 0;
}
