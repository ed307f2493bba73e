/* mqtt_subscribe HOST PORT FILTER: subscribes with MQTT 5, and prints each message's topic, its NATS subject,
 * its payload and its user properties. */
#include <midge/reader.h>
#include <midge/topic.h>
#include <midge/writer.h>

#include <poll.h>
#include <time.h>

#include "dial.h"

enum { VERSION = 5, KEEP_ALIVE_SECONDS = 60 };

static void print(const char *before, slice text)
{
    printf("%s%.*s", before, (int)text.len, (const char *)slice_ptr(text));
}

static void print_message(const struct codec_mqtt_publish *publish)
{
    static uint8_t room[CODEC_SUBJECT_ROOM(UINT16_MAX)];
    struct codec_out subject = codec_out_on(room, sizeof(room));
    struct codec_mqtt_property property;
    must(codec_topic_to_subject(&subject, publish->topic));
    print("", publish->topic);
    print(" ", codec_out_slice(&subject));
    print(" ", publish->payload_complete ? publish->payload : SLICE_LIT("(too large)"));
    for (slice rest = publish->properties; codec_mqtt_property_next(&rest, &property);) {
        if (property.id == CODEC_MQTT_USER_PROPERTY) {
            print(" ", property.text);
            print("=", property.pair);
        }
    }
    printf("\n");
}

static void handle(struct codec_out *out, const struct codec_mqtt_event *e, const char *filter)
{
    switch (e->type) {
    case CODEC_MQTT_CONNACK:
        if (e->connack.reason != 0)
            fail("the broker refuses the connection");
        must(codec_write_mqtt_subscribe(
            out, VERSION, 1, &(struct codec_mqtt_filter){.filter = slice_str(filter), .qos = 1}, 1));
        break;
    case CODEC_MQTT_SUBACK: /* a code of 0 to 2 is the granted QoS */
        if (e->codes.codes.ptr[0] > 2)
            fail("the broker refuses the subscription");
        printf("subscribed\n");
        break;
    case CODEC_MQTT_PUBLISH:
        print_message(&e->publish);
        if (e->publish.qos == 1)
            must(codec_write_mqtt_ack(out, CODEC_MQTT_PUBACK, e->publish.packet_id));
        break;
    default:
        break;
    }
}

int main(int argc, char **argv)
{
    if (argc != 4)
        fail("usage: mqtt_subscribe HOST PORT FILTER");
    static uint8_t piece[1 << 16], buffer[1 << 20], room[1 << 17];
    struct codec_out out = codec_out_on(room, sizeof(room));
    struct codec_reader reader;
    struct codec_mqtt_event event;
    struct pollfd broker = {.fd = dial(argv[1], argv[2]), .events = POLLIN};
    codec_reader_for_mqtt(&reader, buffer, sizeof(buffer), CODEC_MQTT_FROM_SERVER, VERSION);
    reader.skip_large = true;
    /* An empty client id lets the broker choose one. */
    must(codec_write_mqtt_connect(&out, VERSION, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY, KEEP_ALIVE_SECONDS));
    for (time_t pinged = time(NULL);;) {
        if (time(NULL) - pinged >= KEEP_ALIVE_SECONDS / 2) {
            must(codec_write_mqtt_bare(&out, CODEC_MQTT_PINGREQ));
            pinged = time(NULL);
        }
        fflush(stdout);
        write_all(broker.fd, out.ptr, out.len);
        out.len = 0;
        if (poll(&broker, 1, 1000) <= 0)
            continue;
        ssize_t n = read(broker.fd, piece, sizeof(piece));
        if (n <= 0)
            fail("the broker has closed the connection");
        slice in = slice_make(piece, (size_t)n);
        enum codec_rc rc;
        while ((rc = codec_read_mqtt(&reader, &in, &event)) == CODEC_EVENT)
            handle(&out, &event, argv[3]);
        if (rc == CODEC_ERROR)
            fail(codec_reader_error_text(&reader));
    }
}
