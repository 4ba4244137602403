/* file_reader.h - reads the lines of a plain or compressed file, and knows a file again by its bytes. */
#ifndef WALRUS_TOOLS_FILE_READER_H
#define WALRUS_TOOLS_FILE_READER_H

#include <sys/stat.h>

#include "tools/copy/file_ledger.h"
#include "tools/copy/file_times.h"

constexpr size_t FILE_LINE_MAX = 16 << 20; /* a longer line becomes several entries */

/* Every listed file is one of these. */
struct source_file {
    struct listed_file listed;
    int fd;                    /* -1 unless a follower keeps it open */
    struct file_text texts[2]; /* the last answers about its start and its end */
    bool has_text[2];          /* until the status changes */
};

extern const struct file_texts file_texts_on_disk;

/* As statx() with these flags, for a regular file. Returns 0, EISDIR, ENODEV for any other type, or another errno. */
[[nodiscard]] int file_status_read(int fd, const char *path, int flags, struct file_status *status);

/* The file keeps the identity under which it is listed. */
void file_status_set(struct source_file *file, struct file_status status);

struct file_reader {
    int fd;
    uint64_t size;         /* what the file has gained since this was measured is left for later */
    uint64_t trusted_size; /* lines end before a zero from here on, because it may still turn into text */
    int error;             /* an errno, or that of unpacker_read(). The text then ends early */
    bool has_cut;          /* a line was longer than FILE_LINE_MAX */
    bool has_met_zero;
    bool is_named_as_archive;
    struct buffer window;
    uint64_t window_offset;    /* in the text of a compressed file */
    struct unpacker *unpacker; /* null for a plain file */
    struct file_times *times;  /* if it is set, the lines of a load get logged times */
};

/* The size is the present one. Sets `error` to ESTALE if another file has the name by now. Always close it. */
void file_reader_open(struct file_reader *reader, const struct listed_file *file);
void file_reader_close(struct file_reader *reader);

/*
 * Sets the mark before the first line. With `takes_rest`, a last line counts without its newline. An archive with no
 * bytes or only zeros, as after a power cut, has the error EBADMSG.
 */
enum file_kind file_mark_start(struct file_reader *reader, struct file_mark *mark, bool takes_rest);

/* Moves such a mark after the last line. Of a large plain file, it reads only the end. */
void file_mark_end(struct file_reader *reader, struct file_mark *mark, bool takes_rest);

/*
 * Moves the mark over at most `most` lines and about COPY_LOAD_BYTES, and returns their number. Adds them to `load`,
 * which may be null. Zeros before a line are skipped: a truncation or a power cut has left them.
 */
size_t file_take_lines(struct file_reader *reader, struct file_mark *mark, uint64_t most, bool takes_rest,
                       struct copy_load *load);

/* file_times_may_be_late() for the lines after the mark. */
bool file_may_be_late(struct file_reader *reader, const struct file_mark *mark, uint64_t earlier_write_ns);

/* Compares the first line and the last bytes before the mark. With `reads_all`, or if they are few, all of them. */
enum file_fit file_compare(struct file_reader *reader, const struct file_mark *mark, bool reads_all);

#endif
