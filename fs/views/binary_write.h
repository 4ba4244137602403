/*
 * binary_write.h - what an open topic does about binary data, which service/parse/binary.h tells from text.
 *
 * A known format is stored exactly, or its first write fails. Other binary data is stored as lines, and the close fails
 * if it has added a delimiter. The file is locked for each call.
 */
#ifndef WALRUSFS_BINARY_WRITE_H
#define WALRUSFS_BINARY_WRITE_H

#include <stdbool.h>

struct handover;
struct handover_record;
struct line_start;
struct lines;
struct open_file;
struct request;

/*
 * What the first write looked like that has ended one line and begun another. A binary file's last line may be too
 * short to judge. A write that does not continue a line begins new data. Other versions read these numbers.
 */
enum binary_sample { BINARY_SAMPLE_NONE, BINARY_SAMPLE_TEXT, BINARY_SAMPLE_BINARY };

/* Zero-initialize. */
struct binary_write {
    bool is_binary_file; /* this file has set framing=write, so the boundaries of its writes mean nothing */
    enum binary_sample sample;
};

/* Before a write that begins a line. It may set framing=write. Returns 0, an errno or LINE_WOULD_WAIT. */
int binary_write_admit(struct binary_write *state, struct request *request, bool may_wait);

/* After a write has succeeded. */
void binary_write_sample(struct binary_write *state, const struct request *request, const struct lines *lines);

/*
 * For the unfinished line that a close or a sync ends. Returns 0 or an errno. The line is stored or kept all the same,
 * so a program that ignores the error loses nothing. `is_positioned`: the file was opened without O_APPEND.
 */
int binary_write_judge(const struct binary_write *state, const struct request *request, const struct open_file *file,
                       const struct line_start *start, bool is_positioned);

/* For a restart. */
void binary_write_save(const struct binary_write *state, struct handover *handover);
void binary_write_restore(struct binary_write *state, const struct handover_record *record);

#endif
