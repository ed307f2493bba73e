/* The machines for the usual lines of messages agree with the general ones, and the vector instructions with
 * their portable fallback. */
#include "unit.h"
#include "codec/message_line.h"
#include <midge/memory.h>

static uint32_t seed = 1;

static uint32_t draw(uint32_t choices)
{
    seed = seed * 1664525 + 1013904223;
    return (seed >> 8) % choices;
}

/* Mostly valid messages, some with a changed byte, another number of arguments or a missing end. */
static slice draw_message(uint8_t room[512], const char *verb, unsigned names, bool headers)
{
    static const char *const words[] = {
        "a", "7", "1x", "orders.new", "\xc3\xa4", "_INBOX.0123456789abcdefghijklmnopqrstuvwxyz"};
    static const char *const sizes[] = {"2",          "2", "2", "02",         "000000002",
                                        "0000000002", "0", "3", "4294967298", "18446744073709551618"};
    struct codec_out out = codec_out_on(room, 512);
    codec_out_put(&out, slice_str(verb));
    for (unsigned n = names + draw(2) + (draw(20) == 0); n > 0; n--) {
        codec_out_put(&out, slice_str(words[draw(sizeof(words) / sizeof(words[0]))]));
        codec_out_put(&out, draw(8) == 0 ? SLICE_LIT("  ") : SLICE_LIT(" "));
    }
    for (unsigned n = headers ? 2 : 1; n > 0; n--) {
        codec_out_put(&out, slice_str(sizes[draw(sizeof(sizes) / sizeof(sizes[0]))]));
        codec_out_put(&out, n > 1 ? SLICE_LIT(" ") : SLICE_LIT("\r\nhi\r\nPING\r\n"));
    }
    if (draw(3) == 0)
        room[draw((uint32_t)out.len)] = (uint8_t)" \t\r\n\0017x"[draw(8)];
    return slice_first(codec_out_slice(&out), draw(4) == 0 ? draw((uint32_t)out.len) : out.len);
}

static bool same_place(slice a, slice b)
{
    return a.len == b.len && (a.len == 0 || a.ptr == b.ptr);
}

#define SAME_MESSAGE(a, b)                                                             \
    (same_place((a).line, (b).line) && same_place((a).subject, (b).subject) &&         \
     same_place((a).reply, (b).reply) && same_place((a).size_text, (b).size_text) &&   \
     same_place((a).hdr_text, (b).hdr_text) && same_place((a).payload, (b).payload) && \
     (a).size == (b).size && (a).hdr_size == (b).hdr_size && (a).payload_complete == (b).payload_complete)

static void test_what_a_client_sends(void)
{
    for (int i = 0; i < 50000; i++) {
        uint8_t room[512];
        struct codec_client p, q;
        struct codec_client_event a, b;
        slice in = draw_message(room, i % 2 ? "HPUB " : "PUB ", 1, i % 2), general = in;
        codec_client_init(&p);
        p.headers = draw(8) != 0;
        p.max_control_line = draw(150);
        q = p;
        enum codec_rc rc = codec_client_next(&p, &in, &a);
        CU_ASSERT_FATAL(rc == codec_client_next_general(&q, &general, &b) && same_place(in, general));
        CU_ASSERT_FATAL(p.phase == q.phase && p.line.offset == q.line.offset);
        CU_ASSERT_FATAL(rc != CODEC_EVENT || (a.kind == b.kind && SAME_MESSAGE(a.pub, b.pub)));
    }
}

static void test_what_a_server_sends(void)
{
    for (int i = 0; i < 50000; i++) {
        uint8_t room[512];
        struct codec_server p, q;
        struct codec_server_event a, b;
        slice in = draw_message(room, i % 2 ? "HMSG " : "MSG ", 2, i % 2), general = in;
        codec_server_init(&p);
        p.max_line = draw(150);
        q = p;
        enum codec_rc rc = codec_server_next(&p, &in, &a);
        CU_ASSERT_FATAL(rc == codec_server_next_general(&q, &general, &b) && same_place(in, general));
        CU_ASSERT_FATAL(p.phase == q.phase && p.line.offset == q.line.offset);
        CU_ASSERT_FATAL(rc != CODEC_EVENT ||
                        (a.kind == b.kind && same_place(a.msg.sid, b.msg.sid) && SAME_MESSAGE(a.msg, b.msg)));
    }
}

/* Every byte value at every place of a word, with every length of the input. */
static void test_runs_agree(void)
{
    uint8_t bytes[56];
    for (unsigned value = 0; value < 256; value++) {
        for (size_t at = 1; at < sizeof(bytes); at++) {
            bool agree = true;
            memset(bytes, at % 2 ? '!' : 0xff, sizeof(bytes));
            bytes[at] = (uint8_t)value;
            for (const uint8_t *end = bytes + 1; end <= bytes + sizeof(bytes); end++) {
                const uint8_t *last = codec_line_scan(bytes, end);
                agree = agree && last == codec_line_scan_portable(bytes, end) && last < end &&
                        (value > ' ' || last < bytes + at);
            }
            CU_ASSERT_FATAL(agree);
        }
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_what_a_client_sends),
    UNIT_TEST(test_what_a_server_sends),
    UNIT_TEST(test_runs_agree),
};
UNIT_MAIN("codec_message_line", tests)
