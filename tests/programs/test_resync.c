/* The decode tool on packet files that begin inside a message or lack packets: it shows every whole message,
 * invents none, and keeps each one's time. */
#include "unit.h"
#include "server/commands/decode/packets.h"
#include "server/commands/decode/session.h"
#include "codec/bytes.h"
#include <stdlib.h>

enum { MESSAGES = 20, SYN = 0x02, FIN = 0x01, ACK = 0x10 };

/* ---- a packet file with one direction of one connection ---- */

struct recording {
    FILE *file;
    bool from_server;
    uint32_t seq, second;
};

static struct recording record(bool from_server)
{
    const uint32_t header[] = {0xa1b2c3d4, 2 | 4 << 16, 0, 0, 65535, 101 /* raw IP */};
    struct recording r = {tmpfile(), from_server, 1000, 0};
    CU_ASSERT_PTR_NOT_NULL_FATAL(r.file);
    for (size_t i = 0; i < sizeof(header) / sizeof(header[0]); i++) {
        uint8_t bytes[4];
        bytes_put_le(bytes, header[i], 4);
        fwrite(bytes, 1, 4, r.file);
    }
    return r;
}

/* Each packet is one second later than the one before. */
static void put_packet(struct recording *r, uint8_t flags, slice data)
{
    uint8_t head[16 + 40] = {[16] = 0x45, [16 + 9] = 6, [16 + 32] = 5 << 4, [16 + 33] = flags};
    bytes_put_le(head, ++r->second, 4);
    bytes_put_le(head + 8, 40 + data.len, 4);
    bytes_put_le(head + 12, 40 + data.len, 4);
    bytes_put_be(head + 16 + 2, 40 + data.len, 2);
    bytes_put_be(head + 16 + 20, r->from_server ? 4222 : 50000, 2);
    bytes_put_be(head + 16 + 22, r->from_server ? 50000 : 4222, 2);
    bytes_put_be(head + 16 + 24, r->seq, 4);
    fwrite(head, 1, sizeof(head), r->file);
    fwrite(slice_ptr(data), 1, data.len, r->file);
    r->seq += (uint32_t)data.len + (flags & SYN ? 1 : 0);
}

static char shown[1 << 16];

/* Decodes the recording into `shown`, and returns the number of faults. */
static size_t decode(struct recording *r, enum codec_protocol protocol)
{
    struct printer printer;
    struct chunk chunk;
    const char *problem;
    shown[0] = '\0';
    rewind(r->file);
    printer_init(&printer, "test", fmemopen(shown, sizeof(shown), "w"), FORMAT_JSON, false);
    printer.problems = NULL;
    struct packets *packets = packets_open(r->file, 0, &problem);
    struct sessions *sessions = sessions_new(&printer, protocol, false, -1);
    CU_ASSERT_FATAL(packets != NULL && sessions != NULL);
    while (packets_next(packets, &chunk, &problem) == SOURCE_CHUNK)
        CU_ASSERT(sessions_feed(sessions, &chunk));
    CU_ASSERT(sessions_finish(sessions));
    size_t faults = sessions_malformed(sessions);
    sessions_free(sessions);
    packets_close(packets);
    fclose(printer.out);
    printer_free(&printer);
    return faults;
}

static size_t count(const char *what)
{
    size_t n = 0;
    for (const char *at = shown; (at = strstr(at, what)) != NULL; at++)
        n++;
    return n;
}

/* Counts the lines, without those that mark a connection's opening and end. */
static size_t count_events(void)
{
    return count("\n") - count("\"OPEN\"") - count("\"CLOSED\"");
}

/* ---- every protocol, from every byte of a message on ---- */

#define BYTES(s) {(const uint8_t *)(s), sizeof(s) - 1}
/* The parsers would take each of these lines for a message. */
#define TEXT "info: 1\nping me\r\nPING\r\nsub a b\n-" /* 32 bytes */
#define JSON "\"payload\":\"info: 1\\nping me\\r\\nPING\\r\\nsub a b\\n-\""

