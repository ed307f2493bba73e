/* subjects < BYTES: prints the subject of each message that a NATS client publishes. */
#include <midge/client.h>
#include <stdio.h>
#include <unistd.h>

int main(void)
{
    static uint8_t buffer[1 << 16]; /* holds one line; payloads of any size only pass through */
    struct codec_client parser;
    struct codec_client_event event;
    size_t kept = 0;
    ssize_t n;
    codec_client_init(&parser);
    parser.headers = true; /* accept HPUB */
    parser.max_control_line = sizeof(buffer) / 2;
    while ((n = read(STDIN_FILENO, buffer + kept, sizeof(buffer) - kept)) > 0) {
        slice in = slice_make(buffer, kept + (size_t)n);
        enum codec_rc rc;
        while ((rc = codec_client_next(&parser, &in, &event)) == CODEC_EVENT) {
            if (event.kind == CODEC_CLIENT_PUB || event.kind == CODEC_CLIENT_HPUB)
                printf("%.*s\n", (int)event.pub.subject.len, (const char *)event.pub.subject.ptr);
        }
        if (rc == CODEC_ERROR) {
            fprintf(stderr, "offset %llu: %s\n", (unsigned long long)event.error.offset,
                    codec_client_error_text((enum codec_client_error)event.error.kind));
            return 1;
        }
        /* Drop the part of a payload that has arrived, and keep the start of a line. */
        size_t payload = slice_first(in, codec_client_payload_left(&parser)).len;
        codec_client_payload_taken(&parser, payload);
        kept = in.len - payload;
        memmove(buffer, in.ptr + payload, kept);
    }
    if (n < 0 || !codec_client_at_verb(&parser)) {
        fputs(n < 0 ? "cannot read the input\n" : "the input ends inside a message\n", stderr);
        return 1;
    }
    return 0;
}
