#include "fs/process/command_line.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/process/option_values.h"
#include "service/base/say.h"
#include "service/net/log_url.h"
#include "service/parse/config_file.h"
#include "service/parse/words.h"

/* The library has no limit: who makes topics there owns the log. */
#define TOPICS_MAX_DEFAULT 1000000

#define CONFIG_BYTES_MAX (1u << 20)
#define OPTION_BYTES_MAX (2 * PATH_MAX)

/* For mount(8) and the boot, or about things that this file system lacks: access times, links, mandatory locks,
 * and running on a caller's CPU. */
static const char *const ignored[] = {
    "defaults",      "auto",     "noauto",     "nofail",     "_netdev",       "user",     "nouser",     "users",
    "owner",         "group",    "comment",    "relatime",   "norelatime",    "diratime", "nodiratime", "strictatime",
    "nostrictatime", "lazytime", "nolazytime", "symfollow",  "nosymfollow",   "silent",   "loud",       "iversion",
    "noiversion",    "mand",     "nomand",     "colocation", "no_colocation", NULL};

/* libfuse handles these. Its max_read would break the mount, and its io_uring would compete with our transport. */
static const char *const for_libfuse[] = {"exec",    "suid",      "dev",        "atime",       "async",
                                          "dirsync", "fsname",    "subtype",    "blkdev",      "blksize",
                                          "context", "fscontext", "defcontext", "rootcontext", "default_permissions",
                                          NULL};