static const struct sample {
    enum codec_protocol protocol;
    bool from_server;
    slice message;
    const char *event;
} samples[] = {
    {CODEC_NATS, false, BYTES("PUB a.b reply 32\r\n" TEXT "\r\n"), "\"event\":\"PUB\""},
    {CODEC_NATS, true, BYTES("MSG a.b 1 32\r\n" TEXT "\r\n"), "\"event\":\"MSG\""},
    {CODEC_NATS, true, BYTES("HMSG a.b 1 12 44\r\nNATS/1.0\r\n\r\n" TEXT "\r\n"), "\"sid\":\"1\""},
    {CODEC_NATS_ROUTE, false, BYTES("RMSG $G a.b 32\r\n" TEXT "\r\n"), "\"account\":\"$G\""},
    {CODEC_NATS_LEAF, true, BYTES("LMSG a.b 32\r\n" TEXT "\r\n"), "\"event\":\"LMSG\""},
    {CODEC_MQTT, false, BYTES("\x30\x25\0\3a/b" TEXT), "\"topic\":\"a/b\""},
    {CODEC_MQTT, true, BYTES("\x30\x26\0\3a/b\0" TEXT), "\"topic\":\"a/b\""},
    {CODEC_MQTT, false, BYTES("\x32\x2a\0\3a/b\0\7\2\1\1" TEXT), "\"packet_id\":7"},
    {CODEC_WS, true, BYTES("\x82\x30MSG a.b 1 32\r\n" TEXT "\r\n"), "\"event\":\"MSG\""},
};
#define SAMPLES (sizeof(samples) / sizeof(samples[0]))

static void expect_messages(const struct sample *s, size_t messages)
{
    size_t lines = s->protocol == CODEC_WS ? 2 * messages : messages; /* a frame, and what it carries */
    bool right = count(s->event) == messages && count(JSON) == messages && count_events() == lines;
    CU_ASSERT(right);
    if (!right)
        printf("  sample %td gave\n%.600s\n", s - samples, shown);
}

/* A cut may leave bytes that are a valid message of their own, such as the MSG in an HMSG or in a frame. */
static bool is_ambiguous(const struct sample *s, size_t cut)
{
    slice rest = slice_from(s->message, cut);
    return slice_starts(rest, SLICE_LIT("MSG ")) || slice_starts(rest, SLICE_LIT("PING\r\n"));
}

static void test_start_inside_a_message(void)
{
    for (const struct sample *s = samples; s < samples + SAMPLES; s++) {
        for (size_t cut = 1; cut <= s->message.len; cut++) {
            if (is_ambiguous(s, cut))
                continue;
            struct recording r = record(s->from_server);
            put_packet(&r, ACK, slice_from(s->message, cut));
            for (int i = 0; i < MESSAGES; i++)
                put_packet(&r, ACK, s->message);
            CU_ASSERT_EQUAL(decode(&r, cut % 2 == 0 ? s->protocol : CODEC_NO_PROTOCOL), 0);
            expect_messages(s, MESSAGES);
            CU_ASSERT(count("\"time\":2000000000") >= 1 && count("\"time\":3000000000") >= 1);
        }
    }
}

/* The connection is still open at the end of the file, so no FIN says that the packet will never come. */
static void test_lost_packet(void)
{
    for (const struct sample *s = samples; s < samples + SAMPLES; s++) {
        struct recording r = record(s->from_server);
        put_packet(&r, s->from_server ? SYN | ACK : SYN, SLICE_EMPTY);
        put_packet(&r, ACK, s->message);
        r.seq += 21;
        put_packet(&r, ACK, slice_from(s->message, 21));
        for (int i = 0; i < MESSAGES; i++)
            put_packet(&r, ACK, s->message);
        CU_ASSERT_EQUAL(decode(&r, s->protocol), 1);
        expect_messages(s, MESSAGES + 1);
    }
}

