#include "tools/consume/ack_input.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "service/parse/words.h"

#define SHOWN_BYTES_MAX 40

/* Returns the length of the first line with its terminator, or 0 if no line will come. */
static size_t read_line(struct ack_input *input)
{
    for (;;) {
        for (size_t i = 0; i < input->used; i++) {
            if (input->buffer[i] == '\n' || input->buffer[i] == '\r')
                return i + 1;
        }
        if (input->ended || input->used == sizeof(input->buffer))
            return input->used;
        ssize_t got = read(STDIN_FILENO, input->buffer + input->used, sizeof(input->buffer) - input->used);
        if (got >= 0) {
            input->used += (size_t)got;
            input->ended = got == 0;
        } else if ((errno != EINTR && errno != EAGAIN) || cli_stop_signal() != 0) {
            return 0;
        } else if (errno == EAGAIN) {
            poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, -1);
        }
    }
}

static enum ack_answer parse_line(const struct cli *cli, const char *line, size_t length, struct job_answer *given)
{
    const char *problem = job_answer_parse(line, length, given);

    if (problem == NULL)
        return given->verb == JOB_BLANK ? ANSWER_NONE : ANSWER_GIVEN;
    const char *word = word_trim(line, &length);
    cli_note(cli, "invalid answer '%.*s' on standard input (%s); the entry was given back",
             length > SHOWN_BYTES_MAX ? SHOWN_BYTES_MAX : (int)length, word, problem);
    return ANSWER_INVALID;
}

enum ack_answer ack_input_read(const struct cli *cli, struct ack_input *input, struct job_answer *given)
{
    enum ack_answer answer = ANSWER_NONE;
    size_t length;

    while (answer == ANSWER_NONE && (length = read_line(input)) > 0) {
        if (!input->is_in_long_line)
            answer = parse_line(cli, input->buffer, length, given);
        bool has_end = input->buffer[length - 1] == '\n' || input->buffer[length - 1] == '\r';
        input->is_in_long_line = !has_end && (input->is_in_long_line || given->verb == JOB_FAIL);
        input->used -= length;
        memmove(input->buffer, input->buffer + length, input->used);
    }
    return answer;
}