void options_print_help(void)
{
    fputs("usage: walrusfs [DATADIR] MOUNTPOINT [-o OPTION[,OPTION...]] [-f] [-d]\n"
          "       walrusfs walrus://HOST:PORT[,HOST:PORT...] MOUNTPOINT -o credential=FILE[,OPTION...]\n"
          "       walrusfs --no-mount [DATADIR] [-o OPTION[,OPTION...]] [-f]\n"
          "\n"
          "Mounts the log in DATADIR so that each topic is a file. DATADIR is created if it is\n"
          "missing (default: $WALRUS_DATA_DIR, else wal_files). To unmount: walrus umount MOUNTPOINT\n"
          "\n"
          "    -f, --foreground        stay in the foreground\n"
          "    -d, --debug             print every request (implies -f)\n"
          "    --no-mount              serve the log to the walrus command without mounting it\n"
          "    -h, --help              show this help\n"
          "    -V, --version           show the version\n"
          "\n"
          "Data:\n"
          "    -o sync=POLICY          when appends reach the disk: each, none or every:TIME\n"
          "                            (default every:200ms; -o sync alone means each)\n"
          "    -o consistency=MODE     when cursors reach the disk: strict (default) or at-least-once:N\n"
          "    -o retention=RULE       what topics keep: default, consumed, all, bytes:SIZE or age:TIME.\n"
          "                            total:SIZE limits the disk space of all topics, also beside age or bytes;\n"
          "                            default keeps consumed entries until the disk needs the room;\n"
          "                            consumed frees an entry once every group has consumed it\n"
          "    -o undo=TIME            keep deleted topics this long (default 24h). 0 keeps none,\n"
          "                            and makes the retention default act like consumed\n"
          "    -o undo_bytes=SIZE      keep this much of both even on a low disk (default 1G)\n"
          "    -o compress=on|off      pack finished blocks in the background (a new log: on).\n"
          "                            Later mounts keep compress, retention=all, and an undo or undo_bytes\n"
          "                            above its default, unless they name another value.\n"
          "    -o compress_delay=TIME  leave a finished block plain for this long (default 10s)\n"
          "    -o key=NAME             use the separate log in DATADIR/NAME\n"
          "\n"
          "Mount:\n"
          "    -o guard                keep the bare mount point unwritable while nothing is mounted.\n"
          "                            Root's mount makes it immutable, so rm fails with EPERM (Operation\n"
          "                            not permitted) even for root. A mount without guard undoes that\n"
          "    -o ro                   refuse writing, consuming and moving cursors\n"
          "    -o remount              make an existing mount read-only (with ro) or writable\n"
          "    -o allow_other          let other users use the mount (allow_root: only root)\n"
          "    -o auto_unmount         unmount if the daemon is killed and not revived\n"
          "                            (with libfuse 3.14, only if root started the daemon)\n"
          "    -o nonblock=ACTION      what reading a topic with O_NONBLOCK does: consume (default),\n"
          "                            peek or off\n"
          "    -o showctl              list .drain and the other control directories;\n"
          "                            grep -r on the mount then consumes entries\n"
          "    -o local_locks          on a cluster or a remote mount, grant file locks that hold only\n"
          "                            within this mount (default: they fail with ENOLCK)\n"
          "\n"
          "A log on another machine:\n"
          "    -o credential=FILE      a file from walrus credential create\n"
          "    -o remote_timeout=TIME  fail a call with ETIMEDOUT if no node answers in this time\n"
          "                            (default 0: wait)\n"
          "    -o close_waits          close(2) waits for an unfinished line also before Linux 6.16\n"
          "\n"
          "Limits:\n"
          "    -o batch_bytes=SIZE     largest batch (default 1G); each user may use 32M more memory than this\n"
          "    -o topics_max=N         most topics and directories (default 1000000; 0: no limit)\n"
          "    -o topic_bytes_max=SIZE most disk space for one topic (default 0: no limit)\n"
          "    -o free_bytes_min=SIZE  disk space that appends must leave free (default 0)\n"
          "\n"
          "Daemon:\n"
          "    -o config=FILE          read `option = value` lines from FILE, or none\n"
          "                            (default " CONFIG_DEFAULT_PATH "); the command line wins\n"
          "    -o revive=auto|yes|no   start a new daemon after a crash, so that open files go on working:\n"
          "                            where that is possible (default), always (or fail), or never\n"
          "    -o revive_limit=N       give up after more than N crashes in a row (default 10)\n"
          "    -o revive_reset=TIME    a daemon that served this long ends such a row (default 10s)\n"
          "    -o metrics=HOST:PORT    serve a status page, /metrics and /healthz (default: off)\n"
          "    -o log_file=/PATH       append messages to this file; SIGHUP reopens it\n"
          "    -o sandbox=MODE         drop unneeded rights: try (default), on (or fail) or off\n"
          "    -o transport=KIND       how requests arrive: auto (default), uring or plain (/dev/fuse).\n"
          "                            uring needs Linux 6.14, and prevents revival and walrus restart;\n"
          "                            auto chooses it only with revive=no\n"
          "    -o backend=KIND         how the log's files are accessed: fd (default) or mmap\n"
          "    -o batch_io=KIND        how .batch commits are written: uring (default), or auto,\n"
          "                            which uses io_uring only where it is faster;\n"
          "                            a commit to a queue always uses auto\n"
          "    -o no_uring             never use io_uring for the log's files\n"
          "    -o no_busy_poll         never spin while waiting for the next request\n"
          "\n"
          "SIZE is like 64K or 1.5GiB, TIME like 500ms or 7d. Write a comma in a value as \\,\n"
          "SIGHUP reloads the configuration file. SIGTERM and SIGINT unmount.\n"
          "Exit codes: 0 success, 64 usage, 65 damaged log, 66 no such directory, 69 cannot mount,\n"
          "74 I/O error, 75 log in use, 77 permission denied. See walrusfs(8).\n",
          stdout);
}

/* The arguments are read twice: the first pass finds the configuration file, which the second one overrides. */
struct parser {
    struct fs_options *options;
    bool first_pass;
    enum options_result result;
    bool no_mount;
    const char *positional[2];
    unsigned positional_count;
};

static bool out_of_memory(void)
{
    report("cannot read the options: out of memory");
    return false;
}

static bool is_listed(const char *name, const char *const *list)
{
    while (*list != NULL && strcmp(*list, name) != 0) {
        list++;
    }
    return *list != NULL;
}

/* ---- -o ---------------------------------------------------------------------------------------------------------- */

/* One element of a comma-separated list. */
struct element {
    char name[OPTION_BYTES_MAX]; /* the value follows it */
    const char *value;
};

