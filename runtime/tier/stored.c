/* A frame is "MTR1", the length of its body, the body's CRC-32C, the CRC-32C of those twelve bytes, and the
 * body. The body is a length-prefixed key file, which is empty without encryption, followed by the
 * contents. */
#include "tier/stored.h"

#include "base/crc32c.h"
#include "store/files.h"
#include "store/keyring.h"
#include "store/storage_edit.h"
#include "tier/place.h"
#include "tier/record.h"

#define MAGIC    SLICE_LIT("MTR1")
#define CONTEXT  SLICE_LIT("tier")
#define FILE_MAX (UINT64_C(1) << 30)

enum { LEN_AT = 4, BODY_CRC_AT = 8, HEAD_CRC_AT = 12, HEAD = 16 };

static void random_bytes(void *env, void *buf, size_t len)
{
    env_random(env, buf, len);
}

/* Appends a new key file, followed by `plain` encrypted with that key. Returns false on failure. */
static bool put_sealed(const struct store_keys *keys, struct env *env, slice plain, struct byte_buf *out)
{
    struct crypt_key key;
    uint8_t file[CRYPT_KEY_FILE_MAX], nonce[CRYPT_NONCE_MAX];
    if (!keyring_make(keys, CONTEXT, random_bytes, env, &key, file))
        return false;
    env_random(env, nonce, sizeof nonce);
    buf_counted(out, slice_make(file, crypt_key_file_size(key.cipher)));
    bool ok = crypt_seal(&key, nonce, plain, out);
    crypt_forget(&key);
    return ok;
}

void tier_frame_write(const struct store_keys *keys, struct env *env, slice plain, struct byte_buf *out)
{
    size_t at = out->len;
    buf_slice(out, MAGIC);
    buf_bytes(out, (const uint8_t[HEAD - LEN_AT]){0}, HEAD - LEN_AT);
    if (keys->key.len == 0) {
        buf_counted(out, SLICE_EMPTY);
        buf_slice(out, plain);
    } else if (!put_sealed(keys, env, plain, out)) {
        out->failed = true;
    }
    if (out->failed)
        return;
    uint8_t *head = out->ptr + at;
    slice body = slice_from(buf_view(out), at + HEAD);
    put_u32(head + LEN_AT, (uint32_t)body.len);
    put_u32(head + BODY_CRC_AT, crc32c(body));
    put_u32(head + HEAD_CRC_AT, crc32c(slice_make(head, HEAD_CRC_AT)));
}

static bool starts_with_head(slice in)
{
    return in.len >= HEAD && slice_starts(in, MAGIC) &&
           get_u32(in.ptr + HEAD_CRC_AT) == crc32c(slice_first(in, HEAD_CRC_AT));
}

/* Takes a frame off the input, and replaces `plain` by its contents. Returns STORE_EOF if no intact one is
 * there. */
static enum store_rc take_frame(const struct store_keys *keys, slice *in, struct byte_buf *plain,
                                bool *foreign)
{
    struct crypt_key key;
    if (!starts_with_head(*in) || get_u32(in->ptr + LEN_AT) > in->len - HEAD)
        return STORE_EOF;
    slice body = slice_make(in->ptr + HEAD, get_u32(in->ptr + LEN_AT));
    if (crc32c(body) != get_u32(in->ptr + BODY_CRC_AT))
        return STORE_EOF;
    *in = slice_from(*in, HEAD + body.len);
    struct byte_reader r = byte_reader_of(body);
    slice file = take_counted(&r), contents = take_bytes(&r, reader_left(&r));
    plain->len = 0;
    if (file.len == 0) {
        *foreign = keys->key.len > 0;
        buf_slice(plain, contents);
        return plain->failed ? STORE_NO_MEMORY : STORE_OK;
    }
    enum store_rc rc = keyring_open(keys, CONTEXT, file, &key, foreign);
    if (rc == STORE_OK && !crypt_open(&key, contents, plain))
        rc = plain->failed ? STORE_NO_MEMORY : STORE_CORRUPT;
    crypt_forget(&key);
    return rc;
}

static enum store_rc map_to_corrupt(enum store_rc rc)
{
    return rc == STORE_EOF || rc == STORE_BAD_STATE || rc == STORE_OLD_UPDATE ? STORE_CORRUPT : rc;
}

