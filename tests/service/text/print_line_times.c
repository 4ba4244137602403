/* For line_time_model.py. Each line of the input is "WRITTEN_NS LINE". Prints the time of each LINE, or -. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "service/parse/line_time.h"

int main()
{
    struct line_times times = {};
    char *input = nullptr;
    size_t capacity = 0;

    tzset();
    for (ssize_t length; (length = getline(&input, &capacity, stdin)) > 0;) {
        char *space;
        const uint64_t written_ns = strtoull(input, &space, 10);
        uint64_t time_ns;

        if (line_time_read(&times, space + 1, (size_t)(input + length - space - 1), written_ns, &time_ns)) {
            printf("%" PRIu64 "\n", time_ns);
        } else {
            puts("-");
        }
    }
    free(input);
    return 0;
}
