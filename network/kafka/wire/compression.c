/* compression.c - no stated size is trusted: the output grows in steps, up to the limit. */
#include "network/kafka/wire/compression.h"

#include <sys/param.h>

#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include "network/kafka/wire/codec.h"

#define STEP_BYTES ((size_t)64 << 10)
#define GZIP_WINDOW_BITS (16 + MAX_WBITS)

/* Java's snappy streams start with this, and two version numbers. Blocks with a length follow. */
#define SNAPPY_STREAM_MAGIC "\x82SNAPPY"
#define SNAPPY_STREAM_HEAD_BYTES 16

enum progress { MALFORMED, INSIDE_FRAME, END_OF_FRAME };

/* On entry the sizes are what is available, and on return what was used. */
typedef enum progress decoder_step(void *decoder, const uint8_t *in, size_t *in_size, uint8_t *out, size_t *out_size);

static enum progress step_gzip(void *decoder, const uint8_t *in, size_t *in_size, uint8_t *out, size_t *out_size)
{
    z_stream *stream = decoder;
    stream->next_in = (uint8_t *)in;
    stream->avail_in = (unsigned)*in_size;
    stream->next_out = out;
    stream->avail_out = (unsigned)*out_size;
    int status = inflate(stream, Z_NO_FLUSH);
    *in_size -= stream->avail_in;
    *out_size -= stream->avail_out;
    if (status == Z_STREAM_END)
        return inflateReset(stream) == Z_OK ? END_OF_FRAME : MALFORMED;
    return status == Z_OK ? INSIDE_FRAME : MALFORMED;
}

static enum progress step_lz4(void *decoder, const uint8_t *in, size_t *in_size, uint8_t *out, size_t *out_size)
{
    size_t hint = LZ4F_decompress(decoder, out, out_size, in, in_size, NULL);
    return LZ4F_isError(hint) ? MALFORMED : hint == 0 ? END_OF_FRAME : INSIDE_FRAME;
}

static enum progress step_zstd(void *decoder, const uint8_t *in, size_t *in_size, uint8_t *out, size_t *out_size)
{
    ZSTD_inBuffer input = {in, *in_size, 0};
    ZSTD_outBuffer output = {out, *out_size, 0};
    size_t hint = ZSTD_decompressStream(decoder, &output, &input);
    *in_size = input.pos;
    *out_size = output.pos;
    return ZSTD_isError(hint) ? MALFORMED : hint == 0 ? END_OF_FRAME : INSIDE_FRAME;
}

static enum kafka_error run(decoder_step *step, void *decoder, struct walrus_slice from, size_t limit,
                            struct buffer *to)
{
    struct wire_reader in = {.at = from.data, .left = from.length};
    for (;;) {
        uint8_t *out = decoder != NULL ? buffer_reserve(to, STEP_BYTES) : NULL;
        if (out == NULL)
            return KAFKA_E_REQUEST_TIMED_OUT;
        size_t taken = in.left;
        size_t made = MIN(to->capacity, limit + 1) - to->length;
        enum progress progress = step(decoder, in.at, &taken, out, &made);
        if (progress == MALFORMED || taken + made == 0)
            return KAFKA_E_INVALID_RECORD;
        (void)wire_take(&in, taken);
        to->length += made;
        if (to->length > limit)
            return KAFKA_E_MESSAGE_TOO_LARGE;
        if (progress == END_OF_FRAME && in.left == 0)
            return KAFKA_E_NONE;
    }
}

static enum kafka_error add_snappy_block(const void *block, size_t size, size_t limit, struct buffer *to)
{
    size_t length = 0;
    if (block == NULL || snappy_uncompressed_length(block, size, &length) != SNAPPY_OK)
        return KAFKA_E_INVALID_RECORD;
    if (length > limit - to->length)
        return KAFKA_E_MESSAGE_TOO_LARGE;
    char *out = buffer_extend(to, length);
    if (out == NULL)
        return KAFKA_E_REQUEST_TIMED_OUT;
    return snappy_uncompress(block, size, out, &length) == SNAPPY_OK ? KAFKA_E_NONE : KAFKA_E_INVALID_RECORD;
}

static bool take_snappy_head(struct wire_reader *in)
{
    return in->left >= SNAPPY_STREAM_HEAD_BYTES &&
           memcmp(in->at, SNAPPY_STREAM_MAGIC, sizeof SNAPPY_STREAM_MAGIC) == 0 &&
           wire_take(in, SNAPPY_STREAM_HEAD_BYTES) != NULL;
}

static enum kafka_error run_snappy(struct walrus_slice from, size_t limit, struct buffer *to)
{
    struct kafka_reader in = {.wire = {.at = from.data, .left = from.length}};
    enum kafka_error error = KAFKA_E_NONE;
    if (!take_snappy_head(&in.wire))
        return add_snappy_block(from.data, from.length, limit, to);
    while (error == KAFKA_E_NONE && in.wire.left > 0) {
        if (take_snappy_head(&in.wire))
            continue;
        struct walrus_slice block = kafka_get_bytes(&in);
        error = add_snappy_block(block.data, block.length, limit, to);
    }
    return error;
}

enum kafka_error kafka_decompress(unsigned compression, struct walrus_slice from, size_t limit, struct buffer *to)
{
    enum kafka_error error = KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE;
    buffer_clear(to);
    if (compression == KAFKA_SNAPPY) {
        error = run_snappy(from, limit, to);
    } else if (compression == KAFKA_GZIP) {
        z_stream stream = {0};
        error = run(step_gzip, inflateInit2(&stream, GZIP_WINDOW_BITS) == Z_OK ? &stream : NULL, from, limit, to);
        (void)inflateEnd(&stream);
    } else if (compression == KAFKA_LZ4) {
        LZ4F_dctx *decoder = NULL;
        (void)LZ4F_createDecompressionContext(&decoder, LZ4F_VERSION);
        error = run(step_lz4, decoder, from, limit, to);
        (void)LZ4F_freeDecompressionContext(decoder);
    } else if (compression == KAFKA_ZSTD) {
        ZSTD_DCtx *decoder = ZSTD_createDCtx();
        error = run(step_zstd, decoder, from, limit, to);
        (void)ZSTD_freeDCtx(decoder);
    }
    return error;
}
