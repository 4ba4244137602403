#include "service/parse/rule_text.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_daemon.h>

#include "service/base/failure.h"
#include "service/parse/words.h"

#define MS_NS UINT64_C(1000000)
#define SECOND_NS UINT64_C(1000000000)
#define DAY_MS 86400000U

bool rule_is_listed(const struct rule *rule, const void *rules)
{
    return !rule->hides_default || !rule_is_default(rule, rules);
}

uint32_t rule_directory_bytes(const struct rule *rule, const void *rules)
{
    if (rule->type == RULE_SYNC)
        return ((const struct own_sync *)rule_value(rule, rules))->directory_bytes;
    return rule->type == RULE_RETENTION ? ((const struct own_retention *)rule_value(rule, rules))->directory_bytes : 0;
}

const char *rule_inherited_key(const struct rule *rule, char key[RULE_KEY_MAX])
{
    (void)snprintf(key, RULE_KEY_MAX, "%s_inherited", rule->json_key);
    return key;
}

/* ---- printing ---------------------------------------------------------------------------------------------------- */

/* Exactly, in the largest unit that fits. */
static const char *time_text_ms(uint32_t ms, char room[RULE_TEXT_MAX])
{
    static const struct {
        uint32_t ms;
        const char *name;
    } units[] = {{3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    size_t i = 0;
    while (ms % units[i].ms != 0)
        i++;
    (void)snprintf(room, RULE_TEXT_MAX, "%" PRIu32 "%s", ms / units[i].ms, units[i].name);
    return room;
}

static const char *rate_text(uint64_t rate, char room[RULE_TEXT_MAX])
{
    char period[RULE_TEXT_MAX];
    if (rate == 0)
        return "none";
    (void)time_text_ms(rule_rate_period_ms(rate), period);
    const bool is_one_unit = period[0] == '1' && !isdigit((unsigned char)period[1]);
    (void)snprintf(room, RULE_TEXT_MAX, "%" PRIu32 "/%.16s", rule_rate_entries(rate), period + is_one_unit);
    return room;
}

static const char *retention_text(const struct own_retention *retention, char room[RULE_TEXT_MAX])
{
    return walrus_retention_limits_text(
        &(struct walrus_retention_limits){retention->rule, retention->size_limit, retention->total_limit}, room);
}

const char *rule_text(const struct rule *rule, const void *rules, char room[RULE_TEXT_MAX])
{
    const void *value = rule_value(rule, rules);
    if ((rule->type == RULE_COUNT || rule->type == RULE_TIME_MS) && rule_is_default(rule, rules))
        return "none";
    switch (rule->type) {
    case RULE_SWITCH:
        return rule_load_number(rule, rules) != 0 ? "yes" : "no";
    case RULE_COUNT:
        if (rule->words != NULL && rule_load_number(rule, rules) == UINT32_MAX)
            return rule->words[0];
        (void)snprintf(room, RULE_TEXT_MAX, "%" PRIu64, rule_load_number(rule, rules));
        return room;
    case RULE_TIME_MS:
        return time_text_ms((uint32_t)rule_load_number(rule, rules), room);
    case RULE_RATE:
        return rate_text(rule_load_number(rule, rules), room);
    case RULE_CHOICE:
        /* A newer daemon may know more words. */
        return rule_load_number(rule, rules) <= rule_most(rule) ? rule->words[rule_load_number(rule, rules)]
                                                                : "unknown";
    case RULE_FRAMING:
        return walrus_framing_text(*(const enum walrus_framing *)value);
    case RULE_SYNC:
        return walrus_sync_policy_text(&((const struct own_sync *)value)->policy, room);
    case RULE_RETENTION:
        return retention_text(value, room);
    case RULE_CONSISTENCY:
        return walrus_consistency_text(&((const struct own_consistency *)value)->policy, room);
    case RULE_TOPIC_NAME:
        break;
    }
    return value;
}

/* ---- numbers, words and names ------------------------------------------------------------------------------------ */

/* What one call of rule_parse() was given. */
struct input {
    const struct rule *rule;
    const char *label;
    const char *text;
    void *rules;
    struct walrus_error *error;
};

static bool says(const char *text, const char *word)
{
    return word_is(text, strlen(text), word);
}

static bool says_none(const char *text)
{
    return says(text, "none") || says(text, "off");
}

static enum walrus_code refuse(const struct input *input, const char *expected)
{
    return service_fail(input->error, WALRUS_E_INVALID, EINVAL, "invalid value '%.60s' for %s (expected %s)",
                        input->text, input->label, expected);
}

static enum walrus_code store(const struct input *input, uint64_t number)
{
    rule_store_number(input->rule, input->rules, number);
    return WALRUS_OK;
}

static enum walrus_code parse_switch(const struct input *input)
{
    if (!says(input->text, "yes") && !says(input->text, "no"))
        return refuse(input, "yes or no");
    return store(input, says(input->text, "yes"));
}

static enum walrus_code parse_count(const struct input *input)
{
    uint64_t count = 0;
    char expected[RULE_TEXT_MAX];
    if (says_none(input->text))
        return store(input, 0);
    if (input->rule->words != NULL && says(input->text, input->rule->words[0]))
        return store(input, UINT32_MAX);
    if (walrus_count_parse(input->text, &count, NULL) == WALRUS_OK && count <= rule_most(input->rule))
        return store(input, count);
    (void)snprintf(expected, sizeof expected, "a number up to %" PRIu32 ", or none", rule_most(input->rule));
    return refuse(input, expected);
}

static enum walrus_code refuse_time(const struct input *input)
{
    uint32_t most_ms = rule_most(input->rule);
    char most[RULE_TEXT_MAX];
    size_t length = strlen(input->text);
    const char *trimmed = word_trim(input->text, &length);
    bool lacks_unit = length > 0 && isdigit((unsigned char)trimmed[length - 1]);
    if (most_ms == UINT32_MAX)
        (void)snprintf(most, sizeof most, "%" PRIu32 "d", most_ms / DAY_MS);
    else
        (void)time_text_ms(most_ms, most);
    return service_fail(input->error, WALRUS_E_INVALID, EINVAL,
                        "invalid value '%.60s' for %s: expected a time such as 30s or 2h, at most %s, or none%s",
                        input->text, input->label, most, lacks_unit ? "; a number without a unit means seconds" : "");
}

/* A time is rounded up, because 0 would turn the setting off. */
static enum walrus_code parse_time(const struct input *input)
{
    uint64_t ns = 0;
    if (says_none(input->text))
        return store(input, 0);
    if (walrus_duration_parse(input->text, SECOND_NS, &ns, NULL) != WALRUS_OK || ns > rule_most(input->rule) * MS_NS)
        return refuse_time(input);
    return store(input, (ns + MS_NS - 1) / MS_NS);
}

/* A unit without a number means one of it, as in 10/s. */
static enum walrus_code parse_rate(const struct input *input)
{
    char count_text[RULE_TEXT_MAX];
    char period_text[RULE_TEXT_MAX];
    const char *slash = strchr(input->text, '/');
    uint64_t count = 0;
    uint64_t ns = 0;
    if (says_none(input->text))
        return store(input, 0);
    if (slash != NULL && strlen(input->text) < RULE_TEXT_MAX) {
        const char *period = slash + 1 + strspn(slash + 1, " ");
        (void)snprintf(count_text, sizeof count_text, "%.*s", (int)(slash - input->text), input->text);
        (void)snprintf(period_text, sizeof period_text, "%s%s", isalpha((unsigned char)*period) ? "1" : "", period);
        if (walrus_count_parse(count_text, &count, NULL) == WALRUS_OK && count > 0 && count <= UINT32_MAX &&
            walrus_duration_parse(period_text, SECOND_NS, &ns, NULL) == WALRUS_OK && ns > 0 && ns <= UINT32_MAX * MS_NS)
            return ns % MS_NS == 0 ? store(input, rule_rate((uint32_t)count, (uint32_t)(ns / MS_NS)))
                                   : refuse(input, "a time in whole milliseconds, such as 1000/ms in place of 1/1us");
    }
    return refuse(input, "a whole number above 0 and a time of at most 49d, such as 10/s or 1/2s, or none");
}

static enum walrus_code parse_choice(const struct input *input)
{
    const char *const *words = input->rule->words;
    char expected[RULE_TEXT_MAX] = "";
    for (size_t i = 0; words[i] != NULL; i++) {
        if (says(input->text, words[i]))
            return store(input, i);
        word_add_alternative(expected, sizeof expected, words[i], words[i + 1] == NULL);
    }
    return refuse(input, expected);
}

static enum walrus_code parse_framing(const struct input *input)
{
    enum walrus_code code = walrus_framing_parse(input->text, rule_member(input->rule, input->rules), input->error);
    bool is_flag = input->label[0] == '-';
    if (code != WALRUS_OK && is_flag)
        return service_fail(input->error, WALRUS_E_INVALID, EINVAL,
                            "invalid value '%.60s' for %s: expected line, write or nul", input->text, input->label);
    return code;
}

static enum walrus_code parse_topic_name(const struct input *input)
{
    if (input->text[0] != '\0' && !walrus_name_is_valid(input->text))
        return service_fail(input->error, WALRUS_E_INVALID, EINVAL,
                            "invalid topic name '%.200s' for %s (at most %d bytes, 1 to %d between slashes; no control "
                            "characters; no leading '.' or '@')",
                            input->text, input->label, (int)WALRUS_NAME_MAX, (int)WALRUS_NAME_COMPONENT_MAX);
    (void)snprintf(rule_member(input->rule, input->rules), input->rule->bytes, "%s", input->text);
    return WALRUS_OK;
}

/* ---- policies ---------------------------------------------------------------------------------------------------- */

static bool says_inherited(const char *text)
{
    const char *remark = strchr(text, '(');
    if (remark != NULL)
        return says(remark, "(log)") || strncasecmp(remark, "(directory", strlen("(directory")) == 0;
    return says(text, "log") || says(text, "inherit");
}

static enum walrus_code parse_retention(const char *text, struct own_retention *retention, struct walrus_error *error)
{
    struct walrus_retention_limits limits = {};
    const enum walrus_code code = walrus_retention_parse_limits(text, &limits, error);
    retention->rule = limits.rule;
    retention->size_limit = limits.size_bytes;
    retention->total_limit = limits.total_bytes;
    return code;
}

/* These messages name the policy themselves, and not the label. */
static enum walrus_code parse_policy(const struct input *input)
{
    void *member = rule_member(input->rule, input->rules);
    memset(member, 0, input->rule->bytes);
    if (says_inherited(input->text))
        return WALRUS_OK;
    if (input->rule->type == RULE_SYNC) {
        struct own_sync *sync = member;
        sync->is_own = true;
        return walrus_sync_policy_parse(input->text, &sync->policy, input->error);
    }
    if (input->rule->type == RULE_RETENTION) {
        struct own_retention *retention = member;
        retention->is_own = true;
        return parse_retention(input->text, retention, input->error);
    }
    struct own_consistency *consistency = member;
    consistency->is_own = true;
    return walrus_consistency_parse(input->text, &consistency->policy, input->error);
}

enum walrus_code rule_parse(const struct rule *rule, const char *label, const char *text, void *rules,
                            struct walrus_error *error)
{
    const struct input input = {rule, label, text, rules, error};
    switch (rule->type) {
    case RULE_SWITCH:
        return parse_switch(&input);
    case RULE_COUNT:
        return parse_count(&input);
    case RULE_TIME_MS:
        return parse_time(&input);
    case RULE_RATE:
        return parse_rate(&input);
    case RULE_CHOICE:
        return parse_choice(&input);
    case RULE_TOPIC_NAME:
        return parse_topic_name(&input);
    case RULE_FRAMING:
        return parse_framing(&input);
    case RULE_SYNC:
    case RULE_RETENTION:
    case RULE_CONSISTENCY:
        break;
    }
    return parse_policy(&input);
}