/* Reads one character, which a backslash may escape, also in octal as in fstab. */
static char take_character(const char **text)
{
    const char *at = *text;
    if (at[0] == '\\' && at[1] >= '0' && at[1] <= '3' && strspn(at + 2, "01234567") >= 2) {
        *text += 4;
        return (char)((at[1] - '0') * 64 + (at[2] - '0') * 8 + (at[3] - '0'));
    }
    *text += at[0] == '\\' && at[1] != '\0' ? 2 : 1;
    return (*text)[-1];
}

/* The closing quote if the value at `text` stands in double quotes, as mount(8) allows; else NULL. */
static const char *closing_quote(const char *text)
{
    const char *closing = text[0] == '"' ? strchr(text + 1, '"') : NULL;
    return closing != NULL && (closing[1] == ',' || closing[1] == '\0') ? closing : NULL;
}

/* Moves *list past one element and its comma. False if the element is too long. */
/* No option begins like this, so the comma before it needs no backslash. */
static bool is_limit(const char *text)
{
    const size_t length = strcspn(text, ":=,");
    const char *const limits[] = {"age", "bytes", "total"};
    for (size_t i = 0; text[length] == ':' && i < sizeof limits / sizeof *limits; i++) {
        if (strlen(limits[i]) == length && strncasecmp(text, limits[i], length) == 0) {
            return true;
        }
    }
    return false;
}

static bool take_element(const char **list, struct element *element)
{
    size_t length = strcspn(*list, "=,");
    const char *at = *list + length;
    const char *name = word_trim(*list, &length);
    if (length + 2 > sizeof element->name) {
        return false;
    }
    for (size_t i = 0; i < length; i++) {
        element->name[i] = (char)tolower((unsigned char)name[i]);
    }
    element->name[length++] = '\0';
    element->value = *at == '=' ? element->name + length : NULL;
    at += *at == '=';
    const char *closing = element->value != NULL ? closing_quote(at) : NULL;
    at += closing != NULL;
    const bool is_retention = element->value != NULL && strcmp(element->name, "retention") == 0;
    while (closing != NULL ? at < closing : *at != '\0' && (*at != ',' || (is_retention && is_limit(at + 1)))) {
        if (length + 1 == sizeof element->name) {
            return false;
        }
        element->name[length++] = take_character(&at);
    }
    element->name[length] = '\0';
    at = closing != NULL ? closing + 1 : at;
    *list = at + (*at == ',');
    return true;
}

static bool pass_to_libfuse(struct fs_options *options, const struct element *element)
{
    char text[OPTION_BYTES_MAX + 8];
    char *escaped = NULL;
    snprintf(text, sizeof text, "no%s", element->name);
    (void)option_clear_fuse_flag(options, text);
    /* The kernel needs the quotes around a security context with commas. */
    const char *value = element->value != NULL ? element->value : "";
    const char *quote = strstr(element->name, "context") != NULL && strchr(value, ',') != NULL ? "\"" : "";
    snprintf(text, sizeof text, "%s%s%s%s%s", element->name, element->value != NULL ? "=" : "", quote, value, quote);
    bool added = fuse_opt_add_opt_escaped(&escaped, text) == 0 && fuse_opt_add_arg(&options->fuse, "-o") == 0 &&
                 fuse_opt_add_arg(&options->fuse, escaped) == 0;
    free(escaped);
    return added || out_of_memory();
}

/* Words that only the command line takes. False if `name` is none of them. */
static bool take_mount_word(struct fs_options *options, const char *name)
{
    if (strcmp(name, "rw") == 0) {
        options->read_only = false;
    } else if (strcmp(name, "sync") == 0) {
        /* The ordinary mount option of this name promises durable writes; here that is a policy. */
        options->log.sync = (struct walrus_sync_policy){.mode = WALRUS_SYNC_EACH};
    } else if (strcmp(name, "remount") == 0) {
        options->remount = true;
    } else {
        return name[0] == '\0';
    }
    return true;
}

/* What stands before an element in its list. An unknown word may be the rest of that value. */
enum preceding { AFTER_NO_VALUE, AFTER_VALUE, AFTER_RETENTION };

static enum preceding preceding_of(const struct element *element)
{
    if (element->value == NULL) {
        return AFTER_NO_VALUE;
    }
    return strcmp(element->name, "retention") == 0 ? AFTER_RETENTION : AFTER_VALUE;
}

