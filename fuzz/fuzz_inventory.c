/* The list of a store's blocks (store/format/blocks_db.h). The first byte selects whether index.db is there,
 * and the rest is a frame, which gets its length and checksum.
 *
 * What decodes survives a round trip. Whatever the list claims, a store starts and keeps its messages. */
#include "store_fuzz.h"
#include "store/format/blocks_db.h"

enum { MESSAGES = 12 };

/* Appends the file's content as one frame. Returns false if it does not decode. */
static bool encode_again(slice file, const struct hash_key *key, struct byte_buf *out)
{
    struct block_list blocks;
    struct listed_losses losses;
    if (blocks_db_read(file, key, &blocks, &losses) != STORE_OK)
        return false;
    blocks_db_put(out, key, NULL, &blocks, &losses);
    free(blocks.items);
    free(losses.ranges);
    return true;
}

static void start_on(slice file, bool has_index)
{
    const struct store_append a = {.ts = SIM_EPOCH_NS, .subject = SLICE_LIT("subject")};
    struct store_fuzz f;
    struct store_msg m;
    struct store *s;
    uint64_t seq;
    store_fuzz_start(&f);
    f.o.block_size = 200;
    fuzz_check(file_store_open(&f.o, &s) == STORE_OK);
    for (int i = 0; i < MESSAGES; i++)
        fuzz_check(store_append(s, &a, SIM_EPOCH_NS, &seq) == STORE_OK);
    fuzz_check(store_close(s, SIM_EPOCH_NS) == STORE_OK);
    fuzz_check(files_write_plain(f.host.disk, STORE_FUZZ_DIR "/blocks.db", file) == STORE_OK);
    fuzz_check(has_index || disk_unlink(f.host.disk, STORE_FUZZ_DIR "/msgs/index.db") == 0);
    fuzz_check(file_store_open(&f.o, &s) == STORE_OK);
    for (seq = 1; seq <= MESSAGES; seq++)
        fuzz_check(store_load(s, seq, &m) == STORE_OK);
    store_fuzz_goes_on(&f, s);
    store_fuzz_stop(&f);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct hash_key key = hash_key_of(SLICE_LIT("ONE"));
    struct byte_buf file = {0}, once = {0}, twice = {0};
    if (size < 2)
        return 0;
    buf_u32(&file, (uint32_t)(size - 1));
    buf_bytes(&file, data + 1, size - 1);
    buf_u64(&file, hash64(&key, data + 1, size - 1));
    if (encode_again(buf_view(&file), &key, &once))
        fuzz_check(encode_again(buf_view(&once), &key, &twice) &&
                   slice_eq(buf_view(&once), buf_view(&twice)));
    start_on(buf_view(&file), (data[0] & 1) == 0);
    buf_free(&file);
    buf_free(&once);
    buf_free(&twice);
    return 0;
}
