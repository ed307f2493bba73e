/* rewrite LISTEN_PORT HOST PORT FROM TO: a man in the middle between NATS clients and a server.
 *
 * What clients publish and subscribe to under FROM happens under TO on the server, and what the server sends
 * under TO reaches them under FROM; all else passes as it is. Each message is decoded, changed and encoded
 * again, so it is correct whatever lengths change. Each client gets a process. It uses the parsers without a
 * reader, so payloads of any size pass through in parts. firewall.c is the simpler proxy. */
#include <midge/client.h>
#include <midge/memory.h>

#include <poll.h>

#include "dial.h"

#define BUFFER      (2 * CODEC_SERVER_LINE_LIMIT)
#define SUBJECT_MAX 65536

/* One direction. */
struct stream {
    int from, to;
    slice prefix, other; /* subjects that begin with the first will begin with the second */
    size_t len;          /* bytes at hand */
    uint8_t bytes[BUFFER], out[BUFFER + 2 * SUBJECT_MAX];
};

static struct codec_client client; /* reads what the client says */
static struct codec_server server; /* reads what the server says */
static struct stream up, down;

/* Changes the prefix of a subject; the new one lies in `room`. Ends the connection if it does not fit. */
static void rewrite(const struct stream *s, slice *subject, uint8_t room[SUBJECT_MAX])
{
    if (subject->len == 0 || !slice_starts(*subject, s->prefix))
        return;
    struct codec_out out = codec_out_on(room, SUBJECT_MAX);
    codec_out_put(&out, s->other);
    codec_out_put(&out, slice_from(*subject, s->prefix.len));
    if (!codec_out_ok(&out)) {
        fprintf(stderr, "rewrite: a subject is too long\n");
        exit(1);
    }
    *subject = codec_out_slice(&out);
}

/* Takes the next message of a client off `in`; its new bytes go out. */
static enum codec_rc pass_up(struct stream *s, slice *in, size_t *size)
{
    struct codec_client_event e;
    uint8_t subject[SUBJECT_MAX], reply[SUBJECT_MAX];
    enum codec_rc rc = codec_client_next(&client, in, &e);
    if (rc != CODEC_EVENT)
        return rc;
    if (e.kind == CODEC_CLIENT_PUB || e.kind == CODEC_CLIENT_HPUB) {
        rewrite(s, &e.pub.subject, subject);
        rewrite(s, &e.pub.reply, reply);
    } else if (e.kind == CODEC_CLIENT_SUB) {
        rewrite(s, &e.sub.subject, subject);
    }
    *size = codec_client_encode(&e, s->out, sizeof(s->out));
    return rc;
}

static enum codec_rc pass_down(struct stream *s, slice *in, size_t *size)
{
    struct codec_server_event e;
    uint8_t subject[SUBJECT_MAX], reply[SUBJECT_MAX];
    enum codec_rc rc = codec_server_next(&server, in, &e);
    if (rc != CODEC_EVENT)
        return rc;
    if (e.kind == CODEC_SERVER_MSG || e.kind == CODEC_SERVER_HMSG) {
        rewrite(s, &e.msg.subject, subject);
        rewrite(s, &e.msg.reply, reply);
    }
    *size = codec_server_encode(&e, s->out, sizeof(s->out));
    return rc;
}

/* Forwards the part of a payload that has arrived, so that the buffer never has to hold all of it. */
static void pass_payload(struct stream *s, slice *in)
{
    slice part =
        slice_first(*in, s == &up ? codec_client_payload_left(&client) : codec_server_payload_left(&server));
    write_all(s->to, part.ptr, part.len);
    if (s == &up)
        codec_client_payload_taken(&client, part.len);
    else
        codec_server_payload_taken(&server, part.len);
    *in = slice_from(*in, part.len);
}

/* Returns false if the side has closed, or has sent something that cannot be parsed or encoded. */
static bool pass(struct stream *s)
{
    ssize_t n = s->len < BUFFER ? read(s->from, s->bytes + s->len, BUFFER - s->len) : 0;
    slice in = slice_make(s->bytes, s->len + (n > 0 ? (size_t)n : 0));
    enum codec_rc rc;
    size_t size;
    while ((rc = s == &up ? pass_up(s, &in, &size) : pass_down(s, &in, &size)) == CODEC_EVENT) {
        if (size == 0 || size > sizeof(s->out))
            return false;
        write_all(s->to, s->out, size);
    }
    pass_payload(s, &in);
    s->len = in.len;
    memmove(s->bytes, in.ptr, in.len);
    return n > 0 && rc == CODEC_MORE;
}

static void serve(int near, int far, slice from, slice to)
{
    struct pollfd fds[] = {{near, POLLIN, 0}, {far, POLLIN, 0}};
    up.from = down.to = near;
    up.to = down.from = far;
    up.prefix = down.other = from;
    up.other = down.prefix = to;
    codec_client_init(&client);
    codec_server_init(&server);
    client.headers = true;                             /* HPUB, too */
    client.max_control_line = CODEC_SERVER_LINE_LIMIT; /* the server applies its own limit */
    bool open = true;
    while (open && poll(fds, 2, -1) > 0)
        open = (fds[0].revents == 0 || pass(&up)) && (fds[1].revents == 0 || pass(&down));
}

int main(int argc, char **argv)
{
    if (argc != 6)
        return fprintf(stderr, "usage: rewrite LISTEN_PORT HOST PORT FROM TO\n"), 1;
    int near = fork_for_each_client(argv[1]);
    serve(near, dial(argv[2], argv[3]), slice_str(argv[4]), slice_str(argv[5]));
    return 0;
}
