/* fuzz_text.c - the words that people write: positions and times, policies, names. What is taken says itself again. */
#include <stdio.h>
#include <string.h>

#include <walrus/walrus.h>

#include "service/parse/job_answer.h"
#include "service/parse/offset_text.h"
#include "fuzz.h"

static void policies(const char *text)
{
    char again[WALRUS_POLICY_TEXT_MAX];
    struct walrus_error error;
    struct walrus_sync_policy sync, sync_again;
    struct walrus_consistency consistency, consistency_again;
    struct walrus_retention retention, retention_again;
    if (walrus_sync_policy_parse(text, &sync, &error) == WALRUS_OK) {
        MUST(walrus_sync_policy_parse(walrus_sync_policy_text(&sync, again), &sync_again, &error) == WALRUS_OK);
        MUST(sync.mode == sync_again.mode &&
             (sync.mode != WALRUS_SYNC_EVERY || sync.interval_ms == sync_again.interval_ms));
    }
    if (walrus_consistency_parse(text, &consistency, &error) == WALRUS_OK) {
        MUST(walrus_consistency_parse(walrus_consistency_text(&consistency, again), &consistency_again, &error) ==
             WALRUS_OK);
        MUST(consistency.mode == consistency_again.mode);
    }
    if (walrus_retention_parse(text, &retention, &error) == WALRUS_OK) {
        MUST(walrus_retention_parse(walrus_retention_text(&retention, again), &retention_again, &error) == WALRUS_OK);
        MUST(retention.mode == retention_again.mode && retention.limit == retention_again.limit);
    }
}

static void answers(const uint8_t *data, size_t size)
{
    char text[40];
    struct job_answer answer, again;
    if (job_answer_parse(data, size, &answer) != NULL)
        return;
    MUST(answer.verb == JOB_NACK || answer.has_time == (answer.verb == JOB_EXTEND));
    int length = snprintf(text, sizeof text, "%s %ums", job_verb_name(answer.verb), answer.time_ms);
    MUST(job_answer_parse(text, answer.has_time ? (size_t)length : strcspn(text, " "), &again) == NULL);
    MUST(again.verb == answer.verb && again.time_ms == answer.time_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct offset offset;
    char *text = malloc(size + 1); /* of that size, so that a sanitizer sees a step too far */
    MUST(text);
    memcpy(text, data, size);
    text[size] = '\0';
    struct offset from, to;
    const struct time_context context = {.now_ns = UINT64_C(1769860800000000000)};
    const char *invalid = offset_from_text(data, size, &context, &offset);
    const char *invalid_range = offset_range_from_text(text, &context, &from, &to);
    MUST(invalid || (!invalid_range && from.kind == offset.kind && from.value == offset.value));
    if (walrus_name_is_valid(text)) {
        MUST(strlen(text) <= WALRUS_NAME_MAX && text[0] != '\0' && text[0] != '.' && text[0] != '/' && text[0] != '@');
        MUST(strstr(text, "/.") == NULL && strstr(text, "//") == NULL);
    }
    policies(text);
    answers(data, size);
    free(text);
    return 0;
}
