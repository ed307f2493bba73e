/* What a tier reads: manifests, records, indexes, tier.db, checkpoints, and the replies of S3 and of
 * credential sources.
 *
 * The first byte selects the reader. The manifest and the index are given without their checksums. A manifest
 * that is accepted, and changed by any records, must encode to bytes that are accepted again. */
#include "fuzz.h"
#include "server/s3/s3_private.h"
#include "tier/record.h"
#include "tier/segment.h"
#include "tier/stored.h"

static void check_encoding(struct manifest *m)
{
    struct byte_buf bytes = {0};
    struct manifest again = {0};
    manifest_encode(m, &bytes);
    fuzz_check(manifest_decode(&again, buf_view(&bytes)) == STORE_OK && again.msgs == m->msgs);
    manifest_free(&again);
    buf_free(&bytes);
}

/* The input is a manifest, the index of its first segment, and records without their heads. All are counted.
 */
static void read_manifest(struct byte_reader r)
{
    struct manifest m = {0};
    struct segment_index x;
    struct byte_buf bytes = {0};
    struct tier_record record;
    bool ok = manifest_decode(&m, take_counted(&r)) == STORE_OK;
    buf_slice(&bytes, take_counted(&r));
    if (segment_open_index(&(struct segment_layout){.index_at = SEGMENT_PART_MAX}, &bytes, &x) && ok &&
        m.count > 0)
        manifest_attach(&m, m.segments[0], &x);
    while (ok && reader_left(&r) > 0) {
        manifest_raise_split(&m, m.evicted);
        bytes = tier_record_begin(&m, (enum tier_record_kind)(take_u8(&r) % TIER_RECORD_KINDS));
        buf_slice(&bytes, take_counted(&r));
        if (tier_record_open(&m, buf_view(&bytes), &record) == STORE_OK)
            (void)tier_record_apply(&m, record);
        buf_free(&bytes);
    }
    if (ok)
        check_encoding(&m);
    manifest_free(&m);
    index_free(&x);
}

static void read_frames(slice in)
{
    const struct store_keys none = {0};
    struct checkpoint c = {0};
    struct manifest m = {0};
    struct byte_buf framed = {0};
    bool outdated;
    tier_frame_write(&none, NULL, in, &framed);
    (void)checkpoint_decode(&none, buf_view(&framed), &c);
    (void)tier_file_decode(&none, in, &m, &outdated);
    checkpoint_free(&c);
    manifest_free(&m);
    buf_free(&framed);
}

static void take_key(void *ctx, const char *key, uint64_t size)
{
    (void)size;
    fuzz_check(strlen(key) < BUCKET_KEY_MAX);
    (void)tier_object_parse(slice_str(key), ctx);
}

static void read_replies(slice in)
{
    struct s3_credentials c;
    struct tier_object object;
    (void)s3_xml_listing(in, SLICE_LIT("p/"), take_key, &object, c.token);
    if (s3_credentials_of_xml(in, &c) || s3_credentials_of_json(in, &c) ||
        s3_credentials_of_profile(in, SLICE_LIT("default"), &c))
        fuzz_check(strpbrk(c.access_key, "\r\n") == NULL && strpbrk(c.token, "\r\n") == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    slice in = slice_make(data + 1, size - 1);
    if (data[0] == 'm')
        read_manifest(byte_reader_of(in));
    else if (data[0] == 'f')
        read_frames(in);
    else
        read_replies(in);
    return 0;
}
