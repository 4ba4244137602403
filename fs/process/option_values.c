#include "fs/process/option_values.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/process/report.h"

static bool parse_number(const char *text, uint64_t *number)
{
    char *end;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (errno != 0 || end == text || *end != '\0' || text[0] == '-') {
        return false;
    }
    *number = value;
    return true;
}

/* With the units of `retention=bytes:`, by the same parser. */
static bool parse_bytes(const char *text, uint64_t most, uint64_t *bytes)
{
    char as_retention[64];
    struct walrus_retention parsed;
    int length = snprintf(as_retention, sizeof as_retention, "bytes:%s", text);
    if (length >= (int)sizeof as_retention || walrus_retention_parse(as_retention, &parsed, NULL) != WALRUS_OK ||
        parsed.limit > most) {
        return false;
    }
    *bytes = parsed.limit;
    return true;
}

/* An option that may be any number, or any number of bytes. `text`: NULL leaves it as it is. */
static bool take_number(const char *place, const char *name, const char *text, bool of_bytes, uint64_t *number)
{
    if (text == NULL || parse_number(text, number) || (of_bytes && parse_bytes(text, UINT64_MAX, number))) {
        return true;
    }
    report("%s%s=%s: not a number%s", place, name, text, of_bytes ? " of bytes" : "");
    return false;
}

/* An option that is one of `words`, separated by ", ": the number of the one that `text` is; `otherwise` without a
 * text. -1: none, which is reported. */
static int take_word(const char *place, const char *name, const char *text, const char *words, int otherwise)
{
    int number = 0;
    if (text == NULL) {
        return otherwise;
    }
    for (const char *word = words; *word != '\0'; number++) {
        size_t length = strcspn(word, ",");
        if (strlen(text) == length && strncmp(text, word, length) == 0) {
            return number;
        }
        word += length;
        word += strspn(word, ", ");
    }
    report("%s%s=%s: not one of %s", place, name, text, words);
    return -1;
}

static bool take_policies(struct fs_options *options, const char *place)
{
    struct walrus_error error;
    if (options->sync_text != NULL &&
        walrus_sync_policy_parse(options->sync_text, &options->log.sync, &error) != WALRUS_OK) {
        report("%ssync=%s: %s", place, options->sync_text, error.message);
        return false;
    }
    if (options->consistency_text != NULL &&
        walrus_consistency_parse(options->consistency_text, &options->log.consistency, &error) != WALRUS_OK) {
        report("%sconsistency=%s: %s", place, options->consistency_text, error.message);
        return false;
    }
    if (options->retention_text != NULL &&
        walrus_retention_parse(options->retention_text, &options->log.retention, &error) != WALRUS_OK) {
        report("%sretention=%s: %s", place, options->retention_text, error.message);
        return false;
    }
    return true;
}

static bool take_words(struct fs_options *options, const char *place)
{
    /* In the order of their enumerations. Without a word the backend is what the environment says. */
    int nonblock = take_word(place, "nonblock", options->nonblock_text, "consume, peek, off", NONBLOCK_CONSUME);
    int backend = take_word(place, "backend", options->backend_text, "fd, mmap", (int)options->log.backend);
    int transport = take_word(place, "transport", options->transport_text, "auto, uring, plain", TRANSPORT_AUTO);
    int sandbox = take_word(place, "sandbox", options->sandbox_text, "try, on, off", SANDBOX_TRY);
    if (nonblock < 0 || backend < 0 || transport < 0 || sandbox < 0) {
        return false;
    }
    options->nonblock = (enum nonblock_mode)nonblock;
    options->log.backend = (enum walrus_backend)backend;
    options->transport = (enum transport_choice)transport;
    options->sandbox = (enum sandbox_choice)sandbox;
    return true;
}

static bool take_numbers(struct fs_options *options, const char *place)
{
    uint64_t batch_bytes = options->batch_bytes_max;
    if (options->batch_bytes_text != NULL &&
        !parse_bytes(options->batch_bytes_text, WALRUS_BATCH_BYTES_MAX, &batch_bytes)) {
        report("%sbatch_bytes=%s: not <n>[K|M|G|T] from 1 to %lluG", place, options->batch_bytes_text,
               (unsigned long long)(WALRUS_BATCH_BYTES_MAX >> 30));
        return false;
    }
    options->batch_bytes_max = batch_bytes;
    return take_number(place, "topics_max", options->topics_max_text, false, &options->log.topics_max) &&
           take_number(place, "topic_bytes_max", options->topic_bytes_max_text, true, &options->log.topic_bytes_max) &&
           take_number(place, "free_bytes_min", options->free_bytes_min_text, true, &options->log.free_bytes_min);
}

bool option_values_apply(struct fs_options *options, const char *place)
{
    if (!take_policies(options, place) || !take_words(options, place) || !take_numbers(options, place)) {
        return false;
    }
    if (options->key_text != NULL) {
        options->log.instance_key = options->key_text;
    }
    return true;
}
