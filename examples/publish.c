/* publish HOST PORT SUBJECT TEXT: sends one message to a NATS server and waits until the server has it. */
#include <midge/reader.h>
#include <midge/writer.h>

#include "dial.h"

/* Sends CONNECT, the message, and a PING whose reply says that the server has taken both. */
static void publish(int fd, const char *subject, const char *text)
{
    static uint8_t room[2 << 20];
    struct codec_out out = codec_out_on(room, sizeof(room));
    must(codec_write_connect(&out, &(struct codec_login){.name = SLICE_LIT("publish example")}));
    must(codec_write_publish(&out, slice_str(subject), SLICE_EMPTY, NULL, 0, slice_str(text)));
    must(codec_write_ping(&out));
    write_all(fd, room, out.len);
}

int main(int argc, char **argv)
{
    if (argc != 5)
        fail("usage: publish HOST PORT SUBJECT TEXT");
    static uint8_t piece[4096], buffer[1 << 20];
    struct codec_reader reader;
    struct codec_server_event event;
    bool sent = false;
    ssize_t n;
    int fd = dial(argv[1], argv[2]);
    codec_reader_for_server(&reader, buffer, sizeof(buffer));
    while ((n = read(fd, piece, sizeof(piece))) > 0) {
        slice in = slice_make(piece, (size_t)n);
        enum codec_rc rc;
        while ((rc = codec_read_server(&reader, &in, &event)) == CODEC_EVENT) {
            if (event.kind == CODEC_SERVER_INFO && !sent) { /* more may come, when the cluster changes */
                publish(fd, argv[3], argv[4]);
                sent = true;
            } else if (event.kind == CODEC_SERVER_PONG) {
                return 0;
            } else if (event.kind == CODEC_SERVER_ERR) {
                return fprintf(stderr, "%.*s\n", (int)event.text.len, event.text.ptr), 1;
            }
        }
        if (rc == CODEC_ERROR)
            fail(codec_reader_error_text(&reader));
    }
    fail("the server has closed the connection");
}