/* ---- single cases ---- */

static void test_one_message_before_the_close(void)
{
    struct recording r = record(false);
    put_packet(&r, ACK, SLICE_LIT("rest\r\nPUB a 1\r\nx\r\n"));
    put_packet(&r, FIN | ACK, SLICE_EMPTY);
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    CU_ASSERT(count_events() == 1 && count("\"event\":\"PUB\",\"offset\":6,") == 1);
}

static void test_keep_alive_is_no_gap(void)
{
    struct recording r = record(false);
    put_packet(&r, ACK, SLICE_EMPTY);
    r.seq++;
    put_packet(&r, ACK, SLICE_LIT("PING\r\n"));
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    CU_ASSERT_EQUAL(count("PING"), 1);
}

static void test_ping_does_not_settle_the_dialect(void)
{
    struct recording r = record(false);
    put_packet(&r, ACK, SLICE_LIT("PING\r\n"));
    put_packet(&r, ACK, SLICE_LIT("RMSG $G a 1\r\nx\r\n"));
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    CU_ASSERT(count_events() == 2 && count("\"event\":\"RMSG\",\"offset\":6,") == 1);
}

static void test_response_after_a_body_without_line_end(void)
{
    struct recording r = record(true);
    put_packet(&r, ACK, SLICE_LIT("HHH\"}HT"));
    put_packet(&r, ACK, SLICE_LIT("TP/1.1 204 No Content\r\n\r\n"));
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    CU_ASSERT_EQUAL(count("\"event\":\"RESPONSE\",\"offset\":5,"), 1);
}

static void test_wrong_guess_recovers(void)
{
    struct recording r = record(false);
    put_packet(&r, ACK, SLICE_LIT("PUB inner 1\r\nx\r\nthe rest of the outer payload\r\n"));
    for (int i = 0; i < MESSAGES; i++)
        put_packet(&r, ACK, SLICE_LIT("PUB a 1\r\nx\r\n"));
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 1);
    CU_ASSERT_EQUAL(count("\"subject\":\"a\""), MESSAGES);
}

static void test_mqtt_version_waits_for_evidence(void)
{
    struct recording r = record(false);
    put_packet(&r, ACK, SLICE_LIT("\xc0\0"));
    put_packet(&r, ACK, SLICE_LIT("\x30\6\0\1t\0hi"));
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    CU_ASSERT(count("PINGREQ") == 1 && count("\"payload\":\"hi\"") == 1);
}

static void test_start_inside_a_large_binary_payload(void)
{
    static uint8_t noise[60000];
    uint64_t state = 1;
    struct recording r = record(false);
    for (int packet = 0; packet < 4; packet++) {
        for (size_t i = 0; i < sizeof(noise); i++)
            noise[i] = (uint8_t)((state = state * 6364136223846793005u + 1442695040888963407u) >> 56);
        put_packet(&r, ACK, slice_make(noise, sizeof(noise)));
    }
    put_packet(&r, ACK, SLICE_LIT("\r\n"));
    for (int i = 0; i < MESSAGES; i++)
        put_packet(&r, ACK, samples[0].message);
    CU_ASSERT_EQUAL(decode(&r, CODEC_NO_PROTOCOL), 0);
    expect_messages(&samples[0], MESSAGES);
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_start_inside_a_message),
    UNIT_TEST(test_lost_packet),
    UNIT_TEST(test_one_message_before_the_close),
    UNIT_TEST(test_keep_alive_is_no_gap),
    UNIT_TEST(test_ping_does_not_settle_the_dialect),
    UNIT_TEST(test_wrong_guess_recovers),
    UNIT_TEST(test_response_after_a_body_without_line_end),
    UNIT_TEST(test_mqtt_version_waits_for_evidence),
    UNIT_TEST(test_start_inside_a_large_binary_payload),
};
UNIT_MAIN("resync", tests)
