/*
 * job_metadata.c - whoever may append to a topic chooses this text, so it must not be able to change how the job runs.
 * Every variable has our prefix and a name of letters, digits and underscores. Their number is limited, so that no
 * entry keeps its job from starting.
 */
#include "tools/queue/job_metadata.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <walrus/walrus_metadata.h>

#include "service/base/buffer.h"
#include "service/parse/time_text.h"

#define KEY "WALRUS_ENTRY_KEY="
#define PRODUCER_TIME "WALRUS_ENTRY_PRODUCER_TIME="
#define IS_NULL "WALRUS_ENTRY_NULL="
#define HEADER "WALRUS_ENTRY_HEADER_"
#define HEADERS_MAX 256 /* the last ones count, which include those of a dead letter */

/* Strings NAME=VALUE that the environment points to. setenv() would keep a copy of every value for good. */
static struct buffer variables;

static bool is_ours(const char *variable)
{
    static const char *const prefixes[] = {KEY, PRODUCER_TIME, IS_NULL, HEADER};

    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncmp(variable, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    }
    return false;
}

/* Also removes what this process has inherited, as a worker that runs inside another worker's job. */
static void remove_variables(void)
{
    char **kept = environ;

    for (char **variable = environ; variable != NULL && *variable != NULL; variable++) {
        if (!is_ours(*variable))
            *kept++ = *variable;
    }
    if (kept != NULL)
        *kept = NULL;
}

/* A variable cannot hold a null value or a NUL byte. Its name alone makes putenv() remove an earlier one. */
static void end_variable(struct walrus_slice value)
{
    if (value.data != NULL && memchr(value.data, '\0', value.length) == NULL)
        buffer_append(&variables, value.data, value.length);
    else if (!variables.failed)
        variables.length--;
    buffer_append(&variables, "", 1);
}

static void add_header(const struct walrus_field *header)
{
    buffer_printf(&variables, HEADER);
    for (size_t i = 0; i < header->name.length; i++) {
        char byte = ((const char *)header->name.data)[i];

        if (byte >= 'a' && byte <= 'z')
            byte = (char)(byte - 'a' + 'A');
        else if ((byte < 'A' || byte > 'Z') && (byte < '0' || byte > '9'))
            byte = '_';
        buffer_append(&variables, &byte, 1);
    }
    buffer_append(&variables, "=", 1);
    end_variable(header->value);
}

static void add_variables(struct walrus_slice metadata)
{
    struct walrus_field field;
    char time[TIME_TEXT_MAX];
    size_t headers_left = 0;

    for (struct walrus_slice rest = metadata; walrus_metadata_next(&rest, &field);)
        headers_left += field.kind == WALRUS_FIELD_HEADER;
    while (walrus_metadata_next(&metadata, &field)) {
        if (field.kind == WALRUS_FIELD_KEY) {
            buffer_printf(&variables, KEY);
            end_variable(field.value);
        } else if (field.kind == WALRUS_FIELD_PRODUCER_TIME) {
            buffer_printf(&variables, PRODUCER_TIME "%s%c", time_text(field.time_ns, time), '\0');
        } else if (field.kind == WALRUS_FIELD_NULL) {
            buffer_printf(&variables, IS_NULL "1%c", '\0');
        } else if (headers_left-- <= HEADERS_MAX) {
            add_header(&field);
        }
    }
}

int job_metadata_export(const struct walrus_entry *entry)
{
    remove_variables();
    buffer_free(&variables);
    add_variables(walrus_entry_metadata(entry));
    for (size_t at = 0; !variables.failed && at < variables.length; at += strlen(variables.chars + at) + 1)
        variables.failed = putenv(variables.chars + at) != 0;
    return variables.failed ? ENOMEM : 0;
}
