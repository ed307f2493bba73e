/* The readers yield the same whole messages, and the same error, wherever the stream is cut. */
#include "unit.h"
#include <midge/reader.h>
#include <midge/writer.h>

#include <stdlib.h>

enum protocol { CLIENT, SERVER, MQTT };

struct setup {
    enum protocol protocol;
    size_t cap;
    bool skip_large;
};

/* What a reader made of a stream: its messages, encoded again, and its last word. */
struct result {
    uint8_t bytes[4096];
    size_t len;
    struct codec_error error;
    const char *text;
};

static uint32_t draw(uint32_t *seed, uint32_t choices)
{
    *seed = *seed * 1664525 + 1013904223;
    return (*seed >> 8) % choices;
}

static enum codec_rc copy_message(struct codec_reader *r, enum protocol protocol, slice *in,
                                  struct codec_out *out, struct codec_error *error)
{
    struct codec_client_event client;
    struct codec_server_event server;
    struct codec_mqtt_event mqtt;
    enum codec_rc rc = protocol == CLIENT   ? codec_read_client(r, in, &client)
                       : protocol == SERVER ? codec_read_server(r, in, &server)
                                            : codec_read_mqtt(r, in, &mqtt);
    if (rc == CODEC_ERROR)
        *error = protocol == CLIENT ? client.error : protocol == SERVER ? server.error : mqtt.error;
    if (rc == CODEC_EVENT) { /* the encoders, unlike the writers, accept the head of a skipped message */
        uint8_t *at = out->ptr + out->len;
        size_t room = out->cap - out->len;
        size_t n = protocol == CLIENT   ? codec_client_encode(&client, at, room)
                   : protocol == SERVER ? codec_server_encode(&server, at, room)
                                        : codec_mqtt_encode(&mqtt, at, room);
        CU_ASSERT_FATAL(n > 0 && n <= room);
        out->len += n;
    }
    return rc;
}

/* Feeds `first` bytes, then pieces of `step` bytes. Each piece is overwritten once the reader has taken it.
 */
static void run(struct setup s, slice stream, size_t first, size_t step, struct result *result)
{
    struct codec_reader r;
    struct codec_out out = codec_out_on(result->bytes, sizeof(result->bytes));
    uint8_t *buffer = malloc(s.cap), piece[4096];
    enum codec_rc rc = CODEC_MORE;
    if (s.protocol == MQTT)
        codec_reader_for_mqtt(&r, buffer, s.cap, CODEC_MQTT_FROM_ANY, 5);
    else
        (s.protocol == CLIENT ? codec_reader_for_client : codec_reader_for_server)(&r, buffer, s.cap);
    r.skip_large = s.skip_large;
    result->error = (struct codec_error){0, 0};
    for (size_t n = first; stream.len > 0 && rc == CODEC_MORE; n = step) {
        size_t len = slice_first(stream, n).len;
        slice in = slice_make(memcpy(piece, stream.ptr, len), len);
        stream = slice_from(stream, len);
        while ((rc = copy_message(&r, s.protocol, &in, &out, &result->error)) == CODEC_EVENT)
            continue;
        CU_ASSERT(rc == CODEC_ERROR || in.len == 0);
        memset(piece, '?', len);
    }
    if (rc == CODEC_ERROR)
        CU_ASSERT_EQUAL(copy_message(&r, s.protocol, &stream, &out, &result->error), CODEC_ERROR);
    result->len = out.len;
    result->text = codec_reader_error_text(&r);
    CU_ASSERT_EQUAL(codec_reader_at_boundary(&r), strcmp(result->text, "no error") == 0);
    free(buffer);
}

static bool same(const struct result *a, const struct result *b)
{
    return slice_eq(slice_make(a->bytes, a->len), slice_make(b->bytes, b->len)) &&
           a->error.kind == b->error.kind && a->error.offset == b->error.offset &&
           strcmp(a->text, b->text) == 0;
}

static void at_every_split(struct setup s, slice stream, struct result *whole)
{
    struct result cut;
    run(s, stream, SIZE_MAX, 0, whole);
    for (size_t at = 0; at < stream.len; at++) {
        run(s, stream, at, SIZE_MAX, &cut);
        CU_ASSERT_FATAL(same(whole, &cut));
    }
    for (size_t step = 1; step < 12; step++) {
        run(s, stream, step, step, &cut);
        CU_ASSERT_FATAL(same(whole, &cut));
    }
}

static void expect(struct setup s, slice stream, slice messages, const char *text)
{
    struct result r;
    at_every_split(s, stream, &r);
    CU_ASSERT(slice_eq(slice_make(r.bytes, r.len), messages));
    CU_ASSERT_STRING_EQUAL(r.text, text);
}

