/* js_publish HOST PORT SUBJECT TEXT [ID]: stores one message in a JetStream stream and prints its sequence.
 *
 * The stream ignores a second message with the same ID, so the program can be repeated after a timeout. */
#include <midge/jetstream.h>
#include <midge/reader.h>
#include <midge/writer.h>

#include <sys/time.h>

#include "dial.h"

enum { GO_ON = -1 };

/* Sends CONNECT, subscribes to an inbox, and publishes with that inbox as the reply subject. */
static void publish(struct codec_out *out, slice subject, slice text, const char *id)
{
    const struct codec_header header = {SLICE_LIT("Nats-Msg-Id"), slice_str(id)};
    char inbox[64];
    unsigned long long nonce;
    if (getentropy(&nonce, sizeof(nonce)) != 0)
        die("getentropy");
    snprintf(inbox, sizeof(inbox), "_INBOX.%016llx", nonce);
    must(codec_write_connect(out, NULL));
    must(codec_write_subscribe(out, slice_str(inbox), SLICE_EMPTY, SLICE_LIT("1")));
    must(codec_write_publish(out, subject, slice_str(inbox), &header, id != NULL ? 1 : 0, text));
}

/* Prints the reply, whose first `hdr_size` bytes are headers. Returns the exit code. */
static int report(slice payload, size_t hdr_size)
{
    uint8_t room[4096];
    struct codec_arena arena = codec_arena_on(room, sizeof(room));
    struct codec_js_pub_ack ack;
    if (slice_starts(slice_first(payload, hdr_size), SLICE_LIT("NATS/1.0 503")))
        fail("js_publish: no stream listens on that subject");
    switch (codec_js_pub_ack_read(slice_from(payload, hdr_size), &ack, &arena, NULL)) {
    case CODEC_JS_OK:
        printf("%.*s %llu%s\n", (int)ack.stream.len, (const char *)ack.stream.ptr,
               (unsigned long long)ack.seq, ack.duplicate ? " duplicate" : "");
        return 0;
    case CODEC_JS_ERROR:
        fprintf(stderr, "js_publish: %.*s (%lu)\n", (int)ack.error.description.len,
                (const char *)slice_ptr(ack.error.description), (unsigned long)ack.error.err_code);
        return 1;
    case CODEC_JS_INVALID: /* a plain subscriber has replied; the stream's reply may still come */
        break;
    }
    return GO_ON;
}

/* Returns the exit code, or GO_ON. */
static int handle(struct codec_out *out, const struct codec_server_event *event, char **argv)
{
    static bool published;
    switch (event->kind) {
    case CODEC_SERVER_INFO: /* the server sends it again when its cluster changes */
        if (!published)
            publish(out, slice_str(argv[3]), slice_str(argv[4]), argv[5]);
        published = true;
        return GO_ON;
    case CODEC_SERVER_PING:
        must(codec_write_pong(out));
        return GO_ON;
    case CODEC_SERVER_MSG:
    case CODEC_SERVER_HMSG:
        return report(event->msg.payload, event->msg.hdr_size);
    case CODEC_SERVER_ERR:
        fprintf(stderr, "js_publish: %.*s\n", (int)event->text.len, (const char *)event->text.ptr);
        return 1;
    default:
        return GO_ON;
    }
}

int main(int argc, char **argv)
{
    if (argc != 5 && argc != 6)
        fail("usage: js_publish HOST PORT SUBJECT TEXT [ID]");
    static uint8_t piece[4096], buffer[1 << 20], room[2 << 20];
    const struct timeval timeout = {.tv_sec = 60};
    struct codec_reader reader;
    struct codec_server_event event;
    ssize_t n;
    int fd = dial(argv[1], argv[2]);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    codec_reader_for_server(&reader, buffer, sizeof(buffer));
    while ((n = read(fd, piece, sizeof(piece))) > 0) {
        struct codec_out out = codec_out_on(room, sizeof(room));
        slice in = slice_make(piece, (size_t)n);
        enum codec_rc rc;
        while ((rc = codec_read_server(&reader, &in, &event)) == CODEC_EVENT) {
            int code = handle(&out, &event, argv);
            if (code != GO_ON)
                return code;
        }
        if (rc == CODEC_ERROR)
            fail(codec_reader_error_text(&reader));
        write_all(fd, room, out.len);
    }
    fail("js_publish: no acknowledgement arrived");
}
