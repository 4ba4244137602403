/* file_reader.h - reads the lines of a plain or compressed file, and knows a file again by its bytes. */
#ifndef WALRUS_TOOLS_FILE_READER_H
#define WALRUS_TOOLS_FILE_READER_H

#include "tools/copy/copy_place.h"

constexpr size_t FILE_SUM_BYTES = 1024;    /* that each checksum of a mark covers, at most */
constexpr size_t FILE_LINE_MAX = 16 << 20; /* a longer line becomes several entries */

/* Offsets count the bytes of the text, also in a compressed file. */
struct file_reader {
    int fd;        /* borrowed */
    uint64_t size; /* what the file has gained since this was measured is left for later */
    int error;     /* an errno, or that of unpacker_read(). The text then ends early */
    bool has_cut;  /* a line was longer than FILE_LINE_MAX */
    struct buffer window;
    uint64_t window_offset;    /* in the text of a compressed file */
    struct unpacker *unpacker; /* null for a plain file */
};

void file_reader_init(struct file_reader *reader, int fd, uint64_t size);
void file_reader_free(struct file_reader *reader);

enum file_start : uint8_t { FILE_HAS_NO_LINE, FILE_IS_BINARY, FILE_IS_TEXT };

/* Sets the mark before the first line. With `takes_rest`, a last line counts without its newline. */
enum file_start file_mark_start(struct file_reader *reader, struct file_mark *mark, bool takes_rest);

/* Moves such a mark after the last line. */
void file_mark_end(struct file_reader *reader, struct file_mark *mark, bool takes_rest);

/*
 * Moves the mark over at most `most` lines and about COPY_LOAD_BYTES, and returns their number. Adds them to `load`,
 * which may be null. Zeros before a line are skipped: a truncation or a power cut has left them.
 */
size_t file_take_lines(struct file_reader *reader, struct file_mark *mark, uint64_t most, bool takes_rest,
                       struct copy_load *load);

enum file_fit : uint8_t {
    FILE_DIFFERS,
    FILE_IS_SHORT, /* it has the mark's first line, but ends before the mark */
    FILE_FITS,
};

/* Compares the file with a mark that lies `lines` before the place where the copy stands, and moves it there. */
enum file_fit file_find_mark(struct file_reader *reader, struct file_mark *mark, uint64_t lines);

#endif