static void report_unknown(const struct element *element, enum preceding preceding)
{
    struct walrus_retention limit;
    struct walrus_error error;
    const char *advice = "";
    if (element->value == NULL && preceding != AFTER_NO_VALUE) {
        advice = "; write a comma inside a value as \\,";
    }
    if (element->value == NULL && preceding == AFTER_RETENTION &&
        walrus_retention_parse(element->name, &limit, &error) == WALRUS_OK) {
        advice = "; a log's retention has one limit; only a topic can have both, with `walrus topic config`";
    }
    report("unknown option '%s' (see walrusfs --help)%s", element->name, advice);
}

static bool apply_element(struct parser *parser, const struct element *element, enum preceding preceding)
{
    struct fs_options *options = parser->options;
    const char *name = element->name;
    bool is_config = strcmp(name, "config") == 0 && element->value != NULL;
    if (is_config && parser->first_pass) {
        free(options->config_text);
        /* An empty value means the default file, as in .walrus/options. */
        options->config_text = element->value[0] != '\0' ? strdup(element->value) : NULL;
        return options->config_text != NULL || element->value[0] == '\0' || out_of_memory();
    }
    if (is_config || parser->first_pass || is_listed(name, ignored) || strncmp(name, "x-", 2) == 0 ||
        (element->value == NULL && take_mount_word(options, name))) {
        return true;
    }
    if (is_listed(name, for_libfuse)) {
        return pass_to_libfuse(options, element);
    }
    enum option_outcome outcome = option_set(options, name, element->value, "-o ");
    if (outcome == OPTION_UNKNOWN) {
        report_unknown(element, preceding);
    }
    return outcome == OPTION_SET;
}

static bool take_list(struct parser *parser, const char *list)
{
    struct element element = {.value = NULL};
    while (*list != '\0') {
        enum preceding preceding = preceding_of(&element);
        if (!take_element(&list, &element)) {
            report("-o: an option is longer than %d bytes", OPTION_BYTES_MAX - 2);
            return false;
        }
        if (!apply_element(parser, &element, preceding)) {
            return false;
        }
    }
    return true;
}

/* ---- arguments --------------------------------------------------------------------------------------------------- */

static bool is_either(const char *argument, const char *one, const char *other)
{
    return strcmp(argument, one) == 0 || strcmp(argument, other) == 0;
}

static bool take_switch(struct parser *parser, const char *argument)
{
    if (is_either(argument, "-h", "--help")) {
        parser->result = OPTIONS_HELP;
    } else if (is_either(argument, "-V", "--version")) {
        parser->result = OPTIONS_VERSION;
    } else if (is_either(argument, "-f", "--foreground")) {
        parser->options->foreground = true;
    } else if (is_either(argument, "-d", "--debug")) {
        parser->options->debug = true;
    } else if (strcmp(argument, "-r") == 0) {
        parser->options->read_only = true;
    } else if (strcmp(argument, "--no-mount") == 0) {
        parser->no_mount = true;
    } else if (strcmp(argument, "--successor") == 0) {
        parser->options->is_successor = true;
    } else if (!is_either(argument, "-s", "-n")) {
        report("unknown option '%s' (see walrusfs --help)", argument);
        return false;
    }
    return true;
}

static bool take_arguments(struct parser *parser)
{
    const struct options_source *source = &parser->options->source;
    bool only_positional = false;
    bool valid = true;
    parser->positional_count = 0;
    for (int i = 1; valid && i < source->argument_count; i++) {
        const char *argument = source->arguments[i];
        if (only_positional || argument[0] != '-') {
            valid = parser->positional_count < 2;
            if (valid) {
                parser->positional[parser->positional_count++] = argument;
            } else {
                report("too many arguments: '%s' (see walrusfs --help)", argument);
            }
        } else if (strcmp(argument, "--") == 0) {
            only_positional = true;
        } else if (strcmp(argument, "-o") == 0 && i + 1 == source->argument_count) {
            report("-o needs a list of options (see walrusfs --help)");
            valid = false;
        } else if (argument[1] == 'o') {
            valid = take_list(parser, argument[2] != '\0' ? argument + 2 : source->arguments[++i]);
        } else {
            valid = take_switch(parser, argument);
        }
    }
    return valid;
}

