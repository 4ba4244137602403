/*
 * fuzz_machine.c - the replicated state machine, on a log in a temporary directory.
 *
 * Without FUZZ_IMAGE the input is a stream of commands, and its first byte says where to cut it into chunks. It is also
 * tried as a chunk itself. With FUZZ_IMAGE it is what follows the manifest in an image; the manifest has a fuzzer of
 * its own. The machine may refuse either. A state that it has accepted must survive being saved and loaded.
 */
#include <ftw.h>

#include "fuzz.h"
#include "network/cluster/machine/image.h"

static struct outbox *outbox;
static struct service *service;
static struct machine machine;
static struct image *images[3];
static struct walrus_error error;

static void on_stop(void *context)
{
    (void)context;
    for (size_t i = 0; i < sizeof images / sizeof images[0]; i++) {
        image_release(images[i]);
        images[i] = NULL;
    }
    machine_fini(&machine);
    outbox_destroy(outbox);
}

/* The log has the topic "t", with id 2 and three entries. */
static void start(const char *directory)
{
    const struct replica_rules rules = {{WALRUS_AT_LEAST_ONCE, 100}, WALRUS_BATCH_ENTRIES_MAX};
    struct walrus_topic *topic = NULL;
    outbox = outbox_create(&(struct outbox_config){.origin = {9, 1, 9}});
    struct replicated_config config = {.outbox = outbox, .stop = on_stop};
    walrus_options_defaults(&config.options);
    config.options.data_dir = directory;
    config.options.io_uring_disabled = true;
    MUST(outbox != NULL && replicated_create(&config, &service, &error) == WALRUS_OK);
    machine_init(&machine, service, outbox);
    MUST(machine_found(&machine, &rules, 2, LEVEL_NEWEST, &error) == WALRUS_OK);
    MUST(walrus_topic_open(service->log, "t", WALRUS_CREATE, NULL, &topic, &error) == WALRUS_OK);
    for (size_t i = 0; i < 3; i++)
        MUST(walrus_append(topic, "entry", i, 0, NULL, &error) == WALRUS_OK);
    walrus_topic_close(topic);
}

static void save(struct image **image)
{
    MUST(machine_save(&machine, 0, image, &error) == WALRUS_OK && walrus_sync(service->log, &error) == WALRUS_OK);
}

/* Loads the start of a saved image, up to the end of its manifest, followed by `rest`. */
static bool load(const struct image *saved, const uint8_t *rest, size_t size, struct image **loaded)
{
    struct buffer bytes = {0};
    buffer_append(&bytes, saved->bytes.bytes,
                  (size_t)((const uint8_t *)saved->manifest.data - saved->bytes.bytes) + saved->manifest.length);
    if (size > 0)
        buffer_append(&bytes, rest, size);
    MUST(image_wrap(&bytes, loaded, &error) == WALRUS_OK);
    return machine_load(&machine, *loaded, 0, &error) == WALRUS_OK;
}

#ifdef FUZZ_IMAGE

static bool feed(const uint8_t *data, size_t size)
{
    struct buffer whole = {0};
    struct image *wrapped = NULL;
    if (size > 0)
        buffer_append(&whole, data, size);
    if (image_wrap(&whole, &wrapped, &error) == WALRUS_OK)
        image_release(wrapped);
    struct image *base = NULL;
    save(&base);
    bool is_loaded = load(base, data, size, &images[2]);
    image_release(base);
    return is_loaded;
}

#else

static bool feed(const uint8_t *data, size_t size)
{
    uint8_t chunk[CHUNK_HEADER_BYTES + 256];
    struct chunk decoded;
    uint64_t serial = 1;
    if (chunk_decode(data, size, &decoded))
        MUST(decoded.payload.length <= size - CHUNK_HEADER_BYTES);
    for (size_t at = 1; at < size; at += (size_t)data[0] + 1, serial++) {
        size_t length = size - at > data[0] ? (size_t)data[0] + 1 : size - at;
        memcpy(chunk + CHUNK_HEADER_BYTES, data + at, length);
        chunk_finish(chunk, &(struct origin){1, 1, 1}, serial, length);
        chunk_stamp(chunk, 1, serial * 1000000000);
        if (machine_apply(&machine, serial, chunk, chunk_size(length), 0, &error) != WALRUS_OK) {
            MUST(error.code == WALRUS_E_VERSION); /* nothing else in a command may stop a node */
            return false;
        }
    }
    return true;
}

#endif

static int remove_file(const char *path, const struct stat *attributes, int type, struct FTW *walk)
{
    (void)attributes;
    (void)type;
    (void)walk;
    return remove(path);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *parent = getenv("TMPDIR");
    char directory[200];
    (void)snprintf(directory, sizeof directory, "%s/walrus-fuzz.XXXXXX", parent != NULL ? parent : "/tmp");
    MUST(mkdtemp(directory) != NULL);
    start(directory);
    if (feed(data, size)) {
        save(&images[0]);
        const uint8_t *rest = (const uint8_t *)images[0]->manifest.data + images[0]->manifest.length;
        MUST(load(images[0], rest, images[0]->bytes.length - (size_t)(rest - images[0]->bytes.bytes), &images[1]));
    }
    (void)service_close(service, &error);
    MUST(nftw(directory, remove_file, 8, FTW_DEPTH | FTW_PHYS) == 0);
    return 0;
}
