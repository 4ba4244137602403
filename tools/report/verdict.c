#include "tools/report/verdict.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* The length of the first line of the input, its end included; 0 at the end of the input, an error, or a signal. */
static size_t read_line(struct verdict_input *input)
{
    for (;;) {
        const char *end = memchr(input->buffer, '\n', input->used);
        ssize_t got;

        if (end != NULL)
            return (size_t)(end - input->buffer) + 1;
        if (input->used == sizeof(input->buffer))
            return input->used; /* a line of that length is none of our words */
        got = read(STDIN_FILENO, input->buffer + input->used, sizeof(input->buffer) - input->used);
        if (got > 0)
            input->used += (size_t)got;
        else if (got == 0 || errno != EINTR || cli_stop_signal() != 0)
            return 0;
    }
}

static bool line_is(const struct verdict_input *input, size_t length, const char *word)
{
    if (length > 1 && input->buffer[length - 2] == '\r')
        length--;
    return length == strlen(word) + 1 && memcmp(input->buffer, word, length - 1) == 0;
}

enum verdict verdict_from_input(const struct cli *cli, struct verdict_input *input, int *status)
{
    size_t length = read_line(input);
    enum verdict verdict = VERDICT_GIVE_BACK_AND_END;

    if (length == 0)
        return verdict;
    if (line_is(input, length, "ack"))
        verdict = VERDICT_ACKNOWLEDGE;
    else if (line_is(input, length, "nack"))
        verdict = VERDICT_GIVE_BACK;
    else
        *status = cli_error(cli, CLI_DATA,
                            "standard input says '%.*s' where it must say ack or nack; the entry was given back",
                            length > 40 ? 40 : (int)length - 1, input->buffer);
    input->used -= length;
    memmove(input->buffer, input->buffer + length, input->used);
    return verdict;
}