static bool take_positional(struct parser *parser)
{
    struct fs_options *options = parser->options;
    unsigned count = parser->positional_count;
    if (parser->no_mount && (count == 2 || options->remount)) {
        report("--no-mount takes neither a mount point nor -o remount (see walrusfs --help)");
        return false;
    }
    if (!parser->no_mount) {
        if (count == 0) {
            report("no mount point given (see walrusfs --help)");
            return false;
        }
        options->mountpoint = strdup(parser->positional[--count]);
        if (options->mountpoint == NULL) {
            return out_of_memory();
        }
    }
    options->data_dir = strdup(count == 1 ? parser->positional[0] : options->log.data_dir);
    options->log.data_dir = options->data_dir;
    options->is_remote = options->data_dir != NULL && client_is_url(options->data_dir);
    return options->data_dir != NULL || out_of_memory();
}

/* ---- the configuration file -------------------------------------------------------------------------------------- */

static bool take_settings(struct fs_options *options, const char *path, const char *text, size_t length)
{
    struct config_reader reader;
    char place[PATH_MAX + 16];
    config_begin(&reader, text, length);
    while (config_next(&reader)) {
        snprintf(place, sizeof place, "%s:%u: ", path, reader.line);
        enum option_outcome outcome = option_set(options, reader.key, reader.value, place);
        if (outcome == OPTION_UNKNOWN) {
            report("%sunknown setting '%s' (expected option = value; see walrusfs --help)", place, reader.key);
        }
        if (outcome != OPTION_SET) {
            return false;
        }
    }
    if (reader.problem != NULL) {
        report("%s:%u: %s", path, reader.line, reader.problem);
    }
    return reader.problem == NULL;
}

static bool take_file(struct fs_options *options)
{
    const char *path = options->config_text != NULL ? options->config_text : CONFIG_DEFAULT_PATH;
    if (strcmp(path, "none") == 0) {
        return true;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL && errno == ENOENT && options->config_text == NULL) {
        return true;
    }
    char *text = file != NULL ? malloc(CONFIG_BYTES_MAX + 1) : NULL;
    size_t length = text != NULL ? fread(text, 1, CONFIG_BYTES_MAX + 1, file) : 0;
    if (text == NULL || ferror(file) != 0) {
        report("cannot read the configuration file %s: %s", path, strerror(errno));
    } else if (length > CONFIG_BYTES_MAX) {
        report("cannot read the configuration file %s: it is larger than 1 MiB", path);
    } else {
        options->has_config = take_settings(options, path, text, length);
    }
    free(text);
    if (file != NULL) {
        (void)fclose(file);
    }
    return options->has_config;
}

/* The daemon leaves its directory, and reads the file again later. */
static bool keep_absolute_config(struct fs_options *options)
{
    char *path = options->config_text;
    if (path == NULL || path[0] == '/' || strcmp(path, "none") == 0) {
        return true;
    }
    options->config_text = realpath(path, NULL);
    if (options->config_text == NULL) {
        report("cannot resolve the path of the configuration file %s: %s", path, strerror(errno));
    }
    free(path);
    return options->config_text != NULL;
}

/* ---- all together ------------------------------------------------------------------------------------------------ */

static bool take_defaults(struct fs_options *options)
{
    struct walrus_error error;
    if (walrus_options_init(&options->log, &error) != WALRUS_OK ||
        compression_read_environment(&options->compression, &error) != WALRUS_OK) {
        report("%s", error.message);
        return false;
    }
    options->log.topics_max = TOPICS_MAX_DEFAULT;
    /* One write(2) is one batch, and a write of 1 MiB can hold as many lines as bytes. */
    options->log.batch_entries_max = 1u << 20;
    options->batch_bytes_max = (uint64_t)1 << 30;
    options->batch_uring = true;
    options->revive = options->revive_is_optional = true;
    options->revive_limit = 10;
    options->revive_reset_ms.value = 10000;
    if (options->source.config != NULL) {
        free(options->config_text);
        options->config_text = strdup(options->source.config);
        if (options->config_text == NULL) {
            return out_of_memory();
        }
    }
    return fuse_opt_add_arg(&options->fuse, "walrusfs") == 0 || out_of_memory();
}