static void write_message(struct codec_out *out, enum protocol protocol, uint32_t *seed)
{
    static const char filler[] =
        "PING\r\nPUB a 1\r\n\r\n0123456789\n\r\r\nMSG a 1 0\r\n\r\nabcdefghijklmnopqrstuvwxyz";
    slice body = slice_make(filler, draw(seed, sizeof(filler))),
          reply = draw(seed, 2) ? SLICE_LIT("in.box") : SLICE_EMPTY;
    slice block = draw(seed, 2) ? SLICE_LIT("NATS/1.0\r\nK: v\r\n\r\n") : SLICE_EMPTY,
          subject = SLICE_LIT("a.b");
    struct codec_mqtt_property pair = {.id = CODEC_MQTT_USER_PROPERTY, .text = subject, .pair = reply};
    struct codec_mqtt_publish publish = {
        .topic = subject, .qos = (uint8_t)draw(seed, 3), .packet_id = 7, .payload = body};
    uint32_t kind = draw(seed, 4);
    enum codec_refusal why;
    if (protocol == MQTT)
        why = kind == 0 ? codec_write_mqtt_bare(out, CODEC_MQTT_PINGREQ)
              : kind == 1
                  ? codec_write_mqtt_subscribe(out, 5, 1, &(struct codec_mqtt_filter){.filter = subject}, 1)
                  : codec_write_mqtt_publish(out, 5, &publish, &pair, kind - 2);
    else if (kind == 0)
        why = codec_write_ping(out);
    else if (protocol == SERVER)
        why = codec_write_msg(
            out, &(struct codec_server_msg){.subject = subject, .sid = SLICE_LIT("1"), .reply = reply}, block,
            body);
    else
        why = kind == 1 ? codec_write_subscribe(out, subject, reply, SLICE_LIT("1"))
                        : codec_write_pub(out, &(struct codec_client_pub){.subject = subject, .reply = reply},
                                          block, body);
    CU_ASSERT_EQUAL(why, CODEC_ACCEPTED);
}

static void test_seeded_streams_at_every_split(void)
{
    for (uint32_t first_seed = 1; first_seed <= 150; first_seed++) {
        uint8_t bytes[2048];
        uint32_t seed = first_seed;
        struct codec_out out = codec_out_on(bytes, sizeof(bytes));
        struct setup s = {.protocol = (enum protocol)(first_seed % 3)};
        struct result r;
        size_t largest_at = 0;
        for (int i = 0; i < 6; i++) {
            size_t start = out.len;
            write_message(&out, s.protocol, &seed);
            if (out.len - start > s.cap) {
                s.cap = out.len - start;
                largest_at = start;
            }
        }
        slice stream = codec_out_slice(&out);
        expect(s, stream, stream, "no error"); /* the largest message fills the buffer exactly */
        s.cap--;
        at_every_split(s, stream, &r);
        CU_ASSERT(r.error.kind == CODEC_READER_TOO_LARGE && r.error.offset == largest_at &&
                  r.len == largest_at);
        s.skip_large = true;
        s.cap = 1 + draw(&seed, 60);
        at_every_split(s, stream, &r);
        s.cap = 1000;
        bytes[draw(&seed, (uint32_t)out.len)] = (uint8_t)draw(&seed, 256);
        at_every_split(s, stream, &r);
    }
}

#define EXPECT(protocol, cap, skip, stream, messages, text) \
    expect((struct setup){protocol, cap, skip}, SLICE_LIT(stream), SLICE_LIT(messages), text)

static void test_blanks_and_ignored_text(void)
{
    EXPECT(CLIENT, 32, false, "pub   a  2\nhi\r\nping  x\r\nCONNECT  {}\r\n",
           "PUB a 2\r\nhi\r\nPING\r\nCONNECT {}\r\n", "no error");
    EXPECT(SERVER, 32, false, "MSG \t a 1 0\r\n\r\n+OK then\r\n", "MSG a 1 0\r\n\r\n+OK\r\n", "no error");
}

static void test_errors_and_early_ends(void)
{
    EXPECT(CLIENT, 32, false, "PING\r\nPUB a 2\r\nhi", "PING\r\n", "the input ends inside a message");
    EXPECT(CLIENT, 32, false, "PUB ", "", "the input ends inside a message");
    EXPECT(CLIENT, 32, false, "PUB a 2\r\nhi!\r\n", "", "unknown protocol operation");
    EXPECT(SERVER, 32, false, "GET", "", "unknown protocol operation");
    EXPECT(SERVER, 32, false, "MSG a 1 999999999\r\n", "", "a message is larger than the buffer");
    EXPECT(SERVER, 8, true, "INFO {\"a\":1}\r\n", "", "a message is larger than the buffer");
    EXPECT(MQTT, 32, false, "\xc0\0\x30\x7f\0\1t\0", "\xc0\0", "a packet is larger than the buffer");
}

static void test_skipping_a_large_payload(void)
{
    EXPECT(CLIENT, 12, true, "PUB a 9\r\n123456789\r\nPING\r\n", "PUB a 9\r\nPING\r\n", "no error");
    EXPECT(CLIENT, 12, true, "PUB a 9\r\n123456789", "PUB a 9\r\n", "the input ends inside a message");
    EXPECT(CLIENT, 12, true, "PUB a 9\r\n123456789PING\r\n", "PUB a 9\r\n", "unknown protocol operation");
    EXPECT(MQTT, 8, true,
           "\x30\x0d\0\1t\0"
           "123456789\xc0\0",
           "\x30\x0d\0\1t\0\xc0\0", "no error");
}

static void test_a_reader_of_another_protocol_fails(void)
{
    uint8_t buffer[32];
    struct codec_reader r;
    struct codec_server_event e;
    slice in = SLICE_LIT("PING\r\n");
    codec_reader_for_client(&r, buffer, sizeof(buffer));
    CU_ASSERT_EQUAL(codec_read_server(&r, &in, &e), CODEC_ERROR);
    CU_ASSERT_STRING_EQUAL(codec_reader_error_text(&r), "the reader was prepared for another protocol");
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_seeded_streams_at_every_split),
    UNIT_TEST(test_blanks_and_ignored_text),
    UNIT_TEST(test_errors_and_early_ends),
    UNIT_TEST(test_skipping_a_large_payload),
    UNIT_TEST(test_a_reader_of_another_protocol_fails),
};
UNIT_MAIN("codec_reader", tests)
