/* note_operations.c - makes a daemon name each change that it applies and each read that it looks up, for coverage.py.
 * For the control, LOSE_TRIMS makes each trim succeed without an effect.
 */
#include <stdio.h>
#include <stdlib.h>

#include "service/core/local.h"
#include "service/core/operation.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp,readability-identifier-naming): the linker's
 * names */
enum walrus_code __real_mutation_apply(struct service *service, struct mutation *mutation);
enum walrus_code __wrap_mutation_apply(struct service *service, struct mutation *mutation);
const struct operation_type *__real_operation_of(uint64_t number);
const struct operation_type *__wrap_operation_of(uint64_t number);

enum walrus_code __wrap_mutation_apply(struct service *service, struct mutation *mutation)
{
    (void)fprintf(stderr, "noted MUTATION %u\n", (unsigned)mutation->kind);
    if (mutation->kind == MUTATION_TOPIC_TRIM && getenv("LOSE_TRIMS"))
        return WALRUS_OK;
    return __real_mutation_apply(service, mutation);
}

const struct operation_type *__wrap_operation_of(uint64_t number)
{
    if (operation_is_read(number))
        (void)fprintf(stderr, "noted QUERY %u\n", (unsigned)(number - READ_OPERATION(0)));
    return __real_operation_of(number);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp,readability-identifier-naming) */
