#include "store/files/file_names.h"

#include <string.h>

#include "io/io.h"
#include "store/files/catalog.h"
#include "store/files/cursor_file.h"
#include "store/files/journal.h"
#include "store/files/segment_set.h"

static const char *const fixed[] = {
    CATALOG_NAME,         CATALOG_NEW_NAME,  MARK_NAME,    MARK_NEW_NAME,  CURSOR_FILE_NAME, JOURNAL_NAME,
    JOURNAL_DAMAGED_NAME, ACKNOWLEDGED_NAME, IO_LOCK_NAME, "control.sock", /* of whoever serves the log to others */
    "queue.state",        "queue.state.new",
};

/* What stands before a number, and behind it. */
static const struct {
    const char *before, *behind;
} numbered[] = {
    {JOURNAL_DAMAGED_NAME "-", ""},
    {REPAIR_REPORT_PREFIX, "."},
    {REPAIR_ASIDE_PREFIX, "."},
};

static bool begins_with(const char *name, const char *prefix)
{
    return strncmp(name, prefix, strlen(prefix)) == 0;
}

bool file_name_is_of_log(const char *name)
{
    uint64_t id;
    if (begins_with(name, REPAIR_BETWEEN_PREFIX))
        name += strlen(REPAIR_BETWEEN_PREFIX);
    for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
        if (strcmp(name, fixed[i]) == 0)
            return true;
    }
    for (size_t i = 0; i < sizeof(numbered) / sizeof(numbered[0]); i++) {
        if (!begins_with(name, numbered[i].before))
            continue;
        const char *number = name + strlen(numbered[i].before);
        size_t digits = strspn(number, "0123456789");
        if (digits > 0 && begins_with(number + digits, numbered[i].behind))
            return true;
    }
    return segment_name_parse(name, &id);
}