const char *tier_stored_error(enum store_rc rc)
{
    return rc == STORE_CORRUPT     ? "it is damaged"
           : rc == STORE_NO_KEY    ? "it is encrypted, and the configuration has no key"
           : rc == STORE_WRONG_KEY ? "it is encrypted with another key"
                                   : store_rc_text(rc);
}

/* ---- tier.db ---- */

static enum store_rc replay(struct manifest *m, slice records)
{
    struct byte_reader r = byte_reader_of(records);
    struct tier_record record;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && reader_left(&r) > 0 &&
           (rc = tier_record_open(m, take_counted(&r), &record)) == STORE_OK)
        rc = tier_record_apply(m, record);
    return rc;
}

/* Returns true if no frame begins later in `rest`. Each frame is fsynced before the next is written, so a
 * crash can tear only the last. */
static bool is_torn_end(slice rest)
{
    for (size_t at = 1; at < rest.len; at++) {
        if (starts_with_head(slice_from(rest, at)))
            return false;
    }
    return true;
}

enum store_rc tier_file_decode(const struct store_keys *keys, slice bytes, struct manifest *m, bool *outdated)
{
    SCOPED_BUF plain = {0};
    bool foreign = false;
    enum store_rc rc = map_to_corrupt(take_frame(keys, &bytes, &plain, &foreign));
    *outdated = foreign || bytes.len > 0;
    if (rc == STORE_OK)
        rc = manifest_decode(m, buf_view(&plain));
    while (rc == STORE_OK && (rc = take_frame(keys, &bytes, &plain, &foreign)) == STORE_OK)
        rc = replay(m, buf_view(&plain));
    return rc == STORE_EOF && is_torn_end(bytes) ? STORE_OK : map_to_corrupt(rc);
}

enum store_rc tier_file_find(struct disk *disk, const char *dir, const char *name)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    return files_path(path, dir, name) ? files_rc(disk_stat(disk, path, &st)) : STORE_INVALID;
}

enum store_rc tier_file_read(struct disk *disk, const struct store_keys *keys, const char *dir,
                             struct manifest *m, bool *outdated)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF bytes = {0};
    enum store_rc rc =
        files_path(path, dir, TIER_FILE) ? files_read(disk, path, FILE_MAX, &bytes) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = tier_file_decode(keys, buf_view(&bytes), m, outdated);
    else if (rc == STORE_NOT_FOUND && (rc = tier_file_find(disk, dir, TIER_PLACE_FILE)) == STORE_OK)
        rc = STORE_CORRUPT;
    return rc;
}

enum store_rc tier_witness_create(struct disk *disk, const char *dir)
{
    char path[DISK_PATH_MAX];
    enum store_rc rc = tier_file_find(disk, dir, TIER_WITNESS);
    if (rc == STORE_NOT_FOUND && files_path(path, dir, TIER_WITNESS))
        rc = files_rc(storage_write_at(disk, path, DISK_CREATE, 0, SLICE_EMPTY));
    if (rc == STORE_OK && tier_file_find(disk, dir, TIER_CONSENT) == STORE_OK &&
        files_path(path, dir, TIER_CONSENT))
        rc = files_rc(disk_unlink(disk, path));
    return rc;
}

/* ---- checkpoints ---- */

void checkpoint_encode(const struct checkpoint *c, struct manifest *m, struct byte_buf *out)
{
    buf_counted(out, c->account);
    buf_counted(out, c->stream);
    buf_counted(out, c->config);
    buf_sv(out, c->time);
    buf_u8(out, 0); /* This byte announces the stream's extra state (`facts`). No manifest begins with it. */
    buf_counted(out, c->facts);
    manifest_encode(m, out);
}

enum store_rc checkpoint_decode(const struct store_keys *keys, slice object, struct checkpoint *c)
{
    bool foreign;
    enum store_rc rc = take_frame(keys, &object, &c->bytes, &foreign);
    if (rc != STORE_OK)
        return map_to_corrupt(rc);
    struct byte_reader r = byte_reader_of(buf_view(&c->bytes));
    c->account = take_counted(&r);
    c->stream = take_counted(&r);
    c->config = take_counted(&r);
    c->time = take_sv(&r);
    c->facts = tier_record_facts(&r);
    return map_to_corrupt(manifest_decode(&c->manifest, take_bytes(&r, reader_left(&r))));
}

void checkpoint_free(struct checkpoint *c)
{
    manifest_free(&c->manifest);
    buf_free(&c->bytes);
}
