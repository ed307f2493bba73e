/* js_publish HOST PORT SUBJECT TEXT [ID]: stores one message in a JetStream stream and prints its sequence.
 *
 * The stream ignores a second message with the same ID, so the program can be repeated after a timeout. */
#include <midge/client.h>
#include <midge/connect.h>
#include <midge/headers.h>
#include <midge/jetstream.h>

#include <sys/time.h>

#include "dial.h"

enum { GO_ON = -1 };

static int fail(const char *why)
{
    fprintf(stderr, "js_publish: %s\n", why);
    return 1;
}

static void send_event(int fd, struct codec_client_event event)
{
    uint8_t line[CODEC_MAX_CONTROL_LINE];
    size_t size = codec_client_encode(&event, line, sizeof(line));
    if (size == 0 || size > sizeof(line))
        exit(fail("not a valid subject"));
    write_all(fd, line, size);
}

/* Sends CONNECT, subscribes to an inbox, and publishes with that inbox as the reply subject. */
static void publish(int fd, slice subject, slice text, const char *id)
{
    uint8_t room[4096];
    struct codec_out out = codec_out_on(room, sizeof(room));
    struct codec_connect options;
    codec_connect_defaults(&options);
    options.verbose = false;
    options.headers = options.no_responders = true;
    codec_connect_write(&out, &options);
    write_all(fd, room, out.len);

    char inbox[64];
    unsigned long long nonce;
    if (getentropy(&nonce, sizeof(nonce)) != 0)
        die("getentropy");
    snprintf(inbox, sizeof(inbox), "_INBOX.%016llx", nonce);
    send_event(fd, (struct codec_client_event){.kind = CODEC_CLIENT_SUB,
                                               .sub = {.subject = slice_str(inbox), .sid = SLICE_LIT("1")}});

    out = codec_out_on(room, sizeof(room));
    if (id != NULL)
        codec_headers_set(&out, SLICE_EMPTY, SLICE_LIT("Nats-Msg-Id"), slice_str(id));
    if (!codec_out_ok(&out) || (id != NULL && strpbrk(id, "\r\n") != NULL))
        exit(fail("not a valid ID"));
    /* Without payload_complete the encoder writes only the line, so the payload needs no copy. */
    send_event(fd, (struct codec_client_event){.kind = id != NULL ? CODEC_CLIENT_HPUB : CODEC_CLIENT_PUB,
                                               .pub = {.subject = subject,
                                                       .reply = slice_str(inbox),
                                                       .hdr_size = (uint32_t)out.len,
                                                       .size = (uint32_t)(out.len + text.len)}});
    write_all(fd, room, out.len);
    write_all(fd, text.ptr, text.len);
    send_event(fd, (struct codec_client_event){.kind = CODEC_CLIENT_PAYLOAD}); /* the final CRLF */
}

/* Prints the reply, whose first `hdr_size` bytes are headers. Returns the exit code. */
static int report(slice payload, size_t hdr_size)
{
    uint8_t room[4096];
    struct codec_arena arena = codec_arena_on(room, sizeof(room));
    struct codec_js_pub_ack ack;
    if (slice_starts(slice_first(payload, hdr_size), SLICE_LIT("NATS/1.0 503")))
        return fail("no stream listens on that subject");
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
static int handle(int fd, const struct codec_server_event *event, char **argv)
{
    static bool published;
    static size_t hdr_size;
    switch (event->kind) {
    case CODEC_SERVER_INFO: /* the server sends it again when its cluster changes */
        if (!published)
            publish(fd, slice_str(argv[3]), slice_str(argv[4]), argv[5]);
        published = true;
        return GO_ON;
    case CODEC_SERVER_PING:
        send_event(fd, (struct codec_client_event){.kind = CODEC_CLIENT_PONG});
        return GO_ON;
    case CODEC_SERVER_MSG:
    case CODEC_SERVER_HMSG:
        hdr_size = event->msg.hdr_size;
        return event->msg.payload_complete ? report(event->msg.payload, hdr_size) : GO_ON;
    case CODEC_SERVER_PAYLOAD: /* it did not arrive together with its line */
        return report(event->payload, hdr_size);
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
        return fail("usage: js_publish HOST PORT SUBJECT TEXT [ID]");
    static uint8_t buffer[2 * CODEC_SERVER_LINE_LIMIT];
    const struct timeval timeout = {.tv_sec = 60};
    struct codec_server parser;
    struct codec_server_event event;
    size_t kept = 0;
    ssize_t n;
    int fd = dial(argv[1], argv[2]);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
    codec_server_init(&parser);
    while ((n = read(fd, buffer + kept, sizeof(buffer) - kept)) > 0) {
        slice in = slice_make(buffer, kept + (size_t)n);
        enum codec_rc rc;
        while ((rc = codec_server_next(&parser, &in, &event)) == CODEC_EVENT) {
            int code = handle(fd, &event, argv);
            if (code != GO_ON)
                return code;
        }
        if (rc == CODEC_ERROR)
            return fail(codec_server_error_text(event.error.kind));
        kept = in.len;
        memmove(buffer, in.ptr, kept);
    }
    return fail("no acknowledgement arrived");
}
