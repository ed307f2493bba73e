/* codec_instructions CASE COUNT: parses COUNT messages in reads of 32 KiB, for tools/codec_instructions.sh.
 * Without arguments, it lists the cases. */
#include <midge/client.h>
#include <midge/mqtt.h>

#include <stdio.h>
#include <stdlib.h>

#define BODY_16  "0123456789abcdef"
#define BODY_128 BODY_16 BODY_16 BODY_16 BODY_16 BODY_16 BODY_16 BODY_16 BODY_16
#define HEADERS  "NATS/1.0\r\nNats-Msg-Id: 0123456789abcdefghijkl\r\n\r\n"
#define ACK      "$JS.ACK.ORDERS.worker.1.1234567.1234567.1700000000123456789.42"
#define BYTES(s) {(const uint8_t *)(s), sizeof(s) - 1}

enum { READ_SIZE = 32 << 10 };

static uint8_t stream[64 << 20];

/* Defines a function that parses the stream as a program with one buffer would, and counts the payloads. */
#define PARSE_WITH(protocol, prepare, is_whole)                         \
    static size_t parse_##protocol(size_t len)                          \
    {                                                                   \
        struct codec_##protocol p;                                      \
        struct codec_##protocol##_event e;                              \
        slice in = slice_make(stream, 0);                               \
        size_t count = 0;                                               \
        prepare;                                                        \
        for (size_t at = 0; at < len; at += READ_SIZE) {                \
            in.len += len - at < READ_SIZE ? len - at : READ_SIZE;      \
            while (codec_##protocol##_next(&p, &in, &e) == CODEC_EVENT) \
                count += (is_whole);                                    \
        }                                                               \
        return count;                                                   \
    }

PARSE_WITH(client, (codec_client_init(&p), p.headers = true), p.phase == CODEC_IN_LINE)
PARSE_WITH(server, codec_server_init(&p), p.phase == CODEC_IN_LINE)
PARSE_WITH(mqtt, codec_mqtt_init(&p, CODEC_MQTT_FROM_SERVER), p.left == 0)

static const struct {
    const char *name;
    size_t (*parse)(size_t len);
    slice message;
} cases[] = {
    {"PUB", parse_client, BYTES("PUB orders.new 16\r\n" BODY_16 "\r\n")},
    {"MSG", parse_server, BYTES("MSG orders.new 1 16\r\n" BODY_16 "\r\n")},
    {"HPUB", parse_client,
     BYTES("HPUB orders.new _INBOX.0123456789abcdefghijkl.1 49 177\r\n" HEADERS BODY_128 "\r\n")},
    {"HMSG", parse_server, BYTES("HMSG orders.new 12 " ACK " 49 177\r\n" HEADERS BODY_128 "\r\n")},
    {"PUBLISH", parse_mqtt, BYTES("\x30\x1c\0\x0aorders/new" BODY_16)},
};

int main(int argc, char **argv)
{
    size_t count = argc == 3 ? strtoul(argv[2], NULL, 10) : 0;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        slice message = cases[i].message;
        if (argc == 1)
            puts(cases[i].name);
        if (argc != 3 || strcmp(argv[1], cases[i].name) != 0 || count > sizeof(stream) / message.len)
            continue;
        for (size_t k = 0; k < count; k++)
            memcpy(stream + k * message.len, message.ptr, message.len);
        return cases[i].parse(count * message.len) == count ? 0 : 1;
    }
    return argc == 1 ? 0 : 1;
}
