/* Texts packed as their reader accepts. */
#include "unit.h"
#include "base/s2.h"
#include "delivery/delivery.h"
#include "delivery/encoding.h"

#include <stdlib.h>
#include <zlib.h>

/* covers: MO-118 CP-199 */
static void test_accepted(void)
{
    static const struct {
        const char *value;
        enum encoding encoding;
    } rows[] = {
        {"", ENCODING_NONE},
        {"br", ENCODING_IDENTITY},
        {"gzip", ENCODING_GZIP},
        {"deflate, GZip;q=1.0", ENCODING_GZIP},
        {"gzip, snappy", ENCODING_SNAPPY},
        {"S2", ENCODING_SNAPPY},
        {"s", ENCODING_IDENTITY},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        CU_ASSERT_EQUAL(encoding_accepted(slice_str(rows[i].value)), rows[i].encoding);
}

static struct codec_out text_of(size_t len)
{
    struct codec_out out = {.grow = array_grow_out};
    while (out.len < len)
        codec_out_put(&out, slice_first(SLICE_LIT("{\"name\":\"value\"},"), len - out.len));
    return out;
}

static size_t gunzip(slice packed, uint8_t *to, size_t room)
{
    z_stream z = {.next_in = (Bytef *)(uintptr_t)packed.ptr,
                  .avail_in = (uInt)packed.len,
                  .next_out = to,
                  .avail_out = (uInt)room};
    CU_ASSERT_EQUAL_FATAL(inflateInit2(&z, 15 + 16), Z_OK);
    CU_ASSERT_EQUAL(inflate(&z, Z_FINISH), Z_STREAM_END);
    inflateEnd(&z);
    return z.total_out;
}

static void test_gzip(void)
{
    static const size_t lens[] = {1, 100, 100000, 3000000};
    for (size_t i = 0; i < sizeof lens / sizeof lens[0]; i++) {
        struct codec_out plain = text_of(lens[i]), packed = text_of(lens[i]);
        uint8_t *back = malloc(lens[i] + 1);
        slice hdr = encoding_compress(ENCODING_GZIP, &packed);
        CU_ASSERT(slice_eq_str(hdr, "NATS/1.0\r\nContent-Encoding: gzip\r\n\r\n"));
        CU_ASSERT(lens[i] < 100 || packed.len < lens[i] / 2);
        size_t len = gunzip(codec_out_slice(&packed), back, lens[i] + 1);
        CU_ASSERT(slice_eq(slice_make(back, len), codec_out_slice(&plain)));
        free(back);
        free(plain.ptr);
        free(packed.ptr);
    }
}

static void test_snappy(void)
{
    struct codec_out plain = text_of(200000), packed = text_of(200000);
    uint8_t *back = NULL;
    size_t len = 0;
    slice hdr = encoding_compress(ENCODING_SNAPPY, &packed);
    CU_ASSERT(slice_eq_str(hdr, "NATS/1.0\r\nContent-Encoding: snappy\r\n\r\n"));
    CU_ASSERT(packed.len < plain.len / 2);
    CU_ASSERT_EQUAL_FATAL(s2_stream_decode(codec_out_slice(&packed), 1 << 20, &back, &len), S2_OK);
    CU_ASSERT(slice_eq(slice_make(back, len), codec_out_slice(&plain)));
    free(back);
    free(plain.ptr);
    free(packed.ptr);
}

static void test_as_it_is(void)
{
    struct codec_out text = text_of(50);
    CU_ASSERT_EQUAL(encoding_compress(ENCODING_NONE, &text).len, 0);
    slice hdr = encoding_compress(ENCODING_IDENTITY, &text);
    CU_ASSERT(slice_eq_str(hdr, "NATS/1.0\r\nContent-Encoding: identity\r\n\r\n"));
    CU_ASSERT_EQUAL(text.len, 50);
    free(text.ptr);
}

static const struct unit_test tests[] = {UNIT_TEST(test_accepted), UNIT_TEST(test_gzip),
                                         UNIT_TEST(test_snappy), UNIT_TEST(test_as_it_is)};
UNIT_MAIN("encoding", tests)
