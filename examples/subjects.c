/* subjects < BYTES: prints the subject of each message that a NATS client publishes. */
#include <midge/reader.h>
#include <stdio.h>
#include <unistd.h>

int main(void)
{
    static uint8_t piece[1 << 16], buffer[16 << 20]; /* the buffer holds the largest message */
    struct codec_reader reader;
    struct codec_client_event e;
    ssize_t n = 0;
    codec_reader_for_client(&reader, buffer, sizeof(buffer));
    while (reader.error.kind == 0 && (n = read(STDIN_FILENO, piece, sizeof(piece))) > 0) {
        for (slice in = slice_make(piece, (size_t)n); codec_read_client(&reader, &in, &e) == CODEC_EVENT;)
            if (e.kind == CODEC_CLIENT_PUB || e.kind == CODEC_CLIENT_HPUB)
                printf("%.*s\n", (int)e.pub.subject.len, (const char *)e.pub.subject.ptr);
    }
    if (n == 0 && codec_reader_at_boundary(&reader))
        return 0;
    fprintf(stderr, "%s\n", n < 0 ? "cannot read the input" : codec_reader_error_text(&reader));
    return 1;
}
