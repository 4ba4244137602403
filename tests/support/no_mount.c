/*
 * no_mount.c - for what is linked with fs/consumer.c and has no mount: no answer is ever on its way.
 */
#include "fs/transport/uring_answer.h"

struct uring_answer uring_last_answer(void)
{
    return (struct uring_answer){0};
}

bool uring_answer_has_arrived(const struct uring_answer *answer)
{
    return answer->entry == NULL;
}