enum options_result options_parse(struct fs_options *options, const struct options_source *source)
{
    struct parser parser = {.options = options, .first_pass = true, .result = OPTIONS_OK};
    *options = (struct fs_options){.source = *source, .guard = -1, .keeper_fd = -1};
    if (!take_arguments(&parser)) {
        return OPTIONS_BAD;
    }
    if (parser.result != OPTIONS_OK) {
        return parser.result;
    }
    parser.first_pass = false;
    bool valid = take_defaults(options) && take_file(options) && take_arguments(&parser) && take_positional(&parser) &&
                 keep_absolute_config(options) && (option_add_fuse_flags(options) || out_of_memory());
    options->foreground = options->foreground || options->debug;
    return valid ? OPTIONS_OK : OPTIONS_BAD;
}

enum options_result options_parse_again(struct fs_options *options, const struct fs_options *before)
{
    struct options_source source = before->source;
    source.config = before->config_text;
    return options_parse(options, &source);
}

static bool add_setting(struct fuse_args *arguments, const char *name, const char *value)
{
    char text[2 * PATH_MAX + 32];
    size_t length = (size_t)snprintf(text, sizeof text, "-o%s=", name);
    for (; *value != '\0' && length + 2 < sizeof text; value++) {
        if (strchr(",\\\"", *value) != NULL) {
            text[length++] = '\\';
        }
        text[length++] = *value;
    }
    text[length] = '\0';
    return *value == '\0' && fuse_opt_add_arg(arguments, text) == 0;
}

/* A symbolic link stays in the path, since it may be how the credential is replaced. */
static bool add_absolute_credential(const struct fs_options *options, const char *directory,
                                    struct fuse_args *arguments)
{
    const char *given = options_extra(options, "credential");
    char path[2 * PATH_MAX];
    if (given == NULL || given[0] == '/') {
        return true;
    }
    snprintf(path, sizeof path, "%s/%s", directory, given);
    return add_setting(arguments, "credential", path);
}

bool options_successor_arguments(const struct fs_options *options, const char *directory, struct fuse_args *arguments)
{
    char **given = options->source.arguments;
    bool added = fuse_opt_add_arg(arguments, given[0]) == 0 && fuse_opt_add_arg(arguments, "--successor") == 0;
    for (int i = 1; added && i < options->source.argument_count && strcmp(given[i], "--") != 0; i++) {
        if (strcmp(given[i], "-o") == 0) {
            added = fuse_opt_add_arg(arguments, given[i]) == 0 && fuse_opt_add_arg(arguments, given[i + 1]) == 0;
            i++;
        } else if (given[i][0] == '-') {
            added = fuse_opt_add_arg(arguments, given[i]) == 0;
        }
    }
    /* The configuration file may have changed, but the log and who may use the mount must not. */
    return added && (options->config_text == NULL || add_setting(arguments, "config", options->config_text)) &&
           add_setting(arguments, "key", options->log.instance_key != NULL ? options->log.instance_key : "") &&
           add_setting(arguments, "allow_root", option_has_fuse_flag(options, "allow_root") ? "yes" : "no") &&
           add_absolute_credential(options, directory, arguments) && fuse_opt_add_arg(arguments, "--") == 0 &&
           fuse_opt_add_arg(arguments, options->data_dir) == 0 && fuse_opt_add_arg(arguments, options->mountpoint) == 0;
}

int options_add_mount_options(struct fs_options *options)
{
    char *text = NULL;
    char *source = NULL;
    int result = -1;
    if (asprintf(&source, "fsname=%s", options->data_dir) < 0) {
        return -1;
    }
    if (fuse_opt_add_opt(&text, "default_permissions,subtype=walrusfs") == 0 &&
        fuse_opt_add_opt_escaped(&text, source) == 0 && fuse_opt_add_arg(&options->fuse, "-o") == 0 &&
        fuse_opt_add_arg(&options->fuse, text) == 0 &&
        (!options->debug || fuse_opt_add_arg(&options->fuse, "-d") == 0)) {
        result = 0;
    }
    free(source);
    free(text);
    return result;
}
