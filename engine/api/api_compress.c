/* api_compress.c - the calls of walrus_compress.h. */
#include <walrus/walrus_compress.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "store/log/log.h"
#include "store/pack/packer.h"
#include "store/read/read_packed.h"
#include "store/state/log_state.h"
#include "store/topic/log_settings.h"

#define MS_NS UINT64_C(1000000)
#define DELAY_MS_MAX (UINT64_C(365) * 24 * 60 * 60 * 1000)

enum walrus_code walrus_compression_set(struct walrus_log *log, bool is_on, struct walrus_error *error)
{
    enum walrus_compression setting = is_on ? WALRUS_COMPRESSION_ON : WALRUS_COMPRESSION_OFF;
    if (atomic_load(&log->packer.setting) == setting)
        return WALRUS_OK;
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? log_configure_compression(log, setting, error) : code;
}

bool walrus_compress_new_logs(bool is_on)
{
    return log_compress_new(is_on);
}

void walrus_compression_set_delay(struct walrus_log *log, uint64_t delay_ms)
{
    packer_set_delay(&log->packer, min_u64(delay_ms, DELAY_MS_MAX) * MS_NS);
}

void walrus_compression_info(struct walrus_log *log, struct walrus_compression_info *info)
{
    *info = (struct walrus_compression_info){
        .setting = atomic_load(&log->packer.setting),
        .is_new_log = log->is_new,
        .may_have_packs = catalog_has(&log->catalog, FORMAT_PACKS),
        .delay_ms = atomic_load(&log->packer.delay_ns) / MS_NS,
        .space = {.disk_bytes = atomic_load(&log->block_bytes),
                  .packed_bytes = atomic_load(&log->packed_bytes),
                  .plain_bytes = atomic_load(&log->packed_plain_bytes),
                  .waiting_bytes = packer_is_on(&log->packer) ? atomic_load(&log->waiting_bytes) : 0},
        .decoded_frames = atomic_load(&log->frames.decoded_frames),
    };
}

enum walrus_code walrus_compress_step(struct walrus_log *log, struct walrus_topic *topic,
                                      struct walrus_packing *packing, struct walrus_error *error)
{
    if (!log || !packing || (topic && topic->log != log))
        return error_set(error, WALRUS_E_INVALID, 0, "the log or the progress is NULL, or the topic is another log's");
    if (!packer_is_on(&log->packer))
        return error_set(error, WALRUS_E_INVALID, 0, "compression is off for this log");
    enum walrus_code code = log_check_writable(log, error);
    return code == WALRUS_OK ? packer_step(&log->packer, topic, packing, error) : code;
}

bool walrus_compress_due(struct walrus_log *log)
{
    return atomic_load(&log->read_only_errno) == 0 && packer_look(&log->packer, clock_realtime_ns());
}

bool walrus_read_frame(struct walrus_topic *topic, uint64_t offset, struct walrus_frame *frame, void *buffer,
                       size_t size)
{
    return topic && frame && buffer && read_packed_frame(topic, offset, frame, buffer, size);
}
